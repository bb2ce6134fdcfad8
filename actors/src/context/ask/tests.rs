//! Scripted nodes in virtual time. Their questions answer by themselves, so no connection is made.
use std::collections::BTreeSet;
use std::sync::Arc;

use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use trine_raft::{Address, NodeId};

use super::*;
use crate::host::healing::Healing;
use crate::host::identity::Identity;

const DEADLINE: Duration = Duration::from_secs(60);
/// A node that leads nothing.
const FOLLOWER: u64 = 1;
/// The leader of all shards but [`STUCK`]. It has split shard 0 into 5, and that one into 6.
const LEADER: u64 = 2;
const FROZEN: u64 = 3;
const STUCK: u32 = 9;

struct Work(Vec<u32>);

#[async_trait]
impl Question for Work {
    type Reply = proto::DeleteReply;

    async fn send(&self, call: Call) -> Result<proto::DeleteReply, Status> {
        let node = call.to.expect("an address line").target_node;
        if node == FROZEN {
            std::future::pending::<()>().await;
        }
        let mut reply = proto::DeleteReply::default();
        for &shard in &self.0 {
            if node != LEADER || shard == STUCK {
                reply.errors.push(format!("shard {shard} is not led"));
                continue;
            }
            reply.shards_done.push(shard);
            match shard {
                0 => reply.children.push(5),
                5 => reply.children.push(6),
                _ => {}
            }
        }
        Ok(reply)
    }
}

impl LeaderQuestion for Work {
    const STALL_MAX: Duration = Duration::from_secs(10);

    fn for_shards(&self, shards: Vec<u32>) -> Self {
        Self(shards)
    }

    fn tally(reply: &proto::DeleteReply) -> Tally<'_> {
        Tally { done: &reply.shards_done, children: &reply.children, errors: &reply.errors }
    }
}

fn context() -> (NodeContext, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let config = crate::cluster::tests::config(dir.path(), &[]);
    let context = NodeContext::new(config, Identity::draw("n1", ""), Healing::open(dir.path()).unwrap());
    let address = trine_test_kit::own_address().to_string();
    for node in [FOLLOWER, LEADER, FROZEN] {
        context.book.set_address(NodeId(node), Address::new(&address, None));
    }
    (context, dir)
}

/// Asks for shards, each with a first hint. A shard without a hint finds [`LEADER`] a moment later.
async fn ask_leaders(hints: &[(u32, u64)], timeout: Duration) -> LeaderReplies<proto::DeleteReply> {
    let (context, _dir) = context();
    hints.iter().for_each(|(shard, node)| context.leaders.set(*shard, Some(*node)));
    let find_leaders = async {
        loop {
            sleep(Duration::from_millis(30)).await;
            for shard in 0..=STUCK {
                context.leaders.set(shard, context.leaders.get(shard).or(Some(LEADER)));
            }
        }
    };
    let shards = hints.iter().map(|(shard, _)| *shard).collect();
    let work = Work(Vec::new());
    tokio::select! {
        asked = context.ask_leaders(shards, &work, Instant::now() + timeout) => asked,
        never = find_leaders => never,
    }
}

#[tokio::test(start_paused = true)]
async fn each_node_has_its_own_reply_or_error() {
    let (context, _dir) = context();
    let replies = context.ask_each(vec![FROZEN, LEADER, 4], &Work(vec![1])).await;
    assert!(
        matches!(replies[..], [(FROZEN, Err(PeerError::Late)), (LEADER, Ok(_)), (4, Err(PeerError::NoAddress { .. }))]),
        "{replies:?}"
    );
}

/// Asks from node `me`. Members 4 to 6 have no address, and 6 is drained. Also returns whether `me` has acted.
async fn ask_all(me: u64) -> (Vec<String>, bool) {
    let (mut context, _dir) = context();
    context.identity.get_mut().unwrap().node_id = me;
    let meta = Arc::get_mut(&mut context.empty_meta).unwrap();
    for id in [LEADER, FROZEN, 4, 5, 6] {
        let text = || format!("n{id}");
        let node = NodeRecord { id, name: text(), rpc: text(), http: text(), zone: text(), version: text() };
        meta.nodes.insert(id, node);
    }
    meta.retiring.insert(6);
    let mut has_acted = false;
    let own = async {
        has_acted = true;
        proto::DeleteReply { shards_done: vec![7], ..Default::default() }
    };
    let replies = context.ask_all(&Work(vec![1]), own).await;
    let lines = by_name(replies).into_iter().map(|(name, reply)| match reply {
        Ok(reply) => format!("{name} {:?}", reply.shards_done),
        Err(error) => format!("{name} {error}"),
    });
    (lines.collect(), has_acted)
}

#[tokio::test(start_paused = true)]
async fn each_silent_member_is_named_unless_it_is_drained() {
    let (lines, _) = ask_all(4).await;
    assert_eq!(lines, ["n2 [1]", "n3 did not answer in time", "n4 [7]", "n5 its address is not known"]);
}

#[tokio::test(start_paused = true)]
async fn a_drained_asker_acts_and_one_that_is_no_member_does_not() {
    let (lines, has_acted) = ask_all(6).await;
    assert!(has_acted && lines.len() == 5 && lines[4] == "n6 [7]", "acted: {has_acted}; {lines:?}");
    let (lines, has_acted) = ask_all(8).await;
    assert!(!has_acted && lines.len() == 4, "acted: {has_acted}; {lines:?}");
}

#[tokio::test]
async fn a_numbered_question_is_refused_below_its_level() {
    #[derive(Serialize, serde::Deserialize)]
    struct New;

    impl Numbered for New {
        const KIND: u32 = 0;
        const LEVEL: Level = Level::FOURTH;

        type Reply = u64;
    }

    let (context, _dir) = context();
    let reply = context.ask(LEADER, &New).await;
    assert!(matches!(reply, Err(PeerError::Refused(Refusal::NeedsLevel { level: 4 }))), "{reply:?}");
}

#[tokio::test(start_paused = true)]
async fn children_of_children_are_asked_once() {
    for hints in [vec![(0, LEADER)], vec![(0, FOLLOWER), (5, LEADER)]] {
        let asked = ask_leaders(&hints, DEADLINE).await;
        let mut done: Vec<u32> = asked.replies.iter().flat_map(|reply| reply.shards_done.clone()).collect();
        done.sort_unstable();
        assert!(done == [0, 5, 6] && asked.left.is_empty(), "{asked:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn former_leaders_do_not_hold_a_question_up() {
    let asked = ask_leaders(&[(1, FOLLOWER), (2, FROZEN)], DEADLINE).await;
    assert!(asked.done == BTreeSet::from([1, 2]) && asked.left.is_empty(), "{asked:?}");
}

#[tokio::test(start_paused = true)]
async fn a_stuck_shard_is_left_with_its_reason_at_the_deadline_or_after_a_stall() {
    let second = Duration::from_secs(1);
    for (timeout, end) in [(second, second), (DEADLINE, Work::STALL_MAX)] {
        let start = Instant::now();
        let asked = ask_leaders(&[(1, LEADER), (STUCK, LEADER)], timeout).await;
        assert!(start.elapsed().abs_diff(end) < 2 * Work::PAUSE, "{:?} of virtual time", start.elapsed());
        assert!(asked.left == BTreeSet::from([STUCK]) && asked.replies.len() == 1, "{asked:?}");
        assert_eq!(asked.hindrances["node 2"].clone().unwrap(), ["shard 9 is not led"]);
    }
}
