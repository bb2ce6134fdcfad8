//! The steps of a try that a limit of the receiver asks for: streams are parked, and pieces are halved.
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Instant;

use super::{Courier, Failure, Objection};
use crate::outbox::backlog::QueueKey;
use crate::outbox::limit::{Bursts, Limit};
use crate::outbox::parking::Diverted;
use crate::outbox::progress::{Piece, Progress};
use crate::outbox::protocol::Protocol;
use crate::outbox::set_aside::Case;
use crate::outbox::{push, refusal, streams};

/// Reason of the loss of refused streams for which the parking has no room.
const STREAM_LIMIT: &str = "stream_limit";
pub(super) const RATE_LIMITED: &str = "rate_limited";

impl Courier {
    /// Whether a receiver has lately refused streams, or streams are parked.
    pub(in crate::outbox) fn is_parking(&self) -> bool {
        self.shared.lock().parked.is_active
    }

    /// Whether the user wants lines that get a 429 to be set aside.
    pub(in crate::outbox) fn drops(&self, queue: &QueueKey) -> bool {
        queue.protocol == Protocol::LokiPush && self.nodes.drops_rate_limited
    }

    /// Sets aside a message of refused streams that cannot wait.
    pub(in crate::outbox) fn set_surplus_aside(
        &self,
        queue: &QueueKey,
        message: &[u8],
        answer: &str,
    ) -> Result<(), Failure> {
        if let Some(piece) = Piece::from_streams(queue, message)? {
            let objection = Objection::Whole(if self.drops(queue) { RATE_LIMITED } else { STREAM_LIMIT });
            self.settle(Case { shared: &self.shared, queue, answer }, &piece, &objection, false)?;
        }
        Ok(())
    }

    /// The pieces that take the place of one which a known limit would refuse. `None` if it is sent as it is.
    pub(super) async fn avoid_limits(
        self: &Arc<Self>,
        queue: &QueueKey,
        piece: &Piece,
        progress: &Progress,
    ) -> Result<Option<Vec<Piece>>, Failure> {
        let may_park = !progress.is_parked && queue.protocol.has_streams() && self.is_parking();
        let bytes_max = self.bursts().bytes_max(queue, Instant::now()).min(progress.bytes_max.unwrap_or(usize::MAX));
        let is_large = queue.protocol.message_bytes(&piece.body) > bytes_max;
        if !may_park && !is_large {
            return Ok(None);
        }
        let (queue, piece) = (queue.clone(), piece.clone());
        let avoid = move |courier: &Self| {
            let message = queue.protocol.decompress(&piece.body)?;
            match if may_park { courier.parking.divert(&queue, &message)? } else { Diverted::Nothing } {
                Diverted::Nothing if is_large => Ok(piece.halves(&queue, &message)?),
                Diverted::Nothing => Ok(None),
                Diverted::Crowded => Err(Failure::Crowded),
                Diverted::Parted { rest, surplus, answer } => {
                    courier.set_surplus_aside(&queue, &surplus, &answer)?;
                    Ok(Some(Piece::from_streams(&queue, &rest)?.into_iter().collect()))
                }
            }
        };
        self.blocking(avoid).await
    }

    /// The pieces that take the place of one which a limit has refused. `None` if it is repeated after a pause.
    pub(super) async fn meet_limit(
        self: &Arc<Self>,
        queue: &QueueKey,
        piece: Piece,
        progress: &mut Progress,
        (limit, answer): (Limit, &str),
    ) -> Result<Option<Vec<Piece>>, Failure> {
        let may_park = !progress.is_parked;
        let may_halve = match limit {
            Limit::Streams { .. } | Limit::StreamRate if may_park => false,
            // A pause fills the receiver's bucket again. A piece that is still refused may be larger than all of it.
            Limit::StreamRate | Limit::RateOrBurst if progress.note_too_fast() => true,
            _ => return Ok(None),
        };
        if may_halve {
            let bytes_max = queue.protocol.message_bytes(&piece.body) / 4 * 3;
            let (own_queue, own_piece) = (queue.clone(), piece.clone());
            let halve =
                move |_: &Self| Ok(own_piece.halves(&own_queue, &own_queue.protocol.decompress(&own_piece.body)?)?);
            if let Some(halves) = self.blocking(halve).await? {
                progress.bytes_max = Some(bytes_max);
                if limit == Limit::RateOrBurst {
                    self.bursts().lower(queue, bytes_max, Instant::now());
                }
                return Ok(Some(halves));
            }
        }
        if !may_park {
            return Ok(None);
        }
        // The receiver may have stored some streams. They are sent again, because only a success proves it.
        let (queue, answer) = (queue.clone(), answer.to_owned());
        self.blocking(move |courier| Ok(courier.suspect(&queue, &piece, limit, &answer)?.then(|| vec![piece]))).await
    }

    /// Makes sure that the next try of a piece parks the streams that may be refused. Returns whether it has streams.
    fn suspect(&self, queue: &QueueKey, piece: &Piece, limit: Limit, answer: &str) -> Result<bool, Failure> {
        let message = queue.protocol.decompress(&piece.body)?;
        let keys = streams::keys(queue, &message);
        if keys.is_empty() {
            return Ok(false);
        }
        let is_named = limit == Limit::StreamRate && queue.protocol == Protocol::LokiPush;
        let named = is_named.then(|| refusal::named_stream(answer, &push::decode(&message).ok()?)).flatten();
        let (mut known, now) = (self.shared.known(), Instant::now());
        match (limit, named.and_then(|index| keys.get(index..=index))) {
            (Limit::Streams { .. }, _) if keys.iter().any(|key| !known.contains(*key, now)) => {}
            (_, named) => known.forget(named.unwrap_or(&keys)),
        }
        drop(known);
        self.parking.note_refusal(queue, answer, matches!(limit, Limit::Streams { is_counted: true, .. }))?;
        Ok(true)
    }

    fn bursts(&self) -> MutexGuard<'_, Bursts> {
        self.bursts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
