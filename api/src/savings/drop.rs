//! `/trine/v1/drop/rules`: lists, adds and removes the drop rules of a tenant.
mod review;

use axum::Router;
use trine_protocol::admin::AdminLedgerRow;
use trine_protocol::drop_rules::{DropReceipt, DropRuleList, ListedDropRule, NewDropRule};
use trine_query::logql::ast::{Expr, LogExpr};
use trine_query::savings::{Change, DROP_LEAD_MS, DropRule, SHARE_ALL};
use trine_query::{drop_rules, logql};
use trine_store::model::Signal;

use super::{author, check_request, needs_force, recorded, try_change};
use crate::error::{ApiError, Family};
use crate::loki::delete::without_audit_trail;
use crate::request::call::{Call, Outcome, delete, get, ingest, parse_like};
use crate::request::reply;
use crate::request::tenant::TENANT_OWN;
use crate::state::Api;

const OPERATION: &str = "drop_rules";
const BODY_BYTES_MAX: usize = 64 << 10;
const EXAMPLE: &str = r#"{"name": "gc", "signal": "metrics", "query": "go_gc_duration_seconds", "dry_run": true}"#;

pub(super) fn routes() -> Router<Api> {
    let post = ingest(|_| Family::Admin, OPERATION, |_| BODY_BYTES_MAX, add);
    Router::new()
        .route("/trine/v1/drop/rules", get(Family::Admin, OPERATION, list).merge(post))
        .route("/trine/v1/drop/rules/{name}", delete(Family::Admin, OPERATION, remove))
}

fn bad(text: &str) -> ApiError {
    ApiError::BadRequest(text.to_owned())
}

/// Adds a drop rule, or tries it.
#[utoipa::path(
    post,
    path = "/trine/v1/drop/rules",
    tag = "drop",
    operation_id = "add_drop_rule",
    request_body = NewDropRule,
    responses(
        (status = 200, body = DropReceipt),
        (status = 400, description = "the rule is not valid"),
        (status = 409, description = "the rule needs force, or the cluster cannot take it now")
    )
)]
async fn add(call: Call) -> Outcome {
    check_request(&call, EXAMPLE)?;
    let new: NewDropRule = parse_like(&call.body, "a drop rule", EXAMPLE)?;
    let mut rule = checked(&call, &new)?;
    let is_new = try_change(&call, Change::AddDrop(rule.clone()))?;
    let may_object = is_new && !new.force;
    let mut receipt = review::review(&call, &rule, may_object || new.dry_run).await?;
    receipt.dry_run = new.dry_run;
    if new.dry_run {
        return recorded(&receipt, format!("dry run of drop rule {}", rule.name));
    }
    if may_object && !receipt.objections.is_empty() {
        let reasons = receipt.objections.join(", and ");
        let text = format!("the rule was not added, because {reasons}; narrow it, or add --force (\"force\": true)");
        return needs_force(&format!("drop rule {}", rule.name), text);
    }
    let verb = if is_new { "added" } else { "repeated" };
    let how = if new.force { " by force" } else { "" };
    let change = format!(
        "{verb} drop rule {}{how} for {}, keep {}: {}",
        rule.name,
        new.signal,
        new.keep,
        without_filters(&rule)
    );
    // The review may have taken longer than the lead.
    rule.from_ms = call.api.now_ms() + DROP_LEAD_MS;
    call.api.savings().change(&call.tenant, Change::AddDrop(rule)).await?;
    receipt.from_ms = latest(&call, &new.name).map(|rule| rule.from_ms);
    recorded(&receipt, change)
}

/// A rule's text for the audit trail, which cannot be deleted. Filters may hold a secret.
fn without_filters(rule: &DropRule) -> String {
    match logql::parse(&rule.selector) {
        Ok(Expr::Log(log)) if !log.stages.is_empty() => {
            format!("{} with filters", LogExpr { stages: Vec::new(), ..log })
        }
        _ => rule.selector.clone(),
    }
}

