//! JSON of groups, rules and alerts, as Prometheus writes it.
use trine_query::memory::Charge;
use trine_query::rules::group::Language;
use trine_query::rules::status::{AlertState, AlertStatus, GroupStatus, Health, RuleStatus};

use crate::decode::time::rfc3339_text;
use crate::error::ApiError;
use crate::request::writer::Writer;
use crate::text::json::{push_json_map, push_json_str};
use crate::text::number::{push_float_exponent, push_seconds_short};

/// Go's time of what has not happened.
const NEVER: &str = "0001-01-01T00:00:00Z";

/// Appends a group. Its rules have `null` instead of their alerts if these are excluded.
pub(super) fn push_group(
    writer: &mut Writer,
    group: GroupStatus,
    excludes_alerts: bool,
    held: &mut Charge,
) -> Result<(), ApiError> {
    let out = writer.text();
    push_text(out, "{\"name\":", &group.name);
    push_text(out, ",\"file\":", &group.file);
    out.push_str(",\"rules\":");
    writer.nested_list(group.rules, |writer, rule| {
        // Loki has no rule without this field.
        let has_error = group.language == Language::LogQl || rule.last_error.is_some();
        push_rule(writer, rule, has_error, excludes_alerts, held)
    })?;
    let out = writer.text();
    push_duration(out, ",\"interval\":", group.interval_ms);
    out.push_str(&format!(",\"limit\":{}", group.limit));
    push_evaluation(out, group.evaluation_s, group.last_evaluation_ms);
    out.push('}');
    Ok(())
}

fn push_rule(
    writer: &mut Writer,
    mut rule: RuleStatus,
    has_error: bool,
    excludes_alerts: bool,
    held: &mut Charge,
) -> Result<(), ApiError> {
    let out = writer.text();
    out.push('{');
    if let Some(alerting) = &rule.alerting {
        push_text(out, "\"state\":", alerting.state.map_or("unknown", AlertState::text));
        out.push(',');
    }
    push_text(out, "\"name\":", &rule.name);
    push_text(out, ",\"query\":", &rule.query);
    if let Some(alerting) = &rule.alerting {
        push_duration(out, ",\"duration\":", alerting.for_ms);
        push_duration(out, ",\"keepFiringFor\":", alerting.keep_firing_for_ms);
    }
    out.push_str(",\"labels\":");
    push_json_map(out, rule.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    if let Some(alerting) = &mut rule.alerting {
        out.push_str(",\"annotations\":");
        push_json_map(out, alerting.annotations.iter().map(|(name, text)| (name.as_str(), text.as_str())));
        out.push_str(",\"alerts\":");
        if excludes_alerts {
            out.push_str("null");
        } else {
            push_alerts(writer, alerting.alerts.drain(..), held)?;
        }
    }
    let out = writer.text();
    let health = match rule.health {
        Health::Unknown => "unknown",
        Health::Ok => "ok",
        Health::Err => "err",
    };
    push_text(out, ",\"health\":", health);
    if has_error {
        push_text(out, ",\"lastError\":", rule.last_error.as_deref().unwrap_or_default());
    }
    push_evaluation(out, rule.evaluation_s, rule.last_evaluation_ms);
    push_text(out, ",\"type\":", if rule.alerting.is_some() { "alerting" } else { "recording" });
    out.push('}');
    Ok(())
}

/// Appends a list of alerts. Each one is dropped once it is written, and given back to `held`.
pub(super) fn push_alerts(
    writer: &mut Writer,
    alerts: impl Iterator<Item = AlertStatus>,
    held: &mut Charge,
) -> Result<(), ApiError> {
    writer.list(alerts, |out, alert| {
        push_alert(out, &alert);
        held.sub(alert.texts_bytes());
    })
}

fn push_alert(out: &mut String, alert: &AlertStatus) {
    out.push_str("{\"labels\":");
    push_json_map(out, alert.labels.iter());
    out.push_str(",\"annotations\":");
    push_json_map(out, alert.annotations.iter().map(|(name, text)| (name.as_str(), text.as_str())));
    push_text(out, ",\"state\":", alert.state.text());
    push_text(out, ",\"activeAt\":", &time_text(alert.active_at_ms));
    if let Some(since_ms) = alert.keep_firing_since_ms {
        push_text(out, ",\"keepFiringSince\":", &time_text(since_ms));
    }
    out.push_str(",\"value\":\"");
    push_float_exponent(out, alert.value);
    out.push_str("\"}");
}

fn push_text(out: &mut String, key: &str, text: &str) {
    out.push_str(key);
    push_json_str(out, text);
}

fn push_duration(out: &mut String, key: &str, ms: u64) {
    out.push_str(key);
    push_seconds_short(out, i64::try_from(ms).unwrap_or(i64::MAX));
}

fn push_evaluation(out: &mut String, seconds: f64, started_ms: i64) {
    let seconds = if seconds.is_finite() { seconds } else { 0.0 };
    out.push_str(&format!(",\"evaluationTime\":{seconds}"));
    let last = if started_ms == 0 { NEVER.to_owned() } else { time_text(started_ms) };
    push_text(out, ",\"lastEvaluation\":", &last);
}

fn time_text(ms: i64) -> String {
    rfc3339_text(ms.saturating_mul(1_000_000))
}
