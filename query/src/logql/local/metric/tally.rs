//! The samples of one chunk, added up by series and segment.
//!
//! If no stage reads the lines, the pipeline runs once for each stream and set of metadata, and not for each line. The
//! same holds for each set of fields, if columns have all fields that a parser needs.
use std::borrow::Cow;

use hashbrown::HashMap;
use hashbrown::hash_map::EntryRef;
use trine_store::rows::{LogChunk, Mask, Stretch};

use super::fields::FieldSamples;
use super::sample::{Sampler, Sampling};
use super::segments::Segment;
use crate::error::Result;
use crate::logql::fragment::Cost;
use crate::logql::local::metadata::{Groups, Metadata};
use crate::logql::local::pace::LinePace;
use crate::logql::local::select::cost_of;
use crate::logql::pipeline::text_of;
use crate::logql::plan::StateKind;
use crate::logql::state::Part;
use crate::stop::Stop;

/// Bytes of a series in a tally besides its labels.
const SERIES_BYTES: usize = 96;

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Encoded labels of each series.
    pub(super) series: Vec<Vec<u8>>,
    /// Series, segment, and the state of their samples.
    pub(super) cells: Vec<(u32, u32, Part)>,
    pub(super) cost: Cost,
}

impl Tally {
    pub(super) fn bytes(&self) -> usize {
        self.series.iter().map(|key| key.len() + SERIES_BYTES).sum::<usize>() + 2 * size_of_val(&self.cells[..])
    }
}

/// The series and the value of a line; `None` if it does not count.
type Outcome = Option<(u32, f64)>;

pub(super) struct Tallying<'a, 'c> {
    sampling: &'a Sampling,
    shard: usize,
    chunk: &'a LogChunk<'c>,
    metadata: Metadata<'c>,
    fields: Option<FieldSamples>,
    /// Buffer for the excerpt of a line.
    excerpt: String,
    sampler: &'a mut Sampler,
    stop: &'a Stop,
    tally: Tally,
    numbers: HashMap<Vec<u8>, u32>,
    /// For each series: position of its latest cell.
    latest: Vec<usize>,
    pace: LinePace<'a>,
}

impl<'a, 'c> Tallying<'a, 'c> {
    pub(super) fn new(
        sampling: &'a Sampling,
        (shard, chunk): (usize, &'a LogChunk<'c>),
        metadata: Metadata<'c>,
        sampler: &'a mut Sampler,
        stop: &'a Stop,
    ) -> Self {
        let tally = Tally::default();
        Self {
            sampling,
            shard,
            chunk,
            metadata,
            fields: None,
            excerpt: String::new(),
            sampler,
            stop,
            tally,
            numbers: HashMap::new(),
            latest: Vec::new(),
            pace: LinePace::new(stop),
        }
    }

    pub(super) fn run(mut self, mut mask: Mask, segments: &[Segment]) -> Result<Tally> {
        self.tally.cost = cost_of(self.chunk, &mask, self.sampling.reads_lines());
        self.sampling.selector.narrow(self.chunk, &mut mask, self.stop)?;
        if mask.is_empty() {
            return Ok(self.tally);
        }
        let groups = self.groups(&mask)?;
        let are_alike = self.fields.is_none() && groups.as_ref().is_some_and(|groups| groups.count == 1);
        // For each group: the stretch for which it was evaluated last, and the outcome.
        let mut known = vec![(usize::MAX, None); groups.as_ref().map_or(0, |groups| groups.count as usize)];
        for (segment, number) in segments.iter().zip(0..) {
            let count = mask.count_in(segment.positions.clone());
            let stretch = &self.chunk.stretches()[segment.stretch];
            let Some(stream) = self.chunk.stream(stretch).labels().filter(|_| count > 0) else { continue };
            self.sampler.labels.begin_stream(stream);
            let whole = self.whole(stretch, count).filter(|_| are_alike);
            for position in mask.iter_in(segment.positions.clone()) {
                let outcome = match &groups {
                    Some(groups) => self.of_group(groups, &mut known, segment.stretch, position)?,
                    None => self.evaluate(position)?,
                };
                if let Some(part) = whole {
                    outcome.into_iter().for_each(|(series, _)| self.add(series, number, part, count));
                    break;
                }
                if let Some((series, value)) = outcome {
                    let part = self.part(stretch, position, value, groups.is_some())?;
                    self.add(series, number, part, 1);
                }
            }
        }
        self.chunk.columns().hold(size_of_val(&self.tally.cells[..]))?;
        Ok(self.tally)
    }

