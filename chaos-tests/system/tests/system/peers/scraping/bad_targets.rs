//! Targets that misbehave are down with a reason, store nothing of their pages, and leave a good target alone.
mod site;

use std::io::Write;
use std::time::Duration;

use flate2::Compression;
use flate2::write::DeflateEncoder;
use serde_json::Value;
use trine_test_kit::{judges_time, until};

use self::site::{Answer, Site, TEXT, head};
use super::{GLOBAL, config_file, ensure, query, trine_targets, until_series, write};
use crate::peers::{TIMEOUT, data, items, protocol_cluster, text};

/// The path of each bad target, and a part of its reason.
const BAD: [(&str, &str); 10] = [
    ("slow", "context deadline exceeded"),
    ("never", "context deadline exceeded"),
    ("500", "server returned HTTP status 500 Internal Server Error"),
    ("html", "received unsupported Content-Type \"text/html\""),
    ("endless-gzip", "raise `node.memory_bytes`"),
    ("10-gb", "raise `node.memory_bytes`"),
    ("redirect", "stopped after 10 redirects"),
    ("cut-answer", "unexpected EOF"),
    ("half-page", "while parsing"),
    ("no-eof", "data does not end with # EOF"),
];
/// Every bad page begins with this sample, which must not be stored.
const LINE: &[u8] = b"of_bad_page 1\n";
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3];

/// Lines that deflate has compressed and flushed. They refer to no earlier bytes, so a stream can repeat them.
fn deflated_lines() -> Vec<u8> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&LINE.repeat(1 << 16)).and_then(|()| encoder.flush()).expect("a vector takes all bytes");
    encoder.get_ref().clone()
}

fn answer(path: &str, deflated: &[u8]) -> Answer {
    let ok = |headers: &[&str]| head("200 OK", headers);
    let endless = |start, piece| Answer::Endless { start, piece, pause: Duration::ZERO };
    match path {
        "/good" => Answer::whole("200 OK", TEXT, b"of_good_page 1\n"),
        "/slow" => Answer::Endless { start: ok(&[TEXT]), piece: LINE.to_vec(), pause: Duration::from_millis(200) },
        "/never" => Answer::Never,
        "/500" => Answer::whole("500 Internal Server Error", TEXT, LINE),
        "/html" => Answer::whole("200 OK", "content-type: text/html", b"<html>Sign in</html>"),
        "/endless-gzip" => {
            endless([ok(&[TEXT, "content-encoding: gzip"]), GZIP_HEADER.to_vec()].concat(), deflated.to_vec())
        }
        "/10-gb" => endless(ok(&[TEXT, "content-length: 10000000000"]), LINE.repeat(1 << 16)),
        "/redirect" => Answer::whole("302 Found", "location: /redirect", b""),
        "/cut-answer" => Answer::Bytes([&ok(&[TEXT, "content-length: 1000"]), LINE].concat()),
        "/half-page" => Answer::whole("200 OK", TEXT, &[LINE, b"of_bad_page{half=\"a"].concat()),
        "/no-eof" => Answer::whole("200 OK", "content-type: application/openmetrics-text; version=1.0.0", LINE),
        _ => Answer::whole("404 Not Found", TEXT, b""),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn bad_targets_are_down_with_a_reason_and_a_good_one_stays_up() {
    let deflated = deflated_lines();
    let site = Site::start(move |path| answer(path, &deflated)).await;
    let group = |path: &str| {
        format!("  - {{targets: ['{}'], labels: {{__metrics_path__: /{path}, kind: '{path}'}}}}\n", site.address)
    };
    let groups = BAD.map(|(path, _)| group(path)).concat() + &group("good");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    write(&file, &format!("{GLOBAL}scrape_configs:\n- job_name: mixed\n  static_configs:\n{groups}"));
    // A small budget ends the huge pages before their time limit does.
    let cluster = protocol_cluster(&[&config_file(&file), "node.memory_bytes=128MiB"]).await;
    for node in &cluster.nodes {
        for (path, reason) in BAD {
            until(&format!("the reason of /{path}"), TIMEOUT, || async {
                let mut found = items(&data(&node.http, "/api/v1/targets", &[]).await?["activeTargets"]).to_vec();
                found.iter().filter(|target| target["labels"]["kind"] == "good").for_each(assert_unharmed);
                found.retain(|target| target["labels"]["kind"] == path);
                ensure(found.iter().any(|t| t["health"] == "down" && text(&t["lastError"]).contains(reason)), &found)
            })
            .await;
        }
    }
    let node = &cluster.http;
    until_series(node, "count_over_time(up[5m]) >= 4", BAD.len() + 1).await;
    until_series(node, "max_over_time(up{kind!='good'}[5m]) == 0", BAD.len()).await;
    until_series(node, "up{kind='good'} == 1 and count_over_time(of_good_page[5m]) >= 3", 1).await;
    if judges_time() {
        let good = query(node, "min_over_time(up{kind='good'}[5m]) == 1").await;
        assert_eq!(good.unwrap().len(), 1, "{:?}", query(node, "up{kind='good'}[5m]").await);
    }
    assert_eq!(query(node, "of_bad_page[5m]").await, Ok(Vec::new()));
    until("the targets that are down", TIMEOUT, || async {
        let shown = trine_targets(node, &["--health", "down"]);
        if shown.contains("HTTP status 500") && !shown.contains("/good") { Ok(()) } else { Err(shown) }
    })
    .await;
}

/// Checks that the good target has no error but a timeout, which a starved node also causes.
fn assert_unharmed(target: &Value) {
    let error = text(&target["lastError"]);
    assert!(error.is_empty() || error.contains("context deadline exceeded"), "{target}");
}
