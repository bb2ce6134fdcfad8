//! Discovery through the APIs of Docker and Consul.
use std::collections::BTreeMap;
use std::path::PathBuf;

use http::Uri;

use crate::config::{Duration, HttpClientConfig, Place, Secret};
use crate::section::empty;

/// Place at which a daemon serves its API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiAddress {
    Socket(PathBuf),
    /// URL without a slash at its end.
    Url(String),
}

impl ApiAddress {
    /// `rest` is the text behind `://`.
    fn new(scheme: &str, rest: &str) -> Option<Self> {
        match scheme {
            "unix" => (!rest.is_empty()).then(|| Self::Socket(rest.into())),
            "http" | "https" => {
                let url = format!("{scheme}://{}", rest.trim_end_matches('/'));
                let uri = url.parse::<Uri>().ok().filter(|_| !url.contains(['?', '#']))?;
                uri.host().is_some_and(|host| !host.is_empty()).then_some(Self::Url(url))
            }
            _ => None,
        }
    }
}

/// Shows the address without its credentials.
impl std::fmt::Display for ApiAddress {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Socket(path) => write!(out, "unix://{}", path.display()),
            Self::Url(url) => out.write_str(&crate::secret::hide_password(url)),
        }
    }
}

section! {
    /// Containers of a Docker daemon.
    pub struct DockerSdConfig {
        #[serde(serialize_with = "crate::secret::without_password")]
        pub host: String,
        /// Port of a container that exposes none.
        pub port: u64,
        #[serde(skip_serializing_if = "empty")]
        pub filters: Vec<DockerFilter>,
        /// Address of a container in the network of its host.
        pub host_networking_host: String,
        pub refresh_interval: Duration,
        /// Whether only the first network of a container, by name, gives targets.
        pub match_first_network: bool,
        inline pub http: HttpClientConfig,
    }
}

impl Default for DockerSdConfig {
    fn default() -> Self {
        Self {
            host: String::new(),
            port: 80,
            filters: Vec::new(),
            host_networking_host: "localhost".to_owned(),
            refresh_interval: Duration(60_000),
            match_first_network: true,
            http: HttpClientConfig::default(),
            place: Place::default(),
        }
    }
}

impl DockerSdConfig {
    /// Returns `None` for a host that Trine cannot reach, such as one with `ssh://`.
    pub fn address(&self) -> Option<ApiAddress> {
        match self.host.split_once("://")? {
            ("tcp", rest) => ApiAddress::new(if self.http.tls_config.is_some() { "https" } else { "http" }, rest),
            (scheme, rest) => ApiAddress::new(scheme, rest),
        }
    }

    /// Says why Trine cannot use this source.
    pub fn reason(&self) -> Option<String> {
        let forms = "unix:///PATH, tcp://HOST:PORT, http://HOST:PORT or https://HOST:PORT";
        let unusable = self.address().is_none().then(|| format!("the host of docker_sd_configs must be {forms}"));
        unusable.or_else(|| self.http.reason())
    }
}

section! {
    /// A filter of Docker's list of containers.
    #[derive(Default)]
    pub struct DockerFilter {
        pub name: String,
        pub values: Vec<String>,
    }
}

section! {
    /// Instances of the services in Consul's catalog.
    pub struct ConsulSdConfig {
        #[serde(serialize_with = "crate::secret::without_password")]
        pub server: String,
        #[serde(skip_serializing_if = "empty")]
        pub path_prefix: String,
        #[serde(skip_serializing_if = "empty")]
        pub token: Secret,
        /// Empty: the datacenter of the server.
        #[serde(skip_serializing_if = "empty")]
        pub datacenter: String,
        #[serde(skip_serializing_if = "empty")]
        pub namespace: String,
        #[serde(skip_serializing_if = "empty")]
        pub partition: String,
        pub tag_separator: String,
        pub scheme: String,
        /// Empty once the configuration is loaded: see `basic_auth`.
        #[serde(skip_serializing_if = "empty")]
        pub username: String,
        /// Empty once the configuration is loaded: see `basic_auth`.
        #[serde(skip_serializing_if = "empty")]
        pub password: Secret,
        pub allow_stale: bool,
        /// Min time between two requests for the same service.
        pub refresh_interval: Duration,
        /// Empty: all services.
        #[serde(skip_serializing_if = "empty")]
        pub services: Vec<String>,
        /// An instance needs all of these.
        #[serde(skip_serializing_if = "empty")]
        pub tags: Vec<String>,
        #[serde(skip_serializing_if = "empty")]
        pub node_meta: BTreeMap<String, String>,
        /// Expression for the list of services.
        #[serde(skip_serializing_if = "empty")]
        pub filter: String,
        /// Expression for the instances of each service.
        #[serde(skip_serializing_if = "empty")]
        pub health_filter: String,
        inline pub http: HttpClientConfig,
    }
}

