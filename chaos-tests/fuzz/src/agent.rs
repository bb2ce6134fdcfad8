//! Decoders of `trine agent`, and their seeds.
use std::time::Duration;

use trine_agent::line::Labels;
use trine_agent::outbox::{Bounds, ClientConfig, Outbox};
use trine_agent::stage::{Pipeline, Registry, StageConfig};
use trine_agent::status::StatusBoard;
use trine_agent::{config, docker, files, journal, otlp, outbox, push_api, stage, syslog, targets};

use crate::seeds::{self, texts};

pub(crate) const TARGETS: [crate::Decoder; 10] = [
    ("agent_config", config::fuzz),
    ("agent_docker", docker::fuzz),
    ("agent_files", files::fuzz),
    ("agent_journal", journal::fuzz),
    ("agent_otlp", otlp::fuzz),
    ("agent_outbox", outbox::fuzz),
    ("agent_push", push_api::fuzz),
    ("agent_stages", stage::fuzz),
    ("agent_syslog", syslog::fuzz),
    ("agent_targets", targets::fuzz),
];

const CONFIGS: [&str; 2] = [
    include_str!("../inputs/promtail.yaml"),
    "server: {http_listen_port: 0}
clients: [{url: 'http://${H:-localhost}/loki/api/v1/push', tenant_id: a, backoff_config: {min_period: 1s}}]
scrape_configs:
  - job_name: pods
    kubernetes_sd_configs: [{role: pod}]
    relabel_configs: [{source_labels: [a], regex: '(.*)', target_label: __path__}]
    pipeline_stages: [cri: {}, match: {selector: '{a=\"b\"}', stages: [regex: {expression: '(?P<c>.)'}]}]
  - {job_name: docker, docker_sd_configs: [{host: 'tcp://127.0.0.1:1', filters: [{name: label, values: [a]}]}]}
  - {job_name: journal, journal: {max_age: 12h}}
  - {job_name: syslog, syslog: {listen_address: '127.0.0.1:0'}}",
];
/// A log with frames, a log of a terminal, and a checkpoint.
const DOCKER_LOGS: [&str; 3] = [
    "\x01\0\0\0\0\0\0\x222026-01-02T15:04:05.123456789Z one\x02\0\0\0\0\0\0\x212026-01-02T15:04:06.123456789Z a\n",
    "2026-01-02T15:04:05.123456789Z $ 2026-01-02T16:04:06.123456789+01:00 two\r\nthree\n",
    "TRAD\x01\x09\x01\0\0\0\0\0\0\0\x12\x0b\x09\x02\0\0\0\0\0\0\0\x10\x03\x32\x03web",
];
const FILES: [&str; 4] = [
    "positions:\n  /var/log/pods/a/0.log: \"1234\"\n  journal-system: s=1;i=2\n",
    "positions:\n  ? path: /var/log/a.log\n    labels: '{job=\"a\"}'\n  : \"56\"\n",
    "/var/log/**/{a,b[0-9]}*.lo?\n/var/log/pods/b1.log",
    "0.log.20260102-150405.gz",
];
const LINES: [&str; 4] = [
    "2026-01-02T15:04:05.123456789Z stdout P {\"a\":\"xy\",\n2026-01-02T15:04:05Z stdout F \"t\":\"1700000000\"}\n",
    r#"{"log":"k=v \u001b[31mred\u001b[0m\n","stream":"stderr","time":"2026-01-02T15:04:05.5Z"}"#,
    "{\"b\":{\"c\":[1,2]},\"d\":[{\"e\":2},{\"e\":1}],\"t\":\"Jan  2 15:04:05.000\"}\n  at a second line\nnext",
    "sort_by(a[?b > `1`], &c)[::-1].{d: e, \"f g\": length(@)} || 'text'",
];
const TARGET_FILES: [&str; 2] = [
    r#"{"Name":"/shop-web-1","Config":{"Labels":{"com.docker.compose.project":"shop","com.docker.compose.service":"web"}}}"#,
    "shop_web-0_5f0c7a52-91de-4c3b-8a6e-000000000001",
];
const REFUSAL: &str = "max entry size '3' bytes exceeded for stream '{app=\"a\", b=\"c\"}' while adding an entry with \
    length '6' bytes\n1 of 1 entries rejected, the others are stored\0";
