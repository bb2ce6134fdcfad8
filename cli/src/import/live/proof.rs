//! The counts of both sides by day, with which an import ends.
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;

use crate::error::Error;
use crate::moment::utc;
use crate::transfer::Range;

pub(in crate::import) struct Proof {
    noun: String,
    old_name: String,
    /// Counts in the old system and in Trine.
    days: Vec<(Range, Result<[u64; 2], Error>)>,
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

    pub(in crate::import) fn text(&self) -> String {
        let side = |name: &str| format!("{} in {name}", self.noun).to_uppercase();
        let mut rows = vec![vec!["DAY".to_owned(), side(&self.old_name), side("Trine"), "MISSING".to_owned()]];
        let mut failures = String::new();
        for (day, counts) in &self.days {
            let date = utc(day.start_ms, "%Y-%m-%d");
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
