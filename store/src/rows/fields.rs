//! The fields of JSON and logfmt lines as columns. A seal or a query derives them from the lines, which stay as they are.
//!
//! Columns have keys and values exactly as the lines spell them. Nothing here resolves an escape or names a label, so the
//! parsers of a query language keep the last word.
mod build;
mod split;
mod table;

pub(crate) use build::put_fields;
pub use split::Syntax;
pub(crate) use table::decode_fields;
pub use table::{FieldKey, FieldShape, Fields};
