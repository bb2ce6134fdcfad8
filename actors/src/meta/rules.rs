//! Rule groups that clients store, until they delete them. Nothing here reads their texts.
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use trine_store::fair::{Limit, Standing, Verdict};
use trine_store::model::TENANT_BYTES_MAX;

use super::command::Reply;
use super::state::MetaState;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Longest name of a namespace or group.
const NAME_BYTES_MAX: usize = 1024;
/// Bytes of one group. It travels in one entry of the metadata's log.
const GROUP_BYTES_MAX: usize = 1 << 20;
/// Bytes of all groups of a tenant, so that one tenant leaves room for the others.
const TENANT_GROUPS_BYTES_MAX: usize = 4 << 20;
/// Bytes of all groups. The metadata is written twice with each export, and travels in one message to a new replica.
const GROUPS_BYTES_MAX: usize = 16 << 20;
/// Room beyond that for small tenants, from level 4 on. No stored group yields (ADR 0067).
const RESERVE_BYTES: u64 = 2 << 20;
/// Memory that a group takes besides its texts.
const OVERHEAD_BYTES: usize = 128;

/// A group as a client has stored it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredGroup {
    pub tenant: String,
    /// Number of the language of the group's expressions.
    pub language: u8,
    pub namespace: String,
    pub name: String,
    /// The group as canonical YAML.
    pub text: String,
}

impl StoredGroup {
    fn key(&self) -> (&str, u8, &str, &str) {
        (&self.tenant, self.language, &self.namespace, &self.name)
    }

    fn bytes(&self) -> usize {
        self.tenant.len() + self.namespace.len() + self.name.len() + self.text.len() + OVERHEAD_BYTES
    }

    /// Refuses names and texts that are empty or too long.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        let names = [
            ("a tenant", &self.tenant, TENANT_BYTES_MAX),
            ("a namespace of rules", &self.namespace, NAME_BYTES_MAX),
            ("a name of a rule group", &self.name, NAME_BYTES_MAX),
            ("a rule group", &self.text, GROUP_BYTES_MAX),
        ];
        match names.into_iter().find(|(_, text, bytes_max)| text.is_empty() || text.len() > *bytes_max) {
            None => Ok(()),
            Some((what, text, bytes_max)) => {
                Err(Refusal::NameBytes { what: what.to_owned(), bytes: text.len(), bytes_max })
            }
        }
    }
}

/// All stored groups. A clone copies one pointer a group, and no text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredGroups {
    /// In the order of tenant, language, namespace and name.
    #[serde(serialize_with = "write_groups", deserialize_with = "read_groups")]
    groups: Vec<Arc<StoredGroup>>,
    /// Number of changes ever made.
    changes: u64,
}

