//! Rule groups that clients store in the metadata. Nothing here reads their texts.
use std::sync::Arc;

use tracing::info;

use super::Cluster;
use super::upgrade::unfinished;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;
use crate::meta::{self, Command, StoredGroup, StoredGroups};

/// Failure to store or delete rule groups. The texts are for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleGroupError {
    /// The text names the limit.
    #[error("{0}")]
    Limit(String),
    /// The cluster's feature level has no rule groups. The text says what to do.
    #[error("{0}")]
    Level(String),
    /// The change may be applied nevertheless. Repeating it is harmless.
    #[error("{0}")]
    Unavailable(String),
}

impl From<meta::Error> for RuleGroupError {
    fn from(error: meta::Error) -> Self {
        let text = crate::error::chain(&error);
        match error {
            meta::Error::Refused(
                Refusal::NameBytes { .. } | Refusal::TenantRulesFull { .. } | Refusal::RulesFull { .. },
            ) => Self::Limit(text),
            meta::Error::Refused(Refusal::NeedsLevel { .. }) => Self::Level(text),
            _ => Self::Unavailable(text),
        }
    }
}

impl Cluster {
    /// All stored rule groups as far as this node knows them. Copies a pointer.
    pub fn rule_groups(&self) -> Arc<StoredGroups> {
        self.context.meta().rules.clone()
    }

    /// Returns the stored rule groups once their number of changes is another one than `known`.
    pub async fn rule_groups_after(&self, known: u64) -> Arc<StoredGroups> {
        self.metadata_after(|state| state.rules.changes() != known, |state| state.rules.clone()).await
    }

    /// Stores a rule group in the place of the one of its name. Returns once the metadata has it and this node knows it.
    pub async fn store_rule_group(
        &self,
        tenant: &str,
        language: u8,
        namespace: &str,
        name: &str,
        text: &str,
    ) -> Result<(), RuleGroupError> {
        let group = StoredGroup {
            tenant: tenant.to_owned(),
            language,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            text: text.to_owned(),
        };
        // Before the text travels anywhere.
        group.check().map_err(meta::Error::from)?;
        self.change_rules(&Command::StoreRules(group)).await?;
        info!(tenant, language, namespace, name, "stored a rule group on request");
        Ok(())
    }

    /// Deletes a rule group, or all groups of a namespace. Returns whether there was one, once this node knows that it is gone.
    pub async fn delete_rule_groups(
        &self,
        tenant: &str,
        language: u8,
        namespace: &str,
        name: Option<&str>,
    ) -> Result<bool, RuleGroupError> {
        let command = Command::DeleteRules {
            tenant: tenant.to_owned(),
            language,
            namespace: namespace.to_owned(),
            name: name.map(str::to_owned),
        };
        let has_deleted = self.change_rules(&command).await?;
        info!(tenant, language, namespace, name, has_deleted, "deleted rule groups on request");
        Ok(has_deleted)
    }

    /// Returns whether there was anything to change.
    async fn change_rules(&self, command: &Command) -> Result<bool, RuleGroupError> {
        if self.context.meta().level < Level::SECOND {
            return Err(RuleGroupError::Level(crate::error::chain(&unfinished(&self.context).await)));
        }
        Ok(self.change_table(command, |state| state.rules.changes()).await?)
    }
}
