//! Reads and runs the test scripts of Prometheus and Loki, against any engine.
//!
//! The tests of `trine-query` run them in process, and the system tests over HTTP. The [`receiver`] shows what the
//! agent sends. Nothing here is part of the product.
#![expect(clippy::unwrap_used, reason = "a test may panic")]
pub mod logql;
pub mod promql;
pub mod receiver;
pub mod tally;
