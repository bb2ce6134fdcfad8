//! Backfills: recording rules that an operation evaluates over a past time.
use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::operations::{OperationState, Work};
use super::state::MetaState;
use crate::error::wire_text::Refusal;

/// Longest rule file. It travels in one entry of the metadata's log.
const RULES_BYTES_MAX: usize = 1 << 20;
/// Problems that an ended backfill keeps, and their longest text.
const PROBLEMS_MAX: usize = 16;
const PROBLEM_BYTES_MAX: usize = 1024;

/// Recording rules to evaluate, and what became of that. Times are Unix ms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backfill {
    pub tenant: String,
    /// Number of the language of the expressions.
    pub language: u8,
    /// The rule file; empty once the operation has ended.
    pub rules: String,
    pub start_ms: i64,
    pub end_ms: i64,
    /// Whether the stored results of the rules are deleted first.
    pub replaces: bool,
    /// First and last time of each stretch whose results are written, by recording rule in the order of the file; empty once
    /// the operation has ended.
    pub open: Vec<Vec<(i64, i64)>>,
    /// Samples that were written.
    pub samples: u64,
    pub problems: Vec<String>,
}

impl Backfill {
    /// Whether a repeated request may be meant. The stretches depend on the time of the request.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let key = |one: &Self| (one.language, one.start_ms, one.end_ms, one.replaces);
        self.tenant == other.tenant && key(self) == key(other)
    }

    pub(super) fn check(&self) -> Result<(), Refusal> {
        let bytes = self.rules.len();
        if bytes > RULES_BYTES_MAX {
            return Err(Refusal::NameBytes { what: "a rule file".to_owned(), bytes, bytes_max: RULES_BYTES_MAX });
        }
        Ok(())
    }

    /// Drops what an ended operation needs no more.
    pub(super) fn shrink(&mut self) {
        self.rules = String::new();
        self.open = Vec::new();
    }
}

impl MetaState {
    /// Ends a backfill. A repeated request changes nothing.
    pub(super) fn end_backfill(
        &mut self,
        id: &str,
        at_ms: u64,
        samples: u64,
        mut problems: Vec<String>,
    ) -> Result<Reply, Refusal> {
        let Some(at) = self.balance.open.iter().position(|operation| operation.id == id) else {
            return Ok(Reply::Done);
        };
        problems.truncate(PROBLEMS_MAX);
        for problem in &mut problems {
            problem.truncate(problem.floor_char_boundary(PROBLEM_BYTES_MAX));
        }
        if let Work::Backfill(backfill) = &mut self.balance.open[at].work {
            (backfill.samples, backfill.problems) = (samples, problems);
            self.balance.close(at, OperationState::Done, at_ms);
        }
        Ok(Reply::Done)
    }
}
