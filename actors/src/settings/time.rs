//! Watches this node's clock: reports jumps, saves the last time, and takes back stored times that lie ahead.
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use super::TICK;
use crate::context::{COMMAND_PATIENCE, NodeContext};
use crate::meta::{Command, MetaState};

/// The note only has to tell a stop of days from a short one.
const SAVE_EVERY: Duration = Duration::from_secs(600);
/// During a jump, a crash loses the running time since the last note.
const SAVE_JUMP_EVERY: Duration = Duration::from_secs(10);
const REWIND_EVERY: Duration = Duration::from_secs(10);

/// Runs until it is aborted.
pub(super) async fn watch(context: &NodeContext) {
    let mut had_jump = false;
    let mut save_at = Instant::now();
    let mut rewind_at = Instant::now();
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let now = ticks.tick().await;
        let nodes_count = context.meta().nodes_in_use();
        context.clocks.learn_from_others(nodes_count);
        let ahead_s = context.clocks.jump_ms() / 1000;
        if had_jump != (ahead_s != 0) {
            (had_jump, save_at) = (!had_jump, now);
            report(ahead_s);
        }
        if now >= save_at {
            save_at = now + if had_jump { SAVE_JUMP_EVERY } else { SAVE_EVERY };
            if let Err(error) = context.clocks.save().await {
                warn!(%error, "the time of this node could not be saved");
            }
        }
        match context.clocks.settled_ms(nodes_count) {
            None => rewind_at = now,
            Some(now_ms) if now >= rewind_at => {
                rewind_at = now + REWIND_EVERY;
                rewind(context, now_ms).await;
            }
            Some(_) => {}
        }
    }
}

fn report(ahead_s: i64) {
    match ahead_s {
        0 => info!("the clock is corrected or confirmed, and expiry follows it again"),
        _ => warn!(
            ahead_s,
            "the clock has jumped, or the node was stopped for days, so expiry waits; correct the clock, or run \
             `trine admin expiry confirm-time`"
        ),
    }
}

async fn rewind(context: &NodeContext, now_ms: u64) {
    context.healing.rewind(now_ms);
    let leads = context.meta.get().is_some_and(|meta| meta.group.leads());
    if leads && MetaState::clone(&context.meta()).rewind_times(now_ms) {
        let command = Command::RewindTimes { now_ms };
        let is_done = matches!(tokio::time::timeout(COMMAND_PATIENCE, context.meta_propose(&command)).await, Ok(Ok(_)));
        warn!(is_done, "a wrong clock has left times of the future in the metadata, moving them to the present");
    }
}
