//! `trine alerts`: the firing and pending alerts of a tenant.
use std::collections::BTreeMap;

use clap::Args;
use serde::Deserialize;
use serde_json::Value;
use trine_protocol::alerting::SentAlert;
use trine_protocol::text::columns::listed;

use super::list::alerting_or_warning;
use crate::client::block_on;
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::error::Error;
use crate::out;

const EXAMPLES: &str = "Examples:
  trine alerts --tenant team-a
  trine alerts --state firing --json | jq '.data.alerts[].labels'

SINCE is the time from which the condition has been true. A pending alert waits for the `for` of its rule. A silenced or \
inhibited alert notifies nobody.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct AlertsFlags {
    /// Show only the alerts in this state.
    #[arg(long, value_parser = ["firing", "pending"])]
    state: Option<String>,
    /// Print the answer of `/api/v1/alerts`.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    node: Connection,
}

/// The order of the fields is that of the list.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
struct Alert {
    state: String,
    active_at: String,
    labels: BTreeMap<String, String>,
    value: String,
}

pub fn run(flags: &AlertsFlags) -> Result<(), Error> {
    let node = Node::new(&flags.node)?;
    block_on(async {
        let mut answer: Value = node.ask(node.get("/api/v1/alerts")).await?;
        if let Some(state) = &flags.state
            && let Some(Value::Array(alerts)) = answer.pointer_mut("/data/alerts")
        {
            alerts.retain(|alert| alert["state"] == *state);
        }
        for warning in answer["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            out::note(format_args!("warning: {warning}"))?;
        }
        let alerting = alerting_or_warning(&node).await?;
        let alerts = Vec::<Alert>::deserialize(&answer["data"]["alerts"]).map_err(|error| node.unexpected(error))?;
        out::document(flags.json, &answer, || match alerts.is_empty() {
            true => format!("the tenant has no {} alerts\n", flags.state.as_deref().unwrap_or("firing or pending")),
            false => table(alerts, &alerting.alerts),
        })
    })
}

/// Firing alerts come first, and among them the oldest.
fn table(mut alerts: Vec<Alert>, sent: &[SentAlert]) -> String {
    alerts.sort();
    let sent = BTreeMap::from_iter(sent.iter().map(|alert| (&alert.labels, alert)));
    let mut rows = vec![["ALERT", "STATE", "SINCE", "VALUE", "MUTED", "LABELS"].map(str::to_owned).to_vec()];
    for Alert { state, active_at, mut labels, value } in alerts {
        let muted = match sent.get(&labels) {
            Some(sent) if !sent.silenced_by.is_empty() => "silenced",
            Some(sent) if sent.inhibited => "inhibited",
            _ => "-",
        };
        let name = labels.remove("alertname").unwrap_or_default();
        let since = active_at.split_once('.').map_or(active_at.clone(), |(second, _)| format!("{second}Z"));
        // The API writes 5 as `5e+00`.
        let value =
            value.parse::<f64>().ok().filter(|number| number.is_finite()).map_or(value, |number| number.to_string());
        let labels = Vec::from_iter(labels.iter().map(|(name, value)| format!("{name}={value:?}")));
        rows.push(vec![name, state, since, value, muted.to_owned(), labels.join(" ")]);
    }
    listed(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn firing_alerts_come_first_and_say_whether_they_notify() {
        let alerts: Vec<Alert> = serde_json::from_value(serde_json::json!([
            {"labels": {"alertname": "Slow"}, "state": "pending", "activeAt": "2026-12-24T07:00:00Z", "value": "+Inf"},
            {"labels": {"alertname": "Down", "job": "a\u{1b}"}, "state": "firing", "activeAt": "2026-12-24T08:00:00.5Z", "value": "5e-01"},
        ]))
        .unwrap();
        let sent = SentAlert { labels: alerts[1].labels.clone(), silenced_by: vec!["id".to_owned()], inhibited: false };
        let expected = r#"ALERT  STATE    SINCE                 VALUE  MUTED     LABELS
Down   firing   2026-12-24T08:00:00Z    0.5  silenced  job="a\u{1b}"
Slow   pending  2026-12-24T07:00:00Z   +Inf  -
"#;
        assert_eq!(table(alerts, &[sent]), expected);
    }
}
