//! Counts of the facts that clients sent to this node, since the node started. A fact that is refused is in no log,
//! so these counts are of one node and one uptime.
//!
//! At any time `received = acknowledged + rejected + dropped + unclear + in flight`.
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use trine_query::drop_rules::Dropped;
use trine_store::model::Signal;
use trine_store::part::PartHead;
use trine_store::shard::{Ledger, PartOutcome};

use crate::rpc::proto::{IntakeRow, Rejected};

/// A fact whose series has another value at its time: the shard refused it.
const CONFLICT: &str = "conflict";
/// A fact of a new series or stream for which its tenant has no room.
const SERIES_LIMIT: &str = "series_limit";
/// A fact before its shard's cut-off.
const TOO_OLD: &str = "too_old";
/// Most names of drop rules in a row. Later ones share one name.
const RULES_MAX: usize = 1024;
const OTHER_RULES: &str = "(others)";

type Key = (Box<str>, Signal);

/// Counts of one tenant and signal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Row {
    received: u64,
    acknowledged: u64,
    unclear: u64,
    in_flight: u64,
    rejected: BTreeMap<&'static str, u64>,
    dropped: BTreeMap<String, u64>,
}

/// Counts by tenant and signal. One lock a request, never one a fact.
#[derive(Debug, Default)]
pub struct Intake {
    rows: Mutex<BTreeMap<Key, Row>>,
}

impl Intake {
    fn locked(&self) -> MutexGuard<'_, BTreeMap<Key, Row>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, tenant: &str, signal: Signal, change: impl FnOnce(&mut Row)) {
        let mut rows = self.locked();
        let key: Key = (tenant.into(), signal);
        // As in the shards, the tenants beyond a bound share a row.
        let has_room = rows.contains_key(&key) || rows.len() < Ledger::TENANTS_MAX * Signal::ALL.len();
        change(rows.entry(if has_room { key } else { ("".into(), signal) }).or_default());
    }

    /// Facts that came and were refused before any shard saw them. `reason` is one of a fixed set.
    pub fn reject(&self, tenant: &str, signal: Signal, reason: &'static str, facts: u64) {
        if facts > 0 {
            self.change(tenant, signal, |row| {
                row.received += facts;
                *row.rejected.entry(reason).or_default() += facts;
            });
        }
    }

    /// Counts facts that came and that rules have dropped.
    pub fn count_dropped(&self, tenant: &str, signal: Signal, dropped: &Dropped) {
        if dropped.by_rule.is_empty() {
            return;
        }
        self.change(tenant, signal, |row| {
            for (rule, facts) in &dropped.by_rule {
                let has_room = row.dropped.len() < RULES_MAX || row.dropped.contains_key(rule);
                *row.dropped.entry(if has_room { rule.clone() } else { OTHER_RULES.to_owned() }).or_default() += facts;
                row.received += facts;
            }
        });
    }

    /// Counts the facts of parts as on their way to their shards. They are unclear if the result is dropped without an
    /// acknowledgement. Results of rules and metrics from traces mix tenants and signals.
    pub fn begin<'i, 'p>(&'i self, parts: impl Iterator<Item = &'p Bytes>) -> OnTheirWay<'i> {
        let mut runs: Vec<Run> = Vec::new();
        for (index, part) in parts.enumerate() {
            // A shard refuses a part without a head as a whole.
            let Ok(head) = PartHead::decode(part) else { continue };
            let facts = u64::from(head.facts_count);
            match runs.last_mut().filter(|run| *run.tenant == *head.tenant && run.signal == head.signal) {
                Some(run) => (run.parts.end, run.facts) = (index + 1, run.facts + facts),
                None => {
                    runs.push(Run { tenant: head.tenant.into(), signal: head.signal, parts: index..index + 1, facts })
                }
            }
        }
        runs.retain(|run| run.facts > 0);
        for Run { tenant, signal, facts, .. } in &runs {
            self.change(tenant, *signal, |row| {
                row.received += facts;
                row.in_flight += facts;
            });
        }
        OnTheirWay { intake: self, runs }
    }

    /// All rows, as other nodes are told.
    pub(crate) fn rows(&self) -> Vec<IntakeRow> {
        let row = |((tenant, signal), row): (&Key, &Row)| IntakeRow {
            tenant: tenant.to_string(),
            signal: u32::from(*signal as u8),
            received: row.received,
            acknowledged: row.acknowledged,
            unclear: row.unclear,
            in_flight: row.in_flight,
            dropped: row.dropped.iter().map(|(rule, facts)| Rejected { reason: rule.clone(), facts: *facts }).collect(),
            rejected: row
                .rejected
                .iter()
                .map(|(reason, facts)| Rejected { reason: (*reason).to_owned(), facts: *facts })
                .collect(),
        };
        self.locked().iter().map(row).collect()
    }
}

