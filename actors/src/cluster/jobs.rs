//! The jobs of this node and of all nodes, for the surfaces.
use serde::{Deserialize, Serialize};
use trine_protocol::admin::{AdminJobs, JobStatus, NodeJobs};

use super::Cluster;
use crate::context::ask::Numbered;
use crate::error::chain;
use crate::host::level::Level;
use crate::jobs::Board;

/// Asks a node for the status of its jobs.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ListJobs;

impl Numbered for ListJobs {
    const KIND: u32 = 2;
    const LEVEL: Level = Level::FOURTH;

    /// A JSON list of [`JobStatus`], so that this document can get more fields.
    type Reply = String;
}

impl ListJobs {
    pub(super) fn answer(&self, board: &Board) -> String {
        serde_json::to_string(&board.statuses()).unwrap_or_default()
    }
}

impl Cluster {
    /// The jobs of this node, by name. There are none before it has entered a cluster.
    pub fn jobs_here(&self) -> Vec<JobStatus> {
        self.services.jobs.statuses()
    }

    /// The jobs of all nodes, by the name of the node. Below feature level 4, each other node has an error.
    pub async fn jobs_of_all(&self) -> AdminJobs {
        let own = std::future::ready(ListJobs.answer(&self.services.jobs));
        let unreadable = |error: serde_json::Error| format!("its reply is unreadable: {error}");
        let mut nodes = Vec::new();
        for (node, reply) in self.context.ask_all(&ListJobs, own).await {
            let jobs = reply.map_err(|error| chain(&error)).and_then(|json| read(&json).map_err(unreadable));
            let error = jobs.as_ref().err().cloned();
            nodes.push(NodeJobs { node: node.name, jobs: jobs.unwrap_or_default(), error });
        }
        nodes.sort_by(|a, b| a.node.cmp(&b.node));
        AdminJobs { nodes }
    }
}

fn read(json: &str) -> serde_json::Result<Vec<JobStatus>> {
    serde_json::from_str(json)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::encode;

    #[test]
    fn the_question_and_its_reply_keep_their_bytes() {
        assert_eq!(encode(&ListJobs), b"\x01");
        assert_eq!(encode(&ListJobs.answer(&Board::new("a"))), b"\x01\x02[]");
        let json = r#"[{"name":"keep","state":"not_leader","tasks":0,"last_success_unix_ms":1,"failures":2,"panics":3,"failing_for_s":4,"problem":"x"}]"#;
        assert_eq!(serde_json::to_string(&read(json).unwrap()).unwrap(), json);
    }
}
