//! A client's connection, whose end a query can wait for while hyper reads and writes.
//!
//! hyper tells of an end by dropping the request, or, so that who closes only its side gets its answer, not at all. Writes need
//! the answer; a query that nobody may be waiting for is ended, as Go's server and so Prometheus does.
mod activity;
mod head;
mod hpack;
pub(crate) mod http2;
pub(crate) mod long_query;
mod progress;

use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BufMut;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{AcquireError, Semaphore, SemaphorePermit};
use tokio::time::Sleep;
use tokio_rustls::server::TlsStream;

pub(crate) use self::activity::{Activity, Busy};
use self::head::Head;
use self::http2::Frames;
use self::progress::Phase;
pub(crate) use self::progress::Progress;

/// A client must send its request head within this, from the head's first byte on.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// First bytes of a connection over HTTP/2.
const HTTP2_PREFACE: &[u8] = b"PRI ";
/// Room for one read of a request line and what comes along.
const READ_BYTES: usize = 8 << 10;
/// Head bytes that each connection may hold.
const SHORT_HEAD_BYTES: usize = 64 << 10;
/// Connections that may hold more of a head than that, up to [`head::HEAD_BYTES_MAX`] each (P6).
static LONG_HEADS: Semaphore = Semaphore::const_new(64);

/// A wait for one of [`LONG_HEADS`].
type Place = Pin<Box<dyn Future<Output = Result<SemaphorePermit<'static>, AcquireError>> + Send + Sync>>;

/// Between two looks at a client that sends ahead: what it sent keeps the connection readable.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// Goes along with each request.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    read: Arc<OwnedReadHalf>,
    peer: Option<IpAddr>,
    progress: Progress,
    activity: Arc<Activity>,
}

impl Connection {
    /// Address of the client.
    pub(crate) fn peer(&self) -> Option<IpAddr> {
        self.peer
    }

    pub(crate) fn is_http2(&self) -> bool {
        self.progress.is_http2()
    }

    pub(crate) fn activity(&self) -> &Arc<Activity> {
        &self.activity
    }

    /// Bounds the bytes that the kernel keeps for the client. By default they grow to megabytes.
    pub(crate) fn limit_send_buffer(&self, bytes: usize) -> io::Result<()> {
        let stream: &TcpStream = (*self.read).as_ref();
        // tokio has this option only on a `TcpSocket`. Linux doubles the value.
        let socket = TcpSocket::from_std_stream(stream.as_fd().try_clone_to_owned()?.into());
        socket.set_send_buffer_size((bytes / 2) as u32)
    }

    /// Returns once the client has closed the connection, or its side of it.
    pub(crate) async fn closed(&self) {
        while let Ok(ready) = self.read.ready(Interest::READABLE).await
            && !ready.is_read_closed()
        {
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }
}

/// A connection over TCP, whose end others can wait for.
#[derive(Debug)]
pub(crate) struct Socket {
    read: Arc<OwnedReadHalf>,
    /// Only the drop takes it.
    write: Option<OwnedWriteHalf>,
    /// Whether it has ended in good order. A reset would then discard the last answers of other HTTP/2 streams.
    is_shut_down: bool,
    activity: Arc<Activity>,
}

impl Drop for Socket {
    /// Resets a connection that was broken off. That frees the kernel's buffer. After an orderly close, a client of
    /// HTTP/1.0 would take a cut answer for a whole one.
    fn drop(&mut self) {
        let stream: &TcpStream = (*self.read).as_ref();
        if self.activity.is_broken()
            && !self.is_shut_down
            && stream.set_zero_linger().is_ok()
            && let Some(write) = self.write.take()
        {
            write.forget();
        }
    }
}

impl Socket {
    pub(crate) fn new(stream: TcpStream) -> Self {
        let (read, write) = stream.into_split();
        Self { read: Arc::new(read), write: Some(write), is_shut_down: false, activity: Arc::new(Activity::new()) }
    }

