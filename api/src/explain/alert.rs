//! An alert as the subject of Explain: the query of its rule, narrowed by its labels.
use std::collections::BTreeMap;

use trine_protocol::explain::Label;
use trine_query::explain::{Range, Subject};
use trine_query::rules::group::Language;
use trine_query::rules::status::AlertStatus;

use crate::decode::time::bad_parameter;
use crate::error::ApiError;
use crate::request::call::Call;

const LABELS_MAX: usize = 64;
/// An alert becomes active some time after its trouble has begun.
const LEAD_MS: i64 = 120_000;
const RANGE_MS_MIN: i64 = 300_000;
/// Longest default range. An older alert gets its first hours.
const RANGE_MS_MAX: i64 = 4 * 3_600_000;

/// Returns the subject, and the time since the alert began if it is active.
pub(super) async fn subject(call: &Call, name: &str) -> Result<(Subject, Option<Range>), ApiError> {
    let mut given: BTreeMap<String, String> = BTreeMap::new();
    for pair in call.params.distinct("label", LABELS_MAX)? {
        let (name, value) =
            pair.split_once('=').ok_or_else(|| bad_parameter("label", format!("{pair:?} is not name=value")))?;
        given.insert(name.to_owned(), value.to_owned());
    }
    // A notification has further labels, such as the external ones.
    let fits = |labels: &BTreeMap<String, String>| {
        given.iter().all(|(name, value)| labels.get(name).is_none_or(|own| own == value))
    };
    let states = call.rule_states().await;
    let is_meant =
        |alert: &&AlertStatus| given.iter().all(|(name, value)| alert.labels.get(name).is_none_or(|own| own == value));
    let rules = states.groups.iter().flat_map(|group| group.rules.iter().map(|rule| (group.language, rule)));
    let named = rules.filter(|(_, rule)| rule.name == name).filter_map(|(language, rule)| {
        let active: Vec<&AlertStatus> = rule.alerting.as_ref()?.alerts.iter().filter(is_meant).collect();
        Some((language, rule, active))
    });
    let Some((language, rule, active)) = named.min_by_key(|(_, rule, active)| (active.is_empty(), !fits(&rule.labels)))
    else {
        let reason = match call.restrictions().is_none() {
            true => format!(
                "the tenant {:?} has no alerting rule {name:?}; `trine rules list` shows its rules",
                call.tenant
            ),
            false => format!("no alert {name:?} that you may see is active; `trine alerts` lists them"),
        };
        return Err(bad_parameter("alert", [vec![reason], states.warnings.clone()].concat().join("; ")));
    };
    let is_of_query = |name: &String| {
        let is_known = language == Language::PromQl
            || rule.query.contains(name)
            || active.iter().any(|alert| alert.labels.get(name).is_some());
        is_known && name != "alertname" && !rule.labels.contains_key(name)
    };
    let labels = if let [only] = active[..] { only.label_map() } else { given.clone() };
    let labels = labels
        .iter()
        .filter(|(name, _)| is_of_query(name))
        .map(|(name, value)| Label { name: name.clone(), value: value.clone() })
        .collect();
    let subject = match language {
        Language::PromQl => Subject::PromQl(rule.query.clone(), labels),
        Language::LogQl => Subject::LogQl(rule.query.clone(), labels),
    };
    let start_ms =
        active.iter().map(|alert| (alert.active_at_ms - LEAD_MS).min(call.api.now_ms() - RANGE_MS_MIN)).min();
    Ok((subject, start_ms.map(|start_ms| Range { start_ms, end_ms: call.api.now_ms().min(start_ms + RANGE_MS_MAX) })))
}
