//! The settings that shards should have, and the commands that bring them there.
use std::sync::Arc;

use trine_store::generator::{ALL_TENANTS, Command, SettingsByTenant};

use crate::meta::{MetaState, Setting, SettingsRows};

/// Tenants in one command, so that the longest settings fit into an entry.
const ROWS_MAX: usize = 16;

/// The generator's part of the table of settings.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    /// Rises with each change of the table.
    pub(super) version: u64,
    settings: SettingsByTenant,
}

impl Wanted {
    /// Reads the table again if it has changed. A cluster without a table has the defaults.
    pub(super) fn update(&mut self, meta: &MetaState) {
        // A change that waits counts once when it is made, and once more when its wait ends.
        let table = meta.settings.as_ref();
        let version = table.map_or(0, |table| (2 * table.made).saturating_sub(table.waiting().count() as u64));
        if version != self.version || self.settings.is_empty() {
            *self = Self::new(version, table.map_or(&SettingsRows::default(), |table| &table.rows));
        }
    }

    fn new(version: u64, rows: &SettingsRows) -> Self {
        let all = Arc::new(rows.generator(None));
        let own = rows.tenants.keys().map(|tenant| (tenant.as_str().into(), Arc::new(rows.generator(Some(tenant)))));
        let own = own.filter(|(_, own)| *own != all);
        Self { version, settings: own.chain([(ALL_TENANTS.into(), all.clone())]).collect() }
    }

    /// Whether any tenant has a processor.
    pub(super) fn is_on(&self) -> bool {
        self.settings.values().any(|settings| settings.is_on())
    }

    /// Commands that turn `current` into these settings.
    pub(super) fn changes(&self, current: &SettingsByTenant) -> Vec<Command> {
        // Tenants get their own settings before the cluster's change, and lose them after it. So none of them has
        // settings in between that were never meant for it.
        let changed = self.settings.iter().rev().filter(|(tenant, new)| current.get(*tenant) != Some(new));
        let removed = current.keys().filter(|tenant| !self.settings.contains_key(*tenant));
        let changed = changed.map(|(tenant, new)| (tenant.clone(), Some(new.clone())));
        let rows: Vec<_> = changed.chain(removed.map(|tenant| (tenant.clone(), None))).collect();
        rows.chunks(ROWS_MAX).map(|rows| Command::Configure { version: self.version, rows: rows.to_vec() }).collect()
    }
}

/// Time between two collections.
pub(super) fn interval_ms(meta: &MetaState) -> i64 {
    let defaults = SettingsRows::default();
    let rows = meta.settings.as_ref().map_or(&defaults, |table| &table.rows);
    (rows.get(None, Setting::GeneratorInterval) as i64).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::SettingsChange;

    #[test]
    fn only_differences_travel() {
        let set = |tenant, text| SettingsChange::parse(tenant, [("metrics_generator.processors", text)]).unwrap();
        let before = Wanted::new(2, &SettingsRows::default().with(&set(Some("a"), "none")));
        let after =
            Wanted::new(4, &SettingsRows::default().with(&set(None, "none")).with(&set(Some("b"), "host-info")));
        assert_eq!(before.changes(&before.settings), []);
        let commands = after.changes(&before.settings);
        let [Command::Configure { version: 4, rows }] = commands.as_slice() else { panic!("{commands:?}") };
        let rows: Vec<_> = rows.iter().map(|(tenant, new)| (&**tenant, new.as_ref().map(|new| new.is_on()))).collect();
        assert_eq!(rows, [("b", Some(true)), (ALL_TENANTS, Some(false)), ("a", None)]);
    }
}
