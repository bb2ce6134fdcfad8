//! Counts the data that a new drop rule matches, and finds its readers.
use trine_protocol::drop_rules::{DropAmount, DropReceipt};
use trine_protocol::text::plural::counted;
use trine_protocol::usage::Reader;
use trine_query::fragment::Language;
use trine_query::logql::ast::Expr;
use trine_query::logql::{self, Direction, LogInstant, LogValue};
use trine_query::promql;
use trine_query::savings::DropRule;
use trine_query::scatter::QueryContext;
use trine_query::usage::METRIC;
use trine_store::model::{Labels, Signal};

use crate::decode::time::rfc3339_text;
use crate::error::ApiError;
use crate::request::call::Call;
use crate::savings::usage;
use crate::savings::usage::makers::Makers;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const READ_DAYS: i64 = 30;
const MS_NS: i64 = 1_000_000;
/// Amounts that need no force, even if they are most of a tenant's data.
const SERIES_UNFORCED_MAX: u64 = 100;
const LINES_UNFORCED_MAX: u64 = 10_000;
const READERS_NAMED_MAX: usize = 20;
/// Time for a count that decides nothing.
const OPTIONAL_COUNT_MS: i64 = 5_000;

/// Unless the review `is_needed`, its failure is only a warning. So force can stop a flood that keeps queries from working.
pub(super) async fn review(call: &Call, rule: &DropRule, is_needed: bool) -> Result<DropReceipt, ApiError> {
    let mut receipt = DropReceipt { name: rule.name.clone(), ..DropReceipt::default() };
    let listed = call.list("dry run", &format!("drop rule {}", rule.name));
    let ctx = call.strict_context(&listed, (!is_needed).then_some(OPTIONAL_COUNT_MS));
    match listed.run(fill(call, &ctx, rule, &mut receipt)).await {
        Err(error) if is_needed => {
            let reason = format!("the rule's data could not be checked: {error}; try again, or add it with --force");
            return Err(ApiError::Unavailable { reason, retry_after_s: 5 });
        }
        Err(error) => receipt.warnings.push(format!("the rule's data could not be checked: {error}")),
        Ok(()) => {}
    }
    Ok(receipt)
}

async fn fill(call: &Call, ctx: &QueryContext, rule: &DropRule, receipt: &mut DropReceipt) -> Result<(), ApiError> {
    let (language, amount) = match rule.signal {
        Signal::Metrics => (Language::PromQl, series(call, ctx, &rule.selector, &mut receipt.objections).await?),
        _ => (Language::LogQl, lines(call, ctx, &rule.selector).await?),
    };
    receipt.amount = Some(amount);
    if is_most(amount) {
        receipt.objections.push(format!("it matches {amount}, which is more than is likely meant"));
    }
    if let Some(metric) = demoted(call, ctx, rule).await? {
        receipt
            .objections
            .push(format!("it names a demoted label of {metric}, so the amount and the readers may be wrong"));
    }
    let found = usage::readers(&call.api, ctx, language, &rule.selector).await?;
    receipt.readers = found.readers.iter().take(READERS_NAMED_MAX).map(with_time).collect();
    if found.readers.len() > READERS_NAMED_MAX {
        receipt.readers.push(format!("{} more", found.readers.len() - READERS_NAMED_MAX));
    }
    if !receipt.readers.is_empty() {
        receipt.objections.push(format!("its data is read by {}", receipt.readers.join(", ")));
    }
    if !found.doubts.is_empty() {
        receipt.objections.push(format!("readers may be unknown ({})", found.doubts.join("; ")));
    }
    if found.observed_ms < READ_DAYS * DAY_MS {
        let days = counted((found.observed_ms / DAY_MS + 1).unsigned_abs(), "day[s]");
        receipt.warnings.push(format!("queries were observed for less than {days}, so rare readers may be missing"));
    }
    Ok(())
}

fn with_time(reader: &Reader) -> String {
    let time = rfc3339_text(reader.last_read_ms / 1000 * 1000 * MS_NS);
    // A stored rule counts before its first evaluation.
    if reader.kind == "rule" {
        reader.to_string()
    } else {
        format!("{reader} ({} up to {time})", counted(reader.count, "read[s]"))
    }
}

