//! One entry of `cluster.join`.
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tracing::debug;
use trine_collect::kubernetes::peers::{Lister, Pod};
use trine_collect::net::resolve_address;

use super::srv;
use crate::error::chain;

/// Place that names nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// `host:port`: all addresses of the host.
    Host(String),
    /// `srv:name`: targets and ports of the SRV records of a DNS name.
    Srv(String),
    /// `k8s:namespace/service`, or `k8s:service` in the pod's own namespace: the pods behind a Service.
    Kubernetes { namespace: Option<String>, service: String },
    /// `file:path`: one `host:port` a line.
    File(PathBuf),
}

/// Refusal of an entry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{entry:?} is not host:port, like trine-0:7071 (the peer's gossip port), nor srv:NAME, k8s:NAMESPACE/SERVICE or file:PATH"
)]
pub struct SourceError {
    pub entry: String,
}

impl Source {
    /// Reads an entry.
    pub fn parse(entry: &str) -> Result<Self, SourceError> {
        let refused = || SourceError { entry: entry.to_owned() };
        let is_name =
            |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if let Some(name) = entry.strip_prefix("srv:").filter(|name| is_name(name)) {
            return Ok(Self::Srv(name.to_owned()));
        }
        if let Some(path) = entry.strip_prefix("file:").filter(|path| !path.is_empty()) {
            return Ok(Self::File(path.into()));
        }
        if let Some(service) = entry.strip_prefix("k8s:") {
            let (namespace, service) = match service.split_once('/') {
                Some((namespace, service)) => (Some(namespace), service),
                None => (None, service),
            };
            let is_valid = is_name(service) && namespace.is_none_or(is_name);
            let known = Self::Kubernetes { namespace: namespace.map(str::to_owned), service: service.to_owned() };
            return is_valid.then_some(known).ok_or_else(refused);
        }
        if is_host_and_port(entry) { Ok(Self::Host(entry.to_owned())) } else { Err(refused()) }
    }

    /// Addresses that the entry leads to now. `gossip_port` counts where the source names no port.
    pub(super) async fn addresses(&self, lister: &mut Lister, gossip_port: u16) -> Found {
        match self {
            Self::Host(host) => self.resolve(vec![host.clone()]).await,
            Self::Srv(name) => match told(self, srv::targets(name).await) {
                Some(targets) => self.resolve(targets).await,
                None => Found::default(),
            },
            Self::Kubernetes { namespace, service } => {
                let pods = told(self, lister.pods(namespace.as_deref(), service).await);
                let address = |pod: Pod| SocketAddr::new(pod.ip, pod.gossip_port.unwrap_or(gossip_port));
                let is_complete = pods.is_some();
                Found { addresses: pods.into_iter().flatten().map(address).collect(), is_complete }
            }
            Self::File(path) => {
                let Some(text) = told(self, tokio::fs::read_to_string(path).await) else { return Found::default() };
                let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
                self.resolve(lines.map(str::to_owned).collect()).await
            }
        }
    }

    /// Addresses of all hosts that can be resolved.
    async fn resolve(&self, hosts: Vec<String>) -> Found {
        let look = async |host: String| {
            let addresses = tokio::time::timeout(HOST_PATIENCE, resolve_address(&host)).await;
            let addresses = addresses.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()));
            told(self, addresses)
        };
        let found = futures::future::join_all(hosts.into_iter().map(look)).await;
        let is_complete = found.iter().all(Option::is_some);
        Found { addresses: found.into_iter().flatten().flatten().collect(), is_complete }
    }

    /// Zone of the pod with this name, if Kubernetes knows one. `None`: ask again.
    pub(super) async fn zone_of(&self, lister: &mut Lister, pod: &str) -> Option<Option<String>> {
        let Self::Kubernetes { namespace, service } = self else { return None };
        match lister.pods(namespace.as_deref(), service).await {
            Ok(pods) => Some(pods.into_iter().find(|known| known.name == pod)?.zone),
            Err(error) => {
                debug!(source = ?self, error = chain(&error), "Kubernetes does not tell the zone of this pod");
                error.is_final().then_some(None)
            }
        }
    }
}

/// Time limit for one host, so that the others of its entry are found within the limit of the entry.
const HOST_PATIENCE: Duration = Duration::from_millis(1500);

/// Addresses of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) addresses: BTreeSet<SocketAddr>,
    /// Nothing of the entry is missing.
    pub(super) is_complete: bool,
}

fn told<T, E: std::error::Error>(source: &Source, result: Result<T, E>) -> Option<T> {
    result
        .inspect_err(|error| debug!(?source, error = chain(error), "an entry of cluster.join cannot be looked up"))
        .ok()
}

fn is_host_and_port(entry: &str) -> bool {
    let parts = entry.rsplit_once(':').filter(|(host, _)| {
        let bare = !host.is_empty() && !host.contains([':', '/', ' ']);
        bare || host.starts_with('[') && host.ends_with(']')
    });
    parts.and_then(|(_, port)| port.parse::<u16>().ok()).is_some_and(|port| port > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_read_and_others_refused() {
        let text = str::to_owned;
        let pods = |namespace: Option<&str>| Source::Kubernetes {
            namespace: namespace.map(str::to_owned),
            service: "trine".to_owned(),
        };
        for (entry, source) in [
            ("trine-0:7071", Some(Source::Host(text("trine-0:7071")))),
            ("[::1]:7071", Some(Source::Host(text("[::1]:7071")))),
            ("srv:_gossip._udp.trine.example", Some(Source::Srv(text("_gossip._udp.trine.example")))),
            ("k8s:telemetry/trine", Some(pods(Some("telemetry")))),
            ("k8s:trine", Some(pods(None))),
            ("file:/etc/trine/peers", Some(Source::File("/etc/trine/peers".into()))),
            ("srv:", None),
            ("k8s:a/b/c", None),
            ("file:", None),
            ("trine-0", None),
            ("::1:7071", None),
            ("a:0", None),
        ] {
            assert_eq!(Source::parse(entry).ok(), source, "{entry}");
        }
    }

    #[tokio::test]
    async fn a_file_is_read_again_whenever_it_is_looked_at() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let source = Source::parse(&format!("file:{}", file.path().display())).unwrap();
        let write = |text: &str| std::fs::write(file.path(), text).unwrap();
        let at = |last: u8| SocketAddr::from(([127, 0, 0, last], 7071));
        write("# nodes\n127.0.0.1:7071\n\n  127.0.0.2:7071  \r\n");
        assert_eq!(
            source.addresses(&mut Lister::default(), 7071).await,
            Found { addresses: [at(1), at(2)].into(), is_complete: true }
        );
        write("127.0.0.3:7071");
        assert_eq!(
            source.addresses(&mut Lister::default(), 7071).await,
            Found { addresses: [at(3)].into(), is_complete: true }
        );
        write("127.0.0.3:7071\nno address\n127.0.0.2:7071");
        let found = Found { addresses: [at(3), at(2)].into(), is_complete: false };
        assert_eq!(source.addresses(&mut Lister::default(), 7071).await, found, "one bad line hides no other");
        drop(file);
        assert_eq!(
            source.addresses(&mut Lister::default(), 7071).await,
            Found::default(),
            "a node that is not known may belong to a cluster"
        );
    }
}
