//! Carries questions about running queries to all nodes. Their answers are documents of the surfaces.
use std::time::Duration;

use super::Cluster;
use crate::context::TellQueries;
use crate::error::PeerError;
use crate::rpc::{answer, proto};

const TIMEOUT: Duration = Duration::from_secs(3);

impl Cluster {
    /// Lets other nodes ask this one for its queries. Only the first call counts.
    pub fn tell_queries(&self, tell: TellQueries) {
        drop(self.context.queries.set(tell));
    }

    /// Returns the answer of each node, by its name. With an id, the node that has this query stops it.
    pub async fn queries_of_all(&self, stop: Option<&str>) -> Vec<(String, Result<Vec<u8>, PeerError>)> {
        let ask = |node| async move {
            if node == self.node_id() {
                return Ok(self.context.queries.get().map(|tell| tell(stop)).unwrap_or_default());
            }
            let mut client = self.context.peers.client(node)?;
            let request = proto::QueriesRequest { to: self.context.peers.to(node), stop: stop.map(str::to_owned) };
            Ok(answer(TIMEOUT, client.queries(request)).await?.document.into())
        };
        super::roll_call::by_name(self.ask_nodes(ask).await)
    }
}
