//! The pods of this node by uid, address and name, for the `k8s.*` attributes of OTLP.
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use trine_collect::config::discovery::KubernetesSdConfig;
use trine_collect::discovery::PodChange;

use super::host::Host;
use super::pod_source::start_watch;
use super::relabelling::{NAMESPACE, NODE_NAME, POD_IP, POD_NAME, POD_UID};
use super::table::{Table, reach};
use crate::line::Labels;
use crate::status::{Part, Status, StatusBoard};

/// Estimated memory of a [`Pod`].
const POD_BYTES: usize = 768;

/// The pods of this node, and those that were deleted a short time ago. It is cheap to clone.
///
/// The default value knows no pod and serves a host without Kubernetes.
#[derive(Clone, Debug)]
pub struct Pods {
    known: Arc<Known>,
    _task: Arc<JoinSet<()>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pod {
    pub uid: String,
    pub name: String,
    pub namespace: String,
    pub node_name: String,
    /// `None` for a pod in the network of its host, because it shares the address with others.
    pub ip: Option<IpAddr>,
    /// Kind and name of the owner that manages the pod.
    pub controller: Option<(String, String)>,
    pub deployment: Option<String>,
    /// Whether all containers have ended for good. Another pod may then have the address.
    pub is_finished: bool,
}

#[derive(Debug)]
struct Known(Mutex<State>);

#[derive(Debug)]
struct State {
    pods: Table<Arc<Pod>>,
    is_listed: bool,
    error: Option<String>,
}

impl Pods {
    /// Watches the pods until the last clone is dropped. Call it inside the runtime.
    pub fn start(host: &Host, board: &StatusBoard) -> Self {
        let known = Arc::new(Known::new(Table::new(host.linger), false));
        board.add(&known);
        let mut task = JoinSet::new();
        task.spawn(follow(host.pod_source(), known.clone()));
        Self { known, _task: Arc::new(task) }
    }

    /// Whether the first list has arrived. Pods are missing before that.
    pub fn is_listed(&self) -> bool {
        self.known.state().is_listed
    }

    pub fn by_uid(&self, uid: &str) -> Option<Arc<Pod>> {
        self.find(|pod| pod.uid == uid)
    }

    /// The pod that has this address now, or else one that was just deleted with it.
    ///
    /// A finished pod does not count. It may stay in the API for days, while a new pod has its address.
    pub fn by_ip(&self, ip: IpAddr) -> Option<Arc<Pod>> {
        self.find(|pod| pod.ip == Some(ip.to_canonical()) && !pod.is_finished)
    }

    pub fn by_name(&self, namespace: &str, name: &str) -> Option<Arc<Pod>> {
        self.find(|pod| pod.name == name && pod.namespace == namespace)
    }

    fn find(&self, matches: impl Fn(&Pod) -> bool) -> Option<Arc<Pod>> {
        let pods = &self.known.state().pods;
        let running = pods.living().filter(|pod| !pod.is_finished);
        running.chain(pods.all()).find(|pod| matches(pod)).cloned()
    }
}

impl Default for Pods {
    fn default() -> Self {
        Self::from_iter([])
    }
}

/// Pods that never change.
impl FromIterator<Pod> for Pods {
    fn from_iter<I: IntoIterator<Item = Pod>>(all: I) -> Self {
        let mut pods = Table::new(Duration::ZERO);
        all.into_iter().for_each(|pod| pods.put(pod.uid.clone(), Arc::new(pod)));
        Self { known: Arc::new(Known::new(pods, true)), _task: Arc::default() }
    }
}

impl Pod {
    /// The attributes of OpenTelemetry's conventions that describe the pod.
    pub fn attributes(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let own = [
            ("k8s.namespace.name", &self.namespace),
            ("k8s.pod.name", &self.name),
            ("k8s.pod.uid", &self.uid),
            ("k8s.node.name", &self.node_name),
        ];
        let controller = self.controller.as_ref().and_then(|(kind, name)| match kind.as_str() {
            "ReplicaSet" => Some(("k8s.replicaset.name", name)),
            "StatefulSet" => Some(("k8s.statefulset.name", name)),
            "DaemonSet" => Some(("k8s.daemonset.name", name)),
            "Job" => Some(("k8s.job.name", name)),
            _ => None,
        });
        let deployment = self.deployment.as_ref().map(|name| ("k8s.deployment.name", name));
        let all = own.into_iter().chain(controller).chain(deployment);
        all.map(|(key, value)| (key, value.as_str())).filter(|(_, value)| !value.is_empty())
    }

    fn from_labels(labels: &Labels) -> Self {
        let text = |name: &str| labels.get(name).cloned().unwrap_or_default();
        let meta = |name: &str| labels.get(&format!("__meta_kubernetes_pod_{name}")).map(String::as_str);
        let controller = meta("controller_kind").zip(meta("controller_name"));
        // A Deployment names its ReplicaSet after the hash of the template, so the agent needs no right to read either.
        let replica_set = controller.filter(|(kind, _)| *kind == "ReplicaSet").zip(meta("label_pod_template_hash"));
        let deployment = replica_set.and_then(|((_, name), hash)| name.strip_suffix(hash)?.strip_suffix('-'));
        let ip = labels.get(POD_IP).filter(|ip| meta("host_ip") != Some(ip));
        Self {
            uid: text(POD_UID),
            name: text(POD_NAME),
            namespace: text(NAMESPACE),
            node_name: text(NODE_NAME),
            ip: ip.and_then(|ip| ip.parse().ok()),
            controller: controller.map(|(kind, name)| (kind.to_owned(), name.to_owned())),
            deployment: deployment.map(str::to_owned),
            is_finished: matches!(meta("phase"), Some("Succeeded" | "Failed")),
        }
    }
}

impl Known {
    fn new(pods: Table<Arc<Pod>>, is_listed: bool) -> Self {
        Self(Mutex::new(State { pods, is_listed, error: None }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Part for Known {
    fn report(&self, status: &mut Status) {
        let problem = |error: &String| format!("OTLP data may lack the attributes of their pods: {error}");
        status.problems.extend(self.state().error.as_ref().map(problem));
    }
}

async fn follow(config: KubernetesSdConfig, known: Arc<Known>) {
    let mut watch = start_watch(&config, |error| known.state().error = Some(error)).await;
    loop {
        let now = Instant::now();
        let next_expiry = {
            let State { pods, is_listed, error } = &mut *known.state();
            let state = watch.read(|PodChange { group, is_gone }| {
                let pod = Arc::new(Pod::from_labels(&group.labels));
                if is_gone { pods.depart(group.source, pod, POD_BYTES, now) } else { pods.put(group.source, pod) }
            });
            (*is_listed, *error) = (state.is_listed, state.error);
            pods.expire(now, |_| false);
            pods.next_expiry(now)
        };
        tokio::select! {
            () = watch.changed() => {}
            () = reach(next_expiry) => {}
        }
    }
}
