//! The attributes that a search shows on its spans.
//!
//! A selected field is shown whole. An attribute of a filter is shown where one of its comparisons holds, and of an
//! array only the elements for which it does. On other spans it is shown if it has the type that the query compares
//! it with, so that it never forces a column to become text.
use trine_store::model::{Value, ValueType};

use super::condition::{Choice, Prefer, operands};
use super::expr::{Expr, Fields};
use super::lookup::At;
use super::reads::Reads;
use super::value::Val;
use crate::error::Result;
use crate::traceql::ast::{AttributeScope, BinaryOp, Field, FieldExpr, Intrinsic, UnaryOp};
use crate::traceql::scalar::scalar;

/// The fields that the results of a search show.
#[derive(Clone, Debug)]
pub(super) struct Shown {
    /// In the query's order. A span shows the first field of each name for which it has a value.
    fields: Vec<ShownField>,
    /// The operands of `&&` and `||` in all filters.
    comparisons: Vec<Expr>,
    choice: Choice,
}

#[derive(Clone, Debug)]
struct ShownField {
    field: Field,
    is_selected: bool,
    /// Positions of the comparisons that read the field.
    comparisons: Vec<usize>,
    /// The [`type_of`] all literals that fields of this name are compared with, if the query does nothing else with them.
    compared_type: Option<ValueType>,
}

impl Shown {
    pub(super) fn compile(reads: &Reads<'_>) -> Result<Self> {
        let mut fields: Vec<ShownField> = Vec::new();
        for &field in reads.fields.iter().filter(|field| is_shown(field)) {
            if fields.iter().any(|known| known.field == *field) {
                continue;
            }
            // The span's own attribute comes before those of other scopes.
            let is_own = matches!(field, Field::Attribute { scope: AttributeScope::Span, .. });
            let place = fields.iter().position(|known| is_own && known.field.bare_name() == field.bare_name());
            let is_selected = matches!(field, Field::Intrinsic { .. }) || reads.selected.contains(&field);
            let shown = ShownField { field: field.clone(), is_selected, comparisons: Vec::new(), compared_type: None };
            fields.insert(place.unwrap_or(fields.len()), shown);
        }
        let mut comparisons = Vec::new();
        reads.filters.iter().for_each(|filter| add_comparisons(filter, &mut comparisons));
        for (position, comparison) in comparisons.iter().enumerate() {
            comparison.fields(&mut |field| {
                let known = fields.iter_mut().find(|known| known.field == *field);
                known.into_iter().for_each(|known| known.comparisons.push(position));
            });
        }
        for at in 0..fields.len() {
            let namesakes = || fields.iter().filter(|other| other.field.bare_name() == fields[at].field.bare_name());
            let types = namesakes().flat_map(|other| &other.comparisons).map(|&c| literal_type(comparisons[c]));
            let common = types.reduce(|a, b| a.filter(|_| a == b)).flatten();
            fields[at].compared_type = common.filter(|_| !namesakes().any(|other| other.is_selected));
        }
        let comparisons = comparisons.into_iter().map(Expr::compile).collect::<Result<_>>()?;
        Ok(Self { fields, comparisons, choice: Choice::compile(&reads.filters, Prefer::Last)? })
    }

    /// The attributes of a span. Of its events and links it shows the one that fulfils a condition.
    pub(super) fn attrs(&self, at: At<'_>) -> Result<Vec<(String, Value)>> {
        let at = self.choice.apply(at)?;
        let mut attrs: Vec<(String, Value)> = Vec::new();
        for shown in &self.fields {
            let name = shown.field.bare_name();
            if !attrs.iter().any(|(known, _)| known == name) {
                attrs.extend(self.value(shown, at).map(|value| (name.to_owned(), value)));
            }
        }
        Ok(attrs)
    }

    fn value(&self, shown: &ShownField, at: At<'_>) -> Option<Value> {
        let value = at.shown(&shown.field)?;
        let has_compared_type = |value: &Value| shown.compared_type.is_some() && type_of(value) == shown.compared_type;
        if shown.is_selected || has_compared_type(&value) {
            return scalar(value);
        }
        // A comparison may fail here, because the query's guards against a division by zero are other comparisons.
        let holds = |comparison: &Expr, value: &Value| {
            comparison.holds(Replaced { at, field: &shown.field, value }).unwrap_or(false)
        };
        let comparisons = shown.comparisons.iter().map(|&position| &self.comparisons[position]);
        let holding: Vec<&Expr> = comparisons.filter(|comparison| holds(comparison, &value)).collect();
        match value {
            _ if holding.is_empty() => scalar(value).filter(has_compared_type),
            Value::Array(items) => {
                let (matching, others): (Vec<_>, Vec<_>) =
                    items.into_iter().partition(|item| holding.iter().any(|comparison| holds(comparison, item)));
                scalar(Value::Array(if matching.is_empty() { others } else { matching }))
            }
            value => scalar(value),
        }
    }
}

/// A span with another value in one field.
#[derive(Clone, Copy)]
struct Replaced<'a> {
    at: At<'a>,
    field: &'a Field,
    value: &'a Value,
}

impl<'a> Fields<'a> for Replaced<'a> {
    fn field(self, field: &Field) -> Val<'a> {
        if field == self.field { Val::from_value(self.value) } else { self.at.field(field) }
    }
}

fn add_comparisons<'q>(expr: &'q FieldExpr, out: &mut Vec<&'q FieldExpr>) {
    match expr {
        FieldExpr::Binary { op: op @ (BinaryOp::And | BinaryOp::Or), .. } => {
            operands(expr, *op).into_iter().for_each(|operand| add_comparisons(operand, out));
        }
        comparison => out.push(comparison),
    }
}

/// The type of a text, boolean or finite number. Integers count as floats.
fn type_of(value: &Value) -> Option<ValueType> {
    match value {
        Value::Str(_) | Value::Bool(_) => Some(value.value_type()),
        Value::Int(_) => Some(ValueType::Double),
        Value::Double(double) => double.is_finite().then_some(ValueType::Double),
        Value::Bytes(_) | Value::Array(_) | Value::Map(_) | Value::Empty => None,
    }
}

/// The type of the literal in a comparison of one field with one literal.
fn literal_type(comparison: &FieldExpr) -> Option<ValueType> {
    match comparison {
        FieldExpr::Field(_) => Some(ValueType::Bool),
        FieldExpr::Unary { op: UnaryOp::Not, expr } => literal_type(expr),
        FieldExpr::Binary { left, right, .. } => match (&**left, &**right) {
            (FieldExpr::Field(_), FieldExpr::Static(literal)) | (FieldExpr::Static(literal), FieldExpr::Field(_)) => {
                match Val::from_static(literal) {
                    Val::Str(_) => Some(ValueType::Str),
                    Val::Bool(_) => Some(ValueType::Bool),
                    other => other.number().map(|_| ValueType::Double),
                }
            }
            _ => None,
        },
        FieldExpr::Static(_) | FieldExpr::Unary { .. } | FieldExpr::In { .. } => None,
    }
}

/// Fields that every result has are not repeated among the attributes.
fn is_shown(field: &Field) -> bool {
    use Intrinsic::*;
    match field {
        Field::Attribute { .. } => true,
        Field::Intrinsic { intrinsic, .. } => !matches!(
            intrinsic,
            Name | Duration | RootName | RootServiceName | TraceDuration | TraceId | SpanId | Parent
        ),
    }
}
