//! The running sources of one plan.
use std::path::Path;

use futures::future::join_all;
use tokio::task::{JoinSet, spawn_blocking};
use tracing::error;

use crate::config::{Finder, Job, Plan};
use crate::docker::{Containers, DockerJob};
use crate::error::Error;
use crate::files::{self, FileJob, Files};
use crate::journal::{self, Journal, JournalJob};
use crate::otlp::{Otlp, OtlpConfig};
use crate::outbox::Outbox;
use crate::push_api::{self, PushApi, PushJob};
use crate::scrape::Scrapes;
use crate::stage::{Pipeline, Registry};
use crate::status::StatusBoard;
use crate::syslog::{self, Syslog, SyslogJob};
use crate::targets::{Pods, Targets, default_pod_job};

const DOCKER_DIR: &str = "/var/lib/docker/containers";

#[derive(Default)]
pub(super) struct Sources {
    /// The discovery of each job, which all lanes share.
    targets: Vec<Option<Targets>>,
    files: Vec<Files>,
    journals: Vec<Journal>,
    containers: Vec<Containers>,
    syslogs: Vec<Syslog>,
    pushes: Vec<PushApi>,
    otlp: Option<Otlp>,
    scrapes: Option<Scrapes>,
}

impl Sources {
    /// Reads the certificates of the listeners, and starts nothing.
    ///
    /// A reload must find their errors while the former sources run, because those could not start again either.
    pub(super) async fn check(plan: &Plan) -> Result<(), Error> {
        for job in &plan.jobs {
            if let Some(config) = &job.syslog {
                syslog::acceptor(&config.tls_config).await.map_err(failed(job))?;
            }
            if let Some(config) = &job.push {
                push_api::acceptor(&config.server.tls).await.map_err(failed(job))?;
            }
        }
        Ok(())
    }

    /// Starts the sources of a plan. After an error, [`Self::stop`] ends those that have started.
    pub(super) async fn start(
        &mut self,
        plan: &Plan,
        outboxes: &[Outbox],
        pods: &Pods,
        board: &StatusBoard,
    ) -> Result<(), Error> {
        // Only the first lane counts for the metrics of stages, because the others read the same lines.
        let first = pipelines(plan, &Registry::new(board))?;
        // Ports come first. A start that fails at one has then read no line with stages that do not stay.
        self.listen(plan, &first, outboxes, pods, board).await?;
        if let Some(file) = &plan.options.scrape_config_file {
            let scrapes = Scrapes::start(file, &plan.host, outboxes.to_vec(), plan.budget.scrapes_bytes(), board);
            self.scrapes = Some(scrapes.map_err(Error::part("the scrapes"))?);
        }
        self.targets = plan.jobs.iter().map(|job| Some(targets(job.finder?, job, plan, board))).collect();
        let mut first = Some(first);
        for outbox in outboxes {
            let pipelines = first.take().map_or_else(|| pipelines(plan, &Registry::silent()), Ok)?;
            self.read_files(plan, &pipelines, outbox, board)?;
            self.read_journals_and_containers(plan, &pipelines, outbox, board)?;
        }
        Ok(())
    }

    /// Ends all sources at once. Each hands over what it holds.
    pub(super) async fn stop(&mut self) {
        let Self { targets, files, journals, containers, syslogs, pushes, otlp, scrapes } = std::mem::take(self);
        let mut listeners = JoinSet::new();
        containers.into_iter().for_each(|containers| drop(listeners.spawn(containers.stop())));
        syslogs.into_iter().for_each(|syslog| drop(listeners.spawn(syslog.stop())));
        pushes.into_iter().for_each(|push| drop(listeners.spawn(push.stop())));
        otlp.into_iter().for_each(|otlp| drop(listeners.spawn(otlp.stop())));
        scrapes.into_iter().for_each(|scrapes| drop(listeners.spawn(scrapes.stop())));
        let files = files.into_iter().map(|files| spawn_blocking(|| files.stop()));
        let journals = journals.into_iter().map(|journal| spawn_blocking(|| journal.stop()));
        let mut outcomes = join_all(files.chain(journals)).await;
        while let Some(outcome) = listeners.join_next().await {
            outcomes.push(outcome);
        }
        for error in outcomes.into_iter().filter_map(Result::err) {
            error!(%error, "a source did not stop in order");
        }
        // Discovery ends last, so no reader takes its end for the end of its targets.
        drop(targets);
    }

    async fn listen(
        &mut self,
        plan: &Plan,
        pipelines: &[Pipeline],
        outboxes: &[Outbox],
        pods: &Pods,
        board: &StatusBoard,
    ) -> Result<(), Error> {
        let otlp = OtlpConfig { grpc: plan.options.otlp_grpc, http: plan.options.otlp_http };
        let bytes = listener_bytes(plan);
        for (job, pipeline) in plan.jobs.iter().zip(pipelines) {
            let Job { name, relabel, .. } = job;
            if let Some(config) = job.syslog.clone() {
                let own =
                    SyslogJob { name: name.clone(), config, relabel: relabel.clone(), pipeline: pipeline.clone() };
                self.syslogs.push(Syslog::start(own, bytes, outboxes.to_vec(), board).await.map_err(failed(job))?);
            }
            if let Some(config) = job.push.clone() {
                let own = PushJob { name: name.clone(), config, relabel: relabel.clone(), pipeline: pipeline.clone() };
                self.pushes.push(PushApi::start(own, bytes, outboxes.to_vec(), board).await.map_err(failed(job))?);
            }
        }
        if otlp != OtlpConfig::default() {
            let started = Otlp::start(otlp, pods.clone(), bytes, outboxes.to_vec(), board).await;
            self.otlp = Some(started.map_err(Error::part("the listeners of OTLP"))?);
        }
        Ok(())
    }

