//! Whole agents that read a mock of Docker's API.
use serde_json::{Value, json};
use tokio::sync::oneshot;
use trine_test_kit::DockerMock;

use super::{Containers, DockerJob};
use crate::config::{Options, Plan};
use crate::intake::testing::{Lane, pipeline, rules};
use crate::line::now_ns;
use crate::outbox::mock::{Mock, Received};
use crate::run::Agent;
use crate::server::Reloaded;
use crate::status::SourceState;
use crate::targets::tests::{eventually, labels};

const OUT: u8 = DockerMock::STDOUT;
const ERR: u8 = DockerMock::STDERR;
const SECOND_NS: i64 = 1_000_000_000;
const TIME_NS: i64 = 1_700_000_000 * SECOND_NS;

/// A daemon, a receiver, and the folder of an agent.
struct Site {
    docker: DockerMock,
    receiver: Mock,
    dir: tempfile::TempDir,
}

impl Site {
    fn new() -> Self {
        let site = Self { docker: DockerMock::start(), receiver: Mock::start(), dir: tempfile::tempdir().unwrap() };
        site.configure(&[json!([])], &[], json!([]));
        site
    }

    /// Writes a job with one source for each list of filters. `rules` follow those for `container` and `stream`.
    fn configure(&self, filters: &[Value], rules: &[Value], stages: Value) {
        let source = |filters: &Value| json!({"host": self.docker.host, "refresh_interval": "1s", "filters": filters});
        let own = [
            json!({"source_labels": ["__meta_docker_container_name"], "regex": "/(.*)", "target_label": "container"}),
            json!({"source_labels": ["__meta_docker_container_log_stream"], "target_label": "stream"}),
        ];
        let job = json!({
            "job_name": "docker",
            "docker_sd_configs": filters.iter().map(source).collect::<Value>(),
            "relabel_configs": own.iter().chain(rules).collect::<Vec<_>>(),
            "pipeline_stages": stages,
        });
        let file = json!({
            "server": {"disable": true},
            "positions": {"filename": self.dir.path().join("positions.yaml")},
            "clients": [{"url": self.receiver.url()}],
            "scrape_configs": [job],
        });
        std::fs::write(self.dir.path().join("config.yml"), file.to_string()).unwrap();
    }

    async fn start(&self) -> Agent {
        let options = Options { config_file: Some(self.dir.path().join("config.yml")), ..Options::default() };
        Agent::start(Plan::load_with(&options, &|_| None).unwrap()).await.unwrap()
    }

    /// Texts of one container, in their order of arrival.
    fn texts(&self, container: &str) -> Vec<String> {
        let own = self.receiver.lines().into_iter().filter(|line| line.labels["container"] == container);
        own.map(|line| String::from_utf8(line.text).unwrap()).collect()
    }

    fn log_requests(&self, container: &str) -> usize {
        let path = format!("{}/logs", DockerMock::id(container));
        self.docker.server.requests().iter().filter(|request| request.path.ends_with(&path)).count()
    }
}

async fn source(agent: &Agent, what: &str, holds: impl Fn(&SourceState) -> bool) -> SourceState {
    eventually(what, || agent.board().status().sources.into_iter().find(&holds)).await
}

fn has_error(source: &SourceState, words: &str) -> bool {
    source.last_error.as_ref().is_some_and(|error| error.contains(words))
}

async fn until_forgotten(agent: &Agent, container: &str) {
    let key = format!("docker/docker/{}", DockerMock::id(container));
    eventually("the end of a checkpoint", || agent.outboxes()[0].checkpoints(&key).is_empty().then_some(())).await;
}

