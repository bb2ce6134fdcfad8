//! Recognises the differences of `docs/differences.md` (ADR 0005).
//!
//! The words of a query never excuse a difference, because it may also have lost data. The answers must agree once the
//! cause is taken out of them or out of the query. A cause without such evidence is only a [`hint`].
use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use trine_query::logql::ast::{Expr, LabelFilter, MetricExpr, Stage};
use trine_query::traceql::ROOT_MISSING;
use trine_query::{logql, traceql};
use trine_store::index::MatchOp;

use super::answer::{Answer, Point};
use super::cause::Cause;
use super::difference::{first, is_close, unmatched};
use super::question::{Kind, Language, Question};
use super::side::Pair;
use crate::transfer::Range;

const TIES: &str = "topk and bottomk may keep any of several equal values. The values and all candidates agree";
const LEFT_EDGE: &str = "Prometheus 2 counts a sample at the very start of a range, unlike Prometheus 3 and Trine. \
    The answers agree a millisecond later";
const WHOLE_VALUE: &str = "Loki finds some patterns of label filters anywhere in the value, and Trine matches the \
    whole value. The answers agree if Loki gets ^(…)$";
const ESTIMATE: &str = "The old system estimates, and Trine is exact. The answers agree if both are exact";
const EQUAL_LINES: &str = "Loki drops lines that the query has made equal, and Trine keeps them";
const EMPTY_LABELS: &str = "Loki loses labels without a value. The answers agree without them";
const ROOTLESS: &str = "Tempo sees no relations in a trace without a root. The other traces agree";
const MISSED_SPANS: &str = "Tempo misses spans with !(…) and with operators such as &>>. \
    Trine has all that Tempo finds, and both agree on {}";
const NIL: &str = "Tempo finds every span for .x = nil. It has all that Trine finds, and both agree on {}";

/// Words of a query, and a known difference that comes with them.
const HINTS: [(Language, &str, &str); 12] = [
    (Language::Metrics, "@", "Trine applies offsets and parameters beside @ at each step"),
    (Language::Metrics, "holt_winters", "Prometheus 3 and Trine call holt_winters double_exponential_smoothing"),
    (Language::Logs, "unpack", "Loki leaves lines packed in metric queries without labels"),
    (Language::Logs, "decolorize", "Loki leaves parts of rare ANSI sequences"),
    (Language::Logs, "__error__", "Loki tests some label filters while it parses, and Trine keeps their order"),
    (Language::Logs, "topk", "Loki counts the series below topk against its limit"),
    (Language::Traces, "^", "Tempo computes b ^ a for a ^ b"),
    (Language::Traces, "!(", "Tempo misses spans with !(…)"),
    (Language::Traces, "childCount", "Tempo leaves out children in another block"),
    (Language::Traces, "sum_over_time", "Tempo's sum begins anew at each span that lacks the attribute"),
    (Language::Traces, "compare(", "Tempo's compare counts some attributes twice, and rounds starts"),
    (Language::Traces, "event", "Tempo misses spans of which a later event fulfils the conditions"),
];

