//! The stages that set and remove labels: `labels`, `static_labels`, `labelallow`, `labeldrop`, `structured_metadata`
//! and `tenant`.
use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde::de::{self, Deserializer, Visitor};

use super::entry::Entry;
use super::error::Reason;
use super::options::{Mapping, check_label_name, present, resolve};
use super::pairs::TENANT;
use super::step::{Context, Stage, Verdict};

pub(super) type StaticConfig = BTreeMap<String, Option<Text>>;

/// A value that YAML takes for a text. Promtail refuses `no` and `1.10` here, and so a file stays good for both.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Text(String);

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct TenantConfig {
    label: Option<String>,
    source: Option<String>,
    value: Option<String>,
}

#[derive(Debug)]
pub(super) enum Labelling {
    /// Labels with the names of their extracted values.
    Extracted(Vec<(String, String)>),
    /// Labels with their values.
    Fixed(Vec<(String, String)>),
    Allow(Vec<String>),
    Drop(Vec<String>),
    /// Names of metadata with those of their labels or extracted values.
    Metadata(Vec<(String, String)>),
    TenantFromLabel(String),
    TenantFromValue(String),
}

impl Labelling {
    pub(super) fn extracted(mapping: &Mapping) -> Result<Self, Reason> {
        checked(mapping).map(Self::Extracted)
    }

    pub(super) fn metadata(mapping: &Mapping) -> Result<Self, Reason> {
        checked(mapping).map(Self::Metadata)
    }

    pub(super) fn fixed(config: &StaticConfig) -> Result<Self, Reason> {
        config.keys().try_for_each(|name| check_label_name(name))?;
        let pairs = config.iter().filter_map(|(name, value)| Some((name.clone(), value.as_ref()?.0.clone())));
        Ok(Self::Fixed(pairs.filter(|(_, value)| !value.is_empty()).collect()))
    }

    pub(super) fn tenant(config: &TenantConfig) -> Result<Self, Reason> {
        match (present(&config.label), present(&config.source), present(&config.value)) {
            (Some(label), None, None) => Ok(Self::TenantFromLabel(label)),
            (None, Some(source), None) => Ok(Self::TenantFromValue(source)),
            (None, None, Some(value)) => Ok(Self::Fixed(vec![(TENANT.to_owned(), value)])),
            _ => Err(Reason::Combination { rule: "set exactly one of `label`, `source` and `value`" }),
        }
    }
}

/// The list of `labelallow` or `labeldrop`.
pub(super) fn names(names: &[String]) -> Result<Vec<String>, Reason> {
    if names.is_empty() { Err(Reason::Empty { advice: "list the names of labels" }) } else { Ok(names.to_vec()) }
}

fn checked(mapping: &Mapping) -> Result<Vec<(String, String)>, Reason> {
    mapping.keys().try_for_each(|name| check_label_name(name))?;
    Ok(resolve(mapping))
}

impl Stage for Labelling {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        let Entry { labels, extracted, metadata, .. } = entry;
        match self {
            Self::Extracted(pairs) => {
                for (name, source) in pairs {
                    if let Some(value) = extracted.get(source) {
                        labels.set(name, value);
                    }
                }
            }
            Self::Fixed(pairs) => pairs.iter().for_each(|(name, value)| labels.set(name, value)),
            Self::Allow(names) => labels.retain(|name| names.iter().any(|allowed| allowed == name)),
            Self::Drop(names) => labels.retain(|name| names.iter().all(|dropped| dropped != name)),
            Self::Metadata(pairs) => {
                for (name, source) in pairs {
                    if let Some(value) = labels.get(source).or_else(|| extracted.get(source)) {
                        metadata.set(name, value);
                    }
                }
                labels.retain(|name| pairs.iter().all(|(_, source)| source != name));
            }
            Self::TenantFromLabel(name) => {
                let tenant = &mut context.scratch.output;
                tenant.replace_range(.., labels.get(name).unwrap_or_default());
                if !tenant.is_empty() {
                    labels.set(TENANT, tenant);
                }
            }
            Self::TenantFromValue(source) => {
                if let Some(tenant) = extracted.get(source).filter(|tenant| !tenant.is_empty()) {
                    labels.set(TENANT, tenant);
                }
            }
        }
        Verdict::Keep
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct TextVisitor;

        impl Visitor<'_> for TextVisitor {
            type Value = Text;

            fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                out.write_str("a text; put the value in quotes")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Text, E> {
                Ok(Text(text.to_owned()))
            }
        }

        deserializer.deserialize_any(TextVisitor)
    }
}