    fn read_files(
        &mut self,
        plan: &Plan,
        pipelines: &[Pipeline],
        outbox: &Outbox,
        board: &StatusBoard,
    ) -> Result<(), Error> {
        let file_job = |((job, pipeline), targets): ((&Job, &Pipeline), &Option<Targets>)| {
            Some(FileJob {
                name: job.name.clone(),
                targets: targets.as_ref()?.subscribe(),
                pipeline: pipeline.clone(),
                encoding: job.encoding,
                decompression: job.decompression,
            })
        };
        let jobs: Vec<FileJob> = plan.jobs.iter().zip(pipelines).zip(&self.targets).filter_map(file_job).collect();
        if jobs.is_empty() {
            return Ok(());
        }
        let has_pods = |job: &Job| job.finder == Some(Finder::Pods) || !job.discovery.kubernetes_sd_configs.is_empty();
        let has_docker = |job: &Job| job.finder == Some(Finder::Docker);
        let settings = files::Settings {
            former_positions: plan.former_positions.clone(),
            memory_bytes: plan.budget.files_bytes(plan.clients.len()),
            // All lanes together keep to half of the descriptors.
            open_files: files::Settings::default().open_files / plan.clients.len().div_ceil(2),
            pods_dir: plan.jobs.iter().any(has_pods).then(|| plan.host.pods_dir.clone()),
            docker_dir: plan.jobs.iter().any(has_docker).then(|| docker_dir(plan).to_owned()),
        };
        self.files
            .push(Files::start(jobs, settings, outbox.clone(), board).map_err(Error::part("the reader of files"))?);
        Ok(())
    }

    fn read_journals_and_containers(
        &mut self,
        plan: &Plan,
        pipelines: &[Pipeline],
        outbox: &Outbox,
        board: &StatusBoard,
    ) -> Result<(), Error> {
        let settings = journal::Settings {
            dir: plan.options.journal_dir.clone(),
            former_positions: plan.former_positions.clone(),
        };
        for (job, pipeline) in plan.jobs.iter().zip(pipelines) {
            let Some(config) = job.journal.clone() else { continue };
            let own =
                JournalJob { name: job.name.clone(), config, relabel: job.relabel.clone(), pipeline: pipeline.clone() };
            self.journals.push(Journal::start(own, &settings, outbox.clone(), board).map_err(failed(job))?);
        }
        for (job, pipeline) in plan.jobs.iter().zip(pipelines).filter(|(job, _)| !job.docker.is_empty()) {
            let Job { name, docker, relabel, .. } = job.clone();
            let own = DockerJob { name, sources: docker, relabel, pipeline: pipeline.clone() };
            let jobs = plan.jobs.iter().filter(|job| !job.docker.is_empty()).count();
            let bytes = listener_bytes(plan) / jobs / plan.clients.len().max(1);
            let started = Containers::start(own, bytes, &plan.former_positions, outbox.clone(), board);
            self.containers.push(started.map_err(failed(job))?);
        }
        Ok(())
    }
}

/// Memory of each listener. All jobs that read Docker's API count as one.
fn listener_bytes(plan: &Plan) -> usize {
    let has_otlp = plan.options.otlp_grpc.or(plan.options.otlp_http).is_some();
    let has_docker = plan.jobs.iter().any(|job| !job.docker.is_empty());
    let listeners = plan.jobs.iter().flat_map(|job| [job.syslog.is_some(), job.push.is_some()]);
    plan.budget.listener_bytes(listeners.chain([has_otlp, has_docker]).filter(|is_there| *is_there).count())
}

fn pipelines(plan: &Plan, registry: &Registry) -> Result<Vec<Pipeline>, Error> {
    plan.jobs.iter().map(|job| Ok(plan.pipeline(job, registry)?)).collect()
}

fn targets(finder: Finder, job: &Job, plan: &Plan, board: &StatusBoard) -> Targets {
    match finder {
        Finder::Discovery => Targets::start(&job.name, &job.discovery, &job.relabel, &plan.host, board),
        Finder::Pods => default_pod_job(&plan.host, board),
        Finder::Docker => Targets::docker(docker_dir(plan), &plan.host, board),
    }
}

fn docker_dir(plan: &Plan) -> &Path {
    plan.options.docker_dir.as_deref().unwrap_or(Path::new(DOCKER_DIR))
}

fn failed<E: std::error::Error + Send + Sync + 'static>(job: &Job) -> impl FnOnce(E) -> Error {
    Error::part(format!("the job {:?}", job.name))
}
