//! Each change of the pods of one node, at once, for a reader of their logs.
//!
//! Discovery for scrapes takes changes together and skips pods without an IP address. A pod that lives for a moment has
//! logs all the same, so this watch reports it.
use std::collections::BTreeMap;
use std::sync::Arc;

use super::view::{Lookups, Stores, View};
use super::{namespaces, pod, queries};
use crate::config::discovery::{KubernetesAttach, KubernetesSdConfig};
use crate::discovery::TargetGroup;
use crate::kubernetes::object::{Body, Object};
use crate::kubernetes::{Access, Error, Kind, Watch, any_change};

/// One reader's view of the pods that a source with the role `pod` selects.
///
/// Pods that come and go between two reads are reported only if the source selects pods by `spec.nodeName`.
pub struct PodWatch {
    watches: Vec<Watch>,
    /// For each watch, the number of its departed objects that are reported.
    departed_counts: Vec<u64>,
    attach: KubernetesAttach,
    /// The pods that are reported and not gone, by the source of their group.
    known: BTreeMap<String, (Arc<Object>, Lookups)>,
}

/// A pod that is new, has changed or is gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodChange {
    /// The source is `namespace/name/uid`. Targets have an empty address while the pod has none.
    pub group: TargetGroup,
    pub is_gone: bool,
}

/// State of the connection to the API server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodWatchState {
    /// Whether a whole list has arrived. No pod is reported before that.
    pub is_listed: bool,
    /// Reason why the pods may be out of date.
    pub error: Option<String>,
}

/// Reason why the namespaces of a source are not known.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct NoNamespace(Error);

impl PodWatch {
    /// Joins the watches that the source needs, or starts them.
    pub async fn start(config: &KubernetesSdConfig) -> Result<Self, NoNamespace> {
        let namespaces = namespaces(config).await.map_err(NoNamespace)?;
        let access = Access::from_config(config);
        let watches: Vec<_> = queries(config, &namespaces).into_iter().map(|q| Watch::join(&access, q)).collect();
        let attach = config.attach_metadata.clone().unwrap_or_default();
        Ok(Self { departed_counts: vec![0; watches.len()], watches, attach, known: BTreeMap::new() })
    }

    /// Waits until there is something to read. Cancel-safe.
    pub async fn changed(&mut self) {
        any_change(&mut self.watches).await;
    }

    /// Reports the changes since the last read. The last report about a pod tells its present state.
    pub fn read(&mut self, mut report: impl FnMut(PodChange)) -> PodWatchState {
        let stores = Stores(self.watches.iter_mut().map(|watch| (watch.query().clone(), watch.read())).collect());
        let error = stores.0.iter().find_map(|(_, store)| store.error.clone());
        if !stores.0.iter().all(|(_, store)| store.is_listed) {
            return PodWatchState { is_listed: false, error };
        }
        let attach = &self.attach;
        let mut describe = |object: &Object, is_gone: bool| {
            let mut view = View::new(&stores, attach);
            if let Body::Pod(body) = &object.body {
                let group = TargetGroup { source: source(object), ..pod::group_of_any(object, body, &mut view) };
                report(PodChange { group, is_gone });
            }
            view.lookups
        };
        let mut before = std::mem::take(&mut self.known);
        for ((_, store), count) in stores.0.iter().zip(&mut self.departed_counts) {
            let Some(departed) = &store.departed else { continue };
            for object in departed.after(std::mem::replace(count, departed.count())) {
                before.remove(&source(object));
                describe(object, true);
            }
        }
        for (_, object) in stores.all(Kind::Pod) {
            let source = source(object);
            let same = before.remove(&source).filter(|old| Arc::ptr_eq(&old.0, object) && old.1.are_current(&stores));
            self.known.insert(source, same.unwrap_or_else(|| (object.clone(), describe(object, false))));
        }
        for (object, _) in before.values() {
            describe(object, true);
        }
        PodWatchState { is_listed: true, error }
    }
}

/// A StatefulSet's pod returns under its name, so the uid is a part of the source.
fn source(object: &Object) -> String {
    format!("{}/{}", object.metadata.key(), object.metadata.uid)
}