fn checked(call: &Call, new: &NewDropRule) -> Result<DropRule, ApiError> {
    let signal = Signal::ALL.into_iter().find(|signal| signal.as_str() == new.signal);
    let signal = signal.ok_or_else(|| bad("the signal must be metrics or logs"))?;
    let mut selector = new.query.trim().to_owned();
    drop_rules::check(signal, &selector).map_err(|error| match signal {
        Signal::Metrics => bad(&format!(r#"{error}; a selector looks like {{__name__=~"go_gc_.*"}}"#)),
        Signal::Logs => bad(&format!(r#"{error}; a rule for logs looks like {{app="cart"}} |= "ping""#)),
        Signal::Traces => ApiError::from(error),
    })?;
    if signal == Signal::Logs && *call.tenant == *TENANT_OWN {
        selector = without_audit_trail(&selector).map_err(|error| match error {
            ApiError::Forbidden(_) => ApiError::Forbidden("the audit trail cannot be dropped".to_owned()),
            other => other,
        })?;
    }
    let keep_ppm = (new.keep * f64::from(SHARE_ALL)).round() as u32;
    if new.keep != 0.0 && !(1..SHARE_ALL).contains(&keep_ppm) {
        return Err(bad("keep must be 0, or a share from 0.000001 to below 1; 0.01 stands for 1%"));
    }
    if keep_ppm > 0 && signal == Signal::Metrics {
        return Err(bad("keep is for log lines, because a series with gaps gives wrong rates; leave it out"));
    }
    let created_by = author(call);
    let (name, from_ms) = (new.name.clone(), call.api.now_ms() + DROP_LEAD_MS);
    Ok(DropRule { id: 0, name, signal, selector, keep_ppm, from_ms, until_ms: i64::MAX, created_by })
}

/// Ends a drop rule. Answers a repeated request as the first one.
#[utoipa::path(
    delete,
    path = "/trine/v1/drop/rules/{name}",
    tag = "drop",
    operation_id = "remove_drop_rule",
    params(("name" = String, Path)),
    responses((status = 200, body = ListedDropRule), (status = 404, description = "the tenant has no such rule"))
)]
async fn remove(call: Call) -> Outcome {
    let name = call.path("name");
    if call.api.savings().is_available() {
        let change = Change::EndDrop { name: name.to_owned(), until_ms: call.api.now_ms() + DROP_LEAD_MS };
        call.api.savings().change(&call.tenant, change).await?;
    }
    let unknown = || ApiError::NotFound("no such drop rule; `trine drop list` shows the names".to_owned());
    let rule = latest(&call, name).ok_or_else(unknown)?;
    let ledger = call.api.ledger_rows().await;
    recorded(&listed(&call.tenant, &rule, &ledger), format!("removed drop rule {name}"))
}

/// Lists the tenant's drop rules.
#[utoipa::path(
    get,
    path = "/trine/v1/drop/rules",
    tag = "drop",
    operation_id = "list_drop_rules",
    responses((status = 200, body = DropRuleList))
)]
async fn list(call: Call) -> Outcome {
    let Some(savings) = call.api.savings().of(&call.tenant) else { return reply::document(&DropRuleList::default()) };
    let ledger = call.api.ledger_rows().await;
    let rules = savings.drop.iter().map(|rule| listed(&call.tenant, rule, &ledger)).collect();
    reply::document(&DropRuleList { rules })
}

fn latest(call: &Call, name: &str) -> Option<DropRule> {
    call.api.savings().of(&call.tenant)?.drop.iter().rfind(|rule| rule.name == name).cloned()
}

fn listed(tenant: &str, rule: &DropRule, ledger: &[AdminLedgerRow]) -> ListedDropRule {
    let row = ledger.iter().find(|row| row.tenant == tenant && row.signal == rule.signal.as_str());
    let count = row.and_then(|row| row.dropped_by_rule.iter().find(|count| count.rule == rule.name));
    ListedDropRule {
        name: rule.name.clone(),
        signal: rule.signal.as_str().to_owned(),
        query: rule.selector.clone(),
        keep: f64::from(rule.keep_ppm) / f64::from(SHARE_ALL),
        from_ms: rule.from_ms,
        until_ms: (!rule.is_active()).then_some(rule.until_ms),
        dropped: count.map_or(0, |count| count.facts),
    }
}
