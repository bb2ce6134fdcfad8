//! Stages as users write them, with lines of our own.
mod bad_lines;
mod configuration;
mod examples;
mod geoip;
mod joining;
mod rates;
mod resume;

use super::*;
use crate::status::StatusBoard;

const SECOND_NS: i64 = 1_000_000_000;
/// 2026-01-02T15:04:05Z.
const TIME_NS: i64 = 1_767_366_245 * SECOND_NS;

/// A line behind the stages.
#[derive(Clone, Debug, PartialEq)]
struct Out {
    /// `name=value` with commas between them, like `metadata`.
    labels: String,
    metadata: String,
    tenant: Option<String>,
    time_ns: i64,
    text: Vec<u8>,
}

/// A session with its board, its clock and all that has come out.
struct Bench {
    board: StatusBoard,
    pipeline: Pipeline,
    session: Session,
    now_ns: i64,
    out: Vec<Out>,
}

fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn joined<N: AsRef<str>>(pairs: &[(N, N)]) -> String {
    pairs.iter().map(|(name, value)| format!("{}={}", name.as_ref(), value.as_ref())).collect::<Vec<_>>().join(",")
}

impl crate::line::Sink for Vec<Out> {
    fn push(&mut self, line: Line<'_>) {
        let Line { labels, tenant, time_ns, text, metadata } = line;
        let tenant = tenant.map(str::to_owned);
        Vec::push(
            self,
            Out { labels: joined(labels), metadata: joined(metadata), tenant, time_ns, text: text.to_vec() },
        );
    }
}

impl Bench {
    /// The source has the label `job="shop"`.
    fn new(stages: &str) -> Self {
        Self::limited(stages, "{}")
    }

    fn limited(stages: &str, limits: &str) -> Self {
        let board = StatusBoard::default();
        let stages: Vec<StageConfig> = trine_query::go::yaml::read(stages).unwrap();
        let pipeline = Pipeline::new(&stages, "shop", &Registry::new(&board)).unwrap();
        let pipeline = pipeline.with_limits(&trine_query::go::yaml::read(limits).unwrap());
        let session = pipeline.session(&labels(&[("job", "shop")]));
        Self { board, pipeline, session, now_ns: TIME_NS, out: Vec::new() }
    }

    fn feed<T: AsRef<[u8]>>(&mut self, lines: impl IntoIterator<Item = T>) -> &mut Self {
        for line in lines {
            self.session.feed(line.as_ref(), self.now_ns, self.now_ns, &mut self.out);
        }
        self
    }

    fn finish(&mut self) -> &mut Self {
        self.session.finish(&mut self.out);
        self
    }

    fn wait(&mut self, ns: i64) -> &mut Self {
        self.now_ns += ns;
        self.session.expire(self.now_ns, &mut self.out);
        self
    }

    fn saved(&self) -> Vec<u8> {
        let mut saved = Vec::new();
        self.session.save(&mut saved);
        saved
    }

    fn resume(&mut self, saved: &[u8]) -> &mut Self {
        self.session = self.pipeline.resume(&labels(&[("job", "shop")]), saved);
        self
    }

    fn texts(&self) -> Vec<String> {
        self.out.iter().map(|line| String::from_utf8_lossy(&line.text).into_owned()).collect()
    }

    fn streams(&self) -> Vec<&str> {
        self.out.iter().map(|line| line.labels.as_str()).collect()
    }

    /// Times of the lines, less [`TIME_NS`].
    fn times(&self) -> Vec<i64> {
        self.out.iter().map(|line| line.time_ns - TIME_NS).collect()
    }

    /// The samples on the board as `name{labels} value`, sorted.
    fn samples(&self) -> Vec<String> {
        let samples = self.board.status().samples;
        let show = |s: &crate::status::Sample| format!("{}{}{{{}}} {}", s.family, s.suffix, joined(&s.labels), s.value);
        let mut shown: Vec<String> = samples.iter().map(show).collect();
        shown.sort();
        shown
    }
}
