//! Turns the body of Docker's answer into lines. The result does not depend on the borders of the chunks.
//!
//! A message is a timestamp, a space and a text. The text ends with a line feed, or is a piece of 16 KiB, or is the
//! last output of a run. Without a terminal, each message comes in a frame:
//!
//! ```text
//!   0   1  stream: 0 stdin, 1 stdout, 2 stderr, 3 an error of the daemon
//!   1   3  zero
//!   4   4  length of the payload, big-endian
//! ```
use std::borrow::Cow;

use crate::line::pieces;
use crate::stage::read_rfc3339;

/// A longer line is sent in parts. It is the longest line that Trine and Loki accept by default.
const LINE_BYTES_MAX: usize = 256 << 10;
const PIECE_BYTES: usize = 16 << 10;
/// A piece grows by this much if a driver writes U+FFFD for the halves of the characters at its two ends.
const PIECE_GROWTH_BYTES_MAX: usize = 12;
/// Length of `2026-01-02T15:04:05.000000000Z `.
const STAMP_BYTES: usize = 31;
/// The same with an offset such as `+01:00`.
const STAMP_BYTES_MAX: usize = 36;
/// The clock of a daemon on another host may be this far ahead.
const CLOCK_LEAD_NS_MAX: i64 = 5_000_000_000;
/// Buffer that a stream keeps between two lines.
const SPARE_BYTES: usize = 2 << 10;
const HEADER_BYTES: usize = 8;
/// Bytes of the daemon's error that are shown.
const ERROR_BYTES_MAX: usize = 512;

/// Names of the streams, by their number in a [`Line`].
pub(super) const STREAMS: [&str; 2] = ["stdout", "stderr"];

#[derive(Debug, thiserror::Error)]
pub(super) enum StreamError {
    #[error("the answer is not a log in Docker's frames")]
    Frame,
    #[error("Docker cannot read on: {0:?}")]
    Daemon(String),
}

/// A line without its end.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line<'a> {
    pub(super) stream: usize,
    /// Time of the first piece.
    pub(super) time_ns: i64,
    /// Time of the last piece.
    pub(super) end_ns: i64,
    /// A request from this time on has this line, all unfinished ones, and all later ones.
    pub(super) since_ns: i64,
    pub(super) text: &'a [u8],
}

