//! Reads one page into samples. A line whose text is that of the last page is recognised without its labels.
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use prost::Message;
use trine_query::promql::exemplar::{ExemplarMessage, LabelMessage};
use trine_query::promql::histogram::wire::HistogramMessage;
use trine_query::targets::MetricFamily;
use trine_store::codec::put_ivarint;
use trine_store::part::SampleKind;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::fetch::Failure;
use super::job::Job;
use super::samples::Samples;
use super::series::{Line, Namer, refusal};
use super::target::Target;
use crate::exposition::{Exemplar, ParseError, Sample, Series, Sink, Value, limit_buckets};
use crate::relabel::LabelPairs;
use crate::scrape::env::Policy;

/// Memory of a line while its page changes.
const LINE_BYTES: u64 = 64;
/// Memory of a sample until it is stored, with its part.
const SAMPLE_BYTES: u64 = 192;
/// Memory is taken from the account in steps of this size.
const STEP_BYTES: u64 = 16 << 10;
/// Most characters of an exemplar's labels, names and values together.
const EXEMPLAR_CHARS_MAX: usize = 128;
/// Longest name, help and unit of a family together that is kept.
const FAMILY_BYTES_MAX: usize = 8 << 10;
pub(super) const TOO_OLD: &str = "too_old";
pub(super) const TOO_NEW: &str = "too_far_in_future";

/// The state of the reading of a page.
pub(super) struct Page<'a> {
    job: &'a Job,
    target: &'a Target,
    policy: &'a Policy,
    time_ms: i64,
    /// The lines of the last page, and the position of the one that is expected next.
    before: &'a Arc<[Line]>,
    next: usize,
    /// Positions in `before` by digest. It is made for the first line that is not the expected one.
    positions: Option<HashMap<u64, u32>>,
    /// The lines of this page, once it differs from the last one.
    changed: Option<Vec<Line>>,
    namer: Namer,
    exemplars_before: &'a HashSet<u64>,
    bytes: u64,
    pub(super) exemplars: HashSet<u64>,
    pub(super) families_digest: u64,
    /// Samples on the page, and those that relabelling has left.
    pub(super) scraped: u64,
    pub(super) kept: u64,
    pub(super) samples: Samples,
}

impl<'a> Page<'a> {
    pub(super) fn new(
        (job, target, policy): (&'a Job, &'a Target, &'a Policy),
        (before, exemplars_before): (&'a Arc<[Line]>, &'a HashSet<u64>),
        time_ms: i64,
        mut samples: Samples,
    ) -> Self {
        samples.floats.reserve(before.len());
        let families_digest = xxh3_64_with_seed(target.tenant.as_bytes(), 0);
        let (next, positions, changed, namer, bytes, exemplars, scraped, kept) = Default::default();
        Self {
            job,
            target,
            policy,
            time_ms,
            before,
            next,
            positions,
            changed,
            namer,
            exemplars_before,
            bytes,
            exemplars,
            families_digest,
            scraped,
            kept,
            samples,
        }
    }

    /// The lines of the whole page. They are the same value as before if nothing has changed.
    pub(super) fn take_lines(&mut self) -> Arc<[Line]> {
        match self.changed.take() {
            Some(lines) => lines.into(),
            None if self.next == self.before.len() => self.before.clone(),
            None => self.before[..self.next].into(),
        }
    }

    /// The number of the series' line, unless its samples are left out.
    #[inline]
    fn line(&mut self, series: &Series<'_>, is_tracked: bool) -> Result<Option<u32>, Failure> {
        // No text has the digest 0.
        let digest = xxh3_64_with_seed(series.text(), self.target.id) | 1;
        match self.before.get(self.next) {
            Some(line) if line.digest == digest && line.is_tracked == is_tracked && self.changed.is_none() => {
                self.next += 1;
                Ok(line.is_kept().then_some(self.next as u32 - 1))
            }
            _ => self.changed_line(series, digest, is_tracked),
        }
    }

    fn changed_line(&mut self, series: &Series<'_>, digest: u64, is_tracked: bool) -> Result<Option<u32>, Failure> {
        let (before, same) = (self.before, self.next);
        let position = match before.get(self.next) {
            Some(line) if line.digest == digest => Some(self.next),
            _ => {
                let all = || before.iter().zip(0..).map(|(line, position)| (line.digest, position)).collect();
                self.positions.get_or_insert_with(all).get(&digest).map(|position| *position as usize)
            }
        };
        let line = match position {
            Some(position) => {
                self.next = position + 1;
                before[position].clone()
            }
            None => match self.new_line(series)? {
                Some(line) => line,
                None => return Ok(None),
            },
        };
        let lines = self.changed.get_or_insert_with(|| before[..same].to_vec());
        let number = line.is_kept().then_some(lines.len() as u32);
        lines.push(line.seen_as(digest, is_tracked));
        Ok(number)
    }

    /// `None` if the store would refuse the series.
    fn new_line(&mut self, series: &Series<'_>) -> Result<Option<Line>, Failure> {
        // The pairs of a line with many short labels are far larger than its text.
        let _pairs = self.samples.held.beside(32 * series.text().len() as u64)?;
        let mut labels = LabelPairs::default();
        series.labels(&mut labels)?;
        let empty = if self.job.config.honor_labels { series.empty_names()? } else { Vec::new() };
        let line = match self.namer.key((self.job, self.target), labels, &empty)? {
            Some(key) => match refusal(key, self.policy) {
                Some(reason) => {
                    self.kept += 1;
                    self.samples.refuse(reason);
                    return Ok(None);
                }
                None => Line::of_key(self.job, self.target, key),
            },
            None => Line::DROPPED,
        };
        self.grow(u64::from(line.own_bytes))?;
        Ok(Some(line))
    }

    #[inline]
    fn grow(&mut self, bytes: u64) -> Result<(), Failure> {
        self.bytes += bytes;
        if self.bytes > self.samples.held.bytes() {
            self.samples.held.set(self.bytes + STEP_BYTES)?;
        }
        Ok(())
    }

    fn add_blob(&mut self, line: u32, time_ms: i64, kind: SampleKind, payload: Vec<u8>) -> Result<(), Failure> {
        self.grow(SAMPLE_BYTES + 2 * payload.len() as u64)?;
        self.samples.blobs.push((line, time_ms, kind, payload));
        Ok(())
    }

    fn add_histogram(&mut self, line: u32, histogram: &mut HistogramMessage) -> Result<(), Failure> {
        let config = &self.job.config;
        limit_buckets(histogram, config.native_histogram_bucket_limit, config.native_histogram_min_bucket_factor)
            .map_err(|error| Failure::BucketLimit(error.0))?;
        let kind = if histogram.count_float.is_some() { SampleKind::FloatHistogram } else { SampleKind::IntHistogram };
        self.add_blob(line, histogram.timestamp, kind, histogram.encode_to_vec())
    }

    /// Pages repeat an exemplar until there is a newer one. It is stored once.
    fn add_exemplar(
        &mut self,
        line: u32,
        series: &Series<'_>,
        exemplar: &Exemplar,
        time_ms: i64,
    ) -> Result<(), Failure> {
        let chars = exemplar.labels.iter().map(|(name, value)| name.chars().count() + value.chars().count());
        let pair = |(name, value): &(String, String)| LabelMessage { name: name.clone(), value: value.clone() };
        let labels = exemplar.labels.iter().map(pair).collect();
        let mut message = ExemplarMessage { labels, value: exemplar.value, timestamp: exemplar.time_ms.unwrap_or(0) };
        let digest = xxh3_64_with_seed(&message.encode_to_vec(), xxh3_64_with_seed(series.text(), 0));
        message.timestamp = exemplar.time_ms.unwrap_or(time_ms);
        let (oldest_ms, newest_ms) = self.policy.times_ms;
        let is_taken =
            chars.sum::<usize>() <= EXEMPLAR_CHARS_MAX && (oldest_ms..=newest_ms).contains(&message.timestamp);
        self.grow(2 * size_of::<u64>() as u64)?;
        if self.exemplars.insert(digest) && !self.exemplars_before.contains(&digest) && is_taken {
            self.add_blob(line, message.timestamp, SampleKind::Exemplar, message.encode_to_vec())?;
        }
        Ok(())
    }
}

impl Sink for Page<'_> {
    type Error = Failure;

