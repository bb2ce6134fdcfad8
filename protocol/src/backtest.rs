//! The answer to a backtest of rules.
use serde::{Deserialize, Serialize};
use trine_query::rules::past::report::Report;
use utoipa::ToSchema;

/// Event of a backtest that is being evaluated, as a line of JSON.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum BacktestEvent {
    /// Share that is done, from 0 to 1.
    Progress(f64),
    Report(Report),
    Error(String),
}
