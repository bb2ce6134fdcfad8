//! Choice of rules by the parameters of a request.
//!
//! Grafana sends Prometheus' and Mimir's spellings of the same filters at once.
use std::collections::{BTreeMap, BTreeSet};

use trine_query::go::values::go_bool;
use trine_query::rules::status::GroupStatus;
use trine_store::index::Matcher;

use crate::decode::time::bad_parameter;
use crate::error::ApiError;
use crate::prom::series::match_sets;
use crate::request::params::Params;

/// Rules that a request is for. An empty set of names allows all.
pub(super) struct Filter {
    /// `None` for both kinds.
    is_alerting: Option<bool>,
    files: BTreeSet<String>,
    groups: BTreeSet<String>,
    rules: BTreeSet<String>,
    /// The labels of a rule must match one of these, if there is any.
    sets: Vec<Vec<Matcher>>,
    pub(super) excludes_alerts: bool,
}

impl Filter {
    pub(super) fn new(params: &Params) -> Result<Self, ApiError> {
        let sets = match_sets(params)?;
        let kind = params.get("type").unwrap_or_default().to_lowercase();
        let is_alerting = match kind.as_str() {
            "" => None,
            "alert" => Some(true),
            "record" => Some(false),
            _ => return Err(bad_parameter("type", format!("not supported value {kind:?}"))),
        };
        let excludes_alerts = match params.get("exclude_alerts") {
            None => false,
            Some(text) => go_bool(text).ok_or_else(|| {
                let reason = format!("strconv.ParseBool: parsing {text:?}: invalid syntax");
                bad_parameter("exclude_alerts", format!("error converting exclude_alerts: {reason}"))
            })?,
        };
        Ok(Self {
            is_alerting,
            files: names(params, ["file[]", "file"]),
            groups: names(params, ["rule_group[]", "rule_group"]),
            rules: names(params, ["rule_name[]", "rule_name"]),
            sets,
            excludes_alerts,
        })
    }

    /// The group with the rules that match; `None` if there is none.
    pub(super) fn apply(&self, mut group: GroupStatus) -> Option<GroupStatus> {
        let allows = |names: &BTreeSet<String>, name: &str| names.is_empty() || names.contains(name);
        if !allows(&self.files, &group.file) || !allows(&self.groups, &group.name) {
            return None;
        }
        group.rules.retain(|rule| {
            self.is_alerting.is_none_or(|is_alerting| rule.alerting.is_some() == is_alerting)
                && allows(&self.rules, &rule.name)
                && (self.sets.is_empty() || self.sets.iter().any(|set| matches(set, &rule.labels)))
        });
        (!group.rules.is_empty()).then_some(group)
    }
}

/// All values of a parameter with two spellings.
fn names(params: &Params, spellings: [&str; 2]) -> BTreeSet<String> {
    let values = params.iter().filter(|(name, value)| spellings.contains(name) && !value.is_empty());
    values.map(|(_, value)| value.to_owned()).collect()
}

/// Whether labels of a rule match. The value of a template is not known yet and counts as absent.
fn matches(set: &[Matcher], labels: &BTreeMap<String, String>) -> bool {
    set.iter().all(|matcher| {
        let value = labels.get(&matcher.name).filter(|value| !value.contains("{{"));
        matcher.matches(value.map_or("", String::as_str))
    })
}
