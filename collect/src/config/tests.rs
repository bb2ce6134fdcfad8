//! Files as users have them.
use std::fs;
use std::path::PathBuf;

use trine_samples::outside;

use super::*;
use crate::relabel::Action;

/// Loads a text as a file.
fn loaded(text: impl AsRef<[u8]>) -> Result<Loaded, LoadError> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("prometheus.yml");
    fs::write(&path, text).unwrap();
    load(&path)
}

fn config(text: &str) -> PrometheusConfig {
    loaded(text).unwrap_or_else(|why| panic!("{text}\n{why}")).config
}

#[test]
fn a_shared_configuration_keeps_the_text_of_its_scalars() {
    let Some(path) = outside("data/seeds/prometheus.yml", "left out") else { return };
    let Loaded { config, notices, unsupported, .. } = load(&path).unwrap();
    let [job] = config.scrape_configs.as_slice() else { panic!("{config:?}") };
    assert_eq!((job.scrape_interval, job.scrape_timeout), (Duration(60_000), Duration(10_000)));
    assert_eq!((job.relabel_configs[0].action, job.relabel_configs[0].regex.text()), (Action::Keep, "true"));
    assert_eq!(job.discovery.kubernetes_sd_configs[0].role, Some(discovery::KubernetesRole::Pod));
    assert!(notices.is_empty() && unsupported.is_empty());
}

#[test]
fn settings_come_from_global_and_paths_from_the_directory_of_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    fs::create_dir(path("rules")).unwrap();
    fs::write(path("rules/a.yml"), "groups: [{name: g, rules: [{record: a, expr: up}]}]").unwrap();
    fs::write(path("rules/b.yml"), "groups:\n").unwrap();
    fs::write(path("more.yml"), "scrape_configs: [{job_name: more, tls_config: {ca_file: ca.pem}}]").unwrap();
    let text = "
