//! Tokens of clients, and what nodes tell each other of their use.
use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use super::upgrade::{UpgradeError, unfinished};
use crate::context::TellAccess;
use crate::context::ask::parts_by_name;
use crate::error::PeerError;
use crate::host::level::Level;
use crate::meta::{self, Command, MetaState, Rotation, Setting, TokenRecord, Tokens};
use crate::rpc::proto;

/// Reason for not changing a token.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// The cluster's level has no tokens yet, or not these scopes.
    #[error(transparent)]
    Unfinished(#[from] UpgradeError),
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

/// Interval between two looks at the progress of the metadata.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(20);

/// Number of the tokens' changes, and the value of [`Setting::AccessMode`].
fn version(state: &MetaState) -> (u64, u64) {
    let mode = state.settings.as_ref().map_or(0, |table| table.rows.get(None, Setting::AccessMode));
    (state.tokens.changes(), mode)
}

impl Cluster {
    /// All tokens, and the mode of authentication.
    pub fn tokens(&self) -> (Arc<Tokens>, u64) {
        let state = self.context.meta();
        (state.tokens.clone(), version(&state).1)
    }

    /// The same once this node has the metadata, and they differ from `known`: the number of the tokens' changes, and the mode.
    pub async fn tokens_after(&self, known: Option<(u64, u64)>) -> (Arc<Tokens>, u64) {
        self.metadata_after(|state| Some(version(state)) != known, |state| (state.tokens.clone(), version(state).1))
            .await
    }

    /// Waits until this node has the metadata of now: what it had when it stopped may lack a revocation. Returns after `patience` if
    /// the metadata group has no majority.
    pub async fn catch_up(&self, patience: Duration) {
        let caught_up = async {
            while !self.context.meta.get().is_some_and(|meta| meta.group.has_caught_up()) {
                tokio::time::sleep(CATCH_UP_PAUSE).await;
            }
        };
        // It has no metadata at all before it knows its cluster, however long that takes.
        self.metadata_after(|state| !state.cluster.is_empty(), |_| ()).await;
        drop(tokio::time::timeout(patience, caught_up).await);
    }

    /// Stores a new token. Returns once this node knows it; the others do a moment later.
    pub async fn store_token(&self, token: TokenRecord) -> Result<(), TokenError> {
        self.change_tokens(token.level(), &Command::StoreToken(token)).await
    }

    /// Gives a token a new value.
    pub async fn rotate_token(&self, rotation: Rotation) -> Result<(), TokenError> {
        self.change_tokens(Level::SECOND, &Command::RotateToken(rotation)).await
    }

    pub async fn revoke_token(&self, name: &str) -> Result<(), TokenError> {
        self.change_tokens(Level::SECOND, &Command::RevokeToken { name: name.to_owned() }).await
    }

    async fn change_tokens(&self, level: Level, command: &Command) -> Result<(), TokenError> {
        if self.context.meta().level < level {
            return Err(unfinished(&self.context).await.into());
        }
        self.change_table(command, |state| state.tokens.changes()).await?;
        Ok(())
    }

    /// Lets other nodes ask this one for the use of tokens. Only the first call counts.
    pub fn tell_access(&self, tell: TellAccess) {
        drop(self.context.access.set(tell));
    }

    /// What each node knows of the use of tokens, by its name.
    pub async fn access_of_all(&self) -> Vec<(String, Result<Vec<u8>, PeerError>)> {
        let own = async {
            proto::AccessReply { document: self.context.access.get().map(|tell| tell()).unwrap_or_default().into() }
        };
        let replies = self.context.ask_all(&proto::AccessRequest::default(), own).await;
        parts_by_name(replies, |reply| Vec::from(reply.document))
    }
}
