//! Live settings: one row of values for the cluster, and one for each tenant that has values of its own.
//!
//! A change that shortens a retention or takes copies away deletes data, so it waits and can be undone until it is in force. The leader of the
//! metadata enforces it by the clocks of all nodes.
mod document;
mod generator;
mod import;
mod limit;
mod list;
mod logs;
mod setting;
mod streams;
mod value;
mod words;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trine_store::model::TENANT_BYTES_MAX;
use trine_store::model::tenant::Companion;

pub use document::DocumentError;
pub use import::{ImportError, ImportedLimits, LimitsSource, import_limits};
pub(crate) use logs::log_policy;
pub use setting::{Setting, SettingError, hours_of};
pub use value::SettingValue;

use crate::config::retention_periods::{RetentionPeriods, SignalAges};
use crate::error::wire_text::Refusal;

/// Tenants that may have values of their own: the table is in every copy of the metadata.
const TENANTS_MAX: usize = 1024;
/// Changes that may wait.
const WAITING_MAX: usize = 64;
/// Changes that are remembered, waiting ones included.
const CHANGES_MAX: usize = 128;
/// Bytes of all lists of one change.
const LISTS_BYTES_MAX: usize = 128 << 10;
/// Retention of the tables of usage.
const USAGE_AGE_MS: u64 = 90 * setting::DAY_MS;

/// Values by setting. The meaning and unit of a value are those of its [`Setting`].
pub type Row = BTreeMap<Setting, SettingValue>;

/// Values of the cluster and its tenants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsRows {
    /// Has every setting.
    pub cluster: Row,
    /// Values that differ from the cluster's, by tenant.
    pub tenants: BTreeMap<String, Row>,
}

impl SettingsRows {
    /// The first rows of a cluster.
    pub fn new(ages: &RetentionPeriods, replication_factor: u64) -> Self {
        let row = |ms: SignalAges| Setting::AGES.into_iter().zip(ms.map(SettingValue::Number)).collect::<Row>();
        let others = Setting::ALL.into_iter().map(|setting| (setting, SettingValue::Number(setting.first_value())));
        let mut cluster: Row = others.chain(row(ages.all_ms)).collect();
        cluster.insert(Setting::ReplicationFactor, SettingValue::Number(replication_factor));
        let tenants = ages.tenants_ms.iter().map(|(tenant, ms)| (tenant.clone(), row(*ms))).collect();
        Self { cluster, tenants }
    }

    /// Value for a tenant, or for the whole cluster if no tenant is named.
    pub fn get(&self, tenant: Option<&str>, setting: Setting) -> u64 {
        self.value(tenant, setting).and_then(SettingValue::number).unwrap_or_else(|| setting.first_value())
    }

    /// Number or list for a tenant or the cluster, as people write it.
    pub fn text(&self, tenant: Option<&str>, setting: Setting) -> String {
        self.value(tenant, setting).map_or_else(|| setting.text(setting.first_value()), |value| setting.show(value))
    }

    fn value(&self, tenant: Option<&str>, setting: Setting) -> Option<&SettingValue> {
        let own = tenant.and_then(|tenant| self.tenants.get(tenant)?.get(&setting));
        own.or_else(|| self.cluster.get(&setting))
    }

    /// The value that the row of a change has now.
    fn own(&self, change: &SettingsChange, setting: Setting) -> Option<SettingValue> {
        let row = match &change.tenant {
            None => Some(&self.cluster),
            Some(tenant) => self.tenants.get(tenant),
        };
        row?.get(&setting).cloned()
    }

    /// Retention of every tenant and companion. For logs, it is that of the streams that are kept longest.
    pub fn ages(&self) -> RetentionPeriods {
        let ages = |tenant: Option<&str>| Setting::AGES.map(|setting| self.longest_age_ms(tenant, setting));
        let owners = self.tenants.iter().filter(|(_, row)| row.contains_key(&Setting::RetentionKept));
        let kinds = [Companion::Kept, Companion::Usage].map(|kind| kind.suffix().to_owned());
        let names = self.tenants.keys().cloned().chain(kinds).chain(owners.map(|(owner, _)| Companion::Kept.of(owner)));
        let tenants_ms = names.map(|name| (name.clone(), ages(Some(&name)))).collect();
        RetentionPeriods { all_ms: ages(None), tenants_ms }
    }

    /// Retention of a companion's facts, in ms. `None` for other tenants, and for signals that the companion never has.
    fn companion_age_ms(&self, name: &str, setting: Setting) -> Option<u64> {
        match (Companion::split(name)?, setting) {
            ((owner, Companion::Kept), Setting::RetentionLogs | Setting::RetentionTraces) => {
                Some(self.get(Some(owner), Setting::RetentionKept))
            }
            ((_, Companion::Usage), Setting::RetentionLogs) => Some(USAGE_AGE_MS),
            _ => None,
        }
    }

