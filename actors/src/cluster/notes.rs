//! Connects rules and peers with the surfaces' notes of usage.
use std::sync::Arc;

use super::Cluster;
use crate::context::UsageNotes;
use crate::context::ask::parts_by_name;
use crate::error::PeerError;
use crate::rpc::proto;

impl Cluster {
    /// Lets rules note their reads, and other nodes ask for the notes. Only the first call counts.
    pub fn share_notes(&self, notes: Arc<dyn UsageNotes>) {
        drop(self.context.notes.set(notes));
    }

    /// Returns the notes that each other node has of a tenant, by the node's name.
    pub async fn notes_of_others(&self, tenant: &str) -> Vec<(String, Result<Vec<u8>, PeerError>)> {
        let request = proto::NotesRequest { to: None, tenant: tenant.to_owned() };
        let mut replies = self.context.ask_all(&request, async { proto::NotesReply::default() }).await;
        replies.retain(|(node, _)| node.id != self.node_id());
        parts_by_name(replies, |reply| Vec::from(reply.document))
    }
}
