//! Scrape jobs.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::size::Size;
use super::{Discovery, Duration, HttpClientConfig, Place};
use crate::names::{Escaping, NameScheme};
use crate::relabel::Rule;
use crate::section::empty;

section! {
    /// A job: its targets, and the way to scrape them. Once the configuration is loaded, every setting has its value, from
    /// `global` if the job has none.
    pub struct ScrapeConfig {
        pub job_name: String,
        #[serde(skip_serializing_if = "empty")]
        pub honor_labels: bool,
        pub honor_timestamps: bool,
        pub track_timestamps_staleness: bool,
        #[serde(skip_serializing_if = "empty")]
        pub params: BTreeMap<String, Vec<String>>,
        pub scrape_interval: Duration,
        pub scrape_timeout: Duration,
        pub scrape_protocols: Vec<ScrapeProtocol>,
        #[serde(skip_serializing_if = "empty")]
        pub fallback_scrape_protocol: Option<ScrapeProtocol>,
        pub scrape_native_histograms: Option<bool>,
        pub always_scrape_classic_histograms: Option<bool>,
        pub convert_classic_histograms_to_nhcb: Option<bool>,
        #[serde(skip_serializing_if = "empty")]
        pub scrape_failure_log_file: String,
        pub metrics_path: String,
        pub scheme: String,
        pub enable_compression: bool,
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
        pub native_histogram_bucket_limit: u64,
        #[serde(skip_serializing_if = "empty")]
        pub native_histogram_min_bucket_factor: f64,
        #[serde(skip_serializing_if = "empty")]
        pub keep_dropped_targets: u64,
        #[serde(skip_serializing_if = "empty")]
        pub metric_name_validation_scheme: Option<NameScheme>,
        #[serde(skip_serializing_if = "empty")]
        pub metric_name_escaping_scheme: Option<Escaping>,
        pub extra_scrape_metrics: Option<bool>,
        /// Rules for the labels of a target before its first scrape.
        #[serde(skip_serializing_if = "empty")]
        pub relabel_configs: Vec<Rule>,
        /// Rules for the labels of every sample.
        #[serde(skip_serializing_if = "empty")]
        pub metric_relabel_configs: Vec<Rule>,
        inline pub http: HttpClientConfig,
        inline pub discovery: Discovery,
    }
}

impl Default for ScrapeConfig {
    fn default() -> Self {
        Self {
            job_name: String::new(),
            honor_labels: false,
            honor_timestamps: true,
            track_timestamps_staleness: false,
            params: BTreeMap::new(),
            scrape_interval: Duration(0),
            scrape_timeout: Duration(0),
            scrape_protocols: Vec::new(),
            fallback_scrape_protocol: None,
            scrape_native_histograms: None,
            always_scrape_classic_histograms: None,
            convert_classic_histograms_to_nhcb: None,
            scrape_failure_log_file: String::new(),
            metrics_path: "/metrics".to_owned(),
            scheme: "http".to_owned(),
            enable_compression: true,
            body_size_limit: Size(0),
            sample_limit: 0,
            target_limit: 0,
            label_limit: 0,
            label_name_length_limit: 0,
            label_value_length_limit: 0,
            native_histogram_bucket_limit: 0,
            native_histogram_min_bucket_factor: 0.0,
            keep_dropped_targets: 0,
            metric_name_validation_scheme: None,
            metric_name_escaping_scheme: None,
            extra_scrape_metrics: None,
            relabel_configs: Vec::new(),
            metric_relabel_configs: Vec::new(),
            http: HttpClientConfig::default(),
            discovery: Discovery::default(),
            place: Place::default(),
        }
    }
}

impl ScrapeConfig {
    /// Says why Trine cannot run the job.
    pub fn reason(&self) -> Option<String> {
        self.discovery.reason().or_else(|| self.http.reason())
    }
}

/// Format that a target can be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScrapeProtocol {
    PrometheusProto,
    #[serde(rename = "PrometheusText0.0.4")]
    PrometheusText0_0_4,
    #[serde(rename = "PrometheusText1.0.0")]
    PrometheusText1_0_0,
    #[serde(rename = "OpenMetricsText0.0.1")]
    OpenMetricsText0_0_1,
    #[serde(rename = "OpenMetricsText1.0.0")]
    OpenMetricsText1_0_0,
}

impl ScrapeProtocol {
    /// All formats by default, the most wanted first. Without native histograms, protobuf is not asked for.
    pub const DEFAULTS: [Self; 5] = [
        Self::PrometheusProto,
        Self::OpenMetricsText1_0_0,
        Self::OpenMetricsText0_0_1,
        Self::PrometheusText1_0_0,
        Self::PrometheusText0_0_4,
    ];
}
