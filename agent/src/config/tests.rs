//! Tests of whole files and flags.
use trine_store::error_chain;

use super::*;

const CLIENT: &str = "clients: [{url: 'http://127.0.0.1:1/loki/api/v1/push'}]\n";

fn load_bytes(bytes: &[u8], options: Options) -> Result<Plan, Error> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("promtail.yml");
    std::fs::write(&file, bytes).unwrap();
    let variables = |name: &str| (name == "HOSTNAME").then(|| "node-7".to_owned());
    Plan::load_with(&Options { config_file: Some(file), ..options }, &variables)
}

fn load(text: &str) -> Result<Plan, Error> {
    load_bytes(text.as_bytes(), Options::default())
}

#[test]
fn a_file_of_a_collector_gets_one_error_that_names_the_page() {
    for text in ["loki.write \"a\" {\n}\n", "receivers: {}\nservice: {}\n"] {
        let errors = File::parse(text.into(), None).unwrap_err();
        assert!(matches!(&errors[..], [error] if error.message.contains("docs/start/collectors.md")), "{errors:?}");
    }
}

#[test]
fn each_error_names_the_file_the_line_and_the_cause() {
    let job = |rest: &str| format!("{CLIENT}scrape_configs:\n  - job_name: a\n{rest}");
    let files = |rest: &str| job(&format!("    static_configs: [{{labels: {{__path__: /a}}}}]\n{rest}"));
    for (text, line, cause) in [
        (format!("{CLIENT}scrape_config: []"), 2, "did you mean \"scrape_configs\""),
        (format!("{CLIENT}server:\n  http_listen_prot: 1"), 3, "did you mean \"http_listen_port\""),
        (format!("{CLIENT}server:\n  log_level: loud"), 3, "loud"),
        (format!("{CLIENT}server:\n  http_tls_config:\n    cert_file: a"), 3, "http_tls_config is not supported"),
        (format!("{CLIENT}positions:\n  file: a"), 3, "filename"),
        ("clients:\n  - url: loki:3100".to_owned(), 2, "http://"),
        ("clients:\n  - tenant_id: a".to_owned(), 2, "no url"),
        (job("    kafka:\n      brokers: [a]\n"), 4, "kafka is not supported"),
        (job("    encoding: UTF-8\n    gcplog: {}\n"), 5, "gcplog is not supported"),
        (job("    docker_sd_configs:\n      - host: a\n"), 5, "must be unix:///PATH"),
        (job("    docker_sd_configs:\n      - port: 1\n"), 5, "host missing"),
        (job("    docker_sd_configs:\n      - {host: 'tcp://127.0.0.1:1', proxy_url: a}\n"), 5, "the proxy"),
        (job("    consul_sd_configs:\n      - server: 127.0.0.1:1\n"), 4, "consul_sd_configs is not supported"),
        (job("    pipeline_stages:\n"), 3, "nothing to read"),
        (job("    kubernetes_sd_configs:\n      - namespaces: {names: [a]}\n"), 5, "role missing"),
        (files("    pipeline_stages:\n      - cri: {}\n      - regex: {}\n"), 7, "`expression` is missing"),
        (files("    relabel_configs:\n      - action: hashmod\n"), 6, "modulus"),
        (files("  - job_name: a\n    journal: {}\n"), 5, "the job at line 3"),
    ] {
        let error = error_chain(&load(&text).unwrap_err());
        let has_line = [",", ":"].iter().any(|end| error.contains(&format!("promtail.yml: line {line}{end}")));
        assert!(has_line && error.contains(cause) && error.lines().count() == 1, "{text}\n{error}");
    }
}

#[test]
fn all_errors_of_a_file_come_at_once() {
    let text = format!("{CLIENT}sever: {{}}\nscrape_configs:\n  - job_name: a\n    gelf: {{}}\n    journl: {{}}\n");
    let Err(Error::File { errors, .. }) = load(&text) else { panic!("the file was accepted") };
    assert_eq!(errors.iter().map(|error| error.line).collect::<Vec<_>>(), [2, 5, 6], "{errors:?}");
}

#[test]
fn files_are_read_as_editors_save_them() {
    let text = format!("# ü\n---\n{CLIENT}scrape_configs:\n- job_name: ü\n  journal: {{}}\t\n");
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.trim_end().as_bytes(), windows.as_bytes(), &wide] {
        let plan = load_bytes(bytes, Options::default()).unwrap();
        assert_eq!((plan.clients.len(), plan.jobs[0].name.as_str(), plan.notices.len()), (1, "ü", 0));
    }
    let plan = load(&format!("{text}---\nclients: []\n")).unwrap();
    assert!(plan.notices[0].contains("line 7"), "{:?}", plan.notices);
    assert!(matches!(load("").unwrap().require_client(), Err(Error::NoClient)));
    assert!(load(&"#".repeat(5 << 20)).unwrap_err().to_string().contains("larger than 4 MiB"));
}

