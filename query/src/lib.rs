//! PromQL, LogQL and TraceQL: parse and plan on the node that was asked, run fragments beside the data, merge.
//!
//! Start at [`scatter`] for how a query reaches the shards. Each language has `ast`, `parser`, `fragment` (its messages),
//! `local` (runs a fragment over [`trine_store::shard::ShardView`]s) and `engine` (asks, merges, evaluates). Nothing
//! here knows HTTP or OTLP.
//!
//! ```text
//! promql logql traceql             the languages
//! across explain                   filters across signals; differences from the time before
//! keep                             copies of kept traces and their lines
//! reveal                           hidden data, for the search of a deletion
//! usage                            the data that a query may read
//! rules targets                    rule groups and alerts; the states of scrape targets
//! savings                          keep rules and drop rules
//! scatter fragment run tenants     the way to the shards; answers of several tenants
//! completeness memory stop         missing shards; accounts; early ends
//! parallel helpers segments        threads of a fragment; cached answers over sealed data
//! context slots                    the surroundings of a query; its turns on the cores
//! slicing                          runs a large range a few steps at a time
//! aside                            moves a large request off the threads of the runtime
//! panics                           keeps a panic within its query, rule or shard
//! drop_rules                       rules that drop incoming series and lines
//! depth                            stacks of threads; chains that are too long for earlier releases
//! cold                             reads of blocks in a bucket
//! go                               Go's templates, regular expressions, durations and YAML
//! ```
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests may read clocks"))]
pub mod across;
pub mod aside;
pub mod cold;
pub mod completeness;
mod context;
pub mod depth;
pub mod dotted;
pub mod drop_rules;
pub mod error;
pub mod explain;
pub mod fragment;
pub mod go;
pub mod helpers;
pub mod keep;
pub mod logql;
pub mod memory;
pub mod panics;
mod parallel;
pub mod promql;
pub mod reveal;
pub mod rules;
mod run;
pub mod savings;
pub mod scatter;
mod segments;
mod slicing;
pub mod slots;
pub mod stop;
pub mod targets;
pub mod tenants;
pub mod traceql;
pub mod usage;

pub use error::{Error, Result};
pub use run::{fragment_items, run_fragment};
