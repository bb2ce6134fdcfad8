//! Targets from the objects of a Kubernetes cluster, with the meta labels of Prometheus 3.
//!
//! Each object of the role's kind becomes one group. A group is built again only if an object that it was built from
//! has changed. Jobs with equal configurations share their groups.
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
pub(crate) mod tests;
mod view;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tokio::runtime::{self, Handle};
use tokio::sync::watch;
use tokio::task::JoinSet;
use trine_store::error_chain;

use self::groups::Groups;
use self::view::Stores;
use super::{Publisher, Source};
use crate::config::discovery::{KubernetesRole, KubernetesSdConfig};
use crate::kubernetes::{Access, Error, Kind, Query, Watch, any_change, decode, own_namespace};
use crate::panics::{COLLECTING, pass_on};

/// Shortest time between two updates of the targets. The changes of a rollout are taken together.
const UPDATE_EVERY: Duration = Duration::from_millis(500);
/// Time between two tries to read the namespace of this pod, or to build groups that were too large.
const RETRY_EVERY: Duration = Duration::from_secs(10);

/// Sources of this process. Jobs have no common owner that could hold them.
static RUNNING: Mutex<Vec<Weak<Shared>>> = Mutex::new(Vec::new());

/// The task that builds the groups of one configuration. It ends with its last job.
struct Shared {
    /// Runtime of the task. Jobs on another runtime get their own task, because this runtime may stop first.
    runtime: runtime::Id,
    config: KubernetesSdConfig,
    source: watch::Receiver<Source>,
    _task: JoinSet<()>,
}

impl Shared {
    /// Joins the task for this configuration, or starts it.
    fn join(config: KubernetesSdConfig) -> Arc<Self> {
        let runtime = Handle::current().id();
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|shared| shared.strong_count() > 0);
        let is_same = |shared: &Arc<Self>| shared.runtime == runtime && shared.config == config;
        if let Some(shared) = running.iter().filter_map(Weak::upgrade).find(is_same) {
            return shared;
        }
        let (sender, source) = watch::channel(Source::default());
        let mut task = JoinSet::new();
        let followed = config.clone();
        task.spawn(COLLECTING.restart(move || follow(followed.clone(), sender.clone())));
        let shared = Arc::new(Self { runtime, config, source, _task: task });
        running.push(Arc::downgrade(&shared));
        shared
    }
}

pub(super) async fn run(config: KubernetesSdConfig, publisher: Publisher) {
    let shared = Shared::join(config);
    let mut source = shared.source.clone();
    loop {
        let Source { groups, error } = source.borrow_and_update().clone();
        publisher.report(error.as_deref().map(str::to_owned));
        if let Some(groups) = groups {
            publisher.publish(groups.to_vec());
        }
        if source.changed().await.is_err() {
            return;
        }
    }
}

/// Keeps the groups and the error of a source up to date.
async fn follow(config: KubernetesSdConfig, sender: watch::Sender<Source>) {
    let report = |error: Option<String>| sender.send_modify(|source| source.error = error.map(Arc::from));
    let namespaces = loop {
        match namespaces(&config).await {
            Ok(namespaces) => break namespaces,
            Err(error) => report(Some(error_chain(&error))),
        }
        tokio::time::sleep(RETRY_EVERY).await;
    };
    let access = Access::from_config(&config);
    let mut watches: Vec<_> = queries(&config, &namespaces).into_iter().map(|q| Watch::join(&access, q)).collect();
    let mut groups = Groups::new(&config);
    loop {
        let stores = Stores(watches.iter_mut().map(|watch| (watch.query().clone(), watch.read())).collect());
        let error = stores.0.iter().find_map(|(_, store)| store.error.clone());
        // Targets would lack labels, and so become other targets, if one kind were missing.
        if stores.0.iter().all(|(_, store)| store.is_listed) {
            let built = tokio::task::spawn_blocking(move || (groups.update(&stores), groups));
            // The task only ends early when the runtime stops.
            let Some((current, known)) = pass_on(built.await) else { return };
            groups = known;
            let pause = match current {
                Ok(current) => {
                    sender.send_replace(Source { groups: Some(current.into()), error: error.map(Arc::from) });
                    UPDATE_EVERY
                }
                Err(too_large) => {
                    report(Some(too_large.to_string()));
                    RETRY_EVERY
                }
            };
            tokio::time::sleep(pause).await;
        } else {
            report(error);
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
