//! Puts a tenant's name in the place of its attribute in a query, and decides the conditions on it.
//!
//! The functions on pipelines return whether a span of the tenant may pass. Other tenants are not asked.
use crate::tenants::{ORIGINAL_LABEL, TENANT_LABEL};
use crate::traceql::ast::{
    AttributeScope, BinaryOp, Body, Field, FieldExpr, Form, MetricsExpr, MetricsFunction, Pipeline, Query, SpansetExpr,
    SpansetOp, Stage, Static, UnaryOp,
};
use crate::traceql::validate::compile;

/// Whether a field stands for the tenant's name.
pub(super) fn is_tenant(field: &Field) -> bool {
    matches!(field, Field::Attribute { scope: AttributeScope::Any | AttributeScope::Resource, name, .. } if name == TENANT_LABEL)
}

/// Gives a field the name under which it is stored.
pub(super) fn to_stored(field: &mut Field) {
    if let Field::Attribute { scope: AttributeScope::Any | AttributeScope::Resource, name, .. } = field
        && name == ORIGINAL_LABEL
    {
        TENANT_LABEL.clone_into(name);
    }
}

/// Rewrites a valid query. `groups` gets the former fields after `by` of each function, from left to right.
pub(super) fn query(query: &mut Query, tenant: &str, groups: &mut Vec<Vec<Field>>) -> bool {
    match &mut query.body {
        Body::Spans(spans) => pipeline(spans, tenant),
        Body::Metrics(expr) => metrics(expr, tenant, groups),
        Body::ScalarPipelines { .. } => true,
    }
}

fn metrics(expr: &mut MetricsExpr, tenant: &str, groups: &mut Vec<Vec<Field>>) -> bool {
    match expr {
        MetricsExpr::Aggregate { pipeline: spans, function, by } => {
            groups.push(by.clone());
            keep_stored(by);
            if let MetricsFunction::Compare(Some(selection), _) = function {
                condition(selection, tenant);
            }
            pipeline(spans, tenant)
        }
        MetricsExpr::Rank { input, .. } | MetricsExpr::Filter { input, .. } => metrics(input, tenant, groups),
        MetricsExpr::Math { left, right, .. } => metrics(left, tenant, groups) | metrics(right, tenant, groups),
        MetricsExpr::Number(_) => false,
    }
}

fn keep_stored(fields: &mut Vec<Field>) {
    fields.retain(|field| !is_tenant(field));
    fields.iter_mut().for_each(to_stored);
}

fn pipeline(pipeline: &mut Pipeline, tenant: &str) -> bool {
    let mut may_pass = true;
    for stage in &mut pipeline.stages {
        let mut is_needless = false;
        match stage {
            Stage::Spanset(expr) => may_pass &= spanset(expr, tenant),
            // All spans of a trace have the same tenant, and each result shows it.
            Stage::By(expr) => {
                condition(expr, tenant);
                is_needless = matches!(expr, FieldExpr::Static(_));
            }
            Stage::Select(fields) => {
                keep_stored(fields);
                is_needless = fields.is_empty();
            }
            Stage::Scalar { .. } | Stage::Coalesce => {}
        }
        if is_needless {
            *stage = Stage::Spanset(SpansetExpr::Filter(None));
        }
    }
    may_pass
}

fn spanset(expr: &mut SpansetExpr, tenant: &str) -> bool {
    match expr {
        SpansetExpr::Filter(filter) => {
            let decided = filter.as_mut().and_then(|filter| condition(filter, tenant));
            if decided == Some(true) {
                *filter = None;
            }
            decided != Some(false)
        }
        SpansetExpr::Pipeline(inner) => pipeline(inner, tenant),
        SpansetExpr::Op { op, left, right } => {
            let (left, right) = (spanset(left, tenant), spanset(right, tenant));
            match op {
                SpansetOp::Or => left || right,
                SpansetOp::Relation(_, Form::Not) => right,
                SpansetOp::And | SpansetOp::Relation(_, Form::Plain | Form::Union) => left && right,
            }
        }
    }
}