type Take<'t> = &'t mut dyn FnMut(Line<'_>);

/// The state of one answer.
#[derive(Debug)]
pub(super) struct Decoder {
    /// The start of a frame that is too short to be judged.
    kept: Vec<u8>,
    /// Stream and missing bytes of the current frame.
    frame: (usize, usize),
    streams: [Joiner; 2],
}

/// The bytes of one stream on their way into lines.
#[derive(Debug, Default)]
struct Joiner {
    stream: usize,
    terminal: Option<Terminal>,
    /// Bytes that may be the start of a timestamp.
    kept: Vec<u8>,
    line: Vec<u8>,
    /// Time of the first piece of the unfinished line.
    open_ns: Option<i64>,
    /// Time of the last message.
    time_ns: i64,
    /// Bytes of the last message so far.
    piece_bytes: usize,
    is_in_message: bool,
    /// `open_ns` of the other stream.
    other_ns: Option<i64>,
}

/// Times that help to find the messages in the log of a terminal, which has no frames.
#[derive(Clone, Copy, Debug)]
struct Terminal {
    started_ns: i64,
    /// No message has a later time.
    latest_ns: i64,
}

impl Decoder {
    /// `started_ns` is the last start of the container.
    pub(super) fn new(has_tty: bool, started_ns: i64) -> Self {
        let terminal = has_tty.then_some(Terminal { started_ns, latest_ns: 0 });
        let streams = [0, 1].map(|stream| Joiner { stream, terminal, ..Joiner::default() });
        Self { kept: Vec::new(), frame: (0, 0), streams }
    }

    pub(super) fn feed(&mut self, chunk: &[u8], now_ns: i64, take: Take<'_>) -> Result<(), StreamError> {
        if let Some(terminal) = &mut self.streams[0].terminal {
            terminal.latest_ns = now_ns.saturating_add(CLOCK_LEAD_NS_MAX);
            self.streams[0].write(chunk, false, take);
            return Ok(());
        }
        let bytes = behind(&mut self.kept, chunk);
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let (stream, missing) = self.frame;
            if missing > 0 {
                let (payload, later) = rest.split_at(missing.min(rest.len()));
                self.joiner(stream).write(payload, false, take);
                self.frame.1 -= payload.len();
                rest = later;
            } else if self.begin_frame(rest)? {
                rest = &rest[HEADER_BYTES..];
            } else {
                break;
            }
        }
        self.kept = rest.to_vec();
        Ok(())
    }

    /// Whether a line has begun and not ended.
    pub(super) fn has_open_line(&self) -> bool {
        self.streams.iter().any(|joiner| joiner.open_ns.is_some())
    }

    /// Memory of the buffers for unfinished lines.
    pub(super) fn held_bytes(&self) -> usize {
        self.streams.iter().map(|joiner| joiner.line.capacity()).sum()
    }

    /// Releases the lines without an end. Call it once the container has stopped.
    pub(super) fn finish(&mut self, take: Take<'_>) {
        for stream in 0..STREAMS.len() {
            let joiner = self.joiner(stream);
            joiner.write(&[], true, take);
            joiner.end_line(take);
        }
    }

    /// Reads the header at the start of `bytes`. Returns `false` if that needs more bytes.
    fn begin_frame(&mut self, bytes: &[u8]) -> Result<bool, StreamError> {
        let Some((header, payload)) = bytes.split_first_chunk::<HEADER_BYTES>() else { return Ok(false) };
        let [kind @ 0..=3, 0, 0, 0, length @ ..] = *header else { return Err(StreamError::Frame) };
        let length = u32::from_be_bytes(length) as usize;
        let wanted = if kind == 3 { ERROR_BYTES_MAX } else { STAMP_BYTES_MAX };
        let Some(start) = payload.get(..length.min(wanted)) else { return Ok(false) };
        if kind == 3 {
            return Err(StreamError::Daemon(String::from_utf8_lossy(start).trim().to_owned()));
        }
        self.frame = (usize::from(kind == 2), length);
        // Some releases give the timestamp and the text a frame each, and a text may begin with a time of its own.
        let joiner = &mut self.streams[self.frame.0];
        if joiner.piece_bytes > 0 && (stamp(start).is_some() || read_rfc3339(start).is_some()) {
            joiner.is_in_message = false;
        }
        Ok(true)
    }

    fn joiner(&mut self, stream: usize) -> &mut Joiner {
        self.streams[stream].other_ns = self.streams[1 - stream].open_ns;
        &mut self.streams[stream]
    }
}

