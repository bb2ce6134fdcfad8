//! The instances of a service in Consul's answer, and the labels that Prometheus gives them.
use serde::Deserialize;

use crate::discovery::api::decode;
use crate::discovery::meta::{Meta, nullable};
use crate::discovery::{ADDRESS, Labels, TargetGroup};
use crate::net::host_and_port;

const PREFIX: &str = "__meta_consul_";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Instance {
    #[serde(deserialize_with = "nullable")]
    node: Node,
    #[serde(deserialize_with = "nullable")]
    service: Service,
    #[serde(deserialize_with = "nullable")]
    checks: Vec<Check>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Node {
    node: String,
    address: String,
    #[serde(deserialize_with = "nullable")]
    tagged_addresses: Labels,
    #[serde(deserialize_with = "nullable")]
    meta: Labels,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Service {
    #[serde(rename = "ID")]
    id: String,
    address: String,
    port: u64,
    namespace: String,
    partition: String,
    #[serde(deserialize_with = "nullable")]
    tags: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    meta: Labels,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Check {
    #[serde(rename = "CheckID")]
    id: String,
    status: String,
}

impl Instance {
    fn labels(&self, separator: &str) -> Labels {
        let Self { node, service, .. } = self;
        let mut meta = Meta::new(PREFIX);
        meta.set("address", &node.address);
        meta.set("node", &node.node);
        meta.set_all("metadata", &node.meta);
        meta.set_all("tagged_address", &node.tagged_addresses);
        meta.set("namespace", &service.namespace);
        meta.set("partition", &service.partition);
        meta.set("service_address", &service.address);
        meta.set("service_port", &service.port.to_string());
        meta.set("service_id", &service.id);
        meta.set_all("service_metadata", &service.meta);
        // The separator also stands at both ends, so a rule need not know the position of a tag.
        meta.set("tags", &format!("{separator}{}{separator}", service.tags.join(separator)));
        meta.set("health", self.health());
        let host = if service.address.is_empty() { &node.address } else { &service.address };
        meta.labels.insert(ADDRESS.to_owned(), host_and_port(host, service.port));
        meta.labels
    }

    /// The worst state of all checks. It is empty if a check has an unknown state.
    fn health(&self) -> &'static str {
        const STATES: [&str; 4] = ["passing", "warning", "critical", "maintenance"];
        let rank = |check: &Check| {
            let is_maintenance = check.id == "_node_maintenance" || check.id.starts_with("_service_maintenance:");
            if is_maintenance { Some(3) } else { STATES[..3].iter().position(|state| *state == check.status) }
        };
        let worst = self.checks.iter().try_fold(0, |worst: usize, check| Some(worst.max(rank(check)?)));
        worst.map_or("", |worst| STATES[worst])
    }
}

pub(super) fn group(service: &str, datacenter: &str, separator: &str, instances: &[Instance]) -> TargetGroup {
    let mut meta = Meta::new(PREFIX);
    meta.set("service", service);
    meta.set("dc", datacenter);
    let targets = instances.iter().map(|instance| instance.labels(separator)).collect();
    TargetGroup { source: service.to_owned(), targets, labels: meta.labels }
}

/// Reads any bytes as the instances of a service.
pub(in crate::discovery) fn fuzz(bytes: &[u8]) {
    drop(group("fuzz", "fuzz", ",", &decode::<Vec<Instance>>(bytes).unwrap_or_default()));
}
