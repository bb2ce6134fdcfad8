//! The lines of a text file. A byte order mark, CRLF, empty lines and spaces around a line make no difference.
use std::fmt::Display;
use std::io::{self, BufRead, Read};

use super::array;
use super::file::Contents;
use super::input::Input;
use super::intake::Intake;
use super::tally::Place;
use crate::error::{Error, io};

/// Longest line. JSON may need six bytes for each byte of the longest log line.
const LINE_BYTES_MAX: u64 = 8 << 20;
/// Reason for data behind a place at which a file cannot be read.
pub(super) const BROKEN_FILES: &str = "end[s] of [a file that is|files that are] cut off or damaged";

/// A line that is no text.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error("the line has more than {LINE_BYTES_MAX} bytes")]
    TooLong,
    #[error("the line is not UTF-8")]
    NotUtf8,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Line<'a> {
    pub(super) text: &'a str,
    /// Whether a line break follows.
    pub(super) is_ended: bool,
}

pub(super) struct Lines {
    contents: Contents,
    line: Vec<u8>,
    /// Number of the last line, from 1.
    number: u64,
    /// Whether an item of a JSON array comes next. Each item is taken for one line.
    is_in_array: bool,
}

impl Lines {
    pub(super) fn new(contents: Contents) -> Self {
        Self { contents, line: Vec::new(), number: 0, is_in_array: false }
    }

    /// The next line, which may be empty. `None` at the end.
    pub(super) fn next(&mut self) -> io::Result<Option<Result<Line<'_>, Fault>>> {
        self.line.clear();
        if self.is_in_array || self.number == 0 && array::enter(&mut self.contents.reader)? {
            self.is_in_array = array::read_item(&mut self.contents.reader, &mut self.line, LINE_BYTES_MAX as usize)?;
            self.number += 1;
            return Ok(Some(if self.line.len() as u64 == LINE_BYTES_MAX {
                Err(Fault::TooLong)
            } else {
                self.text(true)
            }));
        }
        let count = (&mut self.contents.reader).take(LINE_BYTES_MAX).read_until(b'\n', &mut self.line)?;
        if count == 0 {
            return Ok(None);
        }
        self.number += 1;
        let is_ended = self.line.ends_with(b"\n");
        if !is_ended && count as u64 == LINE_BYTES_MAX {
            self.contents.reader.skip_until(b'\n')?;
            return Ok(Some(Err(Fault::TooLong)));
        }
        Ok(Some(self.text(is_ended)))
    }

    fn text(&self, is_ended: bool) -> Result<Line<'_>, Fault> {
        // Files that were joined have the mark in the middle.
        let line = self.line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.line).trim_ascii();
        str::from_utf8(line).map(|text| Line { text, is_ended }).map_err(|_| Fault::NotUtf8)
    }
}

/// Takes the lines of one kind of file.
pub(super) trait LineReader {
    type Fault: Display;

    fn read(&mut self, line: Line<'_>, intake: &mut Intake) -> Result<(), Self::Fault>;

    /// Sees a line that an earlier run has imported.
    fn skip(&mut self, _line: Line<'_>) {}
}

/// Gives the lines of a file to `reader`, and names the damaged ones. Returns whether the file could be read to its end.
pub(super) fn read(
    input: &Input,
    from: Place,
    intake: &mut Intake,
    reader: &mut impl LineReader,
) -> Result<bool, Error> {
    let mut lines = Lines::new(Contents::open(&input.path).map_err(io(format!("read {}", input.name())))?);
    loop {
        let number = lines.number + 1;
        let mut damage = None;
        match lines.next() {
            Ok(None) => return Ok(true),
            Ok(Some(line)) if number <= from.units => {
                line.into_iter().for_each(|line| reader.skip(line));
                continue;
            }
            Ok(Some(Ok(line))) if line.text.is_empty() => {}
            Ok(Some(Ok(line))) => damage = reader.read(line, intake).err().map(|fault| fault.to_string()),
            Ok(Some(Err(fault))) => damage = Some(fault.to_string()),
            Err(error) => {
                intake.damage(BROKEN_FILES, format_args!("line {number} and all behind it cannot be read: {error}"))?;
                return Ok(false);
            }
        }
        if let Some(fault) = damage {
            intake.damage("damaged line[s]", format_args!("line {number}: {fault}"))?;
        }
        intake.reached(Place { offset: 0, units: number }, lines.contents.share())?;
    }
}
