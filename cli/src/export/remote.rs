//! Samples for a receiver of remote write 2.0, with their native histograms, exemplars and metadata.
//!
//! The export goes hour by hour, because receivers such as Prometheus refuse samples far behind their newest one. Within an hour
//! it reads as many metrics at once as fit into one answer.
mod sender;

use std::collections::BTreeSet;

use reqwest::Url;
use serde::{Deserialize, Serialize};
use trine_store::index::{MatchOp, Matcher};

use self::sender::{Sender, Sent};
use super::exemplar::Exemplars;
use super::family::Families;
use super::job::Job;
use super::receiver::Receiver;
use super::series::Labels;
use super::source::Source;
use super::wire::{ReadResponse, TimeSeries};
use super::{Range, selectors};
use crate::error::Error;
use crate::export::ExportFlags;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::body::Format;

const HOUR_MS: i64 = 3_600_000;
/// Most bytes of an answer after decompression.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// Metrics of the first read, and of the largest one.
const GROUP_FIRST: usize = 4;
const GROUP_MAX: usize = 64;

/// The samples that the receiver has.
#[derive(Debug, Serialize, Deserialize)]
struct Position {
    /// Start of the first hour that is not complete.
    start_ms: i64,
    /// Last metric that is complete in that hour.
    name: String,
    sent: Sent,
}

/// Sends the samples that match to `url`. Returns lines with their number.
pub(super) async fn export(source: &Source, flags: &ExportFlags, url: &Url, job: &mut Job) -> Result<String, Error> {
    let (selectors, range) = (selectors(&flags.selectors)?, job.range());
    let receiver = Receiver::new(flags, url, Format::Samples)?;
    let first = Position { start_ms: range.start_ms, name: String::new(), sent: Sent::default() };
    let Position { mut start_ms, name: mut last_name, sent } = job.position().unwrap_or(first);
    let bar = Bar::new("metrics", Done { share: range.share_before(start_ms), facts: sent.samples });
    let sender = Sender::new(receiver, Families::new(source.metadata().await?), sent);
    let added = source.external_labels().await?;
    let mut reader = Reader { source, selectors, added, range, sender, group: GROUP_FIRST };
    while let Some((hour, names)) = reader.next_hour(&flags.selectors, start_ms).await? {
        let mut count = if hour.start_ms == start_ms { names.partition_point(|name| *name <= last_name) } else { 0 };
        while count < names.len() {
            count += reader.some_metrics(&names[count..], hour).await?;
            let sent = reader.sender.flush().await?;
            job.save(&Position { start_ms: hour.start_ms, name: names[count - 1].clone(), sent })?;
            let within_ms = (hour.end_ms - hour.start_ms) * count as i64 / names.len() as i64;
            bar.show(Done { share: range.share_before(hour.start_ms + within_ms), facts: sent.samples }, "samples");
        }
        let Some(next_ms) = hour.end_ms.checked_add(1) else { break };
        start_ms = next_ms;
        last_name.clear();
    }
    Ok(reader.sender.flush().await?.text())
}

/// Reads samples from a node and hands them to the sender.
struct Reader<'a> {
    source: &'a Source,
    selectors: Vec<Vec<Matcher>>,
    /// Labels that the node adds to the series of a read.
    added: Vec<(String, String)>,
    range: Range,
    sender: Sender,
    /// Metrics of the next read.
    group: usize,
}

