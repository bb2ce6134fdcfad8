//! `/admin/v1/rules/backtest` and `/trine/v1/backtest`: rules over a past time.
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::post;
use axum::{Extension, Router};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use http::{HeaderMap, StatusCode};
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, ReadOptions, read_file};
use utoipa_axum::routes;

use super::handler::{Known, Refused, Routes};
use crate::backend::BacktestEvent;
use crate::credentials::Holder;
use crate::error::{ApiError, Family};
use crate::request::tenant::{TENANT_DEFAULT, check_name, tenant_of};
use crate::request::{completeness, dropped, reply};
use crate::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(backtest))
}

/// The backtest for the tenant of the request, which needs only the scope `read`.
pub(super) fn tenant_routes() -> Router<Api> {
    Router::new().route("/trine/v1/backtest", post(own_backtest))
}

/// Evaluates a rule file over up to 31 days, like the admin API's backtest. It ignores the parameter `tenant`.
#[utoipa::path(
    post,
    path = "/trine/v1/backtest",
    tag = "rules",
    params(BacktestParams),
    request_body(content = String, content_type = "application/yaml", description = "a rule file"),
    responses(
        (status = 200, content_type = "application/x-ndjson", body = BacktestEvent),
        (status = 400, description = "a parameter or the rule file is not valid"),
        (status = 503, description = "the node evaluates enough backtests already")
    )
)]
async fn own_backtest(
    State(api): State<Api>,
    Query(params): Query<BacktestParams>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Refused> {
    // All tenants share the node's two places for backtests.
    const RANGE_MS_MAX: i64 = 31 * 86_400_000;
    api.check_ready()?;
    if params.end_unix_ms.unwrap_or_else(|| api.now_ms()).saturating_sub(params.start_unix_ms) > RANGE_MS_MAX {
        return Err(ApiError::BadRequest(
            "a preview may cover 31 days; choose a shorter range, or use `trine rules backtest`".into(),
        )
        .into());
    }
    let tenant = Some(tenant_of(&headers, api.config().require_tenant)?.to_string());
    Ok(begin(&api, None, BacktestParams { tenant, ..params }, &body)?)
}

/// Language of the expressions in a rule file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
enum RulesLanguage {
    #[default]
    Promql,
    Logql,
}

/// Tenant, language and time of a backtest.
#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct BacktestParams {
    /// Tenant whose data the rules read; the one of requests without a tenant if absent.
    tenant: Option<String>,
    /// Language of the expressions; `promql` if absent.
    #[serde(default)]
    #[param(inline)]
    language: RulesLanguage,
    /// First evaluation time, in Unix ms.
    start_unix_ms: i64,
    /// Last evaluation time, in Unix ms; now if absent.
    end_unix_ms: Option<i64>,
}

/// Evaluates a rule file over a past time, and stores nothing. The answer has one JSON document on each line: `progress`, from
/// 0 to 1, and at the end `report` or `error`.
#[utoipa::path(
    post,
    path = "/admin/v1/rules/backtest",
    params(BacktestParams),
    request_body(content = String, content_type = "application/yaml", description = "a rule file"),
    responses(
        (status = 200, content_type = "application/x-ndjson", body = BacktestEvent),
        (status = 400, description = "a parameter or the rule file is not valid"),
        (status = 503, description = "the node evaluates enough backtests already")
    )
)]
async fn backtest(
    Known(node): Known,
    Query(params): Query<BacktestParams>,
    holder: Option<Extension<Holder>>,
    body: Bytes,
) -> Response {
    begin(&node.api, holder.as_deref(), params, &body).unwrap_or_else(|error| error.respond(Family::Admin))
}

fn begin(api: &Api, holder: Option<&Holder>, params: BacktestParams, body: &[u8]) -> Result<Response, ApiError> {
    let BacktestParams { tenant, language, start_unix_ms: start_ms, end_unix_ms } = params;
    let tenant = tenant.unwrap_or_else(|| TENANT_DEFAULT.to_owned());
    check_name(&tenant)?;
    if let Some(Holder { name, .. }) = holder.filter(|holder| !(holder.has("read") && holder.covers(&tenant))) {
        let reason = format!("a backtest shows data: the token {name:?} also needs the scope read for {tenant:?}");
        return Err(ApiError::Forbidden(reason));
    }
    api.check_not_deleted(&tenant)?;
    let end_ms = end_unix_ms.unwrap_or_else(|| api.now_ms());
    if start_ms < 0 || start_ms > end_ms {
        let reason = format!("start_unix_ms must be from 0 to the end, {end_ms}; got {start_ms}");
        return Err(ApiError::BadRequest(reason));
    }
    let language = match language {
        RulesLanguage::Promql => Language::PromQl,
        RulesLanguage::Logql => Language::LogQl,
    };
    let groups = groups(api, body, language)?;
    let rules = groups.iter().flat_map(|group| &group.rules).map(|rule| (language, rule.name(), &*rule.expr));
    let warning = dropped::of_rules(api, &tenant, rules, (start_ms, end_ms));
    let events = api.rules().backtest(&tenant, (language, groups), (start_ms, end_ms))?;
    let lines = while_progressing(events, api.config().query_timeout(None)).map(|event: BacktestEvent| {
        let mut line = serde_json::to_vec(&event)?;
        line.push(b'\n');
        Ok::<_, serde_json::Error>(Bytes::from(line))
    });
    Ok(completeness::warned(
        reply::with_type(StatusCode::OK, "application/x-ndjson", Body::from_stream(lines)),
        warning,
    ))
}

/// Ends a backtest whose next step takes as long as several queries may. It would ask a blocked disk again for hours.
fn while_progressing(
    events: BoxStream<'static, BacktestEvent>,
    query_timeout: Duration,
) -> BoxStream<'static, BacktestEvent> {
    const QUERIES_PER_STEP: u32 = 8;
    let timeout = query_timeout.saturating_mul(QUERIES_PER_STEP);
    let next = move |events: Option<BoxStream<'static, BacktestEvent>>| async move {
        let mut events = events?;
        let Ok(event) = tokio::time::timeout(timeout, events.next()).await else {
            let reason = format!(
                "the backtest has made no progress for {} s; see `trine admin status`, or try fewer rules",
                timeout.as_secs()
            );
            return Some((BacktestEvent::Error(reason), None));
        };
        Some((event?, Some(events)))
    };
    // The compression of answers polls a body again after its end.
    stream::unfold(Some(events), next).fuse().boxed()
}

/// Groups of a rule file. The error lists all that is wrong, with lines.
pub(super) fn groups(api: &Api, body: &[u8], language: Language) -> Result<Vec<Group>, ApiError> {
    let text = yaml::decode(body.to_vec()).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    read_file(&text, language, ReadOptions { ignore_filters: !api.has_filters(), ..ReadOptions::default() }).map_err(
        |errors| {
            let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
            ApiError::BadRequest(errors.join("\n"))
        },
    )
}
