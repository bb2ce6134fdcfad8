//! The task beside a replica that heals its blocks: it looks at what readers and scrubs complain of, moves damaged
//! files to the quarantine ([`crate::host::healing`]), and fetches copies from other replicas, the bucket or a backup.

mod objects;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use tokio::sync::{mpsc, watch};
use tracing::{info, warn};
use trine_raft::NodeId;
use trine_store::read_at::DamageKind;
use trine_store::shard::{BLOCKS_DIR, BlockDamage, BlockEntry, FileCheck, descendants, entry_of, verify_block};

use super::actor::ShardActor;
use super::error::WorkError;
use super::fetch::{BlockSource, Fetches};
use super::handle::ShardHandle;
use super::pool::Pool;
use super::repair::{Lose, SetHopeless};
use crate::backup::{BackupError, Directory};
use crate::error::chain;
use crate::host::healing::{Found, Healing, Kind, Reason, State};
use crate::meta::MetaState;

/// Complaints that wait for the healer; a block complains once. What does not fit is met again by a scrub.
pub(super) const COMPLAINTS_QUEUED: usize = 1024;
/// Interval at which the repair of a block is retried.
const RETRY: Duration = Duration::from_secs(5);
/// Directory of copies that are not installed yet, in the replica's directory.
pub(super) const COPIES_DIR: &str = "healing";

/// Report that a block needs healing.
#[derive(Debug)]
pub(crate) enum Complaint {
    /// Somebody could not read it.
    Damage(BlockDamage),
    /// Most replicas have other content under this name: theirs has this digest.
    Outvoted { file: String, digest: u128 },
}

impl Complaint {
    /// Has the healer check a whole block, and its object if it is cold.
    pub(crate) fn unreadable(file: &str, reason: impl ToString) -> Self {
        let (file, reason) = (file.to_owned(), reason.to_string());
        Self::Damage(BlockDamage { file, offset: 0, section: "file".into(), kind: DamageKind::Unreadable, reason })
    }
}

/// The healer of one replica.
pub(super) struct Healer {
    pub(super) handle: ShardHandle,
    pub(super) addr: Addr<ShardActor>,
    pub(super) dir: PathBuf,
    /// The replica's directory in the data directory.
    pub(super) name: String,
    pub(super) node: NodeId,
    pub(super) source: Arc<dyn BlockSource>,
    pub(super) object_store: Option<trine_bucket::Client>,
    pub(super) fetches: Arc<Fetches>,
    pub(super) pool: Pool,
    pub(super) healing: Healing,
    pub(super) complaints: mpsc::Receiver<Complaint>,
    /// Digests that most replicas have, of blocks whose own content was outvoted.
    pub(super) outvoted: BTreeMap<String, u128>,
    pub(super) damaged_objects: objects::DamagedObjects,
    pub(super) meta: watch::Receiver<Arc<MetaState>>,
}

