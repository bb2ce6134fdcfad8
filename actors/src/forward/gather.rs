//! Sends the stretches of all shards from one node, for an entry whose relabelling may give two series the same labels.
//!
//! Such *shared* series may lie in any shards, and the receiver needs their samples in the order of time. The positions
//! stay in the shards, so this task keeps nothing that its successor would need.
mod question;

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use trine_store::model::Slot;
use trine_store::model::signal::slot_of_hash;

pub(crate) use self::question::Gather;
use self::question::{Order, Piece, ShardState};
use super::encode;
use super::horizon::Step;
use super::receiver::{SHARDS_AT_ONCE, Stretch};
use super::requests::Encoded;
use super::source::{Source, Stop};
use crate::context::ask::Numbered;
use crate::jobs::Next;

/// Time for an election. The stretch is repeated if a shard takes longer.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);
/// Time limit of a question that reads no samples. A register's change takes at most 8 s.
const ORDER_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Memory of a shared series in two hash sets, which may be half empty.
const SHARED_SERIES_BYTES: u64 = 40;

/// The open stretch of all shards. `own` is the shard whose leader sends.
struct Gathering<'a> {
    own: &'a Source,
    stretch: Stretch,
    /// The first piece of each batch, with the state of its shard.
    batches: Vec<(ShardState, Piece)>,
}

/// Shared series that fit in memory together, and the batches that have them.
#[derive(Default)]
struct Round {
    hashes: HashSet<u64>,
    batches: BTreeSet<usize>,
}

/// A series in the outline of a stretch.
#[derive(Clone, Copy)]
struct Listed {
    sent_hash: u64,
    bytes: u32,
    batch: u32,
}

/// Sends one stretch, if one is complete. `known_ms` is the position after this task's last stretch.
pub(super) async fn forward(own: &Source, known_ms: &mut Option<i64>) -> Result<Next, Stop> {
    if let Some(sent_ms) = known_ms.take()
        && let Step::Wait(pause) = own.forwarder.next_step(&own.receiver, sent_ms).await
    {
        *known_ms = Some(sent_ms);
        return Ok(Next::After(pause));
    }
    let shards: Vec<u32> = own.forwarder.context.meta().shards.keys().copied().collect();
    let before = ask_all(own, &shards, &Order::Look).await?;
    let Some(sent_ms) = before.iter().map(|state| state.sent_ms).min() else { return Ok(Next::OnChange) };
    // The last sender may have delivered any part of a stretch that it left open.
    let left_open = before.iter().filter(|state| state.is_open()).min_by_key(|state| state.open_ms);
    let (end_ms, samples_max) = match left_open {
        Some(state) => (state.open_ms, state.samples_max),
        None => match own.forwarder.next_step(&own.receiver, sent_ms).await {
            Step::Open(open_ms) => (open_ms, own.receiver.config.queue_config.max_samples_per_send),
            Step::GoBack(sent_ms) => {
                ask_all(own, &shards, &Order::GoBack { sent_ms }).await?;
                return Ok(Next::Now);
            }
            Step::Wait(pause) => {
                *known_ms = Some(sent_ms);
                return Ok(Next::After(pause));
            }
        },
    };
    let ages = own.forwarder.ages().await;
    let mut opened = ask_all(own, &shards, &Order::Open { open_ms: end_ms, samples_max, ages }).await?;
    // A half of a split that is missing here might have a part of a shared series.
    let knows_splits = |state: &ShardState| {
        let next = state.next_slot.map(|slot| own.forwarder.context.shard_of(Slot(slot)));
        next.is_none_or(|next| next != state.shard && shards.contains(&next))
    };
    if let Some(state) = opened.iter().find(|state| !knows_splits(state)) {
        return Err(Stop::Changed { shard: state.shard });
    }
    opened.retain(ShardState::is_open);
    let mut batches = Vec::new();
    for state in &opened {
        batches.extend((0..state.batches).map(|batch| (*state, Piece::whole(batch))));
    }
    let stretch = Stretch { end_ms, samples_max, is_repeat: left_open.is_some() };
    Gathering { own, stretch, batches }.send().await?;
    let closings: Vec<_> = opened.iter().map(|state| close(own, *state)).collect();
    try_join_all(closings).await?;
    *known_ms = Some(end_ms);
    Ok(Next::Now)
}