    /// Sets of lines that the pipeline cannot tell apart. `None` if it must see each line.
    fn groups(&mut self, mask: &Mask) -> Result<Option<Groups>> {
        if !self.sampling.selector.pipeline.reads_lines() {
            return self.metadata.groups(self.chunk);
        }
        let (fields, groups) = FieldSamples::of(self.sampling, self.chunk, &self.metadata, mask)?.unzip();
        self.fields = fields;
        Ok(groups)
    }

    /// The state of `count` lines of a stretch that are alike, if the directory tells it.
    fn whole(&self, stretch: &Stretch, count: u32) -> Option<Part> {
        let total = match self.sampling.plan.kind {
            StateKind::Count => f64::from(count),
            StateKind::Bytes if count as usize == stretch.positions.len() && !self.sampling.changes_lines() => {
                stretch.line_bytes as f64
            }
            _ => return None,
        };
        Some(Part::one(self.sampling.plan.kind, total, (0, 0)))
    }

    #[inline]
    fn of_group(
        &mut self,
        groups: &Groups,
        known: &mut [(usize, Outcome)],
        stretch: usize,
        position: u32,
    ) -> Result<Outcome> {
        if self.fields.as_ref().is_some_and(|fields| !fields.excerpts.covered.contains(position)) {
            return self.evaluate(position);
        }
        let known = &mut known[groups.ids.get(position as usize).map_or(0, |id| *id as usize)];
        if known.0 != stretch {
            *known = (stretch, self.evaluate(position)?);
        }
        let own_value = |shared: f64| self.fields.as_ref().and_then(|fields| fields.number(position)).unwrap_or(shared);
        Ok(known.1.map(|(series, value)| (series, own_value(value))))
    }

    /// Runs the pipeline over one line.
    fn evaluate(&mut self, position: u32) -> Result<Outcome> {
        let metadata_bytes = self.metadata.begin_entry(self.chunk, position, &mut self.sampler.labels)?;
        self.tally.cost.structured_metadata_bytes += metadata_bytes;
        let (line, time_ns) = match &self.fields {
            Some(FieldSamples { excerpts, .. }) if excerpts.covered.contains(position) => {
                (Cow::Borrowed(excerpts.write(position, &mut self.excerpt)), 0)
            }
            _ if self.sampling.selector.pipeline.reads_lines() => {
                self.chunk.row(position).and_then(|row| Ok((text_of(row.body()?), row.time_ns())))?
            }
            _ => (Cow::Borrowed(""), 0),
        };
        self.pace.line(self.sampling.selector.pipeline.work_bytes(line.len() + metadata_bytes as usize))?;
        let Some(value) = self.sampler.sample(self.sampling, line, time_ns)? else { return Ok(None) };
        let key = self.sampler.series(self.sampling)?;
        let series = match self.numbers.entry_ref(key) {
            EntryRef::Occupied(known) => *known.get(),
            EntryRef::Vacant(place) => {
                self.chunk.columns().hold(2 * (key.len() + SERIES_BYTES))?;
                self.tally.series.push(key.to_vec());
                self.latest.push(usize::MAX);
                *place.insert(self.latest.len() as u32 - 1)
            }
        };
        Ok(Some((series, value)))
    }

    /// The state of one line. `is_shared`: the value is that of another line of its group.
    #[inline]
    fn part(&self, stretch: &Stretch, position: u32, mut value: f64, is_shared: bool) -> Result<Part> {
        let kind = self.sampling.plan.kind;
        let mut place = (0, 0);
        match kind {
            StateKind::Bytes if is_shared || !self.sampling.changes_lines() => {
                value = self.chunk.row(position)?.body()?.len() as f64;
            }
            StateKind::First | StateKind::Last | StateKind::Samples => {
                // Lines of one time are in the order of their shards, then of their streams, then of their arrival.
                let order = (self.shard as u64) << 54 | u64::from(stretch.stream.min(0xf_ffff)) << 34;
                place = (self.chunk.times()?[position as usize], order + self.chunk.arrival(position));
            }
            _ => {}
        }
        Ok(Part::one(kind, value, place))
    }

    #[inline]
    fn add(&mut self, series: u32, segment: u32, part: Part, lines: u32) {
        self.tally.cost.post_filter_lines += u64::from(lines);
        let (kind, latest) = (self.sampling.plan.kind, &mut self.latest[series as usize]);
        match self.tally.cells.get_mut(*latest) {
            Some((_, of, cell)) if *of == segment && kind != StateKind::Samples => cell.merge(kind, &part),
            _ => {
                *latest = self.tally.cells.len();
                self.tally.cells.push((series, segment, part));
            }
        }
    }
}
