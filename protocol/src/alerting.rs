//! Documents of `/trine/v1/alerting` and `/trine/v1/silences`: the state of a tenant's alerts in the Alertmanagers.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Answer of `GET /trine/v1/alerting`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Alerting {
    /// 0: alerts go nowhere.
    #[schema(required)]
    pub alertmanagers: usize,
    /// The reason why alerts may reach nobody, with the remedy.
    #[schema(required)]
    pub problem: Option<String>,
    /// Firing alerts that an Alertmanager has.
    #[schema(required)]
    pub alerts: Vec<SentAlert>,
    /// Active and pending silences.
    #[schema(required)]
    pub silences: Vec<Silence>,
    /// Value of the label `tenant` by which the Alertmanagers tell the tenant's alerts. It is empty for
    /// `prometheus.tenant`, and null if all Alertmanagers get the tenant in a header.
    #[schema(required)]
    pub tenant_label: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SentAlert {
    /// The labels that the rule gave it.
    pub labels: BTreeMap<String, String>,
    pub silenced_by: Vec<String>,
    pub inhibited: bool,
}

/// Times are Unix ms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Silence {
    pub id: String,
    pub matchers: Vec<Matcher>,
    pub starts_ms: i64,
    pub ends_ms: i64,
    pub created_by: String,
    pub comment: String,
}

/// A matcher in the form of Alertmanager's API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Matcher {
    pub name: String,
    pub value: String,
    #[serde(default)]
    pub is_regex: bool,
    #[serde(default = "yes")]
    pub is_equal: bool,
}

fn yes() -> bool {
    true
}

impl Matcher {
    pub fn equal(name: &str, value: &str) -> Self {
        Self { name: name.to_owned(), value: value.to_owned(), is_regex: false, is_equal: true }
    }

    pub fn operator(&self) -> &'static str {
        match (self.is_equal, self.is_regex) {
            (true, false) => "=",
            (false, false) => "!=",
            (true, true) => "=~",
            (false, true) => "!~",
        }
    }
}

/// Writes the syntax of Alertmanager's filters.
impl std::fmt::Display for Matcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let value = self.value.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n");
        write!(f, r#"{}{}"{value}""#, self.name, self.operator())
    }
}

/// Body of `POST /trine/v1/silences`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSilence {
    pub matchers: Vec<Matcher>,
    pub duration_ms: u64,
    pub comment: String,
    /// The name of the request's token takes its place.
    #[serde(default)]
    pub created_by: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CreatedSilence {
    pub id: String,
}
