//! States of rules and alerts, as the APIs of Prometheus, Mimir and Loki show them.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trine_store::model::Labels;

use super::group::Language;
use crate::memory::text_bytes;

/// States of a tenant's groups.
#[derive(Clone, Debug, Default)]
pub struct RuleStates {
    /// By file and name.
    pub groups: Vec<GroupStatus>,
    /// One sentence for each owner that did not answer.
    pub warnings: Vec<String>,
}

/// State of one group.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct GroupStatus {
    pub language: Language,
    /// Path of the rule file, or namespace of a group that a ruler's API has stored.
    pub file: String,
    pub name: String,
    pub interval_ms: u64,
    pub limit: usize,
    /// Length of the last evaluation.
    pub evaluation_s: f64,
    /// Unix ms at which the last evaluation began; 0 before the first one.
    pub last_evaluation_ms: i64,
    pub rules: Vec<RuleStatus>,
}

/// State of one rule.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct RuleStatus {
    pub name: String,
    /// The expression in its normal form.
    pub query: String,
    pub labels: BTreeMap<String, String>,
    pub health: Health,
    /// Error of the last evaluation.
    pub last_error: Option<String>,
    pub evaluation_s: f64,
    /// Unix ms at which the last evaluation began; 0 before the first one.
    pub last_evaluation_ms: i64,
    /// `None` for a recording rule.
    pub alerting: Option<AlertingStatus>,
}

/// Whether the last evaluation of a rule succeeded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum Health {
    #[default]
    Unknown,
    Ok,
    Err,
}

/// State of an alerting rule besides that of every rule.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct AlertingStatus {
    /// State of the alert that is furthest; `None` before the first evaluation.
    pub state: Option<AlertState>,
    pub for_ms: u64,
    pub keep_firing_for_ms: u64,
    pub annotations: BTreeMap<String, String>,
    /// Pending and firing alerts, by labels.
    pub alerts: Vec<AlertStatus>,
}

/// State of an alert or of its rule. A later one is further.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum AlertState {
    Inactive,
    Pending,
    Firing,
}

impl AlertState {
    /// The word that `ALERTS` and the APIs use.
    pub fn text(self) -> &'static str {
        match self {
            Self::Inactive => "inactive",
            Self::Pending => "pending",
            Self::Firing => "firing",
        }
    }
}

/// One pending or firing alert.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct AlertStatus {
    #[serde(with = "labels")]
    pub labels: Labels,
    /// By name. A map would take 500 bytes more for each alert.
    #[serde(with = "pairs")]
    pub annotations: Vec<(String, String)>,
    pub state: AlertState,
    /// Unix ms at which the alert became pending.
    pub active_at_ms: i64,
    /// Unix ms since which the alert fires only because of `keep_firing_for`.
    pub keep_firing_since_ms: Option<i64>,
    /// Travels between nodes as bits, because JSON has no infinite numbers.
    #[serde(with = "bits")]
    pub value: f64,
}

impl AlertStatus {
    /// A copy of the labels.
    pub fn label_map(&self) -> BTreeMap<String, String> {
        self.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Estimated memory of the labels and annotations.
    pub fn texts_bytes(&self) -> u64 {
        let annotations = self.annotations.iter().map(|(name, text)| text_bytes(name) + text.len() as u64);
        self.labels.as_bytes().len() as u64 + annotations.sum::<u64>()
    }
}

impl GroupStatus {
    /// Estimated memory of its alerts.
    pub fn alerts_bytes(&self) -> u64 {
        let alerts = self.rules.iter().flat_map(|rule| &rule.alerting).flat_map(|alerting| &alerting.alerts);
        alerts.map(|alert| size_of_val(alert) as u64 + alert.texts_bytes()).sum()
    }
}

/// Addresses of Alertmanagers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alertmanagers {
    /// URLs that alerts are sent to.
    pub active: Vec<String>,
    /// URLs that relabelling dropped.
    pub dropped: Vec<String>,
}

mod bits {
    use serde::{Deserialize, Deserializer, Serializer};

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(super) fn serialize<S: Serializer>(value: &f64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(value.to_bits())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
        u64::deserialize(deserializer).map(f64::from_bits)
    }
}

/// Nodes exchange pairs as a map.
mod pairs {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(pairs: &[(String, String)], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(pairs.iter().map(|(name, text)| (name.as_str(), text.as_str())))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(String, String)>, D::Error> {
        let mut pairs = Vec::from_iter(BTreeMap::<String, String>::deserialize(deserializer)?);
        pairs.shrink_to_fit();
        Ok(pairs)
    }
}

/// Nodes exchange labels as a map.
mod labels {
    use serde::{Deserializer, Serializer};
    use trine_store::model::Labels;

    pub(super) fn serialize<S: Serializer>(labels: &Labels, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(labels.iter())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Labels, D::Error> {
        Labels::from_pairs(super::pairs::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alert_keeps_its_text_between_nodes() {
        let text = r#"{"labels":{"a":"b","c":"d"},"annotations":{"e":"f"},"state":"Firing","active_at_ms":5,"keep_firing_since_ms":null,"value":4607182418800017408}"#;
        let alert: AlertStatus = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&alert).unwrap(), text);
    }
}