    /// Replicas of a shard once the cluster has as many nodes.
    pub fn replication_factor(&self) -> usize {
        usize::try_from(self.get(None, Setting::ReplicationFactor)).unwrap_or(usize::MAX)
    }

    /// These rows after a change.
    #[must_use]
    pub fn with(&self, change: &SettingsChange) -> Self {
        let mut rows = self.clone();
        let row = match &change.tenant {
            None => &mut rows.cluster,
            Some(tenant) => rows.tenants.entry(tenant.clone()).or_default(),
        };
        set(row, &change.values);
        for (tenant, values) in &change.others {
            set(rows.tenants.entry(tenant.clone()).or_default(), values);
        }
        rows.tenants.retain(|_, row| !row.is_empty());
        rows
    }
}

/// New values of settings. `None` removes a tenant's own value, so that the cluster's counts again.
pub type NewValues = BTreeMap<Setting, Option<SettingValue>>;

fn set(row: &mut Row, values: &NewValues) {
    for (setting, value) in values {
        match value {
            Some(value) => drop(row.insert(*setting, value.clone())),
            None => drop(row.remove(setting)),
        }
    }
}

/// New values of one row, and perhaps of others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsChange {
    /// `None` for the cluster.
    pub tenant: Option<String>,
    pub values: NewValues,
    /// Values of tenants that change together with these.
    pub others: BTreeMap<String, NewValues>,
}

impl SettingsChange {
    /// Reads names and values as people write them.
    pub fn parse<'t>(
        tenant: Option<&str>,
        texts: impl IntoIterator<Item = (&'t str, &'t str)>,
    ) -> Result<Self, SettingError> {
        Self::parse_all(tenant, texts, &BTreeMap::new())
    }

    /// The same with values of other tenants.
    pub fn parse_all<'t>(
        tenant: Option<&str>,
        texts: impl IntoIterator<Item = (&'t str, &'t str)>,
        others: &BTreeMap<String, BTreeMap<String, String>>,
    ) -> Result<Self, SettingError> {
        let values = values_of(tenant.is_some(), texts)?;
        let other = |(tenant, texts): (&String, &BTreeMap<String, String>)| {
            let texts = texts.iter().map(|(name, text)| (name.as_str(), text.as_str()));
            let in_tenant = |source| SettingError::OfTenant { tenant: tenant.clone(), source: Box::new(source) };
            Ok((tenant.clone(), values_of(true, texts).map_err(in_tenant)?))
        };
        let others: BTreeMap<String, NewValues> = others.iter().map(other).collect::<Result<_, _>>()?;
        if values.is_empty() && others.values().all(BTreeMap::is_empty) {
            return Err(SettingError::Nothing);
        }
        let all = others.values().chain([&values]).flat_map(BTreeMap::values).flatten();
        if all.filter_map(SettingValue::text).map(str::len).sum::<usize>() > LISTS_BYTES_MAX {
            return Err(SettingError::LongLists { bytes_max: LISTS_BYTES_MAX });
        }
        Ok(Self { tenant: tenant.map(str::to_owned), values, others })
    }

    /// New values by row; `None` stands for the cluster's.
    pub fn rows(&self) -> impl Iterator<Item = (Option<&str>, &NewValues)> {
        let others = self.others.iter().map(|(tenant, values)| (Some(tenant.as_str()), values));
        std::iter::once((self.tenant.as_deref(), &self.values)).chain(others)
    }

    /// Whether the change has a value for a setting of a row.
    fn has(&self, tenant: Option<&str>, setting: Setting) -> bool {
        let is_other = |tenant: &str| self.others.get(tenant).is_some_and(|values| values.contains_key(&setting));
        self.tenant.as_deref() == tenant && self.values.contains_key(&setting) || tenant.is_some_and(is_other)
    }
}

fn values_of<'t>(
    is_of_tenant: bool,
    texts: impl IntoIterator<Item = (&'t str, &'t str)>,
) -> Result<NewValues, SettingError> {
    let read = |(name, text): (&str, &str)| {
        let setting = Setting::from_name(name)?;
        setting.check_tenant(is_of_tenant)?;
        Ok((setting, setting.parse_value(text, is_of_tenant)?))
    };
    texts.into_iter().map(read).collect()
}

/// Progress of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeState {
    /// It will delete data, and can be undone until then.
    Waiting,
    InForce,
    Undone,
}

/// A change that was requested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRecord {
    pub id: u64,
    /// Random number of the request, so that repeating it changes nothing.
    pub request: u64,
    pub change: SettingsChange,
    /// Own values of the row before the change, of the settings that it names.
    pub before: NewValues,
    /// Unix ms.
    pub made_ms: u64,
    /// Time from which the change is in force, Unix ms.
    pub due_ms: u64,
    /// Estimate of the disk space that the change frees on all nodes.
    pub frees_bytes: u64,
    pub state: ChangeState,
}

/// The settings and their latest changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsTable {
    pub rows: SettingsRows,
    /// Oldest first.
    pub changes: Vec<ChangeRecord>,
    /// Number of changes ever made.
    pub made: u64,
}

