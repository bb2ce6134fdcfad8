//! Log lines in JSON, as `trine export --signal logs` writes them.
use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;

use super::input::Input;
use super::intake::Intake;
use super::lines::{self, Line, LineReader};
use super::tally::Place;
use crate::error::Error;

/// An unknown field is refused, because its data would be lost.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    timestamp: Option<String>,
    /// Unix time as a text or a number. The web UI of release 0.2.0 writes it in place of `timestamp`.
    time_ns: Option<serde_json::Value>,
    labels: BTreeMap<String, String>,
    #[serde(default)]
    metadata: BTreeMap<String, String>,
    line: String,
}

impl Entry {
    fn time_ns(&self) -> Option<i64> {
        match (&self.timestamp, &self.time_ns) {
            (Some(text), _) => text.parse::<Timestamp>().ok()?.as_nanosecond().try_into().ok(),
            (None, Some(ns)) => ns.as_i64().or_else(|| ns.as_str()?.parse().ok()),
            (None, None) => None,
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error("the JSON is no log line of an export: {}", in_line(.0))]
    Json(#[from] serde_json::Error),
    #[error("the timestamp is no RFC 3339 time with a zone between 1970 and 2262, such as 2026-11-21T10:00:00.5Z")]
    Time,
}

/// The error without its line, which is always 1. The caller names the line of the file.
fn in_line(error: &serde_json::Error) -> String {
    error.to_string().replace(" at line 1 column ", " at column ")
}

/// Whether the text is a log line of an export.
pub(super) fn is_line(text: &str) -> bool {
    serde_json::from_str::<Entry>(text).is_ok_and(|entry| entry.timestamp.is_some() || entry.time_ns.is_some())
}

pub(super) fn read(input: &Input, from: Place, intake: &mut Intake) -> Result<(), Error> {
    lines::read(input, from, intake, &mut Reader).map(drop)
}

struct Reader;

impl LineReader for Reader {
    type Fault = Fault;

    fn read(&mut self, line: Line<'_>, intake: &mut Intake) -> Result<(), Fault> {
        let entry: Entry = serde_json::from_str(line.text)?;
        // The cluster takes the time 0 for the present, so a repeated import would add the line again.
        intake.line(
            entry.time_ns().filter(|ns| *ns > 0).ok_or(Fault::Time)?,
            &entry.labels,
            &entry.line,
            &entry.metadata,
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::super::mutation::{mutate_file, of_bytes};

    const TEXT: &str = concat!(
        "{\"timestamp\":\"2026-11-21T10:00:00.000000007Z\",\"labels\":{\"a\":\"b\"},\"metadata\":{\"c\":\"d\"},\"line\":\"x\"}\n",
        "{\"timestamp\":\"2026-11-21T12:00:00+01:00\",\"labels\":{\"a\":\"b\"},\"line\":\"\"}\n",
    );

    fn array() -> String {
        format!("[{}]", TEXT.trim_end().replace('\n', ",").replace("\"x\"", r#""\"}],\\""#))
    }

    #[test]
    fn damaged_items_of_an_array_are_counted_and_the_others_are_read() {
        let text = array().replacen('[', &format!("[{{}},\"{}\",", "x".repeat(9 << 20)), 1);
        let (seen, tally) = of_bytes(&text.as_bytes()[..text.len() - 5]).unwrap();
        assert_eq!(
            (seen.facts, tally.missing["damaged line[s]"], tally.missing[super::lines::BROKEN_FILES]),
            (1, 2, 1)
        );
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn the_form_in_which_a_file_is_saved_makes_no_difference() {
        let expected = of_bytes(TEXT.as_bytes()).unwrap().0;
        assert_eq!((expected.facts, expected.times.map(|t| t.end_ms - t.start_ms)), (2, Some(3_600_000)));
        let (first, second) = TEXT.as_bytes().split_at(30);
        for bytes in [
            format!("\u{feff}{}", TEXT.replace('\n', "\r\n")).into_bytes(),
            format!("\n{}", TEXT.replace('\n', " \n\n")).into_bytes(),
            TEXT.trim_end().into(),
            TEXT.replace(r#""timestamp":"2026-11-21T10:00:00.000000007Z""#, r#""time_ns":"1795255200000000007""#)
                .into(),
            array().into(),
            gzip(format!("\u{feff} {}\n", array().replace('{', "\r\n{\r\n")).as_bytes()),
            [gzip(first), gzip(second)].concat(),
            zstd::encode_all(TEXT.as_bytes(), 1).unwrap(),
        ] {
            let (seen, tally) = of_bytes(&bytes).unwrap();
            assert_eq!((seen, tally.missing.len()), (expected, 0), "{bytes:?}");
        }
        assert!(of_bytes(b"\xff\xfe{\0").unwrap_err().to_string().contains("UTF-16"));
        assert!(of_bytes(b"{\"time\":1,\"msg\":\"x\"}\n").unwrap_err().to_string().contains("unknown kind"));
    }

    #[test]
    fn damaged_lines_are_counted_and_the_others_are_read() {
        let epoch = "{\"timestamp\":\"1970-01-01T00:00:00Z\",\"labels\":{},\"line\":\"\"}\n";
        let bytes = [b"{\"cut\n\xff\n", epoch.as_bytes(), &vec![b'x'; 9 << 20], b"\n", TEXT.as_bytes()].concat();
        let (seen, tally) = of_bytes(&bytes).unwrap();
        assert_eq!((seen.facts, tally.missing["damaged line[s]"]), (2, 4));
        let whole = gzip(TEXT.as_bytes());
        assert_eq!(of_bytes(&whole[..whole.len() - 4]).unwrap().1.missing[super::lines::BROKEN_FILES], 1);
    }

    #[test]
    fn mutated_files_end_without_a_panic() {
        mutate_file(array().as_bytes());
        mutate_file(TEXT.as_bytes());
        mutate_file(&gzip(TEXT.as_bytes()));
    }
}
