//! The notice of a node whose file differs from the cluster's settings.
use tracing::warn;

use crate::config::ClusterConfig;
use crate::meta::{Setting, SettingsRows};

/// Tenants that are named at a start.
const TENANTS_TOLD_MAX: usize = 8;

/// Logs each row of the settings from which this node's file differs, with the command that takes over the file's values.
pub(super) fn tell_differences(config: &ClusterConfig, rows: &SettingsRows) {
    for Difference { in_force, command } in differences(config, rows) {
        warn!(
            in_force,
            command,
            "this node's file differs from the cluster's settings, which count: take these keys out of the file, or change the \
             cluster's settings with the command, which deletes data if a retention is shorter"
        );
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Difference {
    in_force: String,
    command: String,
}

fn differences(config: &ClusterConfig, rows: &SettingsRows) -> Vec<Difference> {
    let mut of_cluster: Vec<(Setting, u64)> = Vec::new();
    if config.named.retention {
        of_cluster.extend(Setting::AGES.into_iter().zip(config.retention.signals_ms));
    }
    if config.named.replication_factor {
        of_cluster.push((Setting::ReplicationFactor, config.replication_factor as u64));
    }
    let of_tenants = config
        .retention
        .tenants_ms
        .iter()
        .filter_map(|(tenant, ms)| difference(rows, Some(tenant), &Setting::AGES.map(|setting| (setting, *ms))));
    difference(rows, None, &of_cluster).into_iter().chain(of_tenants.take(TENANTS_TOLD_MAX)).collect()
}

fn difference(rows: &SettingsRows, tenant: Option<&str>, file: &[(Setting, u64)]) -> Option<Difference> {
    let differing = || file.iter().filter(|(setting, value)| rows.get(tenant, *setting) != *value);
    let text = |setting: Setting, value: u64| format!("{}={}", setting.name(), setting.text(value));
    let in_force: Vec<String> = differing().map(|(setting, _)| text(*setting, rows.get(tenant, *setting))).collect();
    let wanted: Vec<String> = differing().map(|(setting, value)| text(*setting, *value)).collect();
    let tenant = tenant.map(|tenant| format!(" --tenant {tenant}")).unwrap_or_default();
    let command = format!("trine admin settings set {}{tenant}", wanted.join(" "));
    (!wanted.is_empty()).then(|| Difference { in_force: in_force.join(" "), command })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::retention_periods::RetentionPeriods;
    use crate::config::{NamedSettings, Retention};

    #[test]
    fn a_file_that_differs_is_told_with_the_command() {
        let day_ms = 86_400_000;
        let rows = SettingsRows::new(&RetentionPeriods { all_ms: [30 * day_ms; 3], ..RetentionPeriods::default() }, 3);
        let mut config = crate::cluster::tests::config(std::path::Path::new("/nowhere"), &[]);
        config.retention = Retention { signals_ms: [30 * day_ms, 60_000, 30 * day_ms], ..Retention::default() };
        config.replication_factor = 1;
        assert_eq!(differences(&config, &rows), [], "defaults are no wish of the operator");
        config.named = NamedSettings { retention: true, replication_factor: true, first_access_mode: 0 };
        config.retention.tenants_ms = [("a".to_owned(), 0), ("b".to_owned(), 30 * day_ms)].into();
        let command = |text: &str| format!("trine admin settings set {text}");
        let expected = [
            Difference {
                in_force: "retention.logs=30d replication_factor=3".to_owned(),
                command: command("retention.logs=1m replication_factor=1"),
            },
            Difference {
                in_force: "retention.metrics=30d retention.logs=30d retention.traces=30d".to_owned(),
                command: command(
                    "retention.metrics=forever retention.logs=forever retention.traces=forever --tenant a",
                ),
            },
        ];
        assert_eq!(differences(&config, &rows), expected);
    }
}
