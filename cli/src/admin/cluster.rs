//! `trine admin status`, `flush` and `remove-node`.
use std::time::Duration;

use clap::Args;
use trine_protocol::admin::{AdminCluster, AdminNode, AdminOperations, AdminShard, FlushReport, RemovedNode};
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;
use trine_store::level::is_first_release;

use super::{Client, bytes, bytes_of, operations};
use crate::error::Error;
use crate::out;

#[derive(Debug, Args)]
pub struct StatusFlags {
    /// Refresh the output every second.
    #[arg(long)]
    watch: bool,
    /// Print the JSON documents of the admin API.
    #[arg(long)]
    json: bool,
}

pub(super) async fn status(client: &Client, StatusFlags { watch, json }: StatusFlags) -> Result<(), Error> {
    loop {
        let cluster: AdminCluster = client.get("/admin/v1/cluster").await?;
        let (nodes, shards): (Vec<AdminNode>, Vec<AdminShard>) = match cluster.shards_count {
            0 => (Vec::new(), Vec::new()),
            _ => (client.get("/admin/v1/nodes").await?, client.get("/admin/v1/shards").await?),
        };
        let text = if json {
            let document = serde_json::json!({ "cluster": cluster, "nodes": nodes, "shards": shards });
            format!("{document:#}\n")
        } else if shards.is_empty() {
            let text = without_cluster(&client.node.url, &cluster, &client.readiness().await?);
            if !watch {
                return Err(Error::Admin(text));
            }
            format!("{text}\n")
        } else if is_first_release(&cluster.version) {
            // That release has no operations.
            table(&cluster, &nodes, &shards)
        } else {
            let operations: AdminOperations = client.get("/admin/v1/operations").await?;
            table(&cluster, &nodes, &shards) + &operations::open(&operations)
        };
        if !watch {
            return out::print(text);
        }
        // Clear the screen and go home.
        out::styled("\x1b[2J\x1b[H")?;
        out::print(text)?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// The status of a node that knows no shards, in one sentence.
fn without_cluster(url: &str, cluster: &AdminCluster, readiness: &str) -> String {
    // It may have found its cluster since it was asked.
    let why = if readiness == "ready" { "it has just joined its cluster; try again" } else { readiness };
    format!("{} at {url}, version {}, has no shards yet: {why}", cluster.node, cluster.version)
}

/// The status as a person reads it.
fn table(cluster: &AdminCluster, nodes: &[AdminNode], shards: &[AdminShard]) -> String {
    let health = match cluster.shards_without_leader.len() {
        0 => "every shard has a leader".to_owned(),
        n => format!("{} WITHOUT A LEADER: {:?}", counted(n, "shard[s]"), cluster.shards_without_leader),
    };
    let mut lines = vec![
        format!(
            "cluster {}  version {}  {}  {}",
            cluster.id,
            cluster.version,
            counted(nodes.len(), "node[s]"),
            counted(shards.len(), "shard[s]")
        ),
        format!("metadata leader {}  {health}", cluster.metadata_leader.as_deref().unwrap_or("NONE")),
    ];
    let warnings = cluster.warnings.iter().chain(&cluster.failing_receivers);
    lines.extend(warnings.map(|warning| format!("WARNING: {}", printable(warning))));
    format!("{}\n\n{}\n{}", lines.join("\n"), node_table(nodes), shard_table(shards))
}

fn node_table(nodes: &[AdminNode]) -> String {
    let head =
        ["NODE", "STATE", "VERSION", "ADDRESS", "ZONE", "LEADERS", "REPLICAS", "MEMORY", "DISK USED", "DISK FREE"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(nodes.iter().map(|node| {
        vec![
            node.name.clone(),
            state_of(node),
            node.version.clone(),
            node.http_address.as_ref().unwrap_or(&node.address).clone(),
            node.zone.clone(),
            node.leaders_count.to_string(),
            node.replicas_count.to_string(),
            bytes_of(node.memory_bytes, node.memory_budget_bytes),
            bytes(node.disk_used_bytes),
            bytes(node.disk_free_bytes),
        ]
    }));
    listed(&rows)
}

fn shard_table(shards: &[AdminShard]) -> String {
    let head = ["SHARD", "LEADER", "TERM", "APPLIED", "HEAD", "BLOCKS", "FILES", "REPLICAS (lag)"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for shard in shards {
        let applied = shard.applied.unwrap_or(0);
        let replicas = shard.replicas.iter().map(|replica| {
            let kind = if replica.voter { "" } else { " learner" };
            let lag = replica.matched.map_or_else(|| "?".to_owned(), |at| applied.saturating_sub(at).to_string());
            format!("{}{kind} ({lag})", replica.node)
        });
        rows.push(vec![
            shard.shard.to_string(),
            shard.leader.as_deref().unwrap_or("NONE").to_owned(),
            shard.term.to_string(),
            applied.to_string(),
            bytes(shard.head_bytes.unwrap_or(0)),
            bytes(shard.blocks_bytes.unwrap_or(0)),
            shard.blocks_count.unwrap_or(0).to_string(),
            replicas.collect::<Vec<_>>().join(", "),
        ]);
    }
    listed(&rows)
}

fn state_of(node: &AdminNode) -> String {
    let state = match (node.alive, node.disk_full, node.ready) {
        _ if node.drained => "drained",
        (false, _, _) => "DEAD",
        // It answers queries, and takes no writes until there is room.
        (true, true, _) => "DISK FULL",
        (true, false, false) => "not ready",
        (true, false, true) if node.draining => "draining",
        (true, false, true) if node.maintenance_until_unix_ms.is_some() => "maintenance",
        (true, false, true) => match &node.slow {
            Some(cause) => return format!("SLOW {}", cause.to_uppercase()),
            None => "ready",
        },
    };
    state.to_owned()
}

pub(super) async fn flush(client: &Client) -> Result<(), Error> {
    let spinner = out::spinner("writing data in memory to blocks");
    let request = client.post("/admin/v1/flush").timeout(Duration::from_secs(120));
    let report: Result<FlushReport, Error> = client.call(request).await;
    spinner.finish_and_clear();
    let report = report?;
    out::line(format_args!(
        "{} flushed: {}, {}",
        counted(report.shards.len(), "shard[s]"),
        counted(report.blocks_count, "block[s]"),
        bytes(report.bytes)
    ))
}

#[derive(Debug, Args)]
pub(super) struct RemoveNodeFlags {
    /// Name of the node.
    #[arg(value_name = "NODE")]
    name: String,
    /// Remove a node that is alive. The cluster moves its data away first. Stop the node then: the cluster forgets it once
    /// it has been away for 10 minutes.
    #[arg(long)]
    drain: bool,
}

pub(super) async fn remove_node(client: &Client, flags: RemoveNodeFlags) -> Result<(), Error> {
    let RemoveNodeFlags { name, drain } = flags;
    let removed: RemovedNode = client
        .call(client.post(&format!("/admin/v1/nodes/{name}/remove?drain={drain}")).timeout(Duration::from_secs(15)))
        .await?;
    out::line(format_args!(
        "removing node {} (id {}) after its {} moved to other nodes; `trine admin healing` shows the progress",
        removed.name,
        removed.id,
        counted(removed.replicas_count, "replica[s] ha[s|ve]")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_names_what_is_wrong() {
        let cluster = AdminCluster { shards_without_leader: vec![3], ..AdminCluster::default() };
        let text =
            table(&cluster, &[AdminNode { name: "n1".into(), ..AdminNode::default() }], &[AdminShard::default()]);
        assert!(text.contains("WITHOUT A LEADER: [3]") && text.contains("DEAD") && text.contains("NONE"), "{text}");
    }

    #[test]
    fn the_names_and_addresses_of_pods_keep_their_columns() {
        let name = "observability-trine-10".to_owned();
        let address = format!("{name}.observability-trine-headless.monitoring.svc.cluster.local:9090");
        let short = AdminNode { zone: "ZONE".into(), drained: true, ..AdminNode::default() };
        let text = node_table(&[AdminNode { name, address, ..short.clone() }, short]);
        assert!(text.lines().all(|line| line.find("ZONE") == text.find("ZONE")), "{text}");
        assert_eq!(text.matches("drained").count(), 2, "{text}");
    }

    #[test]
    fn a_node_that_takes_no_writes_is_not_ready_for_an_operator() {
        for (alive, disk_full, ready, state) in [
            (true, false, true, "ready"),
            (true, true, true, "DISK FULL"),
            (true, true, false, "DISK FULL"),
            (true, false, false, "not ready"),
            (false, true, true, "DEAD"),
        ] {
            assert_eq!(state_of(&AdminNode { alive, disk_full, ready, ..AdminNode::default() }), state);
        }
    }

    #[test]
    fn a_slow_node_shows_its_cause_while_it_lives() {
        let slow = AdminNode { alive: true, ready: true, slow: Some("disk".into()), ..AdminNode::default() };
        assert_eq!(state_of(&slow), "SLOW DISK");
        assert_eq!(state_of(&AdminNode { alive: false, ..slow }), "DEAD");
    }

    #[test]
    fn a_node_without_a_cluster_says_what_it_waits_for() {
        let cluster = AdminCluster { node: "n1".into(), version: "1".into(), ..AdminCluster::default() };
        let said = without_cluster("http://a:1", &cluster, "not in a cluster yet: it waits for n2");
        assert_eq!(said, "n1 at http://a:1, version 1, has no shards yet: not in a cluster yet: it waits for n2");
    }
}