impl SettingsTable {
    /// Changes that are not in force yet.
    pub fn waiting(&self) -> impl Iterator<Item = &ChangeRecord> {
        self.changes.iter().filter(|record| record.state == ChangeState::Waiting)
    }

    /// Whether a change keeps some facts for a shorter time or in fewer copies, now or once the waiting changes are in force.
    fn deletes(&self, change: &SettingsChange) -> bool {
        let later = self.waiting().fold(self.rows.clone(), |rows, waiting| rows.with(&waiting.change));
        [&self.rows, &later].into_iter().any(|rows| {
            let after = rows.with(change);
            after.ages().is_shorter(&rows.ages())
                || after.may_shorten_streams(rows)
                || after.replication_factor() < rows.replication_factor()
        })
    }

    /// Takes a change and gives its id. One that deletes data waits. `request` is a random number of the request.
    pub(super) fn change(
        &mut self,
        request: u64,
        change: SettingsChange,
        made_ms: u64,
        frees_bytes: u64,
    ) -> Result<u64, Refusal> {
        let is_same = |record: &&ChangeRecord| {
            record.request == request || (record.state == ChangeState::Waiting && record.change == change)
        };
        if let Some(known) = self.changes.iter().find(is_same) {
            return Ok(known.id);
        }
        self.check(&change)?;
        let before = change.values.keys().map(|setting| (*setting, self.rows.own(&change, *setting))).collect();
        let delay_ms = self.rows.get(None, Setting::RetentionDelay);
        let (state, due_ms, frees_bytes) = match self.deletes(&change) {
            true => (ChangeState::Waiting, made_ms.saturating_add(delay_ms), frees_bytes),
            false => (ChangeState::InForce, made_ms, 0),
        };
        if state == ChangeState::InForce {
            self.rows = self.rows.with(&change);
        }
        self.made += 1;
        self.changes.push(ChangeRecord { id: self.made, request, change, before, made_ms, due_ms, frees_bytes, state });
        if self.changes.len() > CHANGES_MAX
            && let Some(at) = self.changes.iter().position(|record| record.state != ChangeState::Waiting)
        {
            self.changes.remove(at);
        }
        Ok(self.made)
    }

    fn check(&self, change: &SettingsChange) -> Result<(), Refusal> {
        for tenant in change.rows().filter_map(|(tenant, _)| tenant) {
            let bytes = tenant.len();
            if bytes == 0 || bytes > TENANT_BYTES_MAX {
                return Err(Refusal::NameBytes { what: "a tenant".to_owned(), bytes, bytes_max: TENANT_BYTES_MAX });
            }
        }
        // Two changes of one value would be in force in the order of their times, not in that of their requests.
        for record in self.waiting() {
            let mut settings = change.rows().flat_map(|(tenant, values)| values.keys().map(move |s| (tenant, *s)));
            if let Some((_, setting)) = settings.find(|(tenant, setting)| record.change.has(*tenant, *setting)) {
                return Err(Refusal::SettingWaits { setting: setting.name().to_owned(), change: record.id });
            }
        }
        if self.waiting().count() >= WAITING_MAX {
            return Err(Refusal::ManyChanges { changes_max: WAITING_MAX });
        }
        let later = self.waiting().fold(self.rows.with(change), |rows, waiting| rows.with(&waiting.change));
        let mut tenants = change.rows().filter_map(|(tenant, _)| tenant);
        if tenants.any(|tenant| !self.rows.tenants.contains_key(tenant)) && later.tenants.len() > TENANTS_MAX {
            return Err(Refusal::ManyTenants { tenants_max: TENANTS_MAX });
        }
        Ok(())
    }

    /// Removes the values of a tenant, also from the changes, because a waiting one would bring them back.
    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        self.rows.tenants.remove(tenant);
        self.changes.retain_mut(|record| {
            record.change.others.remove(tenant);
            if record.change.tenant.as_deref() == Some(tenant) {
                record.change.values.clear();
                record.before.clear();
            }
            record.change.rows().any(|(_, values)| !values.is_empty())
        });
        // The generator notices new settings by this count.
        self.made += 1;
    }

    /// Takes a waiting change back.
    pub(super) fn undo(&mut self, id: u64) -> Result<(), Refusal> {
        let record = self.changes.iter_mut().find(|record| record.id == id);
        let record = record.ok_or(Refusal::UnknownChange { change: id })?;
        if record.state == ChangeState::InForce {
            return Err(Refusal::ChangeInForce { change: id });
        }
        record.state = ChangeState::Undone;
        Ok(())
    }

    /// Puts a waiting change in force.
    pub(super) fn enforce(&mut self, id: u64) {
        let mut waiting = self.changes.iter_mut().filter(|record| record.state == ChangeState::Waiting);
        if let Some(record) = waiting.find(|record| record.id == id) {
            record.state = ChangeState::InForce;
            self.rows = self.rows.with(&record.change);
        }
    }
}

#[cfg(test)]
mod tests;
