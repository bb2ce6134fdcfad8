//! Tokens, grants and logins of clients, and what nodes tell each other of their use.
use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use super::upgrade::{UpgradeError, unfinished};
use crate::context::TellAccess;
use crate::context::ask::parts_by_name;
use crate::error::PeerError;
use crate::host::level::Level;
use crate::meta::{self, AccessChange, Command, Logins, MetaState, Rights, Rotation, Setting, TokenRecord, Tokens};
use crate::rpc::proto;

/// Reason for not changing a token, grant or login.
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

/// The tables against which a node checks its requests.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    pub tokens: Arc<Tokens>,
    pub rights: Arc<Rights>,
    pub logins: Arc<Logins>,
    /// The value of [`Setting::AccessMode`].
    pub mode: u64,
    /// Whether all nodes obey restrictions.
    pub has_restrictions: bool,
}

impl Credentials {
    fn of(state: &MetaState) -> Self {
        Self {
            tokens: state.tokens.clone(),
            rights: state.rights.clone(),
            logins: state.logins.clone(),
            mode: state.settings.as_ref().map_or(0, |table| table.rows.get(None, Setting::AccessMode)),
            has_restrictions: state.level >= Level::FOURTH,
        }
    }

    fn version(&self) -> (u64, u64, u64, bool) {
        (self.tokens.changes(), self.logins.changes(), self.mode, self.has_restrictions)
    }
}

impl Cluster {
    pub fn credentials(&self) -> Credentials {
        Credentials::of(&self.context.meta())
    }

    /// The same once this node has the metadata, and they differ from `known`.
    pub async fn credentials_after(&self, known: Option<&Credentials>) -> Credentials {
        let known = known.map(Credentials::version);
        self.metadata_after(|state| Some(Credentials::of(state).version()) != known, Credentials::of).await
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

    /// Changes restricted tokens, grants or logins. Returns once this node knows the change.
    pub async fn change_access(&self, change: AccessChange) -> Result<(), TokenError> {
        self.change_tokens(Level::FOURTH, &Command::ChangeAccess(change)).await
    }

    async fn change_tokens(&self, level: Level, command: &Command) -> Result<(), TokenError> {
        if self.context.meta().level < level {
            return Err(unfinished(&self.context).await.into());
        }
        let changes = |state: &MetaState| match command {
            Command::ChangeAccess(AccessChange::Logins(_)) => state.logins.changes(),
            _ => state.tokens.changes(),
        };
        self.change_table(command, changes).await?;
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
