//! The faults of a run. Each one lasts until the stage is healed.
use std::time::Duration;

use super::stage::{NODES, Stage};
use crate::virtual_time::Quality;

const JUMP_MS: i64 = 400 * 86_400_000;

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// Only clients reach the leader.
    IsolateLeader,
    /// The leader sends, and receives nothing.
    DeafLeader,
    /// The leader and one other node do not reach each other.
    CutOneLink,
    /// The network splits into two halves.
    Halves,
    /// All links are slow, lose packets and reset connections.
    BadNetwork,
    PauseLeader,
    KillLeader,
    /// The leader stops as for an upgrade.
    StopLeader,
    /// All nodes end at once, with writes that are not synced.
    KillAll,
    /// The leader's clock jumps beyond every retention and cancel window.
    ClockAhead,
    ClockBehind,
    /// All clocks jump ahead, as with a bad time server.
    AllClocksAhead,
}

impl Fault {
    pub(super) const ALL: [Self; 9] = [
        Self::IsolateLeader,
        Self::DeafLeader,
        Self::CutOneLink,
        Self::Halves,
        Self::BadNetwork,
        Self::PauseLeader,
        Self::KillLeader,
        Self::StopLeader,
        Self::KillAll,
    ];
    /// These matter only to features that go by the time.
    pub(super) const CLOCKS: [Self; 3] = [Self::ClockAhead, Self::ClockBehind, Self::AllClocksAhead];

    /// Begins the fault. `leader` leads some group, and `other` is another node.
    pub(super) async fn inject(self, stage: &Stage, leader: usize, other: usize) {
        let half = |node| node == leader || node == other;
        match self {
            Self::IsolateLeader => cut(stage, |from, to| from == leader || to == leader),
            Self::DeafLeader => cut(stage, |_, to| to == leader),
            Self::CutOneLink => cut(stage, |from, to| half(from) && half(to)),
            Self::Halves => cut(stage, |from, to| half(from) != half(to)),
            Self::BadNetwork => stage.network.set_quality(Quality { delay_ms_max: 120, loss: 0.1, resets: 0.02 }),
            Self::PauseLeader => stage.node(leader).unwrap().set_paused(true),
            Self::ClockAhead => stage.node(leader).unwrap().set_clock_error_ms(JUMP_MS),
            Self::ClockBehind => stage.node(leader).unwrap().set_clock_error_ms(-JUMP_MS),
            Self::AllClocksAhead => (0..NODES).for_each(|node| stage.node(node).unwrap().set_clock_error_ms(JUMP_MS)),
            Self::KillLeader => stage.kill(leader),
            Self::StopLeader => {
                let stop = |node: trine_actors::Cluster| async move {
                    node.leave().await;
                    node.stop().await;
                    Ok(())
                };
                stage.until("the node stops", async || stage.ask(leader, stop).await).await;
                stage.kill(leader);
            }
            Self::KillAll => {
                (0..NODES).for_each(|node| stage.node(node).unwrap().set_disk_stalled(node != other));
                tokio::time::sleep(Duration::from_millis(300)).await;
                (0..NODES).for_each(|node| stage.kill(node));
            }
        }
    }
}

fn cut(stage: &Stage, is_cut: impl Fn(usize, usize) -> bool) {
    let ip = |node: usize| stage.configs[node].rpc_listen.ip();
    for from in 0..NODES {
        (0..NODES).filter(|to| from != *to && is_cut(from, *to)).for_each(|to| stage.network.cut(ip(from), ip(to)));
    }
}
