//! Takes, lists and ends deletions of whole tenants, for the admin API (ADR 0066).
use trine_protocol::admin::{AdminTenantContents, AdminTenantDeletion, AdminTenantReceipt, TenantDeletionRequest};
use trine_protocol::deletions::{Copies, id_text};

use super::upgrade::{UpgradeError, unfinished};
use super::{Cluster, Erasure};
use crate::host::level::Level;
use crate::meta::{self, Command, MetaState, Setting, TenantChange, TenantDeletion, TenantState, Work};

/// Failure to delete a tenant, or to end its lock.
#[derive(Debug, thiserror::Error)]
pub enum TenantError {
    #[error("the tenant {0} has the audit trail and the nodes' telemetry, so it stays; shorten its retention instead")]
    Own(String),
    #[error(
        "the cluster finds nothing of the tenant {0}, and takes no patterns here; check the name with `trine admin tenants`, or add --force"
    )]
    Empty(String),
    #[error(
        "nothing was deleted: you would have no time to cancel, because logs.delete_request_cancel_period is 0s; add --force"
    )]
    NoWindow,
    #[error("the tenant {0} is not locked by a deletion; `trine delete tenants` lists those that are")]
    NotLocked(String),
    #[error("the cluster has not agreed on its time or its settings; try again in a moment")]
    NotAgreed,
    #[error(transparent)]
    Unfinished(#[from] UpgradeError),
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

impl Cluster {
    /// Locks a tenant with a valid name, and returns once this node refuses it. `data` has the counts of the ledger.
    pub async fn delete_tenant(
        &self,
        request: TenantDeletionRequest,
        data: AdminTenantContents,
    ) -> Result<AdminTenantReceipt, TenantError> {
        let TenantDeletionRequest { tenant, dry_run, force } = request;
        let pins = self.tier_pins().await.unwrap_or_default();
        let meta = self.context.meta();
        if tenant == self.context.config.own_tenant {
            return Err(TenantError::Own(tenant));
        }
        // A node of an earlier release stops at a command that it cannot read.
        if meta.level < Level::FOURTH {
            return Err(unfinished(&self.context).await.into());
        }
        meta.tenant_deletions.check_room(&tenant).map_err(meta::Error::Refused)?;
        let made_ms = self.context.clocks.median_ms(meta.nodes_in_use()).ok_or(TenantError::NotAgreed)?;
        let settings = meta.settings.as_ref().ok_or(TenantError::NotAgreed)?;
        let due_ms = made_ms.saturating_add(settings.rows.get(Some(&tenant), Setting::LogsCancelPeriod));
        let contents = with_tables(&meta, &tenant, data);
        let is_empty = contents == AdminTenantContents::default();
        let needs_force = is_empty || due_ms == made_ms;
        if needs_force && !force && !dry_run {
            return Err(if is_empty { TenantError::Empty(tenant) } else { TenantError::NoWindow });
        }
        let id = (!dry_run).then(rand::random::<u64>);
        if let Some(id) = id {
            self.change_tenant(id, TenantChange::Request { tenant: tenant.clone(), made_ms, due_ms }).await?;
        }
        let Erasure { disks_ms, last_copy_ms, mut outside } = self.tenant_erasure(due_ms).await;
        outside.extend(pins.iter().map(|cluster| format!("the pin of cluster {cluster}; see `trine admin tier`")));
        outside.extend(self.remains(&meta, &tenant, &contents));
        let copies = Copies { disks_ms, last_copy_ms, outside };
        let cancel_until_ms = (due_ms > made_ms).then_some(due_ms);
        Ok(AdminTenantReceipt { id: id.map(id_text), tenant, dry_run, needs_force, contents, cancel_until_ms, copies })
    }

    /// Takes a deletion back whose removal has not begun.
    pub async fn cancel_tenant_deletion(&self, tenant: &str) -> Result<(), TenantError> {
        self.change_tenant(self.lock_id(tenant)?, TenantChange::Cancel).await
    }

    /// Frees the name of a removed tenant.
    pub async fn release_tenant(&self, tenant: &str) -> Result<(), TenantError> {
        self.change_tenant(self.lock_id(tenant)?, TenantChange::Release).await
    }

    /// Lists the deletions that lock a name.
    pub fn tenant_deletions(&self) -> Vec<AdminTenantDeletion> {
        let meta = self.context.meta();
        meta.tenant_deletions.locks().map(|deletion| listed(&meta, deletion)).collect()
    }

    fn lock_id(&self, tenant: &str) -> Result<u64, TenantError> {
        let id = self.context.meta().tenant_deletions.lock(tenant).map(|deletion| deletion.id);
        id.ok_or_else(|| TenantError::NotLocked(tenant.to_owned()))
    }

    async fn change_tenant(&self, id: u64, change: TenantChange) -> Result<(), TenantError> {
        self.change_table(&Command::ChangeTenantDeletion { id, change }, |state| state.tenant_deletions.changes)
            .await?;
        Ok(())
    }

    /// Names the things of a tenant that its deletion leaves, for people.
    fn remains(&self, meta: &MetaState, tenant: &str, contents: &AdminTenantContents) -> Vec<String> {
        let ruler = &self.context.config.ruler;
        let has_files = ruler.config_file.is_some() || ruler.operator.is_some();
        let has_rules = contents.rule_groups > 0 || (has_files && ruler.tenant == tenant);
        let of_grants = meta.rights.grants.values().flat_map(|grant| &grant.tenants);
        let has_patterns =
            meta.tokens.iter().flat_map(|token| &token.tenants).chain(of_grants).any(|name| name.contains('*'));
        let mut requests = meta.line_deletes.requests().iter().filter(|request| request.tenant == tenant);
        let has_requests = requests.any(|request| request.is_in_shards() || meta.has_made_backups());
        let has_spreads = meta.places.spreads.iter().any(|row| row.tenant == tenant);
        let mut operations = meta.balance.open.iter().chain(&meta.balance.past);
        let has_backfills = operations.any(|one| matches!(&one.work, Work::Backfill(own) if own.tenant == tenant));
        let all = [
            (true, "the tenant's name and counts in the ledger, the audit trail and the nodes' own telemetry"),
            (true, "its former rules, views and settings in the files of the metadata, until these are rewritten"),
            (true, "the selectors of its last queries, for an hour in the file usage.state of a restarted node"),
            (
                has_files,
                "its rules and scrape jobs in the nodes' configuration; remove them before you release the name",
            ),
            (has_files, "samples that remote_write has forwarded"),
            (
                has_rules,
                "its alerts and silences in the Alertmanagers, and the state of a rule group whose node is down",
            ),
            (has_patterns, "tokens and grants with a pattern that fits the name; they count again once you release it"),
            (
                has_requests,
                "the queries and trace ids of its earlier deletions, if these are open or the cluster has backups",
            ),
            (has_backfills, "the rules of its backfills, in the history of operations"),
            (has_spreads, "the labels of its spread log streams; see `trine admin spread`"),
        ];
        all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
    }
}

/// Adds the tenant's rows in the metadata to the counts of its data.
fn with_tables(meta: &MetaState, tenant: &str, data: AdminTenantContents) -> AdminTenantContents {
    let savings = meta.savings.of(tenant);
    let settings = meta.settings.as_ref().and_then(|table| table.rows.tenants.get(tenant));
    let tokens = |ends: bool| -> Vec<String> {
        let own = meta.tokens.iter().filter(|token| token.names(tenant) && token.ends_with_tenant(tenant) == ends);
        own.map(|token| token.name.clone()).collect()
    };
    AdminTenantContents {
        rule_groups: meta.rules.iter().filter(|group| group.tenant == tenant).count(),
        keep_rules: savings.map_or(0, |own| own.keep.len()),
        drop_rules: savings.map_or(0, |own| own.drop.len()),
        views: meta.views.of_tenant(tenant).count(),
        settings: settings.map_or(0, |row| row.len()),
        revoked_tokens: tokens(true),
        narrowed_tokens: tokens(false),
        ..data
    }
}

fn listed(meta: &MetaState, deletion: &TenantDeletion) -> AdminTenantDeletion {
    let state = match deletion.state {
        TenantState::Locked => "locked",
        TenantState::Removing => "removing",
        TenantState::Wiping | TenantState::Opening => "erasing",
        TenantState::Removed | TenantState::Released => "removed",
        TenantState::Cancelling | TenantState::Cancelled => "cancelled",
    };
    let awaited = meta.nodes.values().filter(|node| meta.awaits_tenant_wipe(deletion, node.id));
    AdminTenantDeletion {
        id: id_text(deletion.id),
        tenant: deletion.tenant.clone(),
        state: state.to_owned(),
        made_ms: deletion.made_ms,
        cancel_until_ms: deletion.due_ms,
        waits_for: awaited.map(|node| node.name.clone()).collect(),
    }
}
