//! The place where all readers deliver. It keeps the facts of the range, counts them, names damage, and moves the progress bar.
use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use trine_protocol::text::columns::printable;
use trine_protocol::text::plural::counted;
use trine_query::promql::histogram::wire::HistogramMessage;

use super::input::Input;
use super::tally::{LeftOut, Place, Position, Seen, Signal, Tally};
use super::upload::{Refused, Upload};
use crate::error::Error;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::body::TOO_LARGE_ADVICE;
use crate::transfer::remote_write::Metadata;
use crate::transfer::{DAY_MS, Range, day_of};

/// Problems of one input that are named. Later ones are only counted.
const NAMED_MAX: u32 = 20;
/// Units between two moves of the bar.
const UNITS_PER_MOVE: u32 = 256;
const NS_PER_MS: u64 = 1_000_000;
/// Longest time between two saved positions of a running system whose facts fill no request.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);
/// Max days that have a count of their own. A damaged file may have any times.
const DAYS_MAX: usize = 40_000;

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
    /// Start of the day of the latest facts, and the number of those that the tally's days lack.
    day: (i64, u64),
    /// The time from which the next mark is saved.
    save_at: Instant,
    /// Whether nothing was delivered since the last mark.
    is_at_mark: bool,
}

/// The input that is being read.
#[derive(Default)]
struct Current {
    name: String,
    signal: Option<Signal>,
    seen: Seen,
    /// Whether its facts stay out of the tally's days, because another input may have them, too.
    is_uncounted: bool,
    problems: u32,
    units: u32,
}

impl Intake {
    pub(super) fn new(pass: Pass, inputs: &[Input], position: Position) -> Self {
        let all = inputs.iter().map(|input| input.bytes).sum::<u64>().max(1) as f64;
        let mut shares = vec![0.0];
        inputs.iter().for_each(|input| shares.push(shares[shares.len() - 1] + input.bytes as f64 / all));
        let title = if matches!(pass, Pass::Send(_)) { "importing" } else { "checking" };
        let bar = Bar::new(
            title,
            Done { share: position.share, facts: position.tally.facts.iter().sum::<u64>() + position.tally.stored },
        );
        Self {
            pass,
            position,
            bar,
            shares,
            current: Current::default(),
            day: (0, 0),
            save_at: Instant::now(),
            is_at_mark: false,
        }
    }

    /// An intake for a running system, whose reader calls [`Self::mark`] in place of [`Self::reached`].
    pub(super) fn of_system(pass: Pass, name: &str, signal: Signal, position: Position) -> Self {
        let current = Current { name: name.to_owned(), signal: Some(signal), ..Current::default() };
        Self { current, ..Self::new(pass, &[], position) }
    }

    pub(super) fn position(&self) -> &Position {
        &self.position
    }

    pub(super) fn begin(&mut self, number: usize, input: &Input) {
        self.position.input = number;
        self.current = Current { name: input.name(), signal: input.kind.signal(), ..Current::default() };
    }

