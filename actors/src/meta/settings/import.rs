//! Limits out of the files of Mimir, Loki and Tempo: `overrides` by tenant, and the limits of all tenants.
mod places;

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use trine_query::go::yaml;

use super::Setting;

/// Edits that turn a misspelt key into the one that was probably meant.
const EDITS_MAX: usize = 2;
/// Sections with the limits of all tenants, in the main files of Mimir and Loki.
const SECTIONS: [&str; 2] = ["limits", "limits_config"];
/// Sections with limits by tenant. Tempo's charts have all three.
const OVERRIDES: [&str; 3] = ["global_overrides", "overrides", "per_tenant_overrides"];
/// Entries of Tempo's `overrides` that hold for all tenants.
const ALL_TENANTS: [&str; 2] = ["defaults", "*"];

/// Entries of the `overrides` in Tempo's main file that are no tenants.
const NO_TENANTS: [&str; 3] =
    ["per_tenant_override_config", "per_tenant_override_period", "user_configurable_overrides"];

/// Keys of Loki that Mimir has, too. Trine has no such limits for metrics.
const ALSO_OF_MIMIR: [&str; 3] = ["blocked_queries", "creation_grace_period", "max_query_lookback"];

/// System whose file is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitsSource {
    Mimir,
    Loki,
    Tempo,
}

/// Values by setting, as texts.
type Texts = BTreeMap<String, String>;
/// Limits of a tenant, or of all tenants.
type Row = (Option<String>, Texts);

/// Contents of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportedLimits {
    /// Values of all tenants.
    pub cluster: BTreeMap<String, String>,
    pub tenants: BTreeMap<String, BTreeMap<String, String>>,
    /// Keys that Trine has no limit for, with the tenant.
    pub unused: Vec<String>,
    /// Keys whose limits were not read, because they hold a template of Helm.
    pub templates: Vec<String>,
}

/// Refusal of a file. Nothing of it is used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    #[error(transparent)]
    Yaml(#[from] yaml::Error),
    #[error(
        "the file has neither `overrides` nor `limits`; name the configuration, the overrides or the Helm values of \
         Mimir, Loki or Tempo, or the output of `helm template`. Decode the `data` of a Secret first"
    )]
    NoLimits,
    #[error("the text of {key}: {error}")]
    Embedded { key: String, error: yaml::Error },
    #[error("the text of {key}: configurations are nested too deeply; import the inner one as a file of its own")]
    TooDeep { key: String },
    #[error("{place}: expected a mapping of limits")]
    NoMapping { place: String },
    #[error("{place}: unknown limit {key:?}; did you mean {near:?}?")]
    Misspelt { place: String, key: String, near: String },
    #[error("{place}: {key} has no single value")]
    NoScalar { place: String, key: String },
    #[error("the file fits {better} better; use `--from {better}`")]
    OfOther { better: &'static str },
    #[error("the limits are known to several systems; name the one that the file is for, such as `--from mimir`")]
    Ambiguous,
}

impl LimitsSource {
    const ALL: [Self; 3] = [Self::Mimir, Self::Loki, Self::Tempo];

