//! The steps of a pod's life on a real API server, and the account that the chart gives to the agent.
use std::path::{Path, PathBuf};

use serde_json::json;
use trine_test_kit::ApiServer;

use super::pod::{Format, NAMESPACE, NODE, Pod};

/// A running server. It ends when this is dropped.
pub(super) struct Api {
    pub(super) server: ApiServer,
    pub(super) kubeconfig: PathBuf,
}

impl Api {
    pub(super) async fn start() -> Self {
        let server = ApiServer::start().await;
        server.install_roles(NAMESPACE, &["agent.enabled=true"]).await;
        Self { kubeconfig: server.kubeconfig(NAMESPACE, "trine-agent").await, server }
    }

    /// Creates a pod that has no node yet, so the agent does not see it.
    pub(super) async fn create(&self, pods_dir: &Path, index: usize, format: Format, noise_bytes: u64) -> Pod {
        let pod = Pod::new(pods_dir, index, format, noise_bytes);
        let stored = self.server.post(&format!("/api/v1/namespaces/{NAMESPACE}/pods"), &pod.object()).await;
        pod.with_uid(pods_dir, stored["metadata"]["uid"].as_str().expect("the server gives each object a uid"))
    }

    /// Gives the pod to the agent's node. It has no address yet.
    pub(super) async fn schedule(&self, pod: &Pod) {
        let binding = json!({"metadata": {"name": pod.name}, "target": {"name": NODE}});
        self.server.post(&format!("/api/v1/namespaces/{NAMESPACE}/pods/{}/binding", pod.name), &binding).await;
    }

    pub(super) async fn run(&self, pod: &Pod) {
        self.server.set_status("Pod", NAMESPACE, &pod.name, json!({"phase": "Running", "podIP": pod.address()})).await;
    }

    pub(super) async fn delete(&self, pod: &Pod) {
        self.server.delete("Pod", NAMESPACE, &pod.name).await;
    }
}
