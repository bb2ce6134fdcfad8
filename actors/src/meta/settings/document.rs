//! Settings whose values are documents in Loki's form: blocked queries, and rules for attributes and retention.
//!
//! Operators write YAML or JSON. The table keeps JSON on one line.
use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use trine_protocol::log_policy::{AttributeRule, BlockedQuery, OtlpRules, Place};
use trine_query::go::yaml;
use trine_store::index::{MatchOp, Matcher, MatcherError};

use super::list::{NONE, items};

/// Longest document, as JSON. Every copy of the metadata has those of all tenants.
const BYTES_MAX: usize = 4 << 10;
/// Longest text that is read. YAML may have comments and indents.
const TEXT_BYTES_MAX: usize = 4 * BYTES_MAX;
const QUERY_TYPES: [&str; 3] = ["metric", "filter", "limited"];

/// Kind of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DocumentForm {
    BlockedQueries,
    Otlp,
    Syslog,
    StreamRetention,
}

/// Mistake in a document.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DocumentError {
    #[error(transparent)]
    Yaml(#[from] yaml::Error),
    #[error("{reason}")]
    Shape { reason: String },
    #[error("the rules may have {BYTES_MAX} bytes as JSON")]
    TooLong,
    #[error("{list}: {mistake}")]
    InList { list: &'static str, mistake: Box<DocumentError> },
    #[error("rule {number}: {mistake}")]
    InRule { number: usize, mistake: Box<DocumentError> },
    #[error("error parsing regexp: {reason}")]
    Regex { reason: String },
    #[error("name either `attributes` or a `regex`")]
    Names,
    #[error("unknown type {name:?}; the types are {}", QUERY_TYPES.join(", "))]
    QueryType { name: String },
}

impl From<MatcherError> for DocumentError {
    fn from(error: MatcherError) -> Self {
        Self::Regex { reason: error.reason }
    }
}

impl DocumentForm {
    /// Checks a document, and returns it as the table keeps it.
    pub(super) fn parse(self, text: &str) -> Result<String, DocumentError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(DocumentError::TooLong);
        }
        let json = if ["", NONE, "off"].contains(&text) { Value::Null } else { yaml::read(text)? }.to_string();
        if ["null", "[]", "{}"].contains(&json.as_str()) {
            return Ok(NONE.to_owned());
        }
        if json.len() > BYTES_MAX {
            return Err(DocumentError::TooLong);
        }
        match self {
            Self::BlockedQueries => drop(read_blocked_queries(&json)?),
            Self::Otlp => drop(read_otlp_rules(&json)?),
            Self::StreamRetention => drop(super::streams::read_all(&json)?),
            Self::Syslog => drop(read_attribute_rules(&json)?),
        }
        Ok(json)
    }
}

pub(super) fn from_value<T: DeserializeOwned>(value: Value) -> Result<T, DocumentError> {
    serde_json::from_value(value).map_err(|error| DocumentError::Shape { reason: error.to_string() })
}

pub(super) fn from_json<T: DeserializeOwned + Default>(json: &str) -> Result<T, DocumentError> {
    if json == NONE {
        return Ok(T::default());
    }
    from_value(serde_json::from_str(json).map_err(|error| DocumentError::Shape { reason: error.to_string() })?)
}

/// Reads each rule of a list. An error has the number of its rule.
pub(super) fn each<T>(rules: Vec<Value>, read: fn(Value) -> Result<T, DocumentError>) -> Result<Vec<T>, DocumentError> {
    let one = |(number, rule)| read(rule).map_err(|error| DocumentError::InRule { number, mistake: Box::new(error) });
    (1..).zip(rules).map(one).collect()
}

pub(super) fn read_attribute_rules(json: &str) -> Result<Vec<AttributeRule>, DocumentError> {
    each(from_json(json)?, read_attribute_rule)
}

fn read_attribute_rule(rule: Value) -> Result<AttributeRule, DocumentError> {
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields, expecting = "a rule with `action`, and `attributes` or `regex`")]
    struct Written {
        action: Place,
        attributes: Vec<String>,
        regex: Option<String>,
    }
    let Written { action, attributes, regex } = from_value(rule)?;
    let names = match regex.filter(|regex| !regex.is_empty()) {
        Some(regex) if attributes.is_empty() => Matcher::new("", MatchOp::Regex, regex)?,
        None if !attributes.is_empty() => Matcher::any_of("", attributes.iter().map(String::as_str)),
        _ => return Err(DocumentError::Names),
    };
    Ok(AttributeRule { place: action, names })
}

/// Reads Loki's `otlp_config`.
pub(super) fn read_otlp_rules(json: &str) -> Result<OtlpRules, DocumentError> {
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields, expecting = "a mapping with `attributes_config`")]
    struct Resource {
        ignore_defaults: bool,
        attributes_config: Vec<Value>,
    }
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields, expecting = "a mapping with keys such as `resource_attributes`")]
    struct Written {
        resource_attributes: Resource,
        scope_attributes: Vec<Value>,
        log_attributes: Vec<Value>,
        severity_text_as_label: bool,
    }
    let written: Written = from_json(json)?;
    let rules = |list, rules| {
        each(rules, read_attribute_rule).map_err(|error| DocumentError::InList { list, mistake: Box::new(error) })
    };
    Ok(OtlpRules {
        ignores_defaults: written.resource_attributes.ignore_defaults,
        resource: rules("resource_attributes", written.resource_attributes.attributes_config)?,
        scope: rules("scope_attributes", written.scope_attributes)?,
        record: rules("log_attributes", written.log_attributes)?,
        severity_is_label: written.severity_text_as_label,
        json: if json == NONE { String::new() } else { json.to_owned() },
    })
}

/// Reads Loki's `blocked_queries`.
pub(super) fn read_blocked_queries(json: &str) -> Result<Vec<BlockedQuery>, DocumentError> {
    each(from_json(json)?, read_blocked_query)
}

fn read_blocked_query(rule: Value) -> Result<BlockedQuery, DocumentError> {
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields, expecting = "a rule with keys such as `pattern` and `regex`")]
    struct Written {
        pattern: String,
        regex: bool,
        hash: u32,
        /// A list, or a text with commas.
        types: Value,
        /// YAML makes numbers and booleans of some values.
        query_tags: BTreeMap<String, Value>,
    }
    let Written { pattern, regex, hash, types, query_tags } = from_value(rule)?;
    let types: Vec<String> = match types {
        Value::Null => Vec::new(),
        Value::String(text) => items(&text).map(str::to_owned).collect(),
        list => from_value(list)?,
    };
    if let Some(name) = types.iter().find(|name| !QUERY_TYPES.contains(&name.as_str())) {
        return Err(DocumentError::QueryType { name: name.clone() });
    }
    let text = match pattern.trim() {
        "" => None,
        _ if regex => Some(anywhere(&pattern)?),
        whole => Some(Matcher::equal("", whole)),
    };
    let tag = |(name, value): (String, Value)| (name, value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    Ok(BlockedQuery { text, hash, types, tags: query_tags.into_iter().map(tag).collect() })
}

/// Matches the texts in which a regex finds something.
fn anywhere(regex: &str) -> Result<Matcher, DocumentError> {
    // Inside the parentheses below, a regex such as `a)(b` would pass.
    trine_store::re2::compile(regex).map_err(|reason| DocumentError::Regex { reason })?;
    Ok(Matcher::new("", MatchOp::Regex, format!(".*(?-s:{regex}).*"))?)
}
