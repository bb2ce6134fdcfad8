//! Finds the queries of Grafana's dashboards. Fields have changed their types over the years, so none is required.
mod resource;
mod search;
#[cfg(test)]
mod tests;
mod variable;

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::question::Language;
use super::sheet::{Datasource, Sheet, Target};
use super::template;

/// Dashboards, and the errors of texts that should be dashboards.
pub(super) type Found = Vec<serde_json::Result<Sheet>>;

pub(super) fn find_in_text(text: &str, found: &mut Found) {
    search_text(text, 0, found);
}

fn search_text(text: &str, depth: usize, found: &mut Found) {
    match serde_json::from_str(text) {
        Ok(json) => search(&json, depth, found),
        Err(error) => found.push(Err(error)),
    }
}

/// Recognises dashboards by their shape, because Grafana's API, ConfigMaps and operators each wrap them differently.
pub(super) fn find(json: &Json, found: &mut Found) {
    search(json, 0, found);
}

fn search(json: &Json, depth: usize, found: &mut Found) {
    // JSON bounds each document, but a text in it may hold another one.
    const DEPTH_MAX: usize = 256;
    if depth > DEPTH_MAX {
        return found.push(Err(serde::de::Error::custom("documents are nested too deeply")));
    }
    let is_dashboard = |text: &str| ["\"panels\"", "\"elements\""].iter().any(|key| text.contains(key));
    match json {
        _ if ["panels", "rows", "targets"].iter().any(|key| json[key].is_array()) => found.push(Ok(read(json))),
        _ if json["elements"].is_object() => found.push(Ok(read(&resource::classic(json)))),
        // The metadata of a Kubernetes object may have an older copy of it.
        Json::Object(fields) => {
            fields.iter().filter(|(key, _)| *key != "metadata").for_each(|(_, json)| search(json, depth + 1, found))
        }
        Json::Array(items) => items.iter().for_each(|json| search(json, depth + 1, found)),
        Json::String(text) if text.trim_start().starts_with('{') && is_dashboard(text) => {
            search_text(text, depth + 1, found)
        }
        _ => {}
    }
}

fn read(json: &Json) -> Sheet {
    let dashboard = Dashboard::new(json);
    let mut targets = Vec::new();
    dashboard.add_panel(json, &[], &mut targets);
    for annotation in items(&json["annotations"]["list"]) {
        let query = if annotation["target"]["expr"].is_string() { &annotation["target"] } else { annotation };
        if !text(&query["expr"]).is_empty() {
            let name = format!("annotation {}", text(&annotation["name"]));
            targets.push(Target { name, ..dashboard.target(annotation, query) });
        }
    }
    let constants = items(&json["__inputs"]).filter_map(variable::from_input);
    let variables = items(&json["templating"]["list"])
        .filter_map(|json| variable::read(json, dashboard.datasource(&json["datasource"])));
    let variables = constants.chain(variables).collect();
    Sheet { title: text(&json["title"]).to_owned(), variables, targets, ..Sheet::default() }
}

/// The parts of a dashboard that its panels refer to.
struct Dashboard<'j> {
    /// Types of data sources, by the name of their variable.
    plugins: BTreeMap<&'j str, &'j str>,
    /// Library panels of an export, by uid.
    library: BTreeMap<&'j str, &'j Json>,
}

impl<'j> Dashboard<'j> {
    fn new(json: &'j Json) -> Self {
        let plugins = |list: &'j Json, key: &'static str| {
            items(list)
                .filter(|item| item["type"] == "datasource")
                .map(move |item| (text(&item["name"]), text(&item[key])))
        };
        Self {
            plugins: plugins(&json["__inputs"], "pluginId")
                .chain(plugins(&json["templating"]["list"], "query"))
                .collect(),
            library: items(&json["__elements"]).map(|element| (text(&element["uid"]), &element["model"])).collect(),
        }
    }

    /// Adds the queries of a panel, and those of the panels inside a row or a dashboard.
    fn add_panel(&self, panel: &Json, outer_repeats: &[String], targets: &mut Vec<Target>) {
        // Older releases of Grafana save the copies of a repeated panel, too.
        if !panel["repeatPanelId"].is_null() || !panel["repeatRowId"].is_null() {
            return;
        }
        let model = panel["libraryPanel"]["uid"].as_str().and_then(|uid| self.library.get(uid).copied());
        let repeats = [outer_repeats, &texts(&model.unwrap_or(panel)["repeat"])].concat();
        if panel["type"] != "row" {
            self.add_targets(model.unwrap_or(panel), &repeats, targets);
        }
        // The panels of an open row follow it, and those of a collapsed row are inside it.
        let mut in_row = repeats.clone();
        for inner in items(&panel["rows"]).chain(items(&panel["panels"])) {
            if inner["type"] == "row" {
                in_row = [repeats.clone(), texts(&inner["repeat"])].concat();
            }
            self.add_panel(inner, &in_row, targets);
        }
    }

