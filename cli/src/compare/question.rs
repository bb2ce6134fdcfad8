//! A query with its times, and the request that both systems get for it.
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde::Serialize;
use trine_query::{logql, promql, traceql};

use crate::transfer::Range;

/// Lines or traces that one answer may have. It is Grafana's default for lines.
pub(super) const PAGE: usize = 1_000;
/// Spans that a search lists for each set of spans.
const SPANS_LISTED: usize = 20;

/// A matcher that demands that its label is absent.
static ABSENCE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"([{,]\s*(\w+))\s*=~?\s*(?:""|'')"#).expect("the pattern is valid"));

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Language {
    #[serde(rename = "promql")]
    Metrics,
    #[serde(rename = "logql")]
    Logs,
    #[serde(rename = "traceql")]
    Traces,
}

impl Language {
    pub(super) const ALL: [Self; 3] = [Self::Metrics, Self::Logs, Self::Traces];

    pub(super) fn name(self) -> &'static str {
        ["PromQL", "LogQL", "TraceQL"][self as usize]
    }

    pub(super) fn system(self) -> &'static str {
        ["Prometheus", "Loki", "Tempo"][self as usize]
    }

    pub(super) fn flag(self) -> &'static str {
        ["--from-prometheus", "--from-loki", "--from-tempo"][self as usize]
    }

    /// Start of the paths of its API.
    pub(super) fn api(self) -> &'static str {
        ["/api/v1", "/loki/api/v1", "/api"][self as usize]
    }

    /// A time as its API takes it.
    pub(super) fn time(self, time_ms: i64) -> String {
        match self {
            Self::Metrics => format!("{:.3}", time_ms as f64 / 1000.0),
            Self::Logs => format!("{time_ms}000000"),
            Self::Traces => (time_ms / 1000).to_string(),
        }
    }

    /// Tells the language by the syntax. A selector without the name of a metric is taken for LogQL.
    pub(super) fn guess(text: &str) -> Self {
        if !text.contains("__name__") && logql::parse(text).is_ok_and(|query| !query.logs().is_empty()) {
            Self::Logs
        } else if promql::parser::parse(text).is_ok() {
            Self::Metrics
        } else if traceql::parser::parse(text).is_ok() {
            Self::Traces
        } else if ["| ", "|=", "|~"].iter().any(|pipe| text.contains(pipe)) {
            Self::Logs
        } else {
            Self::Metrics
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Instant,
    Steps { step_ms: i64 },
    Lines,
    Search,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Question {
    pub(super) language: Language,
    pub(super) text: String,
    pub(super) kind: Kind,
    pub(super) range: Range,
}

pub(super) type Parameters = Vec<(&'static str, String)>;

impl Question {
    /// Makes an instant query unless there is a step. Steps lie on multiples of their length, as in Grafana.
    pub(super) fn new(language: Language, text: String, mut range: Range, step_ms: Option<i64>) -> Self {
        use promql::ast::ValueType::{Scalar, Vector};
        let has_no_steps = |query: promql::ast::Expr| !matches!(query.value_type(), Scalar | Vector);
        let has_series = |query: traceql::ast::Query| matches!(query.body, traceql::ast::Body::Metrics(_));
        let kind = match language {
            Language::Metrics if promql::parser::parse(&text).is_ok_and(has_no_steps) => Kind::Instant,
            Language::Logs if matches!(logql::parse(&text), Ok(logql::ast::Expr::Log(_))) => Kind::Lines,
            Language::Traces if !traceql::parser::parse(&text).is_ok_and(has_series) => Kind::Search,
            _ => step_ms.map_or(Kind::Instant, |step_ms| Kind::Steps { step_ms }),
        };
        if let Kind::Steps { step_ms } = kind {
            range.end_ms -= range.end_ms % step_ms;
            range.start_ms = (range.start_ms - range.start_ms % step_ms).min(range.end_ms - step_ms);
        }
        Self { language, text, kind, range }
    }

    pub(super) fn with_text(&self, text: String) -> Self {
        Self { text, ..*self }
    }

    /// Lets a matcher such as `cluster=""` take any value of these labels.
    ///
    /// A variable for a label that only Trine has is empty in the old system, and its panels would find nothing in Trine.
    pub(super) fn ignoring(&self, labels: &[String]) -> Self {
        let widen = |found: &Captures<'_>| {
            let is_ignored = self.language != Language::Traces && labels.iter().any(|label| *label == found[2]);
            if is_ignored { format!("{}=~\".*\"", &found[1]) } else { found[0].to_owned() }
        };
        self.with_text(ABSENCE.replace_all(&self.text, widen).into_owned())
    }

    /// The path below [`Language::api`], and the parameters.
    pub(super) fn request(&self) -> (&'static str, Parameters) {
        let is_tempo = self.language == Language::Traces;
        let [start, end] = [self.range.start_ms, self.range.end_ms].map(|time_ms| self.language.time(time_ms));
        let query = (if is_tempo { "q" } else { "query" }, self.text.clone());
        let (path, more) = match self.kind {
            Kind::Instant if is_tempo => ("/metrics/query", Vec::new()),
            Kind::Instant => return ("/query", vec![query, ("time", end)]),
            Kind::Steps { step_ms } => {
                let path = if is_tempo { "/metrics/query_range" } else { "/query_range" };
                (path, vec![("step", (step_ms as f64 / 1000.0).to_string())])
            }
            Kind::Lines => ("/query_range", vec![("limit", PAGE.to_string()), ("direction", "backward".into())]),
            Kind::Search => ("/search", vec![("limit", PAGE.to_string()), ("spss", SPANS_LISTED.to_string())]),
        };
        (path, [vec![query, ("start", start), ("end", end)], more].concat())
    }
}

/// The reason why a query is not compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Skip {
    /// There is nothing to compare, as for another kind of data source.
    Unfit(String),
    /// A system has failed to answer, so the run does not pass.
    Failed(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_syntax_tells_language_and_kind() {
        let steps = Kind::Steps { step_ms: 15_000 };
        for (text, language, kind) in [
            ("up", Language::Metrics, steps),
            ("vector(1)", Language::Metrics, steps),
            ("up[5m]", Language::Metrics, Kind::Instant),
            (r#"{__name__=~"a|b"}"#, Language::Metrics, steps),
            (r#"{app="a"}"#, Language::Logs, Kind::Lines),
            (r#"rate({app="a"}[1m])"#, Language::Logs, steps),
            (r#"{resource.service.name="a"}"#, Language::Traces, Kind::Search),
            ("{}", Language::Traces, Kind::Search),
            ("{ status = error } | rate()", Language::Traces, steps),
        ] {
            let range = Range { start_ms: 16_000, end_ms: 61_000 };
            let question = Question::new(Language::guess(text), text.into(), range, Some(15_000));
            assert_eq!((question.language, question.kind), (language, kind), "{text}");
            assert_eq!(question.range, if kind == steps { Range { start_ms: 15_000, end_ms: 60_000 } } else { range });
        }
    }
}
