//! Tests of the engines through the crate's public interface.
#![expect(clippy::unwrap_used, reason = "a test may panic")]
mod cold_rows;
mod ledger;
mod log_block;
mod rows_block;
mod rows_model;
mod span_block;