impl StoredGroups {
    /// Groups in the order of tenant, language, namespace and name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<StoredGroup>> {
        self.groups.iter()
    }

    /// Rises with each change of any group.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Groups of a tenant in one language.
    pub fn of_tenant(&self, tenant: &str, language: u8) -> impl Iterator<Item = &Arc<StoredGroup>> {
        let from = self.groups.partition_point(|group| (&*group.tenant, group.language) < (tenant, language));
        self.groups[from..].iter().take_while(move |group| group.tenant == tenant && group.language == language)
    }

    /// Bytes of all groups.
    pub(super) fn bytes(&self) -> usize {
        self.groups.iter().map(|group| group.bytes()).sum()
    }

    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        self.groups.retain(|group| group.tenant != tenant);
        self.changes += 1;
    }

    /// Whether a tenant with `used` bytes gets `grown` more.
    fn has_room(&self, used: u64, grown: u64, level: Level) -> bool {
        let reserve = if level >= Level::FOURTH { RESERVE_BYTES } else { 0 };
        let tenants = self.groups.chunk_by(|a, b| a.tenant == b.tenant).count() as u64 + u64::from(used == 0);
        // The order of arrival is not stored, so all bytes of the tenant may have come from the reserve.
        let standing = Standing { total: self.bytes() as u64, tenants, used, borrowed: used };
        let verdict = Limit { capacity: GROUPS_BYTES_MAX as u64, reserve }.judge(standing, grown);
        matches!(verdict, Verdict::Fits | Verdict::Borrows)
    }

    /// Stores a group in the place of the one of its name. Repeating it changes nothing.
    fn store(&mut self, group: StoredGroup, level: Level) -> Result<(), Refusal> {
        let place = self.groups.binary_search_by(|known| known.key().cmp(&group.key()));
        if place.is_ok_and(|at| *self.groups[at] == group) {
            return Ok(());
        }
        let before = place.map_or(0, |at| self.groups[at].bytes());
        if group.bytes() > before {
            let of_tenant = |known: &&Arc<StoredGroup>| known.tenant == group.tenant;
            let tenant_bytes: usize = self.groups.iter().filter(of_tenant).map(|known| known.bytes()).sum();
            let grown = group.bytes() - before;
            if tenant_bytes + grown > TENANT_GROUPS_BYTES_MAX {
                return Err(Refusal::TenantRulesFull { tenant: group.tenant, bytes_max: TENANT_GROUPS_BYTES_MAX });
            }
            if !self.has_room(tenant_bytes as u64, grown as u64, level) {
                return Err(Refusal::RulesFull { bytes_max: GROUPS_BYTES_MAX });
            }
        }
        match place {
            Ok(at) => self.groups[at] = Arc::new(group),
            Err(at) => self.groups.insert(at, Arc::new(group)),
        }
        self.changes += 1;
        Ok(())
    }

    /// Deletes a group, or all of a namespace. Returns whether there was one.
    fn delete(&mut self, tenant: &str, language: u8, namespace: &str, name: Option<&str>) -> bool {
        let is_deleted = |group: &StoredGroup| {
            let (of_tenant, of_language, of_namespace, of_name) = group.key();
            (of_tenant, of_language, of_namespace) == (tenant, language, namespace)
                && name.is_none_or(|name| name == of_name)
        };
        let before = self.groups.len();
        self.groups.retain(|group| !is_deleted(group));
        let has_deleted = self.groups.len() < before;
        self.changes += u64::from(has_deleted);
        has_deleted
    }
}

fn write_groups<S: Serializer>(groups: &[Arc<StoredGroup>], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(groups.iter().map(|group| &**group))
}

fn read_groups<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Arc<StoredGroup>>, D::Error> {
    Ok(Vec::<StoredGroup>::deserialize(from)?.into_iter().map(Arc::new).collect())
}

impl MetaState {
    /// Stores a rule group. Answers the number of changes, which tells a node whether it has applied this one.
    pub(super) fn store_rules(&mut self, group: StoredGroup) -> Result<Reply, Refusal> {
        if self.level < Level::SECOND {
            return Err(Refusal::NeedsLevel { level: Level::SECOND.number() });
        }
        group.check()?;
        let rules = Arc::make_mut(&mut self.rules);
        rules.store(group, self.level)?;
        Ok(Reply::Changes(rules.changes))
    }

    /// Deletes a rule group, or all groups of a namespace. Answers [`Reply::Done`] if there was none.
    pub(super) fn delete_rules(
        &mut self,
        tenant: &str,
        language: u8,
        namespace: &str,
        name: Option<&str>,
    ) -> Result<Reply, Refusal> {
        if self.level < Level::SECOND {
            return Err(Refusal::NeedsLevel { level: Level::SECOND.number() });
        }
        let rules = Arc::make_mut(&mut self.rules);
        match rules.delete(tenant, language, namespace, name) {
            true => Ok(Reply::Changes(rules.changes)),
            false => Ok(Reply::Done),
        }
    }
}

#[cfg(test)]
mod tests;
