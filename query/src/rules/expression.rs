//! Expressions of rules, in every language that rules may have.
use std::sync::Arc;

use trine_store::index::MatchOp;
use trine_store::model::Labels;

use super::group::{Kind, Language, Rule};
use super::overlay::Overlay;
use super::past::Steps;
use crate::error::{Error, Result};
use crate::logql::{self, Direction, LogInstant, LogQuery, LogValue, VectorSample};
use crate::promql::histogram::Histogram;
use crate::promql::{self, InstantQuery, LOOKBACK_MS_DEFAULT, MatrixSeries, RangeQuery, Value};
use crate::scatter::{QueryContext, Scatter};

const NS_PER_MS: i64 = 1_000_000;
/// Series that alerts write.
pub(super) const ALERT_SERIES: [&str; 2] = ["ALERTS", "ALERTS_FOR_STATE"];

/// One element of an expression's result.
#[derive(Clone, Debug)]
pub(super) struct Element {
    pub(super) labels: Labels,
    /// 0 where there is a histogram.
    pub(super) value: f64,
    pub(super) histogram: Option<Arc<Histogram>>,
}

/// Evaluates an expression at one time. A scalar is an element without labels.
pub(super) async fn evaluate(
    language: Language,
    overlay: &Arc<Overlay>,
    ctx: &QueryContext,
    expr: &str,
    time_ms: i64,
) -> Result<Vec<Element>> {
    let scalar = |value| vec![Element { labels: Labels::empty(), value, histogram: None }];
    let scatter: Arc<dyn Scatter> = overlay.clone();
    let (samples_max, series_limit) = overlay.limits(&ctx.tenant);
    let other = || Err(Error::Execution { message: "rule result is not a vector or scalar".to_owned() });
    match language {
        Language::PromQl => {
            let query = InstantQuery { query: expr.to_owned(), time_ms, lookback_ms: LOOKBACK_MS_DEFAULT, limit: 0 };
            let answer = promql::instant_within(&scatter, ctx, &query, samples_max).await?;
            // A template's query is not known before its expansion, so no earlier check has seen it.
            overlay.check_series_read(&ctx.tenant, answer.stats.series)?;
            match answer.value {
                Value::Scalar(_, value) => Ok(scalar(value)),
                Value::Vector(samples) => Ok(samples
                    .into_iter()
                    .map(|s| {
                        let value = if s.histogram.is_some() { 0.0 } else { s.value };
                        Element { labels: s.labels, value, histogram: s.histogram }
                    })
                    .collect()),
                Value::String(..) | Value::Matrix(_) => other(),
            }
        }
        Language::LogQl => {
            let time_ns = time_ms.saturating_mul(NS_PER_MS);
            let query = LogInstant { query: expr.to_owned(), time_ns, limit: 0, direction: Direction::Backward };
            match logql::instant_within(&scatter, ctx, &query, series_limit).await?.value {
                LogValue::Scalar(_, value) => Ok(scalar(value)),
                LogValue::Vector(samples) => {
                    let element = |s: VectorSample| {
                        let labels = Labels::from_pairs(s.labels.iter()).map_err(|error| error.to_string());
                        let labels = labels.map_err(|message| Error::Execution { message })?;
                        Ok(Element { labels, value: s.value, histogram: None })
                    };
                    samples.into_iter().map(element).collect()
                }
                LogValue::Streams(_) | LogValue::Matrix(_) => other(),
            }
        }
    }
}

