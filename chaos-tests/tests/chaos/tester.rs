//! Tests of the tester: a known bug is put back, and one run must show the violation that this bug causes.
//!
//! A stall never counts, because a slow machine causes stalls, too.
use std::time::Duration;

use trine_chaos_tests::nemesis::checker::Broken;
use trine_chaos_tests::nemesis::fault::{Fault, missing_hooks};
use trine_chaos_tests::nemesis::run::{Plan, run};
use trine_test_kit::{seed, skip};

use crate::nemesis::can_do;

/// The fault repeats for so long. A run ends earlier, at the violation.
const LENGTH: Duration = Duration::from_secs(60);

fn is_caught(bug: &str, fault: Fault, is_own: fn(&Broken) -> bool) {
    if missing_hooks().inspect(|why| skip(bug, why)).is_some() || !can_do(&[fault]) {
        return;
    }
    let mut plan = Plan::new(seed(), 3, LENGTH, vec![fault]);
    plan.stop_at = Some(is_own);
    plan.environment = vec![("TRINE_TEST_BUG".into(), bug.into())];
    let verdict = crate::block_on(4, run(&plan)).expect("the cluster runs, if wrongly");
    let own = verdict.violations.iter().find(|violation| is_own(&violation.broken));
    let own = own.unwrap_or_else(|| panic!("{bug} under {fault} is not caught; see above"));
    println!("{bug}: {own}");
    // The run keeps its files for findings, and this violation was expected.
    std::fs::remove_dir_all(verdict.kept.as_ref().unwrap()).unwrap();
}

/// Whether a complete answer lacks a fact that was acknowledged or read before.
pub(crate) fn is_loss(broken: &Broken) -> bool {
    matches!(broken, Broken::Lost { .. } | Broken::Vanished { .. })
}

/// Whether a node misses records of its write-ahead log. Its shards then refuse queries, so no answer shows the loss.
fn is_lost_log(broken: &Broken) -> bool {
    matches!(broken, Broken::Damaged { what } if what.starts_with("wal "))
}

/// Whether openraft has found a new leader whose vote is not newer than its own log.
pub(crate) fn is_older_vote(broken: &Broken) -> bool {
    matches!(broken, Broken::Panicked { message } if message.contains("must be greater than the leader id"))
}

#[test]
fn an_acknowledgement_before_the_fsync_is_caught() {
    is_caught("ack-before-fsync", Fault::PowerCutAll, |broken| is_lost_log(broken) || is_loss(broken));
}

#[test]
fn what_is_applied_before_a_majority_has_it_is_caught() {
    is_caught("apply-before-majority", Fault::IsolateLeader, is_loss);
}

#[test]
fn a_vote_that_a_restart_forgets_is_caught() {
    is_caught("skip-vote-fsync", Fault::KillAll, is_older_vote);
}
