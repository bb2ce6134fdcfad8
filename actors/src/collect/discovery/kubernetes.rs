//! Targets from the objects of a Kubernetes cluster, with the meta labels of Prometheus 3.
//!
//! Each object of the role's kind becomes one group. A group is built again only if an object that it was built from
//! has changed.
mod endpoints;
mod groups;
mod ingress;
pub(crate) mod kubelet;
pub(crate) mod labels;
mod node;
mod pod;
pub(super) mod pod_watch;
mod service;
#[cfg(test)]
mod tests;
mod view;

use std::collections::BTreeSet;
use std::time::Duration;

use self::groups::Groups;
use self::view::Stores;
use super::Publisher;
use crate::collect::config::discovery::{KubernetesRole, KubernetesSdConfig};
use crate::collect::kubernetes::{Access, Error, Kind, Query, Watch, any_change, decode, own_namespace};
use crate::error::chain;

/// Shortest time between two updates of the targets. The changes of a rollout are taken together.
const UPDATE_EVERY: Duration = Duration::from_millis(500);
/// Time between two tries to read the namespace of this pod.
const RETRY_EVERY: Duration = Duration::from_secs(10);

pub(super) async fn run(config: KubernetesSdConfig, publisher: Publisher) {
    let namespaces = loop {
        match namespaces(&config).await {
            Ok(namespaces) => break namespaces,
            Err(error) => publisher.report(Some(chain(&error))),
        }
        tokio::time::sleep(RETRY_EVERY).await;
    };
    let access = Access::from_config(&config);
    let mut watches: Vec<_> = queries(&config, &namespaces).into_iter().map(|q| Watch::join(&access, q)).collect();
    let mut groups = Groups::new(&config);
    loop {
        let stores = Stores(watches.iter_mut().map(|watch| (watch.query().clone(), watch.read())).collect());
        publisher.report(stores.0.iter().find_map(|(_, store)| store.error.clone()));
        // Targets would lack labels, and so become other targets, if one kind were missing.
        if stores.0.iter().all(|(_, store)| store.is_listed) {
            let built = tokio::task::spawn_blocking(move || (groups.update(&stores), groups));
            // The task only ends early when the runtime stops.
            let Ok((current, known)) = built.await else { return };
            groups = known;
            publisher.publish(current);
            tokio::time::sleep(UPDATE_EVERY).await;
        }
        any_change(&mut watches).await;
    }
}

/// Namespaces to search. The empty name stands for all.
async fn namespaces(config: &KubernetesSdConfig) -> Result<BTreeSet<String>, Error> {
    let named = config.namespaces.clone().unwrap_or_default();
    let mut names = BTreeSet::from_iter(named.names);
    if named.own_namespace {
        names.insert(own_namespace().await?);
    }
    Ok(if names.is_empty() || names.contains("") { BTreeSet::from([String::new()]) } else { names })
}

fn kind(role: KubernetesRole) -> Kind {
    match role {
        KubernetesRole::Pod => Kind::Pod,
        KubernetesRole::Service => Kind::Service,
        KubernetesRole::Endpoints => Kind::Endpoints,
        KubernetesRole::EndpointSlice => Kind::EndpointSlice,
        KubernetesRole::Node => Kind::Node,
        KubernetesRole::Ingress => Kind::Ingress,
    }
}

/// Queries for the objects of the role, and for all objects that add labels to their targets.
fn queries(config: &KubernetesSdConfig, namespaces: &BTreeSet<String>) -> Vec<Query> {
    let Some(own) = config.role.map(kind) else { return Vec::new() };
    let attach = config.attach_metadata.clone().unwrap_or_default();
    let has_endpoints = matches!(own, Kind::Endpoints | Kind::EndpointSlice);
    let has_pods = has_endpoints || own == Kind::Pod;
    let kinds = [
        (own, true),
        (Kind::Service, has_endpoints),
        (Kind::Pod, has_endpoints),
        (Kind::Node, has_pods && attach.node || config.adds_kubelets),
        (Kind::Namespace, own != Kind::Node && attach.namespace),
        (Kind::ReplicaSet, has_pods && attach.deployment),
        (Kind::Job, has_pods && attach.cronjob),
    ];
    let mut queries = Vec::new();
    for (wanted, _) in kinds.into_iter().filter(|(_, is_needed)| *is_needed) {
        let selector = config.selectors.iter().find(|selector| selector.role.map(kind) == Some(wanted));
        let selector = selector.cloned().unwrap_or_default();
        let (labels, fields) = (selector.label, selector.field);
        let query =
            |name: &String| Query { labels: labels.clone(), fields: fields.clone(), ..Query::new(wanted, name) };
        queries.extend(namespaces.iter().map(query));
    }
    queries.dedup();
    queries
}

/// Reads bytes as an event and as a page of each role, and builds the targets of the page.
pub(super) fn fuzz(bytes: &[u8]) {
    use KubernetesRole::{EndpointSlice, Endpoints, Ingress, Node, Pod, Service};
    let roles = [Pod, Service, Endpoints, EndpointSlice, Node, Ingress];
    let mut stores = Stores(Vec::new());
    for kind in roles.map(kind).into_iter().chain([Kind::Namespace, Kind::ServiceMonitor]) {
        drop(decode::event(kind, bytes));
        if let Ok(page) = decode::page(kind, bytes) {
            stores.0.push((Query::new(kind, ""), page.objects.into_iter().collect()));
        }
    }
    for role in roles {
        let config = KubernetesSdConfig { role: Some(role), adds_kubelets: true, ..KubernetesSdConfig::default() };
        let mut groups = Groups::new(&config);
        assert_eq!(groups.update(&stores), groups.update(&stores), "equal objects give equal targets");
    }
}
