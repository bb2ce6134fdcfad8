//! The blocks of Prometheus, Mimir, Cortex or Thanos, in a bucket or in folders. Nothing here writes to either.
//!
//! One [`plan`] chooses the blocks of any [`store`]. They are read in the order of their ids, which is the order in which they
//! were made. A compactor may go on meanwhile: its results have later ids, and a bucket is listed until it has no further
//! block to read.
mod access;
mod bucket;
mod downsampled;
mod folders;
mod meta;
mod overlap;
mod plan;
mod progress;
mod scratch;
mod store;

use std::cmp::Ordering;

use reqwest::StatusCode;
use serde::Deserialize;
use serde_json::json;

pub(super) use self::bucket::Bucket;
pub(super) use self::folders::Folders;
use self::meta::Block;
use self::plan::{Choice, Plan};
use self::progress::Progress;
use self::store::{Store, Stored};
use super::intake::{Intake, Pass};
use super::live::proof::Proof;
use super::live::{CLUSTER_RETRY, COUNT_MS_MAX};
use super::retention::Retention;
use super::sender::Sender;
use super::shadowed::StoredSamples;
use super::tally::{Place, Position, Signal, Tally};
use super::upload::Upload;
use super::{ImportFlags, block, prometheus};
use crate::client::block_on;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::moment::{now_ms, utc};
use crate::out;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::checkpoint::Checkpoint;
use crate::transfer::{DAY_MS, Range};

/// An import that has passed its checks, and has sent nothing yet.
pub(super) struct Import {
    store: Box<dyn Store>,
    choice: Choice,
    plan: Plan,
    position: Position,
    /// `None` in a dry run.
    target: Option<Target>,
}

struct Target {
    trine: Remote,
    retention: Retention,
    upload: Upload,
}

impl Import {
    /// Makes the plan, and prints it.
    pub(super) fn new(flags: &ImportFlags, store: Box<dyn Store>, range: Range, now_ms: i64) -> Result<Self, Error> {
        let choice = Choice::new(&flags.selectors, &flags.drop_labels)?;
        // Without an end, the import would follow new blocks for ever.
        let range = if flags.end.is_none() && store.is_live() { Range { end_ms: now_ms, ..range } } else { range };
        let target = if flags.dry_run { None } else { Some(Target::new(flags, &*store)?) };
        let checkpoint = target.as_ref().filter(|_| !flags.resume.restart).map(|target| &target.upload.checkpoint);
        let saved = checkpoint.and_then(Checkpoint::load::<Position>);
        let plan = Plan::new(&*store, &choice, saved.as_ref().map_or(range, |position| position.range))?;
        out::print(plan.text() + &plan.downsampled_text())?;
        if saved.is_some() {
            out::note("continuing the interrupted import; --restart begins anew")?;
        } else {
            plan.check(&choice)?;
            match &target {
                Some(Target { retention, .. }) => {
                    retention.check(&store.name(), Signal::Metrics, plan.oldest_ms().max(range.start_ms), now_ms)?;
                }
                None => out::print(plan.table(&*store))?,
            }
        }
        Ok(Self { store, choice, plan, position: saved.unwrap_or_else(|| Position::new(range)), target })
    }

    /// Whether all blocks are skipped, and no earlier run has read one.
    pub(super) fn is_empty(&self) -> bool {
        self.plan.blocks.is_empty() && self.position.state.is_null()
    }

    pub(super) fn run(self, flags: &ImportFlags) -> Result<(), Error> {
        let Self { store, choice, plan, position, target } = self;
        let range = position.range;
        let intake = |pass| Intake::of_system(pass, store.noun(), Signal::Metrics, position);
        let Some(Target { trine, retention, upload }) = target else {
            let (tally, progress) = copy(&*store, &choice, plan, intake(Pass::Show))?;
            out::print(tally.text("would import") + &progress.exported_text())?;
            return tally.complete("an import would lack the data that is listed as missing");
        };
        let checkpoint = upload.checkpoint.clone();
        let (tally, progress) = copy(&*store, &choice, plan, intake(Pass::Send(Box::new(upload))))?;
        out::print(tally.text("imported") + &progress.exported_text() + &progress.uncounted_text())?;

        let complete = tally.complete("the import lacks the data that is listed as missing; everything else is stored");
        // Like files, a folder needs only the right to write.
        if !store.is_live() && !block_on(may_read(&trine))? {
            checkpoint.remove()?;
            out::note("warning: the samples in the cluster are not counted, because this client may not read them")?;
            return complete;
        }
        let proof = block_on(prove(&trine, store.noun(), &tally, range, retention))?;
        // If only a count has failed, the next run need not read everything again.
        if proof.is_counted() || complete.is_err() {
            checkpoint.remove()?;
        }
        out::print(proof.text(flags.folds_days()))?;
        complete.and_then(|()| proof.check())
    }
}