    fn writer(&mut self) -> io::Result<Pin<&mut OwnedWriteHalf>> {
        self.write.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    fn poll_into(&self, cx: &mut Context<'_>, buf: &mut impl BufMut) -> Poll<io::Result<usize>> {
        let stream: &TcpStream = (*self.read).as_ref();
        loop {
            ready!(stream.poll_read_ready(cx))?;
            match stream.try_read_buf(buf) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                read => return Poll::Ready(read),
            }
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll_into(cx, buf).map_ok(drop)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.writer()?.poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.writer()?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.write.as_ref().is_some_and(AsyncWrite::is_write_vectored)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer()?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_shut_down = true;
        self.writer()?.poll_shutdown(cx)
    }
}

/// A connection with or without encryption.
pub(crate) enum Wire {
    Plain(Socket),
    Tls(Box<TlsStream<Socket>>),
}

impl Wire {
    fn socket(&self) -> &Socket {
        match self {
            Self::Plain(socket) => socket,
            Self::Tls(stream) => stream.get_ref().0,
        }
    }

    /// Waits for bytes, and appends up to `bytes_max` of those that have come. Returns their number, or 0 at the end.
    pub(crate) async fn read_up_to(&mut self, out: &mut Vec<u8>, bytes_max: usize) -> io::Result<usize> {
        let before = out.len();
        std::future::poll_fn(|cx| {
            let mut bytes = [0; READ_BYTES];
            while out.len() - before < bytes_max {
                let mut read = ReadBuf::new(&mut bytes);
                let polled = match self {
                    Self::Plain(socket) => Pin::new(socket).poll_read(cx, &mut read),
                    Self::Tls(stream) => Pin::new(stream).poll_read(cx, &mut read),
                };
                match polled {
                    Poll::Ready(Ok(())) if !read.filled().is_empty() => out.extend_from_slice(read.filled()),
                    polled if out.len() == before => return polled.map_ok(|()| 0),
                    _ => break,
                }
            }
            Poll::Ready(Ok(out.len() - before))
        })
        .await
    }

    fn writer(&mut self) -> Pin<&mut (dyn AsyncWrite + Send + Unpin)> {
        match self {
            Self::Plain(socket) => Pin::new(socket),
            Self::Tls(stream) => Pin::new(stream),
        }
    }
}

/// The stream that hyper reads and writes.
pub(crate) struct Watched {
    wire: Wire,
    progress: Progress,
    /// Start of a request head that is not complete enough to judge.
    held: Vec<u8>,
    /// Frames over HTTP/2.
    frames: Frames,
    long_head: Option<SemaphorePermit<'static>>,
    place: Option<Place>,
    /// Bytes that hyper gets before any others, from this offset on.
    ready: (Vec<u8>, usize),
    /// Runs from the first byte of a head until its request is there.
    head_deadline: Option<Pin<Box<Sleep>>>,
}

impl Watched {
    pub(crate) fn new(wire: Wire) -> Self {
        Self {
            wire,
            progress: Progress::default(),
            held: Vec::new(),
            frames: Frames::default(),
            long_head: None,
            place: None,
            ready: (Vec::new(), 0),
            head_deadline: None,
        }
    }

    pub(crate) fn connection(&self) -> Connection {
        let read = self.wire.socket().read.clone();
        let peer = read.peer_addr().ok().map(|address| address.ip().to_canonical());
        Connection { read, peer, progress: self.progress(), activity: self.wire.socket().activity.clone() }
    }

    /// Place of the connection within its requests; the service keeps it up to date.
    pub(crate) fn progress(&self) -> Progress {
        self.progress.clone()
    }

    /// Reads into the start of a request head.
    fn poll_head(&mut self, cx: &mut Context<'_>, held: &mut Vec<u8>) -> Poll<io::Result<usize>> {
        match &mut self.wire {
            Wire::Plain(socket) => {
                // An idle connection holds no buffer.
                if held.is_empty() {
                    let stream: &TcpStream = (*socket.read).as_ref();
                    ready!(stream.poll_read_ready(cx))?;
                }
                held.reserve(READ_BYTES);
                socket.poll_into(cx, held)
            }
            Wire::Tls(stream) => {
                let mut bytes = [0; READ_BYTES];
                let mut read = ReadBuf::new(&mut bytes);
                ready!(Pin::new(stream).poll_read(cx, &mut read))?;
                held.extend_from_slice(read.filled());
                Poll::Ready(Ok(read.filled().len()))
            }
        }
    }

