//! Requests over HTTP/2 whose URLs hyper refuses: long ones, and those with raw characters. Their headers are rewritten before
//! hyper reads them, as [`super::head`] does over HTTP/1. All other frames pass as they are.
//!
//! Headers refer to a table that all requests of a connection share. So all of them are read here, and written without it.
use std::io;

use bytes::Bytes;

use super::hpack::{self, Field, Table};
use super::long_query;
use crate::request::connection::head::{HEAD_BYTES_MAX, TARGET_BYTES_MAX, escape};

/// Longest list of headers, with the URL.
pub(crate) const HEADERS_BYTES_MAX: usize = HEAD_BYTES_MAX + OTHERS_BYTES_MAX;
/// Longest list of headers without the URL.
const OTHERS_BYTES_MAX: usize = 128 << 10;

const PREFACE_BYTES: usize = 24;
const FRAME_HEAD_BYTES: usize = 9;
/// Longest payload of a frame, unless the server allows more. It does not.
const PAYLOAD_BYTES_MAX: usize = 16 << 10;

const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 32;

type FrameHead = [u8; FRAME_HEAD_BYTES];

/// The frames that a client sends, on their way to hyper.
#[derive(Debug)]
pub(crate) struct Frames {
    table: Table,
    /// Next bytes that pass as they are.
    passing: usize,
    /// Start of a frame.
    held: Vec<u8>,
    /// Headers that another frame continues.
    block: Option<Block>,
}

/// Compressed headers of a request.
#[derive(Debug)]
struct Block {
    stream: [u8; 4],
    ends_stream: bool,
    bytes: Vec<u8>,
}

impl Default for Frames {
    fn default() -> Self {
        Self { table: Table::default(), passing: PREFACE_BYTES, held: Vec::new(), block: None }
    }
}

fn payload_bytes(head: &FrameHead) -> usize {
    usize::from(head[0]) << 16 | usize::from(head[1]) << 8 | usize::from(head[2])
}