/// Whether an amount is large, and more than half of the tenant's.
fn is_most(amount: DropAmount) -> bool {
    match amount {
        DropAmount::Nothing => false,
        DropAmount::Series { matched, all } => matched > SERIES_UNFORCED_MAX.max(all / 2),
        DropAmount::Lines { matched, all } => matched > LINES_UNFORCED_MAX.max(all / 2),
    }
}

/// Finds a metric that loses one of the rule's labels. The rule sees that label, and the stored series lack it.
async fn demoted(call: &Call, ctx: &QueryContext, rule: &DropRule) -> Result<Option<String>, ApiError> {
    let demotions = call.api.ingest().demotions(&call.tenant).filter(|_| rule.signal == Signal::Metrics);
    let Some(demotions) = demotions else { return Ok(None) };
    let (names, others): (Vec<_>, Vec<_>) =
        promql::parse_selector(&rule.selector)?.into_iter().partition(|matcher| matcher.name == METRIC);
    let range_ms = (call.api.now_ms() - HOUR_MS, call.api.now_ms());
    let mut census = promql::census(&call.scatter(), ctx, &names, range_ms, &[METRIC.to_owned()]).await?;
    let loses = |metric: &str, label: &str| {
        let series = Labels::from_pairs([(METRIC, metric), (label, "any")]).ok();
        series.and_then(|series| demotions.of_series(series.as_bytes())).is_some_and(|of| of.at(rule.from_ms).any())
    };
    let metrics = census.labels.remove(METRIC).unwrap_or_default().into_keys();
    Ok(metrics.filter(|metric| others.iter().any(|matcher| loses(metric, &matcher.name))).min())
}

async fn series(
    call: &Call,
    ctx: &QueryContext,
    selector: &str,
    objections: &mut Vec<String>,
) -> Result<DropAmount, ApiError> {
    let (scatter, now_ms, names) = (call.scatter(), call.api.now_ms(), [METRIC.to_owned()]);
    let (matchers, range_ms) = (promql::parse_selector(selector)?, (now_ms - HOUR_MS, now_ms));
    let found = promql::census(&scatter, ctx, &matchers, range_ms, &names).await?;
    let matched = found.series;
    if matched == 0 {
        return Ok(DropAmount::Nothing);
    }
    let makers =
        Makers::new(&call.api.usage().processors(&call.tenant), &call.api.rules().states(&call.tenant).await.groups);
    let spared = found.labels.get(METRIC).and_then(|all| all.keys().filter(|name| makers.offer(name).is_some()).min());
    objections.extend(spared.map(|name| {
        format!("it cannot drop metrics that Trine makes itself, such as {name} (see `trine usage --commands`)")
    }));
    let all = promql::census(&scatter, ctx, &[], range_ms, &names).await?.series;
    Ok(DropAmount::Series { matched, all: all.max(matched) })
}

async fn lines(call: &Call, ctx: &QueryContext, query: &str) -> Result<DropAmount, ApiError> {
    let (scatter, time_ns) = (call.scatter(), call.api.now_ns());
    let Expr::Log(log) = logql::parse(query)? else { return Ok(DropAmount::Nothing) };
    // A rule also drops the lines that a stage cannot read, and these would fail a count.
    let query = format!("sum(count_over_time({log} | drop __error__, __error_details__ [{HOUR_MS}ms]))");
    let count = LogInstant { query, time_ns, limit: 1, direction: Direction::Backward };
    let matched = match logql::instant(&scatter, ctx, &count).await?.value {
        LogValue::Vector(sums) if !sums.is_empty() => sums[0].value as u64,
        _ => return Ok(DropAmount::Nothing),
    };
    let all = logql::index_stats(&scatter, ctx, "", time_ns - HOUR_MS * MS_NS, time_ns + 1).await?.value.entries;
    Ok(DropAmount::Lines { matched, all: all.max(matched) })
}
