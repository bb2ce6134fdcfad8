//! Tests of a whole agent: its pages, reloads and restarts.
use std::io::Write;
use std::path::PathBuf;

use bytes::Bytes;
use trine_collect::config::HttpClientConfig;
use trine_collect::http::{HttpClient, HttpLimits};

use super::*;
use crate::config::Options;
use crate::intake::testing::Certificates;
use crate::outbox::mock::{Mock, PATIENCE, Received};
use crate::status::Status;

/// A folder with the configuration, the state and one log file.
struct Site(tempfile::TempDir);

/// An agent that runs as the command runs it.
struct Running {
    address: SocketAddr,
    stop: oneshot::Sender<()>,
    task: tokio::task::JoinHandle<Result<(), Error>>,
}

impl Site {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes a file whose job gives its lines the label `version`. `rest` follows the job.
    fn configure(&self, receivers: &[&Mock], version: u32, rest: &str) {
        let clients: Vec<String> = receivers.iter().map(|receiver| format!("{{url: '{}'}}", receiver.url())).collect();
        let text = format!(
            "server: {{enable_runtime_reload: true, http_path_prefix: /agent}}\nclients: [{}]\nscrape_configs:\n\
             - job_name: app\n  static_configs: [{{labels: {{version: {version}, __path__: '{}'}}}}]\n{rest}",
            clients.join(", "),
            self.path("app.log").display(),
        );
        std::fs::write(self.path("config.yml"), text).unwrap();
    }

    fn log(&self, line: &str) {
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(self.path("app.log")).unwrap();
        file.write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    fn options(&self) -> Options {
        Options {
            config_file: Some(self.path("config.yml")),
            state_dir: Some(self.path("state")),
            listen: Some("127.0.0.1:0".parse().unwrap()),
            ..Options::default()
        }
    }
}

impl Running {
    async fn start(options: &Options) -> Self {
        Self::run(Agent::start(Plan::load(options).unwrap()).await.unwrap())
    }

    fn run(agent: Agent) -> Self {
        let (stop, stopped) = oneshot::channel();
        Self { address: agent.address().unwrap(), stop, task: tokio::spawn(agent.run(async { drop(stopped.await) })) }
    }

    async fn ask(&self, method: &str, path: &str) -> (u16, String) {
        let request = http::Request::builder().method(method).uri(format!("http://{}{path}", self.address));
        let client = HttpClient::new(&HttpClientConfig::default()).unwrap();
        let limits = HttpLimits { timeout: PATIENCE, answer_bytes_max: 1 << 20 };
        let answer = client.send(request.body(Bytes::new()).unwrap(), limits).await.unwrap();
        (answer.status().as_u16(), String::from_utf8_lossy(answer.body()).into_owned())
    }

    async fn problems(&self) -> String {
        serde_json::from_str::<Status>(&self.ask("GET", "/status").await.1).unwrap().problems.join("\n")
    }

