//! Carries questions about running queries to all nodes. Their answers are documents of the surfaces.
use super::Cluster;
use crate::context::TellQueries;
use crate::context::ask::parts_by_name;
use crate::error::PeerError;
use crate::rpc::proto;

impl Cluster {
    /// Lets other nodes ask this one for its queries. Only the first call counts.
    pub fn tell_queries(&self, tell: TellQueries) {
        drop(self.context.queries.set(tell));
    }

    /// Returns the answer of each node, by its name. With an id, the node that has this query stops it.
    pub async fn queries_of_all(&self, stop: Option<&str>) -> Vec<(String, Result<Vec<u8>, PeerError>)> {
        let request = proto::QueriesRequest { to: None, stop: stop.map(str::to_owned) };
        let own = async {
            let document = self.context.queries.get().map(|tell| tell(stop)).unwrap_or_default();
            proto::QueriesReply { document: document.into() }
        };
        let replies = self.context.ask_all(&request, own).await;
        parts_by_name(replies, |reply| Vec::from(reply.document))
    }
}
