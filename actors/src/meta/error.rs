//! Failures of commands to the metadata group.
use trine_raft::ProposeError;

use super::command::Reply;
use super::envelope::CommandError;
use crate::error::PeerError;
use crate::error::wire_text::Refusal;

/// Failure of a command. After anything but a refusal the command may still be applied; each one is harmless when
/// repeated.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The metadata group or its leader refused the command.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("the metadata leader")]
    Leader { node: u64, source: PeerError },
    #[error("the metadata group did not answer in time; try again")]
    Late,
    #[error("this node is stopping; ask another one")]
    Stopping,
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The leader's answer is of another release.
    #[error(transparent)]
    Decode(#[from] CommandError),
    #[error("the metadata group answered {reply:?}")]
    Unexpected { reply: Box<Reply> },
}

impl Error {
    /// Failure of a call to the metadata leader on `node`. What the leader refuses is refused, whoever passes that on.
    pub(crate) fn of_leader(node: u64, source: PeerError) -> Self {
        match source {
            PeerError::Refused(refusal) => Self::Refused(refusal),
            source => Self::Leader { node, source },
        }
    }

    pub(crate) fn unexpected(reply: Reply) -> Self {
        Self::Unexpected { reply: Box::new(reply) }
    }
}
