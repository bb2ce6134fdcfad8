//! `trine admin upgrade`.
use clap::{Args, Subcommand};
use trine_protocol::admin::{AdminUpgrade, FinalizeRequest};
use trine_protocol::text::columns::aligned;

use super::super::out;
use super::Client;
use crate::error::Error;
use crate::moment::now_ms;

const UPGRADE_EXAMPLES: &str = "Examples:
  trine admin upgrade  # which nodes still run the old release
  trine admin upgrade finalize
  trine admin upgrade hold";

#[derive(Debug, Subcommand)]
enum UpgradeCommand {
    /// Raise the cluster to the newest feature level. No node can return to the release before.
    Finalize {
        /// Lost nodes, comma-separated. They need not answer, and can only return with the new release.
        #[arg(long, value_name = "NODES", value_delimiter = ',')]
        lost: Vec<String>,
    },
    /// Keep the cluster at its level. Otherwise it rises once all nodes have run the new release for a day.
    Hold,
}

#[derive(Debug, Args)]
#[command(after_help = UPGRADE_EXAMPLES)]
pub(super) struct UpgradeFlags {
    #[command(subcommand)]
    command: Option<UpgradeCommand>,
    /// Print the JSON document of the admin API.
    #[arg(long, global = true)]
    json: bool,
}

pub(super) async fn run(client: &Client, UpgradeFlags { command, json }: UpgradeFlags) -> Result<(), Error> {
    let post = |action: &str| client.post(&format!("/admin/v1/upgrade/{action}"));
    let upgrade: AdminUpgrade = match command {
        None => client.get("/admin/v1/upgrade").await?,
        Some(UpgradeCommand::Finalize { lost }) => {
            client.call(post("finalize").json(&FinalizeRequest { lost })).await?
        }
        Some(UpgradeCommand::Hold) => client.call(post("hold")).await?,
    };
    out::document(json, &upgrade, || text(&upgrade, now_ms()))
}

fn text(upgrade: &AdminUpgrade, now_ms: i64) -> String {
    let head = ["NODE", "RELEASE", "STATE"].map(str::to_owned).to_vec();
    let state = |blocks: &Option<String>| blocks.clone().unwrap_or_else(|| "ready".to_owned());
    let rows = upgrade.nodes.iter().map(|node| vec![node.name.clone(), node.version.clone(), state(&node.blocks)]);
    let table = aligned(&std::iter::once(head).chain(rows).collect::<Vec<_>>());
    let next = if upgrade.level >= upgrade.newest_level {
        "nothing to do: the cluster has the newest level of this release".to_owned()
    } else if upgrade.nodes.iter().any(|node| node.blocks.is_some()) {
        "the cluster stays at this level until every node is ready".to_owned()
    } else if upgrade.held {
        "an operator holds the upgrade; `trine admin upgrade finalize` ends it".to_owned()
    } else {
        let left_ms = upgrade.finalize_unix_ms.map_or(0, |at_ms| (at_ms as i64).saturating_sub(now_ms).max(0));
        format!(
            "level {} starts automatically in {} h, and after that no node can return to the previous release; `trine admin \
             upgrade finalize` does it now, `trine admin upgrade hold` prevents it",
            upgrade.newest_level,
            (left_ms + 3_599_999) / 3_600_000
        )
    };
    format!("feature level {}\n{next}\n\n{table}", upgrade.level)
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::AdminUpgradeNode;

    use super::*;

    #[test]
    fn the_next_step_is_named() {
        let node = |blocks: Option<&str>| AdminUpgradeNode {
            name: "n1".to_owned(),
            version: "0.2.0+level.2".to_owned(),
            level: 2,
            blocks: blocks.map(str::to_owned),
        };
        let upgrade = |level, held, blocks| AdminUpgrade {
            level,
            newest_level: 2,
            held,
            finalize_unix_ms: Some(7_200_000),
            nodes: vec![node(blocks)],
        };
        for (upgrade, part) in [
            (upgrade(2, false, None), "nothing to do"),
            (upgrade(1, false, Some("runs 0.1.0; install the new release there")), "until every node is ready"),
            (upgrade(1, true, None), "an operator holds"),
            (upgrade(1, false, None), "starts automatically in 2 h, and after that no node can return"),
        ] {
            let text = text(&upgrade, 1);
            assert!(text.contains(part) && text.contains("n1"), "{text}");
        }
    }
}
