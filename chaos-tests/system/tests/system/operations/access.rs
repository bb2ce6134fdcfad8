//! A cluster is closed from its first moment, keeps its audit trail, and warns of credentials that end.
use std::io::Write;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::{
    Cluster, Http, NodeCommand, Turn, binary, memory_dir, now_ms, now_ns, output_of, own_address, until,
};

const TIMEOUT: Duration = Duration::from_secs(60);
/// First token of the cluster, with all rights.
const TOKEN: &str = "the-first-token-of-a-test-with-all-rights";
const PUSH: &str = "/loki/api/v1/push";
const TRAIL: &str = r#"{source="trine-audit"}"#;
const JSON: (&str, &str) = ("content-type", "application/json");

/// Writes the first token into a file, and returns the setting that names it.
fn token_file(dir: &Path) -> String {
    std::fs::write(dir.join("token"), TOKEN).unwrap();
    format!("access.token_file={:?}", dir.join("token"))
}

fn admin(http: &Http, arguments: &[&str]) -> String {
    output_of(
        Command::new(binary()).arg("admin").args(arguments).env("TRINE_URL", http.base()).env("TRINE_TOKEN", TOKEN),
    )
}

fn new_token(http: &Http, scope: &str, tenant: &str) -> String {
    let printed = admin(http, &["token", "create", scope, "--scope", scope, "--tenant", tenant, "--expires", "5d"]);
    printed.split_whitespace().find(|word| word.starts_with("trine_")).unwrap().to_owned()
}

fn line() -> String {
    json!({"streams": [{"stream": {"node": "client"}, "values": [[now_ns().to_string(), "a \"line\""]]}]}).to_string()
}

fn deletion(query: &str) -> String {
    let start = (now_ms() / 1000 - 3600).to_string();
    let url = reqwest::Url::parse_with_params("http://node", [("query", query), ("start", &start)]).unwrap();
    format!("/loki/api/v1/delete?{}", url.query().unwrap())
}

async fn send(http: &Http, (token, tenant): (&str, &str), method: Method, path: &str, body: &str) -> u16 {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let request = client.request(method, format!("{}{path}", http.base())).bearer_auth(token);
    let answer = request.header("x-scope-orgid", tenant).header(JSON.0, JSON.1).body(body.to_owned()).send().await;
    answer.unwrap().status().as_u16()
}

async fn lines(http: &Http, tenant: &str, query: &str) -> Result<Vec<String>, String> {
    let headers = [("authorization", &*format!("Bearer {TOKEN}")), ("x-scope-orgid", tenant)];
    let answer = http.get_with("/loki/api/v1/query_range", &[("query", query)], &headers).await.success()?.json();
    let streams = answer["data"]["result"].as_array().unwrap().iter();
    let values = streams.flat_map(|stream| stream["values"].as_array().unwrap());
    Ok(values.map(|value| value[1].as_str().unwrap().to_owned()).collect())
}

/// Asks without a token and without a pause, until the node is ready or `is_enough` of a refusal.
async fn stays_closed(http: &Http, is_enough: fn(u16) -> bool) {
    let start = Instant::now();
    loop {
        let Ok(ready) = http.try_get("/ready", &[]).await else {
            until("a listener", TIMEOUT, || http.try_get("/ready", &[])).await;
            continue;
        };
        assert!(start.elapsed() < TIMEOUT, "{}", ready.text());
        let mut answers = vec![(PUSH, http.post(PUSH, &[JSON], line().into()).await)];
        for path in ["/metrics", "/admin/v1/cluster", "/api/v1/notifications", "/api/v1/labels"] {
            answers.push((path, http.get(path, &[]).await));
        }
        for (path, answer) in &answers {
            let is_refused = answer.status == 401 || (answer.status == 503 && ready.status != 200);
            assert!(is_refused, "{path}: {} {}", answer.status, answer.text());
        }
        if ready.status == 200 || is_enough(answers[0].1.status) {
            return;
        }
    }
}

