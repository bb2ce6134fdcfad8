//! Tests of the query engines through the crate's public interface.
#![allow(clippy::disallowed_methods, reason = "tests may read clocks")]
#![expect(clippy::unwrap_used, reason = "a test may panic")]
mod logqltest;
mod memory;
mod promql_parser;
mod promqltest;
mod rollups;
mod ruletest;
mod segments;