    fn metadata(&mut self, family: &str, metric_type: u8, help: &str, unit: &str) -> Result<(), Failure> {
        let seed = self.families_digest.wrapping_add(u64::from(metric_type));
        self.families_digest =
            [family, help, unit].iter().fold(seed, |hash, text| xxh3_64_with_seed(text.as_bytes(), hash));
        self.grow((size_of::<MetricFamily>() + family.len() + help.len() + unit.len()) as u64)
    }

    #[inline]
    fn sample(&mut self, series: &Series<'_>, sample: Sample<'_>) -> Result<(), Failure> {
        self.scraped += 1;
        self.grow(LINE_BYTES)?;
        let config = &self.job.config;
        let own_ms = sample.time_ms.filter(|_| config.honor_timestamps);
        let Some(line) = self.line(series, own_ms.is_none() || config.track_timestamps_staleness)? else {
            return Ok(());
        };
        self.kept += 1;
        self.grow(SAMPLE_BYTES)?;
        let time_ms = own_ms.unwrap_or(self.time_ms);
        let (oldest_ms, newest_ms) = self.policy.times_ms;
        if time_ms < oldest_ms || time_ms > newest_ms {
            self.samples.refuse(if time_ms < oldest_ms { TOO_OLD } else { TOO_NEW });
            return Ok(());
        }
        let start_ms = sample.start_ms.filter(|start_ms| self.policy.keeps_start_timestamps && *start_ms < time_ms);
        match sample.value {
            Value::Float(value) => {
                self.samples.floats.push((line, time_ms, value.to_bits()));
                if let Some(start_ms) = start_ms {
                    let mut payload = Vec::new();
                    put_ivarint(&mut payload, start_ms);
                    self.add_blob(line, time_ms, SampleKind::StartTimestamp, payload)?;
                }
            }
            Value::Histogram(histogram) => {
                (histogram.timestamp, histogram.start_timestamp) = (time_ms, start_ms.unwrap_or(0));
                self.add_histogram(line, histogram)?;
            }
        }
        sample.exemplars.iter().try_for_each(|exemplar| self.add_exemplar(line, series, exemplar, time_ms))
    }
}

/// Collects the families of a page whose metadata has changed.
#[derive(Default)]
pub(super) struct FamilyList(pub(super) Vec<MetricFamily>);

impl Sink for FamilyList {
    type Error = ParseError;

    fn metadata(&mut self, family: &str, metric_type: u8, help: &str, unit: &str) -> Result<(), ParseError> {
        if family.len() + help.len() + unit.len() <= FAMILY_BYTES_MAX {
            let [name, help, unit] = [family, help, unit].map(str::to_owned);
            self.0.push(MetricFamily { name, metric_type, help, unit });
        }
        Ok(())
    }

    fn sample(&mut self, _: &Series<'_>, _: Sample<'_>) -> Result<(), ParseError> {
        Ok(())
    }
}
