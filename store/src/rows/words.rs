//! The word filter of log lines in version 2. It proves that a granule lacks a literal.
//!
//! Each granule has a Bloom filter that is cut into slices, and all bits of a key lie in one slice. A page has the same
//! slices of many granules. So a query reads one page for each key, and not one filter for each granule.
mod keys;
mod pages;
mod slices;

pub(crate) use keys::{ESCAPE_KEY, is_never_escaped, literal_keys};
pub(crate) use pages::{PageGroup, PageWriter, WordFilter};
pub(crate) use slices::{WordKeys, may_be_in_slices};
