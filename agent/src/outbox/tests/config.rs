//! Items of `clients`.
use trine_query::go::yaml;

use super::*;

fn read(text: &str) -> ClientConfig {
    yaml::read(text).unwrap()
}

#[test]
fn all_keys_of_promtail_are_read() {
    let config = read(
        "url: http://loki:3100/loki/api/v1/push\nname: main\nheaders: {X-Team: 7}\nbatchwait: 1.5s\nbatchsize: 102400\n\
         basic_auth: {username: u, password_file: /p}\nproxy_url: http://proxy:8080\nfollow_redirects: true\n\
         enable_http2: false\ntls_config: {server_name: loki, insecure_skip_verify: true}\n\
         backoff_config: {min_period: 500ms, max_period: 1m30s, max_retries: 10}\ntenant_id: 42\n\
         external_labels: {zone: 1, eu: true}\ntimeout: 3s\ndrop_rate_limited_batches: true\n\
         stream_lag_labels: filename",
    );
    config.check().unwrap();
    assert_eq!((config.name(), config.tenant_id.as_str(), config.batchsize), ("main".to_owned(), "42", 102_400));
    let BackoffConfig { min_period, max_period } = config.backoff_config;
    let periods = [config.batchwait, config.timeout, min_period, max_period];
    assert_eq!(periods.map(|period| period.as_millis()), [1500, 3000, 500, 90_000]);
    assert_eq!(config.external_labels, [("zone".into(), "1".into()), ("eu".into(), "true".into())].into());
    assert_eq!(config.headers["X-Team"].expose(), "7");
    assert_eq!(config.http.proxy.proxy_url, "http://proxy:8080");
    assert!(config.drop_rate_limited_batches);
}

#[test]
fn empty_values_leave_the_defaults() {
    let config = read("url: http://a\ntenant_id:\nexternal_labels:\nbackoff_config:\ntimeout:\nbasic_auth:\nheaders:");
    assert_eq!(config, ClientConfig::new("http://a"));
}

#[test]
fn a_wrong_key_or_value_is_named_with_its_line() {
    for (text, words) in [
        ("url: http://a\nbatch_wait: 1s", "batchwait"),
        ("url: http://a\ntimeout: soon", "not a duration"),
        ("backoff_config:\n  min_period: -1s", "not a duration"),
        ("backoff_config:\n  retries: 3", "retries"),
    ] {
        let error = yaml::read::<ClientConfig>(text).unwrap_err();
        assert!(error.line == 2 && error.message.contains(words), "{text}: {error}");
    }
}

#[test]
fn a_client_that_cannot_work_is_refused_without_its_secrets() {
    for (text, words) in [
        ("name: a", "has no url"),
        ("url: ftp://user:secret@a/push", "\"ftp://a/push\" is not a URL"),
        ("url: https://user:secret/secret@a/push", "%2F"),
        ("{url: 'http://a', bearer_token: secret, basic_auth: {username: u}}", "at most one of"),
        ("{url: 'http://a', headers: {'a b': secret}}", "the header \"a b\""),
        ("{url: 'http://a', tenant_id: \"a\\nb\"}", "the tenant"),
    ] {
        let error = format!("{} {:?}", read(text).check().unwrap_err(), read(text));
        assert!(error.contains(words) && !error.contains("secret"), "{text}: {error}");
    }
}

#[test]
fn credentials_and_headers_reach_the_receiver() {
    let world = World::new();
    let token = world.dir.path().join("token");
    std::fs::write(&token, "t0ken\n").unwrap();
    let url = world.mock.url();
    for (text, authorization, tenant) in [
        (format!("{{url: '{url}', bearer_token_file: {token:?}, tenant_id: a}}"), "Bearer t0ken", Some("a")),
        (format!("{{url: '{url}', headers: {{Authorization: Key k, X-Scope-OrgID: b}}}}"), "Key k", Some("b")),
        (format!("url: {}", url.replace("//", "//u:p%40@")), "Basic dTpwQA==", None),
    ] {
        let outbox = world.open_with(&read(&text), BOUNDS);
        acknowledged(&append_line(&outbox, &text));
        let request = world.mock.requests().pop().unwrap();
        assert_eq!(request.headers["authorization"], authorization);
        assert_eq!(request.tenant.as_deref(), tenant);
        assert_eq!(world.status().clients[0].url, format!("{url}/loki/api/v1/push"));
    }
}
