//! `GET /trine/v1/links`: finds out from a tenant's data which labels of logs and metrics match the attributes of spans.
//!
//! The web UI and `trine grafana` build all their links from the answer. [`survey`] reads values, and [`matching`] decides.
mod matching;
mod survey;

use axum::Router;
use trine_protocol::links::Links;

use self::matching::{NAMESPACE, POD, SERVICE};
use self::survey::Survey;
use crate::decode::time::{bad_parameter, prom_time_ms};
use crate::error::{ApiError, Family};
use crate::request::call::{self, Call, Outcome};
use crate::request::reply;
use crate::state::Api;

/// Time range of a request without `start`.
const RANGE_MS: i64 = 3_600_000;
/// Longest time that is read. Labels seldom change, so the end of a longer range is enough.
const RANGE_MS_MAX: i64 = 24 * RANGE_MS;

pub(crate) fn routes() -> Router<Api> {
    Router::new().route("/trine/v1/links", call::get(Family::Admin, "links", links))
}

/// Finds the labels of logs and metrics that match the attributes of spans.
#[utoipa::path(
    get,
    path = "/trine/v1/links",
    tag = "links",
    params(
        ("start" = Option<String>, Query, description = "Unix seconds or RFC 3339; an hour before the end if absent."),
        ("end" = Option<String>, Query, description = "Unix seconds or RFC 3339; now if absent.")
    ),
    responses((status = 200, body = Links), (status = 400, description = "a parameter is not valid"))
)]
async fn links(call: Call) -> Outcome {
    let end_ms = time_ms(&call, "end", call.api.now_ms())?;
    let start_ms = time_ms(&call, "start", end_ms.saturating_sub(RANGE_MS))?;
    if end_ms < start_ms {
        return Err(bad_parameter("end", "end must not be before start"));
    }
    let mut survey = Survey::begin(&call, start_ms.max(end_ms.saturating_sub(RANGE_MS_MAX)), end_ms).await?;
    let links = Links {
        service: survey.values(&SERVICE).await?.matched(),
        pod: survey.values(&POD).await?.matched(),
        namespace: survey.values(&NAMESPACE).await?.matched(),
        trace_id: survey.trace_id().await?,
    };
    Ok(reply::complete(reply::document(&links)?, survey.completeness()))
}

fn time_ms(call: &Call, name: &str, default_ms: i64) -> Result<i64, ApiError> {
    let Some(text) = call.params.get(name) else { return Ok(default_ms) };
    prom_time_ms(text).ok_or_else(|| bad_parameter(name, format!("cannot parse {text:?} to a valid timestamp")))
}