impl Joiner {
    /// `is_last` says that nothing follows.
    fn write(&mut self, chunk: &[u8], is_last: bool, take: Take<'_>) {
        let bytes = behind(&mut self.kept, chunk);
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            if !self.is_in_message {
                let found = stamp(rest);
                if found.is_none() && rest.len() < STAMP_BYTES_MAX && !rest.contains(&b'\n') && !is_last {
                    break;
                }
                // A text without a timestamp is kept, at the time of the line before it.
                let (time_ns, length) = found.unwrap_or((self.time_ns, 0));
                self.begin_message(time_ns, take);
                rest = &rest[length..];
            }
            let end = memchr::memchr(b'\n', rest);
            let text = &rest[..end.unwrap_or(rest.len())];
            if let Some(next) = self.terminal.and_then(|terminal| self.next_message(text, terminal)) {
                self.add(&text[..next], take);
                self.is_in_message = false;
                rest = &rest[next..];
            } else if let Some(end) = end {
                self.add(text, take);
                self.end_line(take);
                rest = &rest[end + 1..];
            } else {
                let unsure_bytes = if self.terminal.is_some() && !is_last { STAMP_BYTES_MAX } else { 0 };
                let sure;
                (sure, rest) = text.split_at(text.len().saturating_sub(unsure_bytes));
                self.add(sure, take);
                break;
            }
        }
        self.kept = rest.to_vec();
    }

    fn begin_message(&mut self, time_ns: i64, take: Take<'_>) {
        // A short text without a line feed was the last output of a run.
        if time_ns != self.time_ns && self.piece_bytes < PIECE_BYTES {
            self.end_line(take);
        }
        self.open_ns.get_or_insert(time_ns);
        self.time_ns = time_ns;
        self.piece_bytes = 0;
        self.is_in_message = true;
    }

    /// Finds the timestamp of the next message within a line of a terminal. Times that a program prints stay text.
    fn next_message(&self, text: &[u8], Terminal { started_ns, latest_ns }: Terminal) -> Option<usize> {
        let is_of_earlier_run = self.time_ns < started_ns;
        if !is_of_earlier_run && self.piece_bytes + text.len() <= PIECE_BYTES {
            return None;
        }
        memchr::memchr_iter(b'T', text).filter_map(|index| index.checked_sub(10)).find(|&start| {
            let Some((time_ns, STAMP_BYTES..)) = stamp(&text[start..]) else { return false };
            let bytes = self.piece_bytes + start;
            let is_later = time_ns > self.time_ns;
            let is_at_cut = bytes <= PIECE_BYTES + PIECE_GROWTH_BYTES_MAX;
            let is_next_piece = bytes >= PIECE_BYTES && (time_ns == self.time_ns || (is_later && is_at_cut));
            // A program prints its time before Docker takes one, so a later time is that of the next run.
            is_next_piece || (is_of_earlier_run && is_later && time_ns <= latest_ns)
        })
    }

    fn add(&mut self, text: &[u8], take: Take<'_>) {
        self.piece_bytes += text.len();
        self.line.extend_from_slice(text);
        // Four more bytes show where the character at the cut ends.
        while self.line.len() > LINE_BYTES_MAX + 4 {
            self.release_part(take);
        }
    }

    fn end_line(&mut self, take: Take<'_>) {
        if self.open_ns.is_none() {
            return;
        }
        while self.line.pop_if(|byte| *byte == b'\r').is_some() {}
        self.release_part(take);
        while !self.line.is_empty() {
            self.release_part(take);
        }
        self.line.shrink_to(SPARE_BYTES);
        self.open_ns = None;
        self.is_in_message = false;
    }

    fn release_part(&mut self, take: Take<'_>) {
        let time_ns = self.open_ns.unwrap_or(self.time_ns);
        let since_ns = time_ns.min(self.other_ns.unwrap_or(i64::MAX));
        let end = pieces(&self.line, LINE_BYTES_MAX).next().map_or(0, <[u8]>::len);
        take(Line { stream: self.stream, time_ns, end_ns: self.time_ns, since_ns, text: &self.line[..end] });
        self.line.drain(..end);
    }
}

/// The kept bytes with a chunk behind them. It copies nothing if none are kept.
fn behind<'c>(kept: &mut Vec<u8>, chunk: &'c [u8]) -> Cow<'c, [u8]> {
    if kept.is_empty() {
        return Cow::Borrowed(chunk);
    }
    kept.extend_from_slice(chunk);
    Cow::Owned(std::mem::take(kept))
}

