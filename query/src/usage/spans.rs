//! The conditions of a TraceQL query on the services and names of spans.
use trine_store::index::{MatchOp, Matcher};

use super::{SERVICE, SPAN_NAME, either};
use crate::traceql::ast::{
    AttributeScope, BinaryOp, Body, Field, FieldExpr, Intrinsic, MetricsExpr, Pipeline, Query, SpansetExpr, Stage,
    Static,
};

/// Returns one list for each span set that the query begins with.
pub(super) fn of_query(query: &Query) -> Vec<Vec<Matcher>> {
    match &query.body {
        Body::Spans(pipeline) => of_pipeline(pipeline),
        Body::Metrics(expr) => of_metrics(expr),
        // The engine refuses these.
        Body::ScalarPipelines { .. } => Vec::new(),
    }
}

fn of_metrics(expr: &MetricsExpr) -> Vec<Vec<Matcher>> {
    match expr {
        MetricsExpr::Aggregate { pipeline, .. } => of_pipeline(pipeline),
        MetricsExpr::Rank { input, .. } | MetricsExpr::Filter { input, .. } => of_metrics(input),
        MetricsExpr::Math { left, right, .. } => joined(of_metrics(left), of_metrics(right)),
        MetricsExpr::Number(_) => Vec::new(),
    }
}

fn of_pipeline(pipeline: &Pipeline) -> Vec<Vec<Matcher>> {
    match pipeline.stages.first() {
        Some(Stage::Spanset(set)) => of_set(set),
        _ => vec![Vec::new()],
    }
}

fn of_set(set: &SpansetExpr) -> Vec<Vec<Matcher>> {
    match set {
        SpansetExpr::Filter(condition) => vec![condition.as_ref().map(of_condition).unwrap_or_default()],
        SpansetExpr::Pipeline(pipeline) => of_pipeline(pipeline),
        SpansetExpr::Op { left, right, .. } => joined(of_set(left), of_set(right)),
    }
}

fn of_condition(condition: &FieldExpr) -> Vec<Matcher> {
    let FieldExpr::Binary { op, left, right } = condition else { return Vec::new() };
    match (op, &**left, &**right) {
        (BinaryOp::And, ..) => joined(of_condition(left), of_condition(right)),
        (BinaryOp::Or, ..) => either(&[of_condition(left), of_condition(right)]),
        (_, FieldExpr::Field(field), FieldExpr::Static(Static::Str(text))) => Vec::from_iter(matcher(field, *op, text)),
        _ => Vec::new(),
    }
}

fn matcher(field: &Field, op: BinaryOp, text: &str) -> Option<Matcher> {
    let name = match field {
        Field::Intrinsic { intrinsic: Intrinsic::Name, .. } => SPAN_NAME,
        Field::Attribute { scope: AttributeScope::Resource | AttributeScope::Any, parent: false, name }
            if name == "service.name" =>
        {
            SERVICE
        }
        _ => return None,
    };
    let op = match op {
        BinaryOp::Eq => MatchOp::Eq,
        BinaryOp::NotEq => MatchOp::NotEq,
        BinaryOp::Regex => MatchOp::Regex,
        BinaryOp::NotRegex => MatchOp::NotRegex,
        _ => return None,
    };
    Matcher::new(name, op, text).ok()
}

fn joined<T>(mut first: Vec<T>, second: Vec<T>) -> Vec<T> {
    first.extend(second);
    first
}