#[test]
fn every_section_of_promtail_is_accepted_also_when_it_is_empty() {
    let sections =
        "server client clients positions scrape_configs limits_config target_config options tracing wal global";
    let empty: String = sections.split(' ').map(|name| format!("{name}:\n")).collect();
    assert!(load(&empty).unwrap().jobs.is_empty());
    let plan = load(
        "global: {file_watch_config: {min_poll_frequency: 1s}}
server: {grpc_server_max_recv_msg_size: 1, health_check_target: false, http_path_prefix: /p/, log_format: json}
client: {url: 'http://127.0.0.1:1'}
clients: [{url: 'http://127.0.0.1:2'}]
positions: {filename: /run/promtail/positions.yaml, sync_period: 1s, ignore_invalid_yaml: true}
target_config: {sync_period: 10s}
options: {stream_lag_labels: filename}
wal: {enabled: true, dir: /wal}
tracing: {enabled: true}",
    );
    let plan = plan.unwrap();
    assert_eq!((plan.clients.len(), plan.notices.len()), (2, 1));
    assert_eq!((plan.server.prefix.as_str(), plan.server.log_format), ("/p", LogFormat::Json));
    assert_eq!(plan.state_dir, Path::new("/run/promtail/positions.trine-agent"));
    assert_eq!(plan.former_positions, [Path::new("/run/promtail/positions.yaml")]);
}

#[test]
fn variables_and_labels_of_the_command_line_reach_the_clients() {
    let text = b"clients:\n  - url: http://127.0.0.1:1\n    external_labels:\n      host: ${HOSTNAME}\n";
    let labels = |config_expand_env| {
        let external_labels = ["host=flag", "zone=a"].map(|label| label.parse().unwrap()).to_vec();
        let plan = load_bytes(text, Options { config_expand_env, external_labels, ..Options::default() }).unwrap();
        assert_eq!(plan.host.node_name, "node-7");
        plan.clients[0].config.external_labels.values().cloned().collect::<Vec<_>>()
    };
    assert_eq!(labels(true), ["node-7", "a"]);
    assert_eq!(labels(false), ["${HOSTNAME}", "a"]);
}

#[test]
fn the_url_of_the_command_line_goes_to_the_section_client() {
    let text = b"client: {url: 'http://127.0.0.1:1', tenant_id: team, external_labels: {zone: a}}";
    let plan = load_bytes(text, Options { url: vec!["http://127.0.0.1:2".into()], ..Options::default() }).unwrap();
    let [Client { config, .. }] = &plan.clients[..] else { panic!("{:?}", plan.clients) };
    assert_eq!((&*config.url, &*config.tenant_id, config.external_labels.len()), ("http://127.0.0.1:2", "team", 1));
}

#[test]
fn a_client_keeps_its_folder_when_its_password_or_its_neighbours_change() {
    let clients = |urls: &[&str]| {
        let items: String = urls.iter().map(|url| format!("- url: http://{url}/push\n")).collect();
        load(&format!("clients:\n{items}")).map(|plan| plan.clients)
    };
    let both = clients(&["ann:one@127.0.0.1:1", "bob:one@127.0.0.1:1"]).unwrap();
    assert_ne!(both[0].config.name(), both[1].config.name());
    assert_eq!(clients(&["bob:two@127.0.0.1:1"]).unwrap()[0].folder, both[1].folder);
    assert!(matches!(clients(&["127.0.0.1:1", "127.0.0.1:1"]), Err(Error::SameClient { .. })));
    let named = load("clients: [{url: 'http://127.0.0.1:1', name: ../..}]").unwrap();
    assert!(!named.clients[0].folder.contains(['.', '/']));
}

#[test]
fn without_a_file_the_jobs_follow_the_host() {
    let options = Options { url: vec!["http://127.0.0.1:1".into(), "http://127.0.0.1:2".into()], ..Options::default() };
    let plan = |variable: &str| Plan::load_with(&options, &|name| (name == variable).then(|| "a".to_owned())).unwrap();
    let sources = |plan: Plan| plan.jobs.iter().map(|job| (job.finder, job.journal.is_some())).collect::<Vec<_>>();
    assert_eq!(sources(plan("KUBERNETES_SERVICE_HOST")), [(Some(Finder::Pods), false)]);
    assert_eq!(sources(plan("")), [(None, true), (Some(Finder::Docker), false)]);
    let plan = plan("");
    assert_eq!((plan.clients.len(), plan.clients[0].config.further_urls.len()), (1, 1));
    assert_eq!((plan.state_dir.as_path(), plan.former_positions.len()), (Path::new(STATE_DIR), 0));
}
