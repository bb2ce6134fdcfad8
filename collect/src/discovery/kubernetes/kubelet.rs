//! Kubelets as the endpoints of the Service `kube-system/kubelet`, for a cluster in which no operator maintains it.
use std::collections::BTreeSet;
use std::sync::Arc;

use super::labels::MetaLabels;
use super::view::{Stores, View};
use super::{endpoints, node};
use crate::config::discovery::{KubernetesAttach, KubernetesRole};
use crate::discovery::{Labels, TargetGroup};
use crate::kubernetes::Kind;
use crate::kubernetes::object::{
    Address, Body, Endpoint, EndpointConditions, EndpointSlice, Endpoints, Metadata, Object, Port, Reference, Subset,
    key,
};

pub(crate) const NAMESPACE: &str = "kube-system";
const NAME: &str = "kubelet";
const PORTS: [(&str, u32); 3] = [("https-metrics", 10250), ("http-metrics", 10255), ("cadvisor", 4194)];

/// Labels that the operator gives to the Service.
pub(crate) fn service_labels() -> Labels {
    let labels =
        [("k8s-app", NAME), ("app.kubernetes.io/name", NAME), ("app.kubernetes.io/managed-by", "prometheus-operator")];
    labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

/// The group of the kubelets, and the nodes that it was built from.
#[derive(Default)]
pub(super) struct Kubelets {
    nodes: Vec<Arc<Object>>,
    group: Arc<TargetGroup>,
}

impl Kubelets {
    /// Returns the group, or `None` while the cluster has the Service itself.
    pub(super) fn update(
        &mut self,
        role: KubernetesRole,
        stores: &Stores,
        attach: &KubernetesAttach,
    ) -> Option<Arc<TargetGroup>> {
        if stores.get(Kind::Service, &key(NAMESPACE, NAME)).is_some() {
            return None;
        }
        let nodes = || stores.all(Kind::Node).map(|(_, node)| node);
        if !nodes().map(Arc::as_ptr).eq(self.nodes.iter().map(Arc::as_ptr)) {
            self.nodes = nodes().cloned().collect();
            self.group = Arc::new(group(role, addresses(&self.nodes), &mut View::new(stores, attach)));
        }
        Some(self.group.clone())
    }
}

/// Address of each node. A node that no longer reports is left out if a node that reports has its address.
fn addresses(nodes: &[Arc<Object>]) -> Vec<Address> {
    let describe = |object: &Arc<Object>| {
        let Body::Node(node) = &object.body else { return None };
        let reports = node.status.conditions.iter().any(|state| state.r#type == "Ready" && state.status != "Unknown");
        let ip = node::address(node, &["InternalIP", "ExternalIP"])?.to_owned();
        let node_name = object.metadata.name.clone();
        let target_ref = Reference { kind: "Node".to_owned(), name: node_name.clone(), ..Reference::default() };
        Some((Address { ip, node_name, target_ref, hostname: String::new() }, reports))
    };
    let all: Vec<_> = nodes.iter().filter_map(describe).collect();
    let taken: BTreeSet<_> = all.iter().filter(|(_, reports)| *reports).map(|(node, _)| node.ip.clone()).collect();
    all.into_iter().filter(|(node, reports)| *reports || !taken.contains(&node.ip)).map(|(node, _)| node).collect()
}

fn group(role: KubernetesRole, addresses: Vec<Address>, view: &mut View<'_>) -> TargetGroup {
    let (name, namespace) = (NAME.to_owned(), NAMESPACE.to_owned());
    let metadata = Metadata { name, namespace, labels: service_labels(), ..Metadata::default() };
    let object = Object { metadata, body: Body::Unread };
    let port = |(name, port): (&str, u32)| Port {
        name: name.to_owned(),
        port: Some(port),
        protocol: "TCP".to_owned(),
        ..Port::default()
    };
    let ports = PORTS.map(port).into();
    let mut group = if role == KubernetesRole::EndpointSlice {
        let is_v6 = addresses.first().is_some_and(|address| address.ip.contains(':'));
        let address_type = if is_v6 { "IPv6" } else { "IPv4" }.to_owned();
        let endpoint = |Address { ip, node_name, target_ref, .. }| {
            let conditions = EndpointConditions { ready: Some(true), ..EndpointConditions::default() };
            Endpoint { addresses: vec![ip], conditions, node_name, target_ref, ..Endpoint::default() }
        };
        let slice = EndpointSlice { address_type, endpoints: addresses.into_iter().map(endpoint).collect(), ports };
        endpoints::slice_group(&object, &slice, view)
    } else {
        let subsets = vec![Subset { addresses, not_ready_addresses: Vec::new(), ports }];
        endpoints::group(&object, &Endpoints { subsets }, view)
    };
    group.labels.object("service", &object);
    TargetGroup { source: "kubelets".to_owned(), ..group }
}
