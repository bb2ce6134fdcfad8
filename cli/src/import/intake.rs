//! The place where all readers deliver. It keeps the facts of the range, counts them, names damage, and moves the progress bar.
use std::collections::BTreeMap;
use std::fmt::Display;

use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use trine_protocol::text::columns::printable;
use trine_protocol::text::plural::counted;
use trine_query::promql::histogram::wire::HistogramMessage;

use super::input::Input;
use super::tally::{Place, Position, Seen, Signal, Tally};
use super::upload::Upload;
use crate::error::Error;
use crate::transfer::Range;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::remote_write::Metadata;

/// Problems of one input that are named. Later ones are only counted.
const NAMED_MAX: u32 = 20;
/// Units between two moves of the bar.
const UNITS_PER_MOVE: u32 = 256;
const NS_PER_MS: u64 = 1_000_000;

/// The purpose of reading.
pub(super) enum Pass {
    /// Find the times of the facts, and say nothing.
    Check,
    /// Count the facts, and name damage.
    Show,
    Send(Box<Upload>),
}

pub(super) struct Intake {
    pass: Pass,
    position: Position,
    bar: Bar,
    /// Share of all bytes that lies before each input, and behind the last one.
    shares: Vec<f64>,
    current: Current,
}

/// The input that is being read.
#[derive(Default)]
struct Current {
    name: String,
    signal: Option<Signal>,
    seen: Seen,
    problems: u32,
    units: u32,
}

impl Intake {
    pub(super) fn new(pass: Pass, inputs: &[Input], position: Position) -> Self {
        let all = inputs.iter().map(|input| input.bytes).sum::<u64>().max(1) as f64;
        let mut shares = vec![0.0];
        inputs.iter().for_each(|input| shares.push(shares[shares.len() - 1] + input.bytes as f64 / all));
        let title = if matches!(pass, Pass::Send(_)) { "importing" } else { "checking" };
        let bar = Bar::new(title, Done { share: position.share, facts: position.tally.facts.iter().sum() });
        Self { pass, position, bar, shares, current: Current::default() }
    }

    pub(super) fn begin(&mut self, number: usize, input: &Input) {
        self.position.input = number;
        self.current = Current { name: input.name(), signal: input.kind.signal(), ..Current::default() };
    }

    /// Times of the facts that are wanted.
    pub(super) fn range(&self) -> Range {
        self.position.range
    }

    /// Begins the series of the following samples. Its labels are sorted by name.
    pub(super) fn series(&mut self, labels: &[(String, String)], metadata: &Metadata) {
        if let Pass::Send(upload) = &mut self.pass {
            upload.samples.series(labels, metadata);
        }
    }

    /// Returns whether the sample is taken.
    pub(super) fn sample(&mut self, time_ms: i64, value: f64) -> bool {
        let is_taken = self.admit(Signal::Metrics, time_ms);
        if let (true, Pass::Send(upload)) = (is_taken, &mut self.pass) {
            upload.samples.sample(time_ms, value);
        }
        is_taken
    }

    /// Adds an exemplar to the sample that was just taken.
    pub(super) fn exemplar(&mut self, labels: &[(String, String)], value: f64, time_ms: i64) {
        self.position.tally.exemplars += 1;
        if let Pass::Send(upload) = &mut self.pass {
            upload.samples.exemplar(labels.iter().map(|(name, value)| (name, value)), value, time_ms);
        }
    }

    pub(super) fn histogram(&mut self, histogram: &HistogramMessage) -> Result<(), Error> {
        if let (true, Pass::Send(upload)) = (self.admit(Signal::Metrics, histogram.timestamp), &mut self.pass) {
            upload.samples.histogram(histogram);
            // One chunk of wide histograms may fill many requests. The position waits for the end of the chunk.
            if upload.is_overfull() {
                return self.send();
            }
        }
        Ok(())
    }

    /// Counts a sample that a tombstone covers.
    pub(super) fn deleted(&mut self) {
        self.position.tally.deleted += 1;
    }

    pub(super) fn line(
        &mut self,
        time_ns: i64,
        labels: &BTreeMap<String, String>,
        line: &str,
        metadata: &BTreeMap<String, String>,
    ) {
        if let (true, Pass::Send(upload)) = (self.admit(Signal::Logs, time_ns / NS_PER_MS as i64), &mut self.pass) {
            upload.lines.add(labels, (time_ns, line, metadata));
        }
    }

