//! One seeded workload with all features. `docs/testing.md` has its variables.
//!
//! Each client owns a tenant, and retries each operation until it succeeds. So the client's model knows the state of
//! nearly every fact. Faults, moves, splits and a backup run beside the clients. Start reading at `run`.
mod client;
mod features;
mod journal;
mod model;
mod operations;
mod races;
mod run;
mod seeds;
mod world;

use features::Features;
use journal::Wrong;
use run::Plan;

#[test]
fn two_seeds() {
    seeds::all_hold(2, "all");
}

#[test]
fn many_seeds() {
    seeds::all_hold(12, "");
}

/// Tests of the workload itself: it must show the violation that a known bug causes.
mod bugs {
    use trine_actors::Cluster;

    use super::journal::Journal;
    use super::world::World;
    use super::*;
    use crate::virtual_faults::stage::Stage;
    use crate::virtual_time;

    /// A race misses its bug if the split gives the new shard none of the data.
    const SEEDS_MAX: u64 = 4;

    fn is_caught(bug: &'static str, race: &str, own: Wrong) {
        let first = trine_test_kit::seed();
        let mut missed = String::new();
        for seed in (0..SEEDS_MAX).map(|offset| first.wrapping_add(offset)) {
            let features = Features::draw(seed).with("none").with(race);
            let record = seeds::play(Plan { seed, features, bug: Some(bug) });
            if record.violations.iter().any(|(wrong, _)| *wrong == own) {
                println!("{bug} is caught:\n{record}");
                return;
            }
            missed += &record.to_string();
        }
        panic!("{bug} causes no violation of the kind {own:?}:\n{missed}");
    }

    #[test]
    fn a_wait_does_not_judge_the_empty_metadata_of_restarted_nodes() {
        virtual_time::run(async {
            let world = World::new(Stage::new(0, None), 0, Features::draw(0), Journal::default());
            world.start().await.unwrap();
            world.kill_all();
            world.stage.heal().await;
            let knows_shards = |node: &Cluster| -> Result<(), String> {
                assert!(!node.meta().shards.is_empty(), "the wait looks at a node without metadata");
                Ok(())
            };
            world.on_all("the nodes are back", knows_shards).await.unwrap();
            world.end();
        });
    }

    #[test]
    fn a_removal_that_forgets_a_new_shard_is_caught() {
        is_caught("early-processed", "split-in-removal", Wrong::FalseDone);
    }

    #[test]
    fn a_copy_without_its_guard_is_caught() {
        is_caught("no-copy-guard", "hidden-copy", Wrong::Missing);
    }

    #[test]
    fn a_split_that_drops_progress_registers_is_caught() {
        is_caught("split-drops-progress", "split-in-outage", Wrong::NotForwarded);
    }

    #[test]
    fn a_kept_copy_that_outlives_its_deletion_is_caught() {
        is_caught("late-copies", "late-copy", Wrong::Returned);
    }
}
