//! `trine import`: files of an export and Prometheus' blocks, as ordinary writes.
//!
//! One reader for each [`kind`] of file hands its facts to the [`intake`]. The command reads everything twice. The first pass only
//! looks at the times, so that data older than the [`retention`] is refused before anything is written. The second pass sends.
mod array;
mod block;
mod file;
mod input;
mod intake;
mod kind;
mod lines;
mod logs;
#[cfg(test)]
mod mutation;
mod openmetrics;
mod pace;
mod retention;
mod sender;
mod tally;
mod traces;
mod upload;

use std::path::PathBuf;

use clap::Args;
use trine_protocol::text::columns::listed;

use self::input::Input;
use self::intake::{Intake, Pass};
use self::kind::Kind;
use self::retention::Retention;
use self::sender::Sender;
use self::tally::{Place, Position, Seen};
use self::upload::Upload;
use super::out;
use super::transfer::checkpoint::Checkpoint;
use super::transfer::{Range, time_text};
use crate::client::connection::note_tenant_of_environment;
use crate::client::sign_in::{CONNECTION, SignIn};
use crate::client::url::with_scheme;
use crate::error::Error;
use crate::moment::{Moment, now_ms};
use crate::transfer::Resume;

const IMPORT_EXAMPLES: &str = "Examples:
  trine import ./team-a --tenant team-a  # the files of an export
  trine import prometheus/snapshots/NAME --dry-run
  trine import prometheus/snapshots/NAME --since 30d
  trine import week.om.gz shop.jsonl --rate 20000

The command reads OpenMetrics text, log lines in JSON, traces in OTLP's protobuf, and Prometheus' blocks. Files may \
be compressed with gzip or zstd. An interrupted import continues when you run the command again. A second import \
adds nothing.

Exit status: 0 if everything was imported, 1 if the import was refused or some data is missing, 2 if the command \
line is wrong.";

#[derive(Debug, Args)]
#[command(after_help = IMPORT_EXAMPLES)]
pub struct ImportFlags {
    /// Files and directories to read.
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    #[arg(value_parser = with_scheme, help_heading = CONNECTION)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to write to [default: the tenant of requests that name none].
    #[arg(long, env = "TRINE_TENANT", help_heading = CONNECTION)]
    pub(crate) tenant: Option<String>,
    /// Leave out data before this time: an age such as `-30d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true)]
    pub(crate) start: Option<Moment>,
    /// Leave out data after this time.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Read and check all files, show their contents, and send nothing. Needs no cluster.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Max samples, lines or spans to send in a second [default: the rate that the cluster takes beside its other work].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    #[command(flatten)]
    pub(crate) resume: Resume,
}

pub fn run(flags: &ImportFlags) -> Result<(), Error> {
    let now_ms = now_ms();
    let range = Range {
        start_ms: flags.start.map_or(i64::MIN, |start| start.resolve(now_ms)),
        end_ms: flags.end.map_or(i64::MAX, |end| end.resolve(now_ms)),
    };
    if range.end_ms < range.start_ms {
        return Err(Error::Usage("--end is before --start".into()));
    }
    let inputs = input::find(&flags.paths)?;
    if flags.dry_run {
        return show(&inputs, range);
    }
    note_tenant_of_environment(flags.tenant.as_deref())?;
    let sender = Sender::new(flags)?;
    let retention = Retention::ask(&sender, flags.tenant.as_deref().filter(|name| !name.is_empty()), &inputs)?;
    let job = format!(
        "import {:?}",
        (&flags.url, &flags.tenant, &flags.sign_in, flags.start, flags.end, input::identities(&inputs))
    );
    let checkpoint = Checkpoint::new(&flags.resume, None, &job)?;
    let position = match checkpoint.load::<Position>().filter(|_| !flags.resume.restart) {
        Some(position) => {
            out::note("continuing the interrupted import; --restart begins anew")?;
            position
        }
        None => {
            check_times(&inputs, range, &retention, now_ms)?;
            Position::new(range)
        }
    };
    let (first, mut from) = (position.input, position.place);
    let mut intake = Intake::new(Pass::Send(Box::new(Upload::new(sender, retention, checkpoint))), &inputs, position);
    for (number, input) in inputs.iter().enumerate().skip(first) {
        read(number, input, std::mem::take(&mut from), &mut intake)?;
    }
    let tally = intake.finish()?;
    out::print(tally.text("imported"))?;
    tally.complete("the import lacks the data that is listed as missing; everything else is stored")
}

/// Reads one input from a place on.
fn read(number: usize, input: &Input, from: Place, intake: &mut Intake) -> Result<Seen, Error> {
    intake.begin(number, input);
    match input.kind {
        Kind::OpenMetrics => openmetrics::read(input, from, intake)?,
        Kind::Logs => logs::read(input, from, intake)?,
        Kind::Traces => traces::read(input, from, intake)?,
        Kind::Block => block::read(&input.path, from, intake)?,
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
        // A block tells its times, so it need not be read.
        let oldest_ms = match (input.kind == Kind::Block).then(|| block::times(&input.path)).flatten() {
            Some(times) => range.overlap(times).map(|overlap| overlap.start_ms),
            None => read(number, input, Place::default(), &mut intake)?.times.map(|times| times.start_ms),
        };
        oldest_ms.map_or(Ok(()), |oldest_ms| retention.check(&input.name(), signal, oldest_ms, now_ms))?;
    }
    Ok(())
}

/// Prints the contents of the inputs.
fn show(inputs: &[Input], range: Range) -> Result<(), Error> {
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
    tally.complete("an import would lack the data that is listed as missing")
}
