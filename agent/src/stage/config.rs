//! One item of `pipeline_stages`, as it stands in the file.
use std::fmt;

use serde::Deserialize;
use serde::de::{self, Deserializer, MapAccess, Visitor};
use serde_saphyr::Spanned;
use trine_collect::config::Place;

use super::options::{Lenient, Mapping};
use super::{container, extract, filter, geoip, json, labels, metrics, rewrite, timestamp};

/// A stage with its settings. [`super::Pipeline::new`] checks them.
#[derive(Clone, Debug, PartialEq)]
pub struct StageConfig {
    pub(super) name: &'static str,
    pub(super) settings: Settings,
    /// One sentence for each key that the stage does not know.
    pub(super) ignored: Vec<String>,
    pub(super) place: Place,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Settings {
    Cri(container::CriConfig),
    Docker,
    CriOrDocker,
    Multiline(MultilineConfig),
    Match(MatchConfig),
    Regex(extract::RegexConfig),
    Logfmt(extract::LogfmtConfig),
    EventLog(extract::EventLogConfig),
    Json(json::Config),
    Geoip(geoip::Config),
    Replace(rewrite::ReplaceConfig),
    Template(rewrite::TemplateConfig),
    Pack(rewrite::PackConfig),
    Output(rewrite::OutputConfig),
    Decolorize,
    Timestamp(timestamp::Config),
    Labels(Mapping),
    LabelAllow(Vec<String>),
    LabelDrop(Vec<String>),
    StaticLabels(labels::StaticConfig),
    Metadata(Mapping),
    Tenant(labels::TenantConfig),
    Metrics(metrics::Config),
    Limit(filter::LimitConfig),
    Sampling(filter::SamplingConfig),
    Drop(filter::DropConfig),
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct MultilineConfig {
    pub(super) firstline: Option<String>,
    pub(super) max_wait_time: Option<String>,
    pub(super) max_lines: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct MatchConfig {
    pub(super) selector: Option<String>,
    pub(super) action: Option<String>,
    pub(super) stages: Vec<StageConfig>,
    pub(super) drop_counter_reason: Option<String>,
    /// Promtail only names a timer of its own with it.
    pipeline_name: Option<String>,
}

#[derive(Default, Deserialize)]
struct NoSettings {}

const NAMES: &[&str] = &[
    "cri",
    "decolorize",
    "docker",
    "drop",
    "eventlogmessage",
    "geoip",
    "json",
    "labelallow",
    "labeldrop",
    "labels",
    "limit",
    "logfmt",
    "match",
    "metrics",
    "multiline",
    "non_indexed_labels",
    "output",
    "pack",
    "regex",
    "replace",
    "sampling",
    "static_labels",
    "structured_metadata",
    "template",
    "tenant",
    "timestamp",
];

impl StageConfig {
    /// `cri: {}`.
    pub fn cri() -> Self {
        Self::built_in("cri", Settings::Cri(container::CriConfig::default()))
    }

    /// `docker: {}`.
    pub fn docker() -> Self {
        Self::built_in("docker", Settings::Docker)
    }

    /// Reads each line as `cri` or as `docker` does, for pods whose runtime is not known.
    pub fn cri_or_docker() -> Self {
        Self::built_in("cri", Settings::CriOrDocker)
    }

    fn built_in(name: &'static str, settings: Settings) -> Self {
        Self { name, settings, ignored: Vec::new(), place: Place::default() }
    }
}

impl<'de> Deserialize<'de> for StageConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Spanned { value: Item(stage), referenced, .. } = Spanned::<Item>::deserialize(deserializer)?;
        Ok(Self { place: Place { line: referenced.line(), column: referenced.column() }, ..stage })
    }
}

/// A stage without its place.
struct Item(StageConfig);

impl<'de> Deserialize<'de> for Item {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ItemVisitor)
    }
}

struct ItemVisitor;

impl<'de> Visitor<'de> for ItemVisitor {
    type Value = Item;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a stage, such as `cri: {}`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Item, A::Error> {
        let Some(key) = map.next_key::<String>()? else {
            return Err(de::Error::custom("the item names no stage; remove it"));
        };
        let Some(&name) = NAMES.iter().find(|name| **name == key) else {
            return Err(de::Error::unknown_field(&key, NAMES));
        };
        let mut ignored = Vec::new();
        let settings = read_settings(name, &mut map, &mut ignored)?;
        if let Some(second) = map.next_key::<String>()? {
            return Err(de::Error::custom(format!(
                "`{second}` stands beside the stage `{name}`; indent a setting further, or begin another stage with `-`"
            )));
        }
        Ok(Item(StageConfig { name, settings, ignored, place: Place::default() }))
    }
}

fn read_settings<'de, A: MapAccess<'de>>(
    name: &str,
    map: &mut A,
    ignored: &mut Vec<String>,
) -> Result<Settings, A::Error> {
    Ok(match name {
        "cri" => Settings::Cri(lenient(map, ignored)?),
        "decolorize" => lenient(map, ignored).map(|NoSettings {}| Settings::Decolorize)?,
        "docker" => lenient(map, ignored).map(|NoSettings {}| Settings::Docker)?,
        "drop" => Settings::Drop(lenient(map, ignored)?),
        "eventlogmessage" => Settings::EventLog(lenient(map, ignored)?),
        "geoip" => Settings::Geoip(lenient(map, ignored)?),
        "json" => Settings::Json(lenient(map, ignored)?),
        "labelallow" => Settings::LabelAllow(or_default(map)?),
        "labeldrop" => Settings::LabelDrop(or_default(map)?),
        "labels" => Settings::Labels(or_default(map)?),
        "limit" => Settings::Limit(lenient(map, ignored)?),
        "logfmt" => Settings::Logfmt(lenient(map, ignored)?),
        "match" => Settings::Match(lenient(map, ignored)?),
        "metrics" => Settings::Metrics(metrics::Config::from_file(or_default(map)?, ignored)),
        "multiline" => Settings::Multiline(lenient(map, ignored)?),
        "output" => Settings::Output(lenient(map, ignored)?),
        "pack" => Settings::Pack(lenient(map, ignored)?),
        "regex" => Settings::Regex(lenient(map, ignored)?),
        "replace" => Settings::Replace(lenient(map, ignored)?),
        "sampling" => Settings::Sampling(lenient(map, ignored)?),
        "static_labels" => Settings::StaticLabels(or_default(map)?),
        "structured_metadata" | "non_indexed_labels" => Settings::Metadata(or_default(map)?),
        "template" => Settings::Template(lenient(map, ignored)?),
        "tenant" => Settings::Tenant(lenient(map, ignored)?),
        "timestamp" => Settings::Timestamp(lenient(map, ignored)?),
        _ => return Err(de::Error::unknown_field(name, NAMES)),
    })
}

fn or_default<'de, T: Deserialize<'de> + Default, A: MapAccess<'de>>(map: &mut A) -> Result<T, A::Error> {
    Ok(map.next_value::<Option<T>>()?.unwrap_or_default())
}

fn lenient<'de, T: Deserialize<'de> + Default, A: MapAccess<'de>>(
    map: &mut A,
    ignored: &mut Vec<String>,
) -> Result<T, A::Error> {
    let read: Lenient<T> = or_default(map)?;
    ignored.extend(read.ignored);
    Ok(read.settings)
}
