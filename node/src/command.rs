//! One file a command.
pub(crate) mod admin;
pub(crate) mod bench;
pub(crate) mod check;
mod columns;
pub(crate) mod dev;
pub(crate) mod export;
pub(crate) mod inspect;
pub(crate) mod node;
mod out;
mod peers;
pub(crate) mod query;
pub(crate) mod rules;
mod sign_in;
pub(crate) mod tail;
pub(crate) mod targets;
mod url;
