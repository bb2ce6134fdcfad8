//! Questions about fields and volumes. Their answers become series, so that they are compared like the others.
use serde_json::Value as Json;

use super::answer::{Answer, Points};
use super::data::SPAN_NS;
use super::generate::SELECTORS;
use super::request::Request;

const FIELDS: &str = "/loki/api/v1/detected_fields";
const VOLUME: &str = "/loki/api/v1/index/volume";
/// Fields whose values are asked for.
const NAMES: [&str; 6] = ["status", "size", "took", "user", "trace_id", "http_method"];
/// Fields to which the data gives values of several types.
const MIXED: [&str; 5] = ["status", "size", "took", "level", "pod"];
const GROUPINGS: [(&str, &str); 4] =
    [("aggregateBy", "series"), ("aggregateBy", "labels"), ("targetLabels", "env"), ("targetLabels", "app,env")];

/// All questions, over the whole data from `start_ns` on.
pub(crate) fn requests(start_ns: i64) -> Vec<Request> {
    let (start, end) = ((start_ns - SPAN_NS).to_string(), (start_ns + SPAN_NS * 21 / 20).to_string());
    let request = |path: &str, query: &str, more| {
        Request::plain(path, &[("query", query), ("start", &start), ("end", &end), more])
    };
    let mut all = Vec::new();
    for selector in SELECTORS {
        all.push(request(FIELDS, selector, ("line_limit", "5000")));
        let values = NAMES.map(|name| format!("/loki/api/v1/detected_field/{name}/values"));
        all.extend(values.iter().map(|path| request(path, selector, ("line_limit", "5000"))));
        all.extend(GROUPINGS.map(|grouping| request(VOLUME, selector, grouping)));
    }
    all
}

/// The answer to such a question, or `None` for other paths.
pub(crate) fn read(path: &str, json: &Json) -> Option<Answer> {
    let items = |list: &Json| list.as_array().cloned().unwrap_or_default();
    let key = |json: &Json| (json.to_string(), Points::new());
    let mut series: Vec<_> = match path {
        FIELDS => items(&json["fields"]).iter().map(field).collect(),
        // Loki's bytes include metadata and deleted lines, so only the groups are compared.
        VOLUME => items(&json["data"]["result"]).iter().map(|group| key(&group["metric"])).collect(),
        _ if path.ends_with("/values") => items(&json["values"]).iter().map(key).collect(),
        _ => return None,
    };
    series.sort();
    Some(Answer::Series(series))
}

fn field(json: &Json) -> (String, Points) {
    let mut parsers: Vec<String> = json["parsers"].as_array().into_iter().flatten().map(Json::to_string).collect();
    parsers.sort();
    // Loki estimates the number of values, which is exact for few of them.
    let values_count = json["cardinality"].as_u64().unwrap_or(0).min(20);
    // Loki gives a field with values of several types the type of any one stream.
    let kind = if MIXED.iter().any(|name| json["label"].as_str().is_some_and(|label| label.starts_with(name))) {
        &Json::Null
    } else {
        &json["type"]
    };
    (json["label"].to_string(), vec![(0, format!("{kind} {parsers:?} {values_count} {}", json["jsonPath"]))])
}