/// Rewrites an expression. Returns its truth, if that is the same for all spans of the tenant.
fn condition(expr: &mut FieldExpr, tenant: &str) -> Option<bool> {
    let truth = match expr {
        FieldExpr::Static(_) | FieldExpr::In { .. } => None,
        FieldExpr::Field(field) if is_tenant(field) => {
            *expr = FieldExpr::Static(Static::Str(tenant.to_owned()));
            None
        }
        FieldExpr::Field(field) => {
            to_stored(field);
            None
        }
        FieldExpr::Unary { op, expr } => condition(expr, tenant).filter(|_| *op == UnaryOp::Not).map(|truth| !truth),
        FieldExpr::Binary { op, left, right } => match (*op, condition(left, tenant), condition(right, tenant)) {
            (BinaryOp::And, Some(false), _) | (BinaryOp::And, _, Some(false)) => Some(false),
            (BinaryOp::Or, Some(true), _) | (BinaryOp::Or, _, Some(true)) => Some(true),
            (BinaryOp::And | BinaryOp::Or, Some(both), Some(_)) => Some(both),
            // The other side alone decides, and shards can skip blocks by it.
            (BinaryOp::And | BinaryOp::Or, on_left, on_right) if on_left.is_some() || on_right.is_some() => {
                let other = if on_left.is_some() { right } else { left };
                *expr = std::mem::replace(&mut **other, FieldExpr::Static(Static::Nil));
                None
            }
            (op, ..) => compare(op, left, right),
        },
    }?;
    *expr = FieldExpr::Static(Static::Bool(truth));
    Some(truth)
}

/// Compares two literals of which at least one is a text.
fn compare(op: BinaryOp, left: &FieldExpr, right: &FieldExpr) -> Option<bool> {
    let (FieldExpr::Static(left), FieldExpr::Static(right)) = (left, right) else { return None };
    match (left, right) {
        (Static::Str(left), Static::Str(right)) => Some(match op {
            BinaryOp::Eq => left == right,
            BinaryOp::NotEq => left != right,
            BinaryOp::Less => left < right,
            BinaryOp::LessEq => left <= right,
            BinaryOp::Greater => left > right,
            BinaryOp::GreaterEq => left >= right,
            BinaryOp::Regex => compile(right).ok()?.is_match(left),
            BinaryOp::NotRegex => !compile(right).ok()?.is_match(left),
            _ => return None,
        }),
        (Static::Str(_), other) | (other, Static::Str(_)) if op.is_comparison() => {
            Some(op == BinaryOp::NotEq && *other == Static::Nil)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::traceql::parser::parse;

    #[test]
    fn conditions_on_the_tenant_are_decided_before_any_shard_is_asked() {
        let parsed = |text: &str| parse(&text.replace('T', TENANT_LABEL)).unwrap();
        for (text, for_a) in [
            ("{ .T = `a` }", Some("{}")),
            ("{ resource.T = `b` }", None),
            ("{ .T =~ `a|b` && .x = 1 }", Some("{ .x = 1 }")),
            ("{ .x = 1 && .T !~ `a|b` }", None),
            ("{ .x = 1 || `b` = .T }", Some("{ .x = 1 }")),
            ("{ !(.T != nil) || .T = 1 }", None),
            ("{ .T = .owner }", Some("{ `a` = .owner }")),
            ("{ span.T = `b` && .original_T = `c` }", Some("{ span.T = `b` && .T = `c` }")),
            ("{ .T = `b` } >> {}", None),
            ("{ .T = `b` } !>> {}", Some("{ false } !>> {}")),
            ("{ .T = `b` } || { .x = 1 }", Some("{ false } || { .x = 1 }")),
            ("{} | by(.T) | select(.T, name)", Some("{} | {} | select(name)")),
            ("{} | rate() by (.T, name)", Some("{} | rate() by (name)")),
            ("({} | rate()) / ({ .T = `b` } | rate())", Some("({} | rate()) / ({ false } | rate())")),
        ] {
            let mut asked = parsed(text);
            let is_meant = query(&mut asked, "a", &mut Vec::new());
            assert_eq!(is_meant.then_some(asked), for_a.map(parsed), "{text}");
        }
    }
}