    fn poll_wire(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<usize>> {
        let before = buf.filled().len();
        match &mut self.wire {
            Wire::Plain(socket) => socket.poll_into(cx, buf),
            Wire::Tls(stream) => {
                ready!(Pin::new(stream).poll_read(cx, buf))?;
                Poll::Ready(Ok(buf.filled().len() - before))
            }
        }
    }

    /// Reads a request line, and more if it comes along. The bytes are ready for hyper afterwards, perhaps rewritten.
    fn poll_line(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            let mut held = std::mem::take(&mut self.held);
            let from = held.len();
            let read = self.poll_head(cx, &mut held);
            self.held = held;
            let Poll::Ready(read) = read? else { return self.poll_deadline(cx, from > 0) };
            if read > 0 && self.is_incomplete(from) {
                continue;
            }
            let held = std::mem::take(&mut self.held);
            if held.starts_with(HTTP2_PREFACE) {
                self.progress.set(Phase::Http2);
                self.frames.read(&held, &mut self.ready.0)?;
                return Poll::Ready(Ok(()));
            }
            self.progress.set(Phase::Headers);
            let bytes = match head::read(&held) {
                Head::Rewritten(bytes) => bytes,
                Head::Incomplete | Head::Fine => held,
            };
            self.ready = (bytes, 0);
            return Poll::Ready(Ok(()));
        }
    }

    /// Reads frames over HTTP/2. Those that are rewritten are ready afterwards.
    fn poll_frames(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            let held_bytes = self.frames.held_bytes();
            if held_bytes == 0 {
                self.head_deadline = None;
            }
            if held_bytes > SHORT_HEAD_BYTES && self.long_head.is_none() {
                let place = self.place.get_or_insert_with(|| Box::pin(LONG_HEADS.acquire()));
                let Poll::Ready(place) = place.as_mut().poll(cx) else { return self.poll_deadline(cx, true) };
                (self.long_head, self.place) = (place.ok(), None);
            }
            let before = buf.filled().len();
            let Poll::Ready(read) = self.poll_wire(cx, buf) else { return self.poll_deadline(cx, held_bytes > 0) };
            if read? == 0 {
                return Poll::Ready(Ok(()));
            }
            let new = &buf.filled()[before..];
            let passed = self.frames.pass(new);
            self.frames.read(&new[passed..], &mut self.ready.0)?;
            buf.set_filled(before + passed);
            if passed == 0 && !self.ready.0.is_empty() {
                self.copy_ready(buf);
            }
            if buf.filled().len() > before {
                return Poll::Ready(Ok(()));
            }
        }
    }

    /// Whether the head in `held`, which has grown from `from` on, needs more bytes and may have them.
    fn is_incomplete(&mut self, from: usize) -> bool {
        let is_request = self.held.first().is_some_and(u8::is_ascii_uppercase);
        let has_new_line = self.held[from..].contains(&b'\n');
        if !is_request || (has_new_line && head::read(&self.held) != Head::Incomplete) {
            return false;
        }
        if self.held.len() > SHORT_HEAD_BYTES && self.long_head.is_none() {
            self.long_head = LONG_HEADS.try_acquire().ok();
        }
        self.held.len() <= SHORT_HEAD_BYTES || (self.long_head.is_some() && self.held.len() < head::HEAD_BYTES_MAX)
    }

    fn copy_ready(&mut self, buf: &mut ReadBuf<'_>) {
        let (bytes, from) = &mut self.ready;
        let count = buf.remaining().min(bytes.len() - *from);
        buf.put_slice(&bytes[*from..*from + count]);
        *from += count;
        if *from == bytes.len() {
            self.ready = (Vec::new(), 0);
            self.long_head = None;
        }
    }