impl Default for ConsulSdConfig {
    fn default() -> Self {
        Self {
            server: "localhost:8500".to_owned(),
            path_prefix: String::new(),
            token: Secret::default(),
            datacenter: String::new(),
            namespace: String::new(),
            partition: String::new(),
            tag_separator: ",".to_owned(),
            scheme: "http".to_owned(),
            username: String::new(),
            password: Secret::default(),
            allow_stale: true,
            refresh_interval: Duration(30_000),
            services: Vec::new(),
            tags: Vec::new(),
            node_meta: BTreeMap::new(),
            filter: String::new(),
            health_filter: String::new(),
            http: HttpClientConfig::default(),
            place: Place::default(),
        }
    }
}

impl ConsulSdConfig {
    /// Returns `None` for a server that Trine cannot reach.
    pub fn address(&self) -> Option<ApiAddress> {
        let scheme = if self.scheme.is_empty() { "http" } else { &self.scheme };
        let scheme = ["http", "https"].into_iter().find(|known| known.eq_ignore_ascii_case(scheme))?;
        // Consul's client lets `scheme: https` overrule `http://`.
        let (scheme, rest) = match self.server.split_once("://") {
            None => (scheme, self.server.as_str()),
            Some(("http", rest)) => (scheme, rest),
            Some(named) => named,
        };
        match self.path_prefix.trim_matches('/') {
            prefix if prefix.is_empty() || scheme == "unix" => ApiAddress::new(scheme, rest),
            prefix => ApiAddress::new(scheme, &format!("{}/{prefix}", rest.split('/').next()?)),
        }
    }

    /// Says why Trine cannot use this source.
    pub fn reason(&self) -> Option<String> {
        let why = "the server of consul_sd_configs must be HOST:PORT with the scheme http or https, or unix:///PATH";
        self.address().is_none().then(|| why.to_owned()).or_else(|| self.http.reason())
    }
}

#[cfg(test)]
mod tests {
    use trine_query::go::yaml;

    use super::*;

    #[test]
    fn each_form_of_an_address_is_understood() {
        let shown = |address: Option<ApiAddress>| address.map(|address| address.to_string()).unwrap_or_default();
        for (text, expected) in [
            ("host: unix:///a/b.sock", "unix:///a/b.sock"),
            ("host: tcp://h:2375/", "http://h:2375"),
            ("{host: 'tcp://h:2376', tls_config: {}}", "https://h:2376"),
            ("host: https://ann:word@h/docker", "https://ann:xxxxx@h/docker"),
            ("host: ssh://h", ""),
            ("host: /a/b.sock", ""),
            ("host: tcp://", ""),
        ] {
            assert_eq!(shown(yaml::read::<DockerSdConfig>(text).unwrap().address()), expected, "{text}");
        }
        for (text, expected) in [
            ("server: h:1", "http://h:1"),
            ("{server: 'h:1', scheme: https, path_prefix: /a/}", "https://h:1/a"),
            ("server: https://h:1/a", "https://h:1/a"),
            ("{server: 'http://h:1/a', path_prefix: b}", "http://h:1/b"),
            ("server: unix:///a/b.sock", "unix:///a/b.sock"),
            ("{server: h, scheme: ftp}", ""),
        ] {
            assert_eq!(shown(yaml::read::<ConsulSdConfig>(text).unwrap().address()), expected, "{text}");
        }
    }
}
