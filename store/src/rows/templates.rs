//! Log lines of version 2 as templates and variables.
//!
//! A *variable* is a word with a digit. The *template* of a line is the line with `0` in the place of each variable. A
//! granule stores each template once, and the variables in columns. A query asks a template once for all its lines.
mod build;
mod split;
mod table;
mod variables;

pub(crate) use build::SplitLines;
pub use split::Template;
pub use table::Templates;
pub(crate) use table::decode_templates;
