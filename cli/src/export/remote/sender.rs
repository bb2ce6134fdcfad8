//! Series on their way to a receiver of remote write 2.0. Samples and histograms keep the bytes that the node has stored.
use prost::Message;
use serde::{Deserialize, Serialize};
use trine_protocol::text::plural::counted;

use super::super::exemplar::Pending;
use super::super::family::Families;
use super::super::receiver::Receiver;
use super::super::series::Labels;
use super::super::wire::{HistogramTime, SampleTime, TimeSeries};
use crate::error::Error;
use crate::transfer::body::{Body, FULL_BYTES};
use crate::transfer::remote_write::{Metadata, WriteBatch};

/// Counts of an export.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Sent {
    /// Floats and native histograms.
    pub(super) samples: u64,
    exemplars: u64,
    /// Exemplars that the receiver has dropped.
    dropped: u64,
    /// Exemplars without a sample near them.
    lonely: u64,
}

impl Sent {
    pub(super) fn text(self) -> String {
        let mut text =
            format!("exported {} and {}\n", counted(self.samples, "sample[s]"), counted(self.exemplars, "exemplar[s]"));
        for (count, reason) in
            [(self.dropped, "that the receiver did not keep"), (self.lonely, "without a sample within an hour")]
        {
            if count > 0 {
                text.push_str(&format!("left out: {} {reason}\n", counted(count, "exemplar[s]")));
            }
        }
        text
    }
}

/// An encoded sample.
#[derive(Clone, Copy)]
enum Sample<'a> {
    Float(&'a [u8]),
    Histogram(&'a [u8]),
}

impl Sample<'_> {
    /// Unix ms. The receiver refuses a sample that cannot be decoded.
    fn time_ms(self) -> i64 {
        match self {
            Self::Float(bytes) => SampleTime::decode(bytes).unwrap_or_default().time_ms,
            Self::Histogram(bytes) => HistogramTime::decode(bytes).unwrap_or_default().time_ms,
        }
    }
}

/// The floats and histograms of a series in the order of their times.
fn by_time(series: &TimeSeries) -> impl Iterator<Item = Sample<'_>> {
    let mut floats = series.samples.iter().map(|bytes| Sample::Float(bytes)).peekable();
    let mut histograms = series.histograms.iter().map(|bytes| Sample::Histogram(bytes)).peekable();
    std::iter::from_fn(move || match (floats.peek(), histograms.peek()) {
        (Some(float), Some(histogram)) if histogram.time_ms() < float.time_ms() => histograms.next(),
        _ => floats.next().or_else(|| histograms.next()),
    })
}

pub(super) struct Sender {
    receiver: Receiver,
    families: Families,
    batch: WriteBatch,
    sent: Sent,
}

impl Sender {
    pub(super) fn new(receiver: Receiver, families: Families, sent: Sent) -> Self {
        Self { receiver, families, batch: WriteBatch::default(), sent }
    }

    /// Adds the samples of a series, and its exemplars if it has a sample.
    pub(super) async fn series(
        &mut self,
        labels: &Labels,
        series: &TimeSeries,
        mut pending: Option<&mut Pending>,
    ) -> Result<(), Error> {
        self.open(labels);
        let mut samples = by_time(series).peekable();
        while let Some(sample) = samples.next() {
            self.add(sample).await?;
            self.sent.samples += 1;
            if let Some(pending) = &mut pending {
                self.add_exemplars(pending, if samples.peek().is_some() { sample.time_ms() } else { i64::MAX });
            }
        }
        Ok(())
    }

    /// Adds exemplars with the last sample before a time, or else with the first one. A receiver takes that sample twice.
    pub(super) async fn exemplars_near(
        &mut self,
        labels: &Labels,
        series: &TimeSeries,
        time_ms: i64,
        pending: &mut Pending,
    ) -> Result<(), Error> {
        let before = by_time(series).take_while(|sample| sample.time_ms() < time_ms).last();
        if let Some(sample) = before.or_else(|| by_time(series).next()) {
            self.open(labels);
            self.add(sample).await?;
            self.add_exemplars(pending, i64::MAX);
        }
        Ok(())
    }

    pub(super) fn count_lonely(&mut self, exemplars: u64) {
        self.sent.lonely += exemplars;
    }

    /// Sends everything that was added, and returns the counts of the whole export.
    pub(super) async fn flush(&mut self) -> Result<Sent, Error> {
        let (body, counts) = self.batch.take().map_err(|e| Error::Export(format!("compress a request: {e}")))?;
        if counts.samples == 0 {
            return Ok(self.sent);
        }
        let kept = self.receiver.send(Body::of_samples((body, counts))).await?;
        self.sent.exemplars += kept;
        self.sent.dropped += counts.exemplars.saturating_sub(kept);
        Ok(self.sent)
    }

    fn open(&mut self, labels: &Labels) {
        let metadata = labels.get("__name__").and_then(|name| self.families.metadata(name));
        let pairs: Vec<(String, String)> = labels.clone().into_iter().collect();
        self.batch.series(&pairs, metadata.unwrap_or(&Metadata::default()));
    }

    async fn add(&mut self, sample: Sample<'_>) -> Result<(), Error> {
        if self.batch.bytes() >= FULL_BYTES {
            self.flush().await?;
        }
        match sample {
            Sample::Float(bytes) => self.batch.encoded_sample(bytes),
            Sample::Histogram(bytes) => self.batch.encoded_histogram(bytes),
        }
        Ok(())
    }

    fn add_exemplars(&mut self, pending: &mut Pending, until_ms: i64) {
        for exemplar in pending.until(until_ms) {
            self.batch.exemplar(exemplar.labels.iter(), exemplar.value, exemplar.time_ms);
        }
    }
}
