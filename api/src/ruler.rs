//! Configuration APIs of the rulers of Mimir and Loki: clients store groups of rules as YAML.
//!
//! Groups of rule files are shown as groups of protected namespaces, which these APIs cannot change.
mod files;
pub(crate) mod shown_rules;
pub(crate) mod silences;

use std::collections::BTreeMap;

use axum::Router;
use http::StatusCode;
use serde::Serialize;
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, ReadGroupError, read_group, read_stored_group};

use self::files::{groups_of_files, is_file};
use crate::error::{ApiError, Family};
use crate::request::call::{Call, Outcome, decode_off_thread, delete, get, ingest};
use crate::request::reply;
use crate::state::Api;

/// Largest YAML of a group.
const GROUP_BYTES_MAX: usize = 1 << 20;
const FAMILY: Family = Family::Ruler;
const OPERATION: &str = "ruler_config";
const NO_GROUP: &str = "group does not exist";
/// Grafana takes a 404 with another text for a ruler that is not supported.
const NO_GROUPS: &str = "no rule groups found";
const NO_NAMESPACE: &str = "group namespace does not exist";

/// Routes below `base` for groups of one language: Mimir's ruler has PromQL, Loki's has LogQL.
pub(crate) fn routes(base: &str, language: Language) -> Router<Api> {
    let namespace = format!("{base}/{{namespace}}");
    let group = format!("{namespace}/{{group}}");
    let post = ingest(|_| FAMILY, OPERATION, |_| GROUP_BYTES_MAX, move |call| store(call, language));
    let not_allowed = || async { reply::text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n") };
    Router::new()
        .route(base, get(FAMILY, OPERATION, move |call| list(call, language)))
        .route(
            &namespace,
            get(FAMILY, OPERATION, move |call| show_namespace(call, language))
                .merge(delete(FAMILY, OPERATION, move |call| remove(call, language)))
                .merge(post)
                .fallback(not_allowed),
        )
        .route(
            &group,
            get(FAMILY, OPERATION, move |call| show_group(call, language)).merge(delete(
                FAMILY,
                OPERATION,
                move |call| remove(call, language),
            )),
        )
}

async fn list(call: Call, language: Language) -> Outcome {
    let mut groups = call.api.rules().stored(&call.tenant, language);
    // Grafana takes a group that is not listed here for one that is being deleted. Tools that synchronise groups would
    // try to delete those of files.
    if call.header("user-agent").starts_with("Grafana/") {
        groups.extend(groups_of_files(&call, language).await);
    }
    namespaces(&call, &groups, language)
}

async fn show_namespace(call: Call, language: Language) -> Outcome {
    let name = call.path("namespace");
    let groups = groups_of(&call, language, name).await;
    let found = groups.into_iter().map(|groups| (name.to_owned(), groups)).collect();
    namespaces(&call, &found, language)
}

async fn show_group(call: Call, language: Language) -> Outcome {
    let groups = groups_of(&call, language, call.path("namespace")).await.unwrap_or_default();
    let group = groups.iter().find(|group| group.name == call.path("group"));
    respond(&call, group.ok_or_else(|| ApiError::NotFound(NO_GROUP.to_owned()))?)
}

/// Groups of one namespace, which may be a rule file.
async fn groups_of(call: &Call, language: Language, namespace: &str) -> Option<Vec<Group>> {
    let mut all = match is_file(namespace) {
        true => groups_of_files(call, language).await,
        false => call.api.rules().stored(&call.tenant, language),
    };
    all.remove(namespace)
}

/// Answers with groups by namespace. Without any, Mimir sends an empty map and Loki an error.
fn namespaces(call: &Call, groups: &BTreeMap<String, Vec<Group>>, language: Language) -> Outcome {
    match language {
        Language::LogQl if groups.is_empty() => Err(ApiError::NotFound(NO_GROUPS.to_owned())),
        _ => respond(call, groups),
    }
}

fn respond(call: &Call, value: &impl Serialize) -> Outcome {
    if call.params.get("format") == Some("json") {
        return reply::document(value);
    }
    let text = yaml::write(value).map_err(|error| ApiError::Internal(format!("write YAML: {error}")))?;
    Ok(reply::with_type(StatusCode::OK, "application/yaml", text))
}

async fn store(call: Call, language: Language) -> Outcome {
    let namespace = call.path("namespace");
    check_namespace(namespace)?;
    let body = call.body.clone();
    let has_filters = call.api.has_filters();
    let group = decode_off_thread(body.len(), move || decode(&body, language, has_filters)).await?;
    call.api.rules().store(&call.tenant, language, namespace, group).await?;
    Ok(accepted())
}

/// Deletes a group, or the whole namespace if the path names none.
async fn remove(call: Call, language: Language) -> Outcome {
    let namespace = call.path("namespace");
    check_namespace(namespace)?;
    let group = Some(call.path("group")).filter(|group| !group.is_empty());
    match call.api.rules().delete(&call.tenant, language, namespace, group).await? {
        true => Ok(accepted()),
        false => Err(ApiError::NotFound(group.map_or(NO_NAMESPACE, |_| NO_GROUP).to_owned())),
    }
}

fn accepted() -> axum::response::Response {
    let body = r#"{"status":"success","data":null,"errorType":"","error":""}"#;
    reply::with_type(StatusCode::ACCEPTED, "application/json", body)
}

fn decode(body: &[u8], language: Language, has_filters: bool) -> Result<Group, ApiError> {
    let bad = |reason: &dyn std::fmt::Display| ApiError::BadRequest(format!("unable to decode rule group: {reason}"));
    let text = std::str::from_utf8(body).map_err(|error| bad(&error))?;
    if let (_, Some(line)) = yaml::first_document(text) {
        return Err(bad(&format!("line {line}: another document begins here, and a request has one group")));
    }
    let read = if has_filters { read_group } else { read_stored_group };
    let group = read(text, language).map_err(|error| match error {
        ReadGroupError::Yaml(error) => bad(&error),
        ReadGroupError::Rules(errors) => {
            let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
            ApiError::BadRequest(errors.join("\n"))
        }
    })?;
    check_path("groupname", &group.name)?;
    Ok(group)
}

fn check_namespace(namespace: &str) -> Result<(), ApiError> {
    if is_file(namespace) {
        let text = "namespace is protected, no modification allowed: its rules come from a file";
        return Err(ApiError::Forbidden(text.to_owned()));
    }
    check_path("namespace", namespace)
}

/// Refuses names that some clients and proxies cannot send in a path, because they resolve dot segments.
fn check_path(kind: &str, name: &str) -> Result<(), ApiError> {
    match name.split('/').any(|segment| matches!(segment, "." | "..")) {
        true => Err(ApiError::BadRequest(format!("invalid {kind}: path traversal not allowed"))),
        false => Ok(()),
    }
}
