//! Service discovery: the kinds that Trine supports, and the names of the others.
mod api;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::de::{self, IgnoredAny, MapAccess};
use serde::{Deserialize, Deserializer, Serialize};

pub use self::api::{ApiAddress, ConsulSdConfig, DockerFilter, DockerSdConfig};
use super::{Duration, HttpClientConfig, Place};
use crate::section::{Field, Section, empty};

/// Start of the name that the loader gives a field with an error. With eight digits it is as long as the field's own.
pub(super) const SKIPPED_PREFIX: &str = "(skipped)";

/// Kinds of discovery that Prometheus has and Trine does not.
const UNSUPPORTED: [&str; 30] = [
    "aws_sd_configs",
    "azure_sd_configs",
    "digitalocean_sd_configs",
    "dockerswarm_sd_configs",
    "ec2_sd_configs",
    "ecs_sd_configs",
    "elasticache_sd_configs",
    "eureka_sd_configs",
    "gce_sd_configs",
    "hetzner_sd_configs",
    "ionos_sd_configs",
    "kuma_sd_configs",
    "lightsail_sd_configs",
    "linode_sd_configs",
    "marathon_sd_configs",
    "msk_sd_configs",
    "nerve_sd_configs",
    "nomad_sd_configs",
    "oci_sd_configs",
    "openstack_sd_configs",
    "outscale_sd_configs",
    "ovhcloud_sd_configs",
    "puppetdb_sd_configs",
    "rds_sd_configs",
    "scaleway_sd_configs",
    "serverset_sd_configs",
    "stackit_sd_configs",
    "triton_sd_configs",
    "uyuni_sd_configs",
    "vultr_sd_configs",
];

section! {
    /// Sources of targets with a typed configuration.
    #[derive(Default)]
    pub struct Supported {
        #[serde(skip_serializing_if = "empty")]
        pub static_configs: Vec<StaticConfig>,
        #[serde(skip_serializing_if = "empty")]
        pub file_sd_configs: Vec<FileSdConfig>,
        #[serde(skip_serializing_if = "empty")]
        pub http_sd_configs: Vec<HttpSdConfig>,
        #[serde(skip_serializing_if = "empty")]
        pub dns_sd_configs: Vec<DnsSdConfig>,
        #[serde(skip_serializing_if = "empty")]
        pub kubernetes_sd_configs: Vec<KubernetesSdConfig>,
        #[serde(skip_serializing_if = "empty")]
        pub docker_sd_configs: Vec<DockerSdConfig>,
        #[serde(skip_serializing_if = "empty")]
        pub consul_sd_configs: Vec<ConsulSdConfig>,
    }
}

/// Sources of the targets of a job, or of the Alertmanagers of a section.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Discovery {
    #[serde(flatten)]
    pub supported: Supported,
    /// Kinds of the other sources, such as `ec2`. Their settings are not kept.
    #[serde(skip)]
    pub unsupported: Vec<String>,
    /// Error in a source of Docker or Consul. It stops only this job, and not the file.
    #[serde(skip)]
    pub fault: Option<String>,
}

impl Discovery {
    /// Says which sources Trine cannot use.
    pub fn reason(&self) -> Option<String> {
        let kinds = self.unsupported.join(", ");
        let known = "static, file, http, dns, kubernetes, docker and consul";
        (!kinds.is_empty())
            .then(|| format!("service discovery of kind {kinds} is not supported, only {known}"))
            .or_else(|| self.fault.clone())
            .or_else(|| self.docker_sd_configs.iter().find_map(DockerSdConfig::reason))
            .or_else(|| self.consul_sd_configs.iter().find_map(ConsulSdConfig::reason))
    }

    /// Gives a kubeconfig to the Kubernetes sources that name no cluster.
    pub fn name_cluster(&mut self, kubeconfig_file: Option<&std::path::Path>) {
        let Some(path) = kubeconfig_file else { return };
        for source in &mut self.supported.kubernetes_sd_configs {
            if source.api_server.is_empty() && source.kubeconfig_file.is_empty() {
                source.kubeconfig_file = path.to_string_lossy().into_owned();
            }
        }
    }
}

impl std::ops::Deref for Discovery {
    type Target = Supported;

    fn deref(&self) -> &Supported {
        &self.supported
    }
}

impl Section for Discovery {
    fn names() -> &'static [&'static str] {
        static NAMES: LazyLock<Vec<&'static str>> =
            LazyLock::new(|| Supported::names().iter().chain(&UNSUPPORTED).copied().collect());
        &NAMES
    }

    fn read_field<'de, A: MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error> {
        if name.starts_with(SKIPPED_PREFIX) {
            self.fault = Some(name.to_owned());
        } else if UNSUPPORTED.contains(&name) {
            self.unsupported.push(name.trim_end_matches("_sd_configs").to_owned());
        } else {
            return self.supported.read_field(name, map);
        }
        map.next_value::<IgnoredAny>()?;
        Ok(true)
    }

    fn set_place(&mut self, place: Place) {
        self.supported.set_place(place);
    }
}

