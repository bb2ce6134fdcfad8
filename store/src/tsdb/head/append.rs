//! Applying a part to a head.
use std::collections::HashMap;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::metadata::MetadataPiece;
use super::{MetricsHead, PIECE_SIZE_MAX, SeriesRef, pieces};
use crate::codec;
use crate::facts::{Conflict, PartOutcome};
use crate::level::Level;
use crate::part::{MetricRecord, MetricsBody, SampleKind};
use crate::tsdb::FamilyMetadata;

/// The newest record of each (series, kind) that is not a float: (ms, hash of the payload).
pub(super) type LastBlobs = HashMap<(u32, SampleKind), (i64, u64)>;

/// Bytes of a float sample in a body, about: to size a batch.
const SAMPLE_BYTES_MIN: usize = 9;

/// Kinds of samples that are values of a series, as floats are.
const HISTOGRAMS: [SampleKind; 2] = [SampleKind::IntHistogram, SampleKind::FloatHistogram];

/// Where an arriving sample stands against the newest one of its series.
enum Arrival {
    New,
    Repeated,
    Conflict { existing_bits: u64 },
}

impl MetricsHead {
    /// Applies the body of a part: all of it, or nothing when it does not decode or a reference is not of `tenant`.
    ///
    /// `refs` are the part's definitions in order, `position` the log index of its entry. A sample equal to the newest of
    /// its series is counted as repeated; another value at that time is a conflict. Neither is kept. Everything else is:
    /// samples may come in any order, and duplicates further back are resolved by readers.
    pub fn append(
        &mut self,
        tenant: &Arc<str>,
        position: u64,
        refs: &[SeriesRef],
        body: &[u8],
    ) -> Result<PartOutcome, codec::Error> {
        MetricsBody::check(body, count_of(refs)?)?;
        self.append_checked(tenant, position, refs, body)
    }

    /// As [`Self::append`], of a body that is known to decode with so many definitions.
    pub(crate) fn append_checked(
        &mut self,
        tenant: &Arc<str>,
        position: u64,
        refs: &[SeriesRef],
        body: &[u8],
    ) -> Result<PartOutcome, codec::Error> {
        debug_assert!(position >= self.last_position, "entries are applied in order");
        let defs_count = count_of(refs)?;
        debug_assert_eq!(MetricsBody::check(body, defs_count), Ok(()));
        let of_tenant = self.tenants.get(tenant).copied();
        for (at, series) in refs.iter().enumerate() {
            let state = self.series.get(series.0 as usize);
            if state.is_none_or(|s| Some(s.tenant) != of_tenant) {
                return Err(codec::Error::Invalid { what: "series reference", at });
            }
        }
        self.last_position = position;
        let mut outcome = PartOutcome::default();
        let before = (self.batch_open.series.len(), self.batch_open.blobs.len());
        self.batch_open.reserve(body.len() / SAMPLE_BYTES_MIN);
        let mut metadata = MetadataPiece::default();
        let mut records = MetricsBody::new(body, defs_count);
        loop {
            records.lone_floats(|series, time_ms, bits| {
                self.floats(refs[series as usize], series, std::iter::once((time_ms, bits)), &mut outcome);
            });
            let Some(record) = records.next_record()? else { break };
            match record {
                MetricRecord::Floats { series, samples } => {
                    self.floats(refs[series as usize], series, samples, &mut outcome);
                }
                MetricRecord::Blob { series, kind, time_ms, payload } => {
                    self.blob(refs[series as usize], series, kind, time_ms, payload, &mut outcome);
                }
                MetricRecord::Metadata { family, metric_type, help, unit } => {
                    let new = FamilyMetadata { metric_type, help: help.to_owned(), unit: unit.to_owned() };
                    if self.known_metadata.update(tenant, family, &new) {
                        metadata.insert(tenant, family, new);
                    }
                }
            }
        }
        self.take_in(before, metadata);
        Ok(outcome)
    }

    #[inline]
    fn floats(
        &mut self,
        series: SeriesRef,
        in_part: u32,
        samples: impl Iterator<Item = (i64, u64)>,
        outcome: &mut PartOutcome,
    ) {
        let histograms_ms = self.has_histograms.then(|| self.histograms_ms(series));
        let state = &mut self.series[series.0 as usize];
        let mut last = state.last();
        for (time_ms, bits) in samples {
            if histograms_ms.is_some_and(|times| times.contains(&Some(time_ms))) {
                note(outcome, Conflict { series: in_part, time_ms, existing_bits: 0, new_bits: bits });
                continue;
            }
            match arrive(&mut last, time_ms, bits) {
                Arrival::New => {
                    self.batch_open.push(series.0, time_ms, bits);
                    outcome.accepted += 1;
                }
                Arrival::Repeated => outcome.repeated += 1,
                Arrival::Conflict { existing_bits } => {
                    note(outcome, Conflict { series: in_part, time_ms, existing_bits, new_bits: bits });
                }
            }
        }
        state.set_last(last);
    }