    /// Pending, or an error once a head that has begun takes too long.
    fn poll_deadline(&mut self, cx: &mut Context<'_>, has_begun: bool) -> Poll<io::Result<()>> {
        if !has_begun {
            return Poll::Pending;
        }
        let deadline = self.head_deadline.get_or_insert_with(|| Box::pin(tokio::time::sleep(HEAD_TIMEOUT)));
        ready!(deadline.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Watched {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.ready.0.is_empty() {
            match this.progress.get() {
                Phase::Line => {
                    if this.held.is_empty() {
                        this.head_deadline = None;
                    }
                    ready!(this.poll_line(cx))?;
                }
                Phase::Headers => {
                    return match this.poll_wire(cx, buf) {
                        Poll::Pending => this.poll_deadline(cx, true),
                        read => read.map_ok(drop),
                    };
                }
                Phase::Http2 => return this.poll_frames(cx, buf),
                Phase::Body => {
                    this.head_deadline = None;
                    return this.poll_wire(cx, buf).map_ok(drop);
                }
            }
        }
        this.copy_ready(buf);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.wire.writer().poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.wire.writer().poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        match &self.wire {
            Wire::Plain(socket) => socket.is_write_vectored(),
            Wire::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.wire.writer().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.wire.writer().poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    async fn pair() -> (TcpStream, Watched) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (client, Watched::new(Wire::Plain(Socket::new(listener.accept().await.unwrap().0))))
    }

    #[tokio::test]
    async fn a_raw_query_is_rewritten_and_a_body_is_not() {
        let (mut client, mut watched) = pair().await;
        let progress = watched.progress();
        let mut read = async |client: &mut TcpStream, pieces: &[&str], expected: &str| {
            let write = async {
                for piece in pieces {
                    client.write_all(piece.as_bytes()).await.unwrap();
                    tokio::task::yield_now().await;
                }
            };
            let mut bytes = vec![0; expected.len()];
            futures::future::join(write, watched.read_exact(&mut bytes)).await.1.unwrap();
            assert_eq!(String::from_utf8(bytes).unwrap(), expected);
        };
        read(&mut client, &["GET /a?q={", "} HTTP/1.1\r\n", "\r\n"], "GET /a?q=%7B%7D HTTP/1.1\r\n\r\n").await;
        progress.set(Phase::Body);
        read(&mut client, &["GET /{ HTTP/1.1\r\n"], "GET /{ HTTP/1.1\r\n").await;
        progress.set(Phase::Line);
        read(&mut client, &["GET /{ HTTP/1.1\r\n\r\n"], "GET /%7B HTTP/1.1\r\n\r\n").await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_head_ends_the_connection_and_a_pause_between_requests_does_not() {
        let (mut client, mut watched) = pair().await;
        let mut bytes = [0; 64];
        let pause = tokio::time::timeout(HEAD_TIMEOUT * 4, watched.read(&mut bytes));
        assert!(pause.await.is_err(), "an idle connection stays");
        client.write_all(b"GET /").await.unwrap();
        let error = watched.read(&mut bytes).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn an_end_is_seen_and_bytes_ahead_are_none() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut watched = Watched::new(Wire::Plain(Socket::new(listener.accept().await.unwrap().0)));
        watched.progress().set(Phase::Body);
        let connection = watched.connection();
        client.write_all(b"ahead").await.unwrap();
        watched.wire.socket().read.readable().await.unwrap();
        let soon = tokio::time::timeout(LOOK_AGAIN * 3, connection.closed());
        assert!(soon.await.is_err(), "bytes that wait are no end");
        let mut five = [0; 5];
        watched.read_exact(&mut five).await.unwrap();
        client.shutdown().await.unwrap();
        connection.closed().await;
        // Who closed only its side still reads.
        watched.write_all(b"answer").await.unwrap();
        drop((watched, connection));
        let mut answer = Vec::new();
        client.read_to_end(&mut answer).await.unwrap();
        assert_eq!((&five, answer.as_slice()), (b"ahead", &b"answer"[..]));
    }
}
