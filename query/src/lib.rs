//! PromQL, LogQL and TraceQL: parse and plan on the node that was asked, run fragments beside the data, merge.
//!
//! Start at [`scatter`] for how a query reaches the shards. Each language is a module of the same shape: `ast`, `parser`,
//! `plan`, `fragment` (its messages), `local` (runs a fragment over [`trine_store::shard::ShardView`]s), `engine` (asks,
//! merges, evaluates). [`rules`] evaluates rule groups, and [`go`] has the templates and notations of Go. Nothing
//! here knows HTTP, JSON or OTLP.
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests may read clocks"))]
pub mod completeness;
pub mod dotted;
pub mod error;
pub mod fragment;
pub mod go;
pub mod helpers;
pub mod logql;
pub mod memory;
mod parallel;
pub mod promql;
pub mod rules;
mod run;
pub mod scatter;
mod segments;
pub mod stop;
pub mod targets;
pub mod tenants;
pub mod traceql;

pub use error::{Error, Result};
pub use run::{fragment_items, run_fragment};
