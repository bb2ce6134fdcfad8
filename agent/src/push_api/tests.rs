//! Requests of push clients, from the port to the receiver.
use trine_query::go::yaml;

use super::*;
use crate::intake::testing::{Certificates, Lane, MEMORY_BYTES, client, gzip, labels, pipeline, rules};
use crate::line::{Line, Sink, now_ns};
use crate::outbox::ClientConfig;
use crate::outbox::mock::BOUNDS;

const PUSH: &str = "/loki/api/v1/push";
const JSON: (&str, &str) = ("content-type", "application/json");
const ONE: &[u8] = br#"{"streams":[{"stream":{"app":"a"},"values":[["5","one"]]}]}"#;

fn job(server: &str, settings: &str) -> PushJob {
    let server = format!("{{http_listen_address: 127.0.0.1, http_listen_port: 0, grpc_listen_port: 0, {server}}}");
    let config = yaml::read(&format!("{{server: {server}, labels: {{job: p}}, {settings}}}")).unwrap();
    PushJob { name: "p".to_owned(), config, relabel: Vec::new(), pipeline: pipeline("[]") }
}

fn start(job: PushJob, memory_bytes: usize, lanes: &[&Lane]) -> PushApi {
    let outboxes = lanes.iter().map(|lane| lane.outbox.clone()).collect();
    lanes[0].mock.runtime().block_on(PushApi::start(job, memory_bytes, outboxes, &lanes[0].board)).unwrap()
}

/// Returns the status, the header `Retry-After` and the text of the answer.
fn post(lane: &Lane, api: &PushApi, path: &str, headers: &[(&str, &str)], body: &[u8]) -> (u16, bool, String) {
    lane.mock.runtime().block_on(async {
        let request = client().build().unwrap().post(format!("http://{}{path}", api.address())).body(body.to_vec());
        let answer =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, *value)).send().await.unwrap();
        (answer.status().as_u16(), answer.headers().contains_key("retry-after"), answer.text().await.unwrap())
    })
}

#[test]
fn a_push_in_protobuf_keeps_tenant_time_and_metadata() {
    let lane = Lane::new();
    let relabel = rules("[{source_labels: [__own], target_label: own}, {action: labelkeep, regex: 'own|job'}]");
    let api = start(PushJob { relabel, ..job("", "use_incoming_timestamp: true") }, MEMORY_BYTES, &[&lane]);
    // Another agent is the client.
    let _runtime = lane.mock.runtime().enter();
    let config = ClientConfig::new(format!("http://{}{PUSH}", api.address()));
    let sender = Outbox::open(lane.folder.path().join("sender"), &config, BOUNDS, &StatusBoard::default()).unwrap();
    let mut batch = sender.batch();
    let own = &[("__own", "x"), ("app", "a"), ("job", "other")];
    batch.push(Line { labels: own, tenant: Some("shop"), time_ns: 7, text: b"one", metadata: &[("trace_id", "1")] });
    sender.try_append(&mut batch).unwrap();
    let line = lane.mock.wait_for_lines(1).remove(0);
    assert_eq!((line.labels, line.tenant.as_deref(), line.time_ns), (labels("{job: p, own: x}"), Some("shop"), 7));
    assert_eq!((line.text, line.metadata), (b"one".to_vec(), vec![("trace_id".to_owned(), "1".to_owned())]));
}

#[test]
fn json_and_plain_lines_pass_the_stages_and_get_the_time_of_their_arrival() {
    let lane = Lane::new();
    let pipeline = pipeline("[multiline: {firstline: '^\\S', max_wait_time: 1h}]");
    let api = start(PushJob { pipeline, ..job("http_path_prefix: /in", "") }, MEMORY_BYTES, &[&lane]);
    assert_eq!(post(&lane, &api, PUSH, &[JSON], ONE).0, 404);
    assert_eq!(post(&lane, &api, "/in/ready", &[], b"").0, 200);
    assert_eq!(post(&lane, &api, &format!("/in{PUSH}"), &[JSON, ("content-encoding", "gzip")], &gzip(ONE)).0, 204);
    assert_eq!(post(&lane, &api, "/in/promtail/api/v1/raw", &[], b"two\r\n more\n\nthree").0, 204);
    let lines = lane.mock.wait_for_lines(3);
    assert_eq!(lane.mock.texts(), ["one", "two\n more", "three"]);
    assert_eq!((&lines[0].labels, &lines[0].tenant), (&labels("{app: a, job: p}"), &None));
    assert!(lines[0].time_ns > now_ns() / 2);
}

