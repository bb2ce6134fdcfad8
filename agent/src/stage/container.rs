//! The stages `cri` and `docker`: the envelopes in which runtimes write a container's output.
use serde::Deserialize;

use super::entry::{Entry, as_text};
use super::json::scan::{self, Raw};
use super::limits::JOINED_BYTES_MAX;
use super::options::Size;
use super::registry::Trouble;
use super::step::Context;
use super::timestamp::read_rfc3339;

/// Docker cuts a line into pieces of this size. A shorter text without a line feed is the end of the output.
const DOCKER_PIECE_BYTES: usize = 16 << 10;

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct CriConfig {
    max_partial_lines: usize,
    max_partial_line_size: Size,
    max_partial_line_size_truncate: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Cri,
    Docker,
    Either,
}

#[derive(Debug)]
pub(super) struct Container {
    format: Format,
    /// Streams of one source that may have an unfinished line.
    pub(super) streams_max: usize,
    /// Size to which a joined line is cut.
    pub(super) cut_bytes: Option<usize>,
}

/// The kind of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Opened {
    /// The line has no envelope, and is unchanged.
    Foreign,
    /// The text goes on in a later line.
    Piece,
    /// A whole line, or the last piece of one.
    End,
}

impl Container {
    pub(super) fn new(format: Format, config: &CriConfig) -> Self {
        let Size(bytes) = config.max_partial_line_size;
        Self {
            format,
            streams_max: if config.max_partial_lines == 0 { 100 } else { config.max_partial_lines },
            cut_bytes: (config.max_partial_line_size_truncate && bytes > 0).then_some(bytes.min(JOINED_BYTES_MAX)),
        }
    }

    /// Takes text, time and stream out of the envelope.
    pub(super) fn open(&self, entry: &mut Entry, context: &mut Context<'_>) -> Opened {
        let opened = match self.format {
            Format::Docker => open_docker(entry, context),
            Format::Either if entry.text.starts_with(b"{") => open_docker(entry, context),
            Format::Cri | Format::Either => open_cri(entry, context),
        };
        opened.unwrap_or(Opened::Foreign)
    }
}

/// `2026-01-02T15:04:05.123456789Z stdout F text`.
fn open_cri(entry: &mut Entry, context: &mut Context<'_>) -> Option<Opened> {
    let Entry { text, labels, extracted, .. } = entry;
    let (time, rest) = text.split_at(memchr::memchr(b' ', text).filter(|bytes| *bytes > 0)?);
    let stream = match rest.get(..7)? {
        b" stdout" => "stdout",
        b" stderr" => "stderr",
        _ => return None,
    };
    let time_ns = read_rfc3339(time);
    let Some(rest) = rest[7..].strip_prefix(b" ") else {
        if time_ns.is_some() && rest.len() == 7 {
            context.reporter.note(Trouble::CriWithoutFlag, labels, &"");
        }
        return None;
    };
    let flags = &rest[..rest.iter().position(|byte| *byte == b' ').unwrap_or(rest.len())];
    let (flags, content) = match flags {
        [b'F' | b'P'] | [b'F' | b'P', b':', ..] => (flags, rest.get(flags.len() + 1..).unwrap_or_default()),
        // Neither time nor flag: the second word is `stdout` by chance.
        _ if time_ns.is_none() => return None,
        _ => {
            context.reporter.note(Trouble::CriWithoutFlag, labels, &"");
            (&b"F"[..], rest)
        }
    };
    if time_ns.is_none() {
        context.reporter.note(Trouble::ImpossibleDate, labels, &time.escape_ascii());
    }
    extracted.set("time", &as_text(time));
    extracted.set("stream", stream);
    extracted.set("flags", &as_text(flags));
    extracted.set("content", &as_text(content));
    labels.set("stream", stream);
    let opened = if flags[0] == b'P' { Opened::Piece } else { Opened::End };
    text.drain(..text.len() - content.len());
    set_time(entry, time_ns, context);
    Some(opened)
}

/// `{"log":"text\n","stream":"stdout","time":"2026-01-02T15:04:05.123456789Z"}`.
fn open_docker(entry: &mut Entry, context: &mut Context<'_>) -> Option<Opened> {
    let scratch = &mut *context.scratch;
    let (line, extracted) = entry.input(None, &mut scratch.input)?;
    let mut found = [("output", Raw::NULL), ("stream", Raw::NULL), ("timestamp", Raw::NULL)];
    scan::document(line, |key, value| {
        if let Some(index) = ["log", "stream", "time"].iter().position(|name| key.is(name)) {
            found[index].1 = value;
        }
    })?;
    for (name, value) in found {
        extracted.put(name, value.text(&mut scratch.output));
    }
    let Entry { text, labels, extracted, .. } = entry;
    if let Some(stream) = extracted.get("stream") {
        labels.set("stream", stream);
    }
    let time_ns = extracted.get("timestamp").and_then(|time| {
        let time_ns = read_rfc3339(time.as_bytes());
        if time_ns.is_none() {
            context.reporter.note(Trouble::ImpossibleDate, labels, &time.escape_debug());
        }
        time_ns
    });
    let opened = extracted.get("output").map(|output| {
        text.clear();
        text.extend_from_slice(output.as_bytes());
        if output.len() >= DOCKER_PIECE_BYTES && !output.ends_with('\n') { Opened::Piece } else { Opened::End }
    });
    set_time(entry, time_ns, context);
    opened
}

/// Puts a joined text in the place of its last piece among the extracted values. Only `cri` extracts flags.
pub(super) fn extract_joined(entry: &mut Entry) {
    let name = if entry.extracted.get("flags").is_some() { "content" } else { "output" };
    entry.extracted.set(name, &as_text(&entry.text));
}

fn set_time(entry: &mut Entry, read_ns: Option<i64>, context: &mut Context<'_>) {
    entry.time_ns = context.memos.time_or_next(context.step, entry.labels.key(), read_ns).unwrap_or(entry.time_ns);
}
