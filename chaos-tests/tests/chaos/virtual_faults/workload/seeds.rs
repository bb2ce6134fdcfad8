//! Plays many seeds side by side, and reports all that fail.
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, iter, thread};

use super::features::Features;
use super::journal::{Journal, Record, Wrong};
use super::run::{self, Plan};
use crate::virtual_time;

/// Real time for one virtual second, after which a run counts as hung. A stopped virtual clock fires no timeout.
const HUNG_AFTER: Duration = Duration::from_secs(60);
/// Unoptimised futures of five runtimes lie on one stack.
const STACK_BYTES: usize = 64 << 20;

fn number(variable: &str, default: u64) -> u64 {
    env::var(variable).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{variable} takes a number")))
}

/// Plays `count` seeds from the run's seed on, with a list of features. The variables override both.
pub(super) fn all_hold(count: u64, features: &str) {
    let first = trine_test_kit::seed();
    let forced = env::var("TRINE_WORKLOAD_FEATURES").unwrap_or_default();
    let offsets = Mutex::new(0..number("TRINE_WORKLOAD_SEEDS", count));
    let next = || offsets.lock().unwrap().next().map(|offset| first.wrapping_add(offset));
    let records = Mutex::new(BTreeMap::new());
    thread::scope(|scope| {
        for _ in 0..number("TRINE_WORKLOAD_THREADS", 2) {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    let features = Features::draw(seed).with(features).with(&forced);
                    let record = play(Plan { seed, features, bug: None });
                    if !record.violations.is_empty() {
                        println!("{record}");
                    }
                    records.lock().unwrap().insert(seed, record);
                }
            });
        }
    });
    report(&records.into_inner().unwrap());
}

fn report(records: &BTreeMap<u64, Record>) {
    let mut sums = BTreeMap::<&str, usize>::new();
    let mut failed = Vec::new();
    for (seed, record) in records {
        for (what, count) in &record.counts {
            *sums.entry(what.as_str()).or_default() += count;
        }
        failed.extend(record.violations.first().map(|(wrong, text)| format!("seed {seed}: {wrong:?}: {text}")));
    }
    println!("sums over {} seeds:", records.len());
    for (what, count) in &sums {
        println!("{count:9} {what}");
    }
    assert!(failed.is_empty(), "{} of {} seeds fail:\n{}", failed.len(), records.len(), failed.join("\n"));
    assert!(sums.keys().any(|what| what.starts_with("checked")), "no fact was checked");
}

/// Plays one seed. The nodes' log of a failing run stays, because the seed does not repeat it exactly.
pub(super) fn play(plan: Plan) -> Record {
    let seed = plan.seed;
    let features = plan.features.list();
    let is_meant_to_fail = plan.bug.is_some();
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"));
    fs::create_dir_all(dir).unwrap();
    let log = tempfile::Builder::new().prefix(&format!("workload-{seed}-")).suffix(".log").tempfile_in(dir).unwrap();
    let began = Instant::now();
    let mut record = play_in_thread(plan, log.reopen().unwrap());
    let verdict = if record.violations.is_empty() { "holds" } else { "FAILS" };
    println!("seed {seed} {verdict} after {:.1?} with {features}", began.elapsed());
    let repeat = format!(
        "TRINE_CHAOS_SEED={seed} TRINE_WORKLOAD_SEEDS=1 TRINE_WORKLOAD_FEATURES={features} \
         cargo test -p trine-chaos-tests --test chaos workload::many_seeds"
    );
    record.history.insert(0, repeat);
    if record.violations.iter().any(|(wrong, _)| !is_meant_to_fail || *wrong == Wrong::Failure) {
        record.history.push(format!("the log of the nodes is in {}", log.keep().unwrap().1.display()));
    }
    record
}

fn play_in_thread(plan: Plan, log: File) -> Record {
    let tick = Duration::from_millis(number("TRINE_WORKLOAD_TICK_MS", 10));
    let journal = Journal::default();
    let shared = journal.clone();
    let (beat, beats) = mpsc::channel::<()>();
    let builder = thread::Builder::new().name(format!("seed-{}", plan.seed)).stack_size(STACK_BYTES);
    let player = builder.spawn(move || {
        virtual_time::run_with(tick, Arc::new(log), async move {
            tokio::task::spawn_local(async move {
                while beat.send(()).is_ok() {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            });
            Box::pin(run::play(plan, shared)).await;
        });
    });
    let failure = match iter::repeat_with(|| beats.recv_timeout(HUNG_AFTER)).find_map(Result::err) {
        Some(RecvTimeoutError::Timeout) => {
            Some("the virtual clock stands; a task spins, or a thread waits for a timer")
        }
        _ => player.unwrap().join().is_err().then_some("the run panicked; its message is above"),
    };
    let mut record = journal.record().clone();
    record.violations.extend(failure.map(|text| (Wrong::Failure, text.to_owned())));
    record
}