impl Healer {
    /// Runs until `stop` changes. Begins with the blocks that did not open.
    pub(super) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        for lost in self.handle.observed().lost.load_full().values().filter(|lost| !self.is_unrestored(&lost.damage)) {
            self.quarantine(&lost.damage).await;
        }
        let mut ticks = tokio::time::interval(RETRY);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            // Only this task moves blocks into quarantine.
            let lost = self.handle.observed().lost.load_full();
            self.outvoted.retain(|file, _| lost.contains_key(file));
            let is_idle = lost.is_empty() && self.open_records().is_empty();
            tokio::select! {
                _ = stop.changed() => return,
                complaint = self.complaints.recv() => match complaint {
                    Some(Complaint::Damage(damage)) => self.look_at(damage).await,
                    Some(Complaint::Outvoted { file, digest }) => self.give_in(&file, digest).await,
                    None => return,
                },
                _ = ticks.tick(), if !is_idle => {
                    self.heal_all().await;
                    self.review_records().await;
                }
            }
            if is_idle {
                ticks.reset();
            }
        }
    }

    /// The blocks of this replica that the list of damage has as not healed.
    fn open_records(&self) -> Vec<String> {
        let folder = self.thing("").what;
        let open = self.healing.records().into_iter().filter(|record| record.state != State::Healed);
        open.filter_map(|record| Some(record.what.strip_prefix(&folder)?.to_owned())).collect()
    }

    /// Closes the records of blocks that are gone, and looks again at objects that were damaged before a restart.
    async fn review_records(&self) {
        for file in self.open_records() {
            match self.entry(&file) {
                _ if self.is_lost(&file) => {}
                None => {
                    self.record(&file, State::Healed, "the block has expired, or was merged or given up".into()).await
                }
                Some(entry) => self.review_object(&entry).await,
            }
        }
    }

    fn entry(&self, file: &str) -> Option<BlockEntry> {
        entry_of(&self.handle.observed().manifest.load(), file).cloned()
    }

    fn path(&self, file: &str) -> PathBuf {
        self.dir.join(BLOCKS_DIR).join(&*self.entry(file).as_ref().map_or(file.into(), BlockEntry::local_file))
    }

    fn is_lost(&self, file: &str) -> bool {
        self.handle.observed().lost.load().contains_key(file)
    }

    /// Reads the whole file that somebody complained of; when it is damaged, hides it, moves it away, and heals it.
    async fn look_at(&self, met: BlockDamage) {
        let (shard, file) = (self.handle.shard, met.file.clone());
        let Some(entry) = self.entry(&file).filter(|_| !self.is_lost(&file)) else { return };
        let damage = match self.check(&entry).await {
            Ok(Err(_)) => met,
            Ok(Ok(())) => {
                if let Some(damage) = self.check_object(&entry).await {
                    return self.lose_object(&entry, damage).await;
                }
                warn!(shard, damage = %met, "a read found damage, but the block's file is intact");
                // Opened anew, so that it can complain again.
                if let Err(error) = self.handle.put_in(entry, None).await {
                    warn!(shard, file, reason = chain(&error), "the block could not be reopened");
                }
                return;
            }
            Err(error) => {
                return warn!(shard, file, reason = chain(&error), "a block that may be damaged could not be checked");
            }
        };
        if self.addr.send(Lose { damage: damage.clone() }).await.unwrap_or(false) {
            self.quarantine(&damage).await;
            self.heal(&entry).await;
        }
    }

    /// Takes the content that most replicas have, in place of this one's.
    async fn give_in(&mut self, file: &str, digest: u128) {
        let Some(entry) = self.entry(file).filter(|e| e.digest != digest && !self.is_lost(file)) else { return };
        let reason = format!("digest {:032x}, most replicas have {digest:032x}", entry.digest);
        let kind = DamageKind::Content;
        let damage = BlockDamage { file: file.to_owned(), offset: 0, section: "content".into(), kind, reason };
        if self.addr.send(Lose { damage: damage.clone() }).await.unwrap_or(false) {
            self.quarantine(&damage).await;
            self.outvoted.insert(file.to_owned(), digest);
            self.heal(&BlockEntry { digest, ..entry }).await;
        }
    }

    async fn heal_all(&self) {
        let lost = self.handle.observed().lost.load_full();
        // The newest data come first, because most queries ask for them.
        let manifest = self.handle.observed().manifest.load_full();
        for file in manifest.blocks.iter().rev().map(|block| &block.file).filter(|file| lost.contains_key(*file)) {
            if let Some(entry) = self.entry(file) {
                if self.is_unrestored(&lost[file].damage) {
                    let fetched = match &entry.cold {
                        Some(object) => self.fetch_object(object, entry.clone()).await.map_err(|error| vec![error]),
                        None => self.fetch_from_backup(&entry).await,
                    };
                    let Err(errors) = fetched else { continue };
                    // The other blocks would fail in the same way, and none of them is damaged.
                    if let Some(error) = errors.first().filter(|error| error.is_outage()) {
                        return warn!(shard = self.handle.shard, %error, "the restore waits for its bucket");
                    }
                }
                let digest = self.outvoted.get(file).copied().unwrap_or(entry.digest);
                self.heal(&BlockEntry { digest, ..entry }).await;
            }
        }
    }

    async fn heal(&self, entry: &BlockEntry) {
        let (shard, file) = (self.handle.shard, entry.file.clone());
        match self.try_heal(entry).await {
            Ok(from) => {
                let bytes = entry.bytes;
                info!(shard, file, from, bytes, "healed a block");
                self.record(&file, State::Healed, format!("{bytes} bytes from {from}")).await;
            }
            Err(NotHealed { reason, hopeless }) => {
                warn!(shard, file, reason, "a block in quarantine is not healed yet");
                let state = if hopeless { State::Failed } else { State::Healing };
                let detail = if hopeless { format!("{}; {reason}", self.advice(entry)) } else { reason };
                self.record(&file, state, detail).await;
                if self.addr.send(SetHopeless { file, hopeless }).await.is_err() {
                    info!(shard, "the replica stopped while a block was healed");
                }
            }
        }
    }

    /// The next step for a block without a copy.
    fn advice(&self, entry: &BlockEntry) -> String {
        let place = match &entry.cold {
            Some(object) => format!("the object {}", object.path()),
            None => format!("the file {}", self.path(&entry.file).display()),
        };
        format!("put {place} back, or see `trine admin healing give-up`")
    }

    /// Puts a sound copy in; tells where it is from.
    async fn try_heal(&self, entry: &BlockEntry) -> Result<String, NotHealed> {
        // An operator may have put the file back.
        if let Ok(Ok(())) = self.check(entry).await
            && self.is_object_sound(entry).await
        {
            let put_in = self.handle.put_in(entry.clone(), None).await;
            put_in.map_err(|e| NotHealed { reason: chain(&e), hopeless: false })?;
            return Ok("the file itself".into());
        }
        let status = self.handle.group.status();
        let members = status.voters.values().chain(status.learners.values());
        let (mut reasons, mut hopeless) = (Vec::new(), true);
        for node in members.clone().filter(|node| **node != self.node) {
            match self.fetch_named(*node, &entry.file, Some(entry)).await {
                Ok(()) => return Ok(format!("node {}", node.0)),
                Err(failed) => {
                    hopeless &= failed.hopeless;
                    reasons.push(format!("node {}: {}", node.0, failed.reason));
                }
            }
        }
        // Others may have compacted it by now, and this replica waits with that for this very block.
        for file in descendants(&self.handle.observed().pending.load(), &entry.file) {
            for node in members.clone().filter(|node| **node != self.node) {
                match self.fetch_named(*node, &file, None).await {
                    Ok(()) => return Ok(format!("node {}, as {file}", node.0)),
                    Err(failed) => {
                        hopeless &= failed.hopeless;
                        reasons.push(format!("node {}, {file}: {}", node.0, failed.reason));
                    }
                }
            }
        }
        match self.fetch_from_tier(entry).await {
            Some(Ok(from)) => return Ok(from),
            Some(Err(error)) => {
                hopeless &= !error.is_outage();
                reasons.push(error.to_string());
            }
            None => {}
        }
        match self.fetch_from_backup(entry).await {
            Ok(from) => return Ok(from),
            Err(errors) => {
                // Later, the bucket of the restored backup may be gone for good.
                let meta = self.meta.borrow().clone();
                let is_restoring = meta.open_restore().is_some() || meta.is_unconfirmed();
                hopeless &= !(is_restoring && errors.iter().any(BackupError::is_outage));
                reasons.extend(errors.iter().map(ToString::to_string));
            }
        }
        if reasons.is_empty() {
            reasons.push("the shard has no other replica".into());
        }
        Err(NotHealed { reason: reasons.join("; "), hopeless })
    }

    /// Whether a block is not damaged, but has not come from the backup yet.
    fn is_unrestored(&self, damage: &BlockDamage) -> bool {
        damage.kind == DamageKind::Missing && self.meta.borrow().open_restore().is_some()
    }

    /// Copies a block from the backup that was restored, or from the cluster's own. Returns the directory, or the reasons.
    async fn fetch_from_backup(&self, entry: &BlockEntry) -> Result<String, Vec<BackupError>> {
        let entry = entry.whole();
        let meta = self.meta.borrow().clone();
        let mut reasons = Vec::new();
        for from in meta
            .restored
            .iter()
            .map(|restored| &restored.from)
            .chain(&meta.backups.directory)
            .chain(&meta.folders.tier.directory)
        {
            let directory = Directory::new(from, self.object_store.as_ref());
            let copy = self.dir.join(COPIES_DIR).join(&entry.file);
            let (expected, to) = (entry.clone(), copy.clone());
            let copied = tokio::task::spawn_blocking(move || directory?.fetch_block(&expected, &to));
            let put_in = match copied.await.map_err(BackupError::interrupted).flatten() {
                Ok(()) => {
                    self.handle.put_in(entry.clone(), Some(copy)).await.map_err(|e| BackupError::interrupted(chain(&e)))
                }
                failed => failed,
            };
            match put_in {
                Ok(()) => return Ok(format!("the backup in {from}")),
                Err(reason) => reasons.push(reason),
            }
        }
        Err(reasons)
    }

    /// Fetches a block by its name, and puts it in. It must have the digest of `own`, if this replica has that block.
    async fn fetch_named(&self, node: NodeId, file: &str, own: Option<&BlockEntry>) -> Result<(), NotHealed> {
        let later = |reason: String| NotHealed { reason, hopeless: false };
        let never = |reason: String| NotHealed { reason, hopeless: true };
        let listed = self.source.list_blocks(node, self.handle.shard).await.map_err(|e| later(e.to_string()))?;
        if own.is_some_and(|own| listed.is_yet_to_make(own)) {
            return Err(later("it has not written the block yet".into()));
        }
        let there = listed.blocks.into_iter().find(|b| b.entry.file == file);
        let there = there.ok_or_else(|| never("it does not have the block".into()))?;
        if there.damaged || self.damaged_objects.has(&there.entry) {
            return Err(never("its copy is damaged too".into()));
        }
        if let Some(digest) = own.map(|own| own.digest).filter(|digest| there.entry.digest != *digest) {
            return Err(never(format!("its copy has digest {:032x}, not {digest:032x}", there.entry.digest)));
        }
        let (copy, theirs) = (self.dir.join(COPIES_DIR).join(file), there.entry);
        let fetched = self.fetches.fetch_block(&*self.source, node, self.handle.shard, &copy, &theirs).await;
        fetched.map_err(|e| later(e.to_string()))?;
        let (verified, expected) = (copy.clone(), theirs.clone());
        let sound = self
            .pool
            .run(move || if expected.cold.is_some() { Ok(()) } else { verify_block(&verified, &expected) })
            .await;
        let sound = sound.map_err(|e| later(e.to_string()))?;
        sound.map_err(|e| never(format!("its copy does not verify: {e}")))?;
        self.handle.put_in(theirs, Some(copy)).await.map_err(|e| later(chain(&e)))
    }

    async fn check(&self, entry: &BlockEntry) -> Result<Result<(), BlockDamage>, WorkError> {
        let (path, entry) = (self.dir.join(BLOCKS_DIR).join(&*entry.local_file()), entry.clone());
        Ok(self.pool.run(move || FileCheck::run(&path, &entry)).await??)
    }

    /// Writes down that a block is damaged and moves its file away, where an operator may look at it.
    async fn quarantine(&self, damage: &BlockDamage) {
        let (healing, path, shard) = (self.healing.clone(), self.path(&damage.file), self.handle.shard);
        let found = Found { reason: damage.kind.into(), detail: damage.to_string(), ..self.thing(&damage.file) };
        let moved = self.pool.run(move || {
            let id = healing.found(found);
            healing.quarantine(id, &path)
        });
        match moved.await.map_err(std::io::Error::other).and_then(|m| m) {
            Ok(Some(to)) => warn!(shard, damage.file, to = %to.display(), "moved a damaged block into quarantine"),
            Ok(None) => {}
            Err(error) => warn!(shard, damage.file, %error, "a damaged block could not be moved into quarantine"),
        }
    }

    /// Writes down how far the healing of a block is.
    async fn record(&self, file: &str, state: State, detail: String) {
        let (healing, thing) = (self.healing.clone(), self.thing(file));
        let recorded = self.pool.run(move || {
            let id = healing.found(thing);
            healing.update(id, state, detail);
        });
        if let Err(error) = recorded.await {
            warn!(shard = self.handle.shard, file, %error, "the list of damage could not be written");
        }
    }

    /// Names a block as the list of damage does.
    fn thing(&self, file: &str) -> Found {
        let what = format!("{}/{BLOCKS_DIR}/{file}", self.name);
        let (kind, shard) = (Kind::Block, Some(self.handle.shard));
        Found { kind, shard, what, reason: Reason::Unnamed, detail: String::new() }
    }
}

/// Why a block stays in quarantine.
#[derive(Debug)]
struct NotHealed {
    reason: String,
    /// Nobody who could be asked has it, so that waiting does not help.
    hopeless: bool,
}
