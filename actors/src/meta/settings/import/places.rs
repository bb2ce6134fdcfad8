//! Places of the configurations of Mimir, Loki and Tempo in Helm values and in objects of Kubernetes.
//!
//! Only known keys are followed, because many other things have `limits`, such as the resources of a container.
use serde_json::{Map, Value};
use trine_collect::manifests::{documents, has_key};
use trine_query::go::yaml;

use super::{ImportError, LimitsSource, OVERRIDES, SECTIONS};

/// Values of a chart in the objects of Flux and Argo CD.
const CHART_VALUES: [&str; 3] = ["/spec/values", "/spec/source/helm/values", "/spec/source/helm/valuesObject"];

/// Findings of a file.
#[derive(Default)]
pub(super) struct Places {
    /// Mappings that may have sections of limits, with the system that a name around them tells. Later ones win.
    pub(super) configurations: Vec<(Option<LimitsSource>, Map<String, Value>)>,
    pub(super) templates: Vec<String>,
}

pub(super) fn find(text: &str) -> Result<Places, ImportError> {
    let mut places = Places::default();
    for (lines_before, document) in documents(text) {
        let document =
            yaml::read(&document).map_err(|error| yaml::Error { line: error.line + lines_before, ..error })?;
        places.add_document(document)?;
    }
    Ok(places)
}

impl Places {
    fn add_document(&mut self, mut document: Value) -> Result<(), ImportError> {
        if !document["kind"].is_string() {
            return self.add("", document, None, 0);
        }
        let system = named_by(document["metadata"]["name"].as_str().into_iter());
        if let Value::Array(items) = document["items"].take() {
            items.into_iter().try_for_each(|item| self.add_document(item))?;
        }
        for field in ["data", "stringData"] {
            if let Value::Object(files) = document[field].take() {
                for (key, text) in files {
                    self.add(&key, text, named_by([key.as_str()].into_iter()).or(system), 0)?;
                }
            }
        }
        for pointer in CHART_VALUES {
            self.add("values", document.pointer_mut(pointer).map(Value::take).unwrap_or_default(), system, 0)?;
        }
        Ok(())
    }

    /// Adds a configuration or the values of a chart, as a mapping or as a text.
    fn add(&mut self, key: &str, value: Value, system: Option<LimitsSource>, depth: usize) -> Result<(), ImportError> {
        // YAML bounds each document, but a text in it may hold another one.
        const DEPTH_MAX: usize = 128;
        if depth > DEPTH_MAX {
            return Err(ImportError::TooDeep { key: key.to_owned() });
        }
        let value = if let Value::String(text) = &value { self.parse(key, text)? } else { value };
        let Value::Object(mut map) = value else { return Ok(()) };
        // Promtail has a `limits_config` of its own.
        if map.contains_key("clients") {
            return Ok(());
        }
        let system = named_by(map.keys().map(String::as_str)).or(system);
        self.add("config", map.remove("config").unwrap_or_default(), system, depth + 1)?;
        let mut inner: Vec<String> =
            map.keys().filter(|key| named_by([key.as_str()].into_iter()).is_some()).cloned().collect();
        inner.extend(["structuredConfig", "runtimeConfig"].map(str::to_owned));
        if map.get("overrides").and_then(Value::as_str).is_some_and(|text| has_key(text, "overrides")) {
            inner.push("overrides".to_owned());
        }
        let inner: Vec<_> = inner.iter().filter_map(|key| map.remove_entry(key)).collect();
        self.configurations.push((system, map));
        for (key, mut value) in inner {
            remove_nulls(&mut value);
            self.add(&key, value, named_by([key.as_str()].into_iter()).or(system), depth + 1)?;
        }
        Ok(())
    }

    /// Reads a text that may have limits. Any other text is null.
    fn parse(&mut self, key: &str, text: &str) -> Result<Value, ImportError> {
        let charts = LimitsSource::ALL.map(LimitsSource::name);
        if !SECTIONS.iter().chain(&OVERRIDES).chain(&charts).chain(&["runtimeConfig"]).any(|key| has_key(text, key)) {
            return Ok(Value::Null);
        }
        match yaml::read(text) {
            Err(_) if text.contains("{{") => {
                self.templates.push(key.to_owned());
                Ok(Value::Null)
            }
            read => read.map_err(|error| ImportError::Embedded { key: key.to_owned(), error }),
        }
    }
}

