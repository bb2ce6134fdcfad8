//! The roles `endpoints` and `endpointslice`: a target for each address and port, and one for each other port of the
//! pods behind the addresses.
use std::collections::BTreeMap;

use super::labels::{MetaLabels, sanitize, target, text};
use super::pod::{add_container, add_pod, containers};
use super::view::View;
use crate::discovery::{Labels, TargetGroup};
use crate::kubernetes::Kind;
use crate::kubernetes::object::{Body, Endpoint, EndpointSlice, Endpoints, Object, Pod, Port, Reference, key};

/// Label by which a slice names its Service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// Annotation of Endpoints that Kubernetes has cut at 1,000 addresses.
const OVER_CAPACITY: &str = "endpoints.kubernetes.io/over-capacity";

/// Whether Kubernetes leaves addresses out of the object, and did not in its `earlier` state.
pub(super) fn is_newly_cut(earlier: Option<&Object>, object: &Object) -> bool {
    let is_cut =
        |object: &Object| object.metadata.annotations.get(OVER_CAPACITY).is_some_and(|value| value == "truncated");
    is_cut(object) && !earlier.is_some_and(is_cut)
}

pub(super) fn group(object: &Object, endpoints: &Endpoints, view: &mut View<'_>) -> TargetGroup {
    let mut labels = view.common_labels("endpoints", object);
    if let Some(service) = view.get(Kind::Service, object.metadata.key()) {
        labels.object("service", service);
    }
    let mut targets = Targets::default();
    for (subset, port) in endpoints.subsets.iter().flat_map(|subset| subset.ports.iter().map(move |p| (subset, p))) {
        let not_ready = subset.not_ready_addresses.iter().map(|address| (address, "false"));
        for (address, is_ready) in subset.addresses.iter().map(|address| (address, "true")).chain(not_ready) {
            let behind = &address.target_ref;
            let mut target = target(&address.ip, port.port);
            target.meta("endpoint_port_name", &port.name);
            target.meta("endpoint_port_protocol", &port.protocol);
            target.meta("endpoint_ready", is_ready);
            target.meta("endpoint_address_target_kind", &behind.kind);
            target.meta("endpoint_address_target_name", &behind.name);
            target.meta("endpoint_node_name", &address.node_name);
            target.meta("endpoint_hostname", &address.hostname);
            let is_node = address.node_name.is_empty() && behind.kind == "Node";
            view.attach_node(if is_node { &behind.name } else { &address.node_name }, &mut target);
            targets.add(target, behind, port, view);
        }
    }
    TargetGroup { source: String::new(), targets: targets.finish(), labels }
}

pub(super) fn slice_group(object: &Object, slice: &EndpointSlice, view: &mut View<'_>) -> TargetGroup {
    let mut labels = view.common_labels("endpointslice", object);
    labels.meta("endpointslice_address_type", &slice.address_type);
    let name = object.metadata.labels.get(SERVICE_NAME);
    if let Some(service) = name.and_then(|name| view.get(Kind::Service, key(&object.metadata.namespace, name))) {
        if is_second_family(service, slice) {
            return TargetGroup::default();
        }
        labels.object("service", service);
    }
    let mut targets = Targets::default();
    for endpoint in &slice.endpoints {
        let behind = &endpoint.target_ref;
        for port in &slice.ports {
            for address in &endpoint.addresses {
                let mut target = slice_target(address, endpoint, port);
                view.attach_node(if behind.kind == "Node" { &behind.name } else { &endpoint.node_name }, &mut target);
                targets.add(target, behind, port, view);
            }
        }
    }
    TargetGroup { source: String::new(), targets: targets.finish(), labels }
}

/// Whether the slice repeats the pods of a Service that has both IPv4 and IPv6. Each pod is scraped only once.
fn is_second_family(service: &Object, slice: &EndpointSlice) -> bool {
    let Body::Service(service) = &service.body else { return false };
    matches!(service.spec.ip_family_policy.as_str(), "PreferDualStack" | "RequireDualStack")
        && service.spec.ip_families.first().is_some_and(|first| *first != slice.address_type)
}

fn slice_target(address: &str, endpoint: &Endpoint, port: &Port) -> Labels {
    let mut target = target(address, port.port);
    target.meta("endpointslice_port", &text(port.port));
    target.meta("endpointslice_port_name", &port.name);
    target.meta("endpointslice_port_protocol", &port.protocol);
    target.meta("endpointslice_port_app_protocol", &port.app_protocol);
    target.meta("endpointslice_endpoint_conditions_ready", &text(endpoint.conditions.ready));
    target.meta("endpointslice_endpoint_conditions_serving", &text(endpoint.conditions.serving));
    target.meta("endpointslice_endpoint_conditions_terminating", &text(endpoint.conditions.terminating));
    target.meta("endpointslice_endpoint_hostname", &endpoint.hostname);
    target.meta("endpointslice_endpoint_node_name", &endpoint.node_name);
    target.meta("endpointslice_endpoint_zone", &endpoint.zone);
    target.meta("endpointslice_address_target_kind", &endpoint.target_ref.kind);
    target.meta("endpointslice_address_target_name", &endpoint.target_ref.name);
    for (name, value) in &endpoint.deprecated_topology {
        let name = sanitize(name);
        target.meta(&format!("endpointslice_endpoint_topology_{name}"), value);
        target.meta(&format!("endpointslice_endpoint_topology_present_{name}"), "true");
    }
    target
}

/// Targets of one group, and the pods behind them by their keys.
#[derive(Default)]
struct Targets<'s> {
    targets: Vec<Labels>,
    pods: BTreeMap<String, Behind<'s>>,
}

struct Behind<'s> {
    pod: &'s Pod,
    labels: Labels,
    /// Ports of the pod that are targets already.
    ports: Vec<Option<u32>>,
}

impl<'s> Targets<'s> {
    /// Adds a target, with the labels of the pod and the container behind it.
    fn add(&mut self, mut target: Labels, behind: &Reference, port: &Port, view: &mut View<'s>) {
        let key = key(&behind.namespace, &behind.name);
        if behind.kind == "Pod"
            && let Some(object @ Object { body: Body::Pod(pod), .. }) = view.get(Kind::Pod, key.clone())
        {
            let behind = self.pods.entry(key).or_insert_with(|| {
                let mut labels = Labels::new();
                labels.object("pod", object);
                add_pod(&mut labels, object, pod, view);
                Behind { pod, labels, ports: Vec::new() }
            });
            behind.ports.push(port.port);
            target.extend(behind.labels.clone());
            // The last container counts if several declare the port.
            let declaring = containers(pod).filter_map(|(container, is_init)| {
                Some((container, is_init, container.ports.iter().find(|declared| declared.port == port.port)?))
            });
            if let Some((container, is_init, declared)) = declaring.last() {
                let port = Port { protocol: port.protocol.clone(), ..declared.clone() };
                add_container(&mut target, container, is_init, &port);
            }
        }
        self.targets.push(target);
    }

    /// Adds the ports of the pods that no endpoint names, and returns all targets.
    fn finish(mut self) -> Vec<Labels> {
        for Behind { pod, labels, ports } in self.pods.values().filter(|behind| !behind.pod.status.pod_ip.is_empty()) {
            for (container, is_init) in containers(pod) {
                for port in container.ports.iter().filter(|port| !ports.contains(&port.port)) {
                    let mut target = target(&pod.status.pod_ip, port.port);
                    target.extend(labels.clone());
                    add_container(&mut target, container, is_init, port);
                    self.targets.push(target);
                }
            }
        }
        self.targets
    }
}
