//! `trine admin queries`: the running queries of all nodes.
use clap::Args;
use reqwest::Method;
use trine_protocol::admin::{AdminQueries, AdminQuery};
use trine_protocol::text::columns::listed;

use super::Client;
use crate::client::url::segment;
use crate::error::Error;
use crate::out;

#[derive(Debug, Args)]
pub(super) struct QueriesFlags {
    /// Stop this query. Its client gets an error.
    #[arg(long, value_name = "ID", conflicts_with = "json")]
    stop: Option<String>,
    /// Print the JSON document of the admin API.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(client: &Client, QueriesFlags { stop, json }: QueriesFlags) -> Result<(), Error> {
    if let Some(id) = stop {
        client.send(client.request(Method::DELETE, &format!("/admin/v1/queries{}", segment(&id)?))).await?;
        return out::line(format_args!("stopped query {id}"));
    }
    let running: AdminQueries = client.get("/admin/v1/queries").await?;
    for node in &running.silent {
        out::note(format_args!("warning: node {node} does not answer, so its queries are missing"))?;
    }
    out::document(json, &running, || table(&running.queries))
}

fn table(queries: &[AdminQuery]) -> String {
    if queries.is_empty() {
        return "no query is running\n".to_owned();
    }
    let mut rows = vec![["ID", "NODE", "TENANT", "LANGUAGE", "SECONDS", "QUERY"].map(str::to_owned).to_vec()];
    for AdminQuery { id, node, tenant, language, query, running_ms } in queries.iter().cloned() {
        let query = query.lines().map(str::trim).collect::<Vec<_>>().join(" ");
        rows.push(vec![id, node, tenant, language, format!("{:.1}", running_ms as f64 / 1000.0), query]);
    }
    listed(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_takes_one_line() {
        let text =
            table(&[AdminQuery { query: "a\n  or b\u{202e}".into(), running_ms: 1500, ..AdminQuery::default() }]);
        assert!(text.ends_with(" 1.5  a or b\\u{202e}\n"), "{text}");
    }
}
