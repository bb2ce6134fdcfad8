//! The machine that the agent runs on, and the selectors that keep a watch of Kubernetes to it.
use std::path::PathBuf;
use std::time::Duration;

use trine_collect::config::discovery::{KubernetesRole, KubernetesSdConfig, KubernetesSelector};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// Name of the node in Kubernetes, or of the machine. `__host__` is compared with it.
    pub node_name: String,
    /// Folder in which the kubelet keeps the logs of pods.
    pub pods_dir: PathBuf,
    /// Kubeconfig for the sources that name no cluster. `None` stands for the service account of this pod.
    pub kubeconfig: Option<PathBuf>,
    /// Longest time that the logs of a pod or a container wait for their labels.
    pub label_wait: Duration,
    /// Time for which a deleted pod or container keeps its targets.
    pub linger: Duration,
}

impl Default for Host {
    fn default() -> Self {
        Self {
            node_name: "localhost".to_owned(),
            pods_dir: PathBuf::from("/var/log/pods"),
            kubeconfig: None,
            // A watch pauses for up to 20 s between two tries, so this wait covers three of them.
            label_wait: Duration::from_secs(60),
            linger: Duration::from_secs(60),
        }
    }
}

impl Host {
    /// The host with this name and the default settings.
    pub fn new(node_name: impl Into<String>) -> Self {
        Self { node_name: node_name.into(), ..Self::default() }
    }

    /// Adds the selectors by which a source sees only this node and its pods. The source's own selectors stay.
    pub(crate) fn restrict(&self, source: &mut KubernetesSdConfig) {
        let fields = [(KubernetesRole::Pod, "spec.nodeName"), (KubernetesRole::Node, "metadata.name")];
        for (role, field) in fields {
            let term = format!("{field}={}", self.node_name);
            match source.selectors.iter_mut().find(|selector| selector.role == Some(role)) {
                Some(selector) if selector.field.split(',').any(|known| known == term) => {}
                Some(selector) if selector.field.is_empty() => selector.field = term,
                Some(selector) => selector.field = format!("{},{term}", selector.field),
                None => {
                    source.selectors.push(KubernetesSelector { role: Some(role), field: term, ..Default::default() });
                }
            }
        }
    }

    /// The source for all pods of this node.
    pub(super) fn pod_source(&self) -> KubernetesSdConfig {
        let kubeconfig_file = self.kubeconfig.as_ref().map(|path| path.to_string_lossy().into_owned());
        let mut source = KubernetesSdConfig {
            role: Some(KubernetesRole::Pod),
            kubeconfig_file: kubeconfig_file.unwrap_or_default(),
            ..KubernetesSdConfig::default()
        };
        self.restrict(&mut source);
        source
    }
}
