//! The Model Context Protocol: tools with which an assistant reads a tenant's data.
//!
//! `rmcp` speaks the protocol, without sessions. A tool turns its arguments into the parameters of an ordinary route, runs
//! that route's query, and summarises the result. Start at [`tools`].
mod alerts;
mod answer;
mod arguments;
mod docs;
mod explain;
mod handler;
mod logs;
mod metrics;
mod names;
mod search;
mod series;
mod tools;
mod trace;
mod tree;
mod usage;

use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::routing::any;
use http::StatusCode;

use crate::access::{has_other_origin, refuse_origin};
use crate::error::{ApiError, Family};
use crate::request::call::query_body;
use crate::request::reply;
use crate::state::Api;

/// Longest message of a client. It is parsed on an HTTP thread.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

pub(crate) fn routes() -> Router<Api> {
    // Grafana's MCP server finds the endpoint by a DELETE, which ends a session in Tempo.
    let methods = query_body(|_| Family::Tempo, "mcp", |_| MESSAGE_BYTES_MAX, handler::respond)
        .delete(|| async { reply::empty(StatusCode::OK) });
    let endpoint = any(move |State(api): State<Api>, request: Request| async move {
        if let Err(refusal) = admit(&api, &request) {
            return refusal.respond(Family::Tempo);
        }
        Handler::call(methods, request, api).await
    });
    Router::new().route("/api/mcp", endpoint.clone()).route("/mcp", endpoint)
}

fn admit(api: &Api, request: &Request) -> Result<(), ApiError> {
    if has_other_origin(request.headers(), request.uri()) {
        return Err(refuse_origin(request.headers(), request.uri(), "a page of another origin may not use MCP"));
    }
    // A node that is not ready may not know the setting.
    api.check_ready()?;
    if !api.read().serves_mcp() {
        let reason = "MCP is turned off; `trine admin settings set mcp.enabled=true` turns it on";
        return Err(ApiError::NotFound(reason.to_owned()));
    }
    Ok(())
}
