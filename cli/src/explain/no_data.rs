//! Advice for a subject without data: the services and tenants that have some.
use std::collections::BTreeSet;

use serde_json::Value as Json;
use trine_protocol::explain::Explanation;
use trine_protocol::tenant::TENANT_DEFAULT;

use super::ExplainFlags;
use super::text::period;
use crate::client::Client;
use crate::client::tenants::{HINT_TIMEOUT, list, with_data};

pub(super) async fn reason(client: &Client, flags: &ExplainFlags, explanation: &Explanation) -> String {
    let (subject, part) = match (&flags.service, &flags.alert) {
        (Some(name), _) => (format!("the service {name:?}"), "its name"),
        (_, Some(name)) => (format!("the alert {name:?}"), "--label"),
        _ => ("the query".to_owned(), "its labels"),
    };
    let tenant = flags.node.tenant().unwrap_or(TENANT_DEFAULT);
    let period = period(explanation.start_ms, explanation.end_ms);
    let names = async {
        let services = if flags.service.is_some() { services(client, explanation).await } else { BTreeSet::new() };
        list("services in this range", &services) + &list("tenants with data", &with_data(client).await)
    };
    let names = tokio::time::timeout(HINT_TIMEOUT, names).await.unwrap_or_default();
    format!("{subject} has no data in the tenant {tenant} from {period}; check {part}, --tenant and --start{names}")
}

async fn services(client: &Client, explanation: &Explanation) -> BTreeSet<String> {
    let [start, end] = [explanation.start_ms, explanation.end_ms].map(|ms| (ms / 1000).to_string());
    let mut names = BTreeSet::new();
    for (path, key) in
        [("/api/search/tag/service.name/values", "tagValues"), ("/loki/api/v1/label/service_name/values", "data")]
    {
        let found: Json = client.get(path, &[("start", &start), ("end", &end)]).await.unwrap_or_default();
        names.extend(found[key].as_array().into_iter().flatten().filter_map(Json::as_str).map(str::to_owned));
    }
    names
}
