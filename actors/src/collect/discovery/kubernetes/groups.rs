//! Groups of one source, kept from one update to the next.
use std::collections::BTreeMap;
use std::sync::Arc;

use super::kubelet::Kubelets;
use super::view::{Lookups, Stores, View};
use super::{endpoints, ingress, kind, node, pod, service};
use crate::collect::config::discovery::{KubernetesAttach, KubernetesRole, KubernetesSdConfig};
use crate::collect::discovery::TargetGroup;
use crate::collect::kubernetes::object::{Body, Object};

pub(super) struct Groups {
    role: KubernetesRole,
    attach: KubernetesAttach,
    /// By the key of the object.
    built: BTreeMap<Arc<str>, Built>,
    kubelets: Option<Kubelets>,
}

/// A group and the objects that it was built from.
struct Built {
    object: Arc<Object>,
    lookups: Lookups,
    group: Arc<TargetGroup>,
}

impl Groups {
    pub(super) fn new(config: &KubernetesSdConfig) -> Self {
        Self {
            // A configuration without a role is refused when it is loaded.
            role: config.role.unwrap_or(KubernetesRole::Pod),
            attach: config.attach_metadata.clone().unwrap_or_default(),
            built: BTreeMap::new(),
            kubelets: config.adds_kubelets.then(Kubelets::default),
        }
    }

    /// Returns the groups that have targets.
    pub(super) fn update(&mut self, stores: &Stores) -> Vec<Arc<TargetGroup>> {
        let mut before = std::mem::take(&mut self.built);
        for (key, object) in stores.all(kind(self.role)) {
            let is_current = |built: &Built| Arc::ptr_eq(&built.object, object) && built.lookups.are_current(stores);
            let built = before.remove(key).filter(is_current).unwrap_or_else(|| {
                let mut view = View::new(stores, &self.attach);
                let group = TargetGroup { source: format!("{}/{key}", self.role.name()), ..build(object, &mut view) };
                Built { object: object.clone(), lookups: view.lookups, group: Arc::new(group) }
            });
            self.built.insert(key.clone(), built);
        }
        let kubelets = self.kubelets.as_mut().and_then(|kubelets| kubelets.update(self.role, stores, &self.attach));
        let groups = self.built.values().map(|built| built.group.clone()).chain(kubelets);
        groups.filter(|group| !group.targets.is_empty()).collect()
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
        Body::Custom(_) | Body::Unread => TargetGroup::default(),
    }
}
