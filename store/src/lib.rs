//! Engines that keep one shard's metrics, logs and traces on disk.
//!
//! Start at [`shard`] for the effect of a log entry. Nothing here awaits, opens a socket or reads the wall clock: callers
//! pass `now_ms`.
//!
//! ```text
//! shard level slots             the replicated state; feature levels; the facts that a shard keeps after a split
//! tsdb rows index               series; log lines and spans; label matchers
//! limits generator registers    expired and deleted facts; counts of spans; small replicated values
//! wal                           the one write-ahead log of a node
//! model part entry codec        facts, and the forms in which they travel
//! read_at cold objects          reads by range; blocks whose content lies in a bucket; their descriptions
//! lost                          the tenants and times of blocks that cannot be read
//! memory block_cache            accounts of queries; the cache of indexes
//! ```
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests may read clocks"))]
mod block_cache;
pub mod codec;
pub mod cold;
pub mod entry;
mod error_chain;
mod facts;
pub mod fair;
pub(crate) mod faults;
#[doc(hidden)]
pub mod fuzz;
pub mod generator;
pub mod go_string;
pub mod index;
pub mod inspect;
pub mod level;
pub mod limits;
pub mod lost;
pub mod memory;
pub mod model;
pub mod objects;
pub mod part;
pub mod re2;
pub mod read_at;
pub mod registers;
mod retry;
pub mod rows;
pub mod shard;
pub mod slots;
pub mod tsdb;
pub mod wal;

pub use error_chain::error_chain;
