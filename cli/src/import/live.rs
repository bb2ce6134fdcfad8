//! The import from a running system, day by day.
//!
//! A [`Source`] reads on the command's thread, and a second thread writes to the cluster. The [`Feed`] lies between them, so
//! neither system waits for the other. The [`proof`] comes last.
mod feed;
pub(super) mod flags;
pub(super) mod proof;
mod source;

use std::time::Duration;

use serde::Deserialize;
use trine_protocol::text::plural::counted;

pub(super) use self::feed::Feed;
use self::proof::Proof;
pub(super) use self::source::{Counts, Source, Task, has_listed};
use super::ImportFlags;
use super::intake::{Intake, Pass};
use super::retention::Retention;
use super::sender::Sender;
use super::tally::{Position, Tally};
use super::upload::Upload;
use crate::client::block_on;
use crate::client::connection::note_tenant_of_environment;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::moment::now_ms;
use crate::out;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::checkpoint::Checkpoint;
use crate::transfer::{DAY_MS, Range, day_of, time_text};

/// Time for which a request to the cluster is retried.
pub(super) const CLUSTER_RETRY: Duration = Duration::from_secs(300);
/// Time that the count of one day may take. Data that expires sooner is not counted.
pub(super) const COUNT_MS_MAX: i64 = 120_000;
/// Days in a row that cannot be counted, after which the others are not tried.
const UNCOUNTED_DAYS_MAX: u32 = 3;

