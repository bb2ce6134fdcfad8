//! The time up to which the samples of all shards are complete, as far as the nodes can know.
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;

use super::Forwarder;
use super::position::STRETCH_MS_MAX;
use super::receiver::Receiver;
use crate::host::clock::unix_ms;
use crate::ingest::late::JobAge;
use crate::rpc::proto::{ProgressReply, ProgressRequest, TimeOf};

/// Answers serve all shards for so long.
const FRESH_FOR: Duration = Duration::from_millis(500);
/// Longest wait for a node that does not answer, for a shard without a majority, or for a scrape.
const WAIT_MS_MAX: i64 = 30 * 60_000;
/// A shard may be so far ahead of the slowest one. Receivers refuse samples that are an hour older than their newest one.
const LEAD_MS_MAX: i64 = 15 * 60_000;
/// A position that is further in the future was written with a wrong clock.
const AHEAD_MS_MAX: i64 = 5 * 60_000;
/// Longest sleep, so that a new delay soon applies.
const SLEEP_MAX: Duration = Duration::from_secs(5);

pub(super) struct Horizon {
    answered: Instant,
    complete_ms: i64,
    /// Position of the slowest shard of each node, with the id of the receiver.
    sent: Vec<TimeOf>,
    ages: Vec<JobAge>,
}

/// The next step from a closed position.
pub(super) enum Step {
    /// A stretch up to this Unix ms is complete.
    Open(i64),
    /// The position must go back to this Unix ms.
    GoBack(i64),
    Wait(Duration),
}

impl Forwarder {
    /// All shards end their stretches at the same times, and share one horizon.
    pub(super) async fn next_step(&self, receiver: &Receiver, sent_ms: i64) -> Step {
        let delay_ms = self.delay_ms();
        // Most of the work is for each series, and not for each sample. So short stretches are expensive.
        let deadline_ms = receiver.config.queue_config.batch_send_deadline.0 as i64;
        let step_ms = deadline_ms.max(delay_ms / 2).min(STRETCH_MS_MAX / 2);
        let floor = |time_ms: i64| time_ms - time_ms.rem_euclid(step_ms);
        let now_ms = self.now_ms();
        if let Some(now_ms) = now_ms.filter(|now_ms| sent_ms > now_ms + AHEAD_MS_MAX)
            && self.context.clocks.jump_ms() == 0
        {
            warn!(
                url = receiver.config.shown_url(),
                "remote_write goes back to the present, because a clock was ahead"
            );
            self.late().forget();
            return Step::GoBack(now_ms - delay_ms);
        }
        let early_ms = now_ms.map_or(0, |now_ms| floor(sent_ms) + step_ms + delay_ms - now_ms).max(0);
        if early_ms == 0
            && let Some(horizon_ms) = self.horizon_ms(receiver.id).await
        {
            let open_ms = floor(horizon_ms.clamp(sent_ms, sent_ms + STRETCH_MS_MAX));
            if open_ms > sent_ms {
                return Step::Open(open_ms);
            }
        }
        Step::Wait(Duration::from_millis(early_ms as u64).clamp(FRESH_FOR, SLEEP_MAX))
    }

    /// The jobs with old samples on all nodes, as of the last horizon. Earlier releases cannot read their positions.
    pub(super) async fn ages(&self) -> Vec<JobAge> {
        match &*self.horizon.lock().await {
            Some(horizon) if self.has_fourth_level() => horizon.ages.clone(),
            _ => Vec::new(),
        }
    }

    /// The part of this node, for itself and for the others.
    pub(crate) fn progress(&self) -> ProgressReply {
        let configured = self.configured.load();
        let sent =
            configured.receivers.iter().filter_map(|receiver| Some((receiver.id, receiver.state().slowest_ms()?)));
        let time_of = |(id, time_ms)| TimeOf { id, time_ms };
        ProgressReply {
            unstored_ms: self.scraper.unstored().oldest_ms().into_iter().chain(self.ruler.unstored.oldest_ms()).min(),
            evaluated: self.ruler.evaluated().into_iter().map(time_of).collect(),
            sent: sent.map(time_of).collect(),
            ages: self.late().ages.jobs(unix_ms() as i64).into_iter().map(time_of).collect(),
            failures: self.failures(),
        }
    }

