//! The import of files.
//!
//! It reads everything twice. The first pass only looks at the times, so that data older than the retention is refused before
//! anything is written. The second pass sends.
use trine_protocol::text::columns::listed;

use super::deleted::OpenDeletions;
use super::input::{self, Input};
use super::intake::{Intake, Pass};
use super::kind::Kind;
use super::retention::Retention;
use super::sender::Sender;
use super::shadowed::StoredSamples;
use super::tally::{Place, Position, Seen, Signal, Tally};
use super::upload::Upload;
use super::{ImportFlags, logs, openmetrics, traces};
use crate::error::Error;
use crate::out;
use crate::transfer::checkpoint::Checkpoint;
use crate::transfer::{Range, time_text};

/// Imports the files, and prints the tally.
pub(super) fn run(flags: &ImportFlags, inputs: &[Input], range: Range, now_ms: i64) -> Result<Tally, Error> {
    if flags.dry_run {
        return show(inputs, range);
    }
    let sender = Sender::new(flags)?;
    let signals: Vec<_> = inputs.iter().filter_map(|input| input.kind.signal()).collect();
    let retention = Retention::ask(&sender, flags.tenant.as_deref(), &signals)?;
    let job = format!(
        "import {:?}",
        (&flags.url, &flags.tenant, &flags.sign_in, flags.start, flags.end, input::identities(inputs))
    );
    let checkpoint = Checkpoint::new(&flags.resume, None, &job)?;
    let position = match checkpoint.load::<Position>().filter(|_| !flags.resume.restart) {
        Some(position) => {
            out::note("continuing the interrupted import; --restart begins anew")?;
            position
        }
        None => {
            check_times(inputs, range, &retention, now_ms)?;
            Position::new(range)
        }
    };
    let (first, mut from) = (position.input, position.place);
    let deletions = OpenDeletions::ask(&sender, &signals)?;
    let stored = signals.contains(&Signal::Metrics).then(|| StoredSamples::new(flags, &sender)).transpose()?;
    let mut upload = Upload::new(sender, retention, checkpoint);
    upload.deletions = deletions;
    upload.stored = stored;
    let mut intake = Intake::new(Pass::Send(Box::new(upload)), inputs, position);
    for (number, input) in inputs.iter().enumerate().skip(first) {
        read(number, input, std::mem::take(&mut from), &mut intake)?;
    }
    let tally = intake.finish()?;
    out::print(tally.text("imported"))?;
    Ok(tally)
}

/// Reads one input from a place on.
pub(super) fn read(number: usize, input: &Input, from: Place, intake: &mut Intake) -> Result<Seen, Error> {
    intake.begin(number, input);
    match input.kind {
        Kind::OpenMetrics => openmetrics::read(input, from, intake)?,
        Kind::Logs => logs::read(input, from, intake)?,
        Kind::Traces => traces::read(input, from, intake)?,
        Kind::Empty => {}
    }
    intake.end()
}

/// Fails if an input has data in the range that is older than the retention.
fn check_times(inputs: &[Input], range: Range, retention: &Retention, now_ms: i64) -> Result<(), Error> {
    let mut intake = Intake::new(Pass::Check, inputs, Position::new(range));
    for (number, input) in inputs.iter().enumerate() {
        let is_at_risk = |signal: &_| retention.oldest_ms(*signal, now_ms) > range.start_ms;
        let Some(signal) = input.kind.signal().filter(is_at_risk) else { continue };
        let oldest_ms = read(number, input, Place::default(), &mut intake)?.times.map(|times| times.start_ms);
        oldest_ms.map_or(Ok(()), |oldest_ms| retention.check(&input.name(), signal, oldest_ms, now_ms))?;
    }
    Ok(())
}

/// Prints the contents of the inputs.
fn show(inputs: &[Input], range: Range) -> Result<Tally, Error> {
    let mut intake = Intake::new(Pass::Show, inputs, Position::new(range));
    let mut rows = vec![["PATH", "KIND", "COUNT", "OLDEST", "NEWEST"].map(String::from).to_vec()];
    for (number, input) in inputs.iter().enumerate() {
        let Seen { facts, times } = read(number, input, Place::default(), &mut intake)?;
        let [oldest, newest] = times.map(|times| [times.start_ms, times.end_ms].map(time_text)).unwrap_or_default();
        rows.push(vec![input.name(), input.kind.name().to_owned(), facts.to_string(), oldest, newest]);
    }
    let tally = intake.finish()?;
    out::print(listed(&rows))?;
    out::print(tally.text("would import"))?;
    Ok(tally)
}