    fn signal(self) -> &'static str {
        match self {
            Self::Mimir => "metrics",
            Self::Loki => "logs",
            Self::Tempo => "traces",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Mimir => "mimir",
            Self::Loki => "loki",
            Self::Tempo => "tempo",
        }
    }

    /// Keys whose names differ from those of the settings.
    fn aliases(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Mimir => &[("compactor_blocks_retention_period", "retention.metrics")],
            Self::Loki => &[("retention_period", "retention.logs")],
            Self::Tempo => &[
                ("ingestion.rate_limit_bytes", "traces.ingestion_rate_limit_bytes"),
                ("ingestion.burst_size_bytes", "traces.ingestion_burst_size_bytes"),
                ("read.max_search_duration", "traces.max_search_duration"),
                ("read.max_metrics_duration", "traces.max_metrics_duration"),
                ("compaction.block_retention", "retention.traces"),
                ("block_retention", "retention.traces"),
            ],
        }
    }

    /// Keys of the file, with their settings.
    fn keys(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let own = Setting::limits().filter_map(move |limit| {
            let (signal, key) = limit.name().split_once('.')?;
            (signal == self.signal()).then(|| (key, limit.name()))
        });
        let generator = Setting::GENERATOR.into_iter().filter(move |_| self == Self::Tempo);
        let generator = generator.filter(|setting| setting.check_tenant(true).is_ok());
        own.chain(self.aliases().iter().copied()).chain(generator.map(|setting| (setting.name(), setting.name())))
    }

    fn setting(self, key: &str) -> Option<&'static str> {
        self.keys().find(|(known, _)| *known == key).map(|(_, setting)| setting)
    }

    /// Whether a key speaks for a file of this system.
    fn knows(self, key: &str) -> bool {
        self.setting(key).is_some() || (self == Self::Mimir && ALSO_OF_MIMIR.contains(&key))
    }
}

/// Reads a file of limits. Without a `source`, the file's keys and names tell which system each part is for.
pub fn import_limits(text: &str, source: Option<LimitsSource>) -> Result<ImportedLimits, ImportError> {
    let places::Places { configurations, templates } = places::find(text)?;
    let mut found = ImportedLimits { templates, ..ImportedLimits::default() };
    let mut systems = Vec::new();
    for (system, configuration) in configurations {
        let rows = rows_of(&configuration)?;
        if !rows.is_empty() {
            let system = system.map_or_else(|| source_of(&rows, source), Ok)?;
            systems.push(system);
            if source.is_none_or(|named| named == system) {
                add_rows(&mut found, rows, system)?;
            }
        }
    }
    match (systems.first(), source) {
        (None, _) => Err(ImportError::NoLimits),
        (Some(better), Some(named)) if !systems.contains(&named) => Err(ImportError::OfOther { better: better.name() }),
        _ => Ok(found),
    }
}

fn rows_of(configuration: &Map<String, Value>) -> Result<Vec<Row>, ImportError> {
    let mut rows = Vec::new();
    for section in SECTIONS {
        if let Some(limits) = configuration.get(section) {
            rows.push((None, flat(section, limits)?));
        }
    }
    for section in OVERRIDES {
        let mut entries = match configuration.get(section) {
            None | Some(Value::Null) => continue,
            Some(Value::Object(entries)) => entries.clone(),
            Some(_) => return Err(ImportError::NoMapping { place: section.to_owned() }),
        };
        entries.retain(|key, _| !NO_TENANTS.contains(&key.as_str()));
        // Tempo's older form has the limits of all tenants right here.
        let is_flat = section == "global_overrides" && !entries.contains_key("defaults")
            || entries.iter().any(|(key, value)| !value.is_object() && LimitsSource::Tempo.knows(key));
        if is_flat {
            rows.push((None, flat(section, &entries.into())?));
            continue;
        }
        for (tenant, limits) in &entries {
            let is_all = ALL_TENANTS.contains(&tenant.as_str());
            rows.push(((!is_all).then(|| tenant.clone()), flat(&place_of(Some(tenant)), limits)?));
        }
    }
    Ok(rows)
}

fn add_rows(found: &mut ImportedLimits, rows: Vec<Row>, source: LimitsSource) -> Result<(), ImportError> {
    for (tenant, limits) in rows {
        let place = place_of(tenant.as_deref());
        let mut texts = Texts::new();
        for (key, text) in limits {
            if let Some(setting) = source.setting(&key) {
                texts.insert(setting.to_owned(), value_of(setting, &text));
            } else if let Some(near) = nearest(source, &key) {
                return Err(ImportError::Misspelt { place, key, near: near.to_owned() });
            } else {
                found.unused.push(format!("{place}: {key}"));
            }
        }
        match tenant {
            None => found.cluster.extend(texts),
            Some(tenant) if !texts.is_empty() => found.tenants.entry(tenant).or_default().extend(texts),
            Some(_) => {}
        }
    }
    Ok(())
}

