//! Lists, tries, adds and removes keep rules.
use http::StatusCode;
use trine_protocol::keep::{KeepEstimate, KeepReceipt, KeepRuleList, ListedKeepRule, NewKeepRule};
use trine_query::across::has_span_metrics;
use trine_query::savings::{Change, KeepRule, SHARE_ALL};
use trine_query::traceql::{check_keep_rule, estimate_keeping};
use trine_store::model::Signal;
use trine_store::model::tenant::Companion;

use super::{check, services};
use crate::error::{ApiError, Family};
use crate::request::call::{Call, Outcome, parse_like};
use crate::request::reply;
use crate::savings::{author, check_request, needs_force, recorded, try_change};

const EXAMPLE: &str = r#"{"name": "errors", "traces": "{ status = error }", "dry_run": true}"#;
/// Largest share of the last day's bytes that a rule keeps without force.
const SHARE_UNFORCED_MAX: f64 = 0.2;
/// Time for an estimate that decides nothing.
const OPTIONAL_ESTIMATE_MS: i64 = 10_000;
const DAY_NS: i64 = 86_400_000_000_000;

/// Lists the tenant's keep rules.
#[utoipa::path(
    get,
    path = "/trine/v1/keep/rules",
    tag = "keep",
    operation_id = "list_keep_rules",
    responses((status = 200, body = KeepRuleList))
)]
pub(super) async fn list(call: Call) -> Outcome {
    let [spans, lines] = stored(&call).await;
    let mut list = KeepRuleList { rules: Vec::new(), spans, lines, retention_ms: check::retention_ms(&call) };
    if let Some(savings) = call.api.savings().of(&call.tenant).filter(|savings| !savings.keep.is_empty()) {
        let all = call.api.savings().keep_progress(&call.tenant).await;
        for rule in &savings.keep {
            let progress = all.get(&rule.name);
            list.rules.push(ListedKeepRule {
                name: rule.name.clone(),
                traces: rule.traces.clone(),
                with_logs: rule.logs.clone(),
                share: share_of(rule),
                made_ms: rule.created_ms.unsigned_abs(),
                progress: progress.map_or(0.0, |progress| progress.done),
                copied_until_ms: progress.and_then(|progress| u64::try_from(progress.copied_until_ms?).ok()),
                error: progress.and_then(|progress| progress.problem.clone()),
            });
        }
    }
    list.rules.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    reply::document(&list)
}

/// Counts the kept spans and lines.
async fn stored(call: &Call) -> [u64; 2] {
    let companion = Companion::Kept.of(&call.tenant);
    let ledger = call.api.ledger_rows().await;
    [Signal::Traces, Signal::Logs].map(|signal| {
        let row = ledger.iter().find(|row| row.tenant == companion && row.signal == signal.as_str());
        row.map_or(0, |row| row.in_heads + row.sealed)
    })
}

/// Adds a keep rule, or tries it.
#[utoipa::path(
    post,
    path = "/trine/v1/keep/rules",
    tag = "keep",
    operation_id = "add_keep_rule",
    request_body = NewKeepRule,
    responses(
        (status = 200, body = KeepReceipt),
        (status = 400, description = "the rule is not valid"),
        (status = 409, description = "the rule needs force, or the cluster cannot take it now")
    )
)]
pub(super) async fn add(call: Call) -> Outcome {
    check_request(&call, EXAMPLE)?;
    let new: NewKeepRule = parse_like(&call.body, "a keep rule", EXAMPLE)?;
    let rule = rule_of(&call, &new)?;
    let is_new = check_rule(&call, &rule, new.force)?;
    let is_optional = new.force && !new.dry_run;
    let estimate = match estimate(&call, &rule, is_optional.then_some(OPTIONAL_ESTIMATE_MS)).await {
        // A tenant whose day is too large for one query can still have rules.
        Err(_) if is_optional => None,
        estimate => Some(estimate.map_err(not_estimated)?),
    };
    let too_much = estimate.filter(|estimate| is_new && estimate.share > SHARE_UNFORCED_MAX);
    if let Some(amount) = too_much.filter(|_| !new.force && !new.dry_run) {
        let text = format!(
            "the rule keeps {amount}, which is more than {} %, so it was not added; narrow it, or add --share or \
             --force (\"force\": true)",
            SHARE_UNFORCED_MAX * 100.0
        );
        return needs_force(&format!("keep rule {}", rule.name), text);
    }
    let warnings = match &rule.logs {
        Some(query) => services::warnings(&call, query, last_day_ns(&call)).await,
        None => Vec::new(),
    };
    let change = change_of(&rule, &new);
    if !new.dry_run {
        call.api.savings().change(&call.tenant, Change::AddKeep(rule)).await?;
    }
    let receipt = KeepReceipt {
        name: new.name,
        tenant: call.tenant.to_string(),
        dry_run: new.dry_run,
        estimate,
        needs_force: too_much.is_some(),
        existed: !is_new,
        warnings,
        retention_ms: check::retention_ms(&call),
    };
    recorded(&receipt, change)
}

