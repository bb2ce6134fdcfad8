//! `--dry-run` with the jobs' own sources: the whole agent runs, and its only client is a printer in this process.
use std::borrow::Cow;
use std::convert::Infallible;
use std::net::Ipv4Addr;

use http::{Request, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tracing::debug;
use trine_api::ApiError;
use trine_api::loki::relay::{Entries, read_push};
use trine_api::request::relay::{self, Memory};

use super::lines::shown;
use super::scratch::Scratch;
use crate::config::{Client, Plan};
use crate::error::Error;
use crate::line::{Labels, Line};
use crate::outbox::ClientConfig;
use crate::run::Agent;

/// Memory of the requests that wait to be printed.
const MEMORY_BYTES: usize = 32 << 20;

/// Prints the lines of all files from their beginning, and those of the other sources, until `stop` ends.
pub(super) async fn run(
    mut plan: Plan,
    mut print: impl FnMut(&str) -> Result<(), Error>,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    let failed = || Error::io("open a port for the dry run");
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(failed())?;
    let mut config = ClientConfig::new(format!("http://{}", listener.local_addr().map_err(failed())?));
    if let Some(first) = plan.clients.first() {
        config.external_labels.clone_from(&first.config.external_labels);
        config.tenant_id.clone_from(&first.config.tenant_id);
    }
    // A reader who pauses the output must not cause a repeat.
    config.timeout = std::time::Duration::from_secs(86_400);
    plan.clients = vec![Client { folder: "dry-run".to_owned(), config }];
    let _scratch = Scratch::isolate(&mut plan)?;
    let (texts, mut to_print) = mpsc::channel(1);
    let mut printer = JoinSet::new();
    printer.spawn(receive(listener, texts));
    let agent = Agent::start(plan).await?;
    let printed = async {
        while let Some(text) = to_print.recv().await {
            print(&text)?;
        }
        Ok(())
    };
    let result = tokio::select! {
        result = printed => result,
        () = stop => Ok(()),
    };
    // The printer acknowledges the rest without printing it, so the stop does not wait.
    drop(to_print);
    agent.stop().await;
    result
}

async fn receive(listener: TcpListener, texts: mpsc::Sender<String>) {
    let memory = Memory::new(MEMORY_BYTES, 1);
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let (memory, texts) = (memory.clone(), texts.clone());
        connections.spawn(async move {
            let service = service_fn(|request| async {
                let answer = answer(request, &memory, &texts).await;
                Ok::<_, Infallible>(
                    answer.unwrap_or_else(|error| relay::text(StatusCode::SERVICE_UNAVAILABLE, error.to_string())),
                )
            });
            if let Err(error) = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await {
                debug!(%error, "a connection to the printer has failed");
            }
        });
        while connections.try_join_next().is_some() {}
    }
}

async fn answer(
    request: Request<Incoming>,
    memory: &Memory,
    texts: &mpsc::Sender<String>,
) -> Result<relay::Response, ApiError> {
    let mut received = memory.read(request).await?;
    let mut page = Page { tenant: received.tenant()?, labels: Labels::new(), text: String::new() };
    let relayed = read_push(&mut received, &mut page)?;
    drop(texts.send(page.text).await);
    Ok(relayed.answer)
}

/// The lines of one request.
struct Page {
    tenant: Option<String>,
    labels: Labels,
    text: String,
}

impl Entries for Page {
    fn stream(&mut self, labels: Vec<(String, String)>) {
        self.labels = labels.into_iter().collect();
    }

    fn entry(&mut self, time_ns: i64, line: &str, metadata: &[(Cow<'_, str>, Cow<'_, str>)]) {
        let metadata: Vec<(&str, &str)> = metadata.iter().map(|(name, value)| (&**name, &**value)).collect();
        let line =
            Line { labels: &[], tenant: self.tenant.as_deref(), time_ns, text: line.as_bytes(), metadata: &metadata };
        self.text += &shown(line, &self.labels);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Options;
    use crate::outbox::mock::{Mock, PATIENCE};

    #[tokio::test]
    async fn a_dry_run_prints_the_lines_of_files_and_neither_sends_nor_keeps_anything() {
        let (dir, receiver) = (tempfile::tempdir().unwrap(), Mock::start());
        let (file, log, state) = (dir.path().join("config.yml"), dir.path().join("a.log"), dir.path().join("state"));
        std::fs::write(&log, "one\n").unwrap();
        let job = format!("{{job_name: a, static_configs: [{{labels: {{__path__: '{}'}}}}]}}", log.display());
        std::fs::write(&file, format!("scrape_configs: [{job}]")).unwrap();
        let options = Options {
            url: vec![receiver.url()],
            tenant: Some("team".into()),
            config_file: Some(file),
            state_dir: Some(state.clone()),
            ..Options::default()
        };
        let mut printed = String::new();
        let print_once = |text: &str| {
            printed += text;
            Err(Error::ReaderGone)
        };
        let result = run(Plan::load(&options).unwrap(), print_once, tokio::time::sleep(PATIENCE)).await;
        assert!(matches!(result, Err(Error::ReaderGone)), "{result:?}");
        assert!(printed.ends_with(&format!("\t{{filename={log:?}}}\tone\ttenant team\n")), "{printed}");
        assert!(receiver.requests().is_empty() && !state.exists());
    }

    #[tokio::test]
    async fn a_check_asks_no_daemon_and_a_dry_run_prints_the_lines_of_containers() {
        let (dir, docker) = (tempfile::tempdir().unwrap(), trine_test_kit::DockerMock::start());
        docker.run("web", serde_json::json!({}));
        docker.write("web", trine_test_kit::DockerMock::STDOUT, crate::line::now_ns(), "one\n");
        let rule = "{source_labels: [__meta_docker_container_name], target_label: name}";
        let job =
            format!("{{job_name: a, docker_sd_configs: [{{host: '{}'}}], relabel_configs: [{rule}]}}", docker.host);
        std::fs::write(dir.path().join("config.yml"), format!("scrape_configs: [{job}]")).unwrap();
        let plan =
            Plan::load(&Options { config_file: Some(dir.path().join("config.yml")), ..Options::default() }).unwrap();
        assert!(plan.all_notices().unwrap().is_empty() && docker.server.requests().is_empty());
        let mut printed = String::new();
        let print_once = |text: &str| {
            printed += text;
            Err(Error::ReaderGone)
        };
        assert!(matches!(run(plan, print_once, tokio::time::sleep(PATIENCE)).await, Err(Error::ReaderGone)));
        assert!(printed.ends_with("\t{name=\"/web\"}\tone\n"), "{printed}");
    }
}
