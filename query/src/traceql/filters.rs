//! Filters across signals in TraceQL: finds them on the asking node, and gives them their values beside the data.
use trine_store::model::Value;

use super::ast::{
    AttributeScope, BinaryOp, Body, Field, FieldExpr, MetricsExpr, MetricsFunction, Pipeline, Query, SpansetExpr,
    Stage, Static,
};
use super::eval::Plan;
use super::eval::reads::Reads;
use super::parser::{parse, parse_field};
use super::scalar;
use super::validate::validate;
use crate::error::Result;
use crate::fragment::Language;
use crate::fragment::filter::{Filter, ONLY_EQUALITY, may_have_filter, not_allowed};
use crate::fragment::set::Sets;

/// Takes a filter, whether it is negated, and its comparison.
type Each<'a> = dyn FnMut(Filter, bool, &mut FieldExpr) -> Result<()> + 'a;

/// The field that a key names. A bare name is an intrinsic, or else an attribute of any scope.
pub(crate) fn field(filter: &Filter, key: &str) -> Result<Field> {
    parse_field(key).or_else(|_| parse_field(&format!(".{key}"))).map_err(|_| {
        filter.language.misuse(format_args!("has the key {key:?}, which is no attribute; write one such as span.user"))
    })
}

/// The value of a key among the labels of a series.
pub(crate) fn label_value(labels: &[(String, Value)], key: &Field) -> Option<String> {
    let has_scope = |field: &Field| matches!(field, Field::Attribute { scope, .. } if *scope != AttributeScope::Any);
    let is_key = |field: Field| {
        if has_scope(&field) && has_scope(key) { field == *key } else { field.bare_name() == key.bare_name() }
    };
    let (_, value) = labels.iter().find(|(name, _)| parse_field(name).is_ok_and(is_key))?;
    // The series of the spans without the key has this value.
    Some(scalar::text(value)).filter(|text| text != "nil")
}

/// Fails if the inner query of a filter or its key is wrong.
pub(crate) fn check_inner(filter: &Filter) -> Result<()> {
    let query = parse(&filter.query)?;
    field(filter, &filter.inner)?;
    if matches!(query.body, Body::Metrics(_)) { validate(&query) } else { Plan::new(&query).map(drop) }
}

pub(crate) fn of_text(query: &str) -> Result<Vec<Filter>> {
    if may_have_filter(query) { parse(query)?.filters() } else { Ok(Vec::new()) }
}

/// Fails if a query has a filter, which a `place` such as "a deletion" does not allow.
pub fn refuse_filters(query: &str, place: &str) -> Result<()> {
    parse(query)?.filters()?.first().map_or(Ok(()), |filter| Err(not_allowed(filter.language, place)))
}

impl Query {
    pub(super) fn filters(mut self) -> Result<Vec<Filter>> {
        let mut found = Vec::new();
        self.each_filter(&mut |filter, _, _| field(&filter, &filter.outer).map(|_| found.push(filter)))?;
        Ok(found)
    }

    pub(super) fn bound(mut self, sets: &Sets) -> Result<Self> {
        if !sets.is_empty() {
            self.each_filter(&mut |filter, negated, comparison| {
                *comparison = FieldExpr::In { field: field(&filter, &filter.outer)?, set: sets.get(&filter)?, negated };
                Ok(())
            })?;
        }
        Ok(self)
    }

    fn each_filter(&mut self, each: &mut Each<'_>) -> Result<()> {
        match &mut self.body {
            Body::Spans(pipeline) => in_pipeline(pipeline, each),
            Body::Metrics(expr) => in_metrics(expr, each),
            // The engine refuses these.
            Body::ScalarPipelines { .. } => Ok(()),
        }
    }
}

fn in_metrics(expr: &mut MetricsExpr, each: &mut Each<'_>) -> Result<()> {
    match expr {
        MetricsExpr::Aggregate { pipeline, function, by } => {
            by.iter().try_for_each(refuse_as_value)?;
            if let MetricsFunction::Compare(Some(selection), _) = function {
                in_condition(selection, each)?;
            }
            in_pipeline(pipeline, each)
        }
        MetricsExpr::Rank { input, .. } | MetricsExpr::Filter { input, .. } => in_metrics(input, each),
        MetricsExpr::Math { left, right, .. } => in_metrics(left, each).and_then(|()| in_metrics(right, each)),
        MetricsExpr::Number(_) => Ok(()),
    }
}

fn in_pipeline(pipeline: &mut Pipeline, each: &mut Each<'_>) -> Result<()> {
    Reads::of_pipeline(pipeline).selected.into_iter().try_for_each(refuse_as_value)?;
    pipeline
        .stages
        .iter_mut()
        .try_for_each(|stage| if let Stage::Spanset(expr) = stage { in_set(expr, each) } else { Ok(()) })
}

fn in_set(expr: &mut SpansetExpr, each: &mut Each<'_>) -> Result<()> {
    match expr {
        SpansetExpr::Filter(condition) => condition.iter_mut().try_for_each(|condition| in_condition(condition, each)),
        SpansetExpr::Pipeline(pipeline) => in_pipeline(pipeline, each),
        SpansetExpr::Op { left, right, .. } => in_set(left, each).and_then(|()| in_set(right, each)),
    }
}

fn in_condition(expr: &mut FieldExpr, each: &mut Each<'_>) -> Result<()> {
    if let FieldExpr::Binary { op: op @ (BinaryOp::Eq | BinaryOp::NotEq), left, right } = &*expr
        && let (FieldExpr::Field(field), FieldExpr::Static(Static::Str(text))) = (&**left, &**right)
        && let Some(language) = Language::of_label(field.bare_name())
    {
        return each(Filter::parse(language, text)?, *op == BinaryOp::NotEq, expr);
    }
    match expr {
        FieldExpr::Field(field) => refuse_as_value(field),
        FieldExpr::Unary { expr, .. } => in_condition(expr, each),
        FieldExpr::Binary { left, right, .. } => in_condition(left, each).and_then(|()| in_condition(right, each)),
        FieldExpr::Static(_) | FieldExpr::In { .. } => Ok(()),
    }
}

fn refuse_as_value(field: &Field) -> Result<()> {
    let misuse = |language: Language| language.misuse(format_args!("belongs in {{ }}, and {ONLY_EQUALITY}"));
    Language::of_label(field.bare_name()).map_or(Ok(()), |language| Err(misuse(language)))
}
