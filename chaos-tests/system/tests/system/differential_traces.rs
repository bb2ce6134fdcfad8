//! The same spans in Trine and in a Tempo, and the same queries of both, made up at random: the answers agree.
//!
//! `TRINE_TEMPO` names Tempo's program. Without it, the test sends and asks what a recorded run did, and compares with what
//! Tempo answered then. `TRINE_TEMPO_RECORD=N` records a run of N queries. The seed is fixed and printed first;
//! `TRINE_DIFFERENTIAL_SEED` gives another, `TRINE_DIFFERENTIAL_QUESTIONS` asks more. Where Trine differs from Tempo on purpose
//! is a list: [`rules`] and [`series`].
mod answer;
mod metrics;
pub(crate) mod questions;
mod rules;
mod sample;
mod series;
pub(crate) mod spans;
pub(crate) mod tempo;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use trine_test_kit::{Cluster, Http, now_ms, seed, until};

use self::answer::Answer;
use self::questions::{Generator, Question};
use self::rules::{Verdict, judge};
use self::sample::Sample;
use self::tempo::Tempo;
use crate::harness::cold;
use crate::harness::{optional_program, setting};

const QUERIES: usize = 1000;
const PATIENCE: Duration = Duration::from_secs(120);
const JSON: [(&str, &str); 1] = [("Content-Type", "application/json")];
/// The data is of an hour ago: Tempo answers nothing about the last 30 s.
const AGE_MS: i64 = 3_600_000;
/// Recorded spans are older than any usual retention.
const SETTINGS: [&str; 1] = ["storage.retention_s=3153600000"];
/// Part of the questions that may have an empty answer: more would show little.
const EMPTY_MAX: f64 = 0.4;
/// Differences that are shown.
const SHOWN: usize = 12;

async fn ask(http: &Http, question: &Question) -> Result<Answer, String> {
    let parameters: Vec<(&str, &str)> = question.parameters.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
    let reply = http.get(&question.path, &parameters).await;
    answer::read(reply.status, &reply.body)
}

/// Sends the requests to nodes at random.
async fn push(cluster: &Cluster, requests: &[Value], rng: &mut StdRng) {
    for request in requests {
        let node = &cluster.nodes[rng.random_range(0..cluster.nodes.len())];
        let reply = node.http.post("/v1/traces", &JSON, request.to_string().into_bytes()).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
    }
}

/// Ids of the spans that were sent, by trace.
type Sent = BTreeMap<String, BTreeSet<String>>;

/// The request without the spans that came before (rule `repeated`).
fn without_repeated(request: &Value, sent: &mut Sent) -> Value {
    let mut request = request.clone();
    let id = |span: &Value, key: &str| span[key].as_str().unwrap().to_owned();
    for resource in request["resourceSpans"].as_array_mut().unwrap() {
        for scope in resource["scopeSpans"].as_array_mut().unwrap() {
            let spans = scope["spans"].as_array_mut().unwrap();
            spans.retain(|span| sent.entry(id(span, "traceId")).or_default().insert(id(span, "spanId")));
        }
    }
    request
}

