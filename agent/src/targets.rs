//! Targets: patterns of log files with their labels, from Promtail's discovery, from Kubernetes and from Docker.
//!
//! Start at [`Targets`]. Nothing here opens a log file.
mod default_job;
mod docker;
mod findings;
mod folder_watch;
mod folders;
mod host;
mod listed;
mod pod_source;
mod pods;
mod relabelling;
mod table;
#[cfg(test)]
pub(crate) mod tests;

use std::path::Path;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;
use trine_collect::config::Discovery;
use trine_collect::config::discovery::KubernetesRole;
use trine_collect::relabel::Rule;

pub use self::default_job::DEFAULT_POD_JOB;
pub use self::docker::DOCKER_JOB;
use self::findings::Findings;
pub use self::findings::{FileTarget, METRICS};
pub(crate) use self::folders::split_name;
pub use self::host::Host;
use self::pod_source::PodSource;
pub use self::pods::{Pod, Pods};
use self::relabelling::Relabelling;
use crate::status::StatusBoard;

/// The running discovery of one job. It starts inside the runtime, and ends when it is dropped.
#[derive(Debug)]
pub struct Targets {
    findings: Arc<Findings>,
    tasks: JoinSet<()>,
}

impl Targets {
    /// Follows the sources of a job of Promtail's file. Static targets are there at once.
    pub fn start(job: &str, discovery: &Discovery, relabel: &[Rule], host: &Host, board: &StatusBoard) -> Self {
        let mut targets = Self::new(job, board);
        let relabelling = Arc::new(Relabelling::new(relabel, host));
        let mut others = discovery.clone();
        others.name_cluster(host.kubeconfig.as_deref());
        let sources = &mut others.supported.kubernetes_sd_configs;
        for mut source in sources.extract_if(.., |source| source.role == Some(KubernetesRole::Pod)) {
            host.restrict(&mut source);
            let pods = PodSource::new(relabelling.clone(), host, targets.findings.publisher());
            targets.tasks.spawn(pods.run(source));
        }
        targets.tasks.spawn(listed::start(job, others, relabelling, targets.findings.publisher()));
        targets
    }

    /// Follows Docker's containers. `folder` is Docker's data root, or the folder `containers` in it.
    ///
    /// The files need the stage `docker`.
    pub fn docker(folder: &Path, host: &Host, board: &StatusBoard) -> Self {
        let mut targets = Self::new(DOCKER_JOB, board);
        targets.tasks.spawn(docker::run(folder.to_owned(), host.clone(), targets.findings.publisher()));
        targets
    }

    /// The targets now and after each change. A list may lack targets whose source has not answered yet.
    pub fn subscribe(&self) -> watch::Receiver<Arc<Vec<FileTarget>>> {
        self.findings.subscribe()
    }

    fn new(job: &str, board: &StatusBoard) -> Self {
        let findings = Arc::new(Findings::new(job));
        board.add(&findings);
        Self { findings, tasks: JoinSet::new() }
    }
}

/// Follows all pods of the node, with the labels of Promtail's Helm chart. The files need the stage `cri`.
///
/// A pod that the API does not report within [`Host::label_wait`] gets the labels that its folder's name gives.
pub fn default_pod_job(host: &Host, board: &StatusBoard) -> Targets {
    let mut targets = Targets::new(DEFAULT_POD_JOB, board);
    let relabelling = Arc::new(Relabelling::new(&default_job::rules(&host.pods_dir), host));
    let pods = PodSource::new(relabelling, host, targets.findings.publisher()).with_folders(host);
    targets.tasks.spawn(pods.run(host.pod_source()));
    targets
}

/// Reads bytes as Docker's `config.v2.json` and as the name of a pod's folder. It must not panic.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    drop(docker::labels(bytes));
    std::hint::black_box(split_name(&String::from_utf8_lossy(bytes)));
}
