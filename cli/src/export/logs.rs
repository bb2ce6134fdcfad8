//! Log lines as JSON lines, or as pushes to a Loki. Queries read them page by page, oldest first.
mod crowd;
mod output;
mod page;

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};
use trine_protocol::text::plural::counted;
use trine_query::logql::ast::Expr;
use trine_query::logql::parse;
use trine_query::promql::parse_duration_ms;

use self::output::Output;
use self::page::{Page, Refused, time_text};
use super::Range;
use super::job::Job;
use super::source::Source;
use crate::error::Error;
use crate::export::ExportFlags;
use crate::transfer::bar::{Bar, Done};

const NS_PER_MS: i64 = 1_000_000;
/// Most lines of a page, and the number below which a refusal must have another reason than the size of the page.
const PAGE_LINES_MAX: usize = 5000;
const PAGE_LINES_MIN: usize = 8;
/// Longest range of a query, and the range below which a refusal must have another reason than its length.
const WINDOW_MS_MAX: u64 = 30 * 86_400_000;
const WINDOW_NS_MIN: i64 = 1000 * NS_PER_MS;
/// Most streams have this label, so one query for it finds nearly all lines.
const SERVICE_NAME: &str = "service_name";
/// Share of the work that the first of several queries has.
const FIRST_SHARE: f64 = 0.9;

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
        let share = match (self.queries_done, self.queries.len()) {
            (_, 0 | 1) => within,
            (0, _) => within * FIRST_SHARE,
            (done, all) => FIRST_SHARE + (1.0 - FIRST_SHARE) * ((done - 1) as f64 + within) / (all - 1) as f64,
        };
        Done { share, facts: self.lines }
    }
}

/// Exports the lines that match. Returns a line with their number.
pub(super) async fn export(
    source: &Source,
    flags: &ExportFlags,
    output: &Path,
    job: &mut Job,
) -> Result<String, Error> {
    let in_ns = |ms: i64| ms.max(0).saturating_mul(NS_PER_MS);
    let (start_ns, end_ns) = (in_ns(job.range().start_ms), in_ns(job.range().end_ms.saturating_add(1)));
    let queries = match &flags.selectors[..] {
        [] => everything(source, start_ns, end_ns).await?,
        [query] => vec![log_query(query)?],
        _ => return Err(Error::Usage("logs take one --match; a regex such as {app=~\"a|b\"} selects more".into())),
    };
    let (output, mut position) = Output::open(flags, output, job.position())?;
    if position.queries.is_empty() {
        position.queries = queries;
    }
    let mut reader = Reader::new(source, output, job, position).await?;
    while let Some(query) = reader.position.queries.get(reader.position.queries_done).cloned() {
        reader.range(&query, start_ns.max(reader.position.next_ns), end_ns).await?;
        reader.position.queries_done += 1;
        reader.position.next_ns = 0;
    }
    reader.output.finish()?;
    Ok(format!("exported {}\n", counted(reader.position.lines, "line[s]")))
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

/// Selectors that have each stream once. LogQL has no selector for all streams.
async fn everything(source: &Source, start_ns: i64, end_ns: i64) -> Result<Vec<String>, Error> {
    let times = [("start", time_text(start_ns)), ("end", time_text(end_ns))];
    let names: Result<BTreeSet<String>, _> = serde_json::from_value(source.data("/loki/api/v1/labels", &times).await?);
    let mut names = names.map_err(|error| source.unexpected("names of labels", &error))?;
    let first = names.take(SERVICE_NAME);
    let mut without = String::new();
    let selector = |name: String| {
        let selector = format!("{{{name}=~\".+\"{without}}}");
        without.push_str(&format!(", {name}=\"\""));
        selector
    };
    Ok(first.into_iter().chain(names).map(selector).collect())
}

/// Reads lines from a node and hands them to the output.
struct Reader<'a> {
    source: &'a Source,
    output: Output,
    /// Lines of a page. The number falls if the pages are too large.
    page_lines: usize,
    window_ns_max: i64,
    job: &'a mut Job,
    position: Position,
    bar: Bar,
}

impl<'a> Reader<'a> {
    /// Begins with the largest pages that the tenant's limits allow.
    async fn new(source: &'a Source, output: Output, job: &'a mut Job, position: Position) -> Result<Self, Error> {
        let limits = &source.json("/loki/api/v1/drilldown-limits").await?["limits"];
        let lines = limits["max_entries_limit_per_query"].as_u64().and_then(|lines| usize::try_from(lines).ok());
        let window_ms = limits["max_query_length"].as_str().and_then(|text| parse_duration_ms(text).ok());
        let window_ms = window_ms.filter(|ms| *ms > 0).unwrap_or(WINDOW_MS_MAX).min(WINDOW_MS_MAX);
        Ok(Self {
            source,
            output,
            page_lines: lines.filter(|lines| *lines > 0).unwrap_or(PAGE_LINES_MAX).min(PAGE_LINES_MAX),
            window_ns_max: window_ms as i64 * NS_PER_MS,
            bar: Bar::new("logs", position.done(job.range())),
            job,
            position,
        })
    }

    /// Exports the lines from `start_ns` to before `end_ns`.
    async fn range(&mut self, query: &str, mut start_ns: i64, end_ns: i64) -> Result<(), Error> {
        let mut window_ns = self.window_ns_max;
        while start_ns < end_ns {
            let to_ns = start_ns.saturating_add(window_ns).min(end_ns);
            let mut page = match Page::read(self.source, query, (start_ns, to_ns), self.page_lines).await? {
                Ok(page) => page,
                Err(Refused::ByNode(_)) if to_ns - start_ns > WINDOW_NS_MIN => {
                    window_ns = (to_ns - start_ns) / 4;
                    continue;
                }
                Err(refused) => {
                    self.shrink(refused)?;
                    continue;
                }
            };
            match page.last_ns().filter(|_| page.len() >= self.page_lines) {
                None => {
                    start_ns = to_ns;
                    window_ns = window_ns.saturating_mul(2).min(self.window_ns_max);
                }
                // The last time of a full page may have more lines, so the next page begins with all of them.
                Some(last_ns) if last_ns > start_ns => {
                    page.keep_before(last_ns);
                    start_ns = last_ns;
                }
                Some(_) => {
                    self.crowd(query, start_ns).await?;
                    start_ns += 1;
                    self.reached(start_ns)?;
                    continue;
                }
            }
            self.write(&page).await?;
            self.reached(start_ns)?;
        }
        Ok(())
    }

    /// Notes that the output has all lines of the query before a time.
    fn reached(&mut self, time_ns: i64) -> Result<(), Error> {
        self.position.next_ns = time_ns;
        self.bar.show(self.position.done(self.job.range()), "lines");
        if self.position.lines > 0 && self.job.is_due() {
            self.position.bytes = self.output.sync()?;
            self.job.save(&self.position)?;
        }
        Ok(())
    }

    /// Makes the pages smaller after a refusal. Fails if they are small already.
    fn shrink(&mut self, refused: Refused) -> Result<(), Error> {
        if self.page_lines <= PAGE_LINES_MIN {
            return Err(Error::Export(refused.to_string()));
        }
        self.page_lines = (self.page_lines / 4).max(PAGE_LINES_MIN);
        Ok(())
    }

    async fn write(&mut self, page: &Page) -> Result<(), Error> {
        self.output.write(page).await?;
        self.position.lines += page.len() as u64;
        Ok(())
    }
}
