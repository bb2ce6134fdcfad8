//! `trine admin audit`.
use clap::Args;
use reqwest::Method;
use serde_json::Value;
use trine_protocol::audit::{AUDIT_SOURCE, AuditRecord};
use trine_protocol::tenant::{TENANT_HEADER, TENANT_OWN};
use trine_protocol::text::columns::listed;

use super::super::out;
use super::Client;
use crate::error::Error;
use crate::moment::{Moment, now_ms};

#[derive(Debug, Args)]
pub(super) struct AuditFlags {
    /// Time of the first record.
    #[arg(long, visible_alias = "since", default_value = "-1d", allow_hyphen_values = true)]
    start: Moment,
    /// Number of records: the latest ones.
    #[arg(long, default_value_t = 100)]
    limit: usize,
    /// Print the records as JSON.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(client: &Client, AuditFlags { start, limit, json }: AuditFlags) -> Result<(), Error> {
    let query = format!("{{source={AUDIT_SOURCE:?}}}");
    let start = format!("{}000000", start.resolve(now_ms()));
    let form = [("query", query), ("start", start), ("limit", limit.to_string())];
    let request = client.node.request(Method::POST, "/loki/api/v1/query_range").form(&form);
    let answer: Value = client.call(request.header(TENANT_HEADER, TENANT_OWN)).await?;
    let streams = answer["data"]["result"].as_array().into_iter().flatten();
    let lines = streams.flat_map(|stream| stream["values"].as_array().into_iter().flatten());
    let mut records: Vec<AuditRecord> = lines
        .filter_map(|line| {
            let record: AuditRecord = serde_json::from_str(line[1].as_str()?).ok()?;
            Some(AuditRecord { time_ns: line[0].as_str()?.parse().ok()?, ..record })
        })
        .collect();
    records.sort_by_key(|record| record.time_ns);
    if json {
        let document = records.iter().map(|record| {
            let mut document = serde_json::json!(record);
            document["unix_ms"] = (record.time_ns / 1_000_000).into();
            document
        });
        return out::line(format_args!("{:#}", Value::Array(document.collect())));
    }
    match records.is_empty() {
        true => out::line("no records; the trail begins when access.mode is observe or required"),
        false => out::print(table(&records)),
    }
}

fn table(records: &[AuditRecord]) -> String {
    let head = ["TIME", "USER", "FROM", "STATUS", "ACTION"].map(str::to_owned).to_vec();
    let rows = records.iter().map(|record| {
        let time = jiff::Timestamp::from_nanosecond(record.time_ns.into()).unwrap_or_default();
        let tenant = if record.tenant.is_empty() { String::new() } else { format!(" (tenant {})", record.tenant) };
        let change = if record.change.is_empty() { String::new() } else { format!(" {}", record.change) };
        let reason = if record.reason.is_empty() { String::new() } else { format!(": {}", record.reason) };
        vec![
            format!("{time:.0}"),
            if record.user.is_empty() { "-".to_owned() } else { record.user.clone() },
            record.from.map(|from| from.to_string()).unwrap_or_default(),
            record.status.to_string(),
            format!("{}{change}{reason}{tenant}", record.action),
        ]
    });
    listed(&std::iter::once(head).chain(rows).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_has_a_row() {
        let record = AuditRecord {
            time_ns: 1_795_297_600_000_000_000,
            user: String::new(),
            from: "10.0.0.7".parse().ok(),
            action: "DELETE /admin/v1/tokens/a".to_owned(),
            tenant: "shop".to_owned(),
            status: 401,
            change: String::new(),
            reason: "no credentials".to_owned(),
        };
        let text = table(&[record]);
        assert!(
            text.contains("2026-11-21T21:46:40Z") && text.contains("tokens/a: no credentials (tenant shop)"),
            "{text}"
        );
    }
}
