//! Takes a PromQL query apart into the series that it aggregates.
use std::collections::BTreeSet;

use trine_store::go_string::quote;
use trine_store::index::Matcher;

use crate::error::Result;
use crate::explain::names::is_outcome;
use crate::explain::report::Label;
use crate::explain::rows::{is_reserved, label_name, matchers_of};
use crate::explain::scope::selects_nothing;
use crate::promql::ast::{Expr, Selector, ValueType};
use crate::promql::{self, parser};

/// An expression without aggregations.
pub(in crate::explain) struct Term {
    expr: Expr,
    /// Whether it counts only if the terms before it have no series.
    pub(super) is_substitute: bool,
    /// The labels of an alert. Series with other values are left out.
    pub(super) within: Vec<Label>,
}

pub(in crate::explain) fn terms(query: &Expr, within: &[Label]) -> Result<Vec<Term>> {
    let mut found = Vec::new();
    collect(query, &mut found);
    let mut texts = BTreeSet::new();
    found.retain(|expr| !selectors(&mut expr.clone()).is_empty() && texts.insert(promql::text(expr)));
    if found.is_empty() {
        return Err(selects_nothing("series", "sum(rate(http_requests_total[5m]))"));
    }
    Ok(found
        .into_iter()
        .map(|expr| Term { is_substitute: reads_buckets(&expr), expr, within: within.to_vec() })
        .collect())
}

fn reads_buckets(expr: &Expr) -> bool {
    matches!(expr, Expr::Call { function, .. } if matches!(function.name, "histogram_quantile" | "histogram_fraction"))
}

fn collect(expr: &Expr, found: &mut Vec<Expr>) {
    let mut expr = expr.unparen().clone();
    if reads_buckets(&expr) {
        let mut inner = Vec::new();
        operands(&mut expr).into_iter().for_each(|operand| collect(operand, &mut inner));
        found.extend(inner.into_iter().filter_map(observed_sum));
        // A recording rule may have only the buckets.
        found.push(expr);
    } else if expr.value_type() == ValueType::Vector && !hides_series(&mut expr) {
        found.push(expr);
    } else {
        operands(&mut expr).into_iter().for_each(|operand| collect(operand, found));
    }
}

/// Quantiles do not add up, but the sums of their observations do.
fn observed_sum(mut expr: Expr) -> Option<Expr> {
    let selector = selectors(&mut expr).into_iter().next()?;
    let name = selector.matchers.iter_mut().find(|matcher| matcher.name == "__name__")?;
    let Some(sum) = name.value.strip_suffix("_bucket").map(|family| format!("{family}_sum")) else {
        return parser::parse(&format!("histogram_sum({})", promql::text(&expr))).ok();
    };
    *name = Matcher::equal("__name__", &sum);
    selector.name = selector.name.as_ref().map(|_| sum);
    selector.matchers.retain(|matcher| matcher.name != "le");
    Some(expr)
}

fn hides_series(expr: &mut Expr) -> bool {
    match expr {
        Expr::Aggregate { .. } => true,
        Expr::Binary { op, .. } if op.is_comparison() || op.is_set() => true,
        Expr::Call { function, .. }
            if matches!(function.name, "histogram_count" | "histogram_sum" | "histogram_avg") =>
        {
            false
        }
        _ => operands(expr).into_iter().any(hides_series),
    }
}

fn operands(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::Subquery { expr, .. }
        | Expr::Unary { expr, .. }
        | Expr::Paren { expr, .. }
        | Expr::Aggregate { expr, .. } => vec![expr],
        Expr::Binary { lhs, rhs, .. } => vec![lhs, rhs],
        Expr::Call { args, .. } => args.iter_mut().collect(),
        Expr::Number { .. } | Expr::String { .. } | Expr::Vector(_) | Expr::Matrix { .. } => Vec::new(),
    }
}

fn selectors(expr: &mut Expr) -> Vec<&mut Selector> {
    match expr {
        Expr::Vector(selector) | Expr::Matrix { selector, .. } => vec![selector],
        _ => operands(expr).into_iter().flat_map(selectors).collect(),
    }
}

impl Term {
    pub(super) fn is_rate(&self) -> bool {
        matches!(&self.expr, Expr::Call { function, .. } if matches!(function.name, "rate" | "increase"))
    }

    /// The expression for the series that have some labels.
    pub(super) fn text(&self, labels: &[Label]) -> String {
        let (mut expr, plain) = (self.expr.clone(), promql::text(&self.expr));
        if let [only] = &mut selectors(&mut expr)[..]
            && !plain.contains("label_")
        {
            let new: Vec<Matcher> =
                matchers_of(labels).into_iter().filter(|matcher| !only.matchers.contains(matcher)).collect();
            only.matchers.extend(new);
            return promql::text(&expr);
        }
        // A join or a function may have added the labels.
        labels.iter().fold(plain, |text, Label { name, value }| {
            let value = quote(&value.replace('$', "$$"));
            format!(r#"{text} and on({}) label_replace(vector(1), {}, {value}, "", "")"#, label_name(name), quote(name))
        })
    }

    /// Matchers of the first metric, for the series of good requests, too.
    pub(super) fn family(&self) -> Vec<Matcher> {
        let mut matchers =
            selectors(&mut self.expr.clone()).first().map(|first| first.matchers.clone()).unwrap_or_default();
        matchers
            .retain(|matcher| matcher.name == "__name__" || !is_outcome(&matcher.name) && !is_reserved(&matcher.name));
        matchers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::steps::label;

    #[test]
    fn thresholds_aggregations_and_quantiles_are_taken_off() {
        for (query, expected) in [
            ("sum(rate(a[5m])) / sum(rate(b[5m])) > 0.1", r#"rate(a{p="$"}[5m]) ; rate(b{p="$"}[5m])"#),
            ("histogram_quantile(0.9, sum by (le) (rate(a_bucket[5m])))", r#"rate(a_sum{p="$"}[5m])"#),
            ("histogram_quantile(0.9, sum(rate(a[5m])))", r#"histogram_sum(rate(a{p="$"}[5m]))"#),
            ("a / b < 1", r#"a / b and on(p) label_replace(vector(1), "p", "$$", "", "")"#),
        ] {
            let found = terms(&parser::parse(query).unwrap(), &[]).unwrap();
            assert_eq!(
                found
                    .iter()
                    .filter(|term| !term.is_substitute)
                    .map(|term| term.text(&[label("p", "$")]))
                    .collect::<Vec<_>>()
                    .join(" ; "),
                expected
            );
        }
        assert!(terms(&parser::parse("vector(1)").unwrap(), &[]).is_err());
    }
}
