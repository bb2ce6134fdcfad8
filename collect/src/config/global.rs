//! Settings that hold for all jobs and rules.
use std::collections::BTreeMap;

use super::size::Size;
use super::{Duration, Place, ScrapeProtocol};
use crate::names::{Escaping, NameScheme};
use crate::section::empty;

section! {
    /// Defaults of all jobs and rules, and the labels of this cluster.
    pub struct GlobalConfig {
        pub scrape_interval: Duration,
        /// Once the configuration is loaded, at most the interval.
        pub scrape_timeout: Duration,
        #[serde(skip_serializing_if = "empty")]
        pub scrape_protocols: Vec<ScrapeProtocol>,
        pub evaluation_interval: Duration,
        #[serde(skip_serializing_if = "empty")]
        pub rule_query_offset: Duration,
        #[serde(skip_serializing_if = "empty")]
        pub query_log_file: String,
        #[serde(skip_serializing_if = "empty")]
        pub scrape_failure_log_file: String,
        /// Labels of everything that leaves this cluster, with `${NAME}` replaced by the environment.
        #[serde(skip_serializing_if = "empty")]
        pub external_labels: BTreeMap<String, String>,
        #[serde(skip_serializing_if = "empty")]
        pub body_size_limit: Size,
        #[serde(skip_serializing_if = "empty")]
        pub sample_limit: u64,
        #[serde(skip_serializing_if = "empty")]
        pub target_limit: u64,
        #[serde(skip_serializing_if = "empty")]
        pub label_limit: u64,
        #[serde(skip_serializing_if = "empty")]
        pub label_name_length_limit: u64,
        #[serde(skip_serializing_if = "empty")]
        pub label_value_length_limit: u64,
        #[serde(skip_serializing_if = "empty")]
        pub keep_dropped_targets: u64,
        pub metric_name_validation_scheme: NameScheme,
        #[serde(skip_serializing_if = "empty")]
        pub metric_name_escaping_scheme: Option<Escaping>,
        #[serde(skip_serializing_if = "empty")]
        pub scrape_native_histograms: bool,
        #[serde(skip_serializing_if = "empty")]
        pub convert_classic_histograms_to_nhcb: bool,
        #[serde(skip_serializing_if = "empty")]
        pub always_scrape_classic_histograms: bool,
        #[serde(skip_serializing_if = "empty")]
        pub extra_scrape_metrics: bool,
    }
}

impl Default for GlobalConfig {
    fn default() -> Self {
        Self {
            scrape_interval: Duration(60_000),
            scrape_timeout: Duration(0),
            scrape_protocols: Vec::new(),
            evaluation_interval: Duration(60_000),
            rule_query_offset: Duration(0),
            query_log_file: String::new(),
            scrape_failure_log_file: String::new(),
            external_labels: BTreeMap::new(),
            body_size_limit: Size(0),
            sample_limit: 0,
            target_limit: 0,
            label_limit: 0,
            label_name_length_limit: 0,
            label_value_length_limit: 0,
            keep_dropped_targets: 0,
            metric_name_validation_scheme: NameScheme::Utf8,
            metric_name_escaping_scheme: None,
            scrape_native_histograms: false,
            convert_classic_histograms_to_nhcb: false,
            always_scrape_classic_histograms: false,
            extra_scrape_metrics: false,
            place: Place::default(),
        }
    }
}
