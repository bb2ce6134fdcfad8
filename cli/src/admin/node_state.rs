//! `trine admin maintenance`, `activate`, `configure-node` and `may-stop`.
use std::time::{Duration, Instant};

use clap::{ArgGroup, Args};
use reqwest::header::RETRY_AFTER;
use reqwest::{Method, StatusCode};
use trine_protocol::admin::{NodeMaintenance, NodeRequest, NodeState, StopRequest};

use super::super::out;
use super::Client;
use crate::error::Error;
use crate::moment::{seconds, utc};
use crate::share;

/// Interval at which a node that may not stop yet is asked about again.
const ASK_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct MaintenanceFlags {
    /// Name of the node.
    #[arg(value_name = "NODE")]
    name: String,
    /// Length of the maintenance, such as 90s, 30m or 2h: at most a week.
    #[arg(long = "for", value_name = "TIME", default_value = "30m", value_parser = seconds)]
    for_s: f64,
}

pub(super) async fn maintenance(client: &Client, flags: MaintenanceFlags) -> Result<(), Error> {
    let MaintenanceFlags { name, for_s } = flags;
    change(client, &name, NodeState::Maintenance, Some(for_s.ceil() as u64)).await
}

#[derive(Debug, Args)]
pub(super) struct ActivateFlags {
    /// Name of the node.
    #[arg(value_name = "NODE")]
    name: String,
}

pub(super) async fn activate(client: &Client, ActivateFlags { name }: ActivateFlags) -> Result<(), Error> {
    change(client, &name, NodeState::Active, None).await
}

/// Changes the state of a node.
async fn change(client: &Client, name: &str, state: NodeState, for_s: Option<u64>) -> Result<(), Error> {
    let request = client.request(Method::PATCH, &format!("/admin/v1/nodes/{name}"));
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

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").args(["zone", "weight"]).required(true).multiple(true))]
pub(super) struct ConfigureNodeFlags {
    /// Name of the node.
    #[arg(value_name = "NODE")]
    name: String,
    /// Zone. It overrides the node's file.
    #[arg(long)]
    zone: Option<String>,
    /// Share of data, in percent of other nodes' share, such as 200%.
    #[arg(long, value_name = "PERCENT", value_parser = share::whole_percent)]
    weight: Option<u32>,
}

/// Changes the zone or the weight of a node.
pub(super) async fn configure(client: &Client, flags: ConfigureNodeFlags) -> Result<(), Error> {
    let ConfigureNodeFlags { name, zone, weight } = flags;
    let request = client.request(Method::PATCH, &format!("/admin/v1/nodes/{name}"));
    let change = NodeRequest { zone, weight, ..NodeRequest::default() };
    let _node: NodeMaintenance = client.call(request.json(&change)).await?;
    out::line(format_args!("{name} is changed; `trine admin rebalance --dry-run` shows what that moves"))
}

fn permit_path(name: &str) -> String {
    format!("/admin/v1/nodes/{name}/stop-permit")
}

/// Ends the reservation of a stop.
async fn release_stop(client: &Client, name: &str) -> Result<(), Error> {
    let failed = |error| client.no_answer(&error);
    let reply = client.request(Method::DELETE, &permit_path(name)).send().await.map_err(failed)?;
    match reply.status() {
        StatusCode::NO_CONTENT => out::line(format_args!("{name} has no permit to stop")),
        status => Err(client.refused(status, &reply.bytes().await.map_err(failed)?).await),
    }
}

#[derive(Debug, Args)]
pub(super) struct MayStopFlags {
    /// Name of the node.
    #[arg(value_name = "NODE", env = "TRINE__NODE__NAME")]
    name: String,
    /// Time to wait while another node restarts or catches up, such as 90s or 5m.
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    wait: Option<f64>,
    /// Reserve the stop, so that other nodes wait until this one has restarted or this time is over, such as 10m.
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    reserve: Option<f64>,
    /// End the reservation.
    #[arg(long, conflicts_with_all = ["wait", "reserve"])]
    release: bool,
}

/// Succeeds if a node can stop, and waits for that as long as waiting helps. With `reserve_s`, it also reserves the stop.
pub(super) async fn may_stop(client: &Client, flags: MayStopFlags) -> Result<(), Error> {
    let MayStopFlags { name, wait, reserve, release } = flags;
    if release {
        return release_stop(client, &name).await;
    }
    let wait = Duration::try_from_secs_f64(wait.unwrap_or(0.0)).unwrap_or(Duration::MAX);
    let reserve_s = reserve.map(|for_s| for_s.ceil() as u64);
    let began = Instant::now();
    loop {
        let request = match reserve_s {
            Some(for_s) => client.request(Method::PUT, &permit_path(&name)).json(&StopRequest { for_s }),
            None => client.request(Method::GET, &format!("/admin/v1/nodes/{name}/may-stop")),
        };
        let failed = |error| client.no_answer(&error);
        let reply = request.send().await.map_err(failed)?;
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
