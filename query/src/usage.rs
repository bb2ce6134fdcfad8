//! The selectors of a query: the data that it may read, without the texts that it looks for (ADR 0055).
mod spans;
#[cfg(test)]
mod tests;

use trine_store::index::{MatchOp, Matcher};
use trine_store::model::Signal;

use crate::error::Result;
use crate::fragment::Language;
use crate::fragment::filter::{Filter, IGNORE_USAGE};
use crate::logql::ast::{LabelFilter, LogExpr, Stage};
use crate::promql::ast::Expr;
use crate::tenants::TENANT_LABEL;
use crate::{logql, promql, traceql};

pub const METRIC: &str = "__name__";
/// Label of the service, in selectors of lines and of spans.
pub const SERVICE: &str = "service_name";
pub const LEVEL: &str = "detected_level";
pub const SPAN_NAME: &str = "name";

/// Conditions that all data of one part of a query meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector {
    pub signal: Signal,
    /// Those of a series, those of a stream and of the level, or those of a span's service and name.
    pub matchers: Vec<Matcher>,
    /// False for a selector of all metrics, and for one with `__ignore_usage__`.
    pub is_counted: bool,
}

impl Selector {
    /// Leaves out the filters across signals, whose values are whole queries.
    pub fn new(signal: Signal, mut matchers: Vec<Matcher>) -> Self {
        let is_ignored = matchers.iter().any(|matcher| matcher.name == IGNORE_USAGE);
        matchers.retain(|matcher| matcher.name != IGNORE_USAGE && Language::of_label(&matcher.name).is_none());
        let has_all = matchers.iter().all(|matcher| match matcher.name.as_str() {
            TENANT_LABEL => true,
            // Nearly all series have these labels.
            METRIC | "job" | "instance" => takes_any(matcher),
            _ => takes_any(matcher) && matcher.matches_empty(),
        });
        Self { signal, matchers, is_counted: !(is_ignored || signal == Signal::Metrics && has_all) }
    }

    /// False only if no labels can satisfy both.
    pub fn may_overlap(&self, other: &[Matcher]) -> bool {
        let exclude = |a: &Matcher, b: &Matcher| a.name == b.name && (excludes(a, b) || excludes(b, a));
        !self.matchers.iter().any(|own| other.iter().any(|other| exclude(own, other)))
    }
}

/// Whether a matcher is a usual spelling of "any value".
pub fn takes_any(matcher: &Matcher) -> bool {
    matches!((matcher.op, matcher.value.as_str()), (MatchOp::Regex, ".*" | ".+") | (MatchOp::NotEq, ""))
}

fn excludes(a: &Matcher, b: &Matcher) -> bool {
    match (a.literal_set(), a.op, b.op) {
        (Some(values), ..) => !values.into_iter().any(|value| b.matches(value)),
        (None, MatchOp::Regex, MatchOp::NotRegex) => a.value == b.value,
        _ => a.prefix().bytes().zip(b.prefix().bytes()).any(|(a, b)| a != b),
    }
}

/// Returns the selectors of a query and of its inner queries. A text that does not parse has none.
pub fn selectors(language: Language, text: &str) -> Vec<Selector> {
    let (mut found, filters) = outer(language, text).unwrap_or_default();
    found.extend(filters.iter().flat_map(|filter| outer(filter.language, &filter.query).unwrap_or_default().0));
    found
}

/// Returns the filters across signals of a query. A text that does not parse has none.
pub(crate) fn filters(language: Language, text: &str) -> Vec<Filter> {
    outer(language, text).unwrap_or_default().1
}

fn outer(language: Language, text: &str) -> Result<(Vec<Selector>, Vec<Filter>)> {
    Ok(match language {
        Language::PromQl => {
            let sets = of_series(promql::parser::parse(text)?);
            let mut filters = Vec::new();
            for set in &sets {
                filters.extend(Filter::of_selector(set)?);
            }
            (sets.into_iter().map(|set| Selector::new(Signal::Metrics, set)).collect(), filters)
        }
        Language::LogQl => {
            let expr = logql::parse(text)?;
            (expr.logs().into_iter().map(|(log, _)| of_lines(log)).collect(), expr.filters()?)
        }
        Language::TraceQl => {
            // The parser has replaced this condition.
            let is_counted = !text.contains(IGNORE_USAGE);
            let sets = spans::of_query(&traceql::parser::parse(text)?);
            let selector = |matchers| Selector { signal: Signal::Traces, matchers, is_counted };
            (sets.into_iter().map(selector).collect(), traceql::filters::of_text(text)?)
        }
    })
}

fn of_series(mut query: Expr) -> Vec<Vec<Matcher>> {
    let (mut found, mut left) = (Vec::new(), vec![&mut query]);
    while let Some(next) = left.pop() {
        match next {
            Expr::Number { .. } | Expr::String { .. } => {}
            Expr::Vector(selector) | Expr::Matrix { selector, .. } => {
                found.push(std::mem::take(&mut selector.matchers))
            }
            Expr::Subquery { expr, .. } | Expr::Unary { expr, .. } | Expr::Paren { expr, .. } => left.push(expr),
            Expr::Binary { lhs, rhs, .. } => left.extend([&mut **rhs, &mut **lhs]),
            Expr::Aggregate { expr, param, .. } => left.extend(param.as_deref_mut().into_iter().chain([&mut **expr])),
            Expr::Call { function, args, .. } => {
                if function.name == "info" {
                    let data =
                        if let Some(Expr::Vector(data)) = args.get(1) { data.matchers.clone() } else { Vec::new() };
                    found.extend(promql::info_names(
                        data.into_iter().filter(|matcher| matcher.name == METRIC).collect(),
                    ));
                    args.truncate(1);
                }
                left.extend(args);
            }
        }
    }
    found
}

fn of_lines(log: &LogExpr) -> Selector {
    let mut matchers = log.matchers.clone();
    for stage in &log.stages {
        match stage {
            Stage::LabelFilter(filter) => matchers.extend(of_level(filter)),
            // Later filters may see another level than the stored one.
            Stage::LabelFormat(_) | Stage::Drop(_) | Stage::Keep(_) => break,
            _ => {}
        }
    }
    Selector::new(Signal::Logs, matchers)
}

fn of_level(filter: &LabelFilter) -> Vec<Matcher> {
    match filter {
        LabelFilter::And(terms) => terms.iter().flat_map(of_level).collect(),
        LabelFilter::Or(terms) => either(&terms.iter().map(of_level).collect::<Vec<_>>()),
        LabelFilter::Match(matcher) if matcher.name == IGNORE_USAGE => vec![matcher.clone()],
        // An empty pattern keeps all lines here, unlike in a selector.
        LabelFilter::Match(matcher)
            if matcher.name == LEVEL && (matcher.op == MatchOp::Eq || !matcher.value.is_empty()) =>
        {
            vec![matcher.clone()]
        }
        _ => Vec::new(),
    }
}

/// Returns matchers that hold wherever one of the lists does.
fn either(sides: &[Vec<Matcher>]) -> Vec<Matcher> {
    fn values<'a>(side: &'a [Matcher], name: &str) -> Option<Vec<&'a str>> {
        side.iter().filter(|matcher| matcher.name == name).find_map(Matcher::literal_set)
    }
    let of_all = |name: &str| {
        let lists: Option<Vec<_>> = sides.iter().map(|side| values(side, name)).collect();
        Some(Matcher::any_of(name, lists?.concat()))
    };
    [SERVICE, SPAN_NAME, LEVEL].into_iter().filter_map(of_all).collect()
}