/// Facts of one request whose outcome is open.
#[derive(Debug)]
pub struct OnTheirWay<'i> {
    intake: &'i Intake,
    /// Facts that are not accounted for yet.
    runs: Vec<Run>,
}

/// Neighbouring parts of one tenant and signal.
#[derive(Debug)]
struct Run {
    tenant: Box<str>,
    signal: Signal,
    /// Indexes of the parts in their request.
    parts: Range<usize>,
    facts: u64,
}

impl OnTheirWay<'_> {
    /// Every part was applied, and the client is told so. `outcomes` are in the order of the parts.
    pub fn acknowledge(mut self, outcomes: &[PartOutcome]) {
        for Run { tenant, signal, parts, facts } in std::mem::take(&mut self.runs) {
            let outcomes = outcomes.get(parts).unwrap_or_default();
            let stored: u64 = outcomes.iter().map(|o| u64::from(o.accepted) + u64::from(o.repeated)).sum();
            let conflicts: u64 = outcomes.iter().map(|o| u64::from(o.conflicts_count)).sum();
            let over_limit: u64 = outcomes.iter().filter_map(|o| Some(u64::from(o.over_limit.as_ref()?.facts))).sum();
            let expired: u64 = outcomes.iter().filter_map(|o| Some(u64::from(o.expired.as_ref()?.facts))).sum();
            self.intake.change(&tenant, signal, |row| {
                row.in_flight -= facts;
                row.acknowledged += stored;
                for (reason, facts) in [(CONFLICT, conflicts), (SERIES_LIMIT, over_limit), (TOO_OLD, expired)] {
                    if facts > 0 {
                        *row.rejected.entry(reason).or_default() += facts;
                    }
                }
            });
        }
    }
}

impl Drop for OnTheirWay<'_> {
    fn drop(&mut self) {
        for Run { tenant, signal, facts, .. } in &self.runs {
            self.intake.change(tenant, *signal, |row| {
                row.in_flight -= facts;
                row.unclear += facts;
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use trine_store::part::RowsPartBuilder;

    use super::*;

    fn part(rows: i64) -> Bytes {
        part_of("acme", rows)
    }

    fn part_of(tenant: &str, rows: i64) -> Bytes {
        let mut part = RowsPartBuilder::new(Signal::Logs, tenant);
        let stream = part.stream(1, b"");
        (0..rows).for_each(|i| part.row(stream, i + 1, b"line", [].into_iter()));
        part.finish().into()
    }

    #[test]
    fn each_tenant_of_a_mixed_write_gets_its_own_facts() {
        let intake = Intake::default();
        let parts = [part_of("a", 1), part_of("a", 2), part_of("b", 4), part_of("a", 8)];
        intake
            .begin(parts.iter())
            .acknowledge(&[1, 2, 4, 8].map(|accepted| PartOutcome { accepted, ..PartOutcome::default() }));
        let rows = intake.rows();
        let counts: Vec<_> =
            rows.iter().map(|row| (&*row.tenant, row.received, row.acknowledged, row.in_flight)).collect();
        assert_eq!(counts, [("a", 11, 11, 0), ("b", 4, 4, 0)]);
    }

    #[test]
    fn every_fact_that_came_is_accounted_for() {
        let intake = Intake::default();
        intake.reject("acme", Signal::Logs, "invalid", 3);
        intake.reject("acme", Signal::Logs, "invalid", 0);
        let (first, second, third) = ([part(4), part(6)], [part(5)], [part(7)]);
        let open = intake.begin(first.iter());
        let failed = intake.begin(second.iter());
        let _waits = intake.begin(third.iter());
        open.acknowledge(&[
            PartOutcome { accepted: 3, repeated: 1, ..PartOutcome::default() },
            PartOutcome { accepted: 4, conflicts_count: 2, ..PartOutcome::default() },
        ]);
        drop(failed);
        let rows = intake.rows();
        let [row] = &rows[..] else { panic!("{rows:?}") };
        assert_eq!((row.received, row.acknowledged, row.unclear, row.in_flight), (25, 8, 5, 7));
        let rejected: Vec<(&str, u64)> = row.rejected.iter().map(|r| (&*r.reason, r.facts)).collect();
        assert_eq!(rejected, [("conflict", 2), ("invalid", 3)]);
        assert_eq!(row.received, row.acknowledged + row.unclear + row.in_flight + 5);
    }
}
