//! `/admin/v1/rules/backtest` and `/trine/v1/backtest`: rules over a past time.
mod limits;
mod lines;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::post;
use http::{Extensions, HeaderMap, StatusCode};
use trine_protocol::admin::OperationRequest;
use trine_query::aside;
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Kind, Language, ReadOptions, read_file};
use trine_query::rules::past::Client;
use trine_query::scatter::Restrictions;
use utoipa_axum::routes;

use self::lines::Lines;
use super::handler::{Known, Refused, Routes};
use crate::backend::BacktestEvent;
use crate::credentials::Holder;
use crate::error::{ApiError, Family};
use crate::request::connection::Connection;
use crate::request::inner_queries::InnerQueries;
use crate::request::query_limits::{self, Asker};
use crate::request::tenant::{TENANT_DEFAULT, check_name, tenant_of};
use crate::request::{answer, completeness, dropped, reply};
use crate::state::Api;
use crate::state::running::Listed;

/// Memory of parsed rules, in multiples of their text.
const PARSED_FACTOR: u64 = 16;
const TOO_OLD: &str = "the start lies before the tenant's logs.max_query_lookback";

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
    extensions: Extensions,
    body: Bytes,
) -> Result<Response, Refused> {
    const RANGE_MS_MAX: i64 = 31 * 86_400_000;
    api.check_ready()?;
    if params.end_unix_ms.unwrap_or_else(|| api.now_ms()).saturating_sub(params.start_unix_ms) > RANGE_MS_MAX {
        return Err(ApiError::BadRequest(
            "a preview may cover 31 days; choose a shorter range, or use `trine rules backtest`".into(),
        )
        .into());
    }
    let tenant = Some(tenant_of(&headers, api.config().require_tenant)?.to_string());
    let request = Request { api, params: BacktestParams { tenant, ..params }, headers, body };
    Ok(respond(request, None, extensions.get()).await?)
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
    headers: HeaderMap,
    extensions: Extensions,
    body: Bytes,
) -> Response {
    let request = Request { api: node.api, params, headers, body };
    respond(request, extensions.get(), extensions.get()).await.unwrap_or_else(|error| error.respond(Family::Admin))
}

/// A request for a backtest.
struct Request {
    api: Api,
    params: BacktestParams,
    headers: HeaderMap,
    body: Bytes,
}

async fn respond(
    request: Request,
    holder: Option<&Holder>,
    connection: Option<&Connection>,
) -> Result<Response, ApiError> {
    let tenant: Arc<str> = request.params.tenant.as_deref().unwrap_or(TENANT_DEFAULT).into();
    check_name(&tenant)?;
    let reads_all = |holder: &&Holder| holder.allows(&["read"], &tenant) && holder.selectors(&tenant).is_none();
    if let Some(who) = holder.filter(|holder| !reads_all(holder)).map(Holder::described) {
        let reason = format!("a backtest shows data: {who} also needs the scope read for {tenant:?}");
        return Err(ApiError::Forbidden(reason));
    }
    request.api.check_not_deleted(&tenant)?;
    let listed = request.api.list(&tenant, "backtest", "");
    let response = listed.run(aside::run(Box::pin(begin(request, tenant, listed.clone())))).await?;
    answer::send(listed, connection.cloned(), response)
}

async fn begin(request: Request, tenant: Arc<str>, listed: Listed) -> Result<Response, ApiError> {
    let Request { api, params, headers, body } = &request;
    let BacktestParams { language, start_unix_ms: start_ms, end_unix_ms, .. } = *params;
    let end_ms = end_unix_ms.unwrap_or_else(|| api.now_ms());
    if start_ms < 0 || start_ms > end_ms {
        let reason = format!("start_unix_ms must be from 0 to the end, {end_ms}; got {start_ms}");
        return Err(ApiError::BadRequest(reason));
    }
    let language = match language {
        RulesLanguage::Promql => Language::PromQl,
        RulesLanguage::Logql => Language::LogQl,
    };
    let ctx = api.listed_context(Some(&listed), &tenant, Restrictions::NONE, None, true);
    let held = ctx.memory.charge(PARSED_FACTOR * body.len() as u64).map_err(trine_query::Error::from)?;
    // The parser cannot pause, so it must not hold a turn.
    aside::weigh_without_turn(held.bytes()).await;
    let groups = groups(api, body, language)?;
    let asker = Asker { api, tenant: &tenant, headers };
    let oldest_ms = limits::check(asker, &ctx, language, &groups, (start_ms, end_ms)).await?;
    let rules = || groups.iter().flat_map(|group| &group.rules);
    listed.describe("backtest", &Vec::from_iter(rules().map(|rule| &*rule.expr)).join("; "));
    let hidden = (start_ms < oldest_ms).then(|| format!("earlier times are left out: {TOO_OLD}"));
    let named = rules().map(|rule| (language, rule.name(), &*rule.expr));
    let warning = hidden.or_else(|| dropped::of_rules(api, &tenant, named, (start_ms, end_ms)));
    let timeout_ms = if language == Language::LogQl { query_limits::bounds(asker)?.logs_timeout_ms } else { 0 };
    let timeout = api.config().query_timeout((timeout_ms > 0).then(|| Duration::from_millis(timeout_ms)));
    let guard = Arc::new(InnerQueries::new(api.read().scatter(), api, headers));
    let client = Client { ctx, timeout, oldest_ms, guard };
    let events = api.rules().backtest(client, (language, groups), (start_ms.max(oldest_ms).min(end_ms), end_ms))?;
    let body = Lines { events, held }.into_body(listed, api.config().query_timeout(None));
    Ok(completeness::warned(reply::with_type(StatusCode::OK, "application/x-ndjson", body), warning))
}

/// Refuses a backfill that exceeds its tenant's limits for queries. The start of the operation names all other faults.
pub(super) async fn check_backfill(api: &Api, request: &OperationRequest) -> Result<(), ApiError> {
    let (Some(text), Some(start_ms)) = (&request.rules, request.start_unix_ms) else { return Ok(()) };
    let language = if request.language.as_deref() == Some("logql") { Language::LogQl } else { Language::PromQl };
    let tenant: Arc<str> = request.tenant.as_deref().unwrap_or(TENANT_DEFAULT).into();
    aside::weigh_without_turn(PARSED_FACTOR * text.len() as u64).await;
    let Ok(mut groups) = groups(api, text.as_bytes(), language) else { return Ok(()) };
    check_name(&tenant)?;
    groups.iter_mut().for_each(|group| group.rules.retain(|rule| matches!(rule.kind, Kind::Record(_))));
    let times_ms = (start_ms, request.end_unix_ms.unwrap_or(i64::MAX).min(api.now_ms()));
    let headers = HeaderMap::new();
    let asker = Asker { api, tenant: &tenant, headers: &headers };
    let listed = api.list(&tenant, "backfill", text);
    let ctx = api.listed_context(Some(&listed), &tenant, Restrictions::NONE, None, true);
    if start_ms < listed.run(limits::check(asker, &ctx, language, &groups, times_ms)).await? {
        return Err(ApiError::BadRequest(format!("{TOO_OLD}; choose a later start")));
    }
    Ok(())
}

/// Groups of a rule file. The error lists all that is wrong, with lines.
fn groups(api: &Api, body: &[u8], language: Language) -> Result<Vec<Group>, ApiError> {
    let text = yaml::decode(body.to_vec()).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    read_file(&text, language, ReadOptions { ignore_filters: !api.has_filters(), ..ReadOptions::default() }).map_err(
        |errors| {
            let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
            ApiError::BadRequest(errors.join("\n"))
        },
    )
}
