//! A cluster, an agent with a configuration of Promtail, and the pods that it reads.
use std::net::SocketAddr;

use super::PATIENCE;
use super::api::Api;
use super::log_file::Progress;
use super::pod::{Format, Pod};
use super::process::{Agent, Status};
use super::stored::{self, Verdict};
use super::writers::Writers;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result};
use crate::fact::Signal;
use crate::oracle::Tally;
use crate::report::Report;
use crate::scenario::check::require;
use crate::{audit, wait};

/// The job of the pods. `@API@` and `@PODS@` stand for the kubeconfig file and the folder of the logs.
const CONFIG: &str = include_str!("promtail.yaml");
/// Pause between two counts of the stored lines. It keeps the counts from taking the nodes' time.
const COUNT_PAUSE: std::time::Duration = std::time::Duration::from_millis(500);

/// Sizes of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) pods_count: usize,
    /// Size at which a file is rotated.
    pub(super) file_bytes: u64,
    /// Mean length of the random part of a line.
    pub(super) noise_bytes: u64,
}

/// The fields are dropped in this order, because the directory of the cluster has the files of all.
pub(super) struct Stage {
    pub(super) writers: Writers,
    pub(super) agent: Agent,
    pub(super) cluster: Cluster,
    pub(super) pods: Vec<Pod>,
    client: Client,
    _api: Api,
}

impl Stage {
    /// Starts the cluster and the agent. The writers are not started yet. Every third one writes plain text.
    pub(super) async fn start(options: Options, load: Load, arguments: &[&str]) -> Result<Self> {
        let cluster = Cluster::start(options).await?;
        let api = Api::start().await;
        let mut agent = Agent::new(&cluster)?;
        let pods_dir = agent.pods_dir();
        let format = |index| if index % 3 == 2 { Format::Plain } else { Format::Cri };
        let mut pods = Vec::new();
        for index in 0..load.pods_count {
            let pod = api.create(&pods_dir, index, format(index), load.noise_bytes).await;
            api.schedule(&pod).await;
            api.run(&pod).await;
            pods.push(pod);
        }
        let writers = Writers::create(&pods, load.file_bytes)?;
        let config = CONFIG
            .replace("@API@", &api.kubeconfig.to_string_lossy())
            .replace("@PODS@", &pods_dir.display().to_string());
        agent.add_file("--config-file", &config)?;
        agent.add_arguments(arguments);
        let mut stage = Self { writers, agent, cluster, pods, client: Client::new(), _api: api };
        stage.agent.start().await?;
        stage.wait_files_found().await?;
        Ok(stage)
    }

    /// Waits until the agent lists the current file of each pod.
    pub(super) async fn wait_files_found(&self) -> Result<()> {
        let has_all = |status: &Status| self.pods.iter().all(|pod| status.sources_in(&pod.log_path).count() > 0);
        self.wait_status("the agent finds all files", has_all).await.map(drop)
    }

    /// Waits for a status of the agent that passes a test.
    pub(super) async fn wait_status(&self, what: &str, test: impl Fn(&Status) -> bool) -> Result<Status> {
        wait::until(what, PATIENCE, || async {
            let status = self.agent.status().await.map_err(|error| error.to_string())?;
            if test(&status) { Ok(status) } else { Err(format!("{status:?}").chars().take(3000).collect()) }
        })
        .await
    }

    /// Waits until the cluster has so many lines of each writer. Releases the files of the stored lines meanwhile.
    pub(super) async fn wait_stored(&self, lines: &[u64]) -> Result<()> {
        // The patience is for each advance, because a full outbox of the long form takes longer.
        let mut lacking = u64::MAX;
        while lacking > 0 {
            let advance = wait::until("more lines are stored", PATIENCE, || async {
                tokio::time::sleep(COUNT_PAUSE).await;
                let counts = stored::counts(&self.client, self.some_node()).await.map_err(|e| e.to_string())?;
                let stored: Vec<u64> = self.pods.iter().map(|pod| counts.get(&pod.name).map_or(0, |n| *n)).collect();
                stored.iter().enumerate().for_each(|(writer, lines)| self.writers.release(writer, *lines));
                let now: u64 = lines.iter().zip(&stored).map(|(wanted, has)| wanted.saturating_sub(*has)).sum();
                if now < lacking { Ok(now) } else { Err(format!("{stored:?} of {lines:?}")) }
            });
            lacking = advance.await?;
        }
        Ok(())
    }

    /// Waits until the cluster has one line of a pod.
    pub(super) async fn wait_line_stored(&self, pod: &Pod, number: u64) -> Result<()> {
        wait::until("a line is stored", PATIENCE, || async {
            let mut entries =
                stored::read(&self.client, self.some_node(), &pod.name).await.map_err(|e| e.to_string())?;
            let verdict = Verdict::new(pod, number + 1, &entries.remove(&pod.name).unwrap_or_default());
            if verdict.missing.contains(&number) { Err(format!("{} lacks line {number}", pod.name)) } else { Ok(()) }
        })
        .await
    }

