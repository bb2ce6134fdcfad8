//! `trine admin recover-shard`.
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use trine_protocol::admin::{AdminLostShard, AdminRecovery, AdminSurvivor, RecoveryRequest};
use trine_protocol::text::columns::{listed, printable};

use super::super::out;
use super::{Client, bytes, outcome};
use crate::error::Error;

/// Longest wait for the recovered shards to have leaders.
const PATIENCE: Duration = Duration::from_secs(300);

const RECOVER_EXAMPLES: &str = "Examples:
  trine admin recover-shard 7  # survivors, and writes that may be missing
  trine admin recover-shard all
  # continue from the best survivor
  trine admin recover-shard 7 --confirm-cluster ID

The metadata group must have a leader.";

/// Flags of `trine admin recover-shard`.
#[derive(Debug, Args)]
#[command(after_help = RECOVER_EXAMPLES)]
pub(super) struct RecoverShardFlags {
    /// Number of the shard, or `all` for every shard without a majority.
    #[arg(value_name = "SHARD")]
    shards: Shards,
    /// Id of the cluster. Without it, the command shows its plan and changes nothing.
    #[arg(long, value_name = "CLUSTER_ID")]
    confirm_cluster: Option<String>,
    /// Print the JSON document of the admin API.
    #[arg(long)]
    json: bool,
}

/// One shard, or all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shards {
    One(u32),
    All,
}

impl FromStr for Shards {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "all" => Ok(Self::All),
            _ => text.parse().map(Self::One).map_err(|_| "give the number of a shard, or `all`"),
        }
    }
}

pub(super) async fn run(client: &Client, flags: RecoverShardFlags) -> Result<(), Error> {
    let shard = match flags.shards {
        Shards::One(shard) => Some(shard),
        Shards::All => None,
    };
    let is_confirmed = flags.confirm_cluster.is_some();
    let recovery: AdminRecovery = match flags.confirm_cluster {
        Some(confirm_cluster) => {
            recover(client, &RecoveryRequest { shards: Vec::from_iter(shard), confirm_cluster }).await?
        }
        None => {
            let shard = shard.map(|shard| shard.to_string());
            client.get_with("/admin/v1/recovery", shard.as_deref().map(|shard| ("shard", shard))).await?
        }
    };
    out::document(flags.json, &recovery, || text(&recovery, is_confirmed))
}

async fn recover(client: &Client, request: &RecoveryRequest) -> Result<AdminRecovery, Error> {
    let spinner = out::spinner("waiting for the shards to have leaders");
    let post = client.post("/admin/v1/recovery").timeout(PATIENCE);
    let recovery = client.call(post.json(request)).await;
    spinner.finish_and_clear();
    recovery
}

fn text(recovery: &AdminRecovery, is_done: bool) -> String {
    let mut text: String = recovery.shards.iter().map(shard).collect();
    if !recovery.kept_aside.is_empty() {
        let mut rows = vec![["SHARD", "REPLICA", "NODE"].map(str::to_owned).to_vec()];
        let kept = recovery.kept_aside.iter();
        rows.extend(kept.map(|kept| vec![kept.shard.to_string(), kept.replica.to_string(), kept.node.clone()]));
        let table = listed(&rows);
        text += &format!(
            "These replicas are kept aside. A disk that comes back adds the data that only it has.\n{table}\n"
        );
    }
    text + &match recovery.shards.len() {
        0 => "every shard has its majority\n".to_owned(),
        _ if is_done => {
            "done: each of these shards has a leader again. `trine admin status` shows the new replicas\n".to_owned()
        }
        _ => format!(
            "no changes made. If the lost nodes cannot come back with their disks, run the command again with \
             --confirm-cluster {}\n",
            printable(&recovery.cluster)
        ),
    }
}

fn shard(lost: &AdminLostShard) -> String {
    let head = format!("shard {} has lost its replicas on {}", lost.shard, printable(&lost.lost.join(", ")));
    if lost.survivors.is_empty() {
        return format!(
            "{head}\nNO REPLICA HAS SURVIVED. A recovery opens the shard empty, and all of its data is missing.\n\n"
        );
    }
    let columns = ["SURVIVOR", "REPLICA", "TERM", "LAST ENTRY", "WRITTEN", "NEWEST DATA", "DATA", "PLAN"];
    let mut rows = vec![columns.map(str::to_owned).to_vec()];
    rows.extend(lost.survivors.iter().map(survivor));
    let missing = match lost.missing_from_ms {
        0 => "Writes of any time may be missing.".to_owned(),
        from_ms => format!("Writes that were acknowledged from {} on may be missing.", time(from_ms)),
    };
    format!("{head}\n{}{missing}\n\n", listed(&rows))
}

fn survivor(survivor: &AdminSurvivor) -> Vec<String> {
    vec![
        survivor.node.clone(),
        survivor.replica.to_string(),
        survivor.term.to_string(),
        survivor.last_index.to_string(),
        time(survivor.last_entry_ms),
        time(survivor.newest_fact_ms),
        bytes(survivor.bytes),
        if survivor.chosen { "continues" } else { "" }.to_owned(),
    ]
}

fn time(ms: u64) -> String {
    if ms > 0 { outcome::time(ms - ms % 1000) } else { "-".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_names_the_loss_and_the_way_to_confirm_it() {
        let survivor = AdminSurvivor { node: "n1".into(), chosen: true, ..AdminSurvivor::default() };
        let lost = vec!["n2".to_owned(), "n3".to_owned()];
        let shard = AdminLostShard { shard: 7, survivors: vec![survivor], lost, missing_from_ms: 60_000 };
        let mut plan = AdminRecovery { cluster: "c1".into(), shards: vec![shard], kept_aside: Vec::new() };
        let shown = text(&plan, false);
        for part in ["on n2, n3", "continues", "from 1970-01-01T00:01:00Z on may be missing", "--confirm-cluster c1"] {
            assert!(shown.contains(part), "{part} in {shown}");
        }
        assert!(text(&plan, true).contains("done: each of these shards"));
        plan.shards[0].survivors.clear();
        assert!(text(&plan, false).contains("opens the shard empty"));
        assert_eq!(text(&AdminRecovery::default(), false), "every shard has its majority\n");
    }
}