impl Target {
    fn new(flags: &ImportFlags, store: &dyn Store) -> Result<Self, Error> {
        let tenant = flags.tenant.as_deref();
        let trine = Remote::trine(&flags.url, &flags.sign_in, tenant, CLUSTER_RETRY)?;
        block_on(trine.check_is_trine())?;
        let sender = Sender::new(flags)?;
        let retention = Retention::ask(&sender, tenant, &[Signal::Metrics])?;
        let from = (store.identity(), &flags.selectors, &flags.drop_labels);
        let job = format!("import {:?}", (&flags.url, tenant, &flags.sign_in, flags.start, flags.end, from));
        let checkpoint = Checkpoint::new(&flags.resume, None, &job)?;
        // Merged replicas record other values for the same times, and the user has asked for one of them.
        let stored = flags.drop_labels.is_empty().then(|| StoredSamples::new(flags, &sender)).transpose()?;
        let mut upload = Upload::new(sender, retention, checkpoint);
        upload.stored = stored;
        Ok(Self { trine, retention, upload })
    }
}

/// Reads all blocks from the intake's position on.
fn copy(store: &dyn Store, choice: &Choice, mut plan: Plan, mut intake: Intake) -> Result<(Tally, Progress), Error> {
    let mut progress = Progress::deserialize(&intake.position().state).unwrap_or_default();
    let announced = plan.downsampled_text();
    while read_blocks(store, &plan, &mut progress, &mut intake)? && store.is_live() {
        plan = Plan::new(store, choice, intake.range())?;
    }
    intake.begin_block(store.name(), json!(progress), [1.0, 1.0], false);
    plan.damaged.iter().try_for_each(|text| intake.damage(block::UNREADABLE, text))?;
    let mut tally = intake.close()?;
    // Raw blocks may have expired during the import.
    if plan.downsampled_text() != announced {
        out::print(plan.downsampled_text())?;
    }
    if !plan.downsampled.is_empty() {
        tally.miss(plan.downsampled.len() as u64, "range[s] that [exists|exist] only downsampled");
    }
    Ok((tally, progress))
}

/// Reads the blocks that are left of a plan. Returns whether there were any.
fn read_blocks(store: &dyn Store, plan: &Plan, progress: &mut Progress, intake: &mut Intake) -> Result<bool, Error> {
    progress.adopt(&plan.blocks);
    let Position { input: ended, place, .. } = *intake.position();
    let all: f64 = plan.blocks.iter().map(|block| block.samples.max(1) as f64).sum();
    let mut shares = [0.0, 0.0];
    let mut has_read = false;
    for block in &plan.blocks {
        shares = [shares[1], shares[1] + block.samples.max(1) as f64 / all];
        let from = match block.id.cmp(&progress.id) {
            Ordering::Equal if ended == 0 => place,
            Ordering::Less | Ordering::Equal => continue,
            Ordering::Greater => {
                progress.begin(block, &intake.position().tally);
                Place::default()
            }
        };
        has_read = true;
        intake.begin_block(store.path(&block.id), json!(progress), shares, progress.is_counted);
        let folder = Stored::new(store, &block.id);
        match block::read(&folder, |labels| block.label(labels, &mut progress.exported), from, intake) {
            Ok(()) => check_count(block, progress, intake)?,
            Err(gone) if folder.is_gone() => intake.note(gone)?,
            Err(error) => return Err(error),
        }
        intake.end()?;
    }
    Ok(has_read)
}

/// Compares the samples that were read with the count of the block's writer, because checksums do not show a lost series.
fn check_count(block: &Block, progress: &Progress, intake: &mut Intake) -> Result<(), Error> {
    let is_whole = intake.range().overlap(block.times) == Some(block.times);
    match progress.samples_of_block(&intake.position().tally) {
        Some(read) if is_whole && read < block.samples => intake.damage(
            "block[s] with too few samples",
            format_args!("meta.json counts {} samples, but the chunks have {read}", block.samples),
        ),
        _ => Ok(()),
    }
}

/// Whether neither the token nor a proxy forbids queries. The count reports any other failure.
async fn may_read(trine: &Remote) -> Result<bool, Error> {
    let refusals = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN, StatusCode::NOT_FOUND];
    let answer = trine.fetch(trine.get("/api/v1/query?query=1"), 64 << 10).await;
    Ok(!answer.is_err_and(|failure| refusals.into_iter().any(|status| failure.has_status(status))))
}

/// Counts each day that has samples in the cluster, too.
async fn prove(trine: &Remote, noun: &str, tally: &Tally, range: Range, retention: Retention) -> Result<Proof, Error> {
    let bar = Bar::new("counting", Done::default());
    let mut proof = Proof::new("samples", noun);
    let mut done = Done::default();
    for (&start_ms, &read) in &tally.days {
        let Some(day) = range.overlap(Range { start_ms, end_ms: start_ms.saturating_add(DAY_MS - 1) }) else {
            continue;
        };
        let stored = prometheus::count_stored(trine, day).await;
        let expires = day.start_ms < retention.oldest_ms(Signal::Metrics, now_ms() + COUNT_MS_MAX);
        if expires && stored.as_ref().is_ok_and(|stored| *stored < read) {
            bar.note(format_args!("{} is not counted, because its samples expire", utc(start_ms, "%Y-%m-%d")))?;
        } else {
            proof.add(day, stored.map(|stored| [read, stored]));
        }
        if !proof.is_counted() {
            break;
        }
        done = Done { share: done.share + 1.0 / tally.days.len() as f64, facts: done.facts + read };
        bar.show(done, "samples");
    }
    Ok(proof)
}
