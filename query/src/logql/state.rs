//! States of one series on the grid: filled beside the data, sent as parts, merged and finished by the asking node.
mod part;

pub(super) use self::part::Part;
use self::part::{is_timed, kept_width, sent_width};
use super::ast::{RangeExpr, RangeOp};
use super::fragment::{SeriesPart, corrupt};
use super::plan::{Grid, StateKind};
use crate::error::Result;
use crate::promql::functions::range::Window;
use crate::promql::functions::rate::extrapolated;

const NS_PER_MS: i64 = 1_000_000;

/// Most raw samples in one part.
const SAMPLES_PER_PART: usize = 50_000;

#[derive(Debug)]
pub(super) struct SeriesState {
    kind: StateKind,
    /// For each step, whether anything is there.
    present: Vec<bool>,
    /// [`kept_width`] values for each step.
    values: Vec<f64>,
    times_ns: Vec<i64>,
    samples: Vec<(i64, f64)>,
}

/// What a raw sample weighs in a list that grows.
pub(super) const SAMPLE_BYTES: u64 = 24;
/// What a state weighs besides its steps and labels, with its place in a list and a map.
const STATE_BYTES: u64 = 256;

impl SeriesState {
    /// What a state of that many steps weighs without its labels and raw samples.
    pub(super) fn weight(kind: StateKind, steps: usize) -> u64 {
        let timed = usize::from(is_timed(kind));
        let step = if kind == StateKind::Samples { 0 } else { 1 + 8 * (kept_width(kind) + timed) };
        (step * steps) as u64 + STATE_BYTES
    }

    pub(super) fn new(kind: StateKind, steps: usize) -> Self {
        let samples_only = kind == StateKind::Samples;
        let (width, timed) = (kept_width(kind), is_timed(kind));
        let dense = if samples_only { 0 } else { steps };
        Self {
            kind,
            present: vec![false; dense],
            values: vec![0.0; dense * width],
            times_ns: vec![0; if timed { dense } else { 0 }],
            samples: Vec::new(),
        }
    }

    /// Adds samples to every step from the first to the last, both inclusive.
    pub(super) fn add(&mut self, (first, last): (usize, usize), part: &Part) {
        match self.kind {
            StateKind::Samples => self.samples.push((part.time_ns, part.values[0])),
            _ => (first..=last).for_each(|step| self.merge_step(step, part)),
        }
    }

    /// Adds the state that another thread has of the series.
    pub(super) fn absorb(&mut self, mut other: Self) {
        self.samples.append(&mut other.samples);
        (0..other.present.len()).for_each(|step| other.step(step).iter().for_each(|part| self.merge_step(step, part)));
    }

    pub(super) fn samples_count(&self) -> usize {
        self.samples.len()
    }

    #[inline]
    fn step(&self, step: usize) -> Option<Part> {
        let width = kept_width(self.kind);
        let time_ns = self.times_ns.get(step).copied().unwrap_or(0);
        self.present[step].then(|| Part::of(&self.values[step * width..][..width], time_ns))
    }

    #[inline]
    fn merge_step(&mut self, step: usize, other: &Part) {
        let merged = self.step(step).map_or(*other, |mut mine| {
            mine.merge(self.kind, other);
            mine
        });
        let width = kept_width(self.kind);
        self.present[step] = true;
        self.values[step * width..][..width].iter_mut().zip(merged.values).for_each(|(kept, value)| *kept = value);
        if let Some(time_ns) = self.times_ns.get_mut(step) {
            *time_ns = merged.time_ns;
        }
    }

    /// What [`Self::parts`] weighs at most.
    pub(super) fn parts_weight(&self) -> u64 {
        let steps = self.present.len() * size_of::<u32>();
        let numbers = self.values.len() + self.times_ns.len() + 2 * self.samples.len();
        (steps + numbers * size_of::<f64>()) as u64
    }

    /// The state as messages; all but raw samples are one.
    pub(super) fn parts(self, labels: &[u8]) -> Vec<SeriesPart> {
        let labels = bytes::Bytes::copy_from_slice(labels);
        if self.kind == StateKind::Samples {
            return self
                .samples
                .chunks(SAMPLES_PER_PART)
                .map(|chunk| SeriesPart {
                    labels: labels.clone(),
                    steps: Vec::new(),
                    values: chunk.iter().map(|s| s.1).collect(),
                    times_ns: chunk.iter().map(|s| s.0).collect(),
                })
                .collect();
        }
        let mut part = SeriesPart { labels, ..SeriesPart::default() };
        for step in 0..self.present.len() {
            let Some(state) = self.step(step) else { continue };
            part.steps.push(step as u32);
            part.values.extend_from_slice(&state.rounded(self.kind)[..sent_width(self.kind)]);
            part.times_ns.extend(is_timed(self.kind).then_some(state.time_ns));
        }
        vec![part]
    }

