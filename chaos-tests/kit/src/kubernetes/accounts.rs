//! Service accounts with the rights that the Helm chart gives them, and their credentials.
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::ApiServer;
use crate::environment::workspace;
use crate::process::output_of;

const KINDS: [&str; 5] = ["ServiceAccount", "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"];
const TOKEN_SECONDS: u32 = 24 * 3600;

impl ApiServer {
    /// Applies the accounts, roles and bindings of the release `trine`. Values have the form `rbac.monitors=true`.
    pub async fn install_roles(&self, namespace: &str, values: &[&str]) {
        self.add_namespace(namespace).await;
        let mut helm = self.tool("bin/helm4");
        helm.args(["template", "trine", "--namespace", namespace]).arg(workspace().join("deploy/helm"));
        let rendered = output_of(helm.args(values.iter().flat_map(|value| ["--set", value])));
        let is_wanted = |object: &&str| KINDS.iter().any(|kind| object.contains(&format!("\nkind: {kind}\n")));
        let objects: Vec<&str> = rendered.split("\n---").filter(is_wanted).collect();
        let file = self.write("roles.yaml", &objects.join("\n---"));
        self.kubectl(&["apply", "--server-side", "--validate=false", "-n", namespace, "-f", &file.to_string_lossy()]);
    }

    /// Returns a new token of an account.
    pub async fn token(&self, namespace: &str, account: &str) -> String {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
        let answer = self.post(&path, &json!({"spec": {"expirationSeconds": TOKEN_SECONDS}})).await;
        answer["status"]["token"].as_str().expect("the answer has a token").to_owned()
    }

    /// Writes a kubeconfig file for an account, and returns its path.
    pub async fn kubeconfig(&self, namespace: &str, account: &str) -> PathBuf {
        self.kubeconfig_with(namespace, account, &json!({"token": self.token(namespace, account).await}))
    }

    /// Writes a kubeconfig file with the credentials of a user, and returns its path.
    pub fn kubeconfig_with(&self, namespace: &str, name: &str, user: &Value) -> PathBuf {
        let cluster = json!({"server": self.url, "certificate-authority": self.state.join("ca.crt")});
        self.write(&format!("{namespace}-{name}.conf"), &kubeconfig(&cluster, namespace, user))
    }

    /// Gives the test and its programs the files of an account, as a kubelet gives them to a pod. Returns the token.
    pub async fn mount_account(&self, namespace: &str, account: &str) -> String {
        assert!(self.script.is_none(), "only `around_test` gives a test a /run of its own");
        let token = self.token(namespace, account).await;
        let authority = std::fs::read_to_string(self.state.join("ca.crt")).expect("the script has made the keys");
        let folder = Path::new("/run/secrets/kubernetes.io/serviceaccount");
        std::fs::create_dir_all(folder).expect("/run can be written");
        for (name, text) in [("token", token.as_str()), ("ca.crt", &authority), ("namespace", namespace)] {
            let new = folder.join("new");
            let written = std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, folder.join(name)));
            written.expect("/run can be written");
        }
        token
    }
}

pub(super) fn kubeconfig(cluster: &Value, namespace: &str, user: &Value) -> String {
    let file = json!({
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}],
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": user}],
    });
    file.to_string()
}
