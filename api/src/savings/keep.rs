//! `/trine/v1/keep`: the rules that keep traces beyond their retention, and the keeping of one trace.
mod check;
pub(crate) mod rules;
mod services;
pub(crate) mod trace;

use axum::Router;

use crate::error::Family;
use crate::request::call::{delete, get, ingest};
use crate::state::Api;

const OPERATION: &str = "keep";
const BODY_BYTES_MAX: usize = 128 << 10;

pub(super) fn routes() -> Router<Api> {
    let add = ingest(|_| Family::Admin, OPERATION, |_| BODY_BYTES_MAX, rules::add);
    Router::new()
        .route("/trine/v1/keep/rules", get(Family::Admin, OPERATION, rules::list).merge(add))
        .route("/trine/v1/keep/rules/{name}", delete(Family::Admin, OPERATION, rules::remove))
        .route("/trine/v1/keep/traces/{id}", ingest(|_| Family::Admin, OPERATION, |_| BODY_BYTES_MAX, trace::keep))
}