#[tokio::test]
async fn lines_have_the_labels_of_the_rules_and_pass_the_stages() {
    let site = Site::new();
    let by_label = json!([{"name": "label", "values": ["logs.team"]}]);
    let rules = [
        json!({"source_labels": ["__meta_docker_container_label_logs_team"], "target_label": "__tenant_id__"}),
        json!({"source_labels": ["__meta_docker_network_name"], "target_label": "network"}),
        json!({"source_labels": ["container", "stream"], "regex": "dropped;.*|web;stderr", "action": "drop"}),
    ];
    let stages = json!([{"docker": {}}, {"json": {"expressions": {"level": "level"}}}, {"labels": {"level": null}}]);
    site.configure(&[by_label, json!([{"name": "name", "values": ["web", "shell"]}])], &rules, stages);
    let team = json!({"Labels": {"logs.team": "shop"}});
    let shell = json!({"Config": {"Tty": true}, "NetworkSettings": null});
    let long = "€".repeat(20_000);
    for (name, fields) in [("web", team.clone()), ("dropped", team), ("other", json!({})), ("shell", shell)] {
        site.docker.run(name, fields);
        site.docker.write(name, ERR, TIME_NS, "error\r\n");
        site.docker.write(name, OUT, TIME_NS + 1, &format!("{{\"level\":\"info\"}}\n{long}\n"));
    }
    let agent = site.start().await;
    let lines = site.receiver.until_lines(5).await;
    let web = source(&agent, "the position", |source| source.name == "web" && source.position.is_some()).await;
    assert_eq!((web.kind.as_str(), web.position.as_deref()), ("docker", Some("2023-11-14T22:13:20.000Z")));
    agent.stop().await;

    let expected = Received {
        labels: labels(&[("container", "web"), ("level", "info"), ("network", "bridge"), ("stream", "stdout")]),
        tenant: Some("shop".to_owned()),
        time_ns: TIME_NS + 1,
        text: br#"{"level":"info"}"#.to_vec(),
        metadata: Vec::new(),
    };
    assert!(lines.contains(&expected), "{:?}", lines.iter().map(|line| &line.labels).collect::<Vec<_>>());
    for (name, count) in [("web", 2), ("shell", 3)] {
        let texts = site.texts(name);
        assert!(texts.len() == count && texts.contains(&long), "{name} has {} lines", texts.len());
    }
    assert!(site.texts("shell").contains(&"error".to_owned()));
    assert_eq!(["web", "dropped", "other"].map(|name| site.log_requests(name)), [1, 0, 0]);
}

#[tokio::test]
async fn restarts_of_the_agent_the_container_and_the_daemon_give_each_line_once() {
    for has_tty in [false, true] {
        let site = Site::new();
        let Site { docker, receiver, .. } = &site;
        let fields = json!({"Config": {"Tty": has_tty}});
        let piece = "x".repeat(16 << 10);
        docker.run("a", fields.clone());
        let time_ns = now_ns();
        docker.write("a", OUT, time_ns, &format!("same\nsame\n{piece}"));
        let agent = site.start().await;
        receiver.until_lines(2).await;
        agent.stop().await;

        docker.write("a", OUT, time_ns, "!\nsame\n");
        let agent = site.start().await;
        receiver.until_lines(4).await;
        docker.write("a", OUT, now_ns(), "bye");
        docker.stop("a");
        receiver.until_lines(5).await;
        docker.run("a", fields);
        docker.write("a", OUT, now_ns(), "again\n");
        receiver.until_lines(6).await;

        docker.fail(Some(500));
        source(&agent, "the daemon's error", |source| source.name == docker.host && has_error(source, "500")).await;
        source(&agent, "the container's error", |source| source.name == "a" && source.last_error.is_some()).await;
        docker.write("a", OUT, now_ns(), "meanwhile\n");
        docker.fail(None);
        receiver.until_lines(7).await;
        let is_well = || agent.board().status().sources.iter().all(|source| source.last_error.is_none());
        eventually("the end of the errors", || is_well().then_some(())).await;
        agent.stop().await;

        docker.write("a", OUT, now_ns(), "last\n");
        docker.stop("a");
        let agent = site.start().await;
        receiver.until_lines(8).await;
        assert_eq!(agent.board().status().losses, []);
        agent.stop().await;
        let long = format!("{piece}!");
        assert_eq!(site.texts("a"), ["same", "same", &long, "same", "bye", "again", "meanwhile", "last"]);
        let mut times: Vec<i64> = receiver.lines().iter().filter(|l| l.text == b"same").map(|l| l.time_ns).collect();
        times.dedup();
        assert_eq!(times.len(), 3, "a receiver would drop an equal line with an equal time");
    }
}

