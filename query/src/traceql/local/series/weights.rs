//! The hint `extrapolate`: a span counts for the spans that a sampler has dropped in its place.
use trine_store::model::sampling::{threshold_ratio, weight};
use trine_store::model::{Scope, Value, intrinsic};
use trine_store::rows::SpanChunk;

use crate::error::Result;
use crate::traceql::ast::{Query, Static};
use crate::traceql::eval::lookup::At;

/// Source of the number of spans that one span stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Weights {
    One,
    TraceState,
    /// The hint `per_trace`: the spans of a trace count as one.
    PerTrace,
}

impl Weights {
    pub(super) fn of_query(query: &Query) -> Self {
        match ["per_trace", "extrapolate"].map(|hint| query.hint(hint) == Some(&Static::Bool(true))) {
            [true, _] => Self::PerTrace,
            [false, true] => Self::TraceState,
            [false, false] => Self::One,
        }
    }

    pub(super) fn stored_fields(self) -> &'static [&'static str] {
        if self == Self::TraceState { &[intrinsic::TRACE_STATE] } else { &[] }
    }

    pub(super) fn of_span(self, at: At<'_>) -> f64 {
        match at.span.row.intrinsic(intrinsic::TRACE_STATE) {
            Some(Value::Str(state)) if self == Self::TraceState => weight(threshold_ratio(state)),
            _ => 1.0,
        }
    }

    /// Returns the weight by row. Each distinct state is read once.
    pub(super) fn of_rows(self, chunk: &SpanChunk<'_>) -> Result<impl Fn(u32) -> f64> {
        let states = (self == Self::TraceState).then(|| chunk.values(Scope::Intrinsic, intrinsic::TRACE_STATE));
        let weighed = states.transpose()?.map(|states| {
            let of_id = |id| weight(states.get(id).and_then(|state| threshold_ratio(state.as_str()?)));
            ((0..states.count()).map(of_id).collect::<Vec<f64>>(), states)
        });
        Ok(move |row: u32| weighed.as_ref().map_or(1.0, |(of_id, states)| of_id[states.ids()[row as usize] as usize]))
    }
}