/// Imports from the system at the `url` of `flag`.
pub(super) fn run<S: Source>(
    flags: &ImportFlags,
    (flag, url): (&'static str, &str),
    range: Range,
    now_ms: i64,
) -> Result<(), Error> {
    let old = flags.from.remote(flag, url)?;
    let end_ms = if flags.end.is_some() { now_ms + DAY_MS } else { now_ms };
    let range = range.overlap(Range { start_ms: 0, end_ms });
    let range = range.ok_or_else(|| Error::Usage("--start and --end must name a time between 1970 and now".into()))?;
    let task = Task {
        old,
        trine: None,
        range,
        selectors: flags.selectors.clone(),
        drop_labels: flags.drop_labels.clone(),
        keep_labels: flags.keep_labels.clone(),
    };
    if flags.dry_run { show::<S>(task) } else { import::<S>(flags, task, now_ms) }
}

fn show<S: Source>(task: Task) -> Result<(), Error> {
    let intake = Intake::of_system(Pass::Show, S::NAME, S::SIGNAL, Position::new(task.range));
    let tally = block_on(async { copy(&mut S::open(task).await?, intake).await })?;
    out::print(tally.text("would import"))?;
    tally.complete("an import would lack the data that is listed")
}

fn import<S: Source>(flags: &ImportFlags, task: Task, now_ms: i64) -> Result<(), Error> {
    let tenant = flags.tenant.as_deref();
    note_tenant_of_environment(tenant)?;
    let trine = Remote::trine(&flags.url, &flags.sign_in, tenant, CLUSTER_RETRY)?;
    // The sender has a runtime of its own, so it must not be dropped within this one.
    let runtime = crate::client::runtime()?;
    task.old.check_differs_from(&trine)?;
    runtime.block_on(trine.check_is_trine())?;
    let sender = Sender::new(flags)?;
    let retention = Retention::ask(&sender, tenant, &[S::SIGNAL])?;
    let from = (S::NAME, task.old.url(), flags.from.identity()?, &task.selectors, &task.drop_labels, &task.keep_labels);
    let job = format!("import {:?}", (&flags.url, tenant, &flags.sign_in, flags.start, flags.end, from));
    let checkpoint = Checkpoint::new(&flags.resume, None, &job)?;
    let position = match checkpoint.load::<Position>().filter(|_| !flags.resume.restart) {
        Some(position) => out::note("continuing the interrupted import; --restart begins anew").map(|()| position)?,
        None => {
            retention.check("the range", S::SIGNAL, task.range.start_ms, now_ms)?;
            Position::new(task.range)
        }
    };
    let range = position.range;
    let upload = Upload::new(sender, retention, checkpoint.clone());
    let mut source = runtime.block_on(S::open(Task { range, trine: Some(trine.clone()), ..task }))?;
    let intake = Intake::of_system(Pass::Send(Box::new(upload)), S::NAME, S::SIGNAL, position);
    let tally = runtime.block_on(copy(&mut source, intake))?;
    out::print(tally.text("imported"))?;
    let proof = runtime.block_on(prove(&mut source, &trine, range, &tally, retention))?;
    let complete = tally.complete("the import lacks the data that is listed; everything else is stored");
    // If only a count has failed, the next run need not read everything again.
    if proof.is_counted() || complete.is_err() {
        checkpoint.remove()?;
    }
    out::print(proof.text(flags.folds_days()))?;
    complete.and_then(|()| proof.check())?;
    if tally.days.is_empty() {
        let (name, noun) = (S::NAME, S::SIGNAL.noun());
        out::note(format_args!("warning: {name} has no {noun} in this range; check --from-tenant and --match"))?;
    }
    Ok(())
}

/// Reads all days from the intake's position on, and waits until the cluster has them.
async fn copy<S: Source>(source: &mut S, intake: Intake) -> Result<Tally, Error> {
    let Position { range, input: days_done, ref state, .. } = *intake.position();
    let mut cursor = S::Cursor::deserialize(state).unwrap_or_default();
    let mut feed = Feed::new(intake)?;
    let mut read = Ok(());
    for (number, day) in range.days().enumerate().skip(days_done) {
        feed.begin_day(number, day);
        let whole_day = async {
            source.read(day, std::mem::take(&mut cursor), &feed).await?;
            feed.end_day().await
        };
        read =
            feed.while_open(whole_day).await.map_err(|error| interrupted(error, Range { end_ms: range.end_ms, ..day }));
        if read.is_err() {
            break;
        }
    }
    // A failure of the writer ends the reader, so it is the cause.
    feed.finish().and_then(|tally| read.map(|()| tally))
}

fn interrupted(error: Error, left: Range) -> Error {
    match error {
        Error::Usage(_) => error,
        error => Error::Import(format!(
            "{}; the import is incomplete for {}; run the same command again to continue",
            crate::error::chain(&error),
            left.flags()
        )),
    }
}

/// Checks each day that has not expired.
async fn prove<S: Source>(
    source: &mut S,
    trine: &Remote,
    range: Range,
    tally: &Tally,
    retention: Retention,
) -> Result<Proof, Error> {
    let bar = Bar::new("counting", Done::default());
    let mut proof = Proof::new(S::COUNTED, S::NAME);
    let mut facts = 0;
    let mut uncounted = 0;
    for day in range.days() {
        let oldest_ms = retention.oldest_ms(S::SIGNAL, now_ms() + COUNT_MS_MAX);
        let Some(kept) = day.overlap(Range { start_ms: oldest_ms, ..day }) else { continue };
        if kept != day || (proof.is_empty() && day.start_ms > range.start_ms) {
            bar.note(format_args!("the counts begin at {}, because older data expires", time_text(kept.start_ms)))?;
        }
        let counts = match uncounted {
            UNCOUNTED_DAYS_MAX.. => Err(Error::Import(format!("{} before it failed", counted(uncounted, "count[s]")))),
            _ => check_day(source, trine, kept, kept == day, tally).await,
        };
        uncounted = if counts.is_ok() { 0 } else { UNCOUNTED_DAYS_MAX.min(uncounted + 1) };
        if let Ok(([old, _], sign)) = &counts {
            facts += *old;
            sign.iter().for_each(|sign| proof.doubt(day, sign));
        }
        proof.add(day, counts.map(|(counts, _)| counts));
        bar.show(Done { share: range.share_before(day.end_ms), facts }, S::COUNTED);
    }
    Ok(proof)
}

/// The counts of a day on both sides, and a sign of missing data if nothing else shows any.
async fn check_day<S: Source>(
    source: &mut S,
    trine: &Remote,
    day: Range,
    is_whole: bool,
    tally: &Tally,
) -> Result<([u64; 2], Option<String>), Error> {
    let [read, twice, own] =
        [&tally.days, &tally.twice, &tally.own].map(|days| days.get(&day_of(day.start_ms)).map_or(0, |n| *n));
    // The tally knows only whole days.
    let read = is_whole.then_some(read);
    let [old, new] = source.count(day, read.unwrap_or(0), trine).await?;
    let expected = old.saturating_sub(twice + own);
    let seems_complete = new >= expected && tally.complete("").is_ok();
    let sign = if seems_complete { source.doubt(day, Counts { old, read }, trine).await? } else { None };
    Ok(([expected, new], sign))
}
