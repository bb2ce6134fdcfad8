//! The OpenAPI document against the routers, their answers, and its committed copy.
use std::collections::BTreeSet;
use std::path::Path;

use regex::Regex;
use serde_json::{Value, json};
use trine_api::ApiConfig;

use crate::client::{Client, JSON};
use crate::prom_corpus::files;

async fn document() -> Value {
    Client::new().get("/admin/v1/openapi.json").await.json()
}

/// The types of the UI come from the copy. `.ci/fix` runs this test with `TRINE_FIX=1`, which writes it.
#[tokio::test]
async fn the_committed_copy_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("openapi.json");
    let text = format!("{:#}\n", document().await);
    if std::env::var_os("TRINE_FIX").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == text, "api/openapi.json is not what the code says; run .ci/fix");
}

/// Texts in the sources that may be routes of `/trine/v1`. A router cannot list its routes, and some use a constant.
fn named_paths() -> BTreeSet<String> {
    let mut sources = Vec::new();
    for folder in ["src", "../protocol/src"] {
        files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), ".rs", &mut sources);
    }
    let text: String = sources.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    let named = Regex::new(r#"(?:\.route\(|=)\s*"(/trine/v1/[^"?]+)""#).unwrap();
    named.captures_iter(&text).map(|found| found[1].to_owned()).collect()
}

#[tokio::test]
async fn each_method_of_each_tenant_route_is_described() {
    let client = Client::new();
    let document = document().await;
    let paths = named_paths();
    assert!(paths.len() >= 17, "{paths:?}");
    for path in &paths {
        assert!(document["paths"][path].is_object(), "{path} is missing; add its handlers to TenantPaths");
        for method in ["get", "post", "put", "patch", "delete"] {
            let status = client.ask(&method.to_uppercase(), &path.replace(['{', '}'], ""), &[], "").await.status;
            let is_described = document["paths"][path][method].is_object();
            assert_eq!(is_described, status != 405, "{method} {path} answers {status}; described: {is_described}");
        }
    }
}

/// Generators of clients refuse a document without these properties.
#[tokio::test]
async fn references_resolve_and_ids_are_unique() {
    let document = document().await;
    let text = document.to_string();
    let reference = Regex::new(r##""\$ref":"#([^"]+)""##).unwrap();
    let targets: BTreeSet<String> = reference.captures_iter(&text).map(|found| found[1].to_owned()).collect();
    assert!(targets.len() > 100, "{targets:?}");
    let missing: Vec<_> = targets.iter().filter(|target| document.pointer(target).is_none()).collect();
    assert!(missing.is_empty(), "{missing:?}");
    let mut ids = BTreeSet::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for operation in methods.as_object().unwrap().values() {
            let id = operation["operationId"].as_str().unwrap();
            assert!(ids.insert(id), "{path} repeats the id {id}; give it an operation_id");
        }
    }
}

/// Lists the differences between a value and its schema.
fn differences(document: &Value, schema: &Value, value: &Value, place: &str) -> Vec<String> {
    if let Some(reference) = schema["$ref"].as_str() {
        return differences(document, document.pointer(&reference[1..]).unwrap(), value, place);
    }
    if let Some(choices) = schema["oneOf"].as_array() {
        return choices.iter().map(|choice| differences(document, choice, value, place)).min_by_key(Vec::len).unwrap();
    }
    let lists = |key: &str, name: &str| {
        schema[key] == name || schema[key].as_array().is_some_and(|names| names.contains(&json!(name)))
    };
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    if !lists("type", kind) {
        return vec![format!("{place}: {value} does not fit {schema}")];
    }
    let mut found = Vec::new();
    for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        if value.get(name).is_none() {
            found.push(format!("{place}.{name} is required and absent"));
        }
    }
    for item in value.as_array().into_iter().flatten() {
        found.extend(differences(document, &schema["items"], item, place));
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        if field.is_null() && !lists("required", name.as_str()) {
            found.push(format!("{place}.{name} is written as null, so it needs #[schema(required)]"));
        }
        let inner = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        found.extend(differences(document, inner, field, &format!("{place}.{name}")));
    }
    found
}

#[tokio::test]
async fn answers_fit_their_schemas() {
    let client = Client::with(ApiConfig { admin_api: true, ..ApiConfig::default() });
    let document = document().await;
    // The changes come first, so that the lists have rows.
    let mut requests = vec![
        ("post", "/trine/v1/views", r#"{"name": "a", "address": "ui/logs"}"#),
        ("post", "/trine/v1/keep/rules", r#"{"name": "a", "traces": "{ .a = 1 }", "force": true}"#),
        ("post", "/trine/v1/drop/rules", r#"{"name": "a", "signal": "metrics", "query": "a", "force": true}"#),
        ("post", "/trine/v1/deletions", r#"{"signal": "metrics", "query": "a", "dry_run": true}"#),
        ("post", "/admin/v1/operations", r#"{"kind": "rebalance", "dry_run": true}"#),
    ];
    let paths = document["paths"].as_object().unwrap().keys();
    requests.extend(paths.filter(|path| !path.contains('{')).map(|path| ("get", path.as_str(), "")));
    let mut checked = Vec::new();
    let mut found = Vec::new();
    for (method, path, body) in requests {
        let schema = &document["paths"][path][method]["responses"]["200"]["content"]["application/json"]["schema"];
        let answer = client.ask(&method.to_uppercase(), path, &JSON, body).await;
        assert!(method == "get" || answer.status == 200, "{path}: {}", answer.text());
        if answer.status == 200 && schema.is_object() {
            found.extend(differences(&document, schema, &answer.json(), path));
            checked.push(path);
        }
    }
    assert!(found.is_empty(), "{found:#?}");
    assert!(checked.len() >= 20, "only {checked:?}");
}
