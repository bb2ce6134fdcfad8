//! Work that runs in the background of every node, such as a scrub: starts it and follows it to its end.
use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::Client;
use super::bars::Bars;
use crate::error::Error;

/// Interval between two requests for the progress.
const POLL: Duration = Duration::from_millis(300);

/// Progress of one node, taken from a reply of the admin API.
#[derive(Clone, Debug)]
pub(super) struct NodeProgress<'a> {
    pub(super) node: &'a str,
    /// Reason why the node did not answer.
    pub(super) unreachable: Option<&'a str>,
    pub(super) running: bool,
    /// Number of runs that have ended since the node started.
    pub(super) runs: u64,
    pub(super) bytes_done: u64,
    pub(super) bytes_total: u64,
    /// Text beside the progress bar.
    pub(super) message: String,
}

/// Follows the work at `path` until it has ended on every node that answers, and returns the last reply.
///
/// With `start` it begins a new run first. `quiet` shows no progress. `progress` reads a reply.
pub(super) async fn follow<T: DeserializeOwned>(
    client: &Client,
    path: &str,
    start: bool,
    quiet: bool,
    progress: impl Fn(&T) -> Vec<NodeProgress<'_>>,
) -> Result<T, Error> {
    let before: T = client.get(path).await?;
    let runs: BTreeMap<String, u64> = progress(&before).iter().map(|n| (n.node.to_owned(), n.runs)).collect();
    if start {
        let request = client.post(path).timeout(Duration::from_secs(10));
        let _started: T = client.call(request).await?;
    }
    let mut bars = Bars::new();
    loop {
        let reply: T = client.get(path).await?;
        let nodes = progress(&reply);
        for n in nodes.iter().filter(|_| !quiet) {
            let message = n.unreachable.map_or_else(|| n.message.clone(), |reason| format!("no answer: {reason}"));
            bars.show(n.node, n.bytes_done, n.bytes_total, message);
        }
        let has_ended = |n: &NodeProgress<'_>| {
            let is_new = !start || n.runs > runs.get(n.node).copied().unwrap_or(0);
            n.unreachable.is_some() || (!n.running && is_new)
        };
        if nodes.iter().all(has_ended) {
            drop(nodes);
            bars.end("ended");
            return Ok(reply);
        }
        tokio::time::sleep(POLL).await;
    }
}