#[tokio::test]
async fn short_lives_are_read_and_earlier_ones_are_not() {
    let site = Site::new();
    let live = |name: &str, text: &str| {
        site.docker.run(name, json!({}));
        site.docker.write(name, ERR, now_ns(), text);
        site.docker.stop(name);
    };
    live("old", "old\n");
    site.start().await.stop().await;
    live("job", "one\n");
    let agent = site.start().await;
    site.receiver.until_lines(1).await;
    live("job", "two\n");
    site.receiver.until_lines(2).await;

    site.docker.run("removed", json!({}));
    site.docker.write("removed", OUT, now_ns(), "first\n");
    site.receiver.until_lines(3).await;
    site.docker.write("removed", OUT, now_ns(), "no end");
    site.docker.remove("removed");
    until_forgotten(&agent, "removed").await;
    let status = agent.board().status();
    assert!(status.losses.is_empty() && status.sources.iter().all(|source| source.name != "removed"), "{status:?}");
    agent.stop().await;
    assert_eq!(site.receiver.texts(), ["one", "two", "first", "no end"]);
    assert_eq!(site.log_requests("old"), 0);
}

#[tokio::test]
async fn a_rotation_and_a_removal_during_a_pause_are_losses_that_outlast_a_restart() {
    let site = Site::new();
    site.configure(&[json!([])], &[], json!([{"multiline": {"firstline": "^\\S", "max_wait_time": "1h"}}]));
    for name in ["removed", "rotated"] {
        site.docker.run(name, json!({}));
        site.docker.write(name, OUT, TIME_NS, "one\ntwo\n");
    }
    let agent = site.start().await;
    site.receiver.until_lines(2).await;
    agent.stop().await;

    site.docker.remove("removed");
    site.docker.write("rotated", OUT, TIME_NS + 1, "lost\n");
    site.docker.rotate("rotated");
    site.docker.write("rotated", OUT, TIME_NS + 2, "three\n");
    let agent = site.start().await;
    site.receiver.until_lines(4).await;
    until_forgotten(&agent, "removed").await;
    agent.stop().await;
    // The blocks that the stages held at the stop are not lost.
    assert_eq!([site.texts("removed"), site.texts("rotated")], [["one", "two"]; 2]);

    let agent = site.start().await;
    let mut losses = agent.board().status().losses;
    agent.stop().await;
    losses.sort_by_key(|loss| loss.source.clone());
    let shown: Vec<_> = losses.iter().map(|loss| (loss.source.as_str(), loss.reason.as_str())).collect();
    assert_eq!(shown, [("removed", "vanished_unread"), ("rotated", "vanished_unread")]);
    assert!(losses[1].detail.as_ref().unwrap().contains("after 2023-11-14T22:13:20.000Z"), "{losses:?}");
}

#[tokio::test]
async fn a_driver_that_cannot_be_read_is_named_and_a_block_ends_by_its_timeout() {
    let site = Site::new();
    site.configure(&[json!([])], &[], json!([{"multiline": {"firstline": "^\\S", "max_wait_time": "100ms"}}]));
    site.docker.run("mute", json!({"HostConfig": {"LogConfig": {"Type": "none"}}}));
    let agent = site.start().await;
    source(&agent, "the error", |source| source.name == "mute" && has_error(source, "driver \"none\"")).await;
    site.docker.run("a", json!({}));
    site.docker.write("a", OUT, TIME_NS, "panic\n  at main\n");
    site.receiver.until_lines(1).await;
    agent.stop().await;
    assert_eq!((site.texts("a"), site.log_requests("mute")), (vec!["panic\n  at main".to_owned()], 1));
}

