//! A hundred seeds of each simulation, counted from a fixed one or from `TRINE_CHAOS_SEED`.
use std::ops::Range;

use trine_chaos_tests::sim::Subject;
use trine_chaos_tests::sim::sweep::{Sweep, sweep, table};

/// Seeds that found a bug.
const FOUND: &[(Subject, u64)] = &[(Subject::Placement, 2020), (Subject::Founding, 2_524_227_843)];

fn holds(subject: Subject, first: u64, offsets: Range<u64>) {
    let (first, seeds) = (first.wrapping_add(offsets.start), offsets.end - offsets.start);
    let rows = sweep(&Sweep { subjects: vec![subject], first, seeds, jobs: 1 }, &|_, _, _| {});
    print!("{}", table(&rows));
    for row in &rows {
        let told: Vec<&str> = row.failures.values().map(String::as_str).take(1).collect();
        assert!(told.is_empty(), "{}\nseeds that fail: {:?}", told.concat(), row.failures.keys());
    }
}

/// Makes a test for each simulation, which plays the seeds at these offsets.
macro_rules! tests {
    ($offsets:expr) => {
        tests!($offsets, placement_and_membership: Placement, founding: Founding, the_log_of_a_node: Log, balancing: Balancing);
    };
    ($offsets:expr, $($name:ident: $subject:ident),*) => {
        $(#[test] fn $name() { holds(Subject::$subject, trine_test_kit::seed(), $offsets) })*
    };
}

tests!(0..20);

mod more_seeds {
    use super::{Subject, holds};

    tests!(20..100);
}

#[test]
fn seeds_that_found_a_bug() {
    FOUND.iter().for_each(|(subject, seed)| holds(*subject, *seed, 0..1));
}

#[test]
fn a_seed_gives_the_same_events_each_time() {
    for subject in Subject::ALL {
        let mut hashes: Vec<u64> = Vec::new();
        for seed in 1..=20 {
            let (once, twice) = (subject.play(seed), subject.play(seed));
            assert_eq!(once.schedule, twice.schedule, "{subject}, seed {seed}");
            assert_eq!(once.hash, twice.hash);
            hashes.push(once.hash);
        }
        hashes.sort_unstable();
        hashes.dedup();
        assert_eq!(hashes.len(), 20, "{subject}: seeds differ");
    }
}
