//! Names, labels and values of span metrics, and their bounds.
use super::*;

const OWN: &str = "service=a span_kind=SPAN_KIND_SERVER span_name=get status_code=STATUS_CODE_UNSET";

#[test]
fn spans_make_calls_sizes_and_both_histograms_with_exemplars() {
    let mut shard = Shard::new(settings(&[Feature::NativeHistograms]));
    shard.send(&[span("a", SERVER, 1, 0), span("a", SERVER, 2, 0).field(intrinsic::DURATION_NS, Value::Int(500 * MS))]);
    let first = shard.collect();
    assert_eq!(first.lines(CALLS), [format!("{OWN} 2")]);
    let buckets = [("+Inf", 2), ("0.25", 1), ("1", 2)].map(|(le, count)| format!("le={le} {OWN} {count}"));
    assert_eq!(first.lines("traces_spanmetrics_latency_bucket"), buckets);
    let sums = ["latency_sum", "latency_count", "latency"].map(|name| first.sum(&format!("traces_spanmetrics_{name}")));
    assert_eq!(sums, [0.75, 2.0, 2.0]);
    // Each span has 55 bytes in OTLP.
    assert!((first.sum("traces_spanmetrics_size_total") - 110.0).abs() <= 4.0);
    let exemplars: Vec<_> = first.exemplars.iter().map(|(labels, seconds)| (labels.get("le"), *seconds)).collect();
    assert_eq!(exemplars, [(None, 0.5), (Some("1"), 0.5)]);
    assert_eq!(shard.status().series_count, first.now.len() as u64);
    assert_eq!(shard.collect().exemplars, []);
}

#[test]
fn a_series_begins_with_zero_until_that_is_stored_and_ends_after_silence() {
    let mut shard = Shard::new(settings(&[]));
    shard.send(&[span("a", 1, 1, 0)]);
    for _ in 0..2 {
        shard.stored_ms = 0;
        let samples = shard.collect();
        let zeros: Vec<_> = samples.now.iter().map(|(labels, _)| (labels.clone(), 0.0)).collect();
        assert_eq!((samples.sum(CALLS), samples.earlier), (1.0, zeros));
        shard.restart();
    }
    shard.jump(14 * 60_000);
    let later = shard.collect();
    assert_eq!((later.sum(CALLS), later.earlier), (1.0, vec![]));
    shard.jump(60_000);
    assert_eq!((shard.collect().now, shard.status().bytes), (vec![], 0));
}

#[test]
fn dimensions_become_labels_of_any_type_and_never_take_a_name_twice() {
    let span_dimensions = names(&["env", "span.name", "le", "9é", "a.b", "a_b", "absent"]);
    let mut shard = Shard::new(Settings { span_dimensions, ..settings(&[Feature::StatusMessage]) });
    let sent = span("a", SERVER, 1, 0)
        .with(Scope::Resource, "env", text("prod"))
        .attribute("env", "test")
        .attribute("a.b", "first")
        .attribute("a_b", "second")
        .with(Scope::Record, "span.name", Value::Int(-5))
        .with(Scope::Record, "le", Value::Double(1.5))
        .with(Scope::Record, "9é", Value::Array(vec![Value::Bool(true), Value::Bytes(vec![255])]))
        .field(intrinsic::STATUS_MESSAGE, text(&"€".repeat(1000)));
    shard.send(&[sent]);
    let message = "€".repeat(682);
    let line = format!("_9_=[true,ff] __le=1.5 __span_name=-5 a_b=first env=prod {OWN} status_message={message} 1");
    assert_eq!(shard.collect().lines(CALLS), [line]);
}

#[test]
fn resources_make_target_and_host_info() {
    let mut shard = Shard::new(Settings {
        host_identifiers: names(&["k8s.node.name", "host.id"]),
        target_excluded: names(&["pid"]),
        ..settings(&[Feature::TargetInfo, Feature::HostInfo])
    });
    let resource = [("service.namespace", "n"), ("service.instance.id", "i"), ("host.id", "h"), ("pid", "1")];
    let full =
        resource.iter().fold(span("a", SERVER, 1, 0), |s, (key, value)| s.with(Scope::Resource, key, text(value)));
    shard.send(&[full, span("a", SERVER, 2, 0)]);
    let samples = shard.collect();
    assert_eq!(samples.lines("traces_target_info"), ["host_id=h instance=i job=n/a 1"]);
    assert_eq!(samples.lines("traces_host_info"), ["grafana_host_id=h host_source=host.id 1"]);
    assert_eq!(samples.lines(CALLS), [format!("instance=i job=n/a {OWN} 1"), format!("job=a {OWN} 1")]);
}

