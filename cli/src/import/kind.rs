//! The kind of a file, by its first bytes.
use std::io::BufRead;
use std::path::Path;

use super::file::Contents;
use super::lines::Lines;
use super::tally::Signal;
use super::{logs, openmetrics, traces};
use crate::error::{Error, io};

/// The end of messages about files that cannot be imported.
pub(super) const KINDS: &str = "import reads OpenMetrics text, log lines in JSON as `trine export` writes them, traces in OTLP's \
    protobuf, each also with gzip or zstd, and directories with Prometheus' blocks";
/// Lines that are looked at. The first ones may be damaged.
const LINES_MAX: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    OpenMetrics,
    Logs,
    Traces,
    Empty,
}

impl Kind {
    pub(super) fn signal(self) -> Option<Signal> {
        match self {
            Self::OpenMetrics => Some(Signal::Metrics),
            Self::Logs => Some(Signal::Logs),
            Self::Traces => Some(Signal::Traces),
            Self::Empty => None,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::OpenMetrics => "OpenMetrics",
            Self::Logs => "log lines",
            Self::Traces => "OTLP traces",
            Self::Empty => "empty",
        }
    }
}

/// Fails for a file of an unknown kind. Messages call the file `name`.
pub(super) fn of_file(path: &Path, name: &str) -> Result<Kind, Error> {
    let open = || Contents::open(path).map_err(io(format!("read {name}")));
    let mut contents = open()?;
    match contents.reader.fill_buf().map_err(io(format!("read {name}")))? {
        // An export without samples still writes `# EOF`, so this file has lost its content.
        [] if path.extension().is_some_and(|ending| ending == "om") => return Ok(Kind::OpenMetrics),
        [] => return Ok(Kind::Empty),
        text if text.trim_ascii() == b"[]" => return Ok(Kind::Empty),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            return Err(Error::Import(format!("{name} is text in UTF-16; save it as UTF-8")));
        }
        _ => {}
    }
    if traces::begins_with_spans(&mut contents) {
        return Ok(Kind::Traces);
    }
    let mut lines = Lines::new(open()?);
    for _ in 0..LINES_MAX {
        match lines.next() {
            Ok(Some(Ok(line))) if openmetrics::is_line(line.text) => return Ok(Kind::OpenMetrics),
            Ok(Some(Ok(line))) if logs::is_line(line.text) => return Ok(Kind::Logs),
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => break,
        }
    }
    // A damaged file among those of an export must not keep the others out.
    if path.extension().is_some_and(|ending| ending == "pb") && name.contains("traces-") {
        return Ok(Kind::Traces);
    }
    Err(Error::Import(format!("{name} is a file of an unknown kind, so nothing was imported; {KINDS}")))
}
