//! The role `node`: one target, at the port of the kubelet.
use super::labels::{MetaLabels, sanitize, target};
use crate::discovery::{Labels, TargetGroup};
use crate::kubernetes::object::{Node, Object};

/// Types of addresses, the most wanted first.
const ADDRESS_TYPES: [&str; 6] = ["InternalIP", "InternalDNS", "ExternalIP", "ExternalDNS", "LegacyHostIP", "Hostname"];

pub(super) fn group(object: &Object, node: &Node) -> TargetGroup {
    let Some(host) = address(node, &ADDRESS_TYPES) else { return TargetGroup::default() };
    let mut target = target(host, Some(node.status.daemon_endpoints.kubelet_endpoint.port.unwrap_or(0)));
    target.insert("instance".to_owned(), object.metadata.name.clone());
    // The first address of each type is set last, and so stays.
    for address in node.status.addresses.iter().rev() {
        target.meta(&format!("node_address_{}", sanitize(&address.r#type)), &address.address);
    }
    let mut labels = Labels::new();
    labels.object("node", object);
    labels.meta("node_provider_id", &node.spec.provider_id);
    for condition in &node.status.conditions {
        let name = format!("node_condition_{}", sanitize(&condition.r#type.to_lowercase()));
        labels.meta(&name, &condition.status.to_lowercase());
    }
    TargetGroup { source: String::new(), targets: vec![target], labels }
}

/// First address of the first of these types that the node has.
pub(super) fn address<'n>(node: &'n Node, types: &[&str]) -> Option<&'n str> {
    let with_type = |wanted: &&str| node.status.addresses.iter().find(|address| address.r#type == *wanted);
    types.iter().find_map(with_type).map(|address| address.address.as_str())
}