    /// Merges a message. Fails with [`crate::Error::Corrupt`] when it does not fit the grid.
    pub(super) fn merge(&mut self, part: &SeriesPart) -> Result<()> {
        if self.kind == StateKind::Samples {
            if part.times_ns.len() != part.values.len() {
                return Err(corrupt("LogQL series", "times and values differ in number"));
            }
            self.samples.extend(part.times_ns.iter().copied().zip(part.values.iter().copied()));
            return Ok(());
        }
        let (width, timed) = (sent_width(self.kind), is_timed(self.kind));
        if part.values.len() != part.steps.len() * width || (timed && part.times_ns.len() != part.steps.len()) {
            return Err(corrupt("LogQL series", "steps and values differ in number"));
        }
        for (i, (step, values)) in part.steps.iter().zip(part.values.chunks_exact(width)).enumerate() {
            let step = *step as usize;
            if step >= self.present.len() {
                return Err(corrupt("LogQL series", "step beyond the grid"));
            }
            self.merge_step(step, &Part::of(values, part.times_ns.get(i).copied().unwrap_or(0)));
        }
        Ok(())
    }

    /// The values of the range aggregation at every step of the grid.
    pub(super) fn finish(mut self, range: &RangeExpr, grid: &Grid) -> Vec<Option<f64>> {
        if self.kind == StateKind::Samples {
            return self.windows(range, grid);
        }
        let seconds = range.range_ns as f64 / 1e9;
        let one = |values: &[f64]| match range.op {
            RangeOp::Rate | RangeOp::BytesRate => values[0] / seconds,
            RangeOp::Avg => values[0] / values[1],
            RangeOp::Stdvar => values[2] / values[0],
            RangeOp::Stddev => (values[2] / values[0]).sqrt(),
            _ => values[0],
        };
        (0..self.present.len()).map(|step| Some(one(&self.step(step)?.rounded(self.kind)))).collect()
    }

    /// The values of an aggregation over raw samples.
    fn windows(&mut self, range: &RangeExpr, grid: &Grid) -> Vec<Option<f64>> {
        // A quantile needs no order of times, so an instant query saves the sorting.
        if range.op == RangeOp::Quantile && grid.steps == 1 {
            let end_ns = grid.start_ns.saturating_sub(range.offset_ns);
            let inside = self.samples.iter().filter(|s| end_ns.saturating_sub(range.range_ns) < s.0 && s.0 <= end_ns);
            return vec![quantile(range.param.unwrap_or(f64::NAN), inside.map(|s| s.1).collect())];
        }
        // The order in which threads and nodes have found samples of one time must not show.
        self.samples.sort_unstable_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        (0..grid.steps)
            .map(|step| {
                let end_ns = grid.time_ns(step).saturating_sub(range.offset_ns);
                let start_ns = end_ns.saturating_sub(range.range_ns);
                let from = self.samples.partition_point(|s| s.0 <= start_ns);
                let to = self.samples.partition_point(|s| s.0 <= end_ns);
                let samples = &self.samples[from..to];
                match range.op {
                    RangeOp::RateCounter => rate_counter(samples, end_ns, range.range_ns),
                    _ => quantile(range.param.unwrap_or(f64::NAN), samples.iter().map(|s| s.1).collect()),
                }
            })
            .collect()
    }
}

/// Increase per second of a counter, as PromQL's `rate` has it. One sample gives 0, none gives `None`.
fn rate_counter(samples: &[(i64, f64)], end_ns: i64, range_ns: i64) -> Option<f64> {
    let (times_ms, values): (Vec<i64>, Vec<f64>) = samples.iter().map(|s| (s.0.div_euclid(NS_PER_MS), s.1)).unzip();
    let end_ms = end_ns.div_euclid(NS_PER_MS);
    let window = Window { end_ms, range_ms: range_ns / NS_PER_MS, eval_ms: end_ms };
    let rate = extrapolated(&times_ms, &values, &window, true, true);
    rate.or_else(|| samples.first().map(|_| 0.0))
}

/// The φ-quantile with linear interpolation, as Prometheus has it; `None` without values.
fn quantile(phi: f64, mut values: Vec<f64>) -> Option<f64> {
    if values.is_empty() {
        return None;
    }
    if phi.is_nan() {
        return Some(f64::NAN);
    }
    if phi < 0.0 {
        return Some(f64::NEG_INFINITY);
    }
    if phi > 1.0 {
        return Some(f64::INFINITY);
    }
    let rank = phi * (values.len() - 1) as f64;
    let (lower, weight) = (rank.floor() as usize, rank.fract());
    let (_, lower, above) = values.select_nth_unstable_by(lower, f64::total_cmp);
    let upper = above.iter().copied().min_by(f64::total_cmp).unwrap_or(*lower);
    Some(*lower * (1.0 - weight) + upper * weight)
}
