//! Reads the definition of a dashboard's variable.
use serde_json::Value as Json;

use super::{first_text, number, text, texts};
use crate::compare::interval::parse_ms;
use crate::compare::sheet::{Datasource, Options, Variable};

/// `None` for the kinds that no query names.
pub(super) fn read(json: &Json, datasource: Datasource) -> Option<Variable> {
    let saved = texts(json["current"].get("value").unwrap_or(&json["current"]));
    let query = text(&json["query"]);
    let options = match text(&json["type"]) {
        "datasource" | "adhoc" | "groupby" => return None,
        "query" => Options::Query(query_text(json)),
        "interval" if saved.iter().any(|value| value.starts_with("$__auto")) => Options::Auto {
            count: number(&json["auto_count"]).unwrap_or(30),
            min_ms: parse_ms(text(&json["auto_min"])).unwrap_or(10_000),
        },
        "custom" | "interval" if !query.is_empty() => Options::Listed(listed(query)),
        kind if kind == "constant" || saved.is_empty() => Options::Listed(vec![query.to_owned()]),
        _ => Options::Saved,
    };
    Some(Variable {
        name: json["name"].as_str()?.to_owned(),
        options,
        datasource,
        saved,
        regex: text(&json["regex"]).to_owned(),
        is_descending: number(&json["sort"]).is_some_and(|sort| sort % 2 == 0) || text(&json["sort"]).ends_with("Desc"),
        is_multi: json["multi"] == true,
        has_all: json["includeAll"] == true,
        all: first_text([&json["allValue"]]).map(str::to_owned),
    })
}

/// An export for another instance moves the values of constants into its inputs.
pub(super) fn from_input(json: &Json) -> Option<Variable> {
    let name = text(&json["name"]).to_owned();
    (json["type"] == "constant").then(|| Variable { name, saved: texts(&json["value"]), ..Variable::default() })
}

/// The editors of Loki and Tempo save fields, and that of Prometheus a text.
fn query_text(json: &Json) -> String {
    let query = &json["query"];
    match (first_text([query, &query["query"]]), text(&query["label"]), text(&query["stream"])) {
        (Some(written), ..) => written.to_owned(),
        _ if query["type"] == 0 => "label_names()".to_owned(),
        (None, "", _) => text(&json["definition"]).to_owned(),
        (None, label, "") => format!("label_values({label})"),
        (None, label, stream) => format!("label_values({stream}, {label})"),
    }
}

/// The values of a list such as `a, Shown : b, c\,d`.
fn listed(list: &str) -> Vec<String> {
    let value = |option: &str| option.rsplit(" : ").next().unwrap_or(option).trim().replace('\0', ",");
    list.replace("\\,", "\0").split(',').map(value).collect()
}
