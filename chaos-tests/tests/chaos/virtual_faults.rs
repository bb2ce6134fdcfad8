//! Clients write and read while a seed breaks real nodes in virtual time. The checker of the nemesis judges their history.
//!
//! A seed fixes the faults, but not the nodes' ids and election timers. So a rare failure may take several runs to repeat.
mod clients;
mod fault;
mod scenario;
mod stage;
mod workload;

use std::ops::Range;

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use trine_chaos_tests::nemesis::checker::Broken;
use trine_test_kit::seed;

use crate::tester::{is_loss, is_older_vote};
use fault::Fault;
use scenario::play;

/// Plays the seeds at these offsets from the run's seed. `test` names the test that plays one of them.
fn holds(test: &str, offsets: Range<u64>, faults: &[Fault]) {
    let first = seed();
    for seed in offsets.map(|offset| first.wrapping_add(offset)) {
        let repeat =
            format!("TRINE_CHAOS_SEED={seed} cargo test -p trine-chaos-tests --test chaos virtual_faults::{test}");
        println!("playing {repeat}");
        let mut faults = faults.to_vec();
        faults.shuffle(&mut StdRng::seed_from_u64(seed));
        let violations = play(seed, &faults, None);
        let shown: Vec<String> = violations.iter().take(10).map(ToString::to_string).collect();
        assert!(shown.is_empty(), "{} violations:\n{}\nrepeat with: {repeat}", violations.len(), shown.join("\n"));
    }
}

#[test]
fn few_faults() {
    holds("few_faults", 0..1, &[Fault::IsolateLeader, Fault::PauseLeader, Fault::KillAll]);
}

#[test]
fn all_faults() {
    holds("all_faults", 0..1, &Fault::ALL);
}

#[test]
fn more_seeds() {
    holds("all_faults", 1..4, &Fault::ALL);
}

/// Tests of the scenario itself: it must show the violation that a known bug causes.
mod bugs {
    use super::*;

    /// A seed misses a bug if its fault ends before an election, or hits a node that leads only the metadata.
    const SEEDS_MAX: u64 = 30;

    fn is_caught(bug: &'static str, faults: &[Fault], is_own: fn(&Broken) -> bool) {
        let first = seed();
        let caught = (0..SEEDS_MAX).map(|offset| first.wrapping_add(offset)).find_map(|seed| {
            Some((seed, play(seed, faults, Some(bug)).into_iter().find(|violation| is_own(&violation.broken))?))
        });
        let (seed, own) = caught.unwrap_or_else(|| panic!("{bug} under {faults:?} is not caught"));
        println!("{bug} is caught by seed {seed}: {own}");
    }

    #[test]
    fn a_write_without_a_majority_is_caught() {
        is_caught("apply-before-majority", &[Fault::IsolateLeader], is_loss);
    }

    #[test]
    fn a_read_without_a_majority_is_caught() {
        is_caught("read-without-majority", &[Fault::IsolateLeader], is_loss);
    }

    /// The clients' queries for lines go to the leaders, so their node counts the votes.
    #[test]
    fn a_read_that_counts_no_votes_is_caught() {
        is_caught("read-without-votes", &[Fault::IsolateLeader], is_loss);
    }

    #[test]
    fn a_follower_that_reads_without_waiting_is_caught() {
        is_caught("read-without-waiting", &[Fault::BadNetwork], is_loss);
    }

    #[test]
    fn a_vote_that_a_restart_forgets_is_caught() {
        // Elections raise the terms first, so that a forgotten vote is older than the log.
        is_caught("skip-vote-fsync", &[Fault::PauseLeader, Fault::PauseLeader, Fault::KillAll], is_older_vote);
    }
}
