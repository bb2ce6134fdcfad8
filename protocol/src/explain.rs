//! Document of `/trine/v1/explain`: what differs between a time range and its baseline. `query` makes it.
pub use trine_query::explain::report::{
    Explanation, Figure, Finding, Label, Outcome, Plot, Probe, Query, Signal, Suspect, Unfinished, Verdict,
};

pub const PATH: &str = "/trine/v1/explain";
