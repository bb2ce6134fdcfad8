//! Failures of a replica's own work.
use std::io;
use std::sync::Arc;

use trine_store::shard::FileError;
use trine_store::{codec, rows, tsdb};

use super::pool::PoolError;

/// Failure of one job of a replica.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WorkError {
    #[error(transparent)]
    Pool(#[from] PoolError),
    #[error(transparent)]
    Files(#[from] FileError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Metrics(#[from] tsdb::Error),
    #[error(transparent)]
    Rows(#[from] rows::Error),
    /// A merge, an expiry or a snapshot of another replica came in between.
    #[error("the replica's files were replaced meanwhile")]
    Replaced,
    #[error("the replica stopped")]
    Stopped,
}

/// End of a replica: its state can no longer follow the log.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Failed {
    #[error("entry {index} does not decode")]
    Entry { index: u64, source: codec::Error },
    #[error("applying its log panicked")]
    Panicked,
    #[error("compress a head")]
    Freeze { source: Arc<WorkError> },
    #[error("seal")]
    Seal { source: Arc<WorkError> },
    #[error("actor stopped")]
    Stopped,
}

impl Failed {
    /// Whether the cause is a defect of the program, which says nothing about the replica's files.
    pub(super) fn is_panic(&self) -> bool {
        match self {
            // Only a panic in a handler stops the actor of a replica that is in use.
            Self::Panicked | Self::Stopped => true,
            Self::Freeze { source } | Self::Seal { source } => {
                matches!(**source, WorkError::Pool(PoolError::Broken(_)))
            }
            Self::Entry { .. } => false,
        }
    }
}
