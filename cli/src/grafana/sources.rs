//! The three data sources of a tenant with their links, as Grafana's documents. Pure.
#[cfg(test)]
mod releases;

use serde_json::{Value as Json, json};
use trine_protocol::tenant::TENANT_DEFAULT;
use trine_store::model::signal::key_hash;

use super::link::{TRACE_ID_PATTERN, VALUE, Way};
use super::trial::AROUND_MINUTES;

/// Description of the correlations, by which a later run tells them from the user's own.
pub(super) const OUR_CORRELATION: &str = "Written by trine grafana";
/// Longest tenant that fits into a uid, which has up to 40 characters.
const UID_TENANT_CHARS_MAX: usize = 26;
/// Longest range of the lists of tags, and the longest that Grafana offers. Without it, Grafana sends no range.
const TAGS_RANGE_S: u32 = 7 * 24 * 3600;

/// A tenant with the ways of its links.
#[derive(Debug)]
pub(super) struct Tenant {
    pub(super) name: String,
    pub(super) ways: Vec<Way>,
    pub(super) scrape_s: u64,
}

impl Tenant {
    /// The scrape interval as Grafana reads it: with only one unit.
    pub(super) fn time_interval(&self) -> String {
        match self.scrape_s % 60 {
            0 => format!("{}m", self.scrape_s / 60),
            _ => format!("{}s", self.scrape_s),
        }
    }
}

/// The way from Grafana to the cluster. It holds no token.
#[derive(Debug)]
pub(super) struct Connection<'a> {
    /// A URL, or a reference to a variable of Grafana.
    pub(super) url: &'a str,
    pub(super) token_variable: Option<&'a str>,
    pub(super) tenant_variable: Option<&'a str>,
    /// Whether Grafana sends the tokens of its user.
    pub(super) forwards_identity: bool,
}

impl Connection<'_> {
    fn has_scheme(&self, scheme: &str) -> bool {
        self.url.split_once("://").is_some_and(|(own, _)| own.eq_ignore_ascii_case(scheme))
    }

    /// Whether the source of traces sends its token as a header. Grafana 13.0 and older need TLS for its basic auth.
    pub(super) fn has_bearer(&self) -> bool {
        self.token_variable.is_some() && !self.has_scheme("https")
    }

    /// Whether each release of Grafana can stream. Grafana 12 and older use TLS for gRPC if, and only if, basic auth is on.
    /// A URL in a variable may have either scheme. A stream carries no identity.
    fn can_stream(&self) -> bool {
        !self.forwards_identity
            && (self.has_scheme("http") || (self.has_scheme("https") && self.token_variable.is_some()))
    }
}

/// Uid of the data source for `metrics`, `logs` or `traces`.
pub(super) fn uid(signal: &str, tenant: &str) -> String {
    let is_plain = |c: &char| c.is_ascii_lowercase() || c.is_ascii_digit() || *c == '-';
    if tenant == TENANT_DEFAULT {
        format!("trine-{signal}")
    } else if tenant.len() <= UID_TENANT_CHARS_MAX && tenant.chars().all(|c| is_plain(&c)) {
        format!("trine-{signal}-{tenant}")
    } else {
        let plain: String = tenant.to_ascii_lowercase().chars().filter(is_plain).take(9).collect();
        format!("trine-{signal}-{plain}_{:016x}", key_hash(tenant, &[]))
    }
}

/// The data sources of a tenant, without a token. Each has its `correlations`.
pub(super) fn of_tenant(tenant: &Tenant, connection: &Connection<'_>) -> [Json; 3] {
    let source = |signal: &str, kind: &str, mut settings: Json| {
        let suffix = if tenant.name == TENANT_DEFAULT { String::new() } else { format!(" ({})", tenant.name) };
        let mut secure = json!({"httpHeaderValue1": tenant.name});
        settings["httpHeaderName1"] = "X-Scope-OrgID".into();
        if connection.forwards_identity {
            settings["oauthPassThru"] = true.into();
        }
        if signal == "traces" {
            // Grafana shows no warning about traces, so a partial answer would look complete.
            settings["httpHeaderName2"] = "X-Trine-Strict".into();
            secure["httpHeaderValue2"] = "true".into();
        } else {
            // Grafana asks both sources for rules in the same way. This header lets each show only its own.
            settings["manageAlerts"] = true.into();
            settings["httpHeaderName2"] = "X-Trine-Rules".into();
            secure["httpHeaderValue2"] = signal.into();
        }
        let mut source = json!({
            "name": format!("Trine {signal}{suffix}"),
            "uid": uid(signal, &tenant.name),
            "type": kind,
            "access": "proxy",
            "url": connection.url,
            "jsonData": settings,
            "secureJsonData": secure,
        });
        if signal == "traces" && connection.has_bearer() {
            source["jsonData"]["httpHeaderName3"] = "Authorization".into();
        } else if connection.token_variable.is_some() {
            source["basicAuth"] = true.into();
            source["basicAuthUser"] = "grafana".into();
        }
        source
    };
    let metrics = json!({
        "httpMethod": "POST",
        "prometheusType": "Prometheus",
        "prometheusVersion": "2.50.1",
        "timeInterval": tenant.time_interval(),
    });
    let traces = json!({
        "httpMethod": "GET",
        "streamingEnabled": {"search": connection.can_stream(), "metrics": connection.can_stream()},
        "timeRangeForTags": TAGS_RANGE_S,
        "serviceMap": {"datasourceUid": uid("metrics", &tenant.name)},
        "nodeGraph": {"enabled": true},
        "search": {"hide": false},
        "traceQuery": {"timeShiftEnabled": true, "spanStartTimeShift": "-30m", "spanEndTimeShift": "30m"},
    });
    let mut sources = [
        source("metrics", "prometheus", metrics),
        source("logs", "loki", json!({"maxLines": 1000})),
        source("traces", "tempo", traces),
    ];
    for way in &tenant.ways {
        add_link(&mut sources, &tenant.name, way);
    }
    sources
}

