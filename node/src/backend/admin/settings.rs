//! The cluster's settings in the words of the admin API.
use std::collections::BTreeMap;

use async_trait::async_trait;
use trine_actors::cluster::{SettingsError, TakenChange};
use trine_actors::meta::{
    self, ChangeRecord, ChangeState, NewValues, Row, Setting, SettingValue, SettingsChange, SettingsTable, TokenRecord,
};
use trine_actors::{Cluster, Refusal};
use trine_api::ApiConfig;
use trine_api::admin::settings::SettingsAdmin;
use trine_api::backend::NotChanged;
use trine_api::credentials::SCOPES;
use trine_protocol::admin::{
    AdminChangeState, AdminLimit, AdminLimits, AdminSettings, AdminSettingsChange, SettingsRequest,
};
use trine_store::model::Signal;

use super::limits::own_bound;
use crate::backend::ClusterBackend;
use crate::error::chain;
use crate::moment::now_ms;

#[async_trait]
impl SettingsAdmin for ClusterBackend {
    async fn settings(&self) -> Result<AdminSettings, NotChanged> {
        let SettingsTable { rows, changes, .. } = self.cluster.settings().await.map_err(refused)?;
        let texts =
            |row: &Row| row.iter().map(|(setting, value)| text(*setting, Some(value))).collect::<BTreeMap<_, _>>();
        // The table names these only after a change.
        let tier = Setting::TIER.into_iter().filter(|_| self.cluster.meta().tier.folder.is_some());
        let defaults =
            tier.chain(Setting::GENERATOR).map(|setting| (setting.name().to_owned(), rows.text(None, setting)));
        let meta = self.cluster.meta();
        // A script that writes the listed values back must not meet a setting that the cluster still refuses.
        let features =
            Setting::FEATURES.into_iter().chain(Setting::COSTS).filter(|setting| setting.level() <= meta.level);
        let features = features.map(|setting| (setting.name().to_owned(), setting.text(meta.setting(setting))));
        Ok(AdminSettings {
            cluster: defaults.chain(features).chain(texts(&rows.cluster)).collect(),
            tenants: rows.tenants.iter().map(|(tenant, row)| (tenant.clone(), texts(row))).collect(),
            changes: changes.into_iter().map(|record| document(record, Vec::new())).collect(),
        })
    }

    /// Limits of a tenant with their use. Without a tenant: those of the cluster, then the own values of tenants.
    async fn limits(&self, tenant: Option<&str>, config: &ApiConfig) -> Result<AdminLimits, NotChanged> {
        let rows = self.cluster.settings().await.map_err(refused)?.rows;
        let limit = |tenant: Option<&String>, setting: Setting, value: String| AdminLimit {
            tenant: tenant.cloned(),
            name: setting.name().to_owned(),
            description: setting.meaning().to_owned(),
            applies: own_bound(setting, config, self.cluster.query_memory().account().bytes_max())
                .filter(|_| value == "off")
                .map(|bound| setting.text(bound)),
            value,
            used: None,
        };
        // A script that writes the listed values back must not meet a limit that the cluster still refuses.
        let level = self.cluster.meta().level;
        let known = Setting::limits().filter(|limit| limit.level() <= level);
        let Some(name) = tenant else {
            let of_cluster = known.map(|setting| limit(None, setting, rows.text(None, setting)));
            let own = rows.tenants.iter().flat_map(|(tenant, row)| {
                let limits = row.iter().filter(|(setting, _)| Setting::limits().any(|limit| limit == **setting));
                limits.map(move |(setting, value)| limit(Some(tenant), *setting, setting.show(value)))
            });
            return Ok(AdminLimits { limits: of_cluster.chain(own).collect() });
        };
        let own = rows.tenants.get_key_value(name);
        let usage = self.cluster.usage(name).await;
        // This node goes by a new limit a moment after the table has it.
        let in_force = self.cluster.limits(name);
        let is_in_force = |setting: Setting| in_force.as_ref().is_some_and(|limits| limits.get(setting) > 0);
        let used = |setting: Setting| {
            let of_signal = |signal: Signal| usage[signal as usize - 1];
            match setting {
                Setting::MetricsRate => Some(of_signal(Signal::Metrics).per_second as f64),
                // The limit has megabytes.
                Setting::LogsRate => {
                    Some((of_signal(Signal::Logs).per_second as f64 / 1024.0 / 1.024).round() / 1000.0)
                }
                Setting::TracesRate => Some(of_signal(Signal::Traces).per_second as f64),
                Setting::MetricsSeries => Some(of_signal(Signal::Metrics).active_series as f64),
                Setting::LogsStreams => Some(of_signal(Signal::Logs).active_series as f64),
                _ => None,
            }
        };
        let limits = known.map(|setting| {
            let tenant = own.filter(|(_, row)| row.contains_key(&setting)).map(|(tenant, _)| tenant);
            let value = rows.text(Some(name), setting);
            AdminLimit { used: used(setting).filter(|_| is_in_force(setting)), ..limit(tenant, setting, value) }
        });
        Ok(AdminLimits { limits: limits.collect() })
    }

