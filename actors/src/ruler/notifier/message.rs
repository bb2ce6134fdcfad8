//! Alerts in the format of Alertmanager's API v2.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Serialize, Serializer};

use super::origin::Origin;

/// Time for which a resolved alert is tried again, as long as Prometheus sends one again.
const RESOLVED_LIFETIME: Duration = Duration::from_mins(15);

/// One state of an alert.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Notification {
    pub origin: Origin,
    /// Identity of the alert.
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub starts_at_ms: i64,
    /// Unix ms at which the alert was resolved, or at which it ends unless a newer state arrives.
    pub ends_at_ms: i64,
    /// Link to the expression of the rule.
    pub generator_url: String,
    /// Unix ms of the evaluation. A state with a higher time replaces one with a lower time.
    pub time_ms: i64,
}

/// Hash of an alert's labels.
pub(super) type Key = [u8; 16];

/// A notification as a group of Alertmanagers gets it. The queues of the group share it.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) tenant: Arc<str>,
    pub(super) key: Key,
    pub(super) time_ms: i64,
    /// Hash of the whole message.
    pub(super) lot: u64,
    /// Time for which failed tries are repeated. An Alertmanager takes a firing alert for resolved once its end has
    /// passed, even if another node keeps it firing.
    pub(super) lifetime: Duration,
    pub(super) json: String,
}

impl Message {
    pub(super) fn new(alert: &Notification) -> Result<Self, serde_json::Error> {
        let mut hasher = blake3::Hasher::new();
        for text in alert.labels.iter().flat_map(|(name, value)| [name, value]) {
            hasher.update(&(text.len() as u64).to_le_bytes()).update(text.as_bytes());
        }
        let json = serde_json::to_string(&PostableAlert {
            labels: &alert.labels,
            annotations: &alert.annotations,
            starts_at: alert.starts_at_ms,
            ends_at: alert.ends_at_ms,
            generator_url: &alert.generator_url,
        })?;
        let firing_ms = u64::try_from(alert.ends_at_ms.saturating_sub(alert.time_ms)).unwrap_or(0);
        Ok(Self {
            tenant: alert.origin.tenant.clone(),
            key: first_bytes(&hasher.finalize()),
            time_ms: alert.time_ms,
            lot: u64::from_le_bytes(first_bytes(&blake3::hash(json.as_bytes()))),
            lifetime: if firing_ms == 0 { RESOLVED_LIFETIME } else { Duration::from_millis(firing_ms) },
            json,
        })
    }
}

fn first_bytes<const N: usize>(hash: &blake3::Hash) -> [u8; N] {
    std::array::from_fn(|i| hash.as_bytes()[i])
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PostableAlert<'a> {
    labels: &'a BTreeMap<String, String>,
    annotations: &'a BTreeMap<String, String>,
    #[serde(serialize_with = "rfc_3339")]
    starts_at: i64,
    #[serde(serialize_with = "rfc_3339")]
    ends_at: i64,
    #[serde(rename = "generatorURL")]
    generator_url: &'a str,
}

/// Writes Unix ms as RFC 3339 with milliseconds. Times that no calendar has become the first or the last one.
pub(super) fn rfc_3339<S: Serializer>(unix_ms: &i64, serializer: S) -> Result<S::Ok, S::Error> {
    let bound = if *unix_ms < 0 { Timestamp::MIN } else { Timestamp::MAX };
    let time = Timestamp::from_millisecond(*unix_ms).unwrap_or(bound);
    serializer.collect_str(&format_args!("{time:.3}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alert(labels: &[(&str, &str)]) -> Notification {
        let labels = labels.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        Notification { labels, ..Notification::default() }
    }

    #[test]
    fn a_message_is_what_alertmanager_reads() {
        let alert = Notification {
            annotations: BTreeMap::from([("summary".to_owned(), "\"x\"\nis down".to_owned())]),
            starts_at_ms: 1_700_000_000_000,
            ends_at_ms: 1_700_000_240_005,
            generator_url: "http://trine/graph?g0.expr=up".to_owned(),
            time_ms: 1_700_000_000_005,
            ..alert(&[("alertname", "Down"), ("job", "a")])
        };
        let message = Message::new(&alert).unwrap();
        let json = r#"{"labels":{"alertname":"Down","job":"a"},"annotations":{"summary":"\"x\"\nis down"},"startsAt":"2023-11-14T22:13:20.000Z","endsAt":"2023-11-14T22:17:20.005Z","generatorURL":"http://trine/graph?g0.expr=up"}"#;
        assert_eq!(message.json, json);
        assert_eq!(message.lifetime, Duration::from_mins(4));
        let resolved = Message::new(&Notification { ends_at_ms: alert.time_ms, ..alert }).unwrap();
        assert_eq!((resolved.key, resolved.lifetime), (message.key, RESOLVED_LIFETIME));
    }

    #[test]
    fn alerts_are_told_apart_by_all_their_labels() {
        let key = |labels| Message::new(&alert(labels)).unwrap().key;
        assert_ne!(key(&[("a", "bc")]), key(&[("ab", "c")]));
        assert_ne!(key(&[("a", "b"), ("c", "d")]), key(&[("a", "bcd")]));
        assert_eq!(key(&[("a", "b"), ("c", "d")]), key(&[("c", "d"), ("a", "b")]));
    }

    #[test]
    fn impossible_times_become_possible_ones() {
        let alert = Notification { starts_at_ms: i64::MIN, ends_at_ms: i64::MAX, time_ms: i64::MIN, ..alert(&[]) };
        let json = Message::new(&alert).unwrap().json;
        assert!(json.contains("\"startsAt\":\"-009999") && json.contains("\"endsAt\":\"9999"), "{json}");
    }
}
