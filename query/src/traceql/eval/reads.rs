//! The filters and fields of a pipeline.
use crate::traceql::ast::{Field, FieldExpr, Pipeline, ScalarExpr, SpansetExpr, Stage};

/// Everything that a pipeline reads, in the query's order and with repetitions.
#[derive(Debug, Default)]
pub(crate) struct Reads<'q> {
    pub(crate) fields: Vec<&'q Field>,
    /// The fields of `select`, `by` and aggregates.
    pub(crate) selected: Vec<&'q Field>,
    pub(crate) filters: Vec<&'q FieldExpr>,
}

impl<'q> Reads<'q> {
    pub(crate) fn of_pipeline(pipeline: &'q Pipeline) -> Self {
        let mut reads = Self::default();
        reads.add_pipeline(pipeline);
        reads
    }

    fn add_pipeline(&mut self, pipeline: &'q Pipeline) {
        for stage in &pipeline.stages {
            match stage {
                Stage::Spanset(expr) => self.add_set(expr),
                Stage::Scalar { left, right, .. } => {
                    self.add_scalar(left);
                    self.add_scalar(right);
                }
                Stage::By(expr) => expr.fields(&mut |field| self.select(field)),
                Stage::Coalesce => {}
                Stage::Select(fields) => fields.iter().for_each(|field| self.select(field)),
            }
        }
    }

    fn add_set(&mut self, expr: &'q SpansetExpr) {
        match expr {
            SpansetExpr::Filter(None) => {}
            SpansetExpr::Filter(Some(filter)) => {
                filter.fields(&mut |field| self.fields.push(field));
                self.filters.push(filter);
            }
            SpansetExpr::Pipeline(pipeline) => self.add_pipeline(pipeline),
            SpansetExpr::Op { left, right, .. } => {
                self.add_set(left);
                self.add_set(right);
            }
        }
    }

    fn add_scalar(&mut self, expr: &'q ScalarExpr) {
        match expr {
            ScalarExpr::Static(_) => {}
            ScalarExpr::Aggregate(aggregate) => {
                if let Some(expr) = &aggregate.expr {
                    expr.fields(&mut |field| self.select(field));
                }
            }
            ScalarExpr::Binary { left, right, .. } => {
                self.add_scalar(left);
                self.add_scalar(right);
            }
        }
    }

    fn select(&mut self, field: &'q Field) {
        self.fields.push(field);
        self.selected.push(field);
    }
}
