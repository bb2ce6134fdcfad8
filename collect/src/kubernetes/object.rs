//! Objects with only the fields that become labels or settings. A change of any other field is no change.
use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

/// Defines structs whose fields have Kubernetes' spelling in JSON, and may be missing or `null` there.
macro_rules! objects {
    ($(
        $(#[$meta:meta])*
        struct $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* }
    )*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        pub(crate) struct $name {
            $($(#[$field_meta])* #[serde(deserialize_with = "nullable")] pub(crate) $field: $type,)*
        }
    )*};
}

/// An object of any kind.
#[derive(Debug, PartialEq)]
pub(crate) struct Object {
    pub(crate) metadata: Metadata,
    pub(crate) body: Body,
}

/// Fields of an object beside its metadata.
#[derive(Debug, PartialEq)]
pub(crate) enum Body {
    Pod(Pod),
    Service(Service),
    Endpoints(Endpoints),
    EndpointSlice(EndpointSlice),
    Node(Node),
    Ingress(Ingress),
    Custom(Custom),
    Event(Box<CoreEvent>),
    /// Only the metadata of this kind is of use.
    Unread,
}

impl Metadata {
    /// Name of the object within its kind.
    pub(crate) fn key(&self) -> String {
        key(&self.namespace, &self.name)
    }

    /// Owner that manages the object.
    pub(crate) fn controller(&self) -> Option<&Reference> {
        self.owner_references.iter().find(|owner| owner.controller)
    }
}

/// Returns `namespace/name`, or the name alone for an object without a namespace.
pub(crate) fn key(namespace: &str, name: &str) -> String {
    if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") }
}

pub(super) fn nullable<'de, T: Default + Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

objects! {
    struct Metadata {
        name: String,
        namespace: String,
        uid: String,
        /// Empty in a stored object, because the version also changes with fields that are not kept.
        resource_version: String,
        labels: BTreeMap<String, String>,
        annotations: BTreeMap<String, String>,
        owner_references: Vec<Reference>,
    }
    /// An owner of an object, or the object behind an endpoint.
    struct Reference {
        kind: String,
        namespace: String,
        name: String,
        controller: bool,
    }
    struct Condition {
        r#type: String,
        status: String,
    }
    /// A port of a container, a Service or an endpoint.
    struct Port {
        name: String,
        #[serde(alias = "containerPort", alias = "Port")]
        port: Option<u32>,
        protocol: String,
        app_protocol: String,
    }

    struct Pod {
        spec: PodSpec,
        status: PodStatus,
    }
    struct PodSpec {
        node_name: String,
        containers: Vec<Container>,
        init_containers: Vec<Container>,
    }
    struct Container {
        name: String,
        image: String,
        ports: Vec<Port>,
    }
    struct PodStatus {
        phase: String,
        #[serde(rename = "podIP")]
        pod_ip: String,
        #[serde(rename = "hostIP")]
        host_ip: String,
        conditions: Vec<Condition>,
        container_statuses: Vec<ContainerStatus>,
        init_container_statuses: Vec<ContainerStatus>,
    }
    struct ContainerStatus {
        name: String,
        #[serde(rename = "containerID")]
        container_id: String,
    }

    struct Service {
        spec: ServiceSpec,
        status: ServiceStatus,
    }
    struct ServiceSpec {
        r#type: String,
        ports: Vec<Port>,
        #[serde(rename = "clusterIP")]
        cluster_ip: String,
        external_name: String,
        #[serde(rename = "loadBalancerIP")]
        load_balancer_ip: String,
        ip_family_policy: String,
        ip_families: Vec<String>,
    }
    struct ServiceStatus {
        load_balancer: LoadBalancer,
    }
    struct LoadBalancer {
        ingress: Vec<Address>,
    }

    struct Endpoints {
        subsets: Vec<Subset>,
    }
    struct Subset {
        addresses: Vec<Address>,
        not_ready_addresses: Vec<Address>,
        ports: Vec<Port>,
    }
    struct Address {
        ip: String,
        hostname: String,
        node_name: String,
        target_ref: Reference,
    }

    struct EndpointSlice {
        address_type: String,
        endpoints: Vec<Endpoint>,
        ports: Vec<Port>,
    }
    struct Endpoint {
        addresses: Vec<String>,
        conditions: EndpointConditions,
        hostname: String,
        node_name: String,
        zone: String,
        target_ref: Reference,
        deprecated_topology: BTreeMap<String, String>,
    }
    struct EndpointConditions {
        ready: Option<bool>,
        serving: Option<bool>,
        terminating: Option<bool>,
    }

    struct Node {
        spec: NodeSpec,
        status: NodeStatus,
    }
    struct NodeSpec {
        #[serde(rename = "providerID")]
        provider_id: String,
    }
    struct NodeStatus {
        addresses: Vec<NodeAddress>,
        conditions: Vec<Condition>,
        daemon_endpoints: DaemonEndpoints,
    }
    struct NodeAddress {
        r#type: String,
        address: String,
    }
    struct DaemonEndpoints {
        kubelet_endpoint: Port,
    }

    struct Ingress {
        spec: IngressSpec,
    }
    struct IngressSpec {
        ingress_class_name: String,
        tls: Vec<IngressTls>,
        rules: Vec<IngressRule>,
    }
    struct IngressTls {
        hosts: Vec<String>,
    }
    struct IngressRule {
        host: String,
        http: Option<IngressPaths>,
    }
    struct IngressPaths {
        paths: Vec<IngressPath>,
    }
    struct IngressPath {
        path: String,
    }

    /// An event in the form of the core group, which also serves those of `events.k8s.io`. Times are RFC 3339.
    struct CoreEvent {
        metadata: EventMetadata,
        involved_object: InvolvedObject,
        action: String,
        reason: String,
        message: String,
        r#type: String,
        count: i64,
        source: EventSource,
        reporting_component: String,
        reporting_instance: String,
        event_time: String,
        last_timestamp: String,
        series: EventSeries,
    }
    /// The fields of an event that the API server writes.
    struct EventMetadata {
        resource_version: String,
        creation_timestamp: String,
        managed_fields: Vec<ManagedFields>,
    }
    struct ManagedFields {
        time: String,
    }
    struct InvolvedObject {
        api_version: String,
        kind: String,
        namespace: String,
        name: String,
        resource_version: String,
    }
    struct EventSource {
        component: String,
        host: String,
    }
    struct EventSeries {
        last_observed_time: String,
    }

    /// An object of the Prometheus operator.
    struct Custom {
        spec: serde_json::Value,
    }
    /// Content of a Secret, in Base64, or of a ConfigMap.
    struct Data {
        data: BTreeMap<String, String>,
    }
}
