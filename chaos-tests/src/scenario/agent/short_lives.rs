//! Pods that live for a moment keep all their lines and labels, and their deleted files do not stay open.
use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures::future::join_all;
use rand::RngExt;
use rand::rngs::StdRng;

use super::api::Api;
use super::pod::{Format, Pod};
use super::process::Agent;
use super::stage::check_ledger;
use super::stored::{self, Verdict};
use super::{PATIENCE, one_node};
use crate::client::Client;
use crate::cluster::Cluster;
use crate::error::{Error, Result, io};
use crate::report::Report;
use crate::scenario::check::require;
use crate::settings::Settings;
use crate::wait;

const PODS: usize = 1000;
const LINES: u64 = 3;
const LIFE: Duration = Duration::from_millis(200);
/// Pods that begin together.
const WAVE_PODS: usize = 10;
const WAVE_PAUSE: Duration = Duration::from_millis(50);

/// Lets 1,000 pods live for 200 ms each, under an agent without a configuration file.
///
/// Kubernetes deletes each pod on time, and a long form that judges time removes its folder at the same moment.
/// Otherwise a folder stays until the agent has had the CPU time to open its file.
pub async fn agent_short_lives(settings: Settings) -> Result<Report> {
    let mut report = Report::new("agent_short_lives", settings);
    let cluster = Cluster::start(one_node()).await?;
    let api = Api::start().await;
    let mut agent = Agent::new(&cluster)?;
    agent.add_arguments(&["--kubeconfig", &api.kubeconfig.to_string_lossy()]);
    agent.start().await?;
    api.server.watches_are(1).await;

    let mut pods = Vec::new();
    for index in 0..PODS {
        pods.push(api.create(&agent.pods_dir(), index, Format::Cri, 40).await);
    }
    let opened = if settings.is_long() && settings.judges_time { None } else { Some(BTreeSet::new()) };
    let mut node = Kubelet { api: &api, agent: &agent, rng: settings.rng(), opened, late_count: 0 };
    node.run(&pods).await?;
    report.note("folders that waited for the agent", format!("{} of {PODS}", node.late_count));

    check_lines(&cluster, &pods).await?;
    wait::until("the agent closes the deleted files", PATIENCE, || async {
        let open = agent.open_logs().map_err(|error| error.to_string())?;
        open.first().map_or(Ok(()), |path| Err(format!("{} files, such as {}", open.len(), path.display())))
    })
    .await?;
    let losses = agent.status().await?.losses;
    require(losses.is_empty(), "the agent reports no loss where there is none", losses)?;
    check_ledger(&cluster, PODS as u64 * LINES, &mut report).await?;
    agent.end()?;
    cluster.end()?;
    Ok(report)
}

/// The part of Kubernetes that starts and removes pods.
struct Kubelet<'a> {
    api: &'a Api,
    agent: &'a Agent,
    rng: StdRng,
    /// Files that the agent was seen to hold open. `None` if folders do not wait for that.
    opened: Option<BTreeSet<PathBuf>>,
    /// Pods whose folders stayed longer than they did.
    late_count: usize,
}

impl Kubelet<'_> {
    async fn run(&mut self, pods: &[Pod]) -> Result<()> {
        let mut waves = pods.chunks(WAVE_PODS);
        let mut living: VecDeque<(Instant, &[Pod])> = VecDeque::new();
        loop {
            if let Some(wave) = waves.next() {
                living.push_back((Instant::now(), wave));
                self.begin(wave).await?;
            } else if living.is_empty() {
                return Ok(());
            } else {
                tokio::time::sleep(WAVE_PAUSE).await;
            }
            if let Some(opened) = &mut self.opened {
                opened.extend(self.agent.open_logs()?);
            }
            while let Some((_, wave)) = living.pop_front_if(|(begun, _)| begun.elapsed() >= LIFE) {
                self.end(wave).await?;
            }
        }
    }

    /// Writes the lines of new pods. The seed decides whether the API reports a pod before or after that.
    async fn begin(&mut self, wave: &[Pod]) -> Result<()> {
        let (early, late): (Vec<&Pod>, Vec<&Pod>) = wave.iter().partition(|_| self.rng.random_bool(0.5));
        join_all(early.iter().map(|pod| self.api.schedule(pod))).await;
        for pod in wave {
            let lines: String = (0..LINES).map(|number| pod.written(number)).collect();
            let written =
                std::fs::create_dir_all(pod.container_dir()).and_then(|()| std::fs::write(&pod.log_path, lines));
            written.map_err(io(format!("write {}", pod.log_path.display())))?;
        }
        tokio::time::sleep(WAVE_PAUSE).await;
        join_all(late.iter().map(|pod| self.api.schedule(pod))).await;
        join_all(wave.iter().map(|pod| self.api.run(pod))).await;
        Ok(())
    }

    async fn end(&mut self, wave: &[Pod]) -> Result<()> {
        join_all(wave.iter().map(|pod| self.api.delete(pod))).await;
        self.wait_opened(wave).await?;
        let remove =
            |pod: &Pod| std::fs::remove_dir_all(pod.dir()).map_err(io(format!("remove {}", pod.dir().display())));
        wave.iter().try_for_each(remove)
    }

    async fn wait_opened(&mut self, wave: &[Pod]) -> Result<()> {
        let Some(opened) = &mut self.opened else { return Ok(()) };
        self.late_count += wave.iter().filter(|pod| !opened.contains(&pod.log_path)).count();
        wait::until("the agent opens the files of new pods", PATIENCE, || {
            opened.extend(self.agent.open_logs().unwrap_or_default());
            let closed = wave.iter().find(|pod| !opened.contains(&pod.log_path));
            std::future::ready(closed.map_or(Ok(()), |pod| Err(format!("{} is not open", pod.name))))
        })
        .await
    }
}

/// Waits for the lines of all pods, and compares their texts, times and labels.
async fn check_lines(cluster: &Cluster, pods: &[Pod]) -> Result<()> {
    let client = Client::new();
    let read = || stored::read(&client, cluster.http(0), ".+");
    let arrived = wait::until("the lines of all pods are stored", PATIENCE, || async {
        let count: usize = read().await.map_err(|error: Error| error.to_string())?.values().map(Vec::len).sum();
        if count as u64 >= pods.len() as u64 * LINES { Ok(()) } else { Err(format!("{count} lines")) }
    });
    // The verdicts come before a timeout, because they name the missing lines.
    let arrived = arrived.await;
    let mut entries = read().await?;
    for pod in pods {
        Verdict::new(pod, LINES, &entries.remove(&pod.name).unwrap_or_default()).require_sound(pod)?;
    }
    arrived
}
