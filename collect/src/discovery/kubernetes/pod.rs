//! The role `pod`: a target for each port of each container, and one for each container without a port.
use super::labels::{MetaLabels, target, text};
use super::view::View;
use crate::discovery::{Labels, TargetGroup};
use crate::kubernetes::Kind;
use crate::kubernetes::object::{Container, Object, Pod, Port, key};

pub(super) fn group(object: &Object, pod: &Pod, view: &mut View<'_>) -> TargetGroup {
    if pod.status.pod_ip.is_empty() { TargetGroup::default() } else { group_of_any(object, pod, view) }
}

/// The same, also for a pod without an IP address.
pub(super) fn group_of_any(object: &Object, pod: &Pod, view: &mut View<'_>) -> TargetGroup {
    let mut labels = view.common_labels("pod", object);
    // A pod on an unknown node has no targets, so that a selector of nodes also selects pods.
    if !view.attach_node(&pod.spec.node_name, &mut labels) {
        return TargetGroup::default();
    }
    add_pod(&mut labels, object, pod, view);
    let mut targets = Vec::new();
    for (container, is_init) in containers(pod) {
        let statuses = if is_init { &pod.status.init_container_statuses } else { &pod.status.container_statuses };
        let status = statuses.iter().find(|status| status.name == container.name);
        let no_port = container.ports.is_empty().then(Port::default);
        for port in container.ports.iter().chain(&no_port) {
            let mut target = target(&pod.status.pod_ip, port.port.filter(|_| !pod.status.pod_ip.is_empty()));
            add_container(&mut target, container, is_init, port);
            target.meta("pod_container_id", status.map_or("", |status| &status.container_id));
            targets.push(target);
        }
    }
    TargetGroup { source: String::new(), targets, labels }
}

/// All containers, each with whether it is an init container.
pub(super) fn containers(pod: &Pod) -> impl Iterator<Item = (&Container, bool)> {
    let init = pod.spec.init_containers.iter().map(|container| (container, true));
    pod.spec.containers.iter().map(|container| (container, false)).chain(init)
}

pub(super) fn add_container(labels: &mut Labels, container: &Container, is_init: bool, port: &Port) {
    labels.meta("pod_container_name", &container.name);
    labels.meta("pod_container_image", &container.image);
    labels.meta("pod_container_init", &is_init.to_string());
    labels.meta("pod_container_port_name", &port.name);
    labels.meta("pod_container_port_number", &text(port.port));
    labels.meta("pod_container_port_protocol", &port.protocol);
}

/// Adds the state and the owners of a pod.
pub(super) fn add_pod(labels: &mut Labels, Object { metadata, .. }: &Object, pod: &Pod, view: &mut View<'_>) {
    let ready = pod.status.conditions.iter().find(|condition| condition.r#type == "Ready");
    labels.meta("pod_ready", &ready.map_or("unknown", |ready| &ready.status).to_lowercase());
    labels.meta("pod_ip", &pod.status.pod_ip);
    labels.meta("pod_phase", &pod.status.phase);
    labels.meta("pod_node_name", &pod.spec.node_name);
    labels.meta("pod_host_ip", &pod.status.host_ip);
    labels.meta("pod_uid", &metadata.uid);
    let Some(owner) = metadata.controller() else { return };
    labels.meta("pod_controller_kind", &owner.kind);
    labels.meta("pod_controller_name", &owner.name);
    if owner.kind == "Job" && view.attach.job {
        labels.meta("pod_job_name", &owner.name);
    }
    let (kind, upper_kind, label) = match owner.kind.as_str() {
        "ReplicaSet" if view.attach.deployment => (Kind::ReplicaSet, "Deployment", "pod_deployment_name"),
        "Job" if view.attach.cronjob => (Kind::Job, "CronJob", "pod_cronjob_name"),
        _ => return,
    };
    let upper = view.get(kind, key(&metadata.namespace, &owner.name)).and_then(|owner| owner.metadata.controller());
    if let Some(upper) = upper.filter(|upper| upper.kind == upper_kind) {
        labels.meta(label, &upper.name);
    }
}