#[tokio::test]
async fn a_job_goes_on_at_promtails_second_and_keeps_its_position_while_a_reload_hides_the_container() {
    let site = Site::new();
    let positions = format!("positions:\n  cursor-{}: \"{}\"\n", DockerMock::id("a"), TIME_NS / SECOND_NS);
    std::fs::write(site.dir.path().join("positions.yaml"), positions).unwrap();
    site.docker.run("a", json!({}));
    site.docker.write("a", OUT, TIME_NS - 1, "sent by Promtail\n");
    site.docker.write("a", OUT, TIME_NS, "one\n");
    let agent = site.start().await;
    let reloads = agent.reloads();
    let (stop, stopped) = oneshot::channel::<()>();
    let task = tokio::spawn(agent.run(async { drop(stopped.await) }));
    site.receiver.until_lines(1).await;

    site.docker.run("b", json!({}));
    for (name, count) in [("/b", 2), ("/a", 3)] {
        site.configure(&[json!([{"name": "name", "values": [name]}])], &[], json!([]));
        let (answer, answered) = oneshot::channel();
        reloads.send(answer).await.unwrap();
        assert!(matches!(answered.await.unwrap(), Reloaded::Done));
        site.docker.write(&name[1..], OUT, TIME_NS + 1, "two\n");
        site.receiver.until_lines(count).await;
    }
    drop(stop);
    task.await.unwrap().unwrap();
    assert_eq!(site.texts("a"), ["one", "two"]);
}

#[tokio::test]
async fn equal_lines_of_several_containers_in_one_stream_stay_apart_across_a_restart() {
    let site = Site::new();
    let stages = json!([{"regex": {"expression": "^(?P<t>[0-9]+)"}}, {"timestamp": {"source": "t", "format": "Unix"}}]);
    site.configure(&[json!([])], &[json!({"regex": "container", "action": "labeldrop"})], stages);
    for (names, count) in [(["a", "b"], 2), (["c", "d"], 4)] {
        for name in names {
            site.docker.run(name, json!({}));
            site.docker.write(name, OUT, now_ns(), "1700000000 GET /health 200\n");
        }
        let agent = site.start().await;
        site.receiver.until_lines(count).await;
        agent.stop().await;
    }
    let mut moves: Vec<i64> = site.receiver.lines().iter().map(|line| line.time_ns - TIME_NS).collect();
    moves.sort_unstable();
    assert_eq!(moves, [0, 1, 2, 3]);
}

fn plain_job(docker: &DockerMock) -> DockerJob {
    DockerJob {
        name: "docker".to_owned(),
        sources: vec![
            trine_query::go::yaml::read(&json!({"host": docker.host, "refresh_interval": "1s"}).to_string()).unwrap(),
        ],
        relabel: rules("[{target_label: job, replacement: docker}]"),
        pipeline: pipeline("[]"),
    }
}

#[test]
fn containers_and_long_lines_beyond_the_memory_wait_and_come_once() {
    let (docker, lane) = (DockerMock::start(), Lane::new());
    let names = ["a", "b", "c"];
    let lines = names.map(|name| name.repeat(128 << 10));
    for (name, line) in names.into_iter().zip(&lines) {
        docker.run(name, json!({}));
        docker.write(name, OUT, TIME_NS, line);
    }
    lane.mock.runtime().block_on(async {
        let containers =
            Containers::start(plain_job(&docker), 192 << 10, &[], lane.outbox.clone(), &lane.board).unwrap();
        let status = || lane.board.status();
        eventually("the limit", || status().problems.into_iter().find(|text| text.contains("at most 2 containers")))
            .await;
        eventually("the wait", || status().sources.into_iter().find(|source| has_error(source, "a long line"))).await;
        names.into_iter().for_each(|name| docker.stop(name));
        lane.mock.until_lines(3).await;
        containers.stop().await;
    });
    lane.settle();
    let mut texts = lane.mock.texts();
    texts.sort();
    assert!(texts == lines);
}

#[test]
fn lines_wait_in_docker_while_the_outbox_is_full() {
    let (docker, lane) = (DockerMock::start(), Lane::full());
    docker.run("a", json!({}));
    let lines: Vec<String> = (0..3000).map(|number| format!("{number:0100}")).collect();
    docker.write("a", OUT, TIME_NS, &format!("{}\n", lines.join("\n")));
    lane.mock.runtime().block_on(async {
        let start = || Containers::start(plain_job(&docker), 1 << 20, &[], lane.outbox.clone(), &lane.board).unwrap();
        let containers = start();
        eventually("the reader", || lane.board.status().sources.into_iter().find(|source| source.name == "a")).await;
        containers.stop().await;
        let containers = start();
        lane.mock.answer(204);
        lane.mock.until_lines(lines.len()).await;
        containers.stop().await;
    });
    lane.settle();
    assert!(lane.mock.texts() == lines);
}
