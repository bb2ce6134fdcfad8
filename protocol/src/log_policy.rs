//! Switches, lists and rules for the logs of a tenant. `actors` reads them from the settings, and `api` applies them.
use std::sync::{Arc, LazyLock};

use serde::Deserialize;
use trine_store::index::Matcher;

/// Labels that may name the service, best first.
const SERVICE_LABELS: [&str; 13] = [
    "service",
    "app",
    "application",
    "app_name",
    "name",
    "app_kubernetes_io_name",
    "container",
    "container_name",
    "k8s_container_name",
    "component",
    "workload",
    "job",
    "k8s_job_name",
];
/// Names of labels, metadata and fields that hold a level, best first.
const LEVEL_FIELDS: [&str; 14] = [
    "level",
    "LEVEL",
    "Level",
    "log.level",
    "severity",
    "SEVERITY",
    "Severity",
    "SeverityText",
    "lvl",
    "LVL",
    "Lvl",
    "severity_text",
    "Severity_Text",
    "SEVERITY_TEXT",
];

/// The handling of a tenant's lines and LogQL queries.
#[derive(Clone, Debug, PartialEq)]
pub struct LogPolicy {
    /// End of a line that was cut. `None`: long lines are refused.
    pub truncation_mark: Option<String>,
    /// Whether lines may have structured metadata.
    pub allows_metadata: bool,
    /// Whether the limit for the age of lines applies.
    pub rejects_old: bool,
    /// Labels that give a stream its `service_name`, best first. Without any, streams get none.
    pub service_labels: Vec<String>,
    /// Whether lines get a `detected_level`.
    pub discovers_levels: bool,
    /// Names of labels, metadata and fields that hold a level, best first.
    pub level_fields: Vec<String>,
    /// Labels that each stream must have.
    pub enforced_labels: Vec<String>,
    /// Labels that each selector must name.
    pub required_labels: Vec<String>,
    /// Fewest matchers of a selector.
    pub matchers_min: u64,
    pub blocked_queries: Vec<BlockedQuery>,
    pub otlp: OtlpRules,
    /// Rules for the fields of syslog.
    pub syslog: Vec<AttributeRule>,
    /// The rules for the retention of streams as JSON, and the retention of other streams in ms. `None` without such rules.
    pub stream_retention: Option<(String, u64)>,
}

impl Default for LogPolicy {
    fn default() -> Self {
        Self {
            truncation_mark: None,
            allows_metadata: true,
            rejects_old: true,
            service_labels: SERVICE_LABELS.map(str::to_owned).into(),
            discovers_levels: true,
            level_fields: LEVEL_FIELDS.map(str::to_owned).into(),
            enforced_labels: Vec::new(),
            required_labels: Vec::new(),
            matchers_min: 0,
            blocked_queries: Vec::new(),
            otlp: OtlpRules::default(),
            syslog: Vec::new(),
            stream_retention: None,
        }
    }
}

impl LogPolicy {
    /// The default, which all tenants without settings share.
    pub fn usual() -> Arc<Self> {
        static USUAL: LazyLock<Arc<LogPolicy>> = LazyLock::new(Arc::default);
        USUAL.clone()
    }

    /// Whether lines get a level. The level is structured metadata.
    pub fn adds_levels(&self) -> bool {
        self.discovers_levels && self.allows_metadata
    }
}

/// Place of an attribute in a stored line. Settings name it by Loki's `action`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum Place {
    #[serde(rename = "index_label")]
    Label,
    #[default]
    #[serde(rename = "structured_metadata")]
    Metadata,
    /// The attribute is dropped.
    #[serde(rename = "drop")]
    Nowhere,
}

impl Place {
    /// The place that the first fitting rule gives to a name, or else this one.
    pub fn unless_ruled(self, rules: &[AttributeRule], name: &str) -> Self {
        rules.iter().find(|rule| rule.names.matches(name)).map_or(self, |rule| rule.place)
    }
}

/// A rule for the attributes of OTLP, or for the fields of syslog.
#[derive(Clone, Debug, PartialEq)]
pub struct AttributeRule {
    pub place: Place,
    /// Matches the names that the rule is for.
    pub names: Matcher,
}

/// Rules for the attributes of OTLP.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OtlpRules {
    /// Whether the usual resource attributes become labels only by a rule. Otherwise no rule changes their place.
    pub ignores_defaults: bool,
    pub resource: Vec<AttributeRule>,
    pub scope: Vec<AttributeRule>,
    pub record: Vec<AttributeRule>,
    /// Whether `severity_text` is a label, too.
    pub severity_is_label: bool,
    /// All of it as Loki's `otlp_config`, in JSON. Empty if nothing is set.
    pub json: String,
}

/// Queries that a tenant may not run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BlockedQuery {
    /// Matches the text of a query without the blanks around it. `None`: any text.
    pub text: Option<Matcher>,
    /// FNV-1 hash of a query's text. It counts in place of `text`, unless it is 0.
    pub hash: u32,
    /// Some of `metric`, `filter` and `limited`. Empty: all.
    pub types: Vec<String>,
    /// Pairs that the header `X-Query-Tags` must have, in any case.
    pub tags: Vec<(String, String)>,
}
