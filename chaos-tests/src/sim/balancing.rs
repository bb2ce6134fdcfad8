//! A cluster of up to a hundred nodes in one to five zones, with up to a thousand shards of very different sizes.
//!
//! The decisions are the product's own: what the metadata's leader does, and what its commands change. Around them this module plays
//! copies that take their time, disks that fill up, nodes that join, die for good and are drained, drains that are cancelled, and
//! a leader that knows all of that a little late. Raft's part is [`super::placement`]'s.
mod check;
mod world;

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use trine_actors::placement::planner::{NodeFacts, Policy, Situation};
use trine_actors::sim::{Decision, decide};
use world::World;

use super::{Outcome, Violation};

/// Plans for a large cluster, and events before each of them.
const LARGE_PLANS: u32 = 2;
const EVENTS_A_PLAN: u32 = 100;
/// Minutes after the last event within which all moves must have ended.
const SETTLED_WITHIN: u64 = 3000;
/// Minutes afterwards in which nothing may go back and forth, while loads vary.
const AT_REST: u64 = 90;

/// The rules that the metadata's leader goes by: the product's, or broken ones, to test the test.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    pub decide: fn(&Situation<'_>, &BTreeSet<u64>) -> Decision,
}

impl Default for Rules {
    fn default() -> Self {
        Self { decide }
    }
}

/// Plays one seed.
pub fn play(seed: u64, rules: &Rules) -> Outcome {
    let mut rng = StdRng::seed_from_u64(seed);
    // Most clusters are small, as those of users are.
    let (nodes, shards) = match rng.random_range(0..20) {
        0 => (rng.random_range(40..=100), rng.random_range(300..=1000)),
        1..=4 => (rng.random_range(6..=20), rng.random_range(16..=128)),
        _ => (rng.random_range(1..=7), rng.random_range(4..=32)),
    };
    let mut world = World::new(rng, *rules, nodes, shards);
    let result = run(&mut world);
    world.trace.end(result)
}

fn run(world: &mut World) -> Result<(), Violation> {
    if world.is_large() {
        for _ in 0..LARGE_PLANS {
            (0..EVENTS_A_PLAN).for_each(|_| world.event());
            world.calm();
            world.settle_at_once()?;
        }
        return Ok(());
    }
    for _ in 0..world.minutes() {
        world.event();
        world.minute()?;
    }
    world.calm();
    let mut quiet = 0;
    for minute in 0.. {
        quiet = if world.minute()? { 0 } else { quiet + 1 };
        // Nodes must settle, and shards that were moved rest, before the last plan is empty.
        if quiet > world::QUIET {
            break;
        }
        if minute > SETTLED_WITHIN {
            return Violation::found("every plan ends", world.unrest());
        }
    }
    world.check_rest()?;
    world.left = Some(BTreeSet::new());
    for _ in 0..AT_REST {
        world.vary_loads();
        world.minute()?;
    }
    Ok(())
}

/// Facts without the disks, for a rule that forgets them.
fn without_disks(nodes: &BTreeMap<u64, NodeFacts>) -> BTreeMap<u64, NodeFacts> {
    let blind = |facts: &NodeFacts| NodeFacts { is_full: false, disk_bytes: 0, disk_used: 0, ..*facts };
    nodes.iter().map(|(node, facts)| (*node, blind(facts))).collect()
}

/// Known bugs, to put back.
pub mod bugs {
    use super::*;

    /// A shard may be moved again at once.
    pub fn without_rest(situation: &Situation<'_>, able: &BTreeSet<u64>) -> Decision {
        decide(&Situation { policy: Policy { rest_ms: 0, ..situation.policy }, ..*situation }, able)
    }

    /// Every small difference is worth a move.
    pub fn without_hysteresis(situation: &Situation<'_>, able: &BTreeSet<u64>) -> Decision {
        decide(&Situation { policy: Policy { begin: 0.0, end: 0.0, ..situation.policy }, ..*situation }, able)
    }

    /// Full nodes get replicas.
    pub fn without_disks(situation: &Situation<'_>, able: &BTreeSet<u64>) -> Decision {
        decide(&Situation { nodes: &super::without_disks(situation.nodes), ..*situation }, able)
    }

    /// Each node decides in its turn, and each one sees another part of the cluster.
    pub fn with_separate_views(situation: &Situation<'_>, able: &BTreeSet<u64>) -> Decision {
        let turn = (situation.now_ms / 60_000) as usize % able.len().max(1);
        let seen = able.iter().enumerate().filter(|(at, _)| *at != turn || able.len() == 1).map(|(_, node)| *node);
        decide(situation, &seen.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caught(decide: fn(&Situation<'_>, &BTreeSet<u64>) -> Decision) -> &'static str {
        (1..400).find_map(|seed| play(seed, &Rules { decide }).violation).expect("a violation").invariant
    }

    #[test]
    fn broken_rules_are_caught() {
        assert_eq!(caught(bugs::without_rest), "a shard that was moved for balance rests");
        assert_eq!(caught(bugs::without_disks), "no copy goes where there is no room");
        assert!(
            ["nothing goes back and forth while loads vary by 5 %", "every plan ends"]
                .contains(&caught(bugs::without_hysteresis))
        );
        assert!(
            ["nothing goes back and forth while loads vary by 5 %", "every plan ends"]
                .contains(&caught(bugs::with_separate_views))
        );
    }
}