static STRINGS: LazyLock<Regex> = LazyLock::new(|| regex(r#""(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`|\s+"#));
static RANK: LazyLock<Regex> =
    LazyLock::new(|| regex(r"\b((?:topk|bottomk)\s*(?:(?:by|without)\s*\([^)]*\)\s*)?\(\s*)\d+"));

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// Whether a query has one of these words outside of its strings. Blanks do not count.
fn has(question: &Question, words: &[&str]) -> bool {
    let bare = STRINGS.replace_all(&question.text, "");
    words.iter().any(|word| bare.contains(word))
}

/// A known difference that may be the cause. It changes no verdict.
pub(super) fn hint(question: &Question) -> Option<String> {
    let found = HINTS.iter().find(|(language, word, _)| *language == question.language && has(question, &[word]));
    found.map(|(.., text)| format!("Possible cause, if the data is equal: {text}"))
}

/// Two answers that differ.
pub(super) struct Case<'a> {
    pub(super) pair: Pair<'a>,
    pub(super) question: &'a Question,
    pub(super) old: &'a Answer,
    pub(super) trine: &'a Answer,
}

impl Case<'_> {
    /// The documented cause that explains the whole difference.
    pub(super) async fn cause(&self) -> Option<&'static str> {
        if self.has_ties().await {
            return Some(TIES);
        }
        match self.question.language {
            Language::Metrics => self.has_left_edge().await.then_some(LEFT_EDGE),
            Language::Logs => self.cause_in_loki().await,
            Language::Traces if self.question.kind == Kind::Search => self.cause_in_search().await,
            Language::Traces => self.agree_if_old_gets(unsampled(&self.question.text)).await.then_some(ESTIMATE),
        }
    }

    /// A [`hint`], which may also depend on the old system's release. Extrapolation changes numbers, and never loses a point.
    pub(super) async fn hint(&self, cause: &Cause) -> Option<String> {
        let minor = |version: &str| version.strip_prefix("2.")?.split('.').next()?.parse::<u32>().ok();
        let extrapolates = matches!(cause, Cause::Numbers { .. })
            && self.question.language == Language::Metrics
            && has(self.question, &["rate(", "increase("]);
        // Mimir's releases of that major version have lower numbers.
        if extrapolates && matches!(self.pair.old.version(Language::Metrics).await.and_then(minor), Some(20..=50)) {
            return Some(
                "Possible cause, if the data is equal: Prometheus before 2.51 extrapolates new counters differently"
                    .into(),
            );
        }
        hint(self.question)
    }

    async fn has_ties(&self) -> bool {
        if !RANK.is_match(&self.question.text) {
            return false;
        }
        let [old, trine] = [self.old, self.trine].map(|answer| {
            let mut points: Vec<Point> = answer.points().collect();
            points.sort_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
            points
        });
        let is_equal = |(a, b): (&Point, &Point)| a.0 == b.0 && is_close(a.1, b.1, self.pair.tolerance);
        let all = self.question.with_text(RANK.replace_all(&self.question.text, "${1}10000").into_owned());
        !old.is_empty()
            && old.len() == trine.len()
            && old.iter().zip(&trine).all(is_equal)
            && self.agree_on(&all, &all).await
    }

    async fn has_left_edge(&self) -> bool {
        // Thanos and Cortex count their releases from 0 and 1.
        let is_early = |version: &str| ["0.", "1.", "2."].iter().any(|major| version.starts_with(major));
        let Range { start_ms, end_ms } = self.question.range;
        let later = Question { range: Range { start_ms: start_ms + 1, end_ms: end_ms + 1 }, ..self.question.clone() };
        self.pair.old.version(Language::Metrics).await.is_some_and(is_early) && self.agree_on(&later, &later).await
    }

    async fn cause_in_loki(&self) -> Option<&'static str> {
        let text = &self.question.text;
        let exact = has(self.question, &["approx_topk"]).then(|| text.replace("approx_topk", "topk"));
        let merges = has(self.question, &["|line_format"]) && unmatched(&self.old.rows, &self.trine.rows)[0].is_empty();
        if merges && self.agree_after(|answer| answer.rows.dedup()) {
            Some(EQUAL_LINES)
        } else if self.agree_after(|answer| answer.drop_labels(|_, value| value.is_empty())) {
            Some(EMPTY_LABELS)
        } else if self.agree_if_old_gets(anchored(text)).await {
            Some(WHOLE_VALUE)
        } else {
            self.agree_if_old_gets(exact).await.then_some(ESTIMATE)
        }
    }

    async fn cause_in_search(&self) -> Option<&'static str> {
        let [only_old, only_trine] = unmatched(&self.old.rows, &self.trine.rows);
        let rootless = self.trine.rows.iter().filter(|row| row.text.contains(ROOT_MISSING));
        let rootless: BTreeSet<_> = rootless.map(|row| &row.subject).collect();
        let is_rootless = only_old.iter().chain(&only_trine).all(|row| rootless.contains(&row.subject));
        let cause = if is_rootless && has(self.question, &["}>", "}<", "}~", "}!"]) {
            ROOTLESS
        } else if only_old.is_empty() && has(self.question, &["!(", "&>", "&<", "&~"]) {
            MISSED_SPANS
        } else if only_trine.is_empty() && has(self.question, &["=nil"]) && !has(self.question, &["!=nil"]) {
            NIL
        } else {
            return None;
        };
        let all = self.question.with_text("{}".into());
        self.agree_on(&all, &all).await.then_some(cause)
    }

    fn agree_after(&self, change: impl Fn(&mut Answer)) -> bool {
        let mut both = [self.old.clone(), self.trine.clone()];
        both.iter_mut().for_each(change);
        first(&both[0], &both[1], self.pair.tolerance).is_none()
    }

    async fn agree_if_old_gets(&self, text: Option<String>) -> bool {
        let Some(text) = text else { return false };
        self.agree_on(&self.question.with_text(text), self.question).await
    }

    async fn agree_on(&self, of_old: &Question, of_trine: &Question) -> bool {
        let [Ok((old, _)), Ok((trine, _))] = self.pair.ask(of_old, of_trine).await else { return false };
        let is_cut = (old.is_full || trine.is_full) && (of_old.kind == Kind::Search || old.is_empty());
        !is_cut && first(&old, &trine, self.pair.tolerance).is_none()
    }
}

/// The TraceQL query without its hints for sampling, if it has any.
fn unsampled(text: &str) -> Option<String> {
    let mut query = traceql::parser::parse(text).ok()?;
    let count = query.hints.len();
    query.hints.retain(|(name, _)| !name.ends_with("sample"));
    (query.hints.len() < count).then(|| query.to_string())
}

/// The LogQL query with anchors around the patterns of its label filters, if it has any.
fn anchored(text: &str) -> Option<String> {
    let mut query = logql::parse(text).ok()?;
    let before = query.to_string();
    match &mut query {
        Expr::Log(log) => anchor_stages(&mut log.stages),
        Expr::Metric(metric) => anchor_metric(metric),
    }
    Some(query.to_string()).filter(|after| *after != before)
}

fn anchor_metric(metric: &mut MetricExpr) {
    match metric {
        MetricExpr::Range(range) => anchor_stages(&mut range.log.stages),
        MetricExpr::Aggregate { expr, .. } | MetricExpr::LabelReplace { expr, .. } => anchor_metric(expr),
        MetricExpr::Binary(binary) => {
            anchor_metric(&mut binary.first);
            binary.operations.iter_mut().for_each(|operation| anchor_metric(&mut operation.rhs));
        }
        MetricExpr::Literal(_) | MetricExpr::Vector(_) => {}
    }
}

fn anchor_stages(stages: &mut [Stage]) {
    for stage in stages {
        if let Stage::LabelFilter(filter) = stage {
            anchor_filter(filter);
        }
    }
}

fn anchor_filter(filter: &mut LabelFilter) {
    match filter {
        LabelFilter::And(terms) | LabelFilter::Or(terms) => terms.iter_mut().for_each(anchor_filter),
        LabelFilter::Match(matcher)
            if matches!(matcher.op, MatchOp::Regex | MatchOp::NotRegex) && !matcher.value.is_empty() =>
        {
            matcher.value = format!("^(?s:{})$", matcher.value);
        }
        _ => {}
    }
}