#[test]
fn a_sampled_span_counts_for_those_that_were_dropped() {
    let cases = [(0.1, "", 10.0), (0.1, "x=y, ot=rv:1;th:c", 4.0), (0.0, "ot=th:", 1.0), (f64::NAN, "ot=th:zz", 1.0)];
    for (ratio, state, calls) in cases {
        let mut shard = Shard::new(Settings { span_multiplier: "r".to_owned(), ..settings(&[Feature::SpanThreshold]) });
        let sent = span("a", 1, 1, 0).with(Scope::Record, "r", Value::Double(ratio));
        shard.send(&[sent.field(intrinsic::TRACE_STATE, text(state))]);
        let samples = shard.collect();
        assert_eq!([CALLS, "traces_spanmetrics_latency_count"].map(|name| samples.sum(name)), [calls; 2], "{state}");
    }
}

#[test]
fn new_buckets_restart_the_histogram_and_keep_the_counters() {
    let mut shard = Shard::new(settings(&[]));
    shard.send(&[span("a", SERVER, 1, 0)]);
    shard.collect();
    shard.configure(Settings { span_buckets: vec![5.0], ..settings(&[]) });
    shard.send(&[span("a", SERVER, 2, 0)]);
    let samples = shard.collect();
    assert_eq!(
        samples.lines("traces_spanmetrics_latency_bucket"),
        [format!("le=+Inf {OWN} 1"), format!("le=5 {OWN} 1")]
    );
    assert_eq!((samples.sum(CALLS), samples.earlier.len()), (2.0, 4));
    shard.configure(Settings::default());
    assert_eq!(shard.collect().now, []);
}

#[test]
fn strange_spans_break_no_histogram_and_no_graph() {
    let mut shard = Shard::new(settings(&[Feature::NativeHistograms]));
    let lasting = |id, ns| span("a", 1, id, 0).field(intrinsic::DURATION_NS, Value::Int(ns));
    shard.send(&[lasting(1, -5), lasting(2, i64::MIN), lasting(3, NOW_MS * MS).at(1)]);
    shard.send(&[lasting(4, i64::MAX), lasting(5, 1).at(1), lasting(6, 1).at(4_102_444_800_000)]);
    // An unknown kind, a span that is its own parent, and a cycle.
    shard.send(&[span("a", -9, 7, 0), span("a", SERVER, 8, 8), span("a", CLIENT, 9, 10), span("b", SERVER, 10, 9)]);
    shard.wait(10);
    let samples = shard.collect();
    assert_eq!((samples.sum(CALLS), shard.status().counts.late), (7.0, 3));
    assert_eq!(samples.sum("traces_spanmetrics_latency_sum"), 1.0);
    assert_eq!(samples.lines(REQUESTS), ["client=a server=b 1"]);
}

#[test]
fn a_name_for_each_request_fills_one_series_and_is_blamed() {
    for (series_max, bytes_max, names_max) in [(400, 4 << 20, 25), (0, 512 << 10, 100)] {
        let mut shard = Shard::new(Settings { series_max, ..settings(&[]) });
        shard.clock.bytes_max = bytes_max;
        shard.jump(0);
        let named = |id| span("a", 1, id, 0).field(intrinsic::NAME, text(&format!("/user/{id}")));
        shard.send(&(1..=1000).map(named).collect::<Vec<_>>());
        shard.send(&[span("a", CLIENT, 2000, 0), span("b", SERVER, 2001, 2000)]);
        let samples = shard.collect();
        let calls = samples.lines(CALLS);
        let kept = calls.len() - 1;
        assert!((20..=names_max).contains(&kept), "{kept}");
        assert_eq!(calls[0], format!("metric_overflow=true {}", 1002 - kept));
        assert_eq!(
            samples.lines("traces_overflow_label_values"),
            [format!("label=span_name processor=span-metrics {kept}")]
        );
        assert_eq!(samples.lines(REQUESTS), ["client=a server=b 1"], "the graph has room of its own");
    }
}