/// A file of parked requests.
const PARKED: &[u8] = include_bytes!("../inputs/parked");

/// Good inputs of a target; none for one of another crate.
pub(crate) fn seeds(target: &str) -> Vec<Vec<u8>> {
    let same_as = |others: &[&str]| others.iter().flat_map(|other| seeds::of(other)).collect::<Vec<_>>();
    match target {
        "agent_config" => texts(&CONFIGS),
        "agent_docker" => texts(&DOCKER_LOGS),
        "agent_files" => texts(&FILES),
        "agent_journal" => vec![journal_file()],
        "agent_otlp" => {
            let json = ["otlp_logs_json", "otlp_metrics_json", "otlp_traces_json"];
            [same_as(&json), same_as(&["otlp_logs", "otlp_metrics", "otlp_traces"])].concat()
        }
        "agent_outbox" => {
            let refused = [REFUSAL.as_bytes(), &seeds::of("loki_protobuf")[0]].concat();
            [outbox_files(), vec![refused, PARKED.to_vec()], same_as(&["remote_write_v1", "otlp_logs"])].concat()
        }
        "agent_push" => same_as(&["loki_json", "loki_legacy_json", "loki_protobuf"]),
        "agent_stages" => [texts(&LINES), vec![saved_session()]].concat(),
        "agent_syslog" => same_as(&["syslog"]),
        "agent_targets" => texts(&TARGET_FILES),
        _ => Vec::new(),
    }
}

/// The state of a session that holds a partial line and a block.
fn saved_session() -> Vec<u8> {
    let stages: Vec<StageConfig> =
        trine_query::go::yaml::read("[cri: {}, multiline: {firstline: '^a'}]").expect("YAML");
    let mut session = Pipeline::new(&stages, "seed", &Registry::silent()).expect("stages").session(&Labels::new());
    for line in ["2026-01-02T15:04:05Z stdout F a block", "2026-01-02T15:04:06Z stdout P a piece"] {
        session.feed(line.as_bytes(), 1, 1, &mut |_: trine_agent::line::Line<'_>| {});
    }
    let mut saved = Vec::new();
    session.save(&mut saved);
    saved
}

/// The segment and the positions of an outbox with one checkpoint. It has no request, so it sends nothing.
fn outbox_files() -> Vec<Vec<u8>> {
    let dir = tempfile::tempdir().expect("a directory");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let bounds = Bounds { disk_bytes: 1 << 20, memory_bytes: 1 << 20 };
        let client = ClientConfig::new("http://127.0.0.1:0");
        let outbox = Outbox::open(dir.path(), &client, bounds, &StatusBoard::default()).expect("a new outbox");
        let mut batch = outbox.batch();
        batch.mark("a key", b"a state");
        outbox.try_append(&mut batch).expect("room").durable().await.expect("a disk");
        outbox.stop(Duration::ZERO).await;
    });
    let files = std::fs::read_dir(dir.path()).expect("the outbox");
    let mut files: Vec<Vec<u8>> =
        files.map(|file| std::fs::read(file?.path())).collect::<Result<_, _>>().expect("files");
    // The padding of the positions would take most changes.
    files.iter_mut().for_each(|bytes| bytes.truncate(512));
    files.sort();
    files
}

/// A journal with one entry of one field. A real one has megabytes of hash tables, which the agent never reads.
fn journal_file() -> Vec<u8> {
    const DATA: u64 = 256;
    const ENTRY: u64 = DATA + 80;
    const ARRAY: u64 = ENTRY + 80;
    const TIME_US: u64 = 1_700_000_000_000_000;
    let words = |words: &[u64]| words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<u8>>();
    let mut file = vec![0; DATA as usize];
    file[..8].copy_from_slice(b"LPKSHHRH");
    file[88..104].copy_from_slice(&words(&[DATA, ARRAY + 32 - DATA]));
    // Entries, last and first number, first array, first and last time.
    file[152..200].copy_from_slice(&words(&[1, 1, 1, ARRAY, TIME_US, TIME_US]));
    // Each object begins with its type and its length.
    file.extend(words(&[1, 80, 0, 0, 0, ENTRY, 0, 1]));
    file.extend(b"MESSAGE=one line");
    file.extend(words(&[3, 80, 1, TIME_US, 1, 7, 7, 0, DATA, 0]));
    file.extend(words(&[6, 32, 0, ENTRY]));
    file
}
