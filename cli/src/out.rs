//! Standard output of the commands. Its reader may close it early, as in `trine admin ledger | head`.
use std::fmt::Display;
use std::io::{ErrorKind, Write, stderr, stdout};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;
use trine_protocol::text::terminal;

use crate::error::{Error, io};

/// Prints `text`, escaped if it goes to a terminal. [`Error::ReaderGone`] when nobody reads any more: nothing is left to say then.
pub fn print(text: impl Display) -> Result<(), Error> {
    put(&mut terminal::output(), text)
}

/// Prints a text with colours or cursor movements. The caller has escaped the users' text in it.
pub(crate) fn styled(text: impl Display) -> Result<(), Error> {
    put(&mut stdout().lock(), text)
}

/// Prints `text` and ends the line.
pub fn line(text: impl Display) -> Result<(), Error> {
    print(format_args!("{text}\n"))
}

/// Prints a document as indented JSON.
pub(crate) fn json(document: &impl Serialize) -> Result<(), Error> {
    line(format_args!("{:#}", serde_json::json!(document)))
}

/// Prints a document as JSON, or its text for people.
pub(crate) fn document(is_json: bool, document: &impl Serialize, text: impl FnOnce() -> String) -> Result<(), Error> {
    if is_json { json(document) } else { print(text()) }
}

/// Prints a line for people to standard error. The command goes on if nobody reads it any more.
pub fn note(text: impl Display) -> Result<(), Error> {
    match writeln!(stderr(), "{}", terminal::printable_lines(&text.to_string())) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written.map_err(io("write to standard error")),
    }
}

/// The look of a progress bar, from a template of `indicatif`.
pub(crate) fn bar_style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}

/// Shows work of unknown length on a terminal, until the result is dropped.
pub(crate) fn spinner(work: &'static str) -> ProgressBar {
    let spinner = ProgressBar::new_spinner().with_style(bar_style("{spinner} {msg} {elapsed}")).with_message(work);
    spinner.enable_steady_tick(Duration::from_millis(100));
    spinner
}

fn put(out: &mut impl Write, text: impl Display) -> Result<(), Error> {
    out.write_all(text.to_string().as_bytes()).and_then(|()| out.flush()).map_err(|error| match error.kind() {
        ErrorKind::BrokenPipe => Error::ReaderGone,
        _ => io("write to standard output")(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_that_has_left_is_no_panic() {
        let (reader, mut writer) = std::io::pipe().unwrap();
        put(&mut writer, "one").unwrap();
        drop(reader);
        assert!(matches!(put(&mut writer, "two"), Err(Error::ReaderGone)));
        let mut full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
        assert!(matches!(put(&mut full, "three"), Err(Error::Io { .. })));
    }
}
