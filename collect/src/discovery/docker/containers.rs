//! Docker's lists of containers and networks, and the targets and labels that Prometheus makes of them.
use std::collections::{BTreeMap, HashMap};

use serde::Deserialize;

use crate::config::discovery::DockerSdConfig;
use crate::discovery::api::{ApiError, MEMORY_BYTES_MAX, decode};
use crate::discovery::list::memory_bytes;
use crate::discovery::meta::{Meta, nullable};
use crate::discovery::{ADDRESS, Labels, TargetGroup};
use crate::net::host_and_port;

const PREFIX: &str = "__meta_docker_";
/// Longest chain of containers in which each shares the network of the next. It ends a circle.
const SHARERS_MAX: usize = 16;

/// The containers of one listing, with the networks of their daemon.
#[derive(Debug)]
pub struct Containers {
    containers: BTreeMap<String, Container>,
    networks: HashMap<String, Network>,
}

/// An item of Docker's list of containers.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Container {
    /// Only letters, digits, `-` and `_`, so it is safe in a URL.
    pub id: String,
    #[serde(deserialize_with = "nullable")]
    names: Vec<String>,
    image: String,
    #[serde(rename = "ImageID")]
    image_id: String,
    state: String,
    /// Text for people, such as `Exited (0) 5 seconds ago`.
    pub status: String,
    #[serde(deserialize_with = "nullable")]
    labels: Labels,
    #[serde(deserialize_with = "nullable")]
    ports: Vec<Port>,
    #[serde(deserialize_with = "nullable")]
    host_config: HostConfig,
    #[serde(deserialize_with = "nullable")]
    network_settings: NetworkSettings,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Port {
    #[serde(rename = "IP")]
    ip: String,
    private_port: u64,
    public_port: u64,
    r#type: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct HostConfig {
    network_mode: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NetworkSettings {
    #[serde(deserialize_with = "nullable")]
    networks: BTreeMap<String, Option<Endpoint>>,
}

/// The place of a container in one network.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Endpoint {
    #[serde(rename = "NetworkID")]
    network_id: String,
    #[serde(rename = "IPAddress")]
    ipv4: String,
    #[serde(rename = "GlobalIPv6Address")]
    ipv6: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Network {
    id: String,
    name: String,
    scope: String,
    internal: bool,
    ingress: bool,
    #[serde(deserialize_with = "nullable")]
    labels: Labels,
}

impl Container {
    /// The first name, with Docker's slash before it.
    pub fn name(&self) -> &str {
        self.names.first().map_or("", String::as_str)
    }

    /// Whether the container runs, is paused, or waits for its restart.
    pub fn is_running(&self) -> bool {
        !["created", "exited", "stopped", "removing", "dead"].contains(&self.state.as_str())
    }

    pub(super) fn is_usable(&self) -> bool {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        !self.names.is_empty() && !self.id.is_empty() && self.id.bytes().all(is_plain)
    }

    fn meta(&self) -> Meta {
        let mut meta = Meta::new(PREFIX);
        meta.set("container_id", &self.id);
        meta.set("container_name", self.name());
        meta.set("container_image", &self.image);
        meta.set("container_image_id", &self.image_id);
        meta.set("container_network_mode", &self.host_config.network_mode);
        meta.set_all("container_label", &self.labels);
        meta
    }

    /// One target for each TCP port, or else one with the port of the configuration.
    fn targets(&self, endpoint: &Endpoint, config: &DockerSdConfig) -> impl Iterator<Item = Labels> {
        let ports = self.ports.iter().filter(|port| port.r#type == "tcp");
        let fallback = ports.clone().next().is_none().then(|| {
            let address = match self.host_config.network_mode.as_str() {
                "host" => config.host_networking_host.clone(),
                _ => host_and_port(endpoint.ip(), config.port),
            };
            Labels::from([(ADDRESS.to_owned(), address)])
        });
        let target = move |port: &Port| {
            let mut meta = Meta::new(PREFIX);
            meta.set("port_private", &port.private_port.to_string());
            if port.public_port > 0 {
                meta.set("port_public", &port.public_port.to_string());
                meta.set("port_public_ip", &port.ip);
            }
            meta.labels.insert(ADDRESS.to_owned(), host_and_port(endpoint.ip(), port.private_port));
            meta.labels
        };
        ports.map(target).chain(fallback)
    }
}

impl Endpoint {
    fn ip(&self) -> &str {
        if self.ipv4.is_empty() { &self.ipv6 } else { &self.ipv4 }
    }
}

impl Containers {
    pub(super) fn new(containers: Vec<Container>, networks: Vec<Network>) -> Self {
        Self {
            containers: containers.into_iter().map(|container| (container.id.clone(), container)).collect(),
            networks: networks.into_iter().map(|network| (network.id.clone(), network)).collect(),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Container> {
        self.containers.values()
    }

    /// Labels of the first target of a container. A container without a network has only its own labels.
    pub fn first_labels(&self, container: &Container, config: &DockerSdConfig) -> Labels {
        let Some((_, endpoint)) = self.endpoints(container).next() else { return container.meta().labels };
        let mut labels = self.common_labels(container, endpoint);
        labels.extend(container.targets(endpoint, config).next().unwrap_or_default());
        labels
    }

    /// One group for each container and network.
    pub(super) fn groups(&self, config: &DockerSdConfig) -> Result<Vec<TargetGroup>, ApiError> {
        let networks_max = if config.match_first_network { 1 } else { usize::MAX };
        let mut groups = Vec::new();
        let mut bytes = 0;
        for container in self.iter() {
            for (network, endpoint) in self.endpoints(container).take(networks_max) {
                let group = TargetGroup {
                    source: format!("{}/{network}", container.id),
                    targets: container.targets(endpoint, config).collect(),
                    labels: self.common_labels(container, endpoint),
                };
                bytes += memory_bytes(&group);
                if bytes > MEMORY_BYTES_MAX as u64 {
                    return Err(ApiError::Memory);
                }
                groups.push(group);
            }
        }
        Ok(groups)
    }

    /// Networks of a container by name, or those of the container whose network it shares.
    fn endpoints<'c>(&'c self, container: &'c Container) -> impl Iterator<Item = (&'c String, &'c Endpoint)> {
        let owner = move |sharer: &&'c Container| {
            self.containers.get(sharer.host_config.network_mode.strip_prefix("container:")?)
        };
        let chain = std::iter::successors(Some(container), owner).take(SHARERS_MAX);
        let networks = chain.map(|container| &container.network_settings.networks).find(|all| !all.is_empty());
        networks.into_iter().flatten().filter_map(|(name, endpoint)| Some((name, endpoint.as_ref()?)))
    }

    fn common_labels(&self, container: &Container, endpoint: &Endpoint) -> Labels {
        let mut meta = container.meta();
        meta.set("network_ip", endpoint.ip());
        if let Some(network) = self.networks.get(&endpoint.network_id) {
            meta.set("network_id", &network.id);
            meta.set("network_name", &network.name);
            meta.set("network_scope", &network.scope);
            meta.set("network_internal", &network.internal.to_string());
            meta.set("network_ingress", &network.ingress.to_string());
            meta.set_all("network_label", &network.labels);
        }
        meta.labels
    }
}

/// Reads any bytes as both lists and as the details of a container.
pub(in crate::discovery) fn fuzz(bytes: &[u8]) {
    let containers = Containers::new(decode(bytes).unwrap_or_default(), decode(bytes).unwrap_or_default());
    drop(containers.groups(&DockerSdConfig { match_first_network: false, ..DockerSdConfig::default() }));
    std::hint::black_box(decode::<super::Details>(bytes).unwrap_or_default().finished_ns());
}
