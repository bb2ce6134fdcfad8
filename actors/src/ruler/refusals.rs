//! Results that the shards have left out, and the rules that they belong to.
use std::collections::{HashMap, HashSet};

use tracing::warn;
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::evaluate::GroupState;
use trine_store::model::signal::key_hash;
use trine_store::model::{STALE_NAN_BITS, Signal};
use trine_store::part::PartRef;
use trine_store::shard::{OverLimit, PartOutcome};

const NOT_STORED: &str = "some results are not stored, because";
const EXPIRED: &str = "the tenant's data of their time has expired already";
const CONFLICT: &str =
    "their series have other values at that time; give the rules that write them different names or labels";

/// Refused series of one write.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    reasons: Vec<String>,
    /// Position of the reason, by hash of the series.
    series: HashMap<u64, usize>,
    /// Hashes of series that have another value. An earlier owner of the group may have stored it.
    conflicts: HashSet<u64>,
}

impl Refusals {
    /// Notes the answer to a part.
    pub(super) fn note(&mut self, part: &[u8], outcome: &PartOutcome) {
        if outcome.over_limit.is_none() && outcome.expired.is_none() && outcome.conflicts.is_empty() {
            return;
        }
        let Ok(part) = PartRef::decode(part) else { return };
        if part.signal != Signal::Metrics {
            warn!(tenant = part.tenant, "a limit or the retention of logs refuses the history of alerts");
            return;
        }
        let hash_at = |position: &u32| part.defs.get(*position as usize).map(|def| def.hash);
        if let Some(over) = &outcome.over_limit {
            self.add(&beyond(part.tenant, over), over.series.iter().filter_map(hash_at));
        }
        if let Some(expired) = &outcome.expired {
            let is_all = expired.facts == part.facts_count;
            self.add(EXPIRED, part.defs.iter().map(|def| def.hash).filter(|hash| is_all || *hash == expired.hash));
        }
        let values = outcome.conflicts.iter().filter(|conflict| conflict.new_bits != STALE_NAN_BITS);
        self.conflicts.extend(values.filter_map(|conflict| hash_at(&conflict.series)));
    }

    /// Gives the last rule that writes a series with another value that error. The first value of a time is stored.
    pub(super) fn show_conflicts(mut self, tenant: &str, state: &mut GroupState) {
        if self.conflicts.is_empty() {
            return;
        }
        in_bulk(state.items(), || {
            for rule in state.rules.iter_mut().rev().filter(|rule| rule.error.is_none()) {
                let hashes = rule.written.iter().map(|labels| key_hash(tenant, labels.as_bytes()));
                let lost = hashes.filter(|hash| self.conflicts.remove(hash)).count();
                if lost > 0 {
                    rule.fail(format!("{NOT_STORED} {CONFLICT}"));
                }
            }
        });
    }

    fn add(&mut self, reason: &str, hashes: impl Iterator<Item = u64>) {
        let position = self.reasons.len();
        self.reasons.push(format!("{NOT_STORED} {reason}"));
        self.series.extend(hashes.map(|hash| (hash, position)));
    }

    pub(super) fn first(&self) -> Option<&str> {
        self.reasons.first().map(String::as_str)
    }

    /// Gives each rule with a refused series that error, unless it has one of its own.
    pub(super) fn show(&self, tenant: &str, state: &mut GroupState) {
        if !self.series.is_empty() {
            in_bulk(state.items(), || self.fail_rules(tenant, state));
        }
    }

    fn fail_rules(&self, tenant: &str, state: &mut GroupState) {
        for rule in state.rules.iter_mut().filter(|rule| rule.error.is_none()) {
            let refused = rule.written.iter().find_map(|labels| self.series.get(&key_hash(tenant, labels.as_bytes())));
            if let Some(position) = refused {
                rule.fail(self.reasons[*position].clone());
            }
        }
    }
}

/// Gives the error of a whole write to each rule with results, unless it has one of its own.
pub(super) fn show_failure(error: &dyn std::error::Error, state: &mut GroupState) {
    for rule in state.rules.iter_mut().filter(|rule| rule.error.is_none() && !rule.written.is_empty()) {
        rule.fail(format!("the results are not stored: {error}"));
    }
}

fn beyond(tenant: &str, over: &OverLimit) -> String {
    let limit = over.limit;
    let (cause, remedy) = match &over.metric {
        _ if over.is_of_memory => {
            ("the pool of series has no memory left for the tenant".to_owned(), "node.memory_bytes")
        }
        Some(metric) => (
            format!("metric {metric} has its limit of {limit} series (err-mimir-max-series-per-metric)"),
            "metrics.max_global_series_per_metric",
        ),
        None => (
            format!("the tenant has its limit of {limit} series (err-mimir-max-series-per-user)"),
            "metrics.max_global_series_per_user",
        ),
    };
    format!("{cause}; drop series that `trine admin cardinality --tenant {tenant}` shows, or raise {remedy}")
}
