//! Registers of shards, for services that keep a small state where the leader of a shard is. Never asks another node.
//!
//! A register moves on by compare-and-swap, so a node that has lost its leadership unawares changes nothing.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use trine_raft::NoReadPoint;
use trine_store::registers::{RegisterRefusal, SHARD_BYTES_MAX, VALUE_BYTES_MAX};

pub use trine_store::registers::{Register, RegisterChange};

use crate::context::NodeContext;
use crate::host::level::Level;
use crate::shard::{ShardHandle, SubmitError};

/// Time limit for a majority to take a change.
const PATIENCE: Duration = Duration::from_secs(8);

/// Failure to read or change registers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegisterError {
    /// The shard is at the feature level of the first release, which has no registers.
    #[error("finish the upgrade first: registers need feature level 2")]
    Level,
    #[error("this node does not lead the shard")]
    NotLeader,
    /// The register has another version than the one to be replaced. 0: there is none.
    #[error("the register has version {version} now")]
    Changed { version: u64 },
    /// The change does not fit. Smaller ones and deletions still work.
    #[error("a register has {VALUE_BYTES_MAX} bytes at most, and all registers of a shard have {SHARD_BYTES_MAX}")]
    Full,
    /// The reason is for people. A change may be applied nevertheless: read its register before you repeat it.
    #[error("{0}")]
    Unavailable(String),
}

/// Reads and changes registers of the shards that this node leads.
#[derive(Clone)]
pub struct ClusterRegisters {
    context: Arc<NodeContext>,
}

impl ClusterRegisters {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self { context }
    }

    /// Registers of a shard whose keys begin with `prefix`, by key. Contains every change that was acknowledged before the
    /// call, because only a leader that a majority has confirmed answers.
    pub async fn read(&self, shard: u32, prefix: &[u8]) -> Result<Vec<Register>, RegisterError> {
        let handle = self.led(shard)?;
        let multi = self.context.multi.get().ok_or(RegisterError::NotLeader)?;
        let confirmed = multi.confirm(&[handle.group.id()]).await.pop();
        match confirmed.map(|confirmed| confirmed.map_err(|refused| refused.reason)) {
            Some(Ok(())) => {}
            None | Some(Err(NoReadPoint::NotOpen | NoReadPoint::NotLeader)) => return Err(RegisterError::NotLeader),
            Some(Err(reason @ (NoReadPoint::NotApplied | NoReadPoint::Behind | NoReadPoint::NoMajority))) => {
                return Err(RegisterError::Unavailable(reason.to_string()));
            }
        }
        // A split may have moved the registers that the caller looks for.
        if !self.context.knows_splits_of(&handle.view()) {
            return Err(RegisterError::NotLeader);
        }
        let registers = handle.registers(Bytes::copy_from_slice(prefix)).await;
        registers.map_err(|error| RegisterError::Unavailable(error.to_string()))
    }

    /// Replaces, creates or deletes one register. Returns its new version once a majority has it; 0 after a deletion. Versions
    /// rise, and not by one.
    pub async fn write(&self, shard: u32, change: RegisterChange) -> Result<u64, RegisterError> {
        let handle = self.led(shard)?;
        if !change.is_valid() {
            return Err(RegisterError::Full);
        }
        let changed = tokio::time::timeout(PATIENCE, handle.change_register(&change)).await;
        let late = |_| RegisterError::Unavailable(format!("shard {shard} did not take a register in time"));
        match changed.map_err(late)? {
            Ok(Ok(version)) => Ok(version),
            Ok(Err(RegisterRefusal::Changed { version })) => Err(RegisterError::Changed { version }),
            Ok(Err(RegisterRefusal::Full)) => Err(RegisterError::Full),
            Ok(Err(RegisterRefusal::Level)) => Err(RegisterError::Level),
            Ok(Err(RegisterRefusal::Moved)) | Err(SubmitError::NotLeader { .. }) => Err(RegisterError::NotLeader),
            Err(error) => Err(RegisterError::Unavailable(error.to_string())),
        }
    }

    /// The replica of a shard that this node leads, as far as it knows.
    fn led(&self, shard: u32) -> Result<ShardHandle, RegisterError> {
        let handle = self.context.handles().get(&shard).cloned().ok_or(RegisterError::NotLeader)?;
        if !handle.group.status().is_leader {
            return Err(RegisterError::NotLeader);
        }
        // No entry of a later level may be proposed before the shard has applied its rise.
        if handle.observed().level() < Level::SECOND {
            return Err(RegisterError::Level);
        }
        Ok(handle)
    }
}