fn place_of(tenant: Option<&str>) -> String {
    tenant.map_or_else(|| "all tenants".to_owned(), |tenant| format!("tenant {tenant:?}"))
}

/// The originals keep data for ever with a retention of 0. Tempo's generator takes an empty value for its default.
fn value_of(setting: &str, text: &str) -> String {
    let is_generator = setting.starts_with("metrics_generator.") && setting != Setting::GeneratorProcessors.name();
    if is_generator && ["", "0s"].contains(&text) {
        return "default".to_owned();
    }
    let is_forever = setting.starts_with("retention.") && ["0", "0s", "0h"].contains(&text);
    if is_forever { "forever".to_owned() } else { text.to_owned() }
}

/// Whether the value of a key stays in one piece.
fn is_document(key: &str) -> bool {
    Setting::LOGS.into_iter().any(|setting| setting.is_document() && setting.name().strip_prefix("logs.") == Some(key))
}

/// Keys of nested mappings, joined by dots, with the texts of their values.
fn flat(place: &str, limits: &Value) -> Result<Texts, ImportError> {
    let limits = match limits {
        Value::Object(limits) => limits,
        Value::Null => return Ok(Texts::new()),
        _ => return Err(ImportError::NoMapping { place: place.to_owned() }),
    };
    let mut texts = Texts::new();
    for (key, value) in limits {
        match value {
            _ if is_document(key) => drop(texts.insert(key.clone(), value.to_string())),
            Value::Object(_) => {
                let inner = flat(place, value)?.into_iter().map(|(name, text)| (format!("{key}.{name}"), text));
                texts.extend(inner);
            }
            Value::String(text) => drop(texts.insert(key.clone(), text.clone())),
            Value::Number(number) => drop(texts.insert(key.clone(), number.to_string())),
            Value::Bool(value) => drop(texts.insert(key.clone(), value.to_string())),
            Value::Array(items) => {
                let item = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
                texts.insert(key.clone(), items.iter().map(item).collect::<Vec<_>>().join(","));
            }
            Value::Null => return Err(ImportError::NoScalar { place: place.to_owned(), key: key.clone() }),
        }
    }
    Ok(texts)
}

/// The system that knows the most keys of a file. `named` counts unless another one knows more.
fn source_of(rows: &[Row], named: Option<LimitsSource>) -> Result<LimitsSource, ImportError> {
    let keys = || rows.iter().flat_map(|(_, texts)| texts.keys());
    let known = |source: LimitsSource| keys().filter(|key| source.knows(key)).count();
    let most = LimitsSource::ALL.into_iter().map(known).max().unwrap_or(0);
    let mut best = LimitsSource::ALL.into_iter().filter(|source| known(*source) == most);
    let misspelt = |source: &LimitsSource| keys().any(|key| nearest(*source, key).is_some());
    match (named, best.next(), best.next()) {
        (Some(named), ..) if known(named) == most => Ok(named),
        (Some(_), Some(better), _) => Err(ImportError::OfOther { better: better.name() }),
        (None, Some(source), None) => Ok(source),
        // No key is known: one may be misspelt, and the others are no limits.
        _ if most == 0 => Ok(LimitsSource::ALL.into_iter().find(misspelt).unwrap_or(LimitsSource::Mimir)),
        _ => Err(ImportError::Ambiguous),
    }
}

