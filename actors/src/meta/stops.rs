//! Permits to stop. The node that asks judges the majorities, and the metadata puts the judgements in order (ADR 0037).
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::state::MetaState;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// The right of one node to be away. Times are Unix ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopPermit {
    /// Start of the process that may stop, or 0 if none answered. The permit does not pass to the next process.
    pub started_ms: u64,
    pub granted_ms: u64,
    pub until_ms: u64,
}

/// All permits of a cluster, expired ones included.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stops {
    /// Permits by node id.
    pub permits: BTreeMap<u64, StopPermit>,
    /// Number of changes of `permits`.
    pub changes: u64,
}

impl MetaState {
    pub(super) fn set_stop_permit(
        &mut self,
        node: u64,
        permit: Option<StopPermit>,
        changes: u64,
    ) -> Result<Reply, Refusal> {
        if self.level < Level::THIRD {
            return Err(Refusal::NeedsLevel { level: Level::THIRD.number() });
        }
        if !self.nodes.contains_key(&node) {
            return Err(Refusal::UnknownNode { node });
        }
        if changes != self.stops.changes {
            return Err(Refusal::OtherStop);
        }
        self.stops.permits.retain(|holder, _| *holder != node && self.nodes.contains_key(holder));
        self.stops.permits.extend(permit.map(|permit| (node, permit)));
        self.stops.changes += 1;
        Ok(Reply::Done)
    }
}
