//! States of scrape targets, as Prometheus' API shows them.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub type TargetLabels = BTreeMap<String, String>;

/// The targets that a client asks for.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct TargetsAsk {
    /// Name of a job; `None` for all.
    pub pool: Option<String>,
    pub with_active: bool,
    pub with_dropped: bool,
    /// Whether active targets bring their metric families.
    pub with_families: bool,
}

/// The targets of all tenants.
#[derive(Clone, Debug, Default)]
pub struct Targets {
    /// By job and URL.
    pub active: Vec<ActiveTarget>,
    pub dropped: Vec<DroppedTarget>,
    /// Number of the dropped targets of each job, listed or not.
    pub dropped_counts: BTreeMap<String, u64>,
    pub warnings: Vec<String>,
}

/// A target that is to be scraped.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct ActiveTarget {
    /// The same number on all nodes.
    pub id: u64,
    pub pool: String,
    pub url: String,
    /// Tenant of its samples.
    pub tenant: String,
    pub labels: TargetLabels,
    pub discovered: TargetLabels,
    /// Name of the node that scrapes it; empty if there is none.
    pub owner: String,
    pub interval_ms: u64,
    pub timeout_ms: u64,
    /// `None` until its owner has scraped it.
    pub last: Option<LastScrape>,
    pub families: Vec<MetricFamily>,
}

#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct LastScrape {
    /// Unix ms.
    pub time_ms: i64,
    pub seconds: f64,
    /// Samples on the page.
    pub samples: u64,
    pub error: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct MetricFamily {
    pub name: String,
    /// The number of remote write: 0 unknown, 1 counter, 2 gauge, and so on.
    pub metric_type: u8,
    pub help: String,
    pub unit: String,
}

/// A target that relabelling has dropped, or whose labels lead nowhere.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DroppedTarget {
    pub pool: String,
    pub discovered: TargetLabels,
    pub reason: String,
}

/// The effect of one rule of `relabel_configs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelabelStep {
    pub rule: serde_json::Value,
    pub output: TargetLabels,
    pub keeps: bool,
}
