//! Intervals, limits and external labels of the `Prometheus` object.
use serde_json::{Value, json};

use super::context::Context;
use super::spec::{copy, copy_lowercase, read};
use crate::config::{GlobalConfig, Invalid, ScrapeConfig};

/// Limits that both the `Prometheus` object and monitors have, with their names in Prometheus' file.
pub(super) const LIMITS: [(&str, &str); 7] = [
    ("bodySizeLimit", "body_size_limit"),
    ("sampleLimit", "sample_limit"),
    ("targetLimit", "target_limit"),
    ("labelLimit", "label_limit"),
    ("labelNameLengthLimit", "label_name_length_limit"),
    ("labelValueLengthLimit", "label_value_length_limit"),
    ("keepDroppedTargets", "keep_dropped_targets"),
];
/// Other settings that both have.
pub(super) const SCRAPING: [(&str, &str); 4] = [
    ("scrapeProtocols", "scrape_protocols"),
    ("scrapeNativeHistograms", "scrape_native_histograms"),
    ("scrapeClassicHistograms", "always_scrape_classic_histograms"),
    ("convertClassicHistogramsToNHCB", "convert_classic_histograms_to_nhcb"),
];

/// Returns the section `global`.
pub(super) fn global(context: Context<'_>) -> Result<GlobalConfig, Invalid> {
    let server = context.server;
    let mut global = json!({"scrape_interval": "30s", "evaluation_interval": "30s"});
    copy(server, &mut global, &[("scrapeInterval", "scrape_interval"), ("scrapeTimeout", "scrape_timeout")]);
    copy(
        server,
        &mut global,
        &[("evaluationInterval", "evaluation_interval"), ("ruleQueryOffset", "rule_query_offset")],
    );
    copy(server, &mut global, &[("externalLabels", "external_labels")]);
    copy(server, &mut global, &LIMITS);
    copy(server, &mut global, &SCRAPING);
    add_name_schemes(server, &mut global);
    let mut global: GlobalConfig = read(&global)?;
    // The operator's second label names the replica. Trine has none, because an alert must not depend on its node.
    let label = server["prometheusExternalLabelName"].as_str().unwrap_or("prometheus");
    if !label.is_empty() {
        global.external_labels.insert(label.to_owned(), format!("{}/{}", context.namespace, context.name));
    }
    global.settle()?;
    Ok(global)
}

pub(super) fn add_name_schemes(from: &Value, to: &mut Value) {
    copy_lowercase(from, to, &[("nameValidationScheme", "metric_name_validation_scheme")]);
    copy_lowercase(from, to, &[("nameEscapingScheme", "metric_name_escaping_scheme")]);
}

/// Limits that no job may exceed, whatever its monitor says.
pub(super) struct Enforced(GlobalConfig);

impl Enforced {
    /// Reads `enforcedSampleLimit` and the like.
    pub(super) fn read(server: &Value) -> Result<Self, Invalid> {
        let mut limits = json!({});
        for (name, setting) in LIMITS {
            let (first, rest) = name.split_at(1);
            copy(server, &mut limits, &[(&format!("enforced{}{rest}", first.to_uppercase()), setting)]);
        }
        read(&limits).map(Self)
    }

    pub(super) fn apply(&self, job: &mut ScrapeConfig) {
        let Self(enforced) = self;
        for (limit, enforced) in [
            (&mut job.body_size_limit.0, enforced.body_size_limit.0),
            (&mut job.sample_limit, enforced.sample_limit),
            (&mut job.target_limit, enforced.target_limit),
            (&mut job.label_limit, enforced.label_limit),
            (&mut job.label_name_length_limit, enforced.label_name_length_limit),
            (&mut job.label_value_length_limit, enforced.label_value_length_limit),
            (&mut job.keep_dropped_targets, enforced.keep_dropped_targets),
        ] {
            // A limit of 0 is none.
            if enforced > 0 && !(1..enforced).contains(limit) {
                *limit = enforced;
            }
        }
    }
}
