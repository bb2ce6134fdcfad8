//! The destination of exported lines: JSON lines in a file or on standard output, or Loki's push.
use std::io::{BufWriter, Write};
use std::path::Path;

use jiff::Timestamp;
use serde_json::json;

use super::super::partial::Partial;
use super::super::receiver::Receiver;
use super::Position;
use crate::error::{Error, io};
use crate::export::ExportFlags;
use crate::transfer::logs::page::Page;

/// Most bytes of a push, unless one line has more. Loki's agents send as much.
const PUSH_BYTES: usize = 1 << 20;

pub(super) enum Output {
    Lines { out: BufWriter<Box<dyn Write>>, file: Partial },
    Push(Receiver),
}

impl Output {
    /// Returns the position from which the output continues, too.
    pub(super) fn open(flags: &ExportFlags, path: &Path, saved: Option<Position>) -> Result<(Self, Position), Error> {
        if let Some(url) = &flags.to {
            let receiver = Receiver::new(url.clone(), "/loki/api/v1/push", &flags.to_header)?;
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
            Self::Push(receiver) => push(receiver, page).await,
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

async fn push(receiver: &Receiver, page: &Page) -> Result<(), Error> {
    let mut body = Body::default();
    for stream in &page.streams {
        let labels = json!(stream.labels).to_string();
        let mut is_open = false;
        for entry in &stream.entries {
            let value = json!([entry.time_ns.to_string(), entry.line, entry.more.metadata]).to_string();
            if body.0.len() + labels.len() + value.len() > PUSH_BYTES {
                std::mem::take(&mut body).send(receiver).await?;
                is_open = false;
            }
            body.add((!is_open).then_some(&labels), &value);
            is_open = true;
        }
    }
    body.send(receiver).await
}

/// A push in JSON, without the brackets at its end.
#[derive(Default)]
struct Body(String);

impl Body {
    /// Adds a line to a new stream with `labels`, or else to the last stream.
    fn add(&mut self, labels: Option<&String>, value: &str) {
        let before = if self.0.is_empty() { r#"{"streams":["# } else { "]}," };
        match labels {
            Some(labels) => self.0.extend([before, r#"{"stream":"#, labels, r#","values":["#, value]),
            None => self.0.extend([",", value]),
        }
    }

    async fn send(self, receiver: &Receiver) -> Result<(), Error> {
        if self.0.is_empty() {
            return Ok(());
        }
        receiver.send("application/json", (self.0 + "]}]}").into()).await.map(drop)
    }
}
