//! The tenants that have data, for hints after an empty answer.
use std::collections::BTreeSet;
use std::time::Duration;

use trine_protocol::overview::Overview;
use trine_protocol::tenant::TENANT_DEFAULT;
use trine_protocol::text::columns::printable;

use super::Client;

/// Longest wait for names that are only a help.
pub(crate) const HINT_TIMEOUT: Duration = Duration::from_secs(5);
const NAMES_MAX: usize = 20;

/// Returns the tenants with data that the client may read. A node that does not tell gives none.
pub(crate) async fn with_data(client: &Client) -> BTreeSet<String> {
    let overview: Overview = client.get("/trine/v1/overview", &[]).await.unwrap_or_default();
    let with_data = overview.tenants.into_iter().filter(|tenant| tenant.samples + tenant.lines + tenant.spans > 0);
    with_data.map(|tenant| tenant.name).collect()
}

/// Returns further lines for an error if other tenants have data, and this one has none.
pub(crate) async fn empty_tenant(client: &Client, tenant: Option<&str>) -> Option<String> {
    let tenant = tenant.unwrap_or(TENANT_DEFAULT);
    let others = tokio::time::timeout(HINT_TIMEOUT, with_data(client)).await.ok()?;
    if others.is_empty() || tenant.split('|').any(|name| others.contains(name)) {
        return None;
    }
    Some(format!("\nthe tenant {tenant:?} has no data in Trine; check --tenant{}", list("tenants with data", &others)))
}

/// Returns a further line with the first names, if there are any.
pub(crate) fn list(title: &str, names: &BTreeSet<String>) -> String {
    let first: Vec<String> = names.iter().take(NAMES_MAX).map(|name| printable(name)).collect();
    let more = if names.len() > NAMES_MAX { ", …" } else { "" };
    if names.is_empty() { String::new() } else { format!("\n{title}: {}{more}", first.join(", ")) }
}
