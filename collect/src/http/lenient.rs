//! A connection that takes the answers of small servers as Go's client does.
//!
//! hyper has options for odd headers. This file covers the rest: odd status lines, `Transfer-Encoding` in HTTP/1.0, and
//! the end of TLS without `close_notify`.
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use hyper_util::client::legacy::connect::{Connected, Connection};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Longest head that is tidied. A longer one goes to hyper as it is.
const HEAD_BYTES_MAX: usize = 64 << 10;
const START: &[u8] = b"HTTP/";

/// Whether a connection has delivered an answer. Its answers and errors carry this mark.
#[derive(Clone, Default)]
pub(super) struct Answered(pub(super) Arc<AtomicBool>);

pub(super) struct Lenient<T> {
    io: T,
    connected: Connected,
    answered: Answered,
    /// Whether a request was written whose answer has not been passed on.
    expects_head: bool,
    /// Start of an answer whose head is not complete.
    partial: Vec<u8>,
    /// Bytes that the next read returns.
    ready: Bytes,
}

impl<T> Lenient<T> {
    pub(super) fn new(io: T, connected: Connected) -> Self {
        Self {
            io,
            connected,
            answered: Answered::default(),
            expects_head: false,
            partial: Vec::new(),
            ready: Bytes::new(),
        }
    }

    fn note_request(&mut self) {
        self.expects_head = !self.connected.is_negotiated_h2();
    }
}

impl<T: AsyncRead + Unpin> Lenient<T> {
    fn poll_io(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match ready!(Pin::new(&mut self.io).poll_read(cx, buffer)) {
            // hyper still notices a cut in an answer that has a length or chunks.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            outcome => Poll::Ready(outcome),
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Lenient<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.expects_head && this.ready.is_empty() {
            let mut space = [0; 4096];
            let mut piece = ReadBuf::new(&mut space);
            ready!(this.poll_io(cx, &mut piece))?;
            let searched = this.partial.len().saturating_sub(2);
            this.partial.extend_from_slice(piece.filled());
            let end = head_end(&this.partial[searched..]).map(|end| searched + end);
            let may_be_head = START.starts_with(&this.partial[..this.partial.len().min(START.len())]);
            if end.is_some() || !may_be_head || piece.filled().is_empty() || this.partial.len() > HEAD_BYTES_MAX {
                let read = std::mem::take(&mut this.partial);
                this.ready = end.and_then(|end| tidied(&read, end)).unwrap_or(read).into();
                this.expects_head = false;
            }
        }
        if this.ready.is_empty() {
            return this.poll_io(cx, buffer);
        }
        let count = this.ready.len().min(buffer.remaining());
        buffer.put_slice(&this.ready[..count]);
        this.ready.advance(count);
        if this.ready.is_empty() {
            // An idle connection keeps no buffer.
            this.ready = Bytes::new();
        }
        Poll::Ready(Ok(()))
    }
}

/// Offset after the first empty line.
fn head_end(bytes: &[u8]) -> Option<usize> {
    memchr::memchr_iter(b'\n', bytes).find_map(|offset| match bytes[offset + 1..] {
        [b'\n', ..] => Some(offset + 2),
        [b'\r', b'\n', ..] => Some(offset + 3),
        _ => None,
    })
}

/// Rewrites an answer whose head has `head_bytes`. `None` if it has no status line.
fn tidied(answer: &[u8], head_bytes: usize) -> Option<Vec<u8>> {
    let mut lines = answer[..head_bytes].split_inclusive(|byte| *byte == b'\n');
    let [major @ b'0'..=b'9', b'.', minor @ b'0'..=b'9', b' ', rest @ ..] = lines.next()?.strip_prefix(START)? else {
        return None;
    };
    let is_old = (*major, *minor) < (b'1', b'1');
    // No caller reads the words after the code.
    let code = rest.trim_ascii().split(|byte| *byte == b' ').next()?;
    let version: &[u8] = if is_old { b"HTTP/1.0 " } else { b"HTTP/1.1 " };
    let mut tidy = [version, code, b"\r\n"].concat();
    for line in lines {
        let name = line.split(|byte| *byte == b':').next().unwrap_or_default();
        if !(is_old && name.trim_ascii_end().eq_ignore_ascii_case(b"transfer-encoding")) {
            tidy.extend_from_slice(line);
        }
    }
    tidy.extend_from_slice(&answer[head_bytes..]);
    Some(tidy)
}

/// Reads `bytes` as the start of an answer, for the fuzzer.
pub(super) fn fuzz(bytes: &[u8]) {
    if let Some(end) = head_end(bytes) {
        assert!(tidied(bytes, end).is_none_or(|tidy| tidy.ends_with(&bytes[end..])), "the body has changed");
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Lenient<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.note_request();
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.note_request();
        Pin::new(&mut self.io).poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

impl<T> Connection for Lenient<T> {
    fn connected(&self) -> Connected {
        let connected = Connected::new().proxy(self.connected.is_proxied()).extra(self.answered.clone());
        if self.connected.is_negotiated_h2() { connected.negotiated_h2() } else { connected }
    }
}
