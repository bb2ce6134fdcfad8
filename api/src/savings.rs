//! Routes that save a tenant's bytes: kept traces, the report of usage, and drop rules.
pub(crate) mod drop;
pub(crate) mod keep;
pub mod usage;

use axum::Router;
use serde::Serialize;
use trine_query::savings::Change;

use crate::backend::NotChanged;
use crate::credentials::Changed;
use crate::error::{ApiError, Family};
use crate::request::call::{Call, Outcome};
use crate::request::reply;
use crate::state::Api;

pub(crate) fn routes() -> Router<Api> {
    keep::routes().merge(usage::routes()).merge(drop::routes())
}

/// Refuses parameters, because an ignored `?dry_run=true` would make the change, and a cluster below level 3.
fn check_request(call: &Call, example: &str) -> Result<(), ApiError> {
    if call.params.iter().next().is_some() {
        return Err(ApiError::BadRequest(format!("this route takes no parameters; send a document like {example}")));
    }
    if !call.api.savings().is_available() {
        let text =
            "finish the upgrade first: kept traces and drop rules need feature level 3; see `trine admin upgrade`";
        return Err(ApiError::Conflict(text.to_owned()));
    }
    Ok(())
}

/// Tries a change on a copy of the tenant's rules. Returns whether it makes a difference.
fn try_change(call: &Call, change: Change) -> Result<bool, NotChanged> {
    let mut rules = call.api.savings().of(&call.tenant).as_deref().cloned().unwrap_or_default();
    Ok(rules.apply(change, 0)?)
}

/// The name of the request's token; empty while tokens are not required.
fn author(call: &Call) -> String {
    call.holder().map(|holder| holder.name.to_string()).unwrap_or_default()
}

/// Returns a document, with its words for the audit trail.
fn recorded(document: &impl Serialize, change: String) -> Outcome {
    let mut response = reply::document(document)?;
    response.extensions_mut().insert(Changed(change));
    Ok(response)
}

/// Refuses a rule that needs force. The audit trail gets its name, and not the text, which may quote a query.
fn needs_force(rule: &str, text: String) -> Outcome {
    let mut response = ApiError::Conflict(text).respond(Family::Admin);
    response.extensions_mut().insert(Changed(format!("refused {rule}, which needs force")));
    Ok(response)
}