    fn add_targets(&self, panel: &Json, repeats: &[String], targets: &mut Vec<Target>) {
        let title = first_text([&panel["title"], &panel["libraryPanel"]["name"]]).unwrap_or("untitled panel");
        let count = items(&panel["targets"]).count();
        if count == 0 && panel["libraryPanel"].is_object() {
            let reason = "the file lacks this library panel; export the dashboard for another instance";
            targets.push(Target {
                name: title.into(),
                datasource: Datasource::Unfit(reason.into()),
                ..Target::default()
            });
        }
        for (number, query) in (1..).zip(items(&panel["targets"])) {
            let id = query["refId"].as_str().map_or_else(|| format!("{number}"), str::to_owned);
            let name = if count > 1 { format!("{title} ({id})") } else { title.to_owned() };
            let target = Target { name, repeats: repeats.to_vec(), ..self.target(panel, query) };
            if target.text.trim().is_empty() && !matches!(target.datasource, Datasource::Unfit(_)) {
                continue;
            }
            if query["instant"] == true && query["range"] == true {
                targets.push(Target { is_instant: false, ..target.clone() });
            }
            targets.push(target);
        }
    }

    fn target(&self, panel: &Json, query: &Json) -> Target {
        let kind = text(&query["queryType"]);
        let is_foreign =
            query["expr"].is_null() && ["query", "rawSql", "target"].iter().any(|key| query[key].is_string());
        let mut named = [query, panel].into_iter().map(|json| self.datasource(&json["datasource"]));
        let datasource = match named.find(|source| *source != Datasource::Unknown) {
            Some(Datasource::Known(Language::Traces))
                if !matches!(kind, "" | "traceql" | "traceqlSearch" | "traceId") =>
            {
                Datasource::Unfit(format!("Tempo's query type {kind} is not compared"))
            }
            Some(source) => source,
            None if kind.starts_with("traceql") => Datasource::Known(Language::Traces),
            None if is_foreign => Datasource::Unfit("the query is for another kind of data source".into()),
            None => Datasource::Unknown,
        };
        let written = text(&query[if datasource == Datasource::Known(Language::Traces) { "query" } else { "expr" }]);
        Target {
            text: if kind == "traceqlSearch" { search::traceql(&query["filters"]) } else { written.to_owned() },
            datasource,
            is_instant: query["instant"] == true || kind == "instant" || query["metricsQueryType"] == "instant",
            points: number(&panel["maxDataPoints"]),
            interval_min: text(&panel["interval"]).to_owned(),
            step: first_text([&query["interval"], &query["step"]]).unwrap_or_default().to_owned(),
            factor: number(&query["intervalFactor"]).or(number(&query["resolution"])),
            ..Target::default()
        }
    }

    /// Reads a reference to a data source: a name, a variable, or an object with a type and a uid.
    fn datasource(&self, reference: &Json) -> Datasource {
        let name = first_text([reference, &reference["uid"]]).unwrap_or_default();
        let of_variable = template::names(name).find_map(|variable| self.plugins.get(variable).copied());
        match of_variable.unwrap_or(text(&reference["type"])) {
            "" | "datasource" => Datasource::Unknown,
            "loki" => Datasource::Known(Language::Logs),
            "tempo" => Datasource::Known(Language::Traces),
            "__expr__" => Datasource::Unfit("Grafana evaluates this expression itself".into()),
            // The plugin for VictoriaMetrics has had two ids.
            "victoriametrics-metrics-datasource" | "victoriametrics-datasource" => Datasource::Known(Language::Metrics),
            plugin if plugin.contains("prometheus") => Datasource::Known(Language::Metrics),
            plugin => Datasource::Unfit(format!("the data source has the type {plugin}")),
        }
    }
}

/// The elements of a list, or the values of an object.
fn items(json: &Json) -> impl Iterator<Item = &Json> {
    json.as_array().into_iter().flatten().chain(json.as_object().into_iter().flat_map(|fields| fields.values()))
}

fn text(json: &Json) -> &str {
    json.as_str().unwrap_or_default()
}

fn first_text<const N: usize>(choices: [&Json; N]) -> Option<&str> {
    choices.into_iter().map(text).find(|text| !text.is_empty())
}

/// Reads a field that has one value or a list.
fn texts(json: &Json) -> Vec<String> {
    match json {
        Json::Array(items) => items.iter().flat_map(texts).collect(),
        Json::String(text) => vec![text.clone()],
        Json::Number(number) => vec![number.to_string()],
        _ => Vec::new(),
    }
}

fn number(json: &Json) -> Option<i64> {
    json.as_i64().or_else(|| text(json).parse().ok()).filter(|number| *number > 0)
}