impl Gathering<'_> {
    async fn send(&self) -> Result<(), Stop> {
        if self.own.receiver.is_skipped() {
            return Ok(());
        }
        let rounds = self.plan().await?;
        let mut held = self.own.forwarder.context.budget.queries.account().open();
        held.set(rounds.iter().map(|round| round.hashes.len() as u64 * SHARED_SERIES_BYTES).sum())?;
        let shared: HashSet<u64> = rounds.iter().flat_map(|round| &round.hashes).copied().collect();
        let mut rounds = rounds.into_iter();
        // The first round also sends all other series, so a stretch without many shared ones is read only once more.
        let first = Round { batches: (0..self.batches.len()).collect(), ..rounds.next().unwrap_or_default() };
        self.send_round(&first, Some(&shared)).await?;
        for round in rounds {
            self.send_round(&round, None).await?;
        }
        Ok(())
    }

    /// Finds the shared series by the hashes of all series, and divides them into rounds.
    async fn plan(&self) -> Result<Vec<Round>, Stop> {
        let mut held = self.own.forwarder.context.budget.queries.account().open();
        let outlines: Vec<_> = (0..self.batches.len()).map(|batch| self.outline(batch)).collect();
        let mut outlines = stream::iter(outlines).buffer_unordered(SHARDS_AT_ONCE);
        let mut all: Vec<Listed> = Vec::new();
        while let Some(outline) = outlines.try_next().await? {
            all.extend(outline);
            held.set((all.capacity() * size_of::<Listed>()) as u64)?;
        }
        let bytes_max = self.own.batch_bytes_max();
        Ok(spawn_blocking(move || rounds(all, bytes_max)).await?)
    }

    async fn outline(&self, batch: usize) -> Result<Vec<Listed>, Stop> {
        let (state, piece) = self.batches[batch];
        let mut left = vec![piece];
        let mut listed = Vec::new();
        while let Some(encoded) = self.read(state, &mut left, true).await? {
            listed.extend(encoded.series.iter().map(|series| Listed {
                sent_hash: series.sent_hash,
                bytes: series.bytes.len() as u32,
                batch: batch as u32,
            }));
        }
        Ok(listed)
    }

    /// Sends the shared series of a round. With the hashes of all `shared` series, it sends the others, too.
    async fn send_round(&self, round: &Round, shared: Option<&HashSet<u64>>) -> Result<(), Stop> {
        let reads: Vec<_> = round.batches.iter().map(|batch| self.send_batch(*batch, round, shared)).collect();
        let mut reads = stream::iter(reads).buffer_unordered(SHARDS_AT_ONCE);
        let mut parts = Vec::new();
        while let Some(found) = reads.try_next().await? {
            parts.extend(found);
        }
        let memory = self.own.forwarder.context.budget.queries.account();
        let merged = spawn_blocking(move || encode::merged(&parts, &memory)).await??;
        Ok(self.own.receiver.deliver(merged, self.stretch).await?)
    }

    /// Returns the batch's parts of the round's series.
    async fn send_batch(
        &self,
        batch: usize,
        round: &Round,
        shared: Option<&HashSet<u64>>,
    ) -> Result<Vec<Encoded>, Stop> {
        let (state, piece) = self.batches[batch];
        let mut left = vec![piece];
        let mut parts = Vec::new();
        while !self.own.receiver.is_skipped()
            && let Some(mut encoded) = self.read(state, &mut left, false).await?
        {
            parts.push(encoded.copy_of(&round.hashes)?);
            if let Some(shared) = shared {
                encoded.series.retain(|series| !shared.contains(&series.sent_hash));
                self.own.receiver.deliver(encoded, self.stretch).await?;
            }
        }
        Ok(parts)
    }

    /// Reads the next of the pieces that are `left` of a batch, and halves those that are too large.
    async fn read(&self, state: ShardState, left: &mut Vec<Piece>, is_outline: bool) -> Result<Option<Encoded>, Stop> {
        while let Some(piece) = left.pop() {
            let order = Order::Read { open_ms: state.open_ms, piece, is_outline };
            let (now, contents) = ask(self.own, state.shard, order).await?;
            if now != state {
                return Err(Stop::Changed { shard: state.shard });
            }
            match contents {
                Some(contents) => {
                    let memory = self.own.forwarder.context.budget.queries.account();
                    return contents.into_encoded(is_outline, &memory).map(Some);
                }
                None => left.extend(piece.halves().ok_or(Stop::Unreadable)?),
            }
        }
        Ok(None)
    }
}

