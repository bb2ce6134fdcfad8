//! The same logs in Trine and in a real Loki, and the same random questions to both: the answers agree.
//!
//! `TRINE_LOKI=/path/to/loki cargo test -p trine-system differential_logs` starts three nodes and that Loki. Nodes take the
//! pushes and the questions in turn, and the second half of the questions comes after everything was sealed into blocks. Some
//! lines are deleted first, and questions about fields and volumes come last. The
//! seed is fixed and printed first. `TRINE_DIFFERENTIAL_SEED` gives another, `TRINE_DIFFERENTIAL_QUESTIONS` sets the
//! number of questions, and `TRINE_RECORD=1` writes the sample anew. Without a Loki, the test replays that sample.
mod answer;
pub(crate) mod data;
mod deletes;
pub(crate) mod generate;
pub(crate) mod peer;
mod push;
mod query;
pub(crate) mod request;
mod rules;
mod sample;
mod summaries;

use std::collections::BTreeMap;
use std::fmt::Write;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use trine_test_kit::{Cluster, Http, now_ns, seed};

use self::answer::Answer;
use self::data::{Batch, SPAN_NS};
use self::generate::{Generator, Question};
use self::request::Request;
use self::rules::{Verdict, judge};
use self::sample::Sample;
use crate::harness::cold;
use crate::harness::{optional_program, setting};

const QUESTIONS: usize = 1000;
const HOUR_NS: i64 = 3_600_000_000_000;
/// The sample is old when it is replayed.
const SETTINGS: [&str; 1] = ["storage.retention_s=3153600000"];
/// Differences that are shown.
const SHOWN: usize = 25;
/// Questions that a rule excuses are few, and most answers have something in them: else the run shows little.
const EXCUSED_MAX: f64 = 0.1;
const EMPTY_MAX: f64 = 0.5;
/// Largest answer of the sample, in bytes of JSON.
const RECORDED_BYTES: usize = 4_000;

/// Verdicts of a run.
#[derive(Default)]
struct Tally {
    asked: usize,
    empty: usize,
    refused: usize,
    excused: BTreeMap<&'static str, usize>,
}

impl Tally {
    /// Counts a verdict; the difference comes back.
    fn count(&mut self, verdict: Verdict, theirs: &Answer) -> Option<String> {
        self.asked += 1;
        self.empty += usize::from(theirs.is_empty());
        self.refused += usize::from(matches!(theirs, Answer::Refused { .. }));
        match verdict {
            Verdict::Same => None,
            Verdict::ByRule(rule) => {
                *self.excused.entry(rule).or_default() += 1;
                None
            }
            Verdict::Different(how) => Some(how),
        }
    }

    fn check(&self) {
        let Self { asked, empty, refused, excused } = self;
        println!("{asked} asked, {empty} empty, {refused} refused, by rule {excused:?}");
        let part = |n: usize| n as f64 / *asked as f64;
        assert!(part(excused.values().sum()) < EXCUSED_MAX, "too many are excused: {excused:?}");
        assert!(part(*empty) < EMPTY_MAX, "too many answers are empty: {empty}");
    }
}

/// Sends the batches to random nodes, and to Loki if there is one.
async fn push_all(batches: &[Batch], cluster: &Cluster, loki: Option<&Http>, rng: &mut StdRng) {
    for batch in batches {
        // One after the other, because lines of one time stay in the order of their arrival.
        push::push(&cluster.nodes[rng.random_range(0..cluster.nodes.len())].http, batch).await;
        if let Some(loki) = loki {
            push::push(loki, batch).await;
        }
    }
}

fn node(cluster: &Cluster, turn: usize) -> &Http {
    &cluster.nodes[turn % cluster.nodes.len()].http
}

async fn verdict(question: &Question, ours: &Http, loki: &Http) -> Result<(Verdict, Answer), String> {
    let request = Request::new(question);
    let (ours, theirs) = futures::future::join(request.ask(ours), request.ask(loki)).await;
    let (ours, theirs) = (ours.map_err(|e| format!("Trine: {e}"))?, theirs.map_err(|e| format!("Loki: {e}"))?);
    Ok((judge(&request, &ours, &theirs), theirs))
}

/// The smallest part of a question that still differs, with both answers.
async fn explain(question: &Question, ours: &Http, loki: &Http) -> String {
    let mut smallest = question.clone();
    'smaller: loop {
        for query in smallest.query.smaller() {
            let candidate = Question { query, ..smallest.clone() };
            if let Ok((Verdict::Different(_), _)) = verdict(&candidate, ours, loki).await {
                smallest = candidate;
                continue 'smaller;
            }
        }
        break;
    }
    let request = Request::new(&smallest);
    let how = match verdict(&smallest, ours, loki).await {
        Ok((verdict, theirs)) => format!("{verdict:?}\n    Loki: {theirs:?}\n    Trine: {:?}", request.ask(ours).await),
        Err(error) => error,
    };
    format!("  {}\n    {}\n", request.describe(), how.chars().take(5000).collect::<String>())
}

