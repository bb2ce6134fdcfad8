//! A byte stream whose two directions are one zstd stream each (ADR 0074). Small messages profit from earlier ones.
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use zstd::stream::raw::{CParameter, DParameter, Decoder, Encoder, InBuffer, Operation, OutBuffer};

use super::traffic::Traffic;

const LEVEL: i32 = 1;
/// A window of 128 KiB. The decoder refuses a larger one before it allocates.
const WINDOW_LOG: u32 = 17;
/// A task yields after so many bytes, because raft's runtime also drives the heartbeats.
const TURN_BYTES: usize = 64 << 10;
/// Room for the output of one call of the encoder.
const ROOM_BYTES: usize = 16 << 10;

pub(crate) struct Compressed<S> {
    stream: S,
    traffic: Arc<Traffic>,
    encoder: Encoder<'static>,
    /// Compressed bytes, of which the stream has taken `output_sent`.
    output: Vec<u8>,
    output_sent: usize,
    writing: Writing,
    decoder: Decoder<'static>,
    /// Compressed bytes, of which the decoder still needs `unread`.
    input: Box<[u8]>,
    unread: std::ops::Range<usize>,
    is_within_frame: bool,
    /// The decoder has filled the reader's buffer, so it may hold more of a block.
    has_more: bool,
    /// Plain bytes of both directions since the last yield.
    turn_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Writing {
    Flushed,
    /// The encoder holds bytes.
    Unflushed,
    Ended,
}

impl<S> Compressed<S> {
    pub(crate) fn new(stream: S, traffic: Arc<Traffic>) -> io::Result<Self> {
        let (mut encoder, mut decoder) = (Encoder::new(LEVEL)?, Decoder::new()?);
        encoder.set_parameter(CParameter::WindowLog(WINDOW_LOG))?;
        decoder.set_parameter(DParameter::WindowLogMax(WINDOW_LOG))?;
        Ok(Self {
            stream,
            traffic,
            encoder,
            output: Vec::new(),
            output_sent: 0,
            writing: Writing::Flushed,
            decoder,
            input: vec![0; TURN_BYTES].into(),
            unread: 0..0,
            is_within_frame: false,
            has_more: false,
            turn_bytes: 0,
        })
    }

    fn poll_turn(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.turn_bytes < TURN_BYTES {
            return Poll::Ready(());
        }
        self.turn_bytes = 0;
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Repeats a step of the encoder until nothing is left of it.
    fn encode(
        &mut self,
        mut step: impl FnMut(&mut Encoder<'static>, &mut OutBuffer<'_, Vec<u8>>) -> io::Result<usize>,
    ) -> io::Result<()> {
        loop {
            self.output.reserve(ROOM_BYTES);
            let end = self.output.len();
            if step(&mut self.encoder, &mut OutBuffer::around_pos(&mut self.output, end))? == 0 {
                return Ok(());
            }
        }
    }

    fn broken(&self, error: io::Error) -> io::Error {
        self.traffic.note_broken();
        error
    }
}

impl<S: AsyncWrite + Unpin> Compressed<S> {
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.output_sent < self.output.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.output[self.output_sent..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                bytes => self.output_sent += bytes,
            }
        }
        self.output.clear();
        self.output_sent = 0;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Compressed<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.writing == Writing::Ended {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        ready!(this.poll_send(cx))?;
        ready!(this.poll_turn(cx));
        let taken = buf.len().min(TURN_BYTES);
        let mut input = InBuffer::around(&buf[..taken]);
        this.encode(|encoder, output| encoder.run(&mut input, output).map(|_| taken - input.pos()))?;
        this.turn_bytes += taken;
        this.writing = Writing::Unflushed;
        Poll::Ready(Ok(taken))
    }

