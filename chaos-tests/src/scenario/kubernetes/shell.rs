//! An operator's shell with `kubectl` and Helm.
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Instant;

use tokio::process::Command;

use crate::error::{Error, Result, io};

/// The checkout.
pub(super) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
/// Port of all HTTP APIs.
pub(super) const PORT: u16 = 9090;
/// Far below the grace period of a pod, so a pod that does not end by itself fails its step.
const TIMEOUT: &str = "240s";

/// Runs commands in the state of a Kubernetes.
#[derive(Debug)]
pub(super) struct Shell {
    pub state: PathBuf,
}

impl Shell {
    pub(super) fn new(state: &Path) -> Self {
        Self { state: state.to_owned() }
    }

    /// Returns the output of a script that must succeed. `$ROOT` is the checkout, and `$CHART` its chart.
    pub(super) async fn run(&self, script: &str) -> Result<String> {
        let mut command = Command::new("timeout");
        command.args([TIMEOUT, "bash", "-euo", "pipefail", "-c", script]).current_dir(&self.state);
        command.env("ROOT", ROOT).env("CHART", format!("{ROOT}/deploy/helm"));
        let done = command.output().await.map_err(io("run a shell"))?;
        let (output, errors) = (String::from_utf8_lossy(&done.stdout), String::from_utf8_lossy(&done.stderr));
        if done.status.success() {
            return Ok(output.trim().to_owned());
        }
        Err(Error::Request { url: script.to_owned(), reason: format!("{}\n{output}{errors}", done.status) })
    }

    /// Runs a script, and prints how long it took.
    pub(super) async fn timed(&self, name: &str, script: &str) -> Result<()> {
        let began = Instant::now();
        self.run(script).await?;
        println!("{name:<32} {:>3} s", began.elapsed().as_secs());
        Ok(())
    }

    /// Runs a script after which no pod may wait for another one.
    pub(super) async fn end_all_pods(&self, name: &str, script: &str) -> Result<()> {
        self.timed(name, &format!("{script}; kubectl wait --for=delete pod/trine-{{0,1,2}} --timeout=60s")).await
    }

    /// Runs `trine admin` in the first pod.
    pub(super) async fn admin(&self, arguments: &str) -> Result<String> {
        self.run(&format!("kubectl exec trine-0 -c trine -- trine admin {arguments}")).await
    }

    /// Returns the address of the Service for clients.
    pub(super) async fn service(&self) -> Result<SocketAddr> {
        let text = self.run("kubectl get service trine -o jsonpath={.spec.clusterIP}").await?;
        let ip =
            text.parse().map_err(|_| Error::Request { url: "the Service's address".into(), reason: text.clone() })?;
        Ok(SocketAddr::new(ip, PORT))
    }

    /// Waits until exactly so many pods exist, and all are ready and up to date.
    pub(super) async fn wait_for_pods(&self, count: usize) -> Result<()> {
        let wait =
            |field| format!("kubectl wait statefulset/trine --timeout=-1s --for=jsonpath={{.status.{field}}}={count}");
        let script =
            format!("kubectl rollout status statefulset/trine; {}; {}", wait("replicas"), wait("readyReplicas"));
        self.run(&script).await.map(drop)
    }
}
