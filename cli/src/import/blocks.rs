//! The blocks of Mimir, Cortex or Thanos in a bucket. Nothing here writes to the bucket.
//!
//! Blocks are read in the order of their ids, which is the order in which they were made. A compactor may go on meanwhile: its
//! results have later ids, and the bucket is listed until it has no further block to read.
mod access;
mod folder;
mod meta;
mod overlap;
mod plan;
mod progress;
mod store;

use std::cmp::Ordering;

use serde::Deserialize;
use serde_json::json;

use self::folder::Fetched;
use self::plan::{Choice, Plan};
use self::progress::Progress;
use self::store::Store;
use super::intake::{Intake, Pass};
use super::live::proof::Proof;
use super::live::{CLUSTER_RETRY, COUNT_MS_MAX};
use super::retention::Retention;
use super::sender::Sender;
use super::tally::{Place, Position, Signal, Tally};
use super::upload::Upload;
use super::{ImportFlags, block, prometheus};
use crate::client::block_on;
use crate::client::connection::note_tenant_of_environment;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::moment::{now_ms, utc};
use crate::out;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::checkpoint::Checkpoint;
use crate::transfer::{DAY_MS, Range};

/// Returns the URL among the paths. Fails if the other flags do not fit.
pub(super) fn url(flags: &ImportFlags) -> Result<Option<&str>, Error> {
    let absent = flags.paths.iter().filter(|path| !path.exists());
    let url = absent.filter_map(|path| path.to_str()).find(|path| path.contains("://"));
    let has_flags = [&flags.selectors, &flags.drop_labels, &flags.object_store].iter().any(|values| !values.is_empty());
    match url {
        Some(_) if flags.paths.len() > 1 => Err(Error::Usage("a bucket must be the only PATH of an import".into())),
        None if has_flags => Err(Error::Usage("--match, --drop-label and --object-store do not apply to files".into())),
        url => Ok(url),
    }
}

pub(super) fn run(flags: &ImportFlags, url: &str, range: Range, now_ms: i64) -> Result<(), Error> {
    let choice = Choice::new(&flags.selectors, &flags.drop_labels)?;
    let store = Store::new(access::open(url, &flags.object_store)?);
    // Without an end, the import would follow new blocks for ever.
    let range = Range { end_ms: if flags.end.is_some() { range.end_ms } else { now_ms }, ..range };
    if !flags.dry_run {
        return import(flags, &store, &choice, range, now_ms);
    }
    let plan = Plan::new(&store, &choice, range)?;
    out::print(plan.text())?;
    plan.check(&choice)?;
    out::print(plan.table())?;
    let intake = Intake::of_system(Pass::Show, "bucket", Signal::Metrics, Position::new(range));
    let (tally, _) = copy(&store, &choice, plan, intake)?;
    out::print(tally.text("would import"))?;
    tally.complete("an import would lack the data that is listed as missing")
}

fn import(flags: &ImportFlags, store: &Store, choice: &Choice, range: Range, now_ms: i64) -> Result<(), Error> {
    let tenant = flags.tenant.as_deref();
    note_tenant_of_environment(tenant)?;
    let trine = Remote::trine(&flags.url, &flags.sign_in, tenant, CLUSTER_RETRY)?;
    block_on(trine.check_is_trine())?;
    let sender = Sender::new(flags)?;
    let retention = Retention::ask(&sender, tenant, &[Signal::Metrics])?;
    let from = (store.identity(), &flags.selectors, &flags.drop_labels);
    let job = format!("import {:?}", (&flags.url, tenant, &flags.sign_in, flags.start, flags.end, from));
    let checkpoint = Checkpoint::new(&flags.resume, None, &job)?;
    let saved = checkpoint.load::<Position>().filter(|_| !flags.resume.restart);
    let range = saved.as_ref().map_or(range, |position| position.range);
    let plan = Plan::new(store, choice, range)?;
    out::print(plan.text())?;
    if saved.is_some() {
        out::note("continuing the interrupted import; --restart begins anew")?;
    } else {
        plan.check(choice)?;
        retention.check(&store.url(), Signal::Metrics, plan.oldest_ms().max(range.start_ms), now_ms)?;
    }
    let pass = Pass::Send(Box::new(Upload::new(sender, retention, checkpoint.clone())));
    let intake = Intake::of_system(pass, "bucket", Signal::Metrics, saved.unwrap_or_else(|| Position::new(range)));
    let (tally, progress) = copy(store, choice, plan, intake)?;
    out::print(tally.text("imported") + &progress.text())?;

    let proof = block_on(prove(&trine, &tally, range, retention))?;
    let complete = tally.complete("the import lacks the data that is listed as missing; everything else is stored");
    // If only a count has failed, the next run need not read everything again.
    if proof.is_counted() || complete.is_err() {
        checkpoint.remove()?;
    }
    out::print(proof.text())?;
    complete.and_then(|()| proof.check())
}

/// Reads all blocks from the intake's position on.
fn copy(store: &Store, choice: &Choice, mut plan: Plan, mut intake: Intake) -> Result<(Tally, Progress), Error> {
    let mut progress = Progress::deserialize(&intake.position().state).unwrap_or_default();
    while read_blocks(store, &plan, &mut progress, &mut intake)? {
        plan = Plan::new(store, choice, intake.range())?;
    }
    intake.begin_block(store.url(), json!(progress), [1.0, 1.0], false);
    plan.damaged.iter().try_for_each(|text| intake.damage(block::UNREADABLE, text))?;
    Ok((intake.close()?, progress))
}

/// Reads the blocks that are left of a plan. Returns whether there were any.
fn read_blocks(store: &Store, plan: &Plan, progress: &mut Progress, intake: &mut Intake) -> Result<bool, Error> {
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
                progress.begin(block);
                Place::default()
            }
        };
        has_read = true;
        intake.begin_block(block.id.clone(), json!(progress), shares, progress.is_counted);
        let folder = Fetched::new(store, block);
        match block::read_folder(&folder, from, intake) {
            Err(gone) if folder.is_gone() => intake.note(gone)?,
            read => read?,
        }
        intake.end()?;
    }
    Ok(has_read)
}

/// Counts each day that has samples in the cluster, too.
async fn prove(trine: &Remote, tally: &Tally, range: Range, retention: Retention) -> Result<Proof, Error> {
    let bar = Bar::new("counting", Done::default());
    let mut proof = Proof::new("samples", "the bucket");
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
