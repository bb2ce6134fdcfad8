//! `trine admin maintenance`, `activate` and `may-stop`.
use std::time::{Duration, Instant};

use reqwest::StatusCode;
use reqwest::header::RETRY_AFTER;
use trine_protocol::admin::{NodeMaintenance, NodeRequest, NodeState, StopRequest};

use super::super::out;
use super::Client;
use crate::error::{Error, chain};
use crate::moment::utc;

/// Longest wait for an answer, for which all nodes are asked.
const PATIENCE: Duration = Duration::from_secs(30);
/// Interval at which a node that may not stop yet is asked about again.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Changes the state of a node.
pub(super) async fn change(client: &Client, name: &str, state: NodeState, for_s: Option<u64>) -> Result<(), Error> {
    let request = client.http.patch(format!("{}/admin/v1/nodes/{name}", client.url)).timeout(PATIENCE);
    let node: NodeMaintenance =
        client.call(request.json(&NodeRequest { state: Some(state), for_s, ..NodeRequest::default() })).await?;
    match node.maintenance_until_unix_ms {
        Some(until_ms) => {
            let until = utc(i64::try_from(until_ms).unwrap_or(i64::MAX), "%Y-%m-%d %H:%M:%S UTC");
            out::line(format_args!(
                "{name} leads nothing and gets no new replicas until {until}; `trine admin activate {name}` ends that earlier"
            ))
        }
        None => out::line(format_args!("{name} is active")),
    }
}

/// Changes the zone or the weight of a node.
pub(super) async fn configure(
    client: &Client,
    name: &str,
    zone: Option<String>,
    weight: Option<u32>,
) -> Result<(), Error> {
    let request = client.http.patch(format!("{}/admin/v1/nodes/{name}", client.url)).timeout(PATIENCE);
    let change = NodeRequest { zone, weight, ..NodeRequest::default() };
    let _node: NodeMaintenance = client.call(request.json(&change)).await?;
    out::line(format_args!("{name} is changed; `trine admin rebalance --dry-run` shows what that moves"))
}

fn permit_url(client: &Client, name: &str) -> String {
    format!("{}/admin/v1/nodes/{name}/stop-permit", client.url)
}

fn no_answer(client: &Client, error: &reqwest::Error) -> Error {
    Error::Admin(format!("no answer from {}: {}", client.url, chain(error)))
}

/// Ends the reservation of a stop.
pub(super) async fn release_stop(client: &Client, name: &str) -> Result<(), Error> {
    let failed = |error| no_answer(client, &error);
    let reply = client.http.delete(permit_url(client, name)).timeout(PATIENCE).send().await.map_err(failed)?;
    match reply.status() {
        StatusCode::NO_CONTENT => out::line(format_args!("{name} has no permit to stop")),
        status => Err(client.refused(status, &reply.bytes().await.map_err(failed)?).await),
    }
}

/// Succeeds if a node can stop, and waits for that as long as waiting helps. With `reserve_s`, it also reserves the stop.
pub(super) async fn may_stop(client: &Client, name: &str, wait: Duration, reserve_s: Option<u64>) -> Result<(), Error> {
    let began = Instant::now();
    loop {
        let request = match reserve_s {
            Some(for_s) => client.http.put(permit_url(client, name)).json(&StopRequest { for_s }),
            None => client.http.get(format!("{}/admin/v1/nodes/{name}/may-stop", client.url)),
        };
        let failed = |error| no_answer(client, &error);
        let reply = request.timeout(PATIENCE).send().await.map_err(failed)?;
        let status = reply.status();
        // Another status says that the node serves nobody, so its end costs nothing.
        let is_passing = status == StatusCode::CONFLICT && reply.headers().contains_key(RETRY_AFTER);
        if status == StatusCode::OK {
            return out::line(format_args!("{name} may stop"));
        }
        let body = reply.bytes().await.map_err(failed)?;
        if !is_passing || began.elapsed() >= wait {
            return Err(client.refused(status, &body).await);
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}

/// Reads `200` or `200%`.
pub(super) fn percent(text: &str) -> Result<u32, String> {
    text.trim_end_matches('%').parse().map_err(|_| "expected a percentage, such as 200".to_owned())
}
