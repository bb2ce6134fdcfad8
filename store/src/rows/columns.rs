//! Conditions on columns, for log rows and spans alike.
//!
//! A [`Chunk`] is a granule or a tail batch. A [`Mask`] has one bit for each of its rows, and conditions clear bits.
//! [`Values`] numbers the values of an attribute, so that a condition runs once for each distinct one. Nothing here
//! knows a query language or starts a thread.
mod chunk;
mod mask;
mod values;

pub use chunk::Chunk;
pub(super) use chunk::once;
pub use mask::Mask;
pub use values::Values;
