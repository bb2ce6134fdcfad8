//! Adds the patterns of log lines to the sampled requests that logged them.
use std::collections::BTreeMap;

use super::sample::{Numbered, Owners, Sample, Step};
use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::names::without_namespace;
use crate::explain::report::Signal;
use crate::explain::rows::{Rows, one_of, selector};
use crate::explain::times::Range;
use crate::logql::templates::{pattern_of_each, shape, start_of};
use crate::logql::{LogEntry, LogValue};
use crate::memory::Charge;

/// Lines that are read for each part of the sample.
const LINES_MAX: usize = 4000;
/// Parts whose lines name no sampled trace, after which no more lines are read.
const FRUITLESS_MAX: usize = 2;
/// Bytes of a line that stand for it. Its pattern spells out fewer.
const EXAMPLE_BYTES: usize = 512;
/// Bytes of a shape besides its texts.
const SHAPE_BYTES: usize = 200;

pub(super) struct Lines {
    /// The label that names the services, and their lines.
    streams: Option<(String, Rows)>,
    /// Services with the shapes of their lines.
    shapes: Numbered<(String, String)>,
    /// For each shape, one line and the requests that logged one.
    examples: Vec<(String, Vec<usize>)>,
    fruitless: usize,
    held: Charge,
}

impl Lines {
    pub(super) fn new(ask: &Asker<'_>, streams: Option<&(String, Vec<String>)>) -> Result<Self> {
        let streams = match streams {
            Some((name, values)) => Some((name.clone(), Rows::new(Signal::Logs, selector(&[one_of(name, values)?])))),
            None => None,
        };
        Ok(Self { streams, shapes: Numbered::default(), examples: Vec::new(), fruitless: 0, held: ask.charge(0)? })
    }

    /// Reads the lines of the requests from `first` on, whose traces lie in `range`.
    pub(super) async fn read(
        &mut self,
        ask: &Asker<'_>,
        sample: &mut Sample,
        first: usize,
        traces: &BTreeMap<[u8; 16], Owners>,
        range: Range,
    ) -> Result<()> {
        let Some((label, rows)) = self.streams.clone() else { return Ok(()) };
        if self.examples.is_empty() && self.fruitless >= FRUITLESS_MAX {
            return Ok(());
        }
        // A part that fails to be read counts, too.
        self.fruitless += 1;
        let answer = ask.lines(&rows, range, LINES_MAX).await?;
        let LogValue::Streams(streams) = &answer.value else { return Ok(()) };
        let times = Vec::from_iter(streams.iter().flat_map(|stream| &stream.entries).map(|entry| entry.time_ns));
        let read_from_ns = if times.len() < LINES_MAX { i64::MIN } else { times.into_iter().min().unwrap_or(i64::MAX) };
        sample.requests[first..].iter_mut().for_each(|request| request.has_lines = request.start_ns > read_from_ns);
        for stream in streams {
            let value = stream.labels.iter().find(|(name, _)| *name == label).map_or("", |(_, value)| value);
            for entry in &stream.entries {
                if let Some(request) = request_of(sample, traces, value, entry) {
                    self.add(sample.service(&sample.requests[request]), &entry.line, request)?;
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, service: &str, line: &str, request: usize) -> Result<()> {
        let number = self.shapes.number((service.to_owned(), shape(line)));
        if number == self.examples.len() {
            let example = start_of(line, EXAMPLE_BYTES);
            self.held.add((3 * example.len() + 2 * service.len() + SHAPE_BYTES) as u64)?;
            self.examples.push((example.to_owned(), Vec::new()));
        }
        self.examples[number].1.push(request);
        Ok(())
    }

    /// Joins the similar shapes of each service into patterns.
    pub(super) fn add_steps(self, sample: &mut Sample) {
        let mut by_service: BTreeMap<&str, Vec<&(String, Vec<usize>)>> = BTreeMap::new();
        for (number, example) in self.examples.iter().enumerate() {
            by_service.entry(&self.shapes[number].0).or_default().push(example);
        }
        for examples in by_service.values() {
            let weighted = Vec::from_iter(examples.iter().map(|(line, all)| (line.as_str(), all.len() as u64)));
            for (pattern, (_, requests)) in pattern_of_each(&weighted).into_iter().zip(examples) {
                let Some(pattern) = pattern else { continue };
                let step = sample.steps.number(Step::Line(pattern));
                for request in requests {
                    sample.requests[*request].steps.insert(step);
                }
            }
        }
    }
}

/// Finds the request by the ids in a line's metadata or text. Without a span's id, it is the service's last one to begin.
fn request_of(sample: &Sample, traces: &BTreeMap<[u8; 16], Owners>, service: &str, entry: &LogEntry) -> Option<usize> {
    let texts = || entry.structured_metadata.iter().map(|(_, value)| value.as_str()).chain([entry.line.as_str()]);
    let words = || texts().flat_map(|text| text.split(|c: char| !c.is_ascii_hexdigit()));
    let owners = words().find_map(|word| traces.get(&id_of::<16>(word)?))?;
    words().find_map(|word| owners.get(&id_of::<8>(word)?[..]).copied()).or_else(|| {
        let is_own =
            |at: &usize| [service, without_namespace(service)].contains(&sample.service(&sample.requests[*at]));
        owners.values().copied().filter(is_own).min_by_key(|at| {
            let start_ns = sample.requests[*at].start_ns;
            (start_ns > entry.time_ns, start_ns.abs_diff(entry.time_ns))
        })
    })
}

fn id_of<const BYTES: usize>(word: &str) -> Option<[u8; BYTES]> {
    let mut id = [0; BYTES];
    hex::decode_to_slice(word, &mut id).ok().map(|()| id)
}
