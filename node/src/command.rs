//! One file a command.
pub(crate) mod admin;
pub(crate) mod bench;
pub(crate) mod check;
mod client;
pub(crate) mod completions;
pub(crate) mod demo;
pub(crate) mod dev;
pub(crate) mod export;
pub(crate) mod free_replicas;
pub(crate) mod grafana;
pub(crate) mod import;
pub(crate) mod inspect;
pub(crate) mod man;
pub(crate) mod node;
mod out;
mod peers;
pub(crate) mod query;
pub(crate) mod rules;
mod sign_in;
pub(crate) mod tail;
pub(crate) mod targets;
mod transfer;
mod url;
mod words;

use trine_protocol::text::columns;
