//! Keeps a query listed and charged until the last byte of its answer, and cuts the answer if the query must end.
//!
//! hyper does not poll the body of a client that reads nothing. So a task watches each answer, and takes the body away.
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::response::Response;
use bytes::Bytes;
use http::header::CONTENT_LENGTH;
use http_body::{Frame, SizeHint};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use trine_query::memory::{Charge, Exceeded};

use crate::error::ApiError;
use crate::request::connection::{Busy, Connection};
use crate::state::running::Listed;

/// A client that takes nothing for this time yields to every query that needs its memory.
const STALLED_AFTER: Duration = Duration::from_secs(30);
/// Time between two looks at a client.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Time in which a stream may end with an error in its own protocol.
const LAST_WORDS: Duration = Duration::from_millis(250);
/// Most bytes that hyper gets at a time. Each piece that it asks for shows that the client reads.
const PIECE_BYTES: usize = 512 << 10;
const HTTP2_PIECE_BYTES: usize = 64 << 10;
/// Answers up to this size need no charge, so that a tenant over its share still sees its rules and limits.
const SMALL_BYTES: u64 = 64 << 10;
/// Charge for the buffers of compression, hyper, TLS and the socket while a client is slow.
const BUFFERS_BYTES: u64 = 1 << 20;

/// Returns the answer with a watched body. Charges a body of known length if the handler has not done so.
pub(crate) fn send(listed: Listed, connection: Option<Connection>, response: Response) -> Result<Response, ApiError> {
    if response.body().is_end_stream() {
        return Ok(response);
    }
    // The client can still get a refusal in place of a cut.
    listed.memory().check_yield().map_err(trine_query::Error::from)?;
    let (parts, body) = response.into_parts();
    let length = body.size_hint().exact().or_else(|| parts.headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok());
    let mut held = listed.memory().open();
    let uncharged = length.unwrap_or(0).saturating_sub(listed.memory().held_bytes());
    if uncharged > SMALL_BYTES {
        held.add(uncharged).map_err(trine_query::Error::from)?;
    }
    let ended = listed.ended();
    let open = Open {
        body,
        rest: Bytes::new(),
        _held: held,
        buffers: None,
        listed,
        waits: Waits::ForClient(Instant::now()),
        is_stalled: false,
        _busy: connection.as_ref().map(|connection| connection.activity().busy()),
    };
    let (alive, gone) = oneshot::channel();
    let transfer = Arc::new(Transfer { state: Mutex::new(Ok(open)), connection, length, _alive: alive });
    let watched = Arc::downgrade(&transfer);
    tokio::spawn(async move {
        tokio::select! {
            biased;
            _ = gone => {}
            _ = watch(watched, ended) => {}
        }
    });
    Ok(Response::from_parts(parts, Body::new(Sending(transfer))))
}

/// Returns `None` if the transfer has ended by itself.
async fn watch(transfer: Weak<Transfer>, ended: impl Future<Output = ApiError>) -> Option<()> {
    // `ended` holds the place of the query, so it must not outlive the cut.
    let reason = tokio::select! {
        reason = ended => reason,
        reason = look_until_refused(&transfer) => reason?,
    };
    if transfer.upgrade()?.is_live_stream() {
        // Both sleeps are deadlines: the end of the transfer cancels this task.
        sleep(LAST_WORDS).await;
    }
    transfer.upgrade()?.cut(reason);
    // A stream over HTTP/2 is reset once its client reads on. Otherwise only the end of the connection frees its buffers.
    sleep(STALLED_AFTER).await;
    transfer.upgrade()?.connection.as_ref()?.activity().break_off();
    Some(())
}

async fn look_until_refused(transfer: &Weak<Transfer>) -> Option<ApiError> {
    loop {
        sleep(LOOK_AGAIN).await;
        if let Err(reason) = transfer.upgrade()?.look() {
            return Some(reason);
        }
    }
}

/// One answer on its way.
struct Transfer {
    /// The error is the reason of a cut.
    state: Mutex<Result<Open, ApiError>>,
    connection: Option<Connection>,
    length: Option<u64>,
    /// Dropping it ends the watching task.
    _alive: oneshot::Sender<()>,
}

/// All that a cut frees.
struct Open {
    body: Body,
    /// The part of the body's last frame that hyper has not got yet.
    rest: Bytes,
    _held: Charge,
    buffers: Option<Charge>,
    listed: Listed,
    waits: Waits,
    is_stalled: bool,
    _busy: Option<Busy>,
}

