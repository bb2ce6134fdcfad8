//! Data and nodes of the first release: today's build opens the data whole, and works in one cluster with that release.
//!
//! The data, the old binary and the expected answers lie outside of the repository, in `compat`.
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../common/http.rs"]
mod http;
mod kept;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../common/ports.rs"]
mod ports;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../common/process.rs"]
mod process;
mod refused;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../../../api/tests/common/remote.rs"]
mod remote;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../common/until.rs"]
mod until;
mod upgrade;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use kept::{Kept, Nodes};
use until::until;

const PATIENCE: Duration = Duration::from_secs(90);

fn today() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_trine"))
}

#[tokio::test]
async fn data_of_one_node_opens_whole() {
    let Some(kept) = Kept::of_first_release() else { return };
    let nodes = Nodes::start(&kept, "one-node", today());
    kept.check(&nodes);
}

#[tokio::test]
async fn data_of_three_nodes_opens_whole() {
    let Some(kept) = Kept::of_first_release() else { return };
    let nodes = Nodes::start(&kept, "three-nodes", today());
    kept.check(&nodes);
}

/// Every node refuses a request with the same status, whichever release it runs and whichever the leader of the metadata.
#[tokio::test]
async fn both_releases_work_in_one_cluster() {
    let Some(kept) = Kept::of_first_release() else { return };
    let nodes = Nodes::start(&kept, "three-nodes", &kept.old_binary());
    nodes.replace(2, today()).await;
    kept.check(&nodes);

    let mut statuses = BTreeSet::new();
    let mut led = BTreeSet::new();
    // A node that restarts loses the lead, so that sooner or later each release has had it.
    loop {
        let leader = until("a leader of the metadata", PATIENCE, || nodes.metadata_leader()).await;
        if led.insert(nodes.runs(leader, today())) {
            statuses.extend(refused::statuses(&nodes).await);
        }
        if led.len() == 2 {
            break;
        }
        nodes.restart(leader).await;
    }
    assert_eq!(statuses.len(), 1, "{statuses:#?}");
}
