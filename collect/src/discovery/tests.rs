//! Discovery by HTTP against a server of the test, and helpers for the tests of all kinds.
use std::sync::Mutex;

use bytes::Bytes;
use http::{Response, StatusCode};
use trine_query::go::yaml;

use super::*;
use crate::config::ScrapeConfig;
use crate::http::mock::Mock;

/// Starts the discovery of a job that is written in YAML.
pub(crate) fn start(job: &str) -> Discoverer {
    let job: ScrapeConfig = yaml::read(job).unwrap();
    Discoverer::start_for(&job.job_name, &job.discovery)
}

/// Waits until the targets meet a condition.
pub(crate) async fn until(discoverer: &Discoverer, holds: impl FnMut(&Found) -> bool) -> Found {
    let mut found = discoverer.found();
    let waited = tokio::time::timeout(Duration::from_secs(60), found.wait_for(holds)).await;
    waited.unwrap_or_else(|_| panic!("found {:#?}", discoverer.found().borrow())).unwrap().clone()
}

pub(crate) fn addresses(found: &Found) -> Vec<String> {
    found.groups().flat_map(TargetGroup::targets).map(|labels| labels[ADDRESS].clone()).collect()
}

#[tokio::test]
async fn the_last_good_list_outlasts_a_server_that_flaps_or_lists_a_million_targets() {
    let list = |last: &str| format!(r#"[{{"targets": ["a:1"]}}, {{"targets": [{last}]}}]"#);
    let answer = Arc::new(Mutex::new((StatusCode::OK, Bytes::from(list(r#""b:2""#)))));
    let served = answer.clone();
    let server = Mock::start(move |_| {
        let (status, body) = served.lock().unwrap().clone();
        async move { Response::builder().status(status).header("content-type", "application/json").body(body).unwrap() }
    })
    .await;
    let url = format!("http://{}", server.address);
    let discoverer = start(&format!("{{job_name: flaps, http_sd_configs: [{{url: '{url}', refresh_interval: 3s}}]}}"));
    let failures = || {
        let labels = [("config", "flaps".to_owned()), ("mechanism", "http".to_owned())];
        counters().into_iter().find(|row| row.1 == labels).map(|row| row.2)
    };
    let first = until(&discoverer, Found::is_complete).await;
    assert_eq!(failures(), Some(0));

    let million = list(&vec![r#""c:3""#; 1_000_000].join(","));
    for (status, body, reason) in [(StatusCode::BAD_GATEWAY, list(""), "502"), (StatusCode::OK, million, "128 MiB")] {
        *answer.lock().unwrap() = (status, body.into());
        let found = until(&discoverer, |found| found.errors().any(|error| error.contains(reason))).await;
        assert_eq!(addresses(&found), ["a:1", "b:2"]);
    }
    assert!(failures() >= Some(2));

    *answer.lock().unwrap() = (StatusCode::OK, list(r#""d:4""#).into());
    let last = until(&discoverer, |found| found.errors().count() == 0).await;
    assert_eq!(addresses(&last), ["a:1", "d:4"]);
    let kept = first.shared_groups().zip(last.shared_groups()).map(|((_, old), (_, new))| Arc::ptr_eq(old, new));
    assert_eq!(kept.collect::<Vec<_>>(), [true, false]);
}

#[test]
fn lists_of_tiny_items_are_refused_before_they_are_read() {
    for (item, count) in [("{},", 500_000), (r#""","#, 3_000_000)] {
        let text = format!("[{}", item.repeat(count));
        assert!(matches!(list::json(text.as_bytes(), "", ("a", "")), Err(list::ListError::Memory)), "{item}");
    }
}

#[test]
fn damaged_answers_cause_no_panic() {
    let page = r#"{"metadata":{"resourceVersion":"1"},"items":[{"metadata":{"name":"a","namespace":"é"},
        "ports":[{"port":1}],"endpoints":[{"addresses":["::1"],"targetRef":{"kind":"Pod","namespace":"é","name":"a"}}],
        "spec":{"containers":[{"ports":[{}]}],"rules":[{}]},
        "status":{"podIP":"x","addresses":[{"type":"InternalIP"}]}}]}"#;
    let event = r#"{"type":"ADDED","object":{"metadata":{"resourceVersion":"2"},"subsets":null}}"#;
    for answer in [page, event, r#"[{"targets":["a"],"labels":{"b":"c"}}]"#] {
        for position in 0..answer.len() {
            let mut bytes = answer.as_bytes().to_vec();
            bytes[position] = b'0';
            fuzz(&bytes);
        }
    }
}

/// All labels of the target at an address as `name=value`, without the prefix of its kind of discovery.
pub(crate) fn labels_at(found: &Found, address: &str, prefix: &str) -> Vec<String> {
    let labels = found.groups().flat_map(TargetGroup::targets).find(|labels| labels[ADDRESS] == address).unwrap();
    labels.iter().filter_map(|(name, value)| Some(format!("{}={value}", name.strip_prefix(prefix)?))).collect()
}