    /// Takes the spans that start in the range.
    pub(super) fn spans(&mut self, mut group: ResourceSpans) {
        for scope in &mut group.scope_spans {
            scope.spans.retain(|span| self.admit(Signal::Traces, (span.start_time_unix_nano / NS_PER_MS) as i64));
        }
        group.scope_spans.retain(|scope| !scope.spans.is_empty());
        if let (false, Pass::Send(upload)) = (group.scope_spans.is_empty(), &mut self.pass) {
            upload.spans.add(&group);
        }
    }

    /// Counts one damaged thing under `reason`, and names it by `detail`.
    pub(super) fn damage(&mut self, reason: &str, detail: impl Display) -> Result<(), Error> {
        self.position.tally.miss(1, reason);
        self.name_problem(detail)
    }

    /// Notes that everything before `place` is delivered, which is `share` of the input. Sends a request if one is full.
    pub(super) fn reached(&mut self, place: Place, share: f64) -> Result<(), Error> {
        let (before, behind) = (self.shares[self.position.input], self.shares[self.position.input + 1]);
        self.position.place = place;
        self.position.share = before + (behind - before) * share.clamp(0.0, 1.0);
        self.current.units = self.current.units.wrapping_add(1);
        let is_full = matches!(&self.pass, Pass::Send(upload) if upload.is_full());
        if is_full {
            self.send()?;
            self.save()?;
        }
        if let Some(signal) = self.current.signal.filter(|_| is_full || self.current.units % UNITS_PER_MOVE == 1) {
            let facts = self.position.tally.facts;
            let noun = if facts[signal as usize] == facts.iter().sum::<u64>() { signal.noun() } else { "records" };
            self.bar.show(Done { share: self.position.share, facts: facts.iter().sum() }, noun);
        }
        Ok(())
    }

    /// Ends the input, and returns its facts.
    pub(super) fn end(&mut self) -> Result<Seen, Error> {
        self.send()?;
        self.position.input += 1;
        self.position.place = Place::default();
        self.position.share = self.shares[self.position.input];
        self.save()?;
        Ok(self.current.seen)
    }

    pub(super) fn finish(self) -> Result<Tally, Error> {
        if let Pass::Send(upload) = &self.pass {
            upload.checkpoint.remove()?;
        }
        Ok(self.position.tally)
    }

    /// Whether a fact of this time is taken.
    fn admit(&mut self, signal: Signal, time_ms: i64) -> bool {
        let Position { range, tally, .. } = &mut self.position;
        if time_ms < range.start_ms || time_ms > range.end_ms {
            return false;
        }
        if matches!(&self.pass, Pass::Send(upload) if upload.has_expired(signal, time_ms)) {
            tally.expired += 1;
            return false;
        }
        tally.facts[signal as usize] += 1;
        let seen = &mut self.current.seen;
        seen.facts += 1;
        let times = seen.times.get_or_insert(Range { start_ms: time_ms, end_ms: time_ms });
        (times.start_ms, times.end_ms) = (times.start_ms.min(time_ms), times.end_ms.max(time_ms));
        true
    }

    fn send(&mut self) -> Result<(), Error> {
        let (Pass::Send(upload), Some(signal)) = (&mut self.pass, self.current.signal) else { return Ok(()) };
        let refused = upload.send(signal, &self.bar)?;
        let tally = &mut self.position.tally;
        tally.exemplars -= refused.exemplars;
        if refused.facts == 0 {
            return Ok(());
        }
        tally.facts[signal as usize] -= refused.facts;
        tally.miss(
            refused.facts,
            &format!("{} that the cluster refused; `trine admin ledger` has its reasons", signal.unit()),
        );
        self.name_problem(format_args!(
            "the cluster refused {}: {}",
            counted(refused.facts, signal.unit()),
            refused.text
        ))
    }

    fn save(&mut self) -> Result<(), Error> {
        let Pass::Send(upload) = &mut self.pass else { return Ok(()) };
        upload.checkpoint.save(&self.position)
    }

    fn name_problem(&mut self, detail: impl Display) -> Result<(), Error> {
        let Current { name, problems, .. } = &mut self.current;
        *problems = problems.saturating_add(1);
        match *problems {
            _ if matches!(self.pass, Pass::Check) => Ok(()),
            ..=NAMED_MAX => self.bar.note(format_args!("{name}: {}", printable(&detail.to_string()))),
            count if count == NAMED_MAX + 1 => self.bar.note(format_args!("{name}: more problems are only counted")),
            _ => Ok(()),
        }
    }
}