    /// Ends a block. There is no timer, so a lone message never waits.
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.writing == Writing::Unflushed {
            this.encode(|encoder, output| encoder.flush(output))?;
            this.writing = Writing::Flushed;
        }
        ready!(this.poll_send(cx))?;
        Pin::new(&mut this.stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.writing != Writing::Ended {
            this.encode(|encoder, output| encoder.finish(output, true))?;
            this.writing = Writing::Ended;
        }
        ready!(this.poll_send(cx))?;
        Pin::new(&mut this.stream).poll_shutdown(cx)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Compressed<S> {
    /// Decodes only into the reader's buffer, so a few bytes that expand without end take no memory here.
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_turn(cx));
        while buf.remaining() > 0 {
            // zstd fails after a few calls in a row in which it can do nothing.
            if this.has_more || !this.unread.is_empty() {
                let room = buf.initialize_unfilled_to(buf.remaining().min(TURN_BYTES));
                let step = this.decoder.run_on_buffers(&this.input[this.unread.clone()], room);
                let step = step.map_err(|error| this.broken(io::Error::new(io::ErrorKind::InvalidData, error)))?;
                this.unread.start += step.bytes_read;
                this.is_within_frame = step.remaining > 0;
                this.has_more = this.is_within_frame && step.bytes_written == room.len();
                if step.bytes_written > 0 {
                    buf.advance(step.bytes_written);
                    this.turn_bytes += step.bytes_written;
                    break;
                }
            }
            if this.unread.is_empty() {
                let mut input = ReadBuf::new(&mut this.input);
                ready!(Pin::new(&mut this.stream).poll_read(cx, &mut input))?;
                this.unread = 0..input.filled().len();
                match (this.unread.is_empty(), this.is_within_frame) {
                    (true, true) => return Poll::Ready(Err(this.broken(io::ErrorKind::UnexpectedEof.into()))),
                    (true, false) => break,
                    (false, _) => {}
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S> fmt::Debug for Compressed<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compressed").field("writing", &self.writing).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;
    use crate::fuzz::{compressed_seed, decompressed};

    fn lines(count: u32) -> Vec<u8> {
        (0..count)
            .flat_map(|n| format!("level=info path=/orders/{}\n", n.wrapping_mul(2_654_435_761)).into_bytes())
            .collect()
    }

    #[tokio::test]
    async fn each_flushed_message_arrives_at_once_through_a_narrow_pipe() {
        let (near, far) = duplex(100);
        let traffic = Arc::<Traffic>::default();
        let [mut near, mut far] = [near, far].map(|pipe| Compressed::new(pipe, traffic.clone()).unwrap());
        for count in [1, 3, 50_000, 1] {
            let message = lines(count);
            let mut arrived = vec![0; message.len()];
            let send = async { near.write_all(&message).await.and(near.flush().await) };
            tokio::try_join!(send, far.read_exact(&mut arrived)).unwrap();
            assert!(arrived == message, "{count} lines");
            (0..100).for_each(|_| assert!(far.read(&mut [0]).now_or_never().is_none(), "an idle stream waits"));
        }
        near.shutdown().await.unwrap();
        assert_eq!((far.read(&mut [0]).await.unwrap(), traffic.broken_count()), (0, 0));
    }

    #[test]
    fn a_stream_is_read_in_pieces_of_any_size_and_damage_is_counted() {
        let (plain, traffic) = (lines(200), Arc::<Traffic>::default());
        let stream = compressed_seed(&plain);
        assert!(stream.len() < plain.len() / 2);
        for piece in 1..=stream.len() {
            assert!(decompressed(&stream, piece, &traffic).unwrap() == plain, "pieces of {piece}");
        }
        // zstd shrinks the window to the size of a short input.
        let wide = zstd::encode_all(&lines(10_000)[..], LEVEL).unwrap();
        for (bad, kind) in [
            (&stream[..stream.len() - 5], io::ErrorKind::UnexpectedEof),
            (&stream[1..], io::ErrorKind::InvalidData),
            (&wide, io::ErrorKind::InvalidData),
        ] {
            assert_eq!(decompressed(bad, 100, &traffic).unwrap_err().kind(), kind);
        }
        assert_eq!(traffic.broken_count(), 3);
    }

    #[tokio::test]
    async fn a_stream_that_expands_without_end_comes_in_turns() {
        let stream = compressed_seed(&vec![0; 64 << 20]);
        let mut reader = Compressed::new(&stream[..], Arc::default()).unwrap();
        let mut room = vec![0; 1 << 20];
        assert_eq!(reader.read(&mut room).await.unwrap(), TURN_BYTES);
        assert!(reader.read(&mut room).now_or_never().is_none());
    }
}
