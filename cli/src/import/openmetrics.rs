//! OpenMetrics text whose samples have timestamps.
//!
//! The parser of scrapes does not serve here: it fails a whole page for one line, rewrites the label `le`, and cuts times off
//! where an import must round them.
mod line;

use self::line::Fault;
use super::input::Input;
use super::intake::Intake;
use super::lines::{self, BROKEN_FILES, Line, LineReader};
use super::tally::Place;
use crate::error::Error;
use crate::transfer::remote_write::{Metadata, Pairs};

const EOF: &str = "# EOF";
/// Endings that the samples of a family may add to its name.
const SUFFIXES: [&str; 8] = ["", "_total", "_bucket", "_count", "_sum", "_gcount", "_gsum", "_info"];

/// Whether the text is a line of OpenMetrics that other files hardly have.
pub(super) fn is_line(text: &str) -> bool {
    let mut labels = Pairs::default();
    text == EOF
        || line::description(text).is_some()
        || line::series(text, &mut labels).and_then(|rest| line::sample(rest, &mut labels)).is_ok()
}

pub(super) fn read(input: &Input, from: Place, intake: &mut Intake) -> Result<(), Error> {
    let mut reader = Reader::default();
    if lines::read(input, from, intake, &mut reader)? && !reader.is_at_eof {
        intake.damage(BROKEN_FILES, "the last line is not `# EOF`, so the file may be cut off")?;
    }
    Ok(())
}

#[derive(Default)]
struct Reader {
    family: String,
    metadata: Metadata,
    /// Name and labels of the open series as the file spells them, with the space behind them.
    series: String,
    labels: Pairs,
    is_at_eof: bool,
}

impl LineReader for Reader {
    type Fault = Fault;

    fn read(&mut self, line: Line<'_>, intake: &mut Intake) -> Result<(), Fault> {
        self.skip(line);
        if line.text.starts_with('#') {
            return Ok(());
        }
        // A cut number is a number, too.
        if !line.is_ended {
            return Err(Fault::Cut);
        }
        if self.series.is_empty() || !line.text.starts_with(&self.series) {
            self.open_series(line.text, intake)?;
        }
        let sample = line::sample(&line.text[self.series.len() - 1..], &mut self.labels)?;
        if let (true, Some((value, time_ms))) = (intake.sample(sample.time_ms, sample.value), sample.exemplar) {
            intake.exemplar(self.labels.as_slice(), value, time_ms);
        }
        Ok(())
    }

    fn skip(&mut self, line: Line<'_>) {
        self.is_at_eof = line.text == EOF || (self.is_at_eof && line.text.is_empty());
        let Some((keyword, family, text)) = line::description(line.text) else { return };
        if family != self.family {
            self.family = family;
            self.metadata = Metadata::default();
        }
        self.series.clear();
        *keyword.field(&mut self.metadata) = text;
    }
}

impl Reader {
    fn open_series(&mut self, text: &str, intake: &mut Intake) -> Result<(), Fault> {
        let rest = line::series(text, &mut self.labels)?;
        self.series.clear();
        self.series.push_str(&text[..=text.len() - rest.len()]);
        let labels = self.labels.as_slice();
        let suffix =
            labels.iter().find(|(name, _)| name == line::NAME).and_then(|(_, name)| name.strip_prefix(&self.family));
        let is_described = suffix.is_some_and(|suffix| SUFFIXES.contains(&suffix));
        let none = Metadata::default();
        intake.series(labels, if is_described { &self.metadata } else { &none });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::mutation::{mutate_file, of_bytes, of_path};
    use super::*;

    const TEXT: &str = "# TYPE a counter\n# HELP a Some \\\"help\\\"\na_total{b=\"ä\\n\"} 1 1.001 # {id=\"1\"} 2 1\n\
        a_total{b=\"ä\\n\"} 2 2\n{\"c.d\",\"e.f\"=\"g\"} NaN 3\nup 1 4\nup_2 1 5\n# EOF\n";

    #[test]
    fn a_cut_file_is_named_and_its_last_number_is_not_believed() {
        let (seen, tally) = of_bytes(TEXT.as_bytes()).unwrap();
        assert_eq!((seen.facts, tally.exemplars, tally.missing.len()), (5, 1, 0));
        assert_eq!(seen.times.map(|t| (t.start_ms, t.end_ms)), Some((1001, 5000)));
        let (seen, tally) = of_bytes(b"up 1 1700000000\nup 1 17000").unwrap();
        assert_eq!((seen.facts, tally.missing["damaged line[s]"], tally.missing[BROKEN_FILES]), (1, 1, 1));
        let joined = of_bytes(TEXT.repeat(2).trim_end().as_bytes()).unwrap();
        assert_eq!((joined.0.facts, joined.1.missing.len()), (10, 0));
        let emptied = tempfile::Builder::new().suffix(".om").tempfile().unwrap();
        assert_eq!(of_path(emptied.path()).unwrap().1.missing[BROKEN_FILES], 1);
    }

    #[test]
    fn mutated_files_end_without_a_panic() {
        mutate_file(TEXT.as_bytes());
    }
}