fn has_headers(head: &FrameHead) -> bool {
    matches!(head[3], HEADERS | CONTINUATION)
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

impl Frames {
    /// Bytes of headers that are not complete.
    pub(super) fn held_bytes(&self) -> usize {
        self.held.len() + self.block.as_ref().map_or(0, |block| block.bytes.len())
    }

    /// Number of leading bytes that hyper may get as they are. Those behind them are for [`Self::read`].
    pub(super) fn pass(&mut self, bytes: &[u8]) -> usize {
        let mut passed = 0;
        while self.held.is_empty() && self.block.is_none() {
            let more = self.passing.min(bytes.len() - passed);
            self.passing -= more;
            passed += more;
            match bytes[passed..].first_chunk() {
                Some(head) if !has_headers(head) => {
                    passed += FRAME_HEAD_BYTES;
                    self.passing = payload_bytes(head);
                }
                _ => break,
            }
        }
        passed
    }

    /// Takes bytes from the socket, and appends those for hyper to `out`.
    pub(crate) fn read(&mut self, mut bytes: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        loop {
            let (passed, rest) = bytes.split_at(self.pass(bytes));
            out.extend_from_slice(passed);
            if rest.is_empty() {
                return Ok(());
            }
            let frame_bytes = |held: &[u8]| held.first_chunk().map_or(0, payload_bytes) + FRAME_HEAD_BYTES;
            let missing = frame_bytes(&self.held) - self.held.len();
            let (taken, rest) = rest.split_at(missing.min(rest.len()));
            self.held.extend_from_slice(taken);
            bytes = rest;
            let Some(head) = self.held.first_chunk() else { continue };
            if !has_headers(head) && self.block.is_none() {
                self.passing = payload_bytes(head);
                out.append(&mut self.held);
            } else if payload_bytes(head) > PAYLOAD_BYTES_MAX || self.held_bytes() > HEADERS_BYTES_MAX {
                return Err(invalid("headers over HTTP/2 are too long"));
            } else if self.held.len() == frame_bytes(&self.held) {
                self.take_headers(out)?;
            }
        }
    }

    /// Takes the frame that is held.
    fn take_headers(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        let frame = std::mem::take(&mut self.held);
        let (head, payload) = frame.split_at(FRAME_HEAD_BYTES);
        let (kind, flags, stream) = (head[3], head[4], [head[5], head[6], head[7], head[8]]);
        let block = match self.block.take() {
            None if kind == HEADERS => {
                let bytes = without_padding(payload, flags).ok_or_else(|| invalid("a frame of headers is cut off"))?;
                Block { stream, ends_stream: flags & END_STREAM > 0, bytes: bytes.to_vec() }
            }
            Some(mut block) if kind == CONTINUATION && stream == block.stream => {
                block.bytes.extend_from_slice(payload);
                block
            }
            _ => return Err(invalid("frames of headers are out of order")),
        };
        if flags & END_HEADERS > 0 {
            return self.rewrite(&block, out);
        }
        self.block = Some(block);
        Ok(())
    }

    fn rewrite(&mut self, block: &Block, out: &mut Vec<u8>) -> io::Result<()> {
        let fields = self.table.read(&block.bytes, HEADERS_BYTES_MAX);
        let mut fields = fields.ok_or_else(|| invalid("headers over HTTP/2 are damaged or too long"))?;
        change_path(&mut fields);
        let mut written = Vec::with_capacity(fields.iter().map(hpack::size).sum());
        for (name, value) in &fields {
            // No table keeps the field.
            written.push(0);
            put_text(name, &mut written);
            put_text(value, &mut written);
        }
        put_headers(block.stream, block.ends_stream, &written, out);
        Ok(())
    }
}

fn without_padding(mut payload: &[u8], flags: u8) -> Option<&[u8]> {
    if flags & PADDED > 0 {
        let (padding, rest) = payload.split_first()?;
        payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
    }
    if flags & PRIORITY > 0 { payload.get(5..) } else { Some(payload) }
}

/// Escapes raw characters, and moves a long query into a header of its own.
fn change_path(fields: &mut Vec<Field>) {
    fields.retain(|(name, _)| name != long_query::HEADER);
    let Some(path) = fields.iter().position(|(name, _)| name == ":path") else { return };
    let others_bytes = fields.iter().map(hpack::size).sum::<usize>() - hpack::size(&fields[path]);
    let target = &mut fields[path].1;
    if let Some(escaped) = escape(target) {
        *target = escaped.into();
    }
    let mut query = None;
    if others_bytes > OTHERS_BYTES_MAX {
        query = Some(Bytes::new());
        fields.retain(|(name, _)| name.starts_with(b":"));
    } else if target.len() > TARGET_BYTES_MAX {
        let mark = target.iter().position(|byte| *byte == b'?').filter(|mark| *mark <= TARGET_BYTES_MAX);
        query = Some(mark.map_or_else(Bytes::new, |mark| target.slice(mark + 1..)));
        *target = mark.map_or(Bytes::from_static(b"/"), |mark| target.slice(..mark));
    }
    if let Some(query) = query {
        fields.push((Bytes::from_static(long_query::HEADER.as_bytes()), query));
    }
}

/// Writes a text behind its length, without Huffman's code.
fn put_text(text: &[u8], out: &mut Vec<u8>) {
    const PREFIX_MAX: usize = 127;
    out.push(text.len().min(PREFIX_MAX) as u8);
    if let Some(mut rest) = text.len().checked_sub(PREFIX_MAX) {
        while rest >= 128 {
            out.push((rest % 128) as u8 | 128);
            rest /= 128;
        }
        out.push(rest as u8);
    }
    out.extend_from_slice(text);
}

/// Writes headers as one frame, and as many that continue it as they need.
fn put_headers(stream: [u8; 4], ends_stream: bool, headers: &[u8], out: &mut Vec<u8>) {
    let (mut kind, mut flags, mut rest) = (HEADERS, if ends_stream { END_STREAM } else { 0 }, headers);
    loop {
        let (piece, after) = rest.split_at(rest.len().min(PAYLOAD_BYTES_MAX));
        if after.is_empty() {
            flags |= END_HEADERS;
        }
        out.extend_from_slice(&(piece.len() as u32).to_be_bytes()[1..]);
        out.extend_from_slice(&[kind, flags]);
        out.extend_from_slice(&stream);
        out.extend_from_slice(piece);
        if after.is_empty() {
            return;
        }
        (kind, flags, rest) = (CONTINUATION, 0, after);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const PREFACE: &[u8; PREFACE_BYTES] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    /// A frame that passes as it is.
    const SETTINGS: &[u8] = b"\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x64";

    /// Bytes that a client sends on a new connection to ask once.
    pub(crate) fn request(path: &str, others: &[(&str, &str)]) -> Vec<u8> {
        let mut headers = Vec::new();
        for (name, value) in [&[(":method", "GET"), (":scheme", "http"), (":path", path)], others].concat() {
            headers.push(0);
            put_text(name.as_bytes(), &mut headers);
            put_text(value.as_bytes(), &mut headers);
        }
        let mut bytes = [PREFACE, SETTINGS].concat();
        put_headers([0, 0, 0, 1], true, &headers, &mut bytes);
        [&bytes, SETTINGS].concat()
    }

    /// Reads bytes as they come from a socket, in pieces.
    fn read(bytes: &[u8], piece_bytes: usize) -> Vec<u8> {
        let (mut frames, mut out) = (Frames::default(), Vec::new());
        bytes.chunks(piece_bytes).for_each(|piece| frames.read(piece, &mut out).unwrap());
        assert_eq!((frames.passing, frames.held_bytes()), (0, 0));
        out
    }

    #[test]
    fn raw_characters_are_escaped_and_long_queries_get_a_header() {
        let query = "pod-1|".repeat(100_000);
        let long = request("/a", &[("x", "y"), (long_query::HEADER, &query.replace('|', "%7C"))]);
        for piece_bytes in [1, 7, 4096, usize::MAX] {
            let read = |path: &str, others: &[(&str, &str)]| read(&request(path, others), piece_bytes);
            assert_eq!(read("/a?q=%7B", &[]), request("/a?q=%7B", &[]));
            assert_eq!(read("/a?q={a=\"b\"}", &[]), request("/a?q=%7Ba=%22b%22%7D", &[]));
            assert!(read(&format!("/a?{query}"), &[("x", "y")]) == long);
        }
    }

    #[test]
    fn headers_and_paths_that_are_too_long_are_marked() {
        let marked = |path| request(path, &[(long_query::HEADER, "")]);
        assert_eq!(read(&request("/a?b", &[("x", &"y".repeat(OTHERS_BYTES_MAX))]), 9999), marked("/a?b"));
        assert_eq!(read(&request(&"/a".repeat(TARGET_BYTES_MAX), &[]), 9999), marked("/"));
        // A client cannot send the mark itself.
        assert_eq!(read(&request("/a", &[(long_query::HEADER, "b")]), 9999), request("/a", &[]));
    }

    #[test]
    fn bad_frames_are_errors() {
        let frame =
            |kind, flags, payload: &[u8]| [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 1], payload].concat();
        let bad = [
            frame(HEADERS, END_HEADERS | PADDED, &[200, 1]),
            frame(HEADERS, END_HEADERS | PRIORITY, &[0; 4]),
            frame(HEADERS, END_HEADERS, &[0xff; 40]),
            frame(CONTINUATION, END_HEADERS, &[0x82]),
            [frame(HEADERS, 0, &[0x82]), SETTINGS.to_vec()].concat(),
            [frame(HEADERS, 0, &[0x82]), frame(HEADERS, 0, &[0x82])].concat(),
            vec![1, 0, 0, HEADERS, 0, 0, 0, 0, 1],
        ];
        for bytes in bad {
            let error = Frames::default().read(&[PREFACE, &bytes[..]].concat(), &mut Vec::new()).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{bytes:?}");
        }
    }
}
