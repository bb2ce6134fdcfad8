//! `/trine/v1/deletions`: deletions of all signals with amounts and receipts, their list, and their cancellation.
//!
//! A query may hold the very text that must go. So it comes in a body, and runs without the log of slow queries and the
//! list of running ones. Errors may quote it, so only the client gets them.
mod find;
mod traces;

use axum::Router;
use http::StatusCode;
use trine_protocol::deletions::{DeletionList, NewDeletion, Receipt, id_of, id_text};

use self::find::{Found, Target};
use crate::backend::NotChanged;
use crate::credentials::Changed;
use crate::error::{ApiError, Family, failures};
use crate::request::call::{Call, Outcome, delete, get, ingest, parse_like};
use crate::request::reply;
use crate::state::Api;

const OPERATION: &str = "deletions";
const BODY_BYTES_MAX: usize = 1 << 20;
const EXAMPLE: &str = r#"{"signal": "traces", "query": "{ span.user = 7 }", "dry_run": true}"#;

pub(crate) fn routes() -> Router<Api> {
    let post = ingest(|_| Family::Admin, OPERATION, |_| BODY_BYTES_MAX, request);
    Router::new()
        .route("/trine/v1/deletions", get(Family::Admin, OPERATION, list).merge(post))
        .route("/trine/v1/deletions/{id}", delete(Family::Admin, OPERATION, cancel))
}

/// Deletes series, log lines or traces. Answers once no query sees the data any more.
#[utoipa::path(
    post,
    path = "/trine/v1/deletions",
    tag = "deletions",
    operation_id = "request_deletion",
    request_body = NewDeletion,
    responses(
        (status = 200, body = Receipt),
        (status = 400, description = "the request or its query is not valid"),
        (status = 409, description = "the deletion needs force, or the cluster cannot take it now")
    )
)]
async fn request(call: Call) -> Outcome {
    match take(&call).await {
        Ok(receipt) => {
            let mut response = reply::document(&receipt)?;
            response.extensions_mut().insert(change_of(&receipt));
            Ok(response)
        }
        Err(error) => {
            failures::tell(error.status(Family::Admin), &"a deletion has failed, and its client has got the reason");
            Ok(error.respond_unlogged(Family::Admin))
        }
    }
}

async fn take(call: &Call) -> Result<Receipt, ApiError> {
    // An ignored `?dry_run=true` would delete data.
    if call.params.iter().next().is_some() {
        return Err(ApiError::BadRequest(format!("a deletion takes no parameters; send a document like {EXAMPLE}")));
    }
    let new: NewDeletion = parse_like(&call.body, "a deletion", EXAMPLE)?;
    let Found { target, receipt, exceptions } = find::find(call, &new).await?;
    if receipt.is_empty() && !new.expired {
        return Ok(receipt);
    }
    if receipt.needs_force && !new.force && !new.dry_run {
        return Err(ApiError::Conflict(format!(
            "the query matches {}{}, which is more than is likely meant, so nothing was deleted; narrow it, or add --force \
             (\"force\": true)",
            if receipt.has_more { "over " } else { "" },
            receipt.summary()
        )));
    }
    let signal = target.signal();
    let id = if new.dry_run { None } else { carry_out(call, target, new.query.as_deref()).await? };
    let (cancel_until_ms, mut copies) = call.api.deletions().outlook(&call.tenant, signal, id).await;
    copies.outside.extend(exceptions);
    Ok(Receipt { id: id.map(id_text), cancel_until_ms, copies: Some(copies), ..receipt })
}

/// Returns the id of a request that can be cancelled.
async fn carry_out(call: &Call, target: Target, query: Option<&str>) -> Result<Option<u64>, ApiError> {
    let deletions = call.api.deletions();
    Ok(match target {
        Target::Series { matchers, range_ms } => {
            deletions.delete_series(&call.tenant, matchers, range_ms).await?;
            None
        }
        Target::Lines { query, range_ns } => Some(deletions.delete_lines(&call.tenant, &query, range_ns).await?),
        Target::Traces(found) => Some(deletions.delete_traces(&call.tenant, found, query).await?),
    })
}

fn change_of(receipt: &Receipt) -> Changed {
    let amount = receipt.summary();
    Changed(match &receipt.id {
        Some(id) => format!("request {id}: {amount}"),
        None if receipt.dry_run => format!("dry run: {amount}"),
        None => format!("deleted {amount}"),
    })
}

/// Lists the tenant's deletions with their progress.
#[utoipa::path(
    get,
    path = "/trine/v1/deletions",
    tag = "deletions",
    operation_id = "list_deletions",
    responses((status = 200, body = DeletionList))
)]
async fn list(call: Call) -> Outcome {
    reply::document(&DeletionList { deletions: call.api.deletions().requests(&call.tenant) })
}

/// Cancels a deletion. Answers once queries see the data again.
#[utoipa::path(
    delete,
    path = "/trine/v1/deletions/{id}",
    tag = "deletions",
    operation_id = "cancel_deletion",
    params(
        ("id" = String, Path),
        ("force" = Option<bool>, Query, description = "Whether to try it after the period for cancelling, too.")
    ),
    responses(
        (status = 204, description = "the deletion is cancelled"),
        (status = 404, description = "the tenant has no such deletion"),
        (status = 400, description = "the deletion can no longer be cancelled")
    )
)]
async fn cancel(call: Call) -> Outcome {
    let unknown = || {
        ApiError::NotFound(format!(
            "the tenant {} has no such deletion, or it is already cancelled; check --tenant and `trine delete list`. \
             A deleted tenant needs `trine delete tenant NAME --cancel`",
            call.tenant
        ))
    };
    let id = id_of(call.path("id")).ok_or_else(unknown)?;
    match call.api.deletions().cancel_line_delete(&call.tenant, id, call.params.get("force") == Some("true")).await {
        Ok(()) => Ok(reply::empty(StatusCode::NO_CONTENT)),
        Err(NotChanged::Unknown(_)) => Err(unknown()),
        Err(error) => Err(error.into()),
    }
}
