//! Evaluates a query over one whole trace.
pub(crate) mod condition;
pub(crate) mod expr;
pub(crate) mod lookup;
pub(crate) mod pipeline;
pub(crate) mod reads;
pub(crate) mod relation;
mod shown;
pub(crate) mod value;

pub(crate) use pipeline::Plan;
