//! Alerts of a group whose last owner has left no registers: restored from the series `ALERTS_FOR_STATE`, as Prometheus does.
use std::collections::BTreeMap;
use std::sync::Arc;

use trine_query::promql::{self, InstantQuery, LOOKBACK_MS_DEFAULT, Value};
use trine_query::rules::alerts::ActiveAlert;
use trine_query::rules::evaluate::{GroupState, PlannedGroup, RuleState, Surroundings};
use trine_query::rules::group::Kind;
use trine_query::scatter::Scatter;
use trine_store::go_string::quote;
use trine_store::model::Labels;

use super::times::Times;

/// The state of a group's alerts, as far as the series tell; `None` if no alert was active within the last hour.
pub(super) async fn state(
    group: &PlannedGroup,
    around: &Surroundings,
    times: &Times,
    now_ms: i64,
) -> trine_query::Result<Option<GroupState>> {
    let scatter: Arc<dyn Scatter> = around.overlay.clone();
    let mut out = GroupState { rules: vec![RuleState::default(); group.group.rules.len()], ..GroupState::default() };
    for (rule, state) in group.group.rules.iter().zip(&mut out.rules) {
        let Kind::Alert(alert) = &rule.kind else { continue };
        let selector = format!("ALERTS_FOR_STATE{{alertname={}}}", quote(&alert.name));
        let ask =
            |query: String, time_ms: i64| InstantQuery { query, time_ms, lookback_ms: LOOKBACK_MS_DEFAULT, limit: 0 };
        let history = promql::instant(&scatter, &around.query(), &ask(format!("{selector}[1h]"), now_ms)).await?;
        let Value::Matrix(series) = history.value else { continue };
        let Some(last_ms) = series.iter().filter_map(|series| series.points.last()).map(|point| point.0).max() else {
            continue;
        };
        // An alert that ended has a stale marker at the next evaluation time.
        let left = promql::instant(&scatter, &around.query(), &ask(selector, times.after(last_ms))).await?;
        let Value::Vector(left) = left.value else { continue };
        let has_ended = |labels: &Labels| left.iter().all(|sample| sample.labels != *labels);
        // Rules may share a name, and differ in labels such as the severity.
        let fixed = group.group.labels.iter().chain(&rule.labels).filter(|(_, text)| !text.contains("{{"));
        let fixed: BTreeMap<&String, &String> = fixed.collect();
        let is_own = |labels: &Labels| fixed.iter().all(|(name, value)| labels.get(name).unwrap_or("") == **value);
        for series in series.into_iter().filter(|series| is_own(&series.labels) && !has_ended(&series.labels)) {
            let Some((last_ms, since_s)) = series.points.last().copied() else { continue };
            if !since_s.is_finite() {
                continue;
            }
            let active_ms = (since_s * 1000.0) as i64;
            let fires_ms = active_ms + alert.for_ms as i64;
            out.evaluated_ms = out.evaluated_ms.max(last_ms);
            let restored = ActiveAlert {
                annotations: BTreeMap::new(),
                value: 0.0,
                active_ms,
                fired_ms: (fires_ms <= last_ms).then_some(fires_ms),
                kept_since_ms: None,
                resolved_ms: None,
                is_sent: false,
                is_held: false,
            };
            let labels = series.labels.iter().filter(|(name, _)| *name != "__name__");
            if let Ok(labels) = Labels::from_pairs(labels) {
                state.alerts.insert(labels, restored);
            }
        }
    }
    Ok((out.evaluated_ms > 0).then_some(out))
}
