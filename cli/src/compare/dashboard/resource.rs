//! Turns the schema v2 of Grafana 12 and later into the classic one.
use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::{first_text, items, text};

/// Converts the `spec` of a dashboard.
pub(super) fn classic(spec: &Json) -> Json {
    let mut layout = Layout { repeats: BTreeMap::new(), variables: items(&spec["variables"]).map(variable).collect() };
    layout.add(&spec["layout"], &[]);
    let elements = spec["elements"].as_object().into_iter().flatten();
    let panels = elements.map(|(name, element)| panel(&element["spec"], layout.repeats.get(name.as_str())));
    let annotation = |item: &Json| with(&query(&item["spec"]), [("name", item["spec"]["name"].clone())]);
    json!({
        "title": spec["title"],
        "panels": panels.collect::<Json>(),
        "templating": {"list": layout.variables},
        "annotations": {"list": items(&spec["annotations"]).map(annotation).collect::<Json>()},
    })
}

/// The settings that rows, tabs and grids have for their panels.
struct Layout<'j> {
    /// The variables by which each element is repeated.
    repeats: BTreeMap<&'j str, Vec<&'j str>>,
    variables: Vec<Json>,
}

impl<'j> Layout<'j> {
    fn add(&mut self, json: &'j Json, outer_repeats: &[&'j str]) {
        let repeats = [outer_repeats, json["repeat"]["value"].as_str().as_slice()].concat();
        self.variables.extend(items(&json["variables"]).map(variable));
        items(json).for_each(|inner| self.add(inner, &repeats));
        self.repeats.extend(json["element"]["name"].as_str().map(|name| (name, repeats)));
    }
}

fn panel(spec: &Json, repeats: Option<&Vec<&str>>) -> Json {
    let data = &spec["data"]["spec"];
    json!({
        "title": spec["title"],
        "libraryPanel": spec["libraryPanel"],
        "repeat": repeats,
        "interval": data["queryOptions"]["interval"],
        "maxDataPoints": data["queryOptions"]["maxDataPoints"],
        "targets": items(&data["queries"]).map(|item| query(&item["spec"])).collect::<Json>(),
    })
}

fn query(spec: &Json) -> Json {
    let fields =
        if spec["legacyOptions"]["expr"].is_string() { &spec["legacyOptions"] } else { &spec["query"]["spec"] };
    with(fields, [("refId", spec["refId"].clone()), ("datasource", datasource(spec))])
}

/// The type is the query's `kind` in v2alpha1, and its `group` from v2beta1 on.
fn datasource(spec: &Json) -> Json {
    json!({"type": first_text([&spec["query"]["group"], &spec["query"]["kind"]]).filter(|kind| *kind != "DataQuery")})
}

fn variable(item: &Json) -> Json {
    let spec = &item["spec"];
    let kind = text(&item["kind"]).trim_end_matches("Variable").to_lowercase();
    let query = spec["query"].get("spec").unwrap_or(&spec["query"]);
    let query = query.get("__legacyStringValue").unwrap_or(query);
    with(spec, [("type", kind.into()), ("query", query.clone()), ("datasource", datasource(spec))])
}

fn with<const N: usize>(object: &Json, more: [(&str, Json); N]) -> Json {
    let mut fields = object.as_object().cloned().unwrap_or_default();
    fields.extend(more.map(|(key, value)| (key.to_owned(), value)));
    fields.into()
}
