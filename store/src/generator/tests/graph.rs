//! Edges of the service graph.
use super::*;

/// Samples after all waits, which must have the same edges in every rotation and mirror image of the spans.
fn samples(settings: &Settings, spans: &[Sent]) -> Samples {
    let mut spans = spans.to_vec();
    let mut last: Option<Samples> = None;
    for turn in 0..2 * spans.len() {
        spans.rotate_left(1);
        if turn == spans.len() {
            spans.reverse();
        }
        let mut shard = Shard::new(settings.clone());
        for span in spans.chunks(1) {
            shard.send(span);
            shard.restart();
        }
        shard.wait(10);
        assert!(!shard.status().is_waiting);
        let samples = shard.collect();
        last.iter().for_each(|last| assert_eq!(last.lines(REQUESTS), samples.lines(REQUESTS), "turn {turn}"));
        last = Some(samples);
    }
    last.unwrap()
}

#[test]
fn spans_make_their_edges_in_any_order() {
    let check = |spans: &[Sent], edges: &[&str]| assert_eq!(samples(&settings(&[]), spans).lines(REQUESTS), edges);
    let client = || span("a", CLIENT, 1, 0);
    let named = || client().attribute("peer.service", "p");
    check(&[named(), span("b", SERVER, 2, 1)], &["client=a server=b 1"]);
    check(&[named()], &["client=a connection_type=virtual_node server=p 1"]);
    check(&[span("b", SERVER, 2, 0)], &["client=user connection_type=virtual_node server=b 1"]);
    check(&[client(), span("b", SERVER, 2, 9), span("", SERVER, 3, 1), span("c", 1, 4, 1)], &[]);
    check(&[client(), span("b", SERVER, 2, 1).field(intrinsic::TRACE_ID, Value::Bytes(vec![8; 16]))], &[]);
    let fan_out = [span("a", 4, 1, 0), span("b", 5, 2, 1), span("b", 5, 3, 1)];
    check(&fan_out, &["client=a connection_type=messaging_system server=b 2"]);

    let mut call = client();
    for (key, value, server) in [
        ("db.system", "redis", "redis"),
        ("db.namespace", "carts", "carts"),
        ("network.peer.address", "h", "h"),
        ("network.peer.port", "1", "h:1"),
        ("server.address", "s", "s"),
        ("peer.service", "p", "p"),
    ] {
        call = call.attribute(key, value);
        check(&[call.clone()], &[&format!("client=a connection_type=database server={server} 1")]);
    }
}

#[test]
fn spans_that_share_an_id_are_two_spans_and_one_edge() {
    let spans = [span("a", CLIENT, 1, 0), span("c", SERVER, 2, 1), span("b", SERVER, 1, 0), span("b", CLIENT, 2, 1)];
    let spans = spans.into_iter().chain([span("c", CLIENT, 3, 2), span("d", SERVER, 4, 3)]);
    let spans: Vec<Sent> = spans.map(|span| span.field(intrinsic::SCOPE_NAME, Value::Empty)).collect();
    let samples = samples(&settings(&[]), &spans);
    assert_eq!(samples.lines(REQUESTS), ["client=a server=b 1", "client=b server=c 1", "client=c server=d 1"]);
    assert_eq!(samples.sum(CALLS), 6.0);
}

#[test]
fn edges_have_failures_latencies_and_dimensions() {
    use Feature as F;
    let options = [F::ClientServerPrefix, F::MessagingLatency, F::VirtualNodeLabel, F::ConnectionInfo];
    let with = |options| Settings { graph_dimensions: names(&["k8s.zone"]), ..settings(options) };
    let producer = span("a", 4, 1, 0).attribute("k8s.zone", "x").field(intrinsic::STATUS_CODE, Value::Int(2));
    let consumer = span("b", 5, 2, 1).attribute("k8s.zone", "y").field(intrinsic::DURATION_NS, Value::Int(500 * MS));
    let spans = [producer, consumer.at(NOW_MS + 2250)];
    let found = samples(&with(&options), &spans);
    for (metric, value) in [
        ("request_failed_total", 1.0),
        ("request_client_seconds_sum", 0.25),
        ("request_server_seconds_sum", 0.5),
        ("request_messaging_system_seconds_sum", 2.0),
        ("connection_info", 1.0),
    ] {
        let line =
            format!("client=a client_k8s_zone=x connection_type=messaging_system server=b server_k8s_zone=y {value}");
        assert_eq!(found.lines(&format!("traces_service_graph_{metric}")), [line]);
    }
    assert_eq!(
        samples(&with(&[]), &spans).lines(REQUESTS),
        ["client=a connection_type=messaging_system k8s_zone=y server=b 1"]
    );
    let root = samples(&with(&options), &[span("b", SERVER, 1, 0).attribute("peer.service", "p")]);
    assert_eq!(root.lines(REQUESTS), ["client=p connection_type=virtual_node server=b virtual_node=client 1"]);
}

#[test]
fn an_outage_does_not_use_up_the_wait() {
    let mut shard = Shard::new(settings(&[]));
    shard.send(&[span("a", CLIENT, 1, 0), span("a", CLIENT, 3, 0)]);
    shard.jump(20_000);
    shard.send(&[span("b", SERVER, 2, 1)]);
    shard.wait(8);
    shard.send(&[span("late", SERVER, 4, 3)]);
    assert_eq!(shard.collect().lines(REQUESTS), ["client=a server=b 1"]);
}
