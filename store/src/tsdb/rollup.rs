//! Rollups: the samples of a series that queries with steps of whole hours need, and figures about the others (ADR 0047).
//!
//! An hour includes its end, as a window does. Its last five minutes keep all samples, so a window may begin and end there.
//! Bytes: `docs/formats/metrics-block.md`.

use std::ops::Range;

use super::chunk::{CHUNK_SAMPLES_LIMIT, Scratch, floats, ints};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};

const HOUR_MS: i64 = 3_600_000;
/// The first part of an hour, in which samples are left out.
const THINNED_MS: i64 = 55 * 60_000;
/// An hour with more falls is that of a gauge, and does not keep them.
const FALLS_MAX: usize = 4;
/// No sum of smaller values overflows.
const VALUE_MAX: f64 = 1e290;

/// Whether rollups serve windows with an edge at `first_ms` and at each step behind it.
pub fn fits_rollups(first_ms: i64, step_ms: i64) -> bool {
    step_ms % HOUR_MS == 0 && !(1..THINNED_MS).contains(&first_ms.rem_euclid(HOUR_MS))
}

/// A query's need of the samples that a rollup leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Summary {
    Count,
    /// Their count, and that no counter is reset among them.
    Rising,
    Min,
    Max,
    Sum,
}

/// Samples that are left out between two others. All of them are finite.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Gap {
    /// Times of the samples around it.
    pub after_ms: i64,
    pub before_ms: i64,
    pub count: u32,
    /// Their sum, or a value that stands for their min or max, as the query has asked.
    pub value: f64,
}

/// The rollup of one series, while it is written.
#[derive(Debug, Default)]
pub(super) struct Rollup {
    pub(super) times_ms: Vec<i64>,
    bits: Vec<u64>,
    /// For each gap: the number of kept samples before it, and its own samples in the series.
    gaps: Vec<(usize, Range<usize>)>,
    hides_falls: bool,
}

impl Rollup {
    /// Chooses the samples to keep. Returns whether a rollup is worth its bytes.
    pub(super) fn select(&mut self, times_ms: &[i64], bits: &[u64]) -> bool {
        self.times_ms.clear();
        self.bits.clear();
        self.gaps.clear();
        self.hides_falls = false;
        let part_of = |time_ms: i64| {
            let time_ms = time_ms.wrapping_sub(1);
            (time_ms.div_euclid(HOUR_MS), time_ms.rem_euclid(HOUR_MS) < THINNED_MS)
        };
        let falls = |at: usize| f64::from_bits(bits[at]) < f64::from_bits(bits[at - 1]);
        let mut start = 0;
        while let Some(part) = times_ms.get(start).map(|time_ms| part_of(*time_ms)) {
            let end = start + times_ms[start..].partition_point(|time_ms| part_of(*time_ms) == part);
            let is_gauge = part.1 && (start + 1..end).filter(|at| falls(*at)).nth(FALLS_MAX).is_some();
            self.hides_falls |= is_gauge;
            let is_smooth = |at: usize| {
                part.1
                    && start < at
                    && at < end
                    && is_ordinary(bits[at - 1])
                    && is_ordinary(bits[at])
                    && (is_gauge || !falls(at))
            };
            let mut next = start;
            for at in (start..end).filter(|at| !is_smooth(*at) || !is_smooth(at + 1)) {
                self.gaps.extend((next < at).then_some((self.bits.len(), next..at)));
                self.times_ms.push(times_ms[at]);
                self.bits.push(bits[at]);
                next = at + 1;
            }
            start = end;
        }
        (1..=CHUNK_SAMPLES_LIMIT.min(bits.len() / 2)).contains(&self.bits.len())
    }

    /// `times` is the number of its time column, and `bits` has all values of the series.
    pub(super) fn encode(&self, times: u32, bits: &[u64], scratch: &mut Scratch, out: &mut Vec<u8>) {
        put_uvarint(out, u64::from(times));
        put_uvarint(out, self.gaps.len() as u64);
        let mut column = Vec::new();
        let mut put = |encode: &mut dyn FnMut(&mut Vec<u8>)| {
            column.clear();
            encode(&mut column);
            put_bytes(out, &column);
        };
        put(&mut |out| floats::encode(&self.bits, scratch, out));
        let (positions, counts): (Vec<_>, Vec<_>) =
            self.gaps.iter().map(|(at, own)| (*at as i64, own.len() as i64)).unzip();
        put(&mut |out| ints::encode(&positions, scratch, out));
        put(&mut |out| ints::encode(&counts, scratch, out));
        let figures = Vec::from_iter(self.gaps.iter().map(|(_, own)| sum_min_max(&bits[own.clone()])));
        // Rising values lie between those around them.
        for at in 0..if self.hides_falls { 3 } else { 1 } {
            let values = Vec::from_iter(figures.iter().map(|figures| figures[at].to_bits()));
            put(&mut |out| floats::encode(&values, scratch, out));
        }
    }
}