async fn compare_with(program: &str) {
    let seed: u64 = setting("TRINE_DIFFERENTIAL_SEED").unwrap_or_else(seed);
    let count = setting("TRINE_DIFFERENTIAL_QUESTIONS").unwrap_or(QUESTIONS);
    let start_ns = now_ns() / 60_000_000_000 * 60_000_000_000 - SPAN_NS - HOUR_NS / 12;
    println!("TRINE_DIFFERENTIAL_SEED={seed}, {count} questions about data from {start_ns} ns on");
    let cluster = cold::prepare(Cluster::three(&SETTINGS).await).await;
    cluster.settle().await;
    let (loki, _process) = peer::start(program, cluster.dir()).await;
    let mut rng = StdRng::seed_from_u64(seed);
    let batches = data::generate(start_ns, &mut rng);
    push_all(&batches, &cluster, Some(&loki), &mut rng).await;
    // Loki's queriers read the requests once, at the first query.
    let deletes = deletes::generate(start_ns, &mut rng);
    deletes::send(&deletes, &cluster.http).await;
    deletes::send(&deletes, &loki).await;
    let questions = Generator::new(start_ns, &mut rng).questions(count);
    let (mut tally, mut different, mut recorded) = (Tally::default(), Vec::new(), Vec::new());
    for (n, question) in questions.iter().enumerate() {
        if n == count / 2 {
            cluster.flush().await;
            cold::after_load(&cluster.http).await;
        }
        match verdict(question, node(&cluster, n), &loki).await {
            Err(error) => different.push((n, error)),
            Ok((verdict, theirs)) => {
                different.extend(tally.count(verdict, &theirs).map(|how| (n, how)));
                recorded.push((Request::new(question), theirs));
            }
        }
    }
    let mut shown = String::new();
    for (n, how) in different.iter().take(SHOWN) {
        writeln!(shown, "question {n}: {}", how.chars().take(300).collect::<String>()).unwrap();
        shown.push_str(&explain(&questions[*n], node(&cluster, *n), &loki).await);
    }
    for (n, request) in summaries::requests(start_ns).into_iter().enumerate() {
        let (ours, theirs) = (request.ask(node(&cluster, n)).await.unwrap(), request.ask(&loki).await.unwrap());
        if let Some(how) = tally.count(judge(&request, &ours, &theirs), &theirs) {
            writeln!(shown, "{}\n    {how}", request.describe()).unwrap();
        }
        recorded.push((request, theirs));
    }
    assert!(shown.is_empty(), "{} of {count} differ (seed {seed}):\n{shown}", different.len());
    tally.check();
    if std::env::var_os(sample::RECORD).is_some() {
        let mut empty = 0;
        recorded.retain(|(_, answer)| {
            empty += usize::from(answer.is_empty());
            // Long answers are left out, so most empty ones are, too.
            serde_json::to_vec(answer).unwrap().len() < RECORDED_BYTES && (!answer.is_empty() || empty % 4 == 0)
        });
        Sample { batches, deletes, questions: recorded }.write();
    }
}

async fn replay() {
    let sample = Sample::read();
    let cluster = cold::prepare(Cluster::three(&SETTINGS).await).await;
    cluster.settle().await;
    push_all(&sample.batches, &cluster, None, &mut StdRng::seed_from_u64(1)).await;
    deletes::send(&sample.deletes, &cluster.http).await;
    let (mut tally, mut shown) = (Tally::default(), String::new());
    for (n, (request, theirs)) in sample.questions.iter().enumerate() {
        if n == sample.questions.len() / 2 {
            cluster.flush().await;
            cold::after_load(&cluster.http).await;
        }
        let ours = request.ask(node(&cluster, n)).await.unwrap();
        if let Some(how) = tally.count(judge(request, &ours, theirs), theirs) {
            writeln!(shown, "{}\n    {how}", request.describe()).unwrap();
        }
    }
    assert!(shown.is_empty(), "{shown}");
    tally.check();
}

#[tokio::test]
async fn answers_are_those_of_loki() {
    match optional_program(peer::PROGRAM, "new questions to a real Loki") {
        Some(program) => compare_with(&program).await,
        None => replay().await,
    }
}
