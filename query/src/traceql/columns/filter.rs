//! The condition of a filter `{ … }` on the columns of a chunk.
use trine_store::rows::{AttrCondition, AttrTest, Mask, SpanChunk};

use super::events::narrow_by_events;
use super::field::{FieldColumn, is_own, needs_tree};
use crate::error::Result;
use crate::traceql::ast::{AttributeScope, BinaryOp, Field, FieldExpr, Intrinsic, Static};
use crate::traceql::conditions;
use crate::traceql::eval::condition::operands;
use crate::traceql::eval::expr::{Expr, Fields};
use crate::traceql::eval::value::Val;

/// Whether the chunk has all spans of the traces in a mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Traces {
    Whole,
    /// Conditions on the trace and its tree remove no span.
    Split,
}

/// Tests joined by `&&` and `||`.
#[derive(Debug)]
pub(crate) enum Filter {
    All(Vec<Filter>),
    Any(Vec<Filter>),
    Test(Test),
}

/// An expression whose outermost operator is neither `&&` nor `||`.
#[derive(Debug)]
pub(crate) struct Test {
    expr: Expr,
    /// The fields that it reads, each once.
    fields: Vec<Field>,
    /// A condition that the storage checks faster, and that every match satisfies.
    hint: Option<AttrCondition>,
    /// Whether it is `nestedSetParent < 0`, which a span's parent id answers.
    is_root_test: bool,
}

impl Filter {
    /// `None` is the filter `{}`. Errors: [`crate::Error::Parse`] for a regex that does not compile.
    pub(crate) fn compile(expr: Option<&FieldExpr>) -> Result<Self> {
        let Some(expr) = expr else { return Ok(Self::All(Vec::new())) };
        let FieldExpr::Binary { op: op @ (BinaryOp::And | BinaryOp::Or), .. } = expr else {
            return Test::compile(expr).map(Self::Test);
        };
        let mut parts = Vec::new();
        for operand in operands(expr, *op) {
            parts.push(Self::compile(Some(operand))?);
        }
        parts.sort_by_key(Self::cost);
        Ok(if *op == BinaryOp::And { Self::All(parts) } else { Self::Any(parts) })
    }

    /// Whether each span decides by itself.
    pub(crate) fn is_own(&self) -> bool {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter().all(Self::is_own),
            Self::Test(test) => test.is_root_test || test.fields.iter().all(is_own),
        }
    }

    /// Whether a span's place in the tree decides.
    pub(super) fn needs_tree(&self) -> bool {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter().any(Self::needs_tree),
            Self::Test(test) => !test.is_root_test && test.fields.iter().any(needs_tree),
        }
    }

    /// Removes spans that do not match. Returns whether all that are left do.
    pub(crate) fn apply(&self, chunk: &SpanChunk<'_>, traces: Traces, rows: &mut Mask) -> Result<bool> {
        if rows.is_empty() {
            return Ok(true);
        }
        let mut is_exact = true;
        match self {
            Self::Test(test) => is_exact = test.apply(chunk, traces, rows)?,
            Self::All(parts) => {
                for part in parts {
                    is_exact &= part.apply(chunk, traces, rows)?;
                }
            }
            Self::Any(parts) => {
                let mut failing = rows.clone();
                for part in parts {
                    let mut passing = failing.clone();
                    is_exact &= part.apply(chunk, traces, &mut passing)?;
                    failing.subtract(&passing);
                }
                rows.subtract(&failing);
            }
        }
        Ok(is_exact)
    }

    /// Rank in the order of evaluation: cheap tests come first.
    fn cost(&self) -> u8 {
        let Self::Test(test) = self else { return 2 };
        match &test.fields[..] {
            [] | [Field::Attribute { scope: AttributeScope::Resource, .. }] => 0,
            [_] if test.hint.is_some() => 1,
            [_] => 2,
            _ => 3,
        }
    }
}

impl Test {
    fn compile(expr: &FieldExpr) -> Result<Self> {
        let mut fields: Vec<Field> = Vec::new();
        expr.fields(&mut |field| {
            if !fields.contains(field) {
                fields.push(field.clone());
            }
        });
        let hint = match conditions::of_expr(expr).as_deref() {
            // The storage would compare each value with all texts of the set.
            _ if matches!(expr, FieldExpr::In { .. }) => None,
            Some([all]) => all.iter().find(|hint| hint.is_of_rows() && hint.test != AttrTest::Exists).cloned(),
            _ => None,
        };
        let is_root_test = matches!(expr, FieldExpr::Binary { op: BinaryOp::Less, left, right }
            if matches!(**left, FieldExpr::Field(Field::Intrinsic { intrinsic: Intrinsic::NestedSetParent, .. }))
                && **right == FieldExpr::Static(Static::Int(0)));
        Ok(Self { expr: Expr::compile(expr)?, fields, hint, is_root_test })
    }

    fn apply(&self, chunk: &SpanChunk<'_>, traces: Traces, rows: &mut Mask) -> Result<bool> {
        if traces == Traces::Split && !self.fields.iter().all(|field| is_own(field) || *field == Field::TRACE_ID) {
            if self.is_root_test {
                chunk.retain_roots(rows)?;
            }
            return Ok(self.is_root_test);
        }
        if let Expr::In { field, set, negated } = &self.expr
            && *field == Field::TRACE_ID
            && set.filter.has_ids()
        {
            let table = chunk.traces()?;
            rows.retain_by_id(&table.trace_of, table.traces.len() as u32, |trace| {
                set.contains_id(u128::from_be_bytes(table.traces[trace as usize].id)) != *negated
            });
            return Ok(true);
        }
        if let Some(AttrCondition { scope: Some(scope), key, test }) = &self.hint {
            chunk.values(*scope, key)?.narrow(test, rows);
        }
        let columns = self.fields.iter().map(|field| FieldColumn::read(chunk, field));
        let columns: Option<Vec<FieldColumn<'_>>> = columns.collect::<Result<_>>()?;
        let mut is_exact = columns.is_some();
        // A span stays if its test fails with an error. The evaluator reports the error if the span counts.
        let mut passes = |holds: Result<bool>| holds.inspect_err(|_| is_exact = false).unwrap_or(true);
        match (columns.as_deref(), &self.fields[..]) {
            (Some([]), _) if passes(self.holds(&[])) => {}
            (Some([]), _) => rows.clear(),
            (Some([column]), _) => rows.retain_by_id(column.ids(), column.count(), |id| {
                passes(column.value(id).and_then(|value| self.holds(&[value])))
            }),
            (Some(columns), _) => {
                let mut values = Vec::new();
                rows.retain(|row| {
                    values.clear();
                    let read = columns.iter().try_for_each(|column| column.at(row).map(|value| values.push(value)));
                    passes(read.and_then(|()| self.holds(&values)))
                });
            }
            (None, [field]) => {
                narrow_by_events(chunk, field, rows, |value| passes(value.and_then(|v| self.holds(&[v]))))?
            }
            (None, _) => {}
        }
        Ok(is_exact)
    }

    fn holds(&self, values: &[Val<'_>]) -> Result<bool> {
        self.expr.holds(Bound { fields: &self.fields, values })
    }
}

/// The value of each field of a test.
#[derive(Clone, Copy)]
struct Bound<'a> {
    fields: &'a [Field],
    values: &'a [Val<'a>],
}

impl<'a> Fields<'a> for Bound<'a> {
    fn field(self, field: &Field) -> Val<'a> {
        match self.values {
            [only] => only.clone(),
            values => self.fields.iter().position(|known| known == field).map_or(Val::Nil, |at| values[at].clone()),
        }
    }
}
