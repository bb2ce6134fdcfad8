//! Parts that the jobs of all kinds of monitors have in common.
use serde_json::{Value, json};

use super::client::{add_authorization, add_client, add_tls};
use super::context::Context;
use super::global::{LIMITS, SCRAPING, add_name_schemes};
use super::relabelling::Rules;
use super::spec::{copy, copy_lowercase, is_set, list, text};
use crate::config::Invalid;

/// Settings of one endpoint, with their names in Prometheus' file.
const ENDPOINT: [(&str, &str); 9] = [
    ("interval", "scrape_interval"),
    ("scrapeInterval", "scrape_interval"),
    ("scrapeTimeout", "scrape_timeout"),
    ("path", "metrics_path"),
    ("metricsPath", "metrics_path"),
    ("params", "params"),
    ("honorLabels", "honor_labels"),
    ("honorTimestamps", "honor_timestamps"),
    ("trackTimestampsStaleness", "track_timestamps_staleness"),
];

/// A job in the format of Prometheus' file, while it is written.
pub(super) struct Job<'c> {
    context: Context<'c>,
    /// Scrape class of the `Prometheus` object that applies; `null` if there is none.
    class: &'c Value,
    pub(super) settings: Value,
    pub(super) rules: Rules,
    /// Whether the kubelets are among the targets, so that the nodes must stand in for a missing Service.
    pub(super) selects_kubelets: bool,
}

impl<'c> Job<'c> {
    /// Begins a job with the settings of a monitor and of one of its endpoints. A monitor without endpoints is both.
    pub(super) fn new(context: Context<'c>, name: String, spec: &Value, endpoint: &Value) -> Result<Self, Invalid> {
        let class = class(context.server, text(&spec["scrapeClass"]))?;
        let mut settings = json!({"job_name": name});
        for from in [class, spec] {
            copy(from, &mut settings, &[("fallbackScrapeProtocol", "fallback_scrape_protocol")]);
        }
        copy(spec, &mut settings, &LIMITS);
        copy(spec, &mut settings, &SCRAPING);
        copy(spec, &mut settings, &[("nativeHistogramBucketLimit", "native_histogram_bucket_limit")]);
        copy(spec, &mut settings, &[("enableCompression", "enable_compression")]);
        if is_set(&spec["nativeHistogramMinBucketFactor"]) {
            settings["native_histogram_min_bucket_factor"] = quantity(&spec["nativeHistogramMinBucketFactor"])?.into();
        }
        add_name_schemes(spec, &mut settings);
        copy(endpoint, &mut settings, &ENDPOINT);
        copy_lowercase(endpoint, &mut settings, &[("scheme", "scheme")]);
        for (switch, setting) in
            [("overrideHonorLabels", "honor_labels"), ("overrideHonorTimestamps", "honor_timestamps")]
        {
            if context.server[switch] == true {
                settings[setting] = false.into();
            }
        }
        add_client(context, endpoint, &mut settings)?;
        add_class_client(context.for_server(), class, &mut settings)?;

        let mut metric_rules = Rules::default();
        metric_rules.add_written(&class["metricRelabelings"]);
        add_own(context, &mut metric_rules, &endpoint["metricRelabelings"]);
        settings["metric_relabel_configs"] = metric_rules.0.into();
        let rules = Rules(vec![json!({"source_labels": ["job"], "target_label": "__tmp_prometheus_job_name"})]);
        Ok(Self { context, class, settings, rules, selects_kubelets: false })
    }

    /// Finds the targets by Kubernetes discovery. `spec` has the namespaces and the metadata to attach.
    pub(super) fn discover(&mut self, role: &str, spec: &Value) {
        let mut source =
            json!({"role": role, "namespaces": {"names": self.context.namespaces(&spec["namespaceSelector"])}});
        if let Some(node) = [spec, self.class].iter().find_map(|from| from["attachMetadata"]["node"].as_bool()) {
            source["attach_metadata"]["node"] = node.into();
        }
        self.settings["kubernetes_sd_configs"] = json!([source]);
    }

    /// Adds the rules of the scrape class.
    pub(super) fn add_class_rules(&mut self) {
        self.rules.add_written(&self.class["relabelings"]);
    }

    /// Adds the monitor's own rules, which are the last ones.
    pub(super) fn finish(mut self, own_rules: &Value) -> Self {
        add_own(self.context, &mut self.rules, own_rules);
        self.settings["relabel_configs"] = std::mem::take(&mut self.rules.0).into();
        self
    }
}

/// Adds the rules of a monitor. The enforced label follows them, so that they cannot change it.
fn add_own(context: Context<'_>, rules: &mut Rules, written: &Value) {
    rules.add_written(written);
    if let Some(label) = context.enforced_label() {
        rules.set(label, context.namespace);
    }
}

/// Finds the scrape class with this name, or the default class for an empty name.
fn class<'s>(server: &'s Value, name: &str) -> Result<&'s Value, Invalid> {
    let mut classes = list(&server["scrapeClasses"]).iter();
    if name.is_empty() {
        return Ok(classes.find(|class| class["default"] == true).unwrap_or(&Value::Null));
    }
    let named = classes.find(|class| class["name"] == name);
    named.ok_or_else(|| format!("the Prometheus object has no scrape class {name:?}").into())
}

/// Adds the credentials and the certificates of a class where the monitor has none of its own.
fn add_class_client(context: Context<'_>, class: &Value, settings: &mut Value) -> Result<(), Invalid> {
    let credentials = ["authorization", "basic_auth", "oauth2", "bearer_token", "bearer_token_file"];
    if !credentials.iter().any(|name| settings.get(name).is_some()) {
        add_authorization(context, &class["authorization"], settings)?;
    }
    let mut defaults = json!({});
    add_tls(context, &class["tlsConfig"], &mut defaults)?;
    // A monitor with its own settings takes only certificates from the class, never `insecureSkipVerify`.
    let has_own = settings.get("tls_config").is_some();
    for (name, value) in defaults["tls_config"].as_object().into_iter().flatten() {
        let part = name.trim_end_matches("_file");
        let own = &mut settings["tls_config"];
        let is_taken = !has_own || matches!(part, "ca" | "cert" | "key");
        if is_taken && own.get(part).is_none() && own.get(format!("{part}_file")).is_none() {
            own[name] = value.clone();
        }
    }
    Ok(())
}

/// Reads a quantity of Kubernetes, which writes 1.1 as `1100m`.
fn quantity(value: &Value) -> Result<f64, Invalid> {
    let exponents = [("m", "e-3"), ("u", "e-6"), ("n", "e-9"), ("", "")];
    let parse = |(suffix, exponent): &(&str, &str)| [text(value).strip_suffix(suffix)?, exponent].concat().parse().ok();
    value.as_f64().or_else(|| exponents.iter().find_map(parse)).ok_or_else(|| format!("{value} is not a number").into())
}
