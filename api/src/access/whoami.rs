//! `GET /trine/v1/whoami`.
use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::Extensions;
use http::header::CACHE_CONTROL;
use trine_protocol::whoami::{Caller, CallerRight};
use trine_store::index::{Matcher, Selector};

use crate::credentials::{AccessMode, Holder, Right, scope_names};
use crate::state::Api;

/// Returns the caller's identity and rights.
#[utoipa::path(get, path = "/trine/v1/whoami", tag = "overview", responses((status = 200, body = Caller)))]
pub(crate) async fn whoami(State(api): State<Api>, extensions: Extensions) -> Response {
    let holder = extensions.get::<Holder>();
    let identity = holder.and_then(|holder| holder.identity.as_deref());
    let caller = Caller {
        required: !matches!(api.access().mode, AccessMode::Off | AccessMode::Observe),
        name: holder.map(|holder| holder.name.to_string()),
        issuer: identity.map(|identity| identity.issuer.clone()),
        subject: identity.map(|identity| identity.subject.clone()),
        ends_unix_ms: holder.map(|holder| holder.ends_ms).filter(|ends_ms| *ends_ms < i64::MAX),
        rights: holder.iter().flat_map(|holder| holder.rights.iter()).map(described).collect(),
    };
    ([(CACHE_CONTROL, "no-store")], Json(caller)).into_response()
}

fn described(Right { scopes, tenants, only }: &Right) -> CallerRight {
    let text =
        |selector: &Selector| format!("{{{}}}", Vec::from_iter(selector.iter().map(Matcher::to_string)).join(", "));
    let only = only.iter().flat_map(|selectors| selectors.iter()).map(text).collect();
    CallerRight { scopes: scope_names(*scopes), tenants: tenants.to_vec(), only }
}