/// Makes a data source of a provisioning file take its token from a variable of Grafana.
pub(super) fn refer_to_token(source: &mut Json, variable: &str) {
    let (key, scheme) =
        if source["basicAuth"] == true { ("basicAuthPassword", "") } else { ("httpHeaderValue3", "Bearer ") };
    source["secureJsonData"][key] = format!("{scheme}${variable}").into();
}

fn add_link([metrics, logs, traces]: &mut [Json; 3], tenant: &str, way: &Way) {
    let around = |signal| {
        let (before, after) = (format!("-{AROUND_MINUTES}m"), format!("{AROUND_MINUTES}m"));
        json!({"datasourceUid": uid(signal, tenant), "spanStartTimeShift": before, "spanEndTimeShift": after})
    };
    match way {
        Way::SpanToTraceLogs { query } => {
            let mut link = around("logs");
            link["customQuery"] = true.into();
            link["query"] = query.as_str().into();
            traces["jsonData"]["tracesToLogsV2"] = link;
        }
        // A data source of traces has room for only one link to logs, so the second is a correlation.
        Way::SpanToPodLogs { query } => {
            push(&mut traces["correlations"], correlation("Logs of the pod", &uid("logs", tenant), "traceID", query));
        }
        Way::SpanToMetrics { queries } => {
            let link = &mut traces["jsonData"]["tracesToMetrics"];
            if link.is_null() {
                *link = around("metrics");
            }
            for (name, query) in queries {
                push(&mut link["queries"], json!({"name": name, "query": query}));
            }
        }
        Way::LineToTrace { field } => {
            let (name, kind, matcher) = match field {
                Some(field) => ("Trace", "label", field.as_str()),
                None => ("Trace in the line", "regex", TRACE_ID_PATTERN),
            };
            let derived = json!({"name": name, "datasourceUid": uid("traces", tenant), "matcherType": kind,
                "matcherRegex": matcher, "url": "${__value.raw}", "urlDisplayLabel": "Show the trace"});
            push(&mut logs["jsonData"]["derivedFields"], derived);
        }
        Way::LineToMetrics { pattern, queries } => {
            for (title, query) in queries {
                let mut link = correlation(title, &uid("metrics", tenant), "Line", query);
                link["config"]["transformations"] =
                    json!([{"type": "regex", "field": "labels", "expression": pattern, "mapValue": VALUE}]);
                push(&mut logs["correlations"], link);
            }
        }
        Way::ExemplarToTrace { label } => {
            let destination = json!({"name": label, "datasourceUid": uid("traces", tenant)});
            push(&mut metrics["jsonData"]["exemplarTraceIdDestinations"], destination);
        }
    }
}

fn correlation(label: &str, target: &str, field: &str, query: &str) -> Json {
    json!({"label": label, "description": OUR_CORRELATION, "targetUID": target,
        "config": {"type": "query", "field": field, "target": {"expr": query}}})
}

/// Appends to a list, which begins as null.
fn push(list: &mut Json, item: Json) {
    match list {
        Json::Array(items) => items.push(item),
        _ => *list = json!([item]),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_tenant_has_a_uid_that_grafana_takes() {
        let long = ["a".repeat(26), "a".repeat(27), "a".repeat(150)];
        let tenants = ["default", "team-a", "Team-A", "team_a", "team.a", "it's(*)!", &long[0], &long[1], &long[2]];
        let uids: BTreeSet<String> = tenants.iter().map(|tenant| uid("metrics", tenant)).collect();
        assert_eq!(uids.len(), tenants.len());
        assert!(uids.contains("trine-metrics") && uids.contains("trine-metrics-team-a"));
        for uid in uids {
            assert!(uid.len() <= 40 && uid.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)), "{uid}");
        }
    }
}
