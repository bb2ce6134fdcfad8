//! The orders that the sender of an entry gives to the leader of a shard, and their replies. Each may be repeated.
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use trine_store::memory::Account;
use trine_store::model::SLOTS;
use trine_store::tsdb::Batch;

use crate::context::ask::Numbered;
use crate::error::chain;
use crate::error::wire_text::Refusal;
use crate::forward::Forwarder;
use crate::forward::position::Position;
use crate::forward::receiver::Receiver;
use crate::forward::requests::{Encoded, EncodedSeries};
use crate::forward::source::{Source, Stop};
use crate::host::level::Level;
use crate::ingest::late::JobAge;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Gather {
    receiver: u64,
    shard: u32,
    /// Time since the entry has led to this cluster. Only the sender can notice that.
    looped_ms: Option<u64>,
    order: Order,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Order {
    Look,
    /// Opens a stretch, unless one is open or the position is beyond its end.
    Open {
        open_ms: i64,
        samples_max: u64,
        ages: Vec<JobAge>,
    },
    /// An outline has no bytes, but the ranges that they would have.
    Read {
        open_ms: i64,
        piece: Piece,
        is_outline: bool,
    },
    Close {
        open_ms: i64,
    },
    /// Sets a position back that a wrong clock has put into the future.
    GoBack {
        sent_ms: i64,
    },
}

/// A batch, halved `depth` times. The bits of `path` choose the halves, from the lowest one.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Piece {
    batch: u32,
    depth: u8,
    path: u16,
}

/// A shard after an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShardState {
    pub(super) shard: u32,
    pub(super) sent_ms: i64,
    pub(super) open_ms: i64,
    pub(super) samples_max: u64,
    /// The first slot behind the shard's own, which a split changes.
    pub(super) next_slot: Option<u16>,
    /// Batches of the open stretch. A new leader has none before it gets [`Order::Open`].
    pub(super) batches: u32,
}

/// The fields of an [`Encoded`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Contents {
    bytes: Vec<u8>,
    series: Vec<EncodedSeries>,
    dropped: u64,
    custom_histograms: u64,
}

impl Numbered for Gather {
    const KIND: u32 = 11;
    const LEVEL: Level = Level::FOURTH;
    const TIMEOUT: Duration = Duration::from_secs(60);

    /// A read has no contents if its piece is too large, or if the state has changed.
    type Reply = (ShardState, Option<Contents>);
}

impl Gather {
    pub(super) fn new(receiver: &Receiver, shard: u32, order: Order) -> Self {
        let looped_ms = receiver.state().looped.map(|looped| looped.elapsed().as_millis() as u64);
        Self { receiver: receiver.id, shard, looped_ms, order }
    }

    pub(crate) async fn answer(&self, forwarder: &Arc<Forwarder>) -> Result<(ShardState, Option<Contents>), Refusal> {
        let receiver = forwarder.configured.load().receivers.iter().find(|known| known.id == self.receiver).cloned();
        let Some(receiver) = receiver else {
            return Err(Refusal::Unknown { words: "its prometheus.yml lacks this entry of remote_write".to_owned() });
        };
        receiver.state().looped = self.looped_ms.and_then(|ms| Instant::now().checked_sub(Duration::from_millis(ms)));
        let source = Source { forwarder: forwarder.clone(), receiver, shard: self.shard };
        self.order.follow(&source).await.map_err(|stop| Refusal::Unknown { words: chain(&stop) })
    }
}

impl Order {
    async fn follow(&self, source: &Source) -> Result<(ShardState, Option<Contents>), Stop> {
        let mut cursor = source.take_over().await?;
        let before = cursor.position;
        let mut contents = None;
        match self {
            Self::Open { open_ms, samples_max, ages } => {
                if !before.is_open() && before.sent_ms < *open_ms {
                    source.save(&mut cursor, before.open(*open_ms, *samples_max, ages)).await?;
                }
                let stretch = &cursor.position;
                if stretch.is_open() && batches(source, stretch).is_empty() {
                    let found = source.batches(stretch).await?;
                    source.receiver.state().batches.insert(source.shard, (stretch.range_ms(), found));
                }
            }
            Self::Read { open_ms, piece, is_outline } if *open_ms == before.open_ms => {
                if let Some(batch) = piece.find(&batches(source, &before)) {
                    let encoded = source.encode(batch, &before).await?;
                    contents = encoded.ok().map(|encoded| Contents::new(encoded, *is_outline));
                }
            }
            Self::Close { open_ms } if before.is_open() && *open_ms == before.open_ms => {
                source.save(&mut cursor, before.close()).await?;
            }
            Self::GoBack { sent_ms } if *sent_ms < before.sent_ms => {
                source.forwarder.late().forget();
                source.save(&mut cursor, Position::closed(*sent_ms)).await?;
            }
            Self::Look | Self::Read { .. } | Self::Close { .. } | Self::GoBack { .. } => {}
        }
        // The slots are read last, so the sender notices a split that came before the read.
        let next_slot = source.view()?.share().map(|share| share.slots().end).filter(|end| *end < SLOTS);
        let Position { sent_ms, open_ms, samples_max, .. } = cursor.position;
        let batches = batches(source, &cursor.position).len() as u32;
        Ok((ShardState { shard: source.shard, sent_ms, open_ms, samples_max, next_slot, batches }, contents))
    }
}