    /// Waits until each writer has written so many further lines, and the cluster has them.
    pub(super) async fn pass(&self, further_lines: u64) -> Result<()> {
        self.wait_stored(&self.writers.lines().iter().map(|lines| lines + further_lines).collect::<Vec<_>>()).await
    }

    /// Waits until all writers wait for a release, and the agent has read all that they wrote.
    pub(super) async fn wait_blocked_and_read(&self) -> Result<Status> {
        self.wait_blocked().await?;
        let is_read = |status: &Status, pod: &Pod, progress: Progress| {
            let end = Some(progress.file_bytes.to_string());
            status.sources_in(&pod.log_path).any(|source| source.position == end)
                && status.sources_in(pod.container_dir()).all(|source| source.behind_bytes.unwrap_or(0) == 0)
        };
        let are_read = |status: &Status| {
            self.pods.iter().zip(self.writers.progress()).all(|(pod, progress)| is_read(status, pod, progress))
        };
        self.wait_status("the agent reads all files to their ends", are_read).await
    }

    /// The patience is for each advance, because the writers of the long form need over 80 s to fill their files.
    async fn wait_blocked(&self) -> Result<()> {
        let mut last = self.writers.progress();
        while !last.iter().all(|progress| progress.is_blocked) {
            let advance = wait::until("the writers fill their files", PATIENCE, || async {
                let now = self.writers.progress();
                if now == last { Err(format!("{now:?}")) } else { Ok(now) }
            });
            last = advance.await?;
        }
        Ok(())
    }

    /// Starts all nodes again, and waits until they serve.
    pub(super) async fn restart_nodes(&mut self, nodes: &[usize]) -> Result<()> {
        nodes.iter().try_for_each(|node| self.cluster.restart(*node))?;
        for &node in nodes {
            self.cluster.wait_ready(node).await?;
        }
        Ok(())
    }

    /// Compares the lines of each pod with the stored ones. The nodes answer in turn.
    pub(super) async fn verdicts(&self) -> Result<Vec<Verdict>> {
        let mut verdicts = Vec::new();
        for (index, (pod, lines)) in self.pods.iter().zip(self.writers.lines()).enumerate() {
            let at = self.cluster.http(index % self.cluster.len());
            let entries = stored::read(&self.client, at, &pod.name).await?.remove(&pod.name).unwrap_or_default();
            verdicts.push(Verdict::new(pod, lines, &entries));
        }
        Ok(verdicts)
    }

    /// Stops the writers, and requires each of their lines once, no reported loss, and a ledger that agrees.
    pub(super) async fn judge(&mut self, report: &mut Report) -> Result<()> {
        self.writers.stop()?;
        // The verdicts come before a timeout, because they name the missing lines.
        let arrived = self.wait_stored(&self.writers.lines()).await;
        let emptied = self.wait_status("the outbox is empty", |status| status.waiting_bytes() == 0).await;
        self.verdicts().await?.iter().zip(&self.pods).try_for_each(|(verdict, pod)| verdict.require_sound(pod))?;
        let losses = arrived.and(emptied)?.losses;
        require(losses.is_empty(), "the agent reports no loss where there is none", losses)?;
        check_ledger(&self.cluster, self.writers.lines().iter().sum(), report).await
    }

    fn some_node(&self) -> SocketAddr {
        self.cluster.http((0..self.cluster.len()).find(|node| self.cluster.is_started(*node)).unwrap_or(0))
    }

    /// Ends the processes of a scenario that has passed.
    pub(super) fn end(mut self) -> Result<()> {
        self.writers.stop()?;
        self.agent.end()?;
        self.cluster.end()
    }
}

/// Lets the cluster count its lines from the disks. Its books must balance, and have exactly `lines`.
pub(super) async fn check_ledger(cluster: &Cluster, lines: u64, report: &mut Report) -> Result<()> {
    let names: Vec<&str> = (0..cluster.len()).map(|node| cluster.name(node)).collect();
    let counted = audit::count(&cluster.admin(0), &names).await?;
    let found = audit::findings(&counted, &[(Signal::Logs, Tally { acknowledged: lines, unknown: 0 })], false);
    if !found.is_empty() {
        return Err(Error::Promise { promise: "the ledger balances", evidence: found.join("; ") });
    }
    let row = counted.of(Signal::Logs);
    report.note("lines", format!("{lines} stored, {} repeated, {} shadowed", row.deduplicated, row.shadowed));
    Ok(())
}
