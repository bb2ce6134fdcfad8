//! Rows in the blocks of a split shard that belong to other shards.

use std::sync::Arc;

use hashbrown::HashMap;

use super::error::Result;
use super::piece::Source;
use super::row::Row;
use super::stream::{StreamRef, address};
use super::stream_table::StreamTable;
use crate::model::slot_of_trace;
use crate::slots::Share;

/// Finds those rows among the sources of one tenant.
#[derive(Debug)]
pub(super) struct Foreign {
    share: Arc<Share>,
    tenant: String,
    /// Log index of the block of each stream that may have such rows, by the stream's place in memory.
    made_at: HashMap<usize, u64>,
    /// Keeps the streams in their places.
    _tables: Vec<Arc<StreamTable>>,
}

impl Foreign {
    /// `None` if no source is older than the last split.
    pub(super) fn new<'s>(
        share: Option<&Arc<Share>>,
        tenant: &str,
        sources: impl Iterator<Item = &'s Source>,
    ) -> Option<Self> {
        let share = share?.clone();
        let (mut made_at, mut tables) = (HashMap::new(), Vec::new());
        for source in sources.filter(|source| share.concerns(source.made_at)) {
            let streams = (0..source.streams.len()).filter_map(|at| source.streams.get(StreamRef(at)));
            made_at.extend(streams.map(|stream| (address(stream), source.made_at)));
            tables.push(source.streams.clone());
        }
        (!tables.is_empty()).then(|| Self { share, tenant: tenant.to_owned(), made_at, _tables: tables })
    }

    /// Whether the row belongs to another shard.
    pub(super) fn has(&self, row: Row<'_>) -> Result<bool> {
        let stream = row.stream();
        let Some(made_at) = self.made_at.get(&address(stream)) else { return Ok(false) };
        Ok(match stream.labels() {
            Some(_) => !self.share.keeps_line(*made_at, stream.hash(), row.time_ns()),
            None => !self.share.keeps(*made_at, slot_of_trace(&self.tenant, &row.trace_id()?)),
        })
    }
}