global: {scrape_interval: 5s, external_labels: {build: 3.20, mask: 0b11, none: '${TRINE_TEST_NONE}x', dollar: $$}}
rule_files: [rules/*.yml, rules/a.yml]
scrape_config_files: [more.yml]
scrape_configs:
- job_name: a
  sample_limit: 5
  body_size_limit: 100MB
  static_configs: [{targets: ['a:1'], labels: {version: 1.10}}]
remote_write: [{url: http://localhost/}]
storage: {tsdb: {out_of_order_time_window: 5m}}
";
    fs::write(path("prometheus.yml"), text).unwrap();
    let Loaded { config, rule_files, notices, remote_write, .. } = load(&path("prometheus.yml")).unwrap();
    let labels: Vec<&str> = config.global.external_labels.values().map(String::as_str).collect();
    assert_eq!(labels, ["3.20", "$", "0b11", "x"]);
    let files: Vec<PathBuf> = rule_files.iter().map(|file| file.path.clone()).collect();
    assert_eq!(files, [path("rules/a.yml"), path("rules/b.yml")]);
    assert_eq!(rule_files[0].groups.len(), 1);
    let [a, more] = config.scrape_configs.as_slice() else { panic!("{config:?}") };
    assert_eq!(
        (a.scrape_interval, a.scrape_timeout, a.body_size_limit),
        (Duration(5_000), Duration(5_000), Size(100 << 20))
    );
    assert_eq!(a.discovery.static_configs[0].labels["version"], "1.10");
    assert_eq!(a.scrape_protocols, ScrapeProtocol::DEFAULTS[1..]);
    assert_eq!(more.http.tls_config.as_ref().unwrap().ca_file, path("ca.pem").to_str().unwrap());
    assert_eq!((notices.len(), remote_write.entries.len()), (2, 1), "{notices:?}");
}

#[test]
fn empty_sections_mean_their_defaults() {
    let expected = config("");
    assert_eq!(expected.global.scrape_timeout, Duration(10_000));
    for text in [
        "global:\nalerting:\nrule_files:\n  # - first.yml\nscrape_configs:\n",
        "---\n# nothing\n",
        "global: {scrape_interval: }\nalerting:\n  alertmanagers:\n",
    ] {
        assert_eq!(config(text), expected, "{text}");
    }
}

#[test]
fn no_text_shows_a_secret() {
    let text = "
scrape_configs:
- {job_name: a, basic_auth: {username: u, password: hunter2}, proxy_url: 'http://u:hunter2@proxy:1/', static_configs: [{targets: [a]}]}
- {job_name: b, bearer_token: hunter2, http_headers: {X-A: {values: [v], secrets: [hunter2]}}}
- {job_name: c, oauth2: {client_id: i, client_secret: hunter2, token_url: 'http://t/'}, tls_config: {key: hunter2, cert: c}}
alerting: {alertmanagers: [{authorization: {credentials: hunter2}}]}
";
    let config = config(text);
    assert_eq!(config.scrape_configs[1].http.authorization.as_ref().unwrap().credentials.expose(), "hunter2");
    let yaml = config.to_yaml().unwrap();
    assert!(yaml.contains("password: <secret>") && yaml.contains("http://u:xxxxx@proxy:1/"), "{yaml}");
    assert!(!yaml.contains("hunter2") && !format!("{config:?}").contains("hunter2"), "{yaml}\n{config:?}");
}

#[test]
fn a_written_configuration_is_the_same_again() {
    let text = "
scrape_configs:
- job_name: 'true'
  params: {module: ['1.0']}
  relabel_configs:
  - {source_labels: [a], regex: 0x10, target_label: b, replacement: ''}
  - {action: keep, regex: '.*'}
  kubernetes_sd_configs: [{role: endpoints, selectors: [{role: pod, label: a=b}], namespaces: {names: [x]}}]
  dns_sd_configs: [{names: [a], type: a, port: 80}]
alerting: {alertmanagers: [{static_configs: [{targets: ['a:9093']}], path_prefix: /am}]}
";
    let before = config(text);
    let yaml = before.to_yaml().unwrap();
    assert_eq!(config(&yaml), before, "{yaml}");
}

#[test]
fn jobs_with_unknown_discovery_are_kept_with_the_reason() {
    let text = "scrape_configs: [{job_name: a, ec2_sd_configs: [{region: x}]}, {job_name: b}]";
    let Loaded { config, unsupported, .. } = loaded(text).unwrap();
    assert_eq!(config.scrape_configs.len(), 2);
    let reason =
        "service discovery of kind ec2 is not supported, only static, file, http, dns, kubernetes, docker and consul";
    assert_eq!(unsupported, [("a".to_owned(), reason.to_owned())]);
}

#[test]
fn sources_of_docker_and_consul_are_checked_for_jobs_and_alertmanagers() {
    let files = |sources: &str| {
        [
            format!("scrape_configs: [{{job_name: a, {sources}}}]"),
            format!("alerting: {{alertmanagers: [{{{sources}}}]}}"),
        ]
    };
    for (sources, words) in [
        ("docker_sd_configs: [{port: 1}]", "error in docker_sd_configs: line 1: host missing"),
        ("docker_sd_configs: [{hots: h}]", "did you mean \"host\""),
        ("'consul_sd_configs': {server: h}", "expected a list"),
        ("consul_sd_configs: [{server: ' '}]", "requires a server address"),
        ("consul_sd_configs: [{server: h, username: a, basic_auth: {username: b}}]", "password and basic auth"),
        ("consul_sd_configs: [{server: h, token: a, authorization: {credentials: b}}]", "token, authorization, or"),
    ] {
        for text in files(sources) {
            let (_, reason) = loaded(&text).unwrap().unsupported.remove(0);
            assert!(reason.contains(words), "{text}: {reason}");
        }
    }
    // Prometheus loads this file, so only the one job must not run.
    for text in files("docker_sd_configs: [{host: 'npipe:////./pipe/docker_engine'}]") {
        assert!(loaded(&text).unwrap().unsupported[0].1.contains("must be unix:///PATH"), "{text}");
    }
    for text in files("consul_sd_configs: [{server: h, token: sesame, username: ann, password: sesame}]") {
        let shown = config(&text).to_yaml().unwrap();
        assert!(shown.contains("basic_auth") && !shown.contains("sesame"), "{shown}");
    }
}

#[test]
fn an_error_in_a_source_of_docker_or_consul_stops_only_its_job() {
    let text = "scrape_configs:
- job_name: a
  consul_sd_configs: &consul_sd_configs
  - server: &server h
    # docker_sd_configs:
    refresh_interval: soon
- job_name: 'docker_sd_configs: b'
  consul_sd_configs: [{server: *server, datacenter: 1.10}]
- {job_name: c, consul_sd_configs: *consul_sd_configs}
";
    let Loaded { config, unsupported, .. } = loaded(text).unwrap();
    assert_eq!(unsupported.iter().map(|(job, _)| job).collect::<Vec<_>>(), ["a", "c"]);
    assert!(unsupported[0].1.starts_with("error in consul_sd_configs: line 6"), "{unsupported:?}");
    let good = &config.scrape_configs[1];
    assert_eq!([&good.job_name, &good.discovery.consul_sd_configs[0].datacenter], ["docker_sd_configs: b", "1.10"]);
    assert!(loaded(format!("{text}globe: 1")).is_err());
}

#[test]
fn all_errors_are_found_at_once_with_their_places() {
    let text = "
global:
  scrape_interval: 15x
rule_file: [a.yml]
scrape_configs:
- job_name: a
  scrape_interval: 5s
  scrape_timeout: 10s
- job_name: b
  relabel_config: []
- job_name: c
  relabel_configs:
  - action: keep
    regex: '('
  - action: replace
- job_name: c
- job_name: c
  basic_auth: {username: a}
  bearer_token: b
";
    let errors = loaded(text).unwrap_err().errors;
    let errors: Vec<String> = errors.iter().map(|error| error.error.to_string()).collect();
    let expected = [
        "line 3, column 20: unknown unit \"x\" in duration \"15x\"",
        "line 4, column 1: unknown field \"rule_file\", did you mean \"rule_files\"?",
        "line 10, column 3: unknown field \"relabel_config\", did you mean \"relabel_configs\"?",
        "line 14, column 12: error parsing regexp: missing closing ): `^(?s:()$`",
        "line 6, column 3: scrape timeout greater than scrape interval for scrape config with job name \"a\"",
        "line 17, column 3: found multiple scrape configs with job name \"c\"",
        "line 17, column 3: at most one of basic_auth, oauth2, bearer_token & bearer_token_file must be configured",
    ];
    assert_eq!(errors, expected);
}

#[test]
fn files_are_read_as_editors_save_them() {
    let text = "scrape_configs:\n- job_name: é\n  static_configs:\n  - targets: ['a:1']\n";
    let expected = config(text);
    let wide: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [
        format!("\u{feff}{text}").into_bytes(),
        text.replace('\n', "\r\n").into_bytes(),
        format!("---\n{text}...\n").into_bytes(),
        wide,
    ] {
        assert_eq!(loaded(&bytes).unwrap().config, expected);
    }
    let Loaded { config, notices, .. } = loaded(format!("{text}---\nglobal: {{}}\n")).unwrap();
    assert_eq!((config, notices.len()), (expected, 1));
    let why = loaded("scrape_configs:\n\t- job_name: a\n").unwrap_err().to_string();
    assert!(why.contains("line 2") && why.contains("tab"), "{why}");
}

#[test]
fn a_missing_file_is_named() {
    let why = load(&PathBuf::from("/nowhere/prometheus.yml")).unwrap_err().to_string();
    assert!(why.starts_with("/nowhere/prometheus.yml: No such file"), "{why}");
}

#[test]
fn a_duration_without_its_unit_gets_a_correction() {
    for (written, likely) in [("3", "3s"), ("3sec", "3s"), ("5 minutes", "5m")] {
        let errors = loaded(format!("global: {{scrape_interval: {written}}}")).unwrap_err().errors;
        assert!(errors[0].error.to_string().ends_with(&format!("did you mean \"{likely}\"?")), "{}", errors[0].error);
    }
}

#[test]
fn a_file_for_another_command_gets_one_error_that_names_it() {
    for (text, words) in [
        ("server: {}\nclients: [{url: u}]\nscrape_configs: []\n", "trine check agent --config FILE"),
        ("scrape_configs:\n- job_name: a\n  pipeline_stages: []\n", "line 3"),
        ("groups:\n- name: a\n", "trine check rules"),
        ("kind: PrometheusRule\nspec:\n  groups: []\n", "trine check rules"),
        ("rule_files: [a.yml]\ntests: []\n", "trine rules test"),
        ("global: {}\ngroups: []\n", "unknown field \"groups\""),
    ] {
        let error = loaded(text).map(drop).unwrap_err().to_string();
        assert!(error.contains(words) && error.lines().count() == 1, "{text}: {error}");
    }
}

#[test]
fn a_file_that_is_only_null_is_empty() {
    use trine_query::rules::group::{Language, ReadOptions, read_file};
    for text in ["null", "~\n", "# none\n---\nnull # yet\n", ""] {
        assert_eq!(config(text), config("{}"), "{text}");
        assert_eq!(read_file(text, Language::PromQl, ReadOptions::default()), Ok(Vec::new()), "{text}");
    }
    assert!(loaded("[-]").is_err() && loaded("null null").is_err());
}
