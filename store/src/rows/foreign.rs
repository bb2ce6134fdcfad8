//! Rows in the blocks of a split shard that belong to other shards.

use std::sync::Arc;

use super::error::Result;
use super::row::Row;
use crate::model::slot_of_trace;
use crate::slots::Share;

/// Finds those rows among the rows of one tenant.
#[derive(Debug)]
pub(super) struct Foreign {
    share: Arc<Share>,
    tenant: String,
}

impl Foreign {
    /// `None` if the shard was never split.
    pub(super) fn new(share: Option<&Arc<Share>>, tenant: &str) -> Option<Self> {
        Some(Self { share: share?.clone(), tenant: tenant.to_owned() })
    }

    /// Whether the row belongs to another shard.
    pub(super) fn has(&self, row: Row<'_>) -> Result<bool> {
        let made_at = row.piece.made_at();
        if !self.share.concerns(made_at) {
            return Ok(false);
        }
        let stream = row.stream();
        Ok(match stream.labels() {
            Some(_) => !self.share.keeps_line(made_at, stream.hash(), row.time_ns()),
            None => !self.share.keeps(made_at, slot_of_trace(&self.tenant, &row.trace_id()?)),
        })
    }
}