    /// Begins a block of a bucket as the only input. It lies between two `shares` of all work, and `state` identifies it.
    pub(super) fn begin_block(&mut self, name: String, state: serde_json::Value, shares: [f64; 2], is_counted: bool) {
        self.position.input = 0;
        self.position.state = state;
        self.shares = shares.to_vec();
        self.current = Current { name, signal: Some(Signal::Metrics), is_uncounted: !is_counted, ..Current::default() };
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
            upload.hidden += u64::from(upload.deletions.hide_line(labels, (time_ns, line, metadata)));
            upload.lines.add(labels, (time_ns, line, metadata));
        }
    }

    pub(super) fn leave_out(&mut self, lines: LeftOut) {
        self.is_at_mark = false;
        self.position.tally.stored += lines.stored;
        *self.position.tally.twice.entry(day_of(lines.time_ms)).or_default() += lines.twice;
        *self.position.tally.days.entry(day_of(lines.time_ms)).or_default() += lines.stored + lines.twice;
    }

    /// Counts lines of Loki's own statistics, which are not sent.
    pub(super) fn leave_out_own(&mut self, time_ms: i64, lines: u64) {
        self.is_at_mark = false;
        let tally = &mut self.position.tally;
        for days in [&mut tally.own, &mut tally.days] {
            *days.entry(day_of(time_ms)).or_default() += lines;
        }
    }

    /// Takes the spans that start in the range.
    pub(super) fn spans(&mut self, group: ResourceSpans) {
        self.spans_if(group, |intake, time_ms| intake.admit(Signal::Traces, time_ms));
    }

    /// Takes spans that are counted elsewhere.
    pub(super) fn spans_again(&mut self, group: ResourceSpans) {
        self.spans_if(group, |intake, time_ms| {
            intake.is_wanted(time_ms) && !intake.has_expired(Signal::Traces, time_ms)
        });
    }

    fn spans_if(&mut self, mut group: ResourceSpans, takes: impl Fn(&mut Self, i64) -> bool) {
        for scope in &mut group.scope_spans {
            scope.spans.retain(|span| takes(self, (span.start_time_unix_nano / NS_PER_MS) as i64));
        }
        group.scope_spans.retain(|scope| !scope.spans.is_empty());
        if let (false, Pass::Send(upload)) = (group.scope_spans.is_empty(), &mut self.pass) {
            let spans = group.scope_spans.iter().flat_map(|scope| &scope.spans);
            upload.hidden += spans.filter(|span| upload.deletions.hide_trace(&span.trace_id)).count() as u64;
            upload.spans.add(&group);
        }
    }

    /// Counts one damaged thing under `reason`, and names it by `detail`.
    pub(super) fn damage(&mut self, reason: &str, detail: impl Display) -> Result<(), Error> {
        self.is_at_mark = false;
        self.position.tally.miss(1, reason);
        self.name_problem(detail)
    }

    /// Names a range that a running system has not returned completely.
    pub(super) fn gap(&mut self, range: Range, reason: String) -> Result<(), Error> {
        self.is_at_mark = false;
        if self.position.tally.gap(range, &printable(&reason)) {
            self.name_problem(format_args!("skipping {}: {reason}", range.flags()))?;
        }
        Ok(())
    }

    /// Prints a line above the progress bar.
    pub(super) fn note(&self, text: impl Display) -> Result<(), Error> {
        self.bar.note(text)
    }

    /// Starts a request if one is full. The position waits for the next mark.
    pub(super) fn send_if_full(&mut self) -> Result<(), Error> {
        if matches!(&self.pass, Pass::Send(upload) if upload.is_full()) {
            self.count_refused(Upload::start)?;
            self.save_at = Instant::now();
            self.show();
        }
        Ok(())
    }

    /// Notes that some days are delivered, and everything before `state` in the next one. That is `share` of all work.
    pub(super) fn mark(&mut self, days: usize, state: serde_json::Value, share: f64) -> Result<(), Error> {
        self.position.input = days;
        self.position.state = state;
        self.position.share = share;
        self.is_at_mark = true;
        if Instant::now() >= self.save_at {
            self.send()?;
            self.save()?;
            self.save_at = Instant::now() + SAVE_INTERVAL;
        }
        self.show();
        Ok(())
    }

    /// Sends the last facts of a running system. The saved position stays.
    pub(super) fn close(mut self) -> Result<Tally, Error> {
        self.send()?;
        // The next run reads the facts behind the mark again, and would count them twice.
        if self.is_at_mark {
            self.save()?;
        }
        Ok(self.position.tally)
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
        if is_full || self.current.units % UNITS_PER_MOVE == 1 {
            self.show();
        }
        Ok(())
    }

    fn show(&self) {
        let Some(signal) = self.current.signal else { return };
        let Tally { facts, stored, .. } = self.position.tally;
        let all: u64 = facts.iter().sum();
        let noun = if facts[signal as usize] == all { signal.noun() } else { "records" };
        self.bar.show(Done { share: self.position.share, facts: all + stored }, noun);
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
        if !self.is_wanted(time_ms) {
            return false;
        }
        self.is_at_mark = false;
        if self.has_expired(signal, time_ms) {
            self.position.tally.expired += 1;
            return false;
        }
        self.position.tally.facts[signal as usize] += 1;
        if !(0..DAY_MS).contains(&time_ms.saturating_sub(self.day.0)) {
            self.count_day();
            self.day.0 = day_of(time_ms);
        }
        self.day.1 += 1;
        let seen = &mut self.current.seen;
        seen.facts += 1;
        let times = seen.times.get_or_insert(Range { start_ms: time_ms, end_ms: time_ms });
        (times.start_ms, times.end_ms) = (times.start_ms.min(time_ms), times.end_ms.max(time_ms));
        true
    }

    fn is_wanted(&self, time_ms: i64) -> bool {
        (self.position.range.start_ms..=self.position.range.end_ms).contains(&time_ms)
    }

    fn has_expired(&self, signal: Signal, time_ms: i64) -> bool {
        matches!(&self.pass, Pass::Send(upload) if upload.has_expired(signal, time_ms))
    }

    /// Moves the count of the latest facts into the tally.
    fn count_day(&mut self) {
        let facts = std::mem::take(&mut self.day.1);
        let days = &mut self.position.tally.days;
        if facts > 0 && days.len() < DAYS_MAX {
            *days.entry(self.day.0).or_default() += if self.current.is_uncounted { 0 } else { facts };
        }
    }

    /// Returns once the cluster has answered for all facts, so that the position may be saved.
    fn send(&mut self) -> Result<(), Error> {
        self.count_refused(Upload::start)?;
        self.count_refused(Upload::finish)
    }

    fn count_refused(&mut self, step: fn(&mut Upload, Signal, &Bar) -> Result<Refused, Error>) -> Result<(), Error> {
        let (Pass::Send(upload), Some(signal)) = (&mut self.pass, self.current.signal) else { return Ok(()) };
        let refused = step(upload, signal, &self.bar)?;
        let tally = &mut self.position.tally;
        tally.exemplars -= refused.exemplars;
        let lost = refused.facts + refused.hidden + refused.too_large;
        tally.facts[signal as usize] = tally.facts[signal as usize].saturating_sub(lost);
        if refused.too_large > 0 {
            tally.miss(refused.too_large, &format!("{} too large for one request; {TOO_LARGE_ADVICE}", signal.unit()));
        }
        if refused.hidden > 0 {
            let reason = match signal {
                Signal::Metrics => {
                    "whose time has another value already; remove the old ones with `trine delete metrics`, and import again"
                }
                Signal::Logs | Signal::Traces => {
                    "that an open deletion hides; import again once `trine delete list` shows it as removed"
                }
            };
            tally.miss(refused.hidden, &format!("{} {reason}", signal.unit()));
        }
        if refused.facts == 0 {
            return Ok(());
        }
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
        self.count_day();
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
