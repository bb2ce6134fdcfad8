//! Log lines as JSON lines, or as pushes to a Loki. Queries read them page by page, oldest first.
mod output;

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use trine_protocol::text::plural::counted;
use trine_query::logql::ast::Expr;
use trine_query::logql::parse;
use trine_query::promql::parse_duration_ms;

use self::output::Output;
use super::Range;
use super::job::Job;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::export::ExportFlags;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::logs::{NS_PER_MS, PAGE_LINES_MAX, Pager, Step, bounds_ns, streams};

/// Longest range of a query.
const WINDOW_MS_MAX: u64 = 30 * 86_400_000;
/// Max bytes of the answer with a tenant's limits.
const LIMITS_BYTES_MAX: usize = 4 << 20;

/// The lines that the output has.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Position {
    /// All queries of the export. They depend on the labels that the cluster had at its start.
    queries: Vec<String>,
    /// Number of the queries that are complete.
    queries_done: usize,
    /// The next query is complete before this time.
    next_ns: i64,
    bytes: u64,
    lines: u64,
}

impl Position {
    fn done(&self, range: Range) -> Done {
        let within = range.share_before(self.next_ns / NS_PER_MS);
        Done { share: streams::share(self.queries_done, self.queries.len(), within), facts: self.lines }
    }
}

/// Exports the lines that match. Returns a line with their number.
pub(super) async fn export(flags: &ExportFlags, output: &Path, job: &mut Job) -> Result<String, Error> {
    let node = Remote::trine(&flags.url, &flags.sign_in, flags.tenant.as_deref(), Duration::ZERO)?;
    let (start_ns, end_ns) = bounds_ns(job.range());
    let queries = match &flags.selectors[..] {
        [] => streams::selectors(&streams::label_names(&node, job.range()).await?).collect(),
        [query] => vec![log_query(query)?],
        _ => return Err(Error::Usage("logs take one --match; a regex such as {app=~\"a|b\"} selects more".into())),
    };
    let (mut output, mut position) = Output::open(flags, output, job.position())?;
    if position.queries.is_empty() {
        position.queries = queries;
    }
    let (lines_max, window_ns_max) = limits(&node).await?;
    let bar = Bar::new("logs", position.done(job.range()));
    while let Some(query) = position.queries.get(position.queries_done).cloned() {
        let mut pager = Pager::new((start_ns.max(position.next_ns), end_ns), lines_max, window_ns_max);
        while let Some(step) = pager.next(&node, &query).await? {
            let page = match step {
                Step::Lines(page) => page,
                Step::Gap(_, failure) => return Err(failure.into()),
            };
            output.write(&page).await?;
            position.lines += page.len() as u64;
            position.next_ns = pager.next_ns();
            bar.show(position.done(job.range()), "lines");
            if pager.is_between_times() && position.lines > 0 && job.is_due() {
                position.bytes = output.sync()?;
                job.save(&position)?;
            }
        }
        position.queries_done += 1;
        position.next_ns = 0;
    }
    output.finish()?;
    Ok(format!("exported {}\n", counted(position.lines, "line[s]")))
}

/// The query without comments, so that more stages can follow it.
fn log_query(text: &str) -> Result<String, Error> {
    match parse(text) {
        Ok(Expr::Log(log)) => Ok(log.to_string()),
        Ok(Expr::Metric(_)) => {
            Err(Error::Usage(format!("--match {text}: expected a log query such as {{app=\"shop\"}}")))
        }
        Err(error) => Err(Error::Usage(format!("--match {text}: {error}"))),
    }
}

/// The max lines and the max range in ns of a query, by the tenant's limits.
async fn limits(node: &Remote) -> Result<(usize, i64), Error> {
    let answer: serde_json::Value =
        node.fetch(node.get("/loki/api/v1/drilldown-limits"), LIMITS_BYTES_MAX).await?.json()?;
    let limits = &answer["limits"];
    let lines = limits["max_entries_limit_per_query"].as_u64().and_then(|lines| usize::try_from(lines).ok());
    let lines = lines.filter(|lines| *lines > 0).unwrap_or(PAGE_LINES_MAX).min(PAGE_LINES_MAX);
    let window_ms = limits["max_query_length"].as_str().and_then(|text| parse_duration_ms(text).ok());
    let window_ms = window_ms.filter(|ms| *ms > 0).unwrap_or(WINDOW_MS_MAX).min(WINDOW_MS_MAX);
    Ok((lines, window_ms as i64 * NS_PER_MS))
}
