//! Groups that share their messages, and sleep.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tonic::Code;

use crate::connections::{Connections, Lane};
use crate::testing::{TestNode, Warehouse, cluster, introduce, leader_among, open_everywhere, replica, soon};
use crate::trunk::{Client, Trunk, WINDOW_BYTES};
use crate::wire::{VERSION, proto};
use crate::{Address, Group, GroupId, Layer, NodeId, PeerPath, PeerZone};

const GROUP: GroupId = GroupId(1);

/// Waits until the leader's lease rests on pulses alone. Returns the leader.
async fn asleep(nodes: &[TestNode]) -> (usize, Group) {
    trine_test_kit::until("the group sleeps", Duration::from_secs(30), || async {
        let mut groups = nodes.iter().map(|node| node.group(GROUP)).enumerate();
        groups.find(|(_, group)| group.is_fast_asleep()).ok_or_else(|| "it is awake".to_owned())
    })
    .await
}

fn client(node: &TestNode) -> Client {
    Client::new(Connections::new(Arc::clone(&node.peers)).channel(node.id, Lane::Control).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sleeping_leader_takes_proposals_in_order_and_changes_and_hands_over() {
    let mut nodes = cluster(3).await;
    open_everywhere(&mut nodes, GROUP).await;
    let (_, group) = asleep(&nodes).await;
    assert!(group.leads() && group.silent(Duration::from_secs(1)).is_empty());
    let items: Vec<Bytes> = (0..50u8).map(|n| vec![n].into()).collect();
    let sent: Vec<_> = items.iter().map(|item| group.propose(item.clone()).unwrap()).collect();
    assert!(soon(join_all(sent)).await.iter().all(Result::is_ok));
    assert_eq!(nodes[2].machine(GROUP).holds(50).await, items);

    let (old, group) = asleep(&nodes).await;
    group.transfer_leader(replica(GROUP, nodes[(old + 1) % 3].id));
    leader_among(&nodes, GROUP, |nth| nth != old).await;
    let (_, group) = asleep(&nodes).await;
    soon(group.change_voters(BTreeSet::from([group.replica()]))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_sleeps_beside_a_dead_node_and_wakes_for_its_return() {
    let mut nodes = cluster(3).await;
    let dead = (open_everywhere(&mut nodes, GROUP).await + 1) % 3;
    nodes.swap(dead, 2);
    nodes[2].stop().await;
    // The open connections of a stopped test node still answer pulses, unlike those of a process.
    let closed = Address::new(trine_test_kit::own_address().to_string(), None);
    nodes[..2].iter().for_each(|node| node.peers.set_address(nodes[2].id, closed.clone()));
    let items = [&b"before"[..], b"in sleep"].map(Bytes::from_static);
    for item in &items {
        let (_, group) = asleep(&nodes[..2]).await;
        assert!(group.leads());
        soon(group.propose(item.clone()).unwrap()).await.unwrap();
    }
    asleep(&nodes[..2]).await;
    nodes[2].start().await;
    introduce(&nodes);
    nodes[2].open(GROUP).await;
    assert_eq!(nodes[2].machine(GROUP).holds(2).await, items);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_the_path_under_writes_fail_none_and_cause_no_election() {
    let mut nodes = cluster(3).await;
    let leads = open_everywhere(&mut nodes, GROUP).await;
    let group = nodes[leads].group(GROUP);
    let term = group.term();
    for path in [PeerPath::Compressed, PeerPath::OtherZone].repeat(10) {
        let propose = |_| group.propose(vec![7; 10_000].into()).unwrap();
        let mut sent: Vec<_> = (0..5).map(propose).collect();
        for node in &nodes {
            node.peers.link().limit_compression(u64::MAX);
            node.peers.set_paths(nodes.iter().map(|peer| (peer.id, path)).collect());
        }
        sent.extend((0..5).map(propose));
        assert!(soon(join_all(sent)).await.iter().all(Result::is_ok));
    }
    for node in &nodes {
        node.machine(GROUP).holds(200).await;
        assert_eq!(node.group(GROUP).term(), term);
    }
    let sent = |layer| nodes[leads].peers.link().traffic().sent_bytes(layer, PeerZone::Other);
    assert!(sent(Layer::Socket) < sent(Layer::Plain) * 9 / 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn sleeping_replicas_give_no_vote() {
    let mut nodes = cluster(3).await;
    open_everywhere(&mut nodes, GROUP).await;
    asleep(&nodes).await;
    for node in &nodes {
        let (cluster, replica) = ("test".to_owned(), replica(GROUP, node.id).0);
        let request = proto::VoteRequest {
            target: Some(proto::Target { version: VERSION, cluster, node: node.id.0, group: GROUP.0, replica }),
            vote: Some(proto::Vote { term: 1000, leader: 7, committed: false }),
            last_log: Some(proto::Position { term: 999, leader: 7, index: 999 }),
            leadership_transfer: false,
        };
        assert!(!soon(client(node).pre_vote(request.clone())).await.unwrap().into_inner().granted);
        assert!(!soon(client(node).vote(request)).await.unwrap().into_inner().granted);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_begin_to_share_messages_one_by_one_under_writes() {
    let warehouse = Warehouse::default();
    let mut nodes: Vec<TestNode> = (1..=3).map(|id| TestNode::new(id, &warehouse)).collect();
    for node in &mut nodes {
        node.shares_messages = false;
        node.start().await;
    }
    introduce(&nodes);
    let leads = open_everywhere(&mut nodes, GROUP).await;
    let group = nodes[leads].group(GROUP);
    // Together they are larger than the window of a trunk.
    let item = Bytes::from(vec![7; WINDOW_BYTES / 32]);
    for node in &nodes {
        let sent: Vec<_> = (0..20).map(|_| group.propose(item.clone()).unwrap()).collect();
        node.multi().share_messages();
        assert!(soon(join_all(sent)).await.iter().all(Result::is_ok));
    }
    asleep(&nodes).await;
    assert!(nodes.iter().all(|node| node.machine(GROUP).items().len() == 60));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pulse_counts_only_for_a_follower_that_has_the_senders_log() {
    let mut nodes = cluster(2).await;
    open_everywhere(&mut nodes, GROUP).await;
    let (leads, group) = asleep(&nodes).await;
    let (follower, last) = (&nodes[1 - leads], group.status().applied.unwrap());
    // The first row is right, and each other one has one wrong value.
    let column = |right: u64, wrong: usize| (0..5).map(|row| right + u64::from(row == wrong)).collect();
    let right = proto::PulseRequest {
        version: VERSION,
        cluster: "test".to_owned(),
        node: follower.id.0,
        sender: nodes[leads].id.0,
        groups: column(GROUP.0, 1),
        replicas: column(replica(GROUP, follower.id).0, 2),
        terms: column(last.term, 3),
        indexes: column(last.index, 4),
        list: 7,
    };
    let (cluster, node) = (right.cluster.clone(), right.node);
    let repeat = proto::PulseRequest { version: VERSION, cluster, node, sender: 9, list: 7, ..Default::default() };
    for (pulse, expected) in [
        (right.clone(), Ok(vec![1, 2, 3, 4])),
        (proto::PulseRequest { sender: 9, ..right.clone() }, Ok(vec![0, 1, 2, 3, 4])),
        (repeat, Ok(vec![0, 1, 2, 3, 4])),
        (proto::PulseRequest { node: 9, ..right.clone() }, Err(Code::PermissionDenied)),
        (proto::PulseRequest { terms: Vec::new(), ..right }, Err(Code::InvalidArgument)),
    ] {
        let reply = soon(client(follower).pulse(pulse)).await;
        assert_eq!(reply.map(|reply| reply.into_inner().refused).map_err(|status| status.code()), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_append_leaves_the_trunk_open_and_a_wrong_node_closes_it() {
    let mut nodes = cluster(1).await;
    open_everywhere(&mut nodes, GROUP).await;
    let open = |node| {
        let header = proto::AppendBatch { version: VERSION, cluster: "test".to_owned(), node, appends: Vec::new() };
        Trunk::open(client(&nodes[0]), header, None)
    };
    let send = |trunk: &Trunk, group| {
        let vote = Some(proto::Vote { term: 0, leader: 7, committed: true });
        let request = Some(proto::AppendRequest { vote, ..Default::default() });
        let append = proto::GroupAppend { id: 0, group, replica: replica(GROUP, NodeId(1)).0, request };
        let queued = trunk.clone().send(append);
        soon(async { queued.await.await })
    };
    let trunk = open(1);
    assert_eq!(send(&trunk, 2).await.unwrap_err().message(), "group 2 replica 101 is not here");
    let outcome = send(&trunk, GROUP.0).await.unwrap().outcome;
    assert!(matches!(outcome, Some(proto::append_reply::Outcome::HigherVote(_))), "{outcome:?}");
    let trunk = open(2);
    for _ in 0..2 {
        assert_eq!(send(&trunk, GROUP.0).await.unwrap_err().code(), Code::PermissionDenied);
    }
}
