//! Groups of one source, kept from one update to the next.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tracing::warn;

use super::kubelet::Kubelets;
use super::view::{Lookups, Stores, View};
use super::{endpoints, ingress, kind, node, pod, service};
use crate::config::discovery::{KubernetesAttach, KubernetesRole, KubernetesSdConfig};
use crate::discovery::TargetGroup;
use crate::discovery::counters::KUBERNETES_BYTES;
use crate::discovery::list::memory_bytes;
use crate::kubernetes::object::{Body, Object};

/// Memory for the groups of one source. It holds about 130,000 endpoints of 8 KB.
const MEMORY_BYTES_MAX: u64 = 1 << 30;

/// The groups of a source exceed their memory.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the targets need more than {mebibytes} MiB of memory: narrow the job with `namespaces` or `selectors`")]
pub(super) struct TooLarge {
    mebibytes: u64,
}

pub(super) struct Groups {
    role: KubernetesRole,
    attach: KubernetesAttach,
    /// By the key of the object.
    built: BTreeMap<Arc<str>, Arc<Built>>,
    kubelets: Option<Kubelets>,
    /// Estimated memory of the last good groups.
    bytes: u64,
    bytes_max: u64,
}

/// A group and the objects that it was built from.
struct Built {
    object: Arc<Object>,
    lookups: Lookups,
    group: Arc<TargetGroup>,
    bytes: u64,
}

impl Groups {
    pub(super) fn new(config: &KubernetesSdConfig) -> Self {
        Self {
            // A configuration without a role is refused when it is loaded.
            role: config.role.unwrap_or(KubernetesRole::Pod),
            attach: config.attach_metadata.clone().unwrap_or_default(),
            built: BTreeMap::new(),
            kubelets: config.adds_kubelets.then(Kubelets::default),
            bytes: 0,
            bytes_max: MEMORY_BYTES_MAX,
        }
    }

    /// Returns the groups that have targets. On an error the last good groups stay.
    pub(super) fn update(&mut self, stores: &Stores) -> Result<Vec<Arc<TargetGroup>>, TooLarge> {
        let kubelets = self.kubelets.as_mut().and_then(|kubelets| kubelets.update(self.role, stores, &self.attach));
        let mut bytes = kubelets.as_deref().map_or(0, memory_bytes);
        let mut next = BTreeMap::new();
        for (key, object) in stores.all(kind(self.role)) {
            let built = self.current(key, object, stores);
            bytes += built.bytes;
            if bytes > self.bytes_max {
                return Err(TooLarge { mebibytes: self.bytes_max >> 20 });
            }
            next.insert(key.clone(), built);
        }
        self.built = next;
        KUBERNETES_BYTES.fetch_add(bytes, Relaxed);
        KUBERNETES_BYTES.fetch_sub(std::mem::replace(&mut self.bytes, bytes), Relaxed);
        let groups = self.built.values().map(|built| built.group.clone()).chain(kubelets);
        Ok(groups.filter(|group| !group.targets.is_empty()).collect())
    }

    /// Returns the group of an object, and builds it unless the known one is up to date.
    fn current(&self, key: &str, object: &Arc<Object>, stores: &Stores) -> Arc<Built> {
        let known = self.built.get(key);
        if let Some(known) = known
            && Arc::ptr_eq(&known.object, object)
            && known.lookups.are_current(stores)
        {
            return known.clone();
        }
        if endpoints::is_newly_cut(known.map(|known| &*known.object), object) {
            warn!(
                endpoints = key,
                "targets are missing, because Kubernetes cuts Endpoints at 1,000 addresses (over-capacity); use the role \
                 endpointslice, or serviceDiscoveryRole: EndpointSlice in a monitor"
            );
        }
        let mut view = View::new(stores, &self.attach);
        let group = TargetGroup { source: format!("{}/{key}", self.role.name()), ..build(object, &mut view) };
        let bytes = memory_bytes(&group);
        let group = match known {
            // Jobs keep a group that has not changed, so a new one would be a second copy.
            Some(known) if *known.group == group => known.group.clone(),
            _ => Arc::new(group),
        };
        Arc::new(Built { object: object.clone(), lookups: view.lookups, group, bytes })
    }
}

impl Drop for Groups {
    fn drop(&mut self) {
        KUBERNETES_BYTES.fetch_sub(self.bytes, Relaxed);
    }
}

/// Builds the group of an object, without its source.
fn build(object: &Object, view: &mut View<'_>) -> TargetGroup {
    match &object.body {
        Body::Pod(body) => pod::group(object, body, view),
        Body::Service(body) => service::group(object, body, view),
        Body::Endpoints(body) => endpoints::group(object, body, view),
        Body::EndpointSlice(body) => endpoints::slice_group(object, body, view),
        Body::Node(body) => node::group(object, body),
        Body::Ingress(body) => ingress::group(object, body, view),
        Body::Custom(_) | Body::Event(_) | Body::Unread => TargetGroup::default(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kubernetes::{Kind, Query, decode};

    fn services(names: &[&str]) -> Stores {
        let service = |name: &&str| json!({"metadata": {"name": name}, "spec": {"ports": [{"port": 1}]}});
        let items: Vec<_> = names.iter().map(service).collect();
        let page = json!({"metadata": {"resourceVersion": "1"}, "items": items}).to_string();
        let page = decode::page(Kind::Service, page.as_bytes()).unwrap();
        Stores(vec![(Query::new(Kind::Service, ""), page.objects.into_iter().collect())])
    }

    #[test]
    fn the_last_good_groups_outlast_a_list_that_is_too_large() {
        let config = KubernetesSdConfig { role: Some(KubernetesRole::Service), ..KubernetesSdConfig::default() };
        let mut groups = Groups::new(&config);
        let first = groups.update(&services(&["a"])).unwrap();
        groups.bytes_max = groups.bytes;
        assert!(groups.update(&services(&["a", "b"])).is_err());
        assert!(Arc::ptr_eq(&first[0], &groups.update(&services(&["a"])).unwrap()[0]));
    }
}