section! {
    /// Addresses with common labels.
    #[derive(Default)]
    pub struct StaticConfig {
        #[serde(skip_serializing_if = "empty")]
        pub targets: Vec<String>,
        #[serde(skip_serializing_if = "empty")]
        pub labels: BTreeMap<String, String>,
    }
}

section! {
    /// Files that list targets in JSON or YAML.
    pub struct FileSdConfig {
        /// Paths; the last part may hold one `*`.
        pub files: Vec<String>,
        pub refresh_interval: Duration,
    }
}

impl Default for FileSdConfig {
    fn default() -> Self {
        Self { files: Vec::new(), refresh_interval: Duration(300_000), place: Place::default() }
    }
}

section! {
    /// URL that lists targets in JSON.
    pub struct HttpSdConfig {
        #[serde(serialize_with = "crate::secret::without_password")]
        pub url: String,
        pub refresh_interval: Duration,
        inline pub http: HttpClientConfig,
    }
}

impl Default for HttpSdConfig {
    fn default() -> Self {
        let http = HttpClientConfig::default();
        Self { url: String::new(), refresh_interval: Duration(60_000), http, place: Place::default() }
    }
}

section! {
    /// DNS names whose records are targets.
    pub struct DnsSdConfig {
        pub names: Vec<String>,
        pub refresh_interval: Duration,
        pub r#type: DnsRecordType,
        /// Port of the targets. Records of type SRV have their own.
        #[serde(skip_serializing_if = "empty")]
        pub port: u64,
    }
}

impl Default for DnsSdConfig {
    fn default() -> Self {
        let (names, r#type) = (Vec::new(), DnsRecordType::Srv);
        Self { names, refresh_interval: Duration(30_000), r#type, port: 0, place: Place::default() }
    }
}

/// Type of the records that a discovery by DNS asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum DnsRecordType {
    Srv,
    A,
    Aaaa,
    Mx,
    Ns,
}

impl Field for DnsRecordType {
    fn is_empty(&self) -> bool {
        false
    }
}

/// Prometheus takes small letters, too.
impl<'de> Deserialize<'de> for DnsRecordType {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        [Self::Srv, Self::A, Self::Aaaa, Self::Mx, Self::Ns]
            .into_iter()
            .find(|kind| format!("{kind:?}").eq_ignore_ascii_case(&text))
            .ok_or_else(|| de::Error::custom(format!("invalid DNS-SD records type {text}")))
    }
}

section! {
    /// Objects of a Kubernetes cluster.
    #[derive(Default)]
    pub struct KubernetesSdConfig {
        /// Empty: the cluster that this node runs in.
        #[serde(skip_serializing_if = "empty", serialize_with = "crate::secret::without_password")]
        pub api_server: String,
        pub role: Option<KubernetesRole>,
        #[serde(skip_serializing_if = "empty")]
        pub kubeconfig_file: String,
        #[serde(skip_serializing_if = "empty")]
        pub namespaces: Option<KubernetesNamespaces>,
        #[serde(skip_serializing_if = "empty")]
        pub selectors: Vec<KubernetesSelector>,
        #[serde(skip_serializing_if = "empty")]
        pub attach_metadata: Option<KubernetesAttach>,
        inline pub http: HttpClientConfig,
        hidden
        /// Whether the nodes stand in for the endpoints of the Service `kube-system/kubelet` while it does not exist.
        pub adds_kubelets: bool,
    }
}

/// Kind of the objects that become targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KubernetesRole {
    Pod,
    Service,
    Endpoints,
    EndpointSlice,
    Node,
    Ingress,
}

impl KubernetesRole {
    /// The role as the file spells it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pod => "pod",
            Self::Service => "service",
            Self::Endpoints => "endpoints",
            Self::EndpointSlice => "endpointslice",
            Self::Node => "node",
            Self::Ingress => "ingress",
        }
    }
}

section! {
    /// Namespaces that are searched; all if none is named.
    #[derive(Default)]
    pub struct KubernetesNamespaces {
        pub own_namespace: bool,
        pub names: Vec<String>,
    }
}

section! {
    /// Selectors in Kubernetes' syntax for the objects of one kind.
    #[derive(Default)]
    pub struct KubernetesSelector {
        pub role: Option<KubernetesRole>,
        #[serde(skip_serializing_if = "empty")]
        pub label: String,
        #[serde(skip_serializing_if = "empty")]
        pub field: String,
    }
}

section! {
    /// Related objects whose labels the targets get, too.
    #[derive(Default)]
    pub struct KubernetesAttach {
        pub node: bool,
        #[serde(skip_serializing_if = "empty")]
        pub namespace: bool,
        #[serde(skip_serializing_if = "empty")]
        pub deployment: bool,
        #[serde(skip_serializing_if = "empty")]
        pub job: bool,
        #[serde(skip_serializing_if = "empty")]
        pub cronjob: bool,
    }
}
