//! The place of an HTTP/1 connection within its requests: bytes are a request line, more headers, or a body.
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http::{Request, StatusCode, Version};
use http_body::{Frame, SizeHint};

/// Meaning of the next byte that the client sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Phase {
    /// It begins a request.
    Line,
    /// It belongs to the headers.
    Headers,
    /// It belongs to a body.
    Body,
    /// The connection is one over HTTP/2.
    Http2,
}

/// Shared by the stream that reads and the service that gets the requests.
#[derive(Clone, Debug)]
pub(crate) struct Progress(Arc<AtomicU8>);

impl Default for Progress {
    fn default() -> Self {
        Self(Arc::new(AtomicU8::new(Phase::Line as u8)))
    }
}

impl Progress {
    pub(super) fn get(&self) -> Phase {
        match self.0.load(Ordering::Acquire) {
            phase if phase == Phase::Line as u8 => Phase::Line,
            phase if phase == Phase::Headers as u8 => Phase::Headers,
            phase if phase == Phase::Body as u8 => Phase::Body,
            _ => Phase::Http2,
        }
    }

    pub(super) fn set(&self, phase: Phase) {
        self.0.store(phase as u8, Ordering::Release);
    }

    pub(crate) fn is_http2(&self) -> bool {
        self.get() == Phase::Http2
    }

    /// Notes the status of an answer. After an upgrade no more requests come, so all bytes pass as they are.
    pub(crate) fn answer(&self, status: StatusCode) {
        if status == StatusCode::SWITCHING_PROTOCOLS {
            self.set(Phase::Body);
        }
    }

    /// Notes that a request's head is complete. Its body tells when the next request begins.
    pub(crate) fn request<B>(&self, request: Request<B>) -> Request<Body>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<axum::BoxError>,
    {
        if request.version() >= Version::HTTP_2 {
            self.set(Phase::Http2);
            return request.map(Body::new);
        }
        if request.body().is_end_stream() {
            self.set(Phase::Line);
            return request.map(Body::new);
        }
        self.set(Phase::Body);
        let progress = self.clone();
        request.map(|body| Body::new(Followed { inner: Body::new(body), progress }))
    }
}

/// A body that tells of its end. One that is dropped before leaves the connection in [`Phase::Body`].
struct Followed {
    inner: Body,
    progress: Progress,
}

impl HttpBody for Followed {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let polled = Pin::new(&mut self.inner).poll_frame(cx);
        if matches!(polled, Poll::Ready(None)) || self.inner.is_end_stream() {
            self.progress.set(Phase::Line);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}
