//! The destination of exported lines: JSON lines in a file or on standard output, or Loki's push.
use std::io::{BufWriter, Write};
use std::path::Path;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::super::partial::Partial;
use super::super::receiver::Receiver;
use super::Position;
use crate::error::{Error, io};
use crate::export::ExportFlags;
use crate::transfer::body::{Body, Format};
use crate::transfer::logs::page::{Entry, Page, Stream};

pub(super) enum Output {
    Lines { out: BufWriter<Box<dyn Write>>, file: Partial },
    Push(Box<Receiver>),
}

impl Output {
    /// Returns the position from which the output continues, too.
    pub(super) fn open(flags: &ExportFlags, path: &Path, saved: Option<Position>) -> Result<(Self, Position), Error> {
        if let Some(url) = &flags.to {
            let receiver = Box::new(Receiver::new(flags, url, Format::Lines)?);
            return Ok((Self::Push(receiver), saved.unwrap_or_default()));
        }
        let (file, position) = Partial::open(path, saved, |position| position.bytes)?;
        Ok((Self::Lines { out: BufWriter::new(file.writer()?), file }, position))
    }

    /// Makes all lines so far durable. Returns the size of the file.
    pub(super) fn sync(&mut self) -> Result<u64, Error> {
        let Self::Lines { out, file } = self else { return Ok(0) };
        out.flush().map_err(io("write the lines"))?;
        file.sync()
    }

    pub(super) async fn write(&mut self, page: &Page) -> Result<(), Error> {
        match self {
            Self::Lines { out, .. } => write_lines(out, page).map_err(io("write the lines")),
            Self::Push(_) if page.len() == 0 => Ok(()),
            Self::Push(receiver) => receiver.send(push(page)).await.map(drop),
        }
    }

    pub(super) fn finish(self) -> Result<(), Error> {
        let Self::Lines { mut out, file } = self else { return Ok(()) };
        out.flush().map_err(io("write the lines"))?;
        file.keep()
    }
}

/// Writes the lines in the order of their times.
fn write_lines(out: &mut impl Write, page: &Page) -> std::io::Result<()> {
    let mut entries: Vec<_> = page.entries().collect();
    entries.sort_by_key(|(_, entry)| entry.time_ns);
    for (labels, entry) in entries {
        let time = Timestamp::from_nanosecond(entry.time_ns.into()).map_err(std::io::Error::other)?;
        let line = json!({"timestamp": format!("{time:.9}"), "labels": labels, "metadata": entry.more.metadata, "line": entry.line});
        writeln!(out, "{line}")?;
    }
    Ok(())
}

fn push(page: &Page) -> Body {
    let value = |entry: &Entry| json!([entry.time_ns.to_string(), entry.line, entry.more.metadata]);
    let stream = |stream: &Stream| json!({"stream": stream.labels, "values": stream.entries.iter().map(value).collect::<Value>()});
    let streams: Value = page.streams.iter().filter(|stream| !stream.entries.is_empty()).map(stream).collect();
    Body::new(Format::Lines, json!({"streams": streams}).to_string().into(), page.len() as u64)
}
