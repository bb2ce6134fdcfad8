//! The requests that follow each kind of refusal.
use std::sync::Mutex;

use bytes::Bytes;
use http::Response;
use serde_json::{Value, json};

use super::*;
use crate::config::discovery::KubernetesSdConfig;
use crate::http::mock::Mock;
use crate::kubernetes::{Kind, Watch};

const FIRST: &str = "limit=500&resourceVersion=0";
const WATCH: &str = "watch=true&allowWatchBookmarks=true&resourceVersion=7&timeoutSeconds=50";

fn answer(status: u16, body: &Value) -> Response<Bytes> {
    Response::builder().status(status).body(Bytes::from(format!("{body}\n"))).unwrap()
}

fn page(next: &str) -> Response<Bytes> {
    answer(200, &json!({"metadata": {"resourceVersion": "7", "continue": next}, "items": []}))
}

fn failure(status: &Value) -> Response<Bytes> {
    answer(200, &json!({"type": "ERROR", "object": status}))
}

/// Gives the answers in turn. Returns the parameters of their requests, and of the next one.
async fn requests(answers: Vec<Response<Bytes>>) -> Vec<String> {
    let count = answers.len();
    let answers = Mutex::new(answers.into_iter());
    let mut server = Mock::start(move |_| std::future::ready(answers.lock().unwrap().next().unwrap_or_default())).await;
    let config = KubernetesSdConfig { api_server: server.address.clone(), ..KubernetesSdConfig::default() };
    let _watch = Watch::join(&Access::from_config(&config), Query::new(Kind::Pod, ""));
    let mut seen = Vec::new();
    for _ in 0..=count {
        seen.push(server.next().await.uri().query().unwrap().to_owned());
    }
    seen
}

#[tokio::test]
async fn a_server_in_trouble_gets_no_new_list() {
    for code in [401, 429, 500, 503, 504] {
        let answers = vec![page(""), answer(code, &Value::Null), failure(&json!({"code": code}))];
        assert_eq!(requests(answers).await, [FIRST, WATCH, WATCH, WATCH], "{code}");
    }
    assert_eq!(requests(vec![answer(503, &Value::Null)]).await, [FIRST, FIRST]);
}

#[tokio::test]
async fn a_list_passes_the_cache_only_if_the_server_lacks_the_last_version() {
    let too_large = json!({"code": 504, "details": {"causes": [{"reason": "ResourceVersionTooLarge"}]}});
    for (code, status) in [(410, json!({"code": 410})), (504, too_large)] {
        let seen = requests(vec![page(""), failure(&status), answer(code, &status), page("c"), page("")]).await;
        assert_eq!(seen, [FIRST, WATCH, "resourceVersion=7", "limit=500", "limit=500&continue=c", WATCH]);
    }
}

#[tokio::test]
async fn a_list_that_is_too_long_for_one_answer_comes_in_pages() {
    assert_eq!(requests(vec![Response::new(vec![0_u8; 65 << 20].into())]).await, [FIRST, "limit=500"]);
}

#[tokio::test]
async fn no_request_comes_earlier_than_the_server_has_asked_for() {
    let busy = Response::builder().status(429).header("Retry-After", "1").body(Bytes::new()).unwrap();
    let in_watch = failure(&json!({"code": 503, "details": {"retryAfterSeconds": 1}}));
    let began = Instant::now();
    assert_eq!(requests(vec![busy, page(""), in_watch]).await, [FIRST, FIRST, WATCH, WATCH]);
    // A slow machine cannot break a lower bound.
    assert!(began.elapsed() >= Duration::from_secs(2));
}
