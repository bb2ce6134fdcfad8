//! `trine rules list`: the rules that a cluster evaluates.
use std::collections::BTreeMap;
use std::fmt::Write;

use reqwest::StatusCode;
use serde::Deserialize;
use serde_json::Value;
use trine_protocol::alerting::{Alerting, SentAlert};
use trine_protocol::text::columns::{listed, printable};

use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::client::runtime;
use crate::error::Error;
use crate::out;

pub(super) fn run(flags: &Connection, is_json: bool) -> Result<(), Error> {
    let runtime = runtime()?;
    let node = Node::new(flags)?;
    let answer: Value = runtime.block_on(node.ask(node.get("/api/v1/rules")))?;
    let alerting = runtime.block_on(alerting_or_warning(&node))?;
    if is_json {
        return out::line(format_args!("{answer:#}"));
    }
    // A refused rule file is among them.
    let notifications: Value = runtime.block_on(node.ask(node.get("/api/v1/notifications")))?;
    let notifications = notifications["data"].as_array().into_iter().flatten().filter_map(|one| one["text"].as_str());
    let notifications = notifications.filter(|text| alerting.problem.as_deref() != Some(*text));
    let warnings: String = notifications.map(|text| format!("WARNING: {}\n", printable(text))).collect();
    out::print(text(&answer, &alerting.alerts) + &warnings)
}

/// Asks for the state of the Alertmanagers, and warns if alerts may reach nobody.
pub(super) async fn alerting_or_warning(node: &Node) -> Result<Alerting, Error> {
    let alerting = alerting(node).await.unwrap_or_else(|error| Alerting {
        problem: Some(format!("the state of the Alertmanagers is unknown: {error}")),
        ..Alerting::default()
    });
    if let Some(problem) = &alerting.problem {
        out::note(format_args!("warning: {problem}"))?;
    }
    Ok(alerting)
}

async fn alerting(node: &Node) -> Result<Alerting, Error> {
    // Release 0.2.0 does not have the route, and a restricted reader may not use it.
    let absent = [StatusCode::NOT_FOUND, StatusCode::FORBIDDEN];
    let Some(text) = node.text_unless(node.get("/trine/v1/alerting"), &absent).await? else {
        return Ok(Alerting::default());
    };
    serde_json::from_str(&text).map_err(|error| node.unexpected(error))
}

/// Counts the alerts of a rule that notify nobody, as in `, 2 silenced`.
fn muted(rule: &Value, sent: &BTreeMap<&BTreeMap<String, String>, &SentAlert>) -> String {
    let alerts = rule["alerts"].as_array().into_iter().flatten();
    let labels = alerts.filter_map(|alert| BTreeMap::<String, String>::deserialize(&alert["labels"]).ok());
    let own: Vec<&SentAlert> = labels.filter_map(|labels| sent.get(&labels).copied()).collect();
    let silenced = own.iter().filter(|alert| !alert.silenced_by.is_empty()).count();
    let inhibited = own.iter().filter(|alert| alert.inhibited).count();
    let part = |count: usize, word: &str| if count == 0 { String::new() } else { format!(", {count} {word}") };
    part(silenced, "silenced") + &part(inhibited, "inhibited")
}

/// A line for each rule, then the errors and the alerts that notify nobody.
fn text(answer: &Value, sent: &[SentAlert]) -> String {
    let sent = sent.iter().map(|alert| (&alert.labels, alert)).collect();
    let text = |value: &Value, key: &str| value[key].as_str().unwrap_or_default().to_owned();
    let mut rows = vec![["GROUP", "RULE", "STATE", "ALERTS", "TOOK", "EVALUATED"].map(str::to_owned).to_vec()];
    let mut errors = String::new();
    let mut last_file = String::new();
    for group in answer["data"]["groups"].as_array().into_iter().flatten() {
        let file = text(group, "file");
        if file != last_file {
            rows.push(vec![format!("{file}:")]);
            last_file = file;
        }
        for rule in group["rules"].as_array().into_iter().flatten() {
            let (name, health) = (text(rule, "name"), text(rule, "health"));
            let alerts = rule["alerts"].as_array().map_or(0, Vec::len);
            let state = match (health.as_str(), rule["state"].as_str()) {
                ("ok", Some(state)) => state.to_owned(),
                ("ok", None) => "recording".to_owned(),
                ("unknown", _) => "not evaluated yet".to_owned(),
                _ => "FAILED".to_owned(),
            };
            let evaluated = text(rule, "lastEvaluation");
            // Fractions of a second are noise here.
            let evaluated = evaluated.split_once('.').map_or(evaluated.clone(), |(second, _)| format!("{second}Z"));
            rows.push(vec![
                format!("  {}", text(group, "name")),
                name.clone(),
                state,
                if alerts == 0 { String::new() } else { alerts.to_string() },
                format!("{:.3} s", rule["evaluationTime"].as_f64().unwrap_or(0.0)),
                if health == "unknown" { String::new() } else { evaluated },
            ]);
            let muted = muted(rule, &sent);
            if !muted.is_empty() {
                errors.push_str(&format!("{}: firing{muted}\n", printable(&name)));
            }
            if let Some(error) = rule["lastError"].as_str().filter(|error| !error.is_empty()) {
                writeln!(errors, "{}: {}", printable(&name), printable(error))
                    .expect("writing to a String cannot fail");
            }
        }
    }
    if rows.len() == 1 {
        return "the cluster evaluates no rules for this tenant\n".to_owned();
    }
    for warning in answer["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        writeln!(errors, "warning: {}", printable(warning)).expect("writing to a String cannot fail");
    }
    let gap = if errors.is_empty() { "" } else { "\n" };
    listed(&rows) + gap + &errors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_listed_with_their_errors() {
        let answer = serde_json::json!({"data": {"groups": [{"name": "g", "file": "a.yml", "rules": [
            {"name": "Up", "health": "ok", "state": "firing", "alerts": [{"labels": {"a": "1"}}, {"labels": {}}], "evaluationTime": 0.0123,
             "lastEvaluation": "2026-12-24T08:00:00.123Z"},
            {"name": "bad", "health": "err", "lastError": "many\u{1b}[2Jto-many", "evaluationTime": 1.0,
             "lastEvaluation": "2026-12-24T08:00:00Z"},
            {"name": "new", "health": "unknown", "evaluationTime": 0.0, "lastEvaluation": "0001-01-01T00:00:00Z"},
        ]}]}, "warnings": ["n2 does not answer"]});
        let expected = "GROUP   RULE  STATE              ALERTS  TOOK     EVALUATED
a.yml:
  g     Up    firing                  2  0.012 s  2026-12-24T08:00:00Z
  g     bad   FAILED                     1.000 s  2026-12-24T08:00:00Z
  g     new   not evaluated yet          0.000 s

bad: many\\u{1b}[2Jto-many
warning: n2 does not answer
";
        assert_eq!(text(&answer, &[]), expected);
        let silenced = SentAlert { silenced_by: vec!["id".to_owned()], ..SentAlert::default() };
        assert!(text(&answer, &[silenced]).contains("\n\nUp: firing, 1 silenced\n"));
        assert!(text(&serde_json::json!({"data": {"groups": []}}), &[]).contains("no rules"));
    }
}