/// Removes a keep rule. Copies that the rule has made stay until they expire.
#[utoipa::path(
    delete,
    path = "/trine/v1/keep/rules/{name}",
    tag = "keep",
    operation_id = "remove_keep_rule",
    params(("name" = String, Path)),
    responses(
        (status = 204, description = "the rule is removed"),
        (status = 404, description = "the tenant has no such rule")
    )
)]
pub(super) async fn remove(call: Call) -> Outcome {
    let change = Change::RemoveKeep { name: call.path("name").to_owned() };
    if call.api.savings().change(&call.tenant, change).await? {
        return Ok(reply::empty(StatusCode::NO_CONTENT));
    }
    Err(ApiError::NotFound("no such keep rule; `trine keep list` shows the names".to_owned()))
}

fn rule_of(call: &Call, new: &NewKeepRule) -> Result<KeepRule, ApiError> {
    let share = new.share.unwrap_or(1.0);
    let share_ppm = (share * f64::from(SHARE_ALL)).round();
    if !(1.0..=f64::from(SHARE_ALL)).contains(&share_ppm) {
        return Err(ApiError::BadRequest(format!("the share {share} is not between 0.000001 and 1; 0.01 means 1 %")));
    }
    if new.traces.trim().is_empty() {
        return Err(ApiError::BadRequest("the query for traces is empty; {} selects all traces".to_owned()));
    }
    Ok(KeepRule {
        id: 0,
        name: new.name.clone(),
        traces: new.traces.trim().to_owned(),
        logs: new.with_logs.as_deref().map(|query| query.trim().to_owned()),
        share_ppm: share_ppm as u32,
        created_ms: call.api.now_ms(),
        created_by: author(call),
    })
}

/// Makes all checks that read no data. Returns whether the tenant lacks the rule.
fn check_rule(call: &Call, rule: &KeepRule, is_forced: bool) -> Result<bool, ApiError> {
    if has_span_metrics(&rule.traces).unwrap_or(false) {
        let text = "a metrics query names no traces; send a search, such as { status = error }";
        return Err(ApiError::BadRequest(text.to_owned()));
    }
    check_keep_rule(&rule.traces).map_err(|error| {
        ApiError::BadRequest(format!("the query for traces: {error}; a search looks like {{ status = error }}"))
    })?;
    rule.logs.as_deref().map_or(Ok(()), check::logs)?;
    let is_new = try_change(call, Change::AddKeep(rule.clone()))?;
    if is_new && !is_forced {
        check::retention(call)?;
        if rule.logs.is_some() {
            check::lookback(call)?;
        }
    }
    Ok(is_new)
}

async fn estimate(call: &Call, rule: &KeepRule, timeout_ms: Option<i64>) -> Result<KeepEstimate, ApiError> {
    let listed = call.list("traceql", &rule.traces);
    let ctx = call.strict_context(&listed, timeout_ms);
    let found =
        listed.run(estimate_keeping(&call.scatter(), &ctx, &rule.traces, rule.share_ppm, last_day_ns(call))).await?;
    let share = (found.bytes as f64 / found.total_bytes.max(1) as f64).min(1.0);
    Ok(KeepEstimate { traces: found.traces, spans: found.spans, bytes: found.bytes, share })
}

fn last_day_ns(call: &Call) -> (i64, i64) {
    let now_ns = call.api.now_ns();
    (now_ns - DAY_NS, now_ns)
}

fn not_estimated(error: ApiError) -> ApiError {
    let reason = format!("the rule's share could not be estimated: {error}; --force adds the rule without an estimate");
    if error.status(Family::Admin).is_server_error() {
        ApiError::Unavailable { reason, retry_after_s: 5 }
    } else {
        ApiError::Conflict(reason)
    }
}

fn share_of(rule: &KeepRule) -> f64 {
    f64::from(rule.share_ppm) / f64::from(SHARE_ALL)
}

/// The text for the audit trail, which cannot be deleted. Queries may hold personal data.
fn change_of(rule: &KeepRule, new: &NewKeepRule) -> String {
    let KeepRule { name, logs, .. } = rule;
    if new.dry_run {
        return format!("dry run of keep rule {name}");
    }
    let logs = if logs.is_some() { ", with logs" } else { "" };
    let how = if new.force { ", by force" } else { "" };
    format!("keep rule {name}: share {}{logs}{how}", share_of(rule))
}
