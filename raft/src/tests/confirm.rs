//! Read points.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::watch;

use crate::testing::{cluster, introduce, leader, leader_among, open_everywhere, soon, steady_cluster};
use crate::type_config::to_log_id;
use crate::{GroupId, NoReadPoint, Position, Readers};

const GROUP: GroupId = GroupId(1);

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_gives_read_points_and_others_do_not() {
    let mut nodes = steady_cluster(3).await;
    let leads = open_everywhere(&mut nodes, GROUP).await;
    let calls = (0..100).map(|_| nodes[leads].multi().confirm(&[GROUP, GroupId(77)]));
    for answer in soon(join_all(calls)).await {
        assert_eq!(answer[0], Ok(()));
        assert_eq!(answer[1].as_ref().unwrap_err().reason, NoReadPoint::NotOpen);
    }
    for (nth, node) in nodes.iter().enumerate().filter(|(nth, _)| *nth != leads) {
        let refused = soon(node.multi().confirm(&[GROUP])).await.remove(0).unwrap_err();
        assert_eq!(refused.reason, NoReadPoint::NotLeader, "node {nth}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn many_groups_are_asked_about_at_once() {
    let mut nodes = steady_cluster(3).await;
    let groups: Vec<GroupId> = (1..=12).map(GroupId).collect();
    let mut leads = Vec::new();
    for group in &groups {
        leads.push(open_everywhere(&mut nodes, *group).await);
    }
    for (nth, node) in nodes.iter().enumerate() {
        let answers = soon(node.multi().confirm(&groups)).await;
        for ((group, leads), answer) in groups.iter().zip(&leads).zip(answers) {
            // Leadership may have moved since; whoever it left gives no read point.
            let still = node.group(*group).status().is_leader;
            assert_eq!(answer.is_ok(), still, "{group} on node {nth}, led by {leads}: {answer:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_needs_its_leader_and_a_majority() {
    for count in [3, 5] {
        let mut nodes = steady_cluster(count).await;
        let leads = open_everywhere(&mut nodes, GROUP).await;
        nodes.swap(0, leads);
        let written = soon(nodes[0].group(GROUP).propose(Bytes::from("x")).unwrap()).await.unwrap();
        let follower = &nodes[1];
        follower.machine(GROUP).holds(1).await;
        // The network notes each commit position before a follower hears it.
        assert_eq!(nodes[0].group(GROUP).frontier().announced.load(Ordering::SeqCst), written.position.index);
        let read = async |readers| follower.multi().read_points(&[GROUP], readers).await.remove(0);
        assert_eq!(read(Readers::Leaders).await.unwrap_err().reason, NoReadPoint::NotLeader);

        // A bare majority is left. A follower gives up early, so a busy machine may need several calls.
        let majority = nodes.len() / 2 + 1;
        nodes[majority..].iter().for_each(|node| follower.peers.remove(node.id));
        let point = soon(async {
            loop {
                if let Ok(point) = read(Readers::Any).await {
                    return point;
                }
            }
        });
        assert_eq!(point.await, written.position.index);
        if count == 5 {
            follower.peers.remove(nodes[2].id);
            assert_eq!(read(Readers::Any).await.unwrap_err().reason, NoReadPoint::NoMajority);
        }
        introduce(&nodes);
        follower.peers.remove(nodes[0].id);
        assert_eq!(read(Readers::Any).await.unwrap_err().reason, NoReadPoint::NoMajority);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_apply_stalls_answers_with_what_it_has_applied() {
    let mut nodes = cluster(1).await;
    open_everywhere(&mut nodes, GROUP).await;
    let group = nodes[0].group(GROUP);
    let applied = soon(group.propose(Bytes::from("x")).unwrap()).await.unwrap().position;
    group.frontier().announce(Some(to_log_id(&Position { index: applied.index + 1, ..applied })));
    assert_eq!(soon(nodes[0].multi().read_points(&[GROUP], Readers::Leaders)).await, [Ok(applied.index)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_replica_needs_nobody() {
    let mut nodes = cluster(1).await;
    open_everywhere(&mut nodes, GROUP).await;
    assert_eq!(soon(nodes[0].multi().confirm(&[GROUP])).await, [Ok(())]);
    nodes[0].stop().await;
    nodes[0].start().await;
    nodes[0].open(GROUP).await;
    leader(&nodes, GROUP).await;
    assert_eq!(soon(nodes[0].multi().confirm(&[GROUP])).await, [Ok(())]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_leader_gives_none() {
    let mut nodes = cluster(3).await;
    let old = open_everywhere(&mut nodes, GROUP).await;
    assert_eq!(soon(nodes[old].multi().confirm(&[GROUP])).await, [Ok(())]);

    // From here on, all nodes have kept questions and answers.
    for node in &nodes {
        soon(async {
            while node.multi().read_points(&[GROUP], Readers::Any).await[0].is_err() {
                tokio::task::yield_now().await;
            }
        })
        .await;
    }

    // It hears nobody, and nobody hears it; it goes on believing that it leads.
    let others: Vec<_> = (0..3).filter(|nth| *nth != old).collect();
    for other in &others {
        nodes[*other].peers.remove(nodes[old].id);
        nodes[old].peers.remove(nodes[*other].id);
    }
    let new = leader_among(&nodes, GROUP, |nth| nth != old).await;
    soon(nodes[new].group(GROUP).propose(Bytes::from("newer")).unwrap()).await.unwrap();

    assert_eq!(soon(nodes[new].multi().confirm(&[GROUP])).await, [Ok(())]);
    let refused = soon(nodes[old].multi().confirm(&[GROUP])).await.remove(0).unwrap_err();
    assert!(matches!(refused.reason, NoReadPoint::NoMajority | NoReadPoint::NotLeader), "{refused:?}");
    assert_eq!(nodes[old].machine(GROUP).items(), Vec::<Bytes>::new());

    // Reachable again, it is told of the newer vote whether or not it has noticed.
    introduce(&nodes);
    let read = soon(nodes[old].multi().read_points(&[GROUP], Readers::Any)).await.remove(0);
    assert!(read.is_err() || nodes[old].machine(GROUP).items() == ["newer"]);
    let refused = soon(nodes[old].multi().confirm(&[GROUP])).await.remove(0);
    assert!(refused.is_err());
    assert_eq!(nodes[old].machine(GROUP).holds(1).await, ["newer"]);
}

/// Leaders change all the time; a replica that gives a read point holds all that was acknowledged or read before.
#[tokio::test(flavor = "multi_thread")]
async fn read_points_hold_what_was_acknowledged() {
    let mut nodes = cluster(3).await;
    open_everywhere(&mut nodes, GROUP).await;
    let nodes = Arc::new(nodes);
    let acknowledged = Arc::new(AtomicUsize::new(0));
    let stop = Arc::new(AtomicBool::new(false));
    let (writing, at, stopped) = (Arc::clone(&nodes), Arc::clone(&acknowledged), Arc::clone(&stop));
    let writer = tokio::spawn(async move {
        while !stopped.load(Ordering::SeqCst) {
            let leads = leader(&writing, GROUP).await;
            let Ok(proposed) = writing[leads].group(GROUP).propose(Bytes::from("x")) else { continue };
            if let Ok(done) = soon(proposed).await {
                // The list's length after this item: items whose outcome is unknown may be in it too.
                at.fetch_max(std::str::from_utf8(&done.reply).unwrap().parse().unwrap(), Ordering::SeqCst);
            }
        }
    });
    let (given, mut gives) = watch::channel([0; 3]);
    let (reading, stopped) = (Arc::clone(&nodes), Arc::clone(&stop));
    let reader = tokio::spawn(async move {
        while !stopped.load(Ordering::SeqCst) {
            for (nth, node) in reading.iter().enumerate() {
                let wanted = acknowledged.load(Ordering::SeqCst);
                if soon(node.multi().read_points(&[GROUP], Readers::Any)).await[0].is_ok() {
                    let held = node.machine(GROUP).items().len();
                    assert!(held >= wanted, "node {nth} holds {held} of {wanted}");
                    acknowledged.fetch_max(held, Ordering::SeqCst);
                    given.send_modify(|given| given[nth] += 1);
                }
            }
        }
    });
    for _ in 0..9 {
        let leads = leader(&nodes, GROUP).await;
        let before = *gives.borrow_and_update();
        soon(gives.wait_for(|given| (0..3).all(|nth| given[nth] > before[nth]))).await.unwrap();
        let left = soon(nodes[leads].multi().hand_over_leaders(Duration::from_secs(20))).await;
        assert_eq!(left, Vec::new());
    }
    stop.store(true, Ordering::SeqCst);
    soon(writer).await.unwrap();
    soon(reader).await.unwrap();
}
