//! Changes of objects by the administrator.
use reqwest::Method;
use serde_json::{Value, json};

use super::{ApiServer, TIMEOUT};
use crate::until::until;

impl ApiServer {
    /// Creates or replaces an object, sets its `status`, and returns it as the server has it.
    ///
    /// The object needs no `apiVersion`, and its namespace need not exist.
    pub async fn apply(&self, mut object: Value) -> Value {
        let fields = [&object["kind"], &object["metadata"]["namespace"], &object["metadata"]["name"]];
        let [kind, namespace, name] = fields.map(|field| field.as_str().unwrap_or_default().to_owned());
        self.add_namespace(&namespace).await;
        let status = object.as_object_mut().and_then(|object| object.remove("status"));
        let mut stored = self.put(&kind, &namespace, &name, object).await;
        if let Some(status) = status {
            stored = self.set_status(&kind, &namespace, &name, status).await;
        }
        // The product lists from the server's cache. This read waits until the cache has the change.
        let version = stored["metadata"]["resourceVersion"].as_str().unwrap_or_default();
        self.get(&format!("{}/{name}?resourceVersion={version}", collection(&kind, &namespace))).await
    }

    /// Changes fields of an object's status, as a kubelet or a controller does.
    pub async fn set_status(&self, kind: &str, namespace: &str, name: &str, status: Value) -> Value {
        let path = format!("{}/{name}/status", collection(kind, namespace));
        self.send(Method::PATCH, &path, "merge-patch+json", &json!({"status": status})).await
    }

    /// Deletes an object without a grace period.
    pub async fn delete(&self, kind: &str, namespace: &str, name: &str) {
        let path = format!("{}/{name}", collection(kind, namespace));
        self.send(Method::DELETE, &path, "json", &json!({"gracePeriodSeconds": 0})).await;
    }

    /// Deletes the objects of a kind in a namespace, and waits until the server's cache has none.
    pub async fn delete_all(&self, kind: &str, namespace: &str) {
        let path = collection(kind, namespace);
        self.send(Method::DELETE, &path, "json", &json!({"gracePeriodSeconds": 0})).await;
        until("an empty list", TIMEOUT, || async {
            let list = self.get(&format!("{path}?resourceVersion=0")).await;
            if list["items"][0].is_null() { Ok(()) } else { Err(list.to_string()) }
        })
        .await;
    }

    /// Waits until the server answers a path, and returns the answer.
    pub async fn get(&self, path: &str) -> Value {
        until(path, TIMEOUT, || answer(self.request(Method::GET, path))).await
    }

    /// Sends a request that must succeed.
    pub async fn post(&self, path: &str, body: &Value) -> Value {
        self.send(Method::POST, path, "json", body).await
    }

    /// Makes a namespace and its account `default`, without which the server refuses pods.
    pub async fn add_namespace(&self, name: &str) {
        let mut namespaces = self.namespaces.lock().await;
        if !name.is_empty() && namespaces.insert(name.to_owned()) {
            // Another manager keeps this from removing labels that the test has set.
            let path = format!("/api/v1/namespaces/{name}?fieldManager=kit");
            let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
            self.send(Method::PATCH, &path, "apply-patch+yaml", &namespace).await;
            self.put("ServiceAccount", name, "default", json!({"metadata": {"name": "default"}})).await;
        }
    }

    async fn put(&self, kind: &str, namespace: &str, name: &str, mut object: Value) -> Value {
        object["kind"] = kind.into();
        object["apiVersion"] = api_version(kind).into();
        let path = format!("{}/{name}?fieldManager=test&force=true", collection(kind, namespace));
        self.send(Method::PATCH, &path, "apply-patch+yaml", &object).await
    }

    async fn send(&self, method: Method, path: &str, format: &str, body: &Value) -> Value {
        let request = self.request(method, path).body(body.to_string());
        let answer = answer(request.header("content-type", format!("application/{format}"))).await;
        answer.unwrap_or_else(|why| panic!("{path}: {why}"))
    }
}

async fn answer(request: reqwest::RequestBuilder) -> Result<Value, String> {
    let reply = request.send().await.map_err(|error| format!("{error:?}"))?;
    let status = reply.status();
    let body: Value = reply.json().await.map_err(|error| format!("{status}: {error:?}"))?;
    if status.is_success() { Ok(body) } else { Err(format!("{status}: {}", body["message"])) }
}

fn api_version(kind: &str) -> &'static str {
    match kind {
        "CustomResourceDefinition" => "apiextensions.k8s.io/v1",
        "EndpointSlice" => "discovery.k8s.io/v1",
        "Ingress" => "networking.k8s.io/v1",
        "Job" => "batch/v1",
        "ReplicaSet" | "StatefulSet" => "apps/v1",
        "Role" | "RoleBinding" | "ClusterRole" | "ClusterRoleBinding" => "rbac.authorization.k8s.io/v1",
        "Prometheus" | "PrometheusRule" | "ServiceMonitor" | "PodMonitor" | "Probe" => "monitoring.coreos.com/v1",
        "ScrapeConfig" => "monitoring.coreos.com/v1alpha1",
        _ => "v1",
    }
}

/// Returns the path of the objects of a kind.
fn collection(kind: &str, namespace: &str) -> String {
    let version = api_version(kind);
    let root = if version == "v1" { "api" } else { "apis" };
    let scope = if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };
    let ending = match kind {
        "Endpoints" => "",
        "Ingress" | "Prometheus" => "es",
        _ => "s",
    };
    format!("/{root}/{version}{scope}/{}{ending}", kind.to_lowercase())
}
