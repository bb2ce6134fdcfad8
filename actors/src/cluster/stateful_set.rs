//! The scale of the StatefulSet that this node is a pod of. Nothing here changes the StatefulSet or the cluster.
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use serde_json::Value;
use tracing::warn;
use trine_collect::kubernetes::{Client, Error, Kind};

use crate::context::NodeContext;
use crate::error::chain;
use crate::meta::{MetaState, NodeRecord};

/// Time limit for the API server's answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The last answer of the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Scale {
    /// The node has no StatefulSet, or has not asked yet.
    Unknown,
    /// The API server refuses the request, or has never answered.
    Unreadable,
    /// The StatefulSet is deleted or scaled to 0.
    Ended,
    /// Ordinals of the pods that are to run.
    Pods(Range<u64>),
}

impl Scale {
    /// Asks the API server. The last answer stays while the server is in trouble, so that a drain goes on.
    pub(super) async fn refresh(self, context: &NodeContext) -> Self {
        let name = &context.config.stateful_set;
        if name.is_empty() {
            return Self::Unknown;
        }
        let get = async { Client::connect(None).await?.get::<Value>(Kind::StatefulSet, name).await };
        let error = match tokio::time::timeout(TIMEOUT, get).await {
            Ok(Ok(set)) => return set.as_ref().map_or(Self::Ended, Self::of),
            Ok(Err(error)) => Some(error),
            Err(_) => None,
        };
        // An uninstallation takes the rights away, but so does a rollback to a chart without them.
        let is_denied = error.as_ref().is_some_and(Error::is_denied);
        match self {
            Self::Ended | Self::Unreadable => self,
            Self::Pods(_) if !is_denied => self,
            Self::Pods(_) | Self::Unknown => {
                let error = error.map_or_else(|| "no answer in time".to_owned(), |error| chain(&error));
                warn!(%name, error, "the StatefulSet cannot be read, so no pod is drained; the account needs `get` on it");
                Self::Unreadable
            }
        }
    }

    fn of(set: &Value) -> Self {
        let start = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        match set["spec"]["replicas"].as_u64() {
            _ if !set["metadata"]["deletionTimestamp"].is_null() => Self::Ended,
            Some(0) => Self::Ended,
            Some(replicas) => Self::Pods(start..start.saturating_add(replicas)),
            None => Self::Unreadable,
        }
    }

    /// Returns the nodes that are pods of the StatefulSet `name` beside the node `me`, and have no place in it.
    pub(super) fn surplus(&self, meta: &MetaState, name: &str, me: u64) -> BTreeSet<u64> {
        let (Self::Pods(ordinals), Some(own)) = (self, meta.nodes.get(&me)) else { return BTreeSet::new() };
        let ordinal = |node: &NodeRecord| node.name.strip_prefix(name)?.strip_prefix('-')?.parse::<u64>().ok();
        // Another namespace may have a StatefulSet of the same name.
        let siblings = meta.nodes.values().filter(|node| domain(node) == domain(own));
        siblings.filter(|node| ordinal(node).is_some_and(|at| !ordinals.contains(&at))).map(|node| node.id).collect()
    }
}

/// Returns the rest of a pod's address behind its name; `None` for a numeric address.
fn domain(node: &NodeRecord) -> Option<&str> {
    node.rpc.strip_prefix(node.name.as_str())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_pods_of_this_set_beyond_its_ordinals_are_surplus() {
        let mut meta = MetaState::default();
        let pods = [("t-0", "a"), ("t-1", "a"), ("t-2", "a"), ("t-10", "a"), ("t-b-7", "a"), ("t-8", "b"), ("vm", "a")];
        for (id, (name, domain)) in (0..).zip(pods) {
            let (http, zone, version) = Default::default();
            let rpc = format!("{name}.{domain}:7070");
            meta.nodes.insert(id, NodeRecord { id, name: name.to_owned(), rpc, http, zone, version });
        }
        let surplus = |set: Value| Vec::from_iter(Scale::of(&set).surplus(&meta, "t", 1));
        assert_eq!(surplus(json!({"spec": {"replicas": 2}})), [2, 3]);
        assert_eq!(surplus(json!({"spec": {"replicas": 2, "ordinals": {"start": 1}}})), [0, 3]);
        for (set, scale) in [
            (json!({"spec": {"replicas": 0}}), Scale::Ended),
            (json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "spec": {"replicas": 1}}), Scale::Ended),
            (json!({"spec": {"replicas": -1}}), Scale::Unreadable),
            (json!([]), Scale::Unreadable),
        ] {
            assert_eq!(Scale::of(&set), scale);
            assert!(surplus(set).is_empty());
        }
    }
}