impl Reader<'_> {
    /// The first hour from `start_ms` on that may have data, with the names of its metrics. Empty times are crossed in growing steps.
    async fn next_hour(&self, selectors: &[String], mut start_ms: i64) -> Result<Option<(Range, Vec<String>)>, Error> {
        let mut length_ms = HOUR_MS;
        while start_ms <= self.range.end_ms {
            let window = Range { start_ms, end_ms: start_ms.saturating_add(length_ms - 1).min(self.range.end_ms) };
            // A metric may have an exemplar in the window, and its samples beside it.
            let names = self.source.names(selectors, self.around(window)).await?;
            match names.is_empty() {
                true if window.end_ms == self.range.end_ms => break,
                true => (start_ms, length_ms) = (window.end_ms + 1, length_ms.saturating_mul(2)),
                false if length_ms > HOUR_MS => length_ms /= 2,
                false => return Ok(Some((window, names.into_iter().collect()))),
            }
        }
        Ok(None)
    }

    /// A window with the hours before and behind it, as far as they belong to the export.
    fn around(&self, window: Range) -> Range {
        Range {
            start_ms: window.start_ms.saturating_sub(HOUR_MS).max(self.range.start_ms),
            end_ms: window.end_ms.saturating_add(HOUR_MS).min(self.range.end_ms),
        }
    }

    /// Sends the first metrics of `names`, and returns their number.
    async fn some_metrics(&mut self, names: &[String], hour: Range) -> Result<usize, Error> {
        loop {
            let group = &names[..self.group.min(names.len())];
            let value = group.iter().map(|name| regex::escape(name)).collect::<Vec<_>>().join("|");
            let by_name = [Matcher::new("__name__", MatchOp::Regex, value)
                .map_err(|e| Error::Export(format!("select metrics by name: {e}")))?];
            let sets: Vec<Vec<Matcher>> = self.selectors.iter().map(|own| [&by_name[..], own].concat()).collect();
            match self.copy(&sets, hour).await? {
                Ok(bytes) if bytes < ANSWER_BYTES_MAX / 8 => self.group = GROUP_MAX.min(2 * self.group),
                Ok(_) => {}
                Err(_) if group.len() > 1 => {
                    self.group = group.len() / 2;
                    continue;
                }
                Err(refusal) => self.copy_in_pieces(&sets, hour, refusal).await?,
            }
            return Ok(group.len());
        }
    }

    /// Sends a window that was refused: in halves, and the shortest ones series by series.
    async fn copy_in_pieces(&mut self, sets: &[Vec<Matcher>], window: Range, refusal: String) -> Result<(), Error> {
        let Some(halves) = window.halves() else { return self.copy_by_series(sets, window, refusal).await };
        for half in halves {
            if let Err(refusal) = self.copy(sets, half).await? {
                Box::pin(self.copy_in_pieces(sets, half, refusal)).await?;
            }
        }
        Ok(())
    }

    async fn copy_by_series(&mut self, sets: &[Vec<Matcher>], window: Range, refusal: String) -> Result<(), Error> {
        let mut all = BTreeSet::new();
        for set in sets {
            all.extend(self.source.series(set, window).await?);
        }
        if all.is_empty() {
            return Err(Error::Export(refusal));
        }
        // A matcher for each absent label keeps the series with more labels out.
        let names: BTreeSet<&String> = all.iter().flat_map(Labels::keys).collect();
        for labels in &all {
            let exact = names.iter().map(|name| Matcher::equal(*name, labels.get(*name).map_or("", String::as_str)));
            self.copy(&[exact.collect()], window).await?.map_err(Error::Export)?;
        }
        Ok(())
    }

    /// Reads and sends a window, and returns the size of the answer. The inner error is a refusal before anything was sent.
    async fn copy(&mut self, sets: &[Vec<Matcher>], window: Range) -> Result<Result<usize, String>, Error> {
        let (answer, bytes) = match self.source.samples(sets, window, ANSWER_BYTES_MAX).await? {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let mut exemplars = match self.source.exemplars(sets, window).await? {
            Ok(found) => Exemplars::new(found, &self.added),
            Err(refusal) => return Ok(Err(refusal)),
        };
        for (labels, series) in distinct(answer) {
            self.sender.series(&labels, &series, exemplars.of(&labels)).await?;
        }
        for labels in exemplars.waiting() {
            self.place_exemplars(&labels, window, &mut exemplars).await?;
        }
        self.sender.count_lonely(exemplars.left());
        Ok(Ok(bytes))
    }

    /// Sends the exemplars of a series that has no sample in the window. They need one, so the nearest sample travels twice.
    async fn place_exemplars(
        &mut self,
        labels: &Labels,
        window: Range,
        exemplars: &mut Exemplars,
    ) -> Result<(), Error> {
        let sets = [labels.iter().map(|(name, value)| Matcher::equal(name, value)).collect()];
        let (answer, _) =
            self.source.samples(&sets, self.around(window), ANSWER_BYTES_MAX).await?.map_err(Error::Export)?;
        for (labels, series) in distinct(answer) {
            if let Some(pending) = exemplars.of(&labels).filter(|pending| !pending.is_empty()) {
                self.sender.exemplars_near(&labels, &series, window.start_ms, pending).await?;
            }
        }
        Ok(())
    }
}

/// Each series of an answer once, even if several selectors match it.
fn distinct(answer: ReadResponse) -> impl Iterator<Item = (Labels, TimeSeries)> {
    let is_single = answer.results.len() == 1;
    let mut seen = BTreeSet::new();
    answer.results.into_iter().flat_map(|result| result.timeseries).filter_map(move |mut series| {
        let labels: Labels = series.labels.drain(..).map(|label| (label.name, label.value)).collect();
        (is_single || seen.insert(labels.clone())).then_some((labels, series))
    })
}