#[tokio::test]
async fn a_new_cluster_is_never_open_and_scopes_bound_its_tokens() {
    let (_turn, dir) = (Turn::take(3).await, memory_dir());
    let (token_file, syslog) = (token_file(dir.path()), own_address());
    let nodes = ["n1", "n2", "n3"].map(|name| NodeCommand::new(binary(), name, dir.path().join(name)));
    let seeds = nodes.each_ref().map(|node| node.addresses.gossip);
    let nodes = nodes.map(|node| node.join(&seeds, 3).env("TRINE__ACCESS__FIRST_MODE", "required"));
    let mut locked_out = nodes[0].spawn(dir.path());
    until("a refused start", TIMEOUT, || std::future::ready(locked_out.ended().ok_or_else(String::new))).await;
    assert!(locked_out.log().contains("needs access.token_file"), "{}", locked_out.log());

    let mut nodes = nodes.map(|node| node.settings(&[&token_file]));
    nodes[1].set(&[&format!("listen.syslog_tcp={syslog}")]);
    let [founder, http, last] = nodes.each_ref().map(NodeCommand::http);
    let _alone = nodes[1].spawn(dir.path());
    stays_closed(&http, |status| status == 503).await;
    // The node keeps this message, and tries it again until it knows the mode.
    TcpStream::connect(syslog).unwrap().write_all(b"<14>1 - host app - - - early\n").unwrap();
    let _others = [0, 2].map(|n| nodes[n].spawn(dir.path()));
    tokio::join!(stays_closed(&founder, |_| false), stays_closed(&http, |_| false), stays_closed(&last, |_| false));
    until("the refusal of syslog", TIMEOUT, || async {
        let text = http.get_with("/metrics", &[], &[("authorization", &format!("Bearer {TOKEN}"))]).await.text();
        let counts: String = text.lines().filter(|line| line.contains("syslog_tcp")).collect();
        if counts.contains("\"401\"") { Ok(()) } else { Err(counts) }
    })
    .await;

    let tokens = ["ingest", "rules", "delete", "write"].map(|scope| (scope, new_token(&http, scope, "a")));
    let group = "{name: g, rules: [{record: r, expr: up}]}";
    for (method, path, body, allowed) in [
        (Method::POST, PUSH, &*line(), &["ingest", "write"][..]),
        (Method::POST, "/config/v1/rules/space", group, &["rules", "write"]),
        (Method::GET, "/config/v1/rules/space", "", &["rules"]),
        (Method::POST, &deletion(r#"{node="client"}"#), "", &["delete"]),
        (Method::GET, "/admin/v1/tokens", "", &[]),
    ] {
        for (scope, token) in &tokens {
            let status = send(&http, (token, "a"), method.clone(), path, body).await;
            assert!(if allowed.contains(scope) { status < 300 } else { status == 403 }, "{scope} {path}: {status}");
            assert_eq!(send(&http, (token, "b"), method.clone(), path, body).await, 403, "{scope} {path}");
        }
    }
    assert_eq!(send(&http, (&tokens[0].1, "a"), Method::DELETE, "/config/v1/rules/space", "").await, 403);
}

#[tokio::test]
async fn an_admin_cannot_erase_or_hide_the_audit_trail() {
    let dir = tempfile::tempdir().unwrap();
    let copy = dir.path().join("audit.jsonl");
    let files = [token_file(dir.path()), format!("access.audit_file={copy:?}")];
    let cluster = Cluster::one(&[&files[0], &files[1], "access.first_mode=required", "cluster.shards=1"]).await;
    let http = &cluster.http;
    let token = new_token(http, "admin", "*");
    let has_record = async |part: &str| {
        let trail = lines(http, "trine", TRAIL).await?.concat();
        if trail.contains(part) { Ok(()) } else { Err(trail) }
    };
    let first = "POST /admin/v1/tokens";
    until("the first record", TIMEOUT, || has_record(first)).await;
    let push = async || assert_eq!(send(http, (TOKEN, "trine"), Method::POST, PUSH, &line()).await, 204);
    let is_gone = async || lines(http, "trine", r#"{node="client"}"#).await?.pop().map_or(Ok(()), Err);

    push().await;
    for (query, status) in [(TRAIL, 403), (r#"{source=~"trine-.+"}"#, 204), (r#"{node=~".+"} |= `"` # all"#, 204)] {
        assert_eq!(send(http, (&token, "trine"), Method::POST, &deletion(query), "").await, status, "{query}");
    }
    assert_eq!((is_gone().await, has_record(first).await), (Ok(()), Ok(())));

    // This line is newer than the first record. So once it has expired, the record would have, too.
    push().await;
    admin(http, &["settings", "set", "retention.delay=0s"]);
    let aimed = r#"logs.retention_stream=[{selector: '{source="trine-audit"}', priority: 9, period: 1s}]"#;
    let blocked = "logs.blocked_queries=[{pattern: '.*', regex: true}]";
    admin(http, &["settings", "set", "retention.logs=1s", "logs.max_query_lookback=1s", blocked]);
    admin(http, &["settings", "set", aimed, "logs.required_labels=never", "--tenant", "trine"]);
    until("the limits", TIMEOUT, || async { lines(http, "a", TRAIL).await.err().ok_or_else(String::new) }).await;
    until("the expiry", TIMEOUT, &is_gone).await;
    admin(http, &["flush"]);
    for part in [first, "POST /loki/api/v1/delete", "retention.logs"] {
        has_record(part).await.unwrap();
    }
    let copy = std::fs::read_to_string(copy).unwrap();
    let mut records = copy.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    assert!(records.any(|r| r["user"] == "admin" && r["status"] == 403 && r["node"] == "node-1"), "{copy}");
}

#[tokio::test]
async fn an_open_cluster_stays_open_and_warns_of_credentials_that_end() {
    let dir = tempfile::tempdir().unwrap();
    let (key, file) = (rcgen::KeyPair::generate().unwrap(), |name: &str| dir.path().join(name));
    std::fs::write(file("key"), key.serialize_pem()).unwrap();
    let issue = |days: u64| {
        let end_s = now_ms().unsigned_abs() / 1000 + days * 86_400;
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(end_s);
        std::fs::write(file("certificate"), params.self_signed(&key).unwrap().pem()).unwrap();
        end_s as f64
    };
    let end_s = issue(5);
    let tls = [format!("tls.certificate_file={:?}", file("certificate")), format!("tls.key_file={:?}", file("key"))];
    let mut cluster = Cluster::one(&[&tls[0], &tls[1], "tls.allow_plain=true", "cluster.shards=1"]).await;
    cluster.set(&[&token_file(dir.path()), "access.first_mode=required"]);
    cluster.crash().await;
    let http = &cluster.http;
    let settings = until("settings", TIMEOUT, || http.try_json("/admin/v1/settings", &[])).await;
    assert_eq!(settings["cluster"]["access.mode"], "off");

    new_token(http, "ingest", "a");
    let gauge = async |name: &str| -> f64 {
        let text = http.get("/metrics", &[]).await.text();
        text.lines().find(|line| line.starts_with(name)).unwrap().rsplit(' ').next().unwrap().parse().unwrap()
    };
    let certificate = "trine_certificate_expiry_time_seconds{key=\"tls.certificate_file\"";
    assert_eq!(gauge(certificate).await, end_s);
    assert!((end_s..end_s + 3600.0).contains(&gauge("trine_token_expiry_time_seconds{token=\"ingest\"").await));
    let warning = "tls.certificate_file is only valid until";
    for text in [admin(http, &["check"]), http.get("/api/v1/notifications", &[]).await.text()] {
        assert!(text.contains(warning) && text.contains("token ingest expires"), "{text}");
    }
    let end_s = issue(90);
    until("the renewal", TIMEOUT, || async {
        (gauge(certificate).await == end_s).then_some(()).ok_or_else(String::new)
    })
    .await;
    let text = admin(http, &["check"]);
    assert!(!text.contains(warning) && text.contains("requests need no token"), "{text}");
}