/// One kind of queries.
struct Kind {
    /// File of the recorded run.
    name: &'static str,
    /// Share of the traces that have their root.
    rooted: f64,
    /// Makes a number of queries, given the ids of all traces.
    make: fn(&mut Generator<'_>, usize, &[String]) -> Vec<Question>,
}

/// Records what a Tempo answers about new data.
async fn record(program: &str, (kind, count): (&Kind, usize), cluster: &Cluster, rng: &mut StdRng) -> Sample {
    let start_ms = (now_ms() - AGE_MS) / 1000 * 1000;
    let requests = spans::requests(start_ms, kind.rooted, rng);
    let tempo = Tempo::start(program, cluster.dir());
    until("Tempo", PATIENCE, || async { tempo.http.try_get("/ready", &[]).await?.success().map(drop) }).await;
    let mut sent = Sent::new();
    for request in &requests {
        let body = without_repeated(request, &mut sent).to_string().into_bytes();
        let reply = tempo.otlp.post("/v1/traces", &JSON, body).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
    }
    let ids: Vec<String> = sent.keys().cloned().collect();
    let questions = (kind.make)(&mut Generator::new(start_ms / 1000, rng), count, &ids);
    until("spans in Tempo's searches", PATIENCE, || all_are_found(&tempo.http, start_ms / 1000, &sent)).await;
    let mut asked = Vec::new();
    let count = questions.len();
    for question in questions {
        match ask(&tempo.http, &question).await {
            Ok(answer) => asked.push((question, answer)),
            // Rule `failures`.
            Err(reason) if reason.starts_with("500") => {}
            Err(reason) => panic!("Tempo, {question:?}: {reason}"),
        }
    }
    assert!(asked.len() > count / 10 * 9, "Tempo answered only {} of {count} questions", asked.len());
    Sample { requests, asked }
}

/// Whether a search for everything counts each span.
async fn all_are_found(http: &Http, start_s: i64, sent: &Sent) -> Result<(), String> {
    let (start, end) = ((start_s - 5).to_string(), (start_s + spans::LENGTH_S + 60).to_string());
    let parameters = [("q", "{}"), ("start", &*start), ("end", &*end), ("limit", "1000"), ("spss", "100")];
    let reply = http.try_get("/api/search", &parameters).await?.success()?;
    let found = answer::read(reply.status, &reply.body)?;
    let matched: u64 = found.values().filter_map(|trace| trace["sets"][0]["matched"].as_u64()).sum();
    let expected: usize = sent.values().map(BTreeSet::len).sum();
    if matched == expected as u64 { Ok(()) } else { Err(format!("{matched} of {expected} spans")) }
}

#[tokio::test]
async fn searches_agree_with_tempo() {
    run(Kind { name: "sample", rooted: 0.8, make: |generator, count, ids| generator.questions(count, ids) }).await;
}

#[tokio::test]
async fn metrics_agree_with_tempo() {
    // Rule `rootless`: a count cannot leave traces out.
    run(Kind {
        name: "metrics",
        rooted: 1.0,
        make: |generator, count, _| (0..count).map(|_| generator.metrics()).collect(),
    })
    .await;
}

async fn run(kind: Kind) {
    let seed: u64 = setting("TRINE_DIFFERENTIAL_SEED").unwrap_or_else(seed);
    let recorded: Option<usize> = setting("TRINE_TEMPO_RECORD");
    let count = recorded.or_else(|| setting("TRINE_DIFFERENTIAL_QUESTIONS")).unwrap_or(QUERIES);
    println!("TRINE_DIFFERENTIAL_SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let cluster = cold::prepare(Cluster::three(&SETTINGS).await).await;
    cluster.settle().await;
    let sample = match optional_program("TRINE_TEMPO", "new questions to a real Tempo") {
        Some(program) => record(&program, (&kind, count), &cluster, &mut rng).await,
        None => Sample::read(kind.name),
    };
    push(&cluster, &sample.requests, &mut rng).await;
    cold::after_load(&cluster.http).await;
    compare(&cluster, &sample.asked, seed).await;
    if recorded.is_some() {
        sample.write(kind.name);
    }
}

/// Asks the nodes in turn, the second half of the questions after everything was sealed into blocks.
async fn compare(cluster: &Cluster, asked: &[(Question, Answer)], seed: u64) {
    let (mut empty, mut different) = (0, Vec::new());
    for (n, (question, theirs)) in asked.iter().enumerate() {
        if n == asked.len() / 2 {
            cluster.flush().await;
        }
        let node = &cluster.nodes[n % cluster.nodes.len()].http;
        let verdict = match ask(node, question).await {
            Ok(ours) => judge(question, &ours, theirs),
            Err(refusal) => Verdict::Different(format!("Trine: {refusal}")),
        };
        empty += usize::from(theirs.is_empty());
        match verdict {
            Verdict::Same => {}
            Verdict::Different(how) => different.push((n, how)),
        }
    }
    println!("{} asked, {empty} without an answer", asked.len());
    let mut shown = String::new();
    for (n, how) in different.iter().take(SHOWN) {
        writeln!(shown, "question {n}: {:?}\n{how}", asked[*n].0).unwrap();
    }
    assert!(different.is_empty(), "{} of {} differ (seed {seed}):\n{shown}", different.len(), asked.len());
    assert!((empty as f64) < EMPTY_MAX * asked.len() as f64, "too many say nothing: {empty}");
}
