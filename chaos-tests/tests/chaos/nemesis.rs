//! Faults by schedule. Each test is one run with a fixed seed; `chaos soak` draws further pairs and seeds.
use std::time::Duration;

use trine_chaos_tests::nemesis::fault::Fault;
use trine_chaos_tests::nemesis::run::{Plan, run};
use trine_chaos_tests::nemesis::soak::{passed, table};
use trine_test_kit::{seed, skip};

/// Whether this machine can do all these faults. Reports a skip if it cannot.
pub(crate) fn can_do(faults: &[Fault]) -> bool {
    faults.iter().all(|fault| fault.missing().inspect(|why| skip(fault.name(), why)).is_none())
}

/// Requires that no promise is broken. Starting, healing and checking come on top of `length_s`.
fn holds(seed: u64, nodes: usize, length_s: u64, faults: &[Fault]) {
    if !can_do(faults) {
        return;
    }
    println!("seed {seed}");
    let plan = Plan::new(seed, nodes, Duration::from_secs(length_s), faults.to_vec());
    let verdict = crate::block_on(4, run(&plan)).map_err(|error| error.to_string());
    let rows = [(plan, verdict)];
    println!("{}", table(&rows));
    assert!(passed(&rows), "a promise was broken; see above");
}

#[test]
fn power_cut_of_all_nodes() {
    holds(seed(), 3, 14, &[Fault::PowerCutAll]);
}

/// Two faults at a time. No fault occurs twice here, or among the seeds that found a bug.
mod pairs {
    use super::{Fault, seed};

    /// Each pair has another `offset`, so that the schedules differ.
    fn holds(offset: u64, faults: [Fault; 2]) {
        super::holds(seed().wrapping_add(offset), 3, 25, &faults);
    }

    #[test]
    fn pause_and_slow_link() {
        holds(1, [Fault::Pause, Fault::SlowLink]);
    }

    #[test]
    fn swing_and_disk_full() {
        holds(2, [Fault::Swing, Fault::DiskFull]);
    }

    #[test]
    fn isolate_leader_and_short_write() {
        holds(3, [Fault::IsolateLeader, Fault::ShortWrite]);
    }

    #[test]
    fn power_cut_and_one_way() {
        holds(4, [Fault::PowerCut, Fault::OneWay]);
    }

    #[test]
    fn corrupt_manifest_and_clock_forward() {
        holds(5, [Fault::CorruptManifest, Fault::ClockForward]);
    }
}

/// Seeds that found a bug, with the nodes and the length of their runs. `TRINE_CHAOS_SEED` does not change them.
mod found {
    use super::{Fault, holds};

    /// An answer must not lack the shards of a node that dies at the end of its reply.
    #[test]
    fn restart_storm() {
        holds(3_653_941_563_693_186_253, 3, 60, &[Fault::RestartStorm]);
    }

    /// The record of a damaged block must end when its replica is replaced.
    #[test]
    fn io_error() {
        holds(2_387_267_468_920_386_690, 5, 60, &[Fault::IoError]);
    }

    /// The record of a damaged block must end when a snapshot brings other blocks.
    #[test]
    fn corrupt_block() {
        holds(11_350_024_352_019_372_746, 3, 60, &[Fault::CorruptBlock]);
    }

    /// A successor that is lost must be replaced in its turn.
    #[test]
    fn corrupt_wal() {
        holds(3, 5, 60, &[Fault::CorruptWal]);
    }
}