    /// Times of the newest histograms of a series, at which it can have no float. At level 1 it can have both.
    fn histograms_ms(&self, series: SeriesRef) -> [Option<i64>; 2] {
        if self.level < Level::SECOND {
            return [None; 2];
        }
        HISTOGRAMS.map(|kind| self.blobs_last.get(&(series.0, kind)).map(|(last_ms, _)| *last_ms))
    }

    /// Value of the float, or 0 for a histogram of the other kind, that a series has at the time of a new histogram.
    fn sample_at(&self, series: SeriesRef, kind: SampleKind, time_ms: i64) -> Option<u64> {
        if self.level < Level::SECOND || !HISTOGRAMS.contains(&kind) {
            return None;
        }
        let float = self.series[series.0 as usize].last();
        let others = HISTOGRAMS.into_iter().filter(|other| *other != kind);
        let mut others = others.filter_map(|other| self.blobs_last.get(&(series.0, other)));
        match float {
            Some((last_ms, bits)) if last_ms == time_ms => Some(bits),
            _ => others.any(|(last_ms, _)| *last_ms == time_ms).then_some(0),
        }
    }

    fn blob(
        &mut self,
        series: SeriesRef,
        in_part: u32,
        kind: SampleKind,
        time_ms: i64,
        payload: &[u8],
        outcome: &mut PartOutcome,
    ) {
        if let Some(existing_bits) = self.sample_at(series, kind, time_ms) {
            return note(outcome, Conflict { series: in_part, time_ms, existing_bits, new_bits: 0 });
        }
        let mut last = self.blobs_last.get(&(series.0, kind)).copied();
        match arrive(&mut last, time_ms, xxh3_64(payload)) {
            Arrival::Repeated => outcome.repeated += 1,
            // A histogram has no one value to name; two exemplars may share a time.
            Arrival::Conflict { .. } if kind != SampleKind::Exemplar => {
                note(outcome, Conflict { series: in_part, time_ms, existing_bits: 0, new_bits: 0 });
            }
            Arrival::New | Arrival::Conflict { .. } => {
                if let Some(last) = last {
                    self.blobs_last.insert((series.0, kind), last);
                    self.has_histograms |= HISTOGRAMS.contains(&kind);
                }
                self.batch_open.push_blob(series.0, kind, time_ms, payload);
                outcome.accepted += 1;
            }
        }
    }

    /// Counts the samples of the open batch behind so many floats and blobs.
    fn take_in(&mut self, (floats, blobs): (usize, usize), metadata: MetadataPiece) {
        let batch = &self.batch_open;
        if batch.len() > floats + blobs {
            self.facts += (batch.len() - floats - blobs) as u64;
            let times =
                batch.times_ms[floats..].iter().copied().chain(batch.blobs[blobs..].iter().map(|blob| blob.time_ms));
            (self.min_ms, self.max_ms) =
                times.fold((self.min_ms, self.max_ms), |(min, max), ms| (min.min(ms), max.max(ms)));
            self.published = None;
        }
        if batch.len() >= PIECE_SIZE_MAX / 2 {
            self.close_batch();
        }
        if !metadata.is_empty() {
            pieces::push(&mut self.metadata, 0, metadata, usize::MAX);
            self.published = None;
        }
    }
}

fn count_of(refs: &[SeriesRef]) -> Result<u32, codec::Error> {
    u32::try_from(refs.len()).map_err(|_| codec::Error::Invalid { what: "references", at: 0 })
}

/// Compares with the newest sample and moves that forward.
#[inline]
fn arrive(last: &mut Option<(i64, u64)>, time_ms: i64, bits: u64) -> Arrival {
    match *last {
        Some((last_ms, last_bits)) if last_ms == time_ms => {
            if last_bits == bits {
                Arrival::Repeated
            } else {
                Arrival::Conflict { existing_bits: last_bits }
            }
        }
        Some((last_ms, _)) if last_ms > time_ms => Arrival::New,
        Some(_) | None => {
            *last = Some((time_ms, bits));
            Arrival::New
        }
    }
}

fn note(outcome: &mut PartOutcome, conflict: Conflict) {
    outcome.conflicts_count += 1;
    if outcome.conflicts.len() < PartOutcome::CONFLICTS_MAX {
        outcome.conflicts.push(conflict);
    }
}