/// Evaluates an expression at several times.
pub(super) async fn evaluate_at(
    language: Language,
    overlay: &Arc<Overlay>,
    ctx: &QueryContext,
    expr: &str,
    steps: Steps,
) -> Result<Vec<MatrixSeries>> {
    let scatter: Arc<dyn Scatter> = overlay.clone();
    let (samples_max, series_limit) = overlay.limits(&ctx.tenant);
    let other = || Err(Error::Execution { message: "rule result is not a vector or scalar".to_owned() });
    let Steps { first_ms: start_ms, last_ms: end_ms, step_ms } = steps;
    match language {
        Language::PromQl => {
            let query = expr.to_owned();
            let query = RangeQuery { query, start_ms, end_ms, step_ms, lookback_ms: LOOKBACK_MS_DEFAULT, limit: 0 };
            match promql::range_within(&scatter, ctx, &query, samples_max).await?.value {
                Value::Matrix(series) => Ok(series),
                Value::Scalar(..) | Value::String(..) | Value::Vector(_) => other(),
            }
        }
        Language::LogQl => {
            let [start_ns, end_ns] = [start_ms, end_ms].map(|ms| ms.saturating_mul(NS_PER_MS));
            let (query, direction) = (expr.to_owned(), Direction::Backward);
            let query = LogQuery { query, start_ns, end_ns, step_ms, interval_ns: 0, limit: 0, direction };
            match logql::query_range_within(&scatter, ctx, &query, series_limit).await?.value {
                LogValue::Matrix(series) => {
                    let renamed = |s: logql::MatrixSeries| {
                        let labels = Labels::from_pairs(s.labels.iter()).map_err(|error| error.to_string());
                        let labels = labels.map_err(|message| Error::Execution { message })?;
                        Ok(MatrixSeries { labels, points: s.points, histograms: Vec::new() })
                    };
                    series.into_iter().map(renamed).collect()
                }
                LogValue::Scalar(..) | LogValue::Vector(_) | LogValue::Streams(_) => other(),
            }
        }
    }
}

/// Whether an expression may call a function.
pub(super) fn calls(expr: &str, function: &str) -> bool {
    let is_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | ':');
    expr.match_indices(function).any(|(at, _)| {
        let is_called = expr[at + function.len()..].trim_start().starts_with('(');
        is_called && !expr[..at].chars().next_back().is_some_and(is_name)
    })
}

/// Whether an expression may have a filter whose inner query reads metrics.
pub(super) fn filters_by_metrics(expr: &str) -> bool {
    expr.contains(crate::fragment::Language::PromQl.label())
}

/// The expression in one line, in its normal form.
pub(super) fn normal(language: Language, expr: &str) -> String {
    let normal = match language {
        Language::PromQl => promql::parser::parse(expr).map(|expr| promql::text(&expr)),
        Language::LogQl => logql::parse(expr).map(|expr| expr.to_string()),
    };
    normal.unwrap_or_else(|_| expr.to_owned())
}

/// Time in ms for which the ranges and offsets of an expression reach back; `None` if it reads no data.
pub(super) fn range_ms(language: Language, expr: &str) -> Option<i64> {
    match language {
        Language::PromQl if promql::selectors(expr).ok()?.is_empty() => None,
        // The shortest lookback, because one new sample is enough for a selector without a range.
        Language::PromQl => promql::reach_ms(expr, 1).ok(),
        Language::LogQl => logql::parse(expr).ok()?.logs().iter().map(|(_, reach_ns)| reach_ns / NS_PER_MS).max(),
    }
}

/// Metrics that an expression reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    /// Metrics of these names; none for logs.
    Names(Vec<String>),
    /// Metrics of any name.
    All,
}

impl Reads {
    pub(super) fn of(language: Language, expr: &str) -> Self {
        if filters_by_metrics(expr) {
            return Self::All;
        }
        if language == Language::LogQl {
            return Self::Names(Vec::new());
        }
        // `info()` chooses the metrics that it reads while it is evaluated.
        if calls(expr, "info") {
            return Self::All;
        }
        let Ok(selectors) = promql::selectors(expr) else { return Self::All };
        let name = |selector: Vec<trine_store::index::Matcher>| {
            selector.into_iter().find(|m| m.name == "__name__" && m.op == MatchOp::Eq).map(|m| m.value)
        };
        selectors.into_iter().map(name).collect::<Option<Vec<String>>>().map_or(Self::All, Self::Names)
    }

    /// Whether the results of a rule are among them.
    pub(super) fn results_of(&self, rule: &Rule) -> bool {
        match &rule.kind {
            Kind::Record(name) => self.has(name),
            Kind::Alert(_) => ALERT_SERIES.iter().any(|name| self.has(name)),
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        match self {
            Self::Names(names) => names.iter().any(|n| n == name),
            Self::All => true,
        }
    }
}