/// The batches that this node has made for a stretch. They must not change while the sender reads them.
fn batches(source: &Source, stretch: &Position) -> Vec<Batch> {
    match source.receiver.state().batches.get(&source.shard) {
        Some((range_ms, batches)) if *range_ms == stretch.range_ms() => batches.clone(),
        _ => Vec::new(),
    }
}

impl Piece {
    pub(super) fn whole(batch: u32) -> Self {
        Self { batch, depth: 0, path: 0 }
    }

    pub(super) fn halves(self) -> Option<[Self; 2]> {
        let bit = 1u16.checked_shl(self.depth.into())?;
        Some([self.path, self.path | bit].map(|path| Self { path, depth: self.depth + 1, ..self }))
    }

    fn find(self, batches: &[Batch]) -> Option<Batch> {
        let half = |batch: Batch, bit: u8| Some(batch.halves()?[usize::from(self.path.checked_shr(bit.into())? & 1)]);
        (0..self.depth).try_fold(*batches.get(self.batch as usize)?, half)
    }
}

impl ShardState {
    pub(super) fn is_open(&self) -> bool {
        self.open_ms > self.sent_ms
    }
}

impl Contents {
    fn new(Encoded { bytes, series, dropped, custom_histograms, .. }: Encoded, is_outline: bool) -> Self {
        Self { bytes: if is_outline { Vec::new() } else { bytes }, series, dropped, custom_histograms }
    }

    pub(super) fn into_encoded(self, is_outline: bool, memory: &Account) -> Result<Encoded, Stop> {
        let Self { bytes, series, dropped, custom_histograms } = self;
        if !is_outline && series.iter().any(|series| bytes.get(series.bytes.clone()).is_none()) {
            return Err(Stop::Unreadable);
        }
        let mut encoded = Encoded { bytes, series, dropped, custom_histograms, ..Encoded::new(memory.open()) };
        encoded.charge()?;
        Ok(encoded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forward::requests::Amount;
    use crate::meta::encode;

    #[test]
    fn the_orders_and_a_reply_keep_their_bytes() {
        let piece = Piece::whole(3).halves().unwrap()[1];
        for (order, bytes) in [
            (Order::Look, &[0u8][..]),
            (Order::Open { open_ms: 1, samples_max: 5, ages: vec![(6, 2)] }, &[1, 2, 5, 1, 6, 4][..]),
            (Order::Read { open_ms: 1, piece, is_outline: true }, &[2, 2, 3, 1, 1, 1][..]),
            (Order::Close { open_ms: 1 }, &[3, 2][..]),
            (Order::GoBack { sent_ms: 1 }, &[4, 2][..]),
        ] {
            let question = Gather { receiver: 7, shard: 8, looped_ms: None, order };
            assert_eq!(encode(&question), [&[1, 7, 8, 0][..], bytes].concat());
        }
        let state = ShardState { shard: 8, sent_ms: 1, open_ms: 2, samples_max: 5, next_slot: Some(9), batches: 1 };
        let amount = Amount { samples: 1, histograms: 2, exemplars: 3 };
        let series = vec![EncodedSeries { hash: 4, sent_hash: 5, bytes: 0..1, amount }];
        let contents = Contents { bytes: vec![10], series, dropped: 6, custom_histograms: 7 };
        assert_eq!(encode(&(state, Some(contents))), [1, 8, 2, 4, 5, 1, 9, 1, 1, 1, 10, 1, 4, 5, 0, 1, 1, 2, 3, 6, 7]);
    }
}
