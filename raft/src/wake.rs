//! Proposals to a leader that has slept. openraft takes none before a majority has answered one of its own heartbeats.
//!
//! The network answers that heartbeat itself for each follower that has just accepted a pulse, so waking needs no round trip.

use bytes::Bytes;
use futures::FutureExt;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use tokio::runtime::Handle;
use tokio::task::coop::unconstrained;
use tokio::time::timeout;

use crate::registry::Opened;
use crate::type_config::{Command, Moment, RaftMetrics, Responder, TypeConfig};

/// Further proposals get `Busy` while the leader wakes.
const HELD_BYTES_MAX: usize = 64 << 20;

/// Queues a proposal behind all earlier ones. `None` if the queue is full.
pub(crate) fn propose(
    opened: &Opened,
    runtime: &Handle,
    payload: Bytes,
    responder: Responder,
) -> Option<Result<(), Fatal<TypeConfig>>> {
    let mut held = opened.sleep.held();
    if held.proposals.is_empty() {
        if !must_wake(opened) {
            return write(opened, payload, responder);
        }
        runtime.spawn(release(opened.clone()));
    } else if held.bytes > HELD_BYTES_MAX {
        return None;
    }
    held.bytes += payload.len();
    held.proposals.push((payload, responder));
    Some(Ok(()))
}

async fn release(opened: Opened) {
    wake(&opened).await;
    // The lock stays, so that no later proposal overtakes these.
    let mut held = opened.sleep.held();
    for (payload, responder) in std::mem::take(&mut *held).proposals {
        // A failure drops the responder, and its caller then asks the group for the reason.
        drop(write(&opened, payload, responder));
    }
}

fn write(opened: &Opened, payload: Bytes, responder: Responder) -> Option<Result<(), Fatal<TypeConfig>>> {
    // One poll queues it, unless the channel is full: `unconstrained`, or a task that used up its budget would see
    // a full channel where there is none.
    unconstrained(opened.raft.client_write_ff(Command(payload), Some(responder))).now_or_never()
}

/// Returns once openraft takes proposals, or has a reason other than sleep to refuse them. Takes one lease at most, because
/// no pulse is sent after a proposal.
pub(crate) async fn wake(opened: &Opened) {
    let mut metrics = opened.raft.metrics();
    while must_wake(opened) && opened.raft.trigger().heartbeat().await.is_ok() {
        let awake =
            async { while is_stale(opened, &metrics.borrow_and_update()) && metrics.changed().await.is_ok() {} };
        if timeout(opened.config.heartbeat, awake).await.is_ok() {
            break;
        }
    }
    // Again, because the heartbeat does not show that the core has taken the proposal.
    opened.with_pulses(|_, pulses| pulses.note_proposal(Moment::now()));
}

/// Notes a proposal, and tells whether the leader's lease rests on pulses.
fn must_wake(opened: &Opened) -> bool {
    let now = Moment::now();
    opened.with_pulses(|metrics, pulses| {
        pulses.note_proposal(now);
        let must = is_stale(opened, metrics) && pulses.has_lease(metrics, now, opened.config.election_max);
        if must {
            pulses.vouch(now, opened.config.heartbeat * 3);
        }
        must
    })
}

/// Whether half of openraft's own lease is over. The other half is for the proposal's way to the core.
fn is_stale(opened: &Opened, metrics: &RaftMetrics) -> bool {
    let age = metrics.last_quorum_acked.map(|at| at.into_inner().elapsed());
    metrics.state.is_leader()
        && age.is_none_or(|age| age > opened.config.election_max / 2)
        && metrics.membership_config.membership().voter_ids().any(|voter| voter != metrics.id)
}
