//! The hint `per_trace`: a trace counts once in each series and step.
use hashbrown::HashMap;
use trine_store::rows::TraceId;

/// The traces of one chunk that have been counted.
#[derive(Default)]
pub(super) struct Once {
    /// Positions of the traces that the next count is about.
    pub(super) traces: Vec<u32>,
    /// Bits for 64 traces, by series and step.
    seen: HashMap<(u32, u32, u32), u64>,
    single: Option<TraceId>,
}

impl Once {
    pub(super) fn begin_chunk(&mut self) {
        self.seen.clear();
        self.single = None;
    }

    /// Treats a trace that was put together as a chunk of its own. Its spans come one after another.
    pub(super) fn enter(&mut self, id: TraceId) {
        if self.single.replace(id) != Some(id) {
            self.seen.clear();
            self.traces.clear();
            self.traces.push(0);
        }
    }

    /// Counts those of `traces` that are new to a series in a step.
    pub(super) fn count(&mut self, series: u32, bucket: u32) -> f64 {
        let mut count = 0;
        for near in self.traces.chunk_by(|a, b| a / 64 == b / 64) {
            let bits = near.iter().fold(0u64, |bits, trace| bits | (1 << (trace % 64)));
            let seen = self.seen.entry((series, bucket, near[0] / 64)).or_default();
            count += (bits & !*seen).count_ones();
            *seen |= bits;
        }
        f64::from(count)
    }
}
