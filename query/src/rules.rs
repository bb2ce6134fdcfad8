//! Rule groups: read from files and requests, evaluated at a time against the shards, and shown to clients.
//!
//! Nothing here has a clock, a schedule or a socket: the ruler in `actors` decides when a group is evaluated, and stores and
//! sends the results. `trine rules` uses the same code on a file.
pub mod alerts;
pub mod bulk;
pub mod charge;
pub mod evaluate;
mod expression;
pub mod group;
mod hold;
pub mod overlay;
pub mod packed;
pub mod past;
pub mod status;
pub mod unit_test;
mod waves;

use std::sync::Arc;

use trine_store::model::{Labels, STALE_NAN_BITS};

use crate::promql::histogram::Histogram;

/// One sample of a series.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub labels: Labels,
    pub time_ms: i64,
    /// Ignored where there is a histogram.
    pub value: f64,
    pub histogram: Option<Arc<Histogram>>,
}

impl Sample {
    pub fn float(labels: Labels, time_ms: i64, value: f64) -> Self {
        Self { labels, time_ms, value, histogram: None }
    }

    /// The marker after which queries no longer see a series.
    pub fn stale(labels: Labels, time_ms: i64) -> Self {
        Self::float(labels, time_ms, f64::from_bits(STALE_NAN_BITS))
    }

    pub fn is_stale(&self) -> bool {
        self.histogram.is_none() && self.value.to_bits() == STALE_NAN_BITS
    }
}