/// The only system that occurs as a word in these names, such as `mimir-distributed`.
fn named_by<'n>(names: impl Iterator<Item = &'n str>) -> Option<LimitsSource> {
    let words: Vec<&str> = names.flat_map(|name| name.split(['-', '.'])).collect();
    let mut named = LimitsSource::ALL.into_iter().filter(|system| words.contains(&system.name()));
    named.next().filter(|_| named.next().is_none())
}

/// Helm removes a key whose value is null.
fn remove_nulls(value: &mut Value) {
    if let Value::Object(map) = value {
        map.retain(|_, value| !value.is_null());
        map.values_mut().for_each(remove_nulls);
    }
}

#[cfg(test)]
mod tests {
    use super::super::import_limits;
    use super::*;

    #[test]
    fn texts_within_texts_have_a_bound() {
        let text: String = (0..130).map(|level| format!("{}loki: |\n", " ".repeat(level))).collect();
        assert!(matches!(find(&text), Err(ImportError::TooDeep { .. })));
    }

    const OBJECTS: &str = r#"
kind: LimitRange
spec: {limits: [{type: Pod}]}
---
kind: List
items:
- kind: ConfigMap
  metadata: {name: prod-loki}
  data: {run.sh: "{ [", config.yaml: "limits_config: {max_label_names_per_series: 1}"}
- {kind: Secret, stringData: {p.yaml: "clients: []\nlimits_config: {max_line_size: 9}"}}
---
kind: ConfigMap
data:
  runtime.yaml: |
    overrides: {a: {ingestion_rate: 2}}
"#;

    fn read(text: &str, source: Option<LimitsSource>) -> String {
        let found = import_limits(text, source).unwrap_or_else(|error| panic!("{text}: {error}"));
        let rows = [(String::new(), found.cluster)].into_iter().chain(found.tenants);
        let rows =
            rows.flat_map(|(tenant, texts)| texts.into_iter().map(move |(key, text)| format!("{tenant}:{key}={text}")));
        rows.chain(found.unused).chain(found.templates).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn limits_are_found_in_values_and_in_objects() {
        let of_tempo = ":retention.traces=1h a:retention.traces=2h";
        for (text, expected) in [
            (
                "loki: {limits_config: {ingestion_rate_mb: 1, max_line_size: null}, resources: {limits: {cpu: 1}}, \
                 structuredConfig: {limits_config: {ingestion_rate_mb: 2}}, \
                 runtimeConfig: {overrides: {a: {max_line_size: 3}}}, config: \"{{- if .A }}\\nlimits_config: 1\"}",
                ":logs.ingestion_rate_mb=2 a:logs.max_line_size=3 config",
            ),
            (
                "mimir: {structuredConfig: {limits: {ingestion_rate: 1}}}\n\
                 runtimeConfig: {overrides: {a: {max_label_names_per_series: 2}}}",
                ":metrics.ingestion_rate=1 a:metrics.max_label_names_per_series=2",
            ),
            (
                "tempo: {overrides: {defaults: {block_retention: 1h}}, per_tenant_overrides: {a: {block_retention: 2h}}}",
                of_tempo,
            ),
            ("global_overrides: {block_retention: 1h}\noverrides: 'overrides: {a: {block_retention: 2h}}'", of_tempo),
            (
                "loki: {loki: {config: {limits_config: {retention_period: 1d}}}}\n\
                 tempo-distributed: {overrides: {block_retention: 2d}}",
                ":retention.logs=1d :retention.traces=2d",
            ),
            ("kind: HelmRelease\nspec: {values: {loki: {limits_config: {max_line_size: 1}}}}", ":logs.max_line_size=1"),
            (OBJECTS, ":logs.max_label_names_per_series=1 a:metrics.ingestion_rate=2"),
        ] {
            assert_eq!(read(text, None), expected);
        }
        assert_eq!(read(OBJECTS, Some(LimitsSource::Mimir)), "a:metrics.ingestion_rate=2");
    }

    #[test]
    fn a_mistake_in_one_part_refuses_the_file() {
        for (text, part) in [
            (OBJECTS.replace("rate: 2}}", "rate: 2"), "the text of runtime.yaml: line "),
            (OBJECTS.replace("ingestion_rate", "ingestion_rat"), "did you mean"),
            ("a: 1\n---\nb: 1\nb: 2\n".to_owned(), "line 4"),
            ("loki: {resources: {limits: {cpu: 1}}}".to_owned(), "helm template"),
        ] {
            let error = import_limits(&text, None).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }
}