#[test]
fn equal_headers_are_one() {
    let lane = Lane::new();
    let api = start(job("", ""), MEMORY_BYTES, &[&lane]);
    assert_eq!(post(&lane, &api, PUSH, &[JSON, ("x-scope-orgid", "a"), ("x-scope-orgid", "b")], ONE).0, 400);
    assert_eq!(post(&lane, &api, PUSH, &[JSON, ("x-scope-orgid", "a")].repeat(2), ONE).0, 204);
    assert_eq!(lane.mock.wait_for_lines(1)[0].tenant.as_deref(), Some("a"));
}

#[test]
fn bad_input_is_named_and_good_entries_beside_it_are_kept() {
    let lane = Lane::new();
    let api = start(job("", ""), 1 << 20, &[&lane]);
    let mixed = br#"{"streams":[{"stream":{"app":"a"},"values":[["soon","bad"],["5","good"]]}]}"#;
    let bomb = gzip(&vec![b' '; 2 << 20]);
    for (header, body, status, word) in [
        (JSON, &mixed[..], 400, "invalid timestamp \"soon\""),
        (JSON, &ONE[..50], 400, "couldn't unmarshal"),
        (("x-scope-orgid", "a/b"), ONE, 400, "tenant"),
        (JSON, &vec![b' '; 2 << 20], 413, "smaller pieces"),
        (("content-encoding", "gzip"), &bomb, 413, "smaller pieces"),
    ] {
        let answer = post(&lane, &api, PUSH, &[header, JSON], body);
        assert!(answer.0 == status && answer.2.contains(word), "{answer:?}");
        fuzz(&body[..body.len().min(100)]);
    }
    lane.settle();
    assert_eq!((lane.mock.texts(), lane.lost("invalid")), (vec!["good".to_owned()], 1));
    assert_eq!(lane.count("trine_agent_refused_requests_total"), 4);
}

#[test]
fn one_full_outbox_gives_503_and_no_outbox_gets_the_lines_twice() {
    let (free, full) = (Lane::new(), Lane::full());
    let api = start(job("", ""), MEMORY_BYTES, &[&free, &full]);
    let (status, has_retry_after, text) = post(&free, &api, PUSH, &[JSON], ONE);
    assert_eq!((status, has_retry_after, text.trim()), (503, true, "the outbox of the client mock is full"));
    full.mock.answer(204);
    assert!(full.outbox.wait_for_room(crate::outbox::mock::PATIENCE));
    assert_eq!(post(&free, &api, PUSH, &[JSON], ONE).0, 204);
    for lane in [&free, &full] {
        assert!(lane.outbox.try_append(&mut lane.outbox.batch()).unwrap().is_durable());
        lane.settle();
        assert_eq!(lane.mock.texts(), ["one"]);
    }
}

#[test]
fn tls_serves_requests_and_a_stop_ends_idle_connections() {
    let lane = Lane::new();
    let Certificates { authority, certificate, key } = Certificates::write(lane.folder.path());
    let api = start(
        job(&format!("http_tls_config: {{cert_file: {certificate:?}, key_file: {key:?}}}"), ""),
        MEMORY_BYTES,
        &[&lane],
    );
    let authority = reqwest::Certificate::from_pem(&std::fs::read(authority).unwrap()).unwrap();
    let client = client().tls_certs_only([authority]).build().unwrap();
    lane.mock.runtime().block_on(async {
        let answer =
            client.post(format!("https://{}{PUSH}", api.address())).header(JSON.0, JSON.1).body(ONE).send().await;
        assert_eq!(answer.unwrap().status(), 204);
        api.stop().await;
    });
    assert_eq!(lane.mock.wait_for_lines(1)[0].text, b"one");
    assert_eq!(lane.board.status().sources, []);
}

#[test]
fn a_rate_limit_that_waits_stores_a_large_request_and_delays_the_next() {
    let lane = Lane::new();
    let pipeline = pipeline("[limit: {rate: 0.001, burst: 1}]");
    let api = start(PushJob { pipeline, ..job("", "") }, MEMORY_BYTES, &[&lane]);
    assert_eq!(post(&lane, &api, "/promtail/api/v1/raw", &[], b"1\n2\n3\n").0, 204);
    let next = client().build().unwrap().post(format!("http://{}{PUSH}", api.address())).header(JSON.0, JSON.1);
    let impatient = async { next.body(ONE).timeout(std::time::Duration::from_millis(200)).send().await };
    assert!(lane.mock.runtime().block_on(impatient).unwrap_err().is_timeout());
    lane.settle();
    assert_eq!(lane.mock.texts(), ["1", "2", "3"]);
}
