//! The requests and batches of a reader, for answers that a test chooses.
use std::sync::Mutex;

use bytes::Bytes;
use http::Response;
use serde_json::{Value, json};

use super::*;
use crate::config::discovery::KubernetesSdConfig;
use crate::http::mock::Mock;

const LIST: &str = "limit=500";
const PROBE: &str = "limit=1";

fn watch_from(version: u64) -> String {
    format!("watch=true&allowWatchBookmarks=true&resourceVersion={version}&timeoutSeconds=50")
}

fn event(version: u64) -> Value {
    json!({"metadata": {"resourceVersion": version.to_string()}})
}

fn answer(status: u16, lines: &[Value]) -> Response<Bytes> {
    let body: String = lines.iter().map(|line| format!("{line}\n")).collect();
    Response::builder().status(status).body(Bytes::from(body)).unwrap()
}

fn listed(version: u64, next: &str, events: &[u64]) -> Response<Bytes> {
    let items: Vec<Value> = events.iter().copied().map(event).collect();
    answer(200, &[json!({"metadata": {"resourceVersion": version.to_string(), "continue": next}, "items": items})])
}

fn change(kind: &str, version: u64) -> Value {
    json!({"type": kind, "object": event(version)})
}

fn failure(code: u16) -> Value {
    json!({"type": "ERROR", "object": {"code": code}})
}

/// Results of a reader that has used up the answers of its server.
#[derive(Default)]
struct Played {
    requests: Vec<String>,
    /// Version of each line.
    lines: Vec<u64>,
    /// Version of the last batch that had one.
    version: Option<u64>,
    failures: usize,
}

/// Reads until the server refuses with 418, which it does after the last answer.
async fn play(version: u64, answers: Vec<Response<Bytes>>) -> Played {
    let count = answers.len();
    let answers = Mutex::new(answers.into_iter());
    let next = move |_| std::future::ready(answers.lock().unwrap().next().unwrap_or_else(|| answer(418, &[])));
    let mut server = Mock::start(next).await;
    let config = KubernetesSdConfig { api_server: server.address.clone(), ..KubernetesSdConfig::default() };
    let mut reader = EventReader { access: Access::from_config(&config), ..EventReader::new(None, version) };
    let mut played = Played::default();
    loop {
        match reader.read().await {
            Ok(batch) => {
                let version = |line: &EventLine| line.text.split(['=', ' ']).nth(1).unwrap().parse::<u64>().unwrap();
                played.lines.extend(batch.lines.iter().map(version));
                played.version = batch.version.or(played.version);
            }
            Err(error) if error.status() == Some(418) => break,
            Err(_) => played.failures += 1,
        }
    }
    for _ in 0..count {
        played.requests.push(server.next().await.uri().query().unwrap().to_owned());
    }
    played
}

#[tokio::test]
async fn a_list_in_pages_has_no_version_before_its_end() {
    let played = play(0, vec![listed(9, "c", &[8, 3])]).await;
    assert_eq!((played.lines, played.version), (vec![8, 3], None));
    let watched = answer(200, &[change("ADDED", 10), change("MODIFIED", 11), change("DELETED", 12)]);
    let played = play(0, vec![listed(9, "c", &[8]), listed(9, "", &[3]), listed(12, "", &[]), watched]).await;
    assert_eq!(played.requests, [LIST, "limit=500&continue=c", PROBE, &watch_from(9)]);
    assert_eq!((played.lines, played.version, played.failures), (vec![8, 3, 10, 11], Some(12), 0));
}

#[tokio::test]
async fn a_failed_watch_continues_behind_its_last_line() {
    let probe = || listed(20, "", &[]);
    let half = answer(200, &[change("ADDED", 6), failure(500)]);
    let rest = answer(200, &[change("ADDED", 7)]);
    let played = play(5, vec![probe(), half, probe(), answer(403, &[]), probe(), rest]).await;
    assert_eq!(played.requests, [PROBE, &watch_from(5), PROBE, &watch_from(6), PROBE, &watch_from(6)]);
    assert_eq!((played.lines, played.version, played.failures), (vec![6, 7], Some(7), 1));
}

#[tokio::test]
async fn a_watch_that_cannot_continue_leads_to_a_list_of_the_newer_events() {
    let too_long = Response::new(vec![b'x'; 9 << 20].into());
    for refusal in [answer(200, &[failure(410)]), answer(410, &[]), too_long] {
        let played = play(5, vec![listed(9, "", &[]), refusal, listed(9, "", &[4, 8, 5, 6])]).await;
        assert_eq!(played.requests, [PROBE, &watch_from(5), LIST]);
        assert_eq!((played.lines, played.version, played.failures), (vec![8, 6], Some(9), 0));
    }
}

#[tokio::test]
async fn a_server_that_is_back_at_an_earlier_version_is_read_from_the_start() {
    let played = play(50, vec![listed(9, "", &[]), listed(9, "", &[4, 8])]).await;
    assert_eq!(played.requests, [PROBE, LIST]);
    assert_eq!((played.lines, played.version), (vec![4, 8], Some(9)));
}

#[tokio::test]
async fn a_slow_list_outlives_its_version() {
    let expired = answer(410, &[json!({"metadata": {"continue": "d"}})]);
    let played = play(0, vec![listed(9, "c", &[8]), expired, listed(30, "", &[3, 25])]).await;
    assert_eq!(played.requests, [LIST, "limit=500&continue=c", "limit=500&continue=d"]);
    assert_eq!((played.lines, played.version), (vec![8, 3, 25], Some(9)));
    let played = play(0, vec![listed(9, "c", &[8]), answer(410, &[]), listed(30, "", &[8, 3])]).await;
    assert_eq!(played.requests, [LIST, "limit=500&continue=c", LIST]);
    assert_eq!((played.lines, played.version), (vec![8, 8, 3], Some(30)));
}

#[tokio::test]
async fn pages_shrink_until_they_fit() {
    let long = || Response::new(vec![0_u8; PAGE_BYTES_MAX + 1].into());
    let played = play(0, vec![long(), long(), listed(9, "", &[8])]).await;
    assert_eq!(played.requests, [LIST, "limit=50", "limit=5"]);
    assert_eq!((played.lines, played.failures), (vec![8], 0));
}
