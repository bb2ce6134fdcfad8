//! Settings in the files of nodes. They count together while the cluster has no table of settings, so that no single file
//! deletes data or takes replicas away.
use std::collections::{BTreeMap, BTreeSet};

use crate::config::ClusterConfig;
use crate::config::retention_periods::{RetentionPeriods, SignalAges};
use crate::rpc::proto;

/// Settings of one file, or those that all files agree on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileSettings {
    pub(crate) ages: RetentionPeriods,
    pub(crate) replication_factor: usize,
}

impl From<&ClusterConfig> for FileSettings {
    fn from(config: &ClusterConfig) -> Self {
        Self { ages: RetentionPeriods::from(&config.retention), replication_factor: config.replication_factor }
    }
}

impl FileSettings {
    /// Combines the files of nodes: the longest retention, and the replication factor in the middle. `None` while a live member
    /// has not told its settings, or half of the members have not.
    pub(crate) fn agree(known: &BTreeMap<u64, Self>, members: &BTreeSet<u64>, live: &BTreeSet<u64>) -> Option<Self> {
        let told: Vec<&Self> = members.iter().filter_map(|node| known.get(node)).collect();
        let is_missing = |node: &u64| live.contains(node) && !known.contains_key(node);
        if members.iter().any(is_missing) || told.len() * 2 <= members.len() {
            return None;
        }
        let mut factors: Vec<usize> = told.iter().map(|declared| declared.replication_factor).collect();
        factors.sort_unstable();
        let ages = told.iter().map(|declared| declared.ages.clone()).reduce(|a, b| a.longest(&b))?;
        // Of two in the middle the greater one, because fewer replicas lose data sooner.
        Some(Self { ages, replication_factor: factors[factors.len() / 2] })
    }
}

impl From<FileSettings> for proto::SettingsReply {
    fn from(declared: FileSettings) -> Self {
        let tenants = declared.ages.tenants_ms.into_iter();
        Self {
            retention_ms: declared.ages.all_ms.to_vec(),
            tenants: tenants.map(|(tenant, ms)| proto::TenantRetention { tenant, retention_ms: ms.to_vec() }).collect(),
            replication_factor: declared.replication_factor as u32,
            ..Self::default()
        }
    }
}

impl TryFrom<proto::SettingsReply> for FileSettings {
    /// The number of signals is another one.
    type Error = Vec<u64>;

    fn try_from(reply: proto::SettingsReply) -> Result<Self, Vec<u64>> {
        let signal_ages = |ms: Vec<u64>| SignalAges::try_from(ms);
        let tenants = reply.tenants.into_iter().map(|row| Ok((row.tenant, signal_ages(row.retention_ms)?)));
        let tenants_ms = tenants.collect::<Result<_, Vec<u64>>>()?;
        let ages = RetentionPeriods { all_ms: signal_ages(reply.retention_ms)?, tenants_ms };
        Ok(Self { ages, replication_factor: reply.replication_factor as usize })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(kept_ms: u64, replication_factor: usize) -> FileSettings {
        let tenants_ms = [("a".to_owned(), [kept_ms; 3])].into();
        FileSettings { ages: RetentionPeriods { all_ms: [kept_ms; 3], tenants_ms }, replication_factor }
    }

    #[test]
    fn one_file_that_differs_changes_nothing() {
        for (files, kept_ms, factor) in [
            (&[(60, 1)][..], 60, 1),
            (&[(60, 1), (900, 3), (900, 3)], 900, 3),
            (&[(900, 3), (900, 3), (60, 5)], 900, 3),
            (&[(60, 1), (900, 3)], 900, 3),
            (&[(60, 3), (0, 3), (900, 3)], 0, 3),
            (&[(60, 1), (60, 1), (900, 3)], 900, 1),
        ] {
            let known: BTreeMap<u64, FileSettings> = (1..).zip(files.iter().map(|(ms, n)| of(*ms, *n))).collect();
            let members: BTreeSet<u64> = known.keys().copied().collect();
            assert_eq!(FileSettings::agree(&known, &members, &members), Some(of(kept_ms, factor)), "{files:?}");
        }
    }

    #[test]
    fn nodes_that_have_not_told_their_settings_are_waited_for() {
        let known: BTreeMap<u64, FileSettings> = [(1, of(60, 1)), (2, of(900, 3))].into();
        let agree = |members: &[u64], live: &[u64]| {
            FileSettings::agree(&known, &members.iter().copied().collect(), &live.iter().copied().collect()).is_some()
        };
        assert!(agree(&[1, 2, 3], &[1, 2]), "a dead node of three");
        assert!(!agree(&[1, 2, 3], &[1, 2, 3]), "it is alive");
        assert!(!agree(&[1, 2, 3, 4], &[1, 2]), "half of the nodes");
        assert!(!agree(&[1, 3], &[1]) && !agree(&[], &[1]));
    }

    #[test]
    fn settings_travel() {
        let reply = proto::SettingsReply::from(of(60, 3));
        assert_eq!(FileSettings::try_from(reply.clone()), Ok(of(60, 3)));
        assert!(FileSettings::try_from(proto::SettingsReply { retention_ms: vec![1], ..reply }).is_err());
    }
}
