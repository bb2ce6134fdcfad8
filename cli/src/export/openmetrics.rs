//! Samples as OpenMetrics text.
//!
//! The export reads one metric at a time as a stream of chunks, and holds one frame of them. If a node will not read a metric at
//! once, the export reads it series by series, and a long series in windows. The text always has the same order: families, in
//! them series, in them times. Native histograms become classic ones. Exemplars stand behind the samples that they came with.
use std::collections::BTreeSet;
use std::io::{BufWriter, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use trine_store::index::Matcher;

use super::exemplar::Exemplars;
use super::family::{Families, Head, is_spelled, parts};
use super::job::Job;
use super::partial::Partial;
use super::series::Labels;
use super::source::Source;
use super::text::{Series, Text, Written};
use super::{Range, selectors};
use crate::error::Error;
use crate::export::ExportFlags;
use crate::transfer::bar::{Bar, Done};

/// The part of the text that is on the disk.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Position {
    /// Last metric that is complete.
    name: String,
    bytes: u64,
    written: Written,
}

/// Writes the samples that match to `output`. Returns lines with their number, and with the data that is left out.
pub(super) async fn export(
    source: &Source,
    flags: &ExportFlags,
    output: &Path,
    job: &mut Job,
) -> Result<String, Error> {
    let (selectors, range) = (selectors(&flags.selectors)?, job.range());
    let (file, position) = Partial::open(output, job.position(), |position: &Position| position.bytes)?;
    let names = source.names(&flags.selectors, range).await?;
    let mut families = Families::new(source.metadata().await?);
    let added = source.external_labels().await?;
    let mut text = Text::after(BufWriter::new(file.writer()?), position.written);
    let done = |count: usize, facts| Done { share: count as f64 / names.len().max(1) as f64, facts };
    let bar = Bar::new("metrics", done(names.iter().filter(|name| **name <= position.name).count(), text.samples));
    for (number, name) in names.iter().enumerate() {
        if *name <= position.name {
            // Later families must not take its name.
            families.head(name, false);
            continue;
        }
        if is_spelled(name) {
            let sets: Vec<Vec<Matcher>> = selectors.iter().map(|matchers| of_metric(name, matchers)).collect();
            let exemplars = match source.exemplars(&sets, range).await? {
                Ok(found) => Exemplars::new(found, &added),
                Err(refusal) => {
                    text.skipped.unread.push(format!("{name} ({refusal})"));
                    Exemplars::default()
                }
            };
            let head = families.head(name, !exemplars.is_empty());
            let is_classic_too = parts(name).iter().any(|part| names.contains(part));
            let mut metric = Metric { source, head, is_classic_too, exemplars, text: &mut text, seen: BTreeSet::new() };
            for matchers in &sets {
                metric.write(matchers, range, sets.len() > 1).await?;
            }
            metric.end();
        } else {
            text.skipped.names.push(name.clone());
        }
        bar.show(done(number + 1, text.samples), "samples");
        if job.is_due() {
            let written = text.flush()?;
            job.save(&Position { name: name.clone(), bytes: file.sync()?, written })?;
        }
    }
    let summary = text.finish()?;
    file.keep()?;
    Ok(summary)
}

/// The matchers, of one metric.
fn of_metric(name: &str, matchers: &[Matcher]) -> Vec<Matcher> {
    let mut all = vec![Matcher::equal("__name__", name)];
    all.extend(matchers.iter().cloned());
    all
}

/// One metric on its way.
struct Metric<'a, W: Write> {
    source: &'a Source,
    head: Head,
    /// Whether the parts of a classic histogram of this name are exported.
    is_classic_too: bool,
    exemplars: Exemplars,
    text: &'a mut Text<W>,
    /// Series that an earlier selector has written, when there are several.
    seen: BTreeSet<Labels>,
}

impl<W: Write> Metric<'_, W> {
    async fn write(&mut self, matchers: &[Matcher], range: Range, is_one_of_many: bool) -> Result<(), Error> {
        let before = self.seen.clone();
        let at_once = self.read(matchers, range, &before, is_one_of_many).await?;
        let Err(refusal) = at_once else { return Ok(()) };
        // Nothing is written yet: the node refuses before it answers. A series at a time is less for it.
        let series = self.source.series(matchers, range).await?;
        if series.is_empty() {
            return Err(Error::Export(refusal));
        }
        for labels in series {
            let exact: Vec<Matcher> = labels.iter().map(|(n, v)| Matcher::equal(n, v)).collect();
            self.windows(&exact, range, &before, is_one_of_many).await?;
        }
        Ok(())
    }

    fn end(self) {
        self.text.end(&self.head, self.exemplars.left());
    }

    /// One series, in as many windows as it takes.
    async fn windows(
        &mut self,
        exact: &[Matcher],
        range: Range,
        before: &BTreeSet<Labels>,
        is_one_of_many: bool,
    ) -> Result<(), Error> {
        let mut left = vec![range];
        while let Some(window) = left.pop() {
            if let Err(refusal) = self.read(exact, window, before, is_one_of_many).await? {
                let [first, second] = window.halves().ok_or(Error::Export(refusal))?;
                left.extend([second, first]);
            }
        }
        Ok(())
    }

    /// Reads and writes. The inner error is a node's refusal, before anything was written.
    async fn read(
        &mut self,
        matchers: &[Matcher],
        range: Range,
        before: &BTreeSet<Labels>,
        is_one_of_many: bool,
    ) -> Result<Result<(), String>, Error> {
        let mut stream = match self.source.read(matchers, range).await? {
            Ok(stream) => stream,
            Err(refusal) => return Ok(Err(refusal)),
        };
        while let Some(frame) = stream.next().await? {
            for series in frame.chunked_series {
                let labels: Labels = series.labels.into_iter().map(|l| (l.name, l.value)).collect();
                if before.contains(&labels) {
                    continue;
                }
                let mut on_its_way = Series {
                    head: &self.head,
                    labels: &labels,
                    is_classic_too: self.is_classic_too,
                    exemplars: self.exemplars.of(&labels),
                    within: (range.start_ms, range.end_ms),
                };
                for chunk in &series.chunks {
                    self.text.chunk(&mut on_its_way, chunk)?;
                }
                if is_one_of_many {
                    self.seen.insert(labels);
                }
            }
        }
        Ok(Ok(()))
    }
}