    async fn stop(self) {
        drop(self.stop);
        self.task.await.unwrap().unwrap();
    }
}

/// Each line behind the version of the file that read it.
fn versions(lines: Vec<Received>) -> Vec<String> {
    lines.iter().map(|line| format!("{} {}", line.labels["version"], String::from_utf8_lossy(&line.text))).collect()
}

#[tokio::test]
async fn a_reload_changes_the_jobs_and_a_bad_file_changes_nothing() {
    let (site, receiver) = (Site::new(), Mock::start());
    site.configure(&[&receiver], 1, "");
    site.log("one");
    let agent = Running::start(&site.options()).await;
    receiver.until_lines(1).await;

    site.configure(&[&receiver], 2, "  pipeline_stages: [{regex: {}}]\n");
    let (status, text) = agent.ask("POST", "/agent/reload").await;
    assert!(status == 500 && text.contains("line 6"), "{status} {text}");
    assert!(agent.problems().await.contains("line 6"));
    assert!(agent.ask("GET", "/metrics").await.1.contains("\ntrine_agent_reload_failed 1\n"));
    site.log("two");
    receiver.until_lines(2).await;

    // This file is valid, and fails only after the former sources have stopped.
    site.configure(&[&receiver], 3, &format!("  syslog: {{listen_address: '{}'}}\n", agent.address));
    let (status, text) = agent.ask("POST", "/reload").await;
    assert!(status == 500 && text.contains(&agent.address.to_string()), "{status} {text}");
    site.log("three");
    receiver.until_lines(3).await;

    site.configure(&[&receiver], 4, "");
    assert_eq!(agent.ask("GET", "/reload").await.0, 200);
    assert!(!agent.problems().await.contains("reload"));
    site.log("four");
    receiver.until_lines(4).await;
    agent.stop().await;
    assert_eq!(versions(receiver.lines()), ["1 one", "1 two", "1 three", "4 four"]);
}

#[tokio::test]
async fn a_client_that_is_away_holds_up_no_other_and_its_successor_gets_its_lines() {
    let (site, steady, away, successor) = (Site::new(), Mock::start(), Mock::start(), Mock::start());
    away.answer(503);
    site.configure(&[&steady, &away], 1, "");
    site.log("one");
    let agent = Running::start(&site.options()).await;
    steady.until_lines(1).await;
    away.until(|requests| !requests.is_empty()).await;
    assert_eq!(agent.ask("GET", "/ready").await.0, 200);

    site.configure(&[&successor, &steady], 2, "");
    assert_eq!(agent.ask("POST", "/reload").await.0, 200);
    successor.until_lines(1).await;
    agent.stop().await;

    site.log("two");
    let agent = Running::start(&site.options()).await;
    for receiver in [&steady, &successor] {
        receiver.until_lines(2).await;
    }
    agent.stop().await;
    for receiver in [&steady, &successor] {
        assert_eq!(versions(receiver.lines()), ["1 one", "2 two"]);
    }
}

#[tokio::test]
async fn without_a_file_the_agent_reads_dockers_containers_and_takes_no_reload_by_http() {
    let (site, receiver) = (Site::new(), Mock::start());
    let id = "ab".repeat(32);
    let container = site.path("docker").join(&id);
    std::fs::create_dir_all(&container).unwrap();
    std::fs::write(container.join("config.v2.json"), r#"{"Name": "/web", "Config": {}}"#).unwrap();
    let line = "{\"log\":\"hello\\n\",\"stream\":\"stdout\",\"time\":\"1970-01-01T00:00:01Z\"}\n";
    std::fs::write(container.join(format!("{id}-json.log")), line).unwrap();
    let options = Options {
        url: vec![receiver.url()],
        tenant: Some("team".into()),
        config_file: None,
        docker_dir: Some(site.path("docker")),
        journal_dir: Some(site.path("journal")),
        ..site.options()
    };
    // The test itself may run in a pod.
    let agent = Agent::start(Plan::load_with(&options, &|_| None).unwrap()).await.unwrap();
    let line = receiver.until_lines(1).await.remove(0);
    assert_eq!((&line.text[..], line.time_ns, line.tenant.as_deref()), (&b"hello\n"[..], 1_000_000_000, Some("team")));
    assert_eq!(line.labels["container"], "web");
    assert!(agent.board().status().sources.iter().any(|source| source.kind == "journal"));

    let agent = Running::run(agent);
    for (method, path, status) in
        [("POST", "/reload", 403), ("PUT", "/reload", 405), ("PUT", "/ready", 405), ("GET", "/", 404)]
    {
        assert_eq!(agent.ask(method, path).await.0, status, "{method} {path}");
    }
    agent.stop().await;
}

#[tokio::test]
async fn a_reload_during_the_renewal_of_a_certificate_leaves_the_agent_running() {
    let (site, receiver) = (Site::new(), Mock::start());
    let Certificates { certificate, key, .. } = Certificates::write(site.0.path());
    let tls = format!("{{cert_file: {certificate:?}, key_file: {key:?}}}");
    site.configure(&[&receiver], 1, &format!("  syslog: {{listen_address: '127.0.0.1:0', tls_config: {tls}}}\n"));
    let agent = Running::start(&site.options()).await;
    std::fs::write(key, "").unwrap();
    let (status, text) = agent.ask("POST", "/reload").await;
    assert!(status == 500 && text.contains("the key"), "{status} {text}");
    site.log("one");
    receiver.until_lines(1).await;
    agent.stop().await;
}

#[tokio::test]
async fn a_start_that_fails_leaves_nothing_behind() {
    let (site, receiver) = (Site::new(), Mock::start());
    site.configure(&[&receiver], 1, "");
    site.log("one");
    let taken = receiver.url().replace("http://", "");
    let busy_server = Options { listen: taken.parse().ok(), ..site.options() };
    let busy_source = Options { otlp_http: taken.parse().ok(), ..site.options() };
    for options in [busy_server, busy_source] {
        let error = Agent::start(Plan::load_with(&options, &|_| None).unwrap()).await.unwrap_err();
        assert!(error_chain(&error).contains(&taken), "{error:?}");
    }
    let agent = Running::start(&site.options()).await;
    assert_eq!(versions(receiver.until_lines(1).await), ["1 one"]);
    agent.stop().await;
}

#[test]
fn the_manual_lists_every_metric() {
    use crate::{files, intake, outbox, scrape, stage, targets};
    let lists =
        [METRICS, outbox::METRICS, files::METRICS, targets::METRICS, intake::METRICS, stage::METRICS, scrape::METRICS];
    let mut rows: Vec<String> = Vec::new();
    for metric in lists.concat() {
        let kind = server::exposition::kind_name(metric.kind);
        assert!(
            !rows.iter().any(|row| row.contains(&format!("`{}`", metric.name))),
            "{} is defined twice",
            metric.name
        );
        rows.push(format!("| `{}` | {kind} | {} |\n", metric.name, metric.help));
    }
    let table = format!("| metric | kind | meaning |\n|---|---|---|\n{}", rows.concat());
    let page = include_str!("../../../docs/agent/README.md");
    assert!(page.ends_with(&table), "docs/agent/README.md must end with this table:\n{table}");
}
