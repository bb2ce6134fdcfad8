//! Progress registers: each says how far a job has come in one shard.
//!
//! They travel with the shard, and a split gives both halves a copy.
//!
//! ```text
//! key     0x80, kind (u8), id (u64, little-endian)
//! value   the bytes of the position
//! ```
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use trine_store::codec;
use trine_store::registers::PROGRESS_TAG;

use super::{Failure, InRestore, JobSpec, Jobs, Next, Owner, Worker};
use crate::context::NodeContext;
use crate::context::registers::{ClusterRegisters, Register, RegisterChange, RegisterError};
use crate::host::level::Level;
use crate::shard::ShardHandle;

/// A register is deleted when two sweeps in a row find it unused. One sweep might see an outdated configuration.
const SWEEP_EVERY: Duration = Duration::from_secs(3600);

/// The position in a progress register.
pub(crate) trait Progress: Copy {
    /// The second byte of the keys: 1 for `forward`, 2 for `keep`, 3 for `kubernetes_events`. No number is reused.
    const KIND: u8;

    /// Returns at least one byte, because an empty value deletes the register.
    fn to_register(self) -> Bytes;

    fn from_register(value: &[u8]) -> Result<Self, codec::Error>;
}

/// A position with the place and the version of its register.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor<T> {
    pub(crate) position: T,
    shard: u32,
    id: u64,
    /// It is 0 while the register does not exist.
    version: u64,
}

/// Failure to read a cursor.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error(transparent)]
    Register(#[from] RegisterError),
    #[error(transparent)]
    Position(#[from] codec::Error),
}

impl<T: Progress> Cursor<T> {
    /// Returns a cursor whose first save creates the register.
    pub(crate) fn new(shard: u32, id: u64, position: T) -> Self {
        Self { position, shard, id, version: 0 }
    }

    /// Reads the newest position. A majority confirms that this node leads the shard.
    pub(crate) async fn read(context: &Arc<NodeContext>, shard: u32, id: u64) -> Result<Option<Self>, ReadError> {
        let found = ClusterRegisters::new(context.clone()).read(shard, &key(T::KIND, id)).await?.pop();
        Ok(found.map(|register| Self::decode(shard, id, &register)).transpose()?)
    }

    /// Reads all positions of a replica, by id. They may be outdated, and saving such a cursor fails.
    pub(crate) async fn read_local(handle: &ShardHandle) -> Result<BTreeMap<u64, Self>, ReadError> {
        let mut cursors = BTreeMap::new();
        for (id, register) in registers(handle, T::KIND).await? {
            cursors.insert(id, Self::decode(handle.shard, id, &register)?);
        }
        Ok(cursors)
    }

    /// Moves the position by compare-and-swap. A failed save may still be applied, so read the cursor again after it.
    pub(crate) async fn save(&mut self, context: &Arc<NodeContext>, position: T) -> Result<(), RegisterError> {
        let value = position.to_register();
        assert!(!value.is_empty(), "an empty position would delete its register");
        self.version = write(context, self.shard, key(T::KIND, self.id), self.version, value).await?;
        self.position = position;
        Ok(())
    }

    fn decode(shard: u32, id: u64, register: &Register) -> Result<Self, codec::Error> {
        Ok(Self { position: T::from_register(&register.value)?, shard, id, version: register.version })
    }
}

pub(crate) fn key(kind: u8, id: u64) -> Bytes {
    [[PROGRESS_TAG, kind].as_slice(), &id.to_le_bytes()].concat().into()
}

/// The registers of one kind in a replica, each with its id.
async fn registers(handle: &ShardHandle, kind: u8) -> Result<Vec<(u64, Register)>, RegisterError> {
    let all = handle.registers(Bytes::copy_from_slice(&[PROGRESS_TAG, kind])).await;
    let all = all.map_err(|error| RegisterError::Unavailable(error.to_string()))?;
    let with_id = |register: Register| Some((u64::from_le_bytes(*register.key.last_chunk::<8>()?), register));
    Ok(all.into_iter().filter_map(with_id).collect())
}

async fn write(
    context: &Arc<NodeContext>,
    shard: u32,
    key: Bytes,
    replaces: u64,
    value: Bytes,
) -> Result<u64, RegisterError> {
    let handle = context.handles().get(&shard).cloned().ok_or(RegisterError::NotLeader)?;
    // A change must name a slot, and a shard keeps its first one through all splits.
    let slot = handle.view().share().map_or(0, |share| share.slots().first);
    ClusterRegisters::new(context.clone()).write(shard, RegisterChange { key, slot, replaces, value }).await
}

/// Starts the job that deletes unused registers of one kind. `used` returns the ids in use, or `None` if in doubt.
pub(crate) fn start_sweep<T: Progress>(
    jobs: &Jobs,
    name: &'static str,
    context: &Arc<NodeContext>,
    used: impl Fn() -> Option<BTreeSet<u64>> + Send + Sync + 'static,
) {
    let spec = JobSpec { name, owner: Owner::ShardLeader, level: Level::SECOND, in_restore: InRestore::WaitsForData };
    let sweep = Sweep {
        context: context.clone(),
        kind: T::KIND,
        used: Arc::new(used),
        unused: BTreeSet::new(),
        has_waited: false,
    };
    jobs.each_with(spec, |_| vec![()], move |()| sweep.clone());
}

#[derive(Clone)]
struct Sweep {
    context: Arc<NodeContext>,
    kind: u8,
    used: Arc<dyn Fn() -> Option<BTreeSet<u64>> + Send + Sync>,
    /// Shard, id and version of the registers that the last sweep has found unused.
    unused: BTreeSet<(u32, u64, u64)>,
    has_waited: bool,
}

impl Worker for Sweep {
    async fn step(&mut self) -> Result<Next, Failure> {
        // A node that has just started may not know its configuration yet.
        let has_waited = std::mem::replace(&mut self.has_waited, true);
        let Some(used) = (self.used)().filter(|_| has_waited) else {
            self.unused.clear();
            return Ok(Next::After(SWEEP_EVERY));
        };
        let mut unused = BTreeSet::new();
        let handles = self.context.handles();
        for handle in handles.values() {
            if !handle.group.is_leader() {
                continue;
            }
            for (id, register) in registers(handle, self.kind).await? {
                let found = (handle.shard, id, register.version);
                if !used.contains(&id) && unused.insert(found) && self.unused.contains(&found) {
                    write(&self.context, handle.shard, register.key, register.version, Bytes::new()).await?;
                }
            }
        }
        // Only a complete sweep counts, because the retry of a failed one follows within seconds.
        self.unused = unused;
        Ok(Next::After(SWEEP_EVERY))
    }
}