enum Waits {
    ForClient(Instant),
    ForBody(Waker),
}

impl Open {
    fn unread_time(&self) -> Duration {
        match &self.waits {
            Waits::ForClient(since) => since.elapsed(),
            Waits::ForBody(_) => Duration::ZERO,
        }
    }

    fn set_stalled(&mut self, is_stalled: bool, connection: Option<&Connection>) {
        if self.is_stalled != is_stalled {
            self.is_stalled = is_stalled;
            self.listed.set_stalled(is_stalled);
            self._busy = if is_stalled { None } else { connection.map(|connection| connection.activity().busy()) };
        }
    }

    fn poll_piece(
        &mut self,
        cx: &mut Context<'_>,
        bytes_max: usize,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.rest.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(Ok(frame)) if frame.is_data() => self.rest = frame.into_data().unwrap_or_default(),
                other => return Poll::Ready(other),
            }
        }
        let piece =
            if self.rest.len() > bytes_max { self.rest.split_to(bytes_max) } else { std::mem::take(&mut self.rest) };
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }
}

impl Transfer {
    fn lock(&self) -> MutexGuard<'_, Result<Open, ApiError>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_live_stream(&self) -> bool {
        self.length.is_none() && self.lock().as_ref().is_ok_and(|open| open.unread_time() < LAST_WORDS)
    }

    /// Charges the buffers of a slow client, and marks a stalled one. Fails if the buffers of a stalled one find no room.
    fn look(&self) -> Result<(), ApiError> {
        let mut state = self.lock();
        let Ok(open) = &mut *state else { return Ok(()) };
        let is_stalled = open.unread_time() >= STALLED_AFTER;
        if open.unread_time() >= LOOK_AGAIN && open.buffers.is_none() && !open.is_stalled {
            match open.listed.memory().charge(self.length.unwrap_or(u64::MAX).clamp(SMALL_BYTES, BUFFERS_BYTES)) {
                Err(full @ Exceeded::Node { .. }) if is_stalled => return Err(trine_query::Error::from(full).into()),
                charged => open.buffers = charged.ok(),
            }
        }
        open.set_stalled(is_stalled, self.connection.as_ref());
        Ok(())
    }

    fn cut(&self, reason: ApiError) {
        tracing::debug!(%reason, "answer is cut");
        self.break_http1();
        let before = std::mem::replace(&mut *self.lock(), Err(reason));
        if let Ok(Open { waits: Waits::ForBody(task), .. }) = &before {
            task.wake_by_ref();
        }
    }

    /// HTTP/1 cannot end an answer without its connection.
    fn break_http1(&self) {
        if let Some(connection) = self.connection.as_ref().filter(|connection| !connection.is_http2()) {
            connection.activity().break_off();
        }
    }
}

/// Bytes that keep their transfer open until hyper has written them.
struct Piece {
    bytes: Bytes,
    _transfer: Arc<Transfer>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The body that hyper sees.
struct Sending(Arc<Transfer>);

impl HttpBody for Sending {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let transfer = &self.0;
        let is_http2 = transfer.connection.as_ref().is_some_and(Connection::is_http2);
        let mut state = transfer.lock();
        let open = match &mut *state {
            Ok(open) => open,
            Err(reason) => return Poll::Ready(Some(Err(axum::Error::new(reason.clone())))),
        };
        open.set_stalled(false, transfer.connection.as_ref());
        let Poll::Ready(frame) = open.poll_piece(cx, if is_http2 { HTTP2_PIECE_BYTES } else { PIECE_BYTES }) else {
            open.waits = Waits::ForBody(cx.waker().clone());
            return Poll::Pending;
        };
        open.waits = Waits::ForClient(Instant::now());
        if matches!(frame, Some(Err(_))) {
            transfer.break_http1();
        }
        let lend = |bytes: Bytes| {
            // A connection over HTTP/2 outlives a cut. A slice in its queue would keep the whole answer in memory.
            let bytes = if is_http2 { Bytes::copy_from_slice(&bytes) } else { bytes };
            Bytes::from_owner(Piece { bytes, _transfer: transfer.clone() })
        };
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(lend))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.lock().as_ref().is_ok_and(|open| open.rest.is_empty() && open.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let state = self.0.lock();
        let left = state.as_ref().ok().and_then(|open| Some(open.body.size_hint().exact()? + open.rest.len() as u64));
        left.map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
