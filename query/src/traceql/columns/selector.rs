//! A pipeline on the whole traces of a chunk. Structural operators use the chunk's trees.
use trine_store::rows::{Mask, SpanChunk};

use super::filter::{Filter, Traces};
use crate::error::Result;
use crate::traceql::ast::{
    Aggregate, AggregateOp, BinaryOp, Form, Pipeline, ScalarExpr, SpansetExpr, SpansetOp, Stage, Static,
};
use crate::traceql::eval::relation::related;

/// Selects the spans that a pipeline may leave.
#[derive(Debug)]
pub(crate) enum Selector {
    Filter(Filter),
    Stages(Vec<Selector>),
    Op {
        op: SpansetOp,
        left: Box<Selector>,
        right: Box<Selector>,
    },
    /// A stage that groups or aggregates. Traces with fewer spans than this cannot pass it.
    Groups {
        spans_min: i64,
    },
}

impl Selector {
    pub(crate) fn compile(pipeline: &Pipeline) -> Result<Self> {
        let mut stages = Vec::new();
        for stage in &pipeline.stages {
            stages.push(match stage {
                Stage::Spanset(expr) => Self::of_set(expr)?,
                Stage::Scalar {
                    op: op @ (BinaryOp::Greater | BinaryOp::GreaterEq | BinaryOp::Eq),
                    left: ScalarExpr::Aggregate(Aggregate { op: AggregateOp::Count, .. }),
                    right: ScalarExpr::Static(Static::Int(count)),
                } => Self::Groups { spans_min: count.saturating_add(i64::from(*op == BinaryOp::Greater)) },
                Stage::Scalar { .. } | Stage::By(_) => Self::Groups { spans_min: 0 },
                Stage::Coalesce | Stage::Select(_) => continue,
            });
        }
        Ok(if stages.len() == 1 { stages.swap_remove(0) } else { Self::Stages(stages) })
    }

    fn of_set(expr: &SpansetExpr) -> Result<Self> {
        match expr {
            SpansetExpr::Filter(filter) => Filter::compile(filter.as_ref()).map(Self::Filter),
            SpansetExpr::Pipeline(pipeline) => Self::compile(pipeline),
            SpansetExpr::Op { op, left, right } => {
                Ok(Self::Op { op: *op, left: Box::new(Self::of_set(left)?), right: Box::new(Self::of_set(right)?) })
            }
        }
    }

    /// Whether a span decides by itself and by the root and times of its trace.
    pub(crate) fn is_by_span(&self) -> bool {
        match self {
            Self::Filter(filter) => !filter.needs_tree(),
            Self::Stages(stages) => stages.iter().all(Self::is_by_span),
            Self::Op { op, left, right } => *op == SpansetOp::Or && left.is_by_span() && right.is_by_span(),
            Self::Groups { .. } => false,
        }
    }

    /// Removes spans that the pipeline does not leave. `rows` has whole traces. Returns whether the result is exact.
    pub(crate) fn apply(&self, chunk: &SpanChunk<'_>, rows: &mut Mask) -> Result<bool> {
        let mut is_exact = true;
        self.narrow(chunk, rows, &mut is_exact)?;
        Ok(is_exact)
    }

    fn narrow(&self, chunk: &SpanChunk<'_>, rows: &mut Mask, is_exact: &mut bool) -> Result<()> {
        match self {
            _ if rows.is_empty() => {}
            Self::Filter(filter) => *is_exact &= filter.apply(chunk, Traces::Whole, rows)?,
            Self::Stages(stages) => stages.iter().try_for_each(|stage| stage.narrow(chunk, rows, is_exact))?,
            Self::Groups { spans_min } => {
                *is_exact = false;
                retain_traces(chunk, &rows.clone(), *spans_min, rows)?;
            }
            Self::Op { op, left: left_side, right: right_side } => {
                let mut left = rows.clone();
                right_side.narrow(chunk, rows, is_exact)?;
                if *op != SpansetOp::Or {
                    retain_traces(chunk, rows, 1, &mut left)?;
                }
                left_side.narrow(chunk, &mut left, is_exact)?;
                combine(chunk, *op, &left, rows, *is_exact)?;
            }
        }
        Ok(())
    }
}

/// Turns the spans of the right side into those of `left op right`. `left` has only traces that count.
fn combine(chunk: &SpanChunk<'_>, op: SpansetOp, left: &Mask, rows: &mut Mask, is_exact: bool) -> Result<()> {
    match op {
        SpansetOp::Or => rows.add(left),
        SpansetOp::And => {
            retain_traces(chunk, left, 1, rows)?;
            rows.add(left);
        }
        // A left side with too many spans would remove too many.
        SpansetOp::Relation(_, Form::Not) if !is_exact || left.is_empty() => {}
        SpansetOp::Relation(..) if left.is_empty() => rows.clear(),
        SpansetOp::Relation(relation, form) => *rows = related(chunk.tree()?, relation, form, left, rows),
    }
    Ok(())
}

/// Keeps the spans of traces that have at least `spans_min` spans in `counted`.
fn retain_traces(chunk: &SpanChunk<'_>, counted: &Mask, spans_min: i64, rows: &mut Mask) -> Result<()> {
    if counted.is_empty() && spans_min > 0 {
        rows.clear();
        return Ok(());
    }
    let table = chunk.traces()?;
    let mut counts = vec![0; table.traces.len()];
    counted.iter().for_each(|row| counts[table.trace_of[row as usize] as usize] += 1);
    rows.retain(|row| counts[table.trace_of[row as usize] as usize] >= spans_min);
    Ok(())
}
