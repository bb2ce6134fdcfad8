//! Pods behind a Service, from its EndpointSlices. The pod's account needs only the right to list them.
use std::net::IpAddr;

use tokio::time::{Instant, sleep_until};

use crate::kubernetes::object::{Body, Object};
use crate::kubernetes::{Access, Api, Error, Freshness, Kind, Query, own_namespace};

/// A pod that a Service leads to, ready or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    pub name: String,
    pub ip: IpAddr,
    pub zone: Option<String>,
    /// The Service's port named `gossip`.
    pub gossip_port: Option<u16>,
}

/// Asks for the pods of a Service again and again, over one connection.
#[derive(Default)]
pub struct Lister {
    /// `None` after a request that has failed or was given up, because its connection may be dead.
    api: Option<Api>,
    /// End of the pause that the server has asked for.
    not_before: Option<Instant>,
    /// Names that the Service of the last request has in DNS, up to the cluster's domain.
    names: Vec<String>,
}

impl Lister {
    /// Lists the pods behind a Service, in this pod's namespace unless one is named.
    pub async fn pods(&mut self, namespace: Option<&str>, service: &str) -> Result<Vec<Pod>, Error> {
        if let Some(end) = self.not_before {
            sleep_until(end).await;
        }
        let api = match self.api.take() {
            Some(api) => api,
            None => Api::connect(&Access::InCluster).await?,
        };
        let own = own_namespace().await?;
        let namespace = namespace.unwrap_or(&own);
        self.names = vec![format!("{service}.{namespace}"), format!("{service}.{namespace}.svc")];
        self.names.extend((namespace == own).then(|| service.to_owned()));
        let labels = format!("kubernetes.io/service-name={service}");
        let listed = api.list(&Query { labels, ..Query::new(Kind::EndpointSlice, namespace) }, &Freshness::Any).await;
        self.not_before = listed.as_ref().err().map(|error| Instant::now() + error.retry_after());
        let (slices, _) = listed?;
        self.api = Some(api);
        Ok(pods_of(&slices))
    }

    /// Whether a `host:port` names the Service of the last request.
    pub fn covers(&self, address: &str) -> bool {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.find(".svc.").map_or(host, |start| &host[..start + ".svc".len()]);
        self.names.iter().any(|name| name == host)
    }
}

fn pods_of(slices: &[Object]) -> Vec<Pod> {
    let mut pods = Vec::new();
    for object in slices {
        let Body::EndpointSlice(slice) = &object.body else { continue };
        let gossip = slice.ports.iter().find(|port| port.name == "gossip");
        for endpoint in &slice.endpoints {
            pods.extend(endpoint.addresses.iter().filter_map(|ip| ip.parse().ok()).map(|ip| Pod {
                name: endpoint.target_ref.name.clone(),
                ip,
                zone: Some(endpoint.zone.clone()).filter(|zone| !zone.is_empty()),
                gossip_port: gossip.and_then(|port| port.port?.try_into().ok()),
            }));
        }
    }
    pods
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_the_same_service_are_covered() {
        let lister = Lister { names: ["t", "t.a", "t.a.svc"].map(str::to_owned).into(), ..Lister::default() };
        for address in ["t:1", "t.a:1", "t.a.svc:1", "t.a.svc.cluster.local:1"] {
            assert!(lister.covers(address), "{address}");
        }
        for address in ["t.b:1", "t.a.example.org:1", "t-0.t.a.svc.cluster.local:1"] {
            assert!(!lister.covers(address), "{address}");
        }
    }
}
