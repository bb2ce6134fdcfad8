//! The healer's use of the bucket: as a source of blocks, and as a place of damage.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use trine_store::objects::Object;
use trine_store::read_at::DamageKind;
use trine_store::shard::{BlockDamage, BlockEntry};

use super::{COPIES_DIR, Healer, RETRY};
use crate::backup::{BackupError, Directory, Meter};
use crate::error::chain;
use crate::host::healing::{Found, State};
use crate::shard::repair::Lose;

/// A damaged object is read again at this rate, because an operator may put it back.
const RECHECK_BYTES_PER_S: u64 = 128 << 10;

/// The damaged object of each block, with the time of its next check.
#[derive(Debug, Default)]
pub(in crate::shard) struct DamagedObjects(Mutex<BTreeMap<String, (Arc<Object>, Instant)>>);

impl DamagedObjects {
    pub(super) fn has(&self, entry: &BlockEntry) -> bool {
        self.next_check(entry).is_some()
    }

    fn next_check(&self, entry: &BlockEntry) -> Option<Instant> {
        self.lock().get(&entry.file).filter(|(object, _)| Some(object) == entry.cold.as_ref()).map(|(_, at)| *at)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, (Arc<Object>, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Healer {
    /// Reads the whole object of a cold block. An outage is no damage.
    pub(super) async fn check_object(&self, entry: &BlockEntry) -> Option<BlockDamage> {
        let object = entry.cold.as_ref()?;
        match self.with_object(object, |directory, object| directory.check_object(object, &Meter::new(0))).await {
            Ok(()) => {
                self.damaged_objects.lock().remove(&entry.file);
                None
            }
            Err(error @ BackupError::Damaged { .. }) => Some(damage_of(entry, &error)),
            Err(_) => None,
        }
    }

    /// Settles the open record of a block that readers see. A start opens only the outline, and so forgets a loss.
    pub(super) async fn review_object(&self, entry: &BlockEntry) {
        let Some(object) = &entry.cold else { return };
        match self.with_object(object, |directory, object| directory.check_object(object, &Meter::new(0))).await {
            Ok(()) => self.record(&entry.file, State::Healed, format!("{} is sound", object.path())).await,
            Err(error @ BackupError::Damaged { .. }) => self.lose_object(entry, damage_of(entry, &error)).await,
            // An outage is no damage.
            Err(_) => {}
        }
    }

    /// Returns `false` while the block's object is known to be damaged.
    pub(super) async fn is_object_sound(&self, entry: &BlockEntry) -> bool {
        if self.damaged_objects.next_check(entry).is_some_and(|at| at <= Instant::now()) {
            self.check_object(entry).await;
        }
        !self.damaged_objects.has(entry)
    }

    /// Hides a block whose object is damaged, and heals it. Its outline stays.
    pub(super) async fn lose_object(&self, entry: &BlockEntry, damage: BlockDamage) {
        let found = Found { reason: damage.kind.into(), detail: damage.to_string(), ..self.thing(&entry.file) };
        if self.entry(&entry.file).as_ref() == Some(entry) && self.addr.send(Lose { damage }).await.unwrap_or(false) {
            let healing = self.healing.clone();
            // The record of the healing follows, and logs a failure.
            drop(self.pool.run(move || healing.found(found)).await);
            self.heal(entry).await;
        }
    }

    /// Heals a block from its object. Returns `None` if it has none that may be sound.
    pub(super) async fn fetch_from_tier(&self, entry: &BlockEntry) -> Option<Result<String, BackupError>> {
        let live = self.handle.observed().objects.load().get(&entry.file).cloned();
        let object = live.or(entry.cold.clone()).filter(|object| object.block.digest == entry.digest)?;
        if !self.is_object_sound(&object.evicted()).await {
            return None;
        }
        Some(
            self.fetch_object(&object, if entry.cold.is_some() { object.evicted() } else { object.block.clone() })
                .await,
        )
    }

    /// Fetches the block or the outline of an object, and puts it in. Returns its source.
    pub(super) async fn fetch_object(&self, object: &Arc<Object>, entry: BlockEntry) -> Result<String, BackupError> {
        let copy = self.dir.join(COPIES_DIR).join(&entry.file);
        let (expected, to) = (entry.clone(), copy.clone());
        self.with_object(object, move |directory, object| {
            directory.fetch_object(object, &expected, &to, &Meter::new(0))
        })
        .await?;
        self.handle.put_in(entry, Some(copy)).await.map_err(|error| BackupError::interrupted(chain(&error)))?;
        Ok(object.path())
    }

    /// Reads an object, and takes note of its damage.
    async fn with_object(
        &self,
        object: &Arc<Object>,
        read: impl FnOnce(Directory, &Object) -> Result<(), BackupError> + Send + 'static,
    ) -> Result<(), BackupError> {
        let directory = Directory::new(&object.folder, self.object_store.as_ref())?;
        let own = object.clone();
        let outcome =
            tokio::task::spawn_blocking(move || read(directory, &own)).await.map_err(BackupError::interrupted)?;
        if matches!(outcome, Err(BackupError::Damaged { .. })) {
            let next = Instant::now() + RETRY + Duration::from_secs(object.bytes() / RECHECK_BYTES_PER_S);
            self.damaged_objects.lock().insert(object.block.file.clone(), (object.clone(), next));
            self.handle.observed().set_suspect(&object.path(), true);
        }
        outcome
    }
}

fn damage_of(entry: &BlockEntry, error: &BackupError) -> BlockDamage {
    BlockDamage {
        file: entry.file.clone(),
        offset: 0,
        section: "object".into(),
        kind: DamageKind::Unreadable,
        reason: error.to_string(),
    }
}
