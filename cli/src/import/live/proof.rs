//! The counts of both sides by day, with which an import ends.
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;

use crate::error::Error;
use crate::moment::utc;
use crate::transfer::Range;

/// A day with its counts in the old system and in Trine.
type Day = (Range, Result<[u64; 2], Error>);

pub(in crate::import) struct Proof {
    noun: String,
    old_name: String,
    days: Vec<Day>,
    /// Signs that a day lacks data, although its counts agree.
    doubts: Vec<(Range, String)>,
}

impl Proof {
    pub(in crate::import) fn new(noun: &str, old_name: &str) -> Self {
        Self { noun: noun.to_owned(), old_name: old_name.to_owned(), days: Vec::new(), doubts: Vec::new() }
    }

    pub(in crate::import) fn add(&mut self, day: Range, counts: Result<[u64; 2], Error>) {
        self.days.push((day, counts));
    }

    pub(super) fn doubt(&mut self, day: Range, sign: &str) {
        self.doubts.push((day, printable(sign)));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.days.is_empty()
    }

    /// Whether each day has its counts.
    pub(in crate::import) fn is_counted(&self) -> bool {
        self.days.iter().all(|(_, counts)| counts.is_ok())
    }

    /// A row for each day. With `folds`, days in a row without data on both sides share one.
    pub(in crate::import) fn text(&self, folds: bool) -> String {
        let side = |name: &str| format!("{} in {name}", self.noun).to_uppercase();
        let mut rows = vec![vec!["DAY".to_owned(), side(&self.old_name), side("Trine"), "MISSING".to_owned()]];
        let mut failures = String::new();
        let are_empty = |a: &Day, b: &Day| folds && matches!((&a.1, &b.1), (Ok([0, 0]), Ok([0, 0])));
        for days in self.days.chunk_by(are_empty) {
            let date_of = |(day, _): &Day| utc(day.start_ms, "%Y-%m-%d");
            let (date, counts) = match days {
                [day] => (date_of(day), &day.1),
                [first, .., last] => (format!("{}..{}", date_of(first), date_of(last)), &first.1),
                [] => continue,
            };
            match counts {
                Ok([old, new]) => {
                    rows.push(vec![date, old.to_string(), new.to_string(), old.saturating_sub(*new).to_string()]);
                }
                Err(error) => failures.push_str(&format!("not counted: {date}: {error}\n")),
            }
        }
        for (day, sign) in &self.doubts {
            failures.push_str(&format!("not proven: {}: {sign}\n", day.flags()));
        }
        listed(&rows) + &failures
    }

    /// Fails unless Trine has at least as much as the old system on each day, and no day is in doubt.
    pub(in crate::import) fn check(&self) -> Result<(), Error> {
        let short: Vec<_> =
            self.days.iter().filter(|(_, counts)| matches!(counts, Ok([old, new]) if new < old)).collect();
        if let Some(((first, _), (last, _))) = short.first().zip(short.last()) {
            return Err(Error::Import(format!(
                "Trine has fewer {} than {} on {}; import {} again, and see `trine admin ledger` if that does not help",
                self.noun,
                self.old_name,
                counted(short.len(), "day[s]"),
                Range { end_ms: last.end_ms, ..*first }.flags()
            )));
        }
        if !self.doubts.is_empty() {
            return Err(Error::Import(format!(
                "Trine may lack data of {} on {}; remove the cause that is listed, and import these days again",
                self.old_name,
                counted(self.doubts.len(), "day[s]")
            )));
        }
        if self.is_counted() {
            return Ok(());
        }
        Err(Error::Import("the data is stored, but some days were not counted; run the same command again".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transfer::DAY_MS;

    #[test]
    fn only_empty_days_in_a_row_are_folded() {
        let mut proof = Proof::new("lines", "Loki");
        for (day, counts) in (0..).zip([[0, 0], [0, 0], [0, 0], [5, 0], [0, 0], [0, 2]]) {
            proof.add(Range { start_ms: day * DAY_MS, end_ms: (day + 1) * DAY_MS - 1 }, Ok(counts));
        }
        let folded = proof.text(true);
        let days = Vec::from_iter(folded.lines().filter_map(|row| row.split(' ').next()));
        assert_eq!(days, ["DAY", "1970-01-01..1970-01-03", "1970-01-04", "1970-01-05", "1970-01-06"]);
        assert_eq!(proof.text(false).lines().count(), 7);
    }
}
