//! Connects rules and peers with the surfaces' notes of usage.
use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use crate::context::UsageNotes;
use crate::error::PeerError;
use crate::rpc::{answer, proto};

const TIMEOUT: Duration = Duration::from_secs(3);

impl Cluster {
    /// Lets rules note their reads, and other nodes ask for the notes. Only the first call counts.
    pub fn share_notes(&self, notes: Arc<dyn UsageNotes>) {
        drop(self.context.notes.set(notes));
    }

    /// Returns the notes that each other node has of a tenant, by the node's name.
    pub async fn notes_of_others(&self, tenant: &str) -> Vec<(String, Result<Vec<u8>, PeerError>)> {
        let ask = |node| async move {
            if node == self.node_id() {
                return Ok(Vec::new());
            }
            let mut client = self.context.peers.client(node)?;
            let request = proto::NotesRequest { to: self.context.peers.to(node), tenant: tenant.to_owned() };
            Ok(answer(TIMEOUT, client.notes(request)).await?.document.into())
        };
        let mut answers = self.ask_nodes(ask).await;
        answers.retain(|(node, _)| node.id != self.node_id());
        super::roll_call::by_name(answers)
    }
}
