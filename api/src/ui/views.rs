//! `/trine/v1/views`: addresses of the web UI that a tenant keeps under a name.
use axum::Router;
use http::StatusCode;
use trine_protocol::views::{NewView, View, ViewList};

use crate::error::{ApiError, Family};
use crate::request::call::{Call, Outcome, delete, get, ingest, parse_like};
use crate::request::reply;
use crate::state::Api;

const NAME_BYTES_MAX: usize = 200;
const ADDRESS_BYTES_MAX: usize = 16 << 10;
const OPERATION: &str = "views";

pub(super) fn routes() -> Router<Api> {
    let post = ingest(|_| Family::Admin, OPERATION, |_| 4 * ADDRESS_BYTES_MAX, save);
    Router::new().route("/trine/v1/views", get(Family::Admin, OPERATION, list).merge(post)).route(
        "/trine/v1/views/{id}",
        get(Family::Admin, OPERATION, show).merge(delete(Family::Admin, OPERATION, remove)),
    )
}

/// Lists the tenant's saved views.
#[utoipa::path(
    get,
    path = "/trine/v1/views",
    tag = "views",
    operation_id = "list_views",
    responses((status = 200, body = ViewList))
)]
async fn list(call: Call) -> Outcome {
    let mut views = call.api.views().views(&call.tenant);
    views.sort_by_cached_key(|view| view.name.to_lowercase());
    reply::document(&ViewList { views })
}

/// Returns a saved view.
#[utoipa::path(
    get,
    path = "/trine/v1/views/{id}",
    tag = "views",
    operation_id = "show_view",
    params(("id" = String, Path)),
    responses((status = 200, body = View), (status = 404, description = "the tenant has no such view"))
)]
async fn show(call: Call) -> Outcome {
    let view = call.api.views().views(&call.tenant).into_iter().find(|view| view.id == call.path("id"));
    reply::document(&view.ok_or_else(|| unknown(&call))?)
}

/// Saves a view.
#[utoipa::path(
    post,
    path = "/trine/v1/views",
    tag = "views",
    operation_id = "save_view",
    request_body = NewView,
    responses(
        (status = 200, body = View),
        (status = 400, description = "the name or the address is not valid"),
        (status = 409, description = "the cluster cannot take another view")
    )
)]
async fn save(call: Call) -> Outcome {
    let NewView { name, address } =
        parse_like(&call.body, "a view", r#"{"name": "Errors", "address": "ui/logs?q=error"}"#)?;
    let name = name.trim().to_owned();
    check(&name, &address).map_err(ApiError::BadRequest)?;
    // A retry gets the same id, and so does a later version of the view.
    let id = blake3::hash(name.as_bytes()).to_hex()[..16].to_owned();
    let created_by = call.holder().map(|holder| holder.name.to_string()).unwrap_or_default();
    let view = View { id, name, address, created_by, saved_ms: call.api.now_ms() };
    call.api.views().set_view(&call.tenant, &view.id, Some(view.clone())).await?;
    reply::document(&view)
}

fn check(name: &str, address: &str) -> Result<(), String> {
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Err(format!("the name of a view must have 1 to {NAME_BYTES_MAX} bytes"));
    }
    if address.len() > ADDRESS_BYTES_MAX {
        return Err(format!("the address of a view may have {ADDRESS_BYTES_MAX} bytes; shorten its queries"));
    }
    let path = address.split(['?', '#']).next().unwrap_or_default();
    if path.starts_with('/') || !path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-_".contains(&byte)) {
        return Err(
            "the address of a view must be relative to the root of the web UI, such as ui/logs?q=error".to_owned()
        );
    }
    Ok(())
}

/// Deletes a saved view.
#[utoipa::path(
    delete,
    path = "/trine/v1/views/{id}",
    tag = "views",
    operation_id = "remove_view",
    params(("id" = String, Path)),
    responses(
        (status = 204, description = "the view is deleted"),
        (status = 404, description = "the tenant has no such view")
    )
)]
async fn remove(call: Call) -> Outcome {
    let was_there = call.api.views().set_view(&call.tenant, call.path("id"), None).await?;
    if was_there { Ok(reply::empty(StatusCode::NO_CONTENT)) } else { Err(unknown(&call)) }
}

fn unknown(call: &Call) -> ApiError {
    ApiError::NotFound(format!("the tenant {:?} has no such view; it may have been deleted", call.tenant))
}