    async fn change_settings(&self, request: SettingsRequest) -> Result<AdminSettingsChange, NotChanged> {
        let texts = request.settings.iter().map(|(name, text)| (name.as_str(), text.as_str()));
        let change = SettingsChange::parse_all(request.tenant.as_deref(), texts, &request.tenants);
        let change = change.map_err(|error| NotChanged::Invalid(error.to_string()))?;
        if self.cluster.scatter().has_filters() {
            change.refuse_filters().map_err(|error| NotChanged::Invalid(error.to_string()))?;
        }
        if change.values.get(&Setting::AccessMode) == Some(&Some(SettingValue::Number(REQUIRED)))
            && !has_admin(&self.cluster, "")
        {
            let reason = "no token has the scope admin, so nobody could take this back; make one with `trine admin token create`";
            return Err(NotChanged::Conflict(reason.to_owned()));
        }
        let TakenChange { record, not_counted } = self.cluster.change_settings(change).await.map_err(refused)?;
        Ok(document(record, not_counted))
    }

    async fn undo_settings(&self, id: u64) -> Result<AdminSettingsChange, NotChanged> {
        let record = self.cluster.undo_settings(id).await.map_err(refused)?;
        Ok(document(record, Vec::new()))
    }
}

/// Value of [`Setting::AccessMode`] with which requests need a token.
pub(super) const REQUIRED: u64 = 2;

/// Whether an operator can get past this node once it asks for tokens, `without` the token of a name.
pub(super) fn has_admin(cluster: &Cluster, without: &str) -> bool {
    let is_admin = |token: &TokenRecord| {
        token.name != without
            && token.scopes & SCOPES[2].1 != 0
            && (token.ends_ms == 0 || token.ends_ms > now_ms() as u64)
    };
    cluster.config().cluster_keys.iter().any(|key| !key.is_empty()) || cluster.credentials().tokens.iter().any(is_admin)
}

fn text(setting: Setting, value: Option<&SettingValue>) -> (String, String) {
    (setting.name().to_owned(), value.map_or_else(|| "default".to_owned(), |value| setting.show(value)))
}

fn document(record: ChangeRecord, not_counted: Vec<String>) -> AdminSettingsChange {
    let texts = |values: &NewValues| values.iter().map(|(s, value)| text(*s, value.as_ref())).collect();
    let warnings = record.change.values.iter().filter_map(|(setting, value)| match value {
        Some(SettingValue::Number(number)) => Some(format!("{}: {}", setting.name(), setting.warning(*number)?)),
        _ => None,
    });
    AdminSettingsChange {
        id: record.id,
        warnings: warnings.collect(),
        settings: texts(&record.change.values),
        before: texts(&record.before),
        tenants: record.change.others.iter().map(|(tenant, values)| (tenant.clone(), texts(values))).collect(),
        tenant: record.change.tenant,
        state: match record.state {
            ChangeState::Waiting => AdminChangeState::Waiting,
            ChangeState::InForce => AdminChangeState::InForce,
            ChangeState::Undone => AdminChangeState::Undone,
        },
        in_force_unix_ms: record.due_ms,
        frees_bytes: record.frees_bytes,
        not_counted,
    }
}

fn refused(error: SettingsError) -> NotChanged {
    match &error {
        SettingsError::Unfinished(_) => NotChanged::Conflict(chain(&error)),
        SettingsError::Meta(meta::Error::Refused(refusal)) => match refusal {
            Refusal::UnknownChange { .. } => NotChanged::Unknown(chain(&error)),
            Refusal::SettingWaits { .. }
            | Refusal::ChangeInForce { .. }
            | Refusal::ManyChanges { .. }
            | Refusal::ManyTenants { .. } => NotChanged::Conflict(chain(&error)),
            _ => NotChanged::Unavailable(chain(&error)),
        },
        SettingsError::Meta(_) | SettingsError::NoClock => NotChanged::Unavailable(chain(&error)),
    }
}
