//! Warnings of queries that may miss data because a rule has dropped it (P4).
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use trine_query::drop_rules::TenantDrops;
use trine_query::fragment::Language;
use trine_query::rules::group;
use trine_query::savings::{DropRule, SHARE_ALL};
use trine_query::scatter::Completeness;
use trine_query::usage::selectors;
use trine_query::{logql, promql};
use trine_store::model::Signal;

use super::call::Call;
use crate::decode::time::rfc3339_text;
use crate::state::Api;

const MS_NS: i64 = 1_000_000;
/// Most rules that get a sentence each. More share one.
const SENTENCES_MAX: usize = 5;

impl Call {
    /// Returns the warnings of a PromQL query that is evaluated in a range.
    pub(crate) async fn dropped_series(&self, query: &str, range_ms: (i64, i64), lookback_ms: i64) -> Vec<String> {
        self.dropped(Language::PromQl, query, || {
            promql::read_range_ms(query, range_ms, lookback_ms).unwrap_or(range_ms)
        })
        .await
    }

    /// Returns the warnings of a LogQL query that is evaluated in a range.
    pub(crate) async fn dropped_lines(&self, query: &str, (start_ns, end_ns): (i64, i64)) -> Vec<String> {
        self.dropped(Language::LogQl, query, || {
            let back_ns = logql::parse(query).ok().and_then(|expr| expr.logs().iter().map(|log| log.1).max());
            (start_ns.saturating_sub(back_ns.unwrap_or(0)) / MS_NS, end_ns / MS_NS)
        })
        .await
    }

    /// Adds the warnings of the inner queries of a TraceQL query.
    pub(crate) async fn note_dropped(
        &self,
        query: &str,
        (start_ns, end_ns): (i64, i64),
        completeness: &mut Completeness,
    ) {
        completeness.notes.extend(self.dropped(Language::TraceQl, query, || (start_ns / MS_NS, end_ns / MS_NS)).await);
    }

    /// Returns the warnings of a query. `read_ms` gives the times of the facts that it reads, with both ends.
    pub(crate) async fn dropped(
        &self,
        language: Language,
        query: &str,
        read_ms: impl FnOnce() -> (i64, i64),
    ) -> Vec<String> {
        let with_drops = |tenant: &str| Some((tenant.to_owned(), self.api.ingest().drops(tenant)?));
        let tenants: Vec<_> = self.tenant.split('|').filter_map(with_drops).collect();
        let mut rules = matching(&tenants, language, query, read_ms);
        self.api.remove_idle_drops(&mut rules).await;
        // The name of a rule may tell of hidden data.
        if !rules.is_empty() && !self.restrictions().is_none() {
            return vec!["this answer may lack data because of a drop rule; ask an admin of the tenant".to_owned()];
        }
        if rules.len() <= SENTENCES_MAX {
            return rules.into_iter().map(|(_, rule)| sentence(rule)).collect();
        }
        let names: BTreeSet<&str> = rules.iter().map(|(_, rule)| rule.name.as_str()).collect();
        let names = Vec::from_iter(names).join(", ");
        vec![format!("this answer may lack data because of the drop rules {names}; see `trine drop list`")]
    }
}

fn matching<'a>(
    tenants: &'a [(String, Arc<TenantDrops>)],
    language: Language,
    query: &str,
    read_ms: impl FnOnce() -> (i64, i64),
) -> Vec<(&'a str, &'a DropRule)> {
    if tenants.is_empty() {
        return Vec::new();
    }
    let (selectors, read_ms) = (selectors(language, query), LazyCell::new(read_ms));
    let mut rules = Vec::new();
    for signal in [Signal::Metrics, Signal::Logs] {
        for (tenant, drops) in tenants {
            for (rule, matchers) in drops.with_matchers(signal) {
                let overlaps = selectors.iter().any(|own| own.signal == signal && own.may_overlap(matchers));
                if overlaps && rule.applies_in(*read_ms) {
                    rules.push((tenant.as_str(), rule));
                }
            }
        }
    }
    rules
}

/// Returns the warning for alerting and recording rules, which are given by language, name and query.
pub(crate) fn of_rules<'a>(
    api: &Api,
    tenant: &str,
    rules: impl Iterator<Item = (group::Language, &'a str, &'a str)>,
    range_ms: (i64, i64),
) -> Option<String> {
    let drops = [(tenant.to_owned(), api.ingest().drops(tenant)?)];
    let mut pairs = rules.filter_map(|(language, name, query)| {
        let language = if language == group::Language::LogQl { Language::LogQl } else { Language::PromQl };
        matching(&drops, language, query, || range_ms)
            .first()
            .map(|(_, rule)| format!("{name} (drop rule {})", rule.name))
    });
    let named = Vec::from_iter(pairs.by_ref().take(SENTENCES_MAX)).join(", ");
    let more = if pairs.next().is_some() { ", and more" } else { "" };
    (!named.is_empty()).then(|| format!("these rules may lack data: {named}{more}; see `trine drop list`"))
}

fn sentence(rule: &DropRule) -> String {
    let [from, until] = [rule.from_ms, rule.until_ms].map(|ms| rfc3339_text(ms.saturating_mul(MS_NS)));
    let when = if rule.is_active() { format!("since {from}") } else { format!("from {from} to {until}") };
    let what = match rule.signal {
        Signal::Metrics => "received and scraped samples".to_owned(),
        _ if rule.keep_ppm == 0 => "lines".to_owned(),
        _ => format!("all but {} % of its lines", f64::from(rule.keep_ppm) * 100.0 / f64::from(SHARE_ALL)),
    };
    format!("this answer may lack data: the drop rule {} discards {what} {when}; see `trine drop list`", rule.name)
}
