//! Evaluates a query on the columns of a chunk, without putting traces together.
//!
//! The result is a mask of spans. It is *exact* if [`super::eval`] would give the same spans. Otherwise it has more, and
//! the evaluator decides about them. Both use the same expressions, so they cannot disagree about a value.
mod events;
mod field;
mod filter;
mod selector;

pub(crate) use events::narrow_by_events;
pub(crate) use field::{FieldColumn, attribute, is_own, needs_tree};
pub(crate) use filter::{Filter, Traces};
pub(crate) use selector::Selector;