/// Excludes stale markers, and -0, which equals 0 but prints in another way.
fn is_ordinary(bits: u64) -> bool {
    f64::from_bits(bits).abs() < VALUE_MAX && bits != (-0f64).to_bits()
}

/// The sum is compensated for rounding, by Neumaier's method.
fn sum_min_max(bits: &[u64]) -> [f64; 3] {
    let (mut sum, mut lost) = (0f64, 0f64);
    let (mut min, mut max) = (f64::INFINITY, f64::NEG_INFINITY);
    for value in bits.iter().copied().map(f64::from_bits) {
        let next = sum + value;
        lost += if sum.abs() >= value.abs() { sum - next + value } else { value - next + sum };
        (sum, min, max) = (next, min.min(value), max.max(value));
    }
    [sum + lost, min, max]
}

/// The coded columns of one series' rollup.
#[derive(Debug)]
pub(super) struct StoredRollup<'a> {
    /// Number of the time column.
    pub(super) times: u32,
    pub(super) values: &'a [u8],
    gaps_count: usize,
    positions: &'a [u8],
    counts: &'a [u8],
    sums: &'a [u8],
    /// Only if values fall within a gap.
    min_max: Option<[&'a [u8]; 2]>,
}

impl<'a> StoredRollup<'a> {
    /// Looks for a series in a page, by its distance from the page's first series.
    pub(super) fn find(page: &'a [u8], distance: u32) -> Result<Option<Self>, Error> {
        let mut r = Reader::new(page);
        while !r.is_empty() {
            let (own, bytes) = (r.uvarint_u32("series of a rollup")?, r.bytes("rollup")?);
            if own == distance {
                return Self::decode(bytes).map(Some);
            }
        }
        Ok(None)
    }

    fn decode(bytes: &'a [u8]) -> Result<Self, Error> {
        let mut r = Reader::new(bytes);
        let (times, gaps_count) = (r.uvarint_u32("time column")?, r.uvarint_u32("gaps count")? as usize);
        if gaps_count > CHUNK_SAMPLES_LIMIT {
            return Err(Error::Invalid { what: "gaps count", at: r.position() });
        }
        Ok(Self {
            times,
            gaps_count,
            values: r.bytes("values")?,
            positions: r.bytes("positions of gaps")?,
            counts: r.bytes("counts of gaps")?,
            sums: r.bytes("sums of gaps")?,
            min_max: if r.is_empty() { None } else { Some([r.bytes("min of gaps")?, r.bytes("max of gaps")?]) },
        })
    }

    pub(super) fn has(&self, summary: Summary) -> bool {
        summary != Summary::Rising || self.min_max.is_none()
    }

    /// Appends the gaps among some kept samples, which begin at position `first`.
    /// Returns `false` if a gap touches them from outside, because the query's range may cut that one.
    pub(super) fn gaps_into(
        &self,
        summary: Summary,
        (first, times_ms, values): (usize, &[i64], &[f64]),
        buffers: &mut GapBuffers,
        gaps: &mut Vec<Gap>,
    ) -> Result<bool, Error> {
        let GapBuffers { scratch, numbers, figures } = buffers;
        numbers.clear();
        figures.clear();
        ints::decode(self.positions, self.gaps_count, numbers)?;
        ints::decode(self.counts, self.gaps_count, numbers)?;
        let (positions, counts) = numbers.split_at(self.gaps_count);
        if [first, first + times_ms.len()].iter().any(|edge| positions.contains(&(*edge as i64))) {
            return Ok(false);
        }
        if let (Summary::Sum, column, _) | (Summary::Min, _, Some([column, _])) | (Summary::Max, _, Some([_, column])) =
            (summary, self.sums, self.min_max)
        {
            floats::decode(column, self.gaps_count, scratch, figures)?;
        }
        for (number, (position, count)) in positions.iter().zip(counts).enumerate() {
            let at = (*position as usize).wrapping_sub(first);
            if (1..times_ms.len()).contains(&at) {
                let value = figures.get(number).map_or(values[at], |bits| f64::from_bits(*bits));
                gaps.push(Gap { after_ms: times_ms[at - 1], before_ms: times_ms[at], count: *count as u32, value });
            }
        }
        Ok(true)
    }
}

#[derive(Debug, Default)]
pub(super) struct GapBuffers {
    scratch: Scratch,
    numbers: Vec<i64>,
    figures: Vec<u64>,
}

/// Decodes bytes that no checksum vouches for as a page.
pub(super) fn decode_page(page: &[u8]) {
    if let Ok(Some(rollup)) = StoredRollup::find(page, 0) {
        for summary in [Summary::Sum, Summary::Min, Summary::Max] {
            let _unchecked =
                rollup.gaps_into(summary, (0, &[1, 5, 9], &[0.0; 3]), &mut GapBuffers::default(), &mut Vec::new());
        }
    }
}
