//! Counts lines whose series depends only on their stream.
//!
//! A stream has a stretch in many chunks, above all in a head. The pipeline runs once for all of them.
use std::borrow::Cow;
use std::sync::Arc;

use hashbrown::HashMap;
use trine_store::rows::{LogChunk, Mask, StreamInfo};

use super::sample::{Sampler, Sampling};
use super::segments::Segment;
use super::table::Table;
use crate::error::Result;
use crate::logql::fragment::Cost;
use crate::logql::local::pace::LinePace;
use crate::logql::plan::StateKind;
use crate::logql::state::Part;
use crate::stop::Stop;

/// Streams that a thread remembers. They are not charged, so they must be few.
const STREAMS_MAX: usize = 4096;

/// The streams that one thread has met in one round.
#[derive(Default)]
pub(super) struct ByStream {
    /// Position of each stream's series in the thread's table, or `None` if the pipeline drops the stream. The key is
    /// the stream's address, which is unique because the round holds all its streams.
    positions: HashMap<usize, Option<usize>>,
}

impl ByStream {
    /// Adds the lines of `mask` to the table. The pipeline must read neither the chunk's lines nor its metadata.
    pub(super) fn count(
        &mut self,
        (sampling, sampler): (&Sampling, &mut Sampler),
        (chunk, mut mask): (&LogChunk<'_>, Mask),
        segments: &[Segment],
        table: &mut Table,
        stop: &Stop,
    ) -> Result<Cost> {
        let mut cost = Cost { lines: u64::from(mask.count()), ..Cost::default() };
        sampling.selector.narrow(chunk, &mut mask, stop)?;
        let mut pace = LinePace::new(stop);
        let mut check = stop.paced();
        for segment in segments {
            let count = mask.count_in(segment.positions.clone());
            if count == 0 {
                continue;
            }
            let stream = chunk.stream(&chunk.stretches()[segment.stretch]);
            let address = Arc::as_ptr(stream).addr();
            let position = match self.positions.get(&address) {
                Some(known) => *known,
                None => {
                    pace.line(sampling.selector.pipeline.work_bytes(0))?;
                    check(table.steps())?;
                    self.remember(address, evaluate(sampling, sampler, stream, table)?)
                }
            };
            if let Some(position) = position {
                check(table.steps() / 8)?;
                table.add_part(position, segment, &Part::one(StateKind::Count, f64::from(count), (0, 0)));
                cost.post_filter_lines += u64::from(count);
            }
        }
        Ok(cost)
    }

    fn remember(&mut self, address: usize, position: Option<usize>) -> Option<usize> {
        if self.positions.len() >= STREAMS_MAX {
            self.positions.clear();
        }
        self.positions.insert(address, position);
        position
    }
}

/// Runs the pipeline over a stream's labels, and returns the position of its series in the table.
fn evaluate(
    sampling: &Sampling,
    sampler: &mut Sampler,
    stream: &StreamInfo,
    table: &mut Table,
) -> Result<Option<usize>> {
    let Some(labels) = stream.labels() else { return Ok(None) };
    sampler.labels.begin_stream(labels);
    sampler.labels.begin_entry();
    if sampler.sample(sampling, Cow::Borrowed(""), 0)?.is_none() {
        return Ok(None);
    }
    table.position(sampler.series(sampling)?).map(Some)
}