    /// The newest time that may go to a receiver now.
    async fn horizon_ms(&self, receiver: u64) -> Option<i64> {
        let mut kept = self.horizon.lock().await;
        if kept.as_ref().is_none_or(|kept| kept.answered.elapsed() >= FRESH_FOR) {
            *kept = self.ask_all().await;
        }
        let Horizon { complete_ms, sent, .. } = kept.as_ref()?;
        let sent = sent.iter().filter(|sent| sent.id == receiver);
        Some(sent.map(|sent| sent.time_ms.saturating_add(LEAD_MS_MAX)).fold(*complete_ms, i64::min))
    }

    /// The time of the cluster. One clock that is ahead would make all samples late.
    pub(super) fn now_ms(&self) -> Option<i64> {
        let (clocks, nodes_count) = (&self.context.clocks, self.context.meta().nodes_in_use());
        // Forwarding deletes nothing, so it goes on after a long stop without a confirmation.
        // At other times the wall clocks are unfit: after a correction of all, a node remembers the others' wrong ones.
        let is_unproven = clocks.jump_ms() > 0 && !clocks.is_disproved();
        let now_ms = if is_unproven { clocks.wall_ms(nodes_count) } else { clocks.median_ms(nodes_count) };
        now_ms.map(|now_ms| now_ms as i64)
    }

    async fn ask_all(&self) -> Option<Horizon> {
        let now_ms = self.now_ms()?;
        let due_ms = now_ms - self.delay_ms();
        let meta = self.context.meta();
        let mut others = self.context.live();
        others.retain(|node, peer| peer.ready && *node != self.context.node_id() && meta.nodes.contains_key(node));
        let answers = self.context.ask_each(others.into_keys().collect(), &ProgressRequest::default()).await;
        // After an outage, clients get one delay to send what they have kept.
        let must_wait = answers.iter().any(|(_, answer)| answer.is_err())
            || self.ruler.had_outage_since(unix_ms() as i64 - self.delay_ms());
        let answers: Vec<ProgressReply> =
            answers.into_iter().filter_map(|(_, answer)| answer.ok()).chain([self.progress()]).collect();

        // Two nodes may name a group while it moves.
        let evaluated = highest(answers.iter().flat_map(|answer| &answer.evaluated));
        let unstored = answers.iter().filter_map(|answer| answer.unstored_ms).chain(must_wait.then_some(0));
        let coming = unstored
            .map(|time_ms| time_ms.max(due_ms - WAIT_MS_MAX))
            .chain(self.ruler.next_result_ms(&evaluated, now_ms));
        let complete_ms = coming.map(|time_ms| time_ms.saturating_sub(1)).fold(due_ms, i64::min);
        Some(Horizon {
            answered: Instant::now(),
            complete_ms,
            ages: highest(answers.iter().flat_map(|answer| &answer.ages)).into_iter().collect(),
            sent: answers.into_iter().flat_map(|answer| answer.sent).collect(),
        })
    }
}

fn highest<'a>(times: impl Iterator<Item = &'a TimeOf>) -> BTreeMap<u64, i64> {
    let mut by_id: BTreeMap<u64, i64> = BTreeMap::new();
    for time in times {
        let known_ms = by_id.entry(time.id).or_default();
        *known_ms = time.time_ms.max(*known_ms);
    }
    by_id
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::rpc::proto::EntryFailure;

    #[test]
    fn the_ages_and_failures_of_a_reply_keep_their_bytes() {
        let reply = ProgressReply {
            ages: vec![TimeOf { id: 1, time_ms: 2 }],
            failures: vec![EntryFailure { id: 3, text: "a".to_owned() }],
            ..ProgressReply::default()
        };
        let ages = b"\x22\x0b\x09\x01\0\0\0\0\0\0\0\x10\x02";
        let failures = b"\x2a\x0c\x09\x03\0\0\0\0\0\0\0\x12\x01a";
        assert_eq!(reply.encode_to_vec(), [&ages[..], &failures[..]].concat());
    }
}
