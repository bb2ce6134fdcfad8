//! The distinct values of one key among the lines of a query, for a filter across signals.
use trine_store::rows::{LogChunk, Mask};

use super::Job;
use super::hidden::Hidden;
use super::metadata::Metadata;
use super::pace::LinePace;
use super::rounds::{self, ChunkJob, Order};
use super::select::Selector;
use crate::error::Result;
use crate::fragment::FragmentLimits;
use crate::fragment::set::ValueSet;
use crate::logql::fragment::{FRAME_BYTES, Reply, Texts, ValuesAsk};
use crate::logql::parser::parse_log;
use crate::logql::pipeline::{EntryLabels, Wanted, text_of};

pub(super) fn run(job: &mut Job<'_, '_>, ask: &ValuesAsk) -> Result<()> {
    let (limits, range) = (job.replies.limits(), (ask.start_ns, ask.end_ns));
    let wanted = Wanted::Names { names: ask.labels.iter().cloned().collect(), line: false };
    let selector = Selector::compile(&parse_log(&ask.query)?, wanted)?;
    let scan = selector.scan(job.tenant, range, &limits.memory);
    let hidden = Hidden::of(job.tenant, job.shards, range, limits)?;
    let search = Search { selector, hidden, ask: ask.clone(), limits: limits.clone() };
    let mut all = search.begin();
    rounds::run(search, (job.shards, &scan), limits, |found| all.absorb(&found))?;
    let mut values = all.texts().peekable();
    while values.peek().is_some() {
        let mut bytes = 0;
        let frame =
            std::iter::from_fn(|| values.next_if(|_| bytes < FRAME_BYTES).inspect(|value| bytes += value.len() + 4));
        job.replies.send(Reply::Texts(Texts { texts: frame.collect() }))?;
    }
    Ok(())
}

struct Search {
    selector: Selector,
    hidden: Hidden,
    ask: ValuesAsk,
    limits: FragmentLimits,
}

impl ChunkJob for Search {
    type Partial = ValueSet;

    fn selector(&self) -> Option<&Selector> {
        Some(&self.selector)
    }

    fn order(&self) -> Order {
        Order::Any
    }

    fn begin(&self) -> ValueSet {
        ValueSet::new(self.ask.has_ids, &self.limits.memory)
    }

    fn take(&self, shard: usize, chunk: &LogChunk<'_>, found: &mut ValueSet) -> Result<()> {
        if chunk.may_have_needles()? {
            let mut mask = chunk.positions_in(i64::MIN, i64::MAX)?;
            self.selector.narrow(chunk, &mut mask, &self.limits.stop)?;
            if !mask.is_empty() {
                self.hidden.drop(shard, chunk, &mut mask)?;
                self.evaluate(chunk, &mask, found)?;
            }
        }
        Ok(())
    }
}

impl Search {
    fn evaluate(&self, chunk: &LogChunk<'_>, mask: &Mask, found: &mut ValueSet) -> Result<()> {
        let pipeline = &self.selector.pipeline;
        let (metadata, reads_lines) = (Metadata::of(chunk, pipeline.wanted()), pipeline.reads_lines());
        let groups = if reads_lines { chunk.load_lines(mask).map(|()| None)? } else { metadata.groups(chunk)? };
        // Lines of one stream with equal metadata give the same value. This has the last stretch of each such group.
        let mut seen = vec![usize::MAX; groups.as_ref().map_or(0, |groups| groups.count as usize)];
        let mut pace = LinePace::new(&self.limits.stop);
        let mut labels = EntryLabels::new(&self.limits.memory);
        for (at, stretch) in chunk.stretches().iter().enumerate() {
            let Some(stream) = chunk.stream(stretch).labels() else { continue };
            labels.begin_stream(stream);
            let is_new = |position: &u32| {
                let group =
                    groups.as_ref().map(|groups| groups.ids.get(*position as usize).map_or(0, |id| *id as usize));
                group.is_none_or(|group| std::mem::replace(&mut seen[group], at) != at)
            };
            let count = if !reads_lines && metadata.is_empty() { 1 } else { usize::MAX };
            for position in mask.iter_in(stretch.positions.clone()).take(count).filter(is_new) {
                let metadata_bytes = metadata.begin_entry(chunk, position, &mut labels)?;
                let (mut line, time_ns) = match reads_lines.then(|| chunk.row(position)).transpose()? {
                    Some(row) => (text_of(row.body()?), row.time_ns()),
                    None => ("".into(), 0),
                };
                pace.line(pipeline.work_bytes(line.len() + metadata_bytes as usize))?;
                if pipeline.process(&mut line, &mut labels, time_ns)? {
                    found.insert(labels.first_of(&self.ask.labels))?;
                }
            }
        }
        Ok(())
    }
}
