//! `trine import --from-tempo`, and `trine export` of a Tempo's traces.
//!
//! The long form runs the program in `TRINE_TEMPO`. The short forms have its recorded answers, which lack the list of
//! services, and a [`model`] for kills and [`faults`].
mod data;
mod faults;
mod model;
mod peer;

use opentelemetry_proto::tonic::trace::v1::TracesData;
use prost::Message;
use tokio::process::Command;
use trine_test_kit::{Cluster, now_ms};

use self::data::{CUT, DAY_S, History, Part, ZIPKIN, names, send, stored};
use self::model::Model;
use super::source::{Fault, Request, Source, assert_has, counts_by_day, keeping_node, run, trine};
use crate::harness::{Ids, json_of, optional_program, spans_of};

const RECORDING: &str = "tempo";

/// A midnight so long ago that Tempo has the hours around it in its blocks.
fn midnight_s() -> u64 {
    (now_ms() as u64 / 1000 / DAY_S - 1) * DAY_S
}

fn import(node: &Cluster, source: &Source, flags: &str) -> Command {
    let mut command = trine(node.dir(), &format!("import --from-tempo {} {flags}", source.url));
    command.env("TRINE_URL", &node.url);
    command
}

fn number(request: &Request, name: &str) -> u64 {
    request.parameter(name).map_or(0, |text| text.parse().unwrap())
}

/// Makes the source refuse larger pages, as `max_result_limit` does.
fn limit_pages(source: &Source, max: u64) {
    source.fault(move |request| (number(request, "limit") > max).then(|| Fault::Status(400, "limit too large".into())));
}

fn lookups(source: &Source) -> usize {
    source.requests().iter().filter(|request| request.target.starts_with("/api/v2/traces/")).count()
}

#[tokio::test]
async fn a_real_tempo_gives_every_span_once() {
    let Some(program) = optional_program("TRINE_TEMPO", "the import from a real Tempo") else { return };
    let node = keeping_node().await;
    let history = History::around(midnight_s());
    let (url, _tempo) = peer::start(&program, node.dir(), &history).await;
    let source = Source::recording(RECORDING, &url, history.midnight_s as i64 * 1000).await;
    moves_in(&node, &source, &history).await;
    source.save();
}

#[tokio::test]
async fn a_real_tempo_is_imported_through_ten_kills() {
    let Some(program) = optional_program("TRINE_TEMPO", "the killed import from a real Tempo") else { return };
    let node = keeping_node().await;
    let history = History::around(midnight_s());
    let (url, _tempo) = peer::start(&program, node.dir(), &history).await;
    survives_kills(&node, &Source::before(&url).await, &history).await;
}

#[tokio::test]
async fn recorded_answers_give_every_span_once() {
    let source = Source::replaying(RECORDING).await;
    moves_in(&keeping_node().await, &source, &History::around(source.time_ms as u64 / 1000)).await;
}

#[tokio::test]
async fn ten_kills_lose_and_double_nothing() {
    let history = History::around(midnight_s());
    let source = Model::of(history.parts()).serve().await;
    survives_kills(&keeping_node().await, &source, &history).await;
    is_exported(&source, &history).await;
}

async fn moves_in(node: &Cluster, source: &Source, history: &History) {
    send(&node.http, "moved", &history.in_both).await;
    let text = run(import(node, source, &format!("--tenant moved {}", history.flags())), 0).await;
    assert_eq!(counts_by_day(&text), history.spans_by_day().map(|count| [count; 2]), "{text}");
    assert_eq!(stored(node, "moved", history.midnight_s).await, names(&history.wanted()));
    assert_eq!(lookups(source), history.traces_count());
    has_the_contents(node, history).await;

    limit_pages(source, 20);
    let text = run(import(node, source, &format!("--dry-run --match {{status=error}} {}", history.flags())), 0).await;
    assert_has(&text, &[" and 80 spans\n"]);
    is_exported(source, history).await;
}

async fn has_the_contents(node: &Cluster, history: &History) {
    let trace = async |tenant: &str, id: u64| {
        let headers = [("x-scope-orgid", tenant), ("accept", "application/protobuf")];
        let reply = node.http.get_with(&format!("/api/traces/{id:x}"), &[], &headers).await.success().unwrap();
        spans_of(&json_of(&TracesData::decode(&*reply.body).unwrap().resource_spans), Ids::Hex)
    };
    send(&node.http, "direct", &history.parts()).await;
    for id in [ZIPKIN[0], ZIPKIN[1], CUT[1]] {
        assert_eq!(trace("moved", id).await, trace("direct", id).await);
    }
    assert_has(&format!("{:?}", trace("moved", CUT[0]).await), &["€€??\""]);
}

/// The limit of the pages makes the export divide the crowded second by service.
async fn is_exported(source: &Source, history: &History) {
    limit_pages(source, 1024);
    let dir = tempfile::tempdir().unwrap();
    let (start_s, end_s) = (history.midnight_s - DAY_S / 2, history.midnight_s + DAY_S / 2);
    let flags = format!("export --signal traces --url {} --start {start_s} --end {end_s} --output out", source.url);
    let text = run(trine(dir.path(), &flags), 0).await;
    assert_has(&text, &[&format!("exported {} traces", history.traces_count())]);
    let file = TracesData::decode(&*std::fs::read(dir.path().join("out/traces-000001.pb")).unwrap()).unwrap();
    let spans = file.resource_spans.into_iter().flat_map(|group| group.scope_spans).flat_map(|scope| scope.spans);
    assert_eq!(names(&[Part { service: "", spans: spans.collect() }]), names(&history.parts()));
}

async fn survives_kills(node: &Cluster, source: &Source, history: &History) {
    send(&node.http, "killed", &history.in_both).await;
    let gate = Source::before(&node.url).await;
    let command = |rate: u32| {
        import(node, source, &format!("--tenant killed --url {} --rate {rate} {}", gate.url, history.flags()))
    };
    // The rate sets the size of the writes, so the kills fall into the hour around midnight and into the crowded second.
    for rate in [80, 80, 80, 80, 80, 400, 400, 400, 400, 400] {
        gate.kill_after(command(rate), 6).await;
    }
    source.requests();
    let text = run(command(1_000_000), 0).await;
    assert_has(&text, &["continuing the interrupted import"]);
    assert!(lookups(source) < 3_000, "the crowded second was read anew");
    assert_eq!(stored(node, "killed", history.midnight_s).await, names(&history.wanted()));
    assert_eq!(counts_by_day(&text), history.spans_by_day().map(|count| [count; 2]), "{text}");
}
