//! The pieces of one request that are still to be sent.
use std::io;

use bytes::Bytes;

use super::backlog::QueueKey;
use super::{split, streams};

/// The parts of a request that are still to be sent, and all that its tries have learnt.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The next one is last.
    pieces: Vec<Piece>,
    is_divided: bool,
    /// Whether the request comes from the parking.
    pub(super) is_parked: bool,
    pub(super) searches: u32,
    /// Largest message that the receiver's burst may take.
    pub(super) bytes_max: Option<usize>,
    /// Whether the last try of the next piece was over a rate.
    was_too_fast: bool,
    /// Whether a piece was stored since the last pause.
    pub(super) has_advanced: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Piece {
    pub(super) body: Bytes,
    pub(super) items: u64,
    /// Keys of the streams. They are missing in most large requests, for which they would cost a decompression.
    pub(super) streams: Vec<u64>,
}

impl Progress {
    pub(super) fn parked() -> Self {
        Self { is_parked: true, ..Self::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.pieces.iter().map(|piece| piece.body.len()).sum()
    }

    /// Whether the request on disk no longer tells what is left.
    pub(super) fn is_divided(&self) -> bool {
        self.is_divided
    }

    /// Starts with the whole request.
    pub(super) fn begin(&mut self, request: Option<Piece>) {
        self.pieces = request.into_iter().collect();
    }

    pub(super) fn next_piece(&self) -> Option<Piece> {
        self.pieces.last().cloned()
    }

    /// Puts pieces, in their order, in the place of the next one.
    pub(super) fn replace_next(&mut self, rest: Vec<Piece>) {
        self.pieces.pop();
        self.pieces.extend(rest.into_iter().rev());
        (self.is_divided, self.was_too_fast) = (true, false);
    }

    /// Notes that the next piece is over a rate. Returns whether it was so before its last pause, too.
    pub(super) fn note_too_fast(&mut self) -> bool {
        self.is_divided = true;
        std::mem::replace(&mut self.was_too_fast, true)
    }

    /// Whether a piece was stored since the last call.
    pub(super) fn take_advance(&mut self) -> bool {
        std::mem::take(&mut self.has_advanced)
    }
}

impl Piece {
    pub(super) fn new(queue: &QueueKey, message: &[u8], items: u64) -> io::Result<Self> {
        let mut body = Vec::new();
        queue.protocol.compress(message, &mut body)?;
        body.shrink_to_fit();
        Ok(Self { body: body.into(), items, streams: streams::keys(queue, message) })
    }

    /// The piece with a message of logs. `None` if that is empty.
    pub(super) fn from_streams(queue: &QueueKey, message: &[u8]) -> io::Result<Option<Self>> {
        (!message.is_empty())
            .then(|| Self::new(queue, message, split::parts_count(queue.protocol, message)))
            .transpose()
    }

    /// The halves of this piece, whose message is given. `None` for a single line, series, metric or span.
    pub(super) fn halves(&self, queue: &QueueKey, message: &[u8]) -> io::Result<Option<Vec<Self>>> {
        let Some([first, second]) = split::halves(queue.protocol, message) else { return Ok(None) };
        // A series or a metric holds several items. The halves share them by their numbers of such parts.
        let [first_parts, second_parts] = [&first, &second].map(|half| split::parts_count(queue.protocol, half));
        let items = self.items.saturating_mul(first_parts) / (first_parts + second_parts).max(1);
        Ok(Some(vec![Self::new(queue, &first, items)?, Self::new(queue, &second, self.items - items)?]))
    }
}