/// The time at the start of a message, and its length with the space.
fn stamp(bytes: &[u8]) -> Option<(i64, usize)> {
    let end = memchr::memchr(b' ', &bytes[..bytes.len().min(STAMP_BYTES_MAX)])?;
    Some((read_rfc3339(&bytes[..end])?, end + 1))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const SECOND_NS: i64 = 1_000_000_000;

    /// A message at a second of the first minute of 1970.
    pub(in crate::docker) fn message(second: i64, text: &str) -> Vec<u8> {
        format!("1970-01-01T00:00:{second:02}.000000000Z {text}").into_bytes()
    }

    pub(in crate::docker) fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        [&[kind, 0, 0, 0], &(payload.len() as u32).to_be_bytes(), payload].concat()
    }

    /// Stream, second and text of each line. The container has last started at second 30.
    fn lines(has_tty: bool, body: &[u8]) -> Vec<(usize, i64, String)> {
        let [first, others @ ..] = [body.len(), 1, 7, 4096].map(|chunk_bytes| {
            let mut decoder = Decoder::new(has_tty, 30 * SECOND_NS);
            let mut lines = Vec::new();
            let mut take = |line: Line<'_>| {
                lines.push((line.stream, line.time_ns / SECOND_NS, String::from_utf8_lossy(line.text).into_owned()));
            };
            body.chunks(chunk_bytes).for_each(|chunk| decoder.feed(chunk, 50 * SECOND_NS, &mut take).unwrap());
            decoder.finish(&mut take);
            lines
        });
        assert!(others.iter().all(|other| *other == first), "the lines depend on the chunks");
        first
    }

    fn line(stream: usize, second: i64, text: &str) -> (usize, i64, String) {
        (stream, second, text.to_owned())
    }

    #[test]
    fn pieces_are_joined_within_their_stream() {
        let piece = "x".repeat(PIECE_BYTES);
        let messages = [
            (1, 1, &*piece),
            (2, 2, "error\r\n"),
            (1, 1, &*piece),
            (1, 3, "end\n"),
            (1, 4, "\n"),
            (1, 5, "bye"),
            (1, 31, "a"),
        ];
        let body = messages.map(|(kind, second, text)| frame(kind, &message(second, text))).concat();
        let long = format!("{piece}{piece}end");
        let expected = [line(1, 2, "error"), line(0, 1, &long), line(0, 4, ""), line(0, 5, "bye"), line(0, 31, "a")];
        assert_eq!(lines(false, &body), expected);
    }

    #[test]
    fn a_message_may_have_several_frames_and_a_frame_several_lines() {
        let apart =
            |second, text: &[u8]| [frame(1, message(second, "").trim_ascii()), frame(1, b" "), frame(1, text)].concat();
        let several = frame(2, &[message(5, "a\n"), b"b\n".to_vec(), message(6, "c\n")].concat());
        let body =
            [apart(2, &message(1, "own\n")), apart(3, b"bye"), apart(4, b"hi\n"), frame(1, b""), several].concat();
        let own = "1970-01-01T00:00:01.000000000Z own";
        let expected =
            [line(0, 2, own), line(0, 3, "bye"), line(0, 4, "hi"), line(1, 5, "a"), line(1, 5, "b"), line(1, 6, "c")];
        assert_eq!(lines(false, &body), expected);
    }

    #[test]
    fn a_terminal_has_its_timestamps_within_lines() {
        let piece = "x".repeat(PIECE_BYTES);
        let own = "at 1970-01-01T00:00:01.000000000Z until 1970-01-01T00:00:59.000000000Z ok";
        let grown = format!("{piece}\u{fffd}");
        let messages = [
            (2, &*format!("{own}\r\n")),
            (3, "$ "),
            (31, &*grown),
            (31, &*piece),
            (32, &*format!("{own}\r\n")),
            (33, "$ "),
        ]
        .map(|(second, text)| message(second, text));
        let expected =
            [line(0, 2, own), line(0, 3, "$ "), line(0, 31, &format!("{grown}{piece}{own}")), line(0, 33, "$ ")];
        assert_eq!(lines(true, &messages.concat()), expected);
    }

    #[test]
    fn a_line_that_a_node_would_refuse_comes_in_parts() {
        for text in ["€".repeat(LINE_BYTES_MAX / 2).into_bytes(), vec![0xe9; LINE_BYTES_MAX / 2]] {
            let frames = text.chunks(PIECE_BYTES).map(|piece| frame(1, &[&message(1, "")[..], piece].concat()));
            let parts: Vec<String> =
                lines(false, &frames.collect::<Vec<_>>().concat()).into_iter().map(|l| l.2).collect();
            assert_eq!(parts.iter().map(String::len).collect::<Vec<_>>(), [262_143, 131_073]);
            assert!(parts.concat() == String::from_utf8_lossy(&text));
        }
    }

    #[test]
    fn lines_before_an_error_are_kept() {
        for (bad, words) in [(frame(3, b"Error grabbing logs: EOF\n"), "logs: EOF"), (b"<html><p>".to_vec(), "frames")]
        {
            let mut count = 0;
            let body = [frame(1, &message(1, "a\n")), bad].concat();
            let error = Decoder::new(false, 0).feed(&body, 0, &mut |_| count += 1).unwrap_err();
            assert!(count == 1 && error.to_string().contains(words), "{error}");
        }
    }
}
