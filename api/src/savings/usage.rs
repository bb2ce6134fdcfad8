//! Usage: a tenant's bytes by metric, stream and operation, beside their readers (ADR 0055).
//!
//! Routes and rules note their selectors in `state::notes`. [`Recorder`] writes them into the tenant's companion, in the
//! form of `stored`. A `report` joins the `reads` of all nodes with the rows that `measure` finds.
mod commands;
pub(super) mod makers;
mod matching;
mod measure;
mod reads;
mod recorder;
mod report;
mod rows;
mod sizes;
mod stored;
#[cfg(test)]
#[cfg(debug_assertions)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use trine_protocol::usage::UsageReport;
use trine_query::fragment::Language;
use trine_query::rules::group;
use trine_query::scatter::{Completeness, QueryContext, Scatter};

pub(crate) use self::reads::readers;
pub use self::recorder::Recorder;
pub(crate) use self::report::report;
use crate::error::{ApiError, Family};
use crate::request::call::{self, Call, Outcome};
use crate::request::reply;
use crate::state::Api;
use crate::state::notes::{HOUR_MS, Who};

const DAY_MS: i64 = 24 * HOUR_MS;
/// Time for which a read is known.
const KEPT_MS: i64 = 90 * DAY_MS;
const NS_PER_MS: i64 = 1_000_000;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn routes() -> Router<Api> {
    Router::new().route("/trine/v1/usage", call::get(Family::Admin, "usage", route))
}

/// Reports the tenant's bytes beside their readers.
#[utoipa::path(
    get,
    path = "/trine/v1/usage",
    tag = "usage",
    operation_id = "usage",
    params(
        ("signal" = Option<String>, Query, description = "`metrics`, `logs` or `traces`; all if absent."),
        ("unread" = Option<bool>, Query, description = "Whether to list only rows without a reader."),
        ("limit" = Option<usize>, Query, description = "Max number of rows, up to 10,000; 100 if absent.")
    ),
    responses((status = 200, body = UsageReport), (status = 400, description = "a parameter is not valid"))
)]
async fn route(call: Call) -> Outcome {
    let ctx = call.context(None);
    let (report, completeness) = report(&call, &ctx).await?;
    let json = serde_json::to_vec(&report).map_err(|error| ApiError::Internal(error.to_string()))?;
    Ok(reply::complete(reply::charged(&ctx.memory, "application/json", json)?, &completeness))
}

/// Counts an evaluation of a group as a read by each of its rules.
pub fn note_rules(api: &Api, tenant: &str, language: group::Language, rules: &[group::Rule]) {
    let now_ms = api.now_ms();
    for rule in rules {
        api.notes().note(tenant, Who::rule(rule.name()), language_of(language), &rule.expr, now_ms);
    }
}

/// Drops this node's table of a deleted tenant. Blocks the thread.
pub fn discard(api: &Api, tenant: &str) {
    api.notes().discard(tenant);
}

/// Returns this node's table of a tenant, for a report. Blocks the thread.
pub fn tell(api: &Api, tenant: &str) -> Vec<u8> {
    observes(api);
    serde_json::to_vec(&api.notes().sheet(tenant, api.now_ms(), false)).unwrap_or_default()
}

/// Whether all nodes note their queries. The observed time begins when this is first seen.
fn observes(api: &Api) -> bool {
    let is_on = api.savings().is_available();
    if is_on {
        api.notes().begin(api.now_ms());
    }
    is_on
}

fn language_of(rules: group::Language) -> Language {
    match rules {
        group::Language::PromQl => Language::PromQl,
        group::Language::LogQl => Language::LogQl,
    }
}

fn to_ns(ms: i64) -> i64 {
    ms.saturating_mul(NS_PER_MS)
}

/// The shards that have not been missing so far. A request then waits only once for the others.
fn answering(api: &Api, so_far: &Completeness) -> Arc<dyn Scatter> {
    let missing = so_far.shards.iter().filter(|shard| shard.error.is_some() && shard.replica == 0);
    let scatter = api.read().scatter();
    scatter.without(&missing.map(|shard| shard.shard).collect::<Vec<_>>()).unwrap_or(scatter)
}

/// Context of a lookup without which the answer is only coarser.
fn briefly(ctx: &QueryContext) -> QueryContext {
    QueryContext { deadline: ctx.deadline.min(Instant::now() + LOOKUP_TIMEOUT), ..ctx.clone() }
}
