//! Requests to delete log lines, in the words of the API.
use trine_actors::Refusal;
use trine_actors::cluster::LineDeleteError;
use trine_actors::meta::{self, LineDelete, LineDeleteState};
use trine_api::backend::{DeleteProgress, DeleteRequest, NotChanged};

use crate::error::chain;

/// A request as clients see it. `None` for a cancelled one.
pub(super) fn shown(request: LineDelete, shards_count: usize) -> Option<DeleteRequest> {
    let progress = match &request.state {
        LineDeleteState::Hiding | LineDeleteState::Hidden => DeleteProgress::Received,
        LineDeleteState::Removing { left } => {
            DeleteProgress::Removing { percent: shards_count.saturating_sub(left.len()) * 100 / shards_count.max(1) }
        }
        LineDeleteState::Processed => DeleteProgress::Processed,
        LineDeleteState::Cancelled => return None,
    };
    let LineDelete { id, query, start_ns, end_ns, made_ms, .. } = request;
    Some(DeleteRequest { id, query, start_ns, end_ns, made_ms: made_ms.cast_signed(), progress })
}

pub(super) fn refused(error: LineDeleteError) -> NotChanged {
    match &error {
        LineDeleteError::Unfinished(_) => NotChanged::Conflict(chain(&error)),
        LineDeleteError::Meta(meta::Error::Refused(refusal)) => match refusal {
            Refusal::UnknownLineDelete => NotChanged::Unknown(refusal.to_string()),
            Refusal::LineDeleteProcessed | Refusal::LineDeleteBegun | Refusal::NameBytes { .. } => {
                NotChanged::Invalid(refusal.to_string())
            }
            Refusal::LineDeletesFull { .. } => NotChanged::Conflict(refusal.to_string()),
            _ => NotChanged::Unavailable(chain(&error)),
        },
        _ => NotChanged::Unavailable(chain(&error)),
    }
}
