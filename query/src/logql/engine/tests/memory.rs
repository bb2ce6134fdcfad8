//! Shards in memory that are made from lines.
use std::sync::Arc;

use bytes::Bytes;
use trine_store::level::Level;
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, Scope, Signal, Value};
use trine_store::part::{PartRef, RowsPartBuilder};
use trine_store::rows::{Block, HeadConfig, RowsHead, RowsView, seal};
use trine_store::shard::ShardView;
use trine_store::tsdb::BlockCache;

const TENANT: &str = "t";

#[derive(Clone, Debug, PartialEq)]
pub(super) struct MemoryRow {
    pub(super) labels: Labels,
    pub(super) time_ns: i64,
    pub(super) line: Vec<u8>,
    pub(super) metadata: Vec<(String, Value)>,
}

/// One shard's lines in the order of arrival.
#[derive(Clone, Debug, Default)]
pub(super) struct MemorySource {
    pub(super) rows: Vec<MemoryRow>,
}

/// The way in which a shard stores its lines.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub(super) part_rows: usize,
    pub(super) granule_rows: usize,
    /// Parts after which the tail is frozen, and after which the head is sealed.
    pub(super) freeze_parts: usize,
    pub(super) seal_parts: usize,
    pub(super) level: Level,
}

impl Layout {
    /// Some lines in blocks, some in runs and some in the tail, even of a dozen.
    pub(super) const MIXED: Self =
        Self { part_rows: 2, granule_rows: 3, freeze_parts: 2, seal_parts: 5, level: Level::NEWEST };
}

impl MemorySource {
    pub(super) fn push(&mut self, labels: &[(&str, &str)], time_ns: i64, line: &str, metadata: &[(&str, &str)]) {
        self.rows.push(MemoryRow {
            labels: Labels::from_pairs(labels.iter().copied()).unwrap(),
            time_ns,
            line: line.into(),
            metadata: metadata.iter().map(|(n, v)| ((*n).to_owned(), Value::Str((*v).to_owned()))).collect(),
        });
    }

    /// The lines in [`Layout::MIXED`], with larger parts if they are many.
    pub(super) fn view(&self) -> Arc<ShardView> {
        let scale = 1 + self.rows.len() / 32;
        self.stored(Layout { part_rows: 2 * scale, granule_rows: 3 * scale, ..Layout::MIXED })
    }

    pub(super) fn stored(&self, layout: Layout) -> Arc<ShardView> {
        let Layout { granule_rows: granule_rows_max, freeze_parts: tail_batches_max, .. } = layout;
        let config = HeadConfig { granule_rows_max, tail_batches_max, page_bytes: 200, ..HeadConfig::default() };
        let new_head = || RowsHead::new(Signal::Logs, config.clone()).at(layout.level);
        let (mut head, mut blocks) = (new_head(), Vec::new());
        for (rows, number) in self.rows.chunks(layout.part_rows).zip(1..) {
            append(&mut head, rows, number);
            while let Some(job) = head.freeze_job() {
                head.install(job.run().unwrap());
            }
            if (number as usize).is_multiple_of(layout.seal_parts) {
                let mut file = Vec::new();
                seal(&std::mem::replace(&mut head, new_head()).view(), &mut file).unwrap();
                blocks.push(Arc::new(Block::open(Arc::new(Bytes::from(file))).unwrap()));
            }
        }
        let cache = Some(Arc::new(BlockCache::new(16 << 20)));
        let logs = RowsView { heads: vec![head.view()], blocks, cache, ..RowsView::new(Signal::Logs) };
        Arc::new(ShardView { logs, ..ShardView::default() })
    }
}

fn append(head: &mut RowsHead, rows: &[MemoryRow], position: u64) {
    let mut builder = RowsPartBuilder::new(Signal::Logs, TENANT);
    for row in rows {
        let stream = builder.stream(key_hash(TENANT, row.labels.as_bytes()), row.labels.as_bytes());
        let attrs = row.metadata.iter().map(|(key, value)| (Scope::Record, key.as_str(), value));
        builder.row(stream, row.time_ns, &row.line, attrs);
    }
    let part = builder.finish();
    let part = PartRef::decode(&part).unwrap();
    let tenant: Arc<str> = Arc::from(TENANT);
    let refs: Vec<_> = part.defs.iter().map(|def| head.resolve(&tenant, def.hash, def.key).unwrap()).collect();
    head.append(&tenant, position, &refs, part.body, 0).unwrap();
}