/// Groups the series that occur twice into rounds of about `bytes_max`. A round has whole slots, as units need.
fn rounds(mut all: Vec<Listed>, bytes_max: u64) -> Vec<Round> {
    all.sort_unstable_by_key(|series| series.sent_hash);
    let mut rounds: Vec<Round> = Vec::new();
    let mut bytes = 0;
    let mut last_slot = None;
    for members in all.chunk_by(|a, b| a.sent_hash == b.sent_hash).filter(|members| members.len() > 1) {
        let slot = Some(slot_of_hash(members[0].sent_hash));
        let mut round = rounds.pop_if(|_| bytes < bytes_max || slot == last_slot).unwrap_or_default();
        if round.hashes.is_empty() {
            bytes = 0;
        }
        round.hashes.insert(members[0].sent_hash);
        round.batches.extend(members.iter().map(|series| series.batch as usize));
        bytes += members.iter().map(|series| u64::from(series.bytes)).sum::<u64>();
        last_slot = slot;
        rounds.push(round);
    }
    rounds
}

async fn close(own: &Source, state: ShardState) -> Result<(), Stop> {
    ask(own, state.shard, Order::Close { open_ms: state.open_ms }).await.map(drop)
}

async fn ask_all(own: &Source, shards: &[u32], order: &Order) -> Result<Vec<ShardState>, Stop> {
    let asks: Vec<_> = shards.iter().map(|shard| ask(own, *shard, order.clone())).collect();
    Ok(try_join_all(asks).await?.into_iter().map(|(state, _)| state).collect())
}

/// Asks the leader of a shard, through an election.
async fn ask(own: &Source, shard: u32, order: Order) -> Result<<Gather as Numbered>::Reply, Stop> {
    let context = &own.forwarder.context;
    let timeout = if matches!(order, Order::Read { .. }) { Gather::TIMEOUT } else { ORDER_TIMEOUT };
    let question = Gather::new(&own.receiver, shard, order);
    let began = Instant::now();
    let mut source = None;
    let mut attempt = 0;
    while began.elapsed() < LEADER_TIMEOUT {
        attempt += 1;
        if let Some(node) = context.leader_of(shard, attempt) {
            match context.ask_within(node, &question, timeout).await {
                Ok(reply) => return Ok(reply),
                Err(error) => source = Some(error),
            }
        }
        context.leaders.set(shard, None);
        sleep(RETRY_PAUSE).await;
    }
    Err(Stop::Unreachable { shard, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_have_the_series_that_occur_twice_in_whole_slots() {
        let slot = 1 << 52;
        let listed = [(1, 0), (2, 0), (2, 1), (3, 2), (3, 2), (slot, 3), (slot + 1, 4), (slot + 1, 5)];
        let all = listed.map(|(sent_hash, batch)| Listed { sent_hash, bytes: 10, batch });
        let found = |bytes_max| {
            let shown = |round: Round| (BTreeSet::from_iter(round.hashes), Vec::from_iter(round.batches));
            Vec::from_iter(rounds(all.to_vec(), bytes_max).into_iter().map(shown))
        };
        assert_eq!(found(15), [(BTreeSet::from([2, 3]), vec![0, 1, 2]), (BTreeSet::from([slot + 1]), vec![4, 5])]);
        assert_eq!(found(100), [(BTreeSet::from([2, 3, slot + 1]), vec![0, 1, 2, 4, 5])]);
    }
}