fn nearest(source: LimitsSource, key: &str) -> Option<&'static str> {
    let near = source.keys().map(|(known, _)| (strsim::damerau_levenshtein(known, key), known));
    near.filter(|(edits, _)| *edits <= EDITS_MAX).min().map(|(_, known)| known)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{SettingValue, SettingsChange};

    fn texts(pairs: &[(&str, &str)]) -> Texts {
        pairs.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
    }

    #[test]
    fn files_of_all_three_systems_are_read() {
        let mimir = "overrides:\n  team-a:\n    ingestion_rate: 1e+06\n    max_global_series_per_user: 150000\n    ruler_max_rules_per_rule_group: 50\n  1234:\n    compactor_blocks_retention_period: 1y\n";
        let found = import_limits(mimir, None).unwrap();
        let of_a = found.tenants["team-a"].clone();
        assert_eq!(of_a["metrics.max_global_series_per_user"], "150000");
        assert_eq!(found.tenants["1234"], texts(&[("retention.metrics", "1y")]));
        assert_eq!(found.unused, ["tenant \"team-a\": ruler_max_rules_per_rule_group"]);
        let change = SettingsChange::parse_all(None, [], &found.tenants).unwrap();
        assert_eq!(change.others["team-a"][&Setting::MetricsRate], Some(SettingValue::Number(1_000_000)));

        let loki = "limits_config:\n  ingestion_rate_mb: 4\n  retention_period: 0s\noverrides:\n  b:\n    max_line_size: 256KB\n    shard_streams:\n      enabled: true\n";
        let found = import_limits(loki, None).unwrap();
        assert_eq!(found.cluster, texts(&[("logs.ingestion_rate_mb", "4"), ("retention.logs", "forever")]));
        assert_eq!(found.tenants["b"], texts(&[("logs.max_line_size", "256KB")]));
        assert_eq!(found.unused, ["tenant \"b\": shard_streams.enabled"]);

        let tempo = "overrides:\n  \"*\":\n    ingestion:\n      rate_limit_bytes: 15000000\n  c:\n    read:\n      max_search_duration: 24h\n";
        let found = import_limits(tempo, None).unwrap();
        assert_eq!(found.cluster, texts(&[("traces.ingestion_rate_limit_bytes", "15000000")]));
        assert_eq!(found.tenants["c"], texts(&[("traces.max_search_duration", "24h")]));
        let main = "overrides:\n  defaults:\n    ingestion:\n      burst_size_bytes: 2000\n  per_tenant_override_config: /conf/overrides.yaml\n";
        let found = import_limits(main, None).unwrap();
        assert_eq!(found.cluster, texts(&[("traces.ingestion_burst_size_bytes", "2000")]));
    }

    #[test]
    fn a_typo_in_one_tenant_refuses_the_file() {
        for (text, part) in [
            (
                "overrides:\n  a:\n    ingestion_rate: 1\n  b:\n    ingestion_rates: 1\n",
                "tenant \"b\": unknown limit \"ingestion_rates\"; did you mean \"ingestion_rate\"?",
            ),
            ("overrides: 7\n", "overrides: expected a mapping"),
            ("overrides:\n  a: 7\n", "tenant \"a\": expected a mapping"),
            ("server:\n  http_listen_port: 80\n", "neither `overrides` nor `limits`"),
            ("overrides:\n  a:\n    max_label_names_per_series: 30\n", "--from mimir"),
            ("overrides: [\n", "line "),
        ] {
            let error = import_limits(text, None).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
        let misspelt = import_limits("overrides:\n  a:\n    ingestion_rate_nb: 1\n", None).unwrap_err().to_string();
        assert!(misspelt.contains("did you mean \"ingestion_rate_mb\"?"), "{misspelt}");
        let of_mimir = "limits:\n  ingestion_rate: 1\n  max_label_names_per_series: 30\n";
        let error = import_limits(of_mimir, Some(LimitsSource::Loki)).unwrap_err().to_string();
        assert_eq!(error, "the file fits mimir better; use `--from mimir`");
        let shared = "overrides:\n  a:\n    max_label_names_per_series: 30\n";
        let found = import_limits(shared, Some(LimitsSource::Loki)).unwrap();
        assert_eq!(found.tenants["a"], texts(&[("logs.max_label_names_per_series", "30")]));
        let negative = import_limits("overrides:\n  a:\n    ingestion_rate: -1\n", None).unwrap();
        let error = SettingsChange::parse_all(None, [], &negative.tenants).unwrap_err().to_string();
        assert!(error.starts_with("tenant \"a\": metrics.ingestion_rate: \"-1\" is not a number"), "{error}");
    }
}
