//! The tool that lists active alerts with their rules.
use std::cmp::Reverse;

use serde_json::{Value, json};
use trine_query::rules::group::Language;
use trine_query::rules::status::{AlertStatus, GroupStatus, Health, RuleStatus};

use super::answer::{Answer, compact, labels, long_text, number, text, time_ms};
use super::arguments::Arguments;
use crate::error::ApiError;

pub(super) async fn active(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let states = arguments.call.rule_states().await;
    let _held = crate::prom::rules::charge(arguments.call, &states.groups).await?;
    let rules = states.groups.iter().flat_map(|group| group.rules.iter().map(move |rule| (group, rule)));
    let name = arguments.values.get("name");
    let rules: Vec<_> =
        rules.filter(|(_, rule)| rule.alerting.is_some() && name.is_none_or(|name| name == rule.name)).collect();
    let mut answer = Answer::new(&states.warnings);
    answer.set("rules", rules.len());
    let sees_rules = arguments.call.restrictions().is_none();
    if rules.is_empty() && sees_rules {
        answer.set("advice", "no alerting rule was found, so nothing can fire; check the tenant and the name");
    }
    // A rule that fails cannot fire, so an empty list may not mean that all is well.
    let failing = rules.iter().filter(|(_, rule)| rule.health == Health::Err).map(|(_, rule)| rule.name.clone());
    answer.texts("failing_rules", &failing.collect::<Vec<_>>());
    let mut all = Vec::new();
    for (group, rule) in rules {
        let mut alerts: Vec<_> = rule.alerting.iter().flat_map(|alerting| &alerting.alerts).collect();
        alerts.sort_by_key(|alert| Reverse(alert.state));
        all.extend(alerts.into_iter().enumerate().map(|(turn, alert)| (turn, group, rule, alert)));
    }
    // The rules take turns, so that one with many alerts hides no other.
    all.sort_by_key(|(turn, _, _, alert)| (Reverse(alert.state), *turn));
    let items = all.iter().map(|(turn, group, rule, alert)| {
        item(rule, alert, (*turn == 0 && sees_rules).then(|| definition(group, rule)))
    });
    Ok(answer.list("alerts", all.len(), items, "ask for one name, or query ALERTS with promql"))
}

fn item(rule: &RuleStatus, alert: &AlertStatus, definition: Option<Value>) -> Value {
    let annotations = alert.annotations.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    compact(json!({
        "name": text(&rule.name),
        "state": alert.state.text(),
        "since": time_ms(alert.active_at_ms),
        "value": number(alert.value),
        "labels": labels(alert.labels.iter()),
        "annotations": labels(annotations),
        "rule": definition,
    }))
}

fn definition(group: &GroupStatus, rule: &RuleStatus) -> Value {
    let language = match group.language {
        Language::PromQl => "promql",
        Language::LogQl => "logql",
    };
    json!({
        "group": text(&group.name),
        language: long_text(&rule.query),
        "for_s": rule.alerting.as_ref().map(|alerting| alerting.for_ms / 1000),
        "alerts": rule.alerting.as_ref().map(|alerting| alerting.alerts.len()),
    })
}
