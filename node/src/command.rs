//! The commands that need a node's own code. The crate `cli` has all others.
pub(crate) mod admin;
pub(crate) mod check;
pub(crate) mod dev;
pub(crate) mod node;
