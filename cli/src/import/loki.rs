//! The lines of a running Loki, with their labels and structured metadata.
mod index;
mod known;

use serde::{Deserialize, Serialize};
use trine_protocol::text::plural::counted;
use trine_query::logql::ast::{Expr, LogExpr, Stage};
use trine_query::logql::parse;

use self::known::Known;
use super::intake::Intake;
use super::live::{Counts, Feed, Source, Task};
use super::tally::Signal;
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::transfer::Range;
use crate::transfer::logs::page::{Page, Pairs};
use crate::transfer::logs::{NS_PER_MS, PAGE_LINES_MAX, Pager, Step, bounds_ns, streams};

/// Labels with which Loki divides a stream. They are left out, so the stream is whole again.
const SHARD_LABELS: [&str; 2] = ["__stream_shard__", "__time_shard__"];
/// Labels of the streams in which Loki keeps its own statistics. These streams are left out of the answers. No query
/// names the labels, because Loki 3.5 and later find nothing for such a selector.
const OWN_LABELS: [&str; 2] = ["__aggregated_metric__", "__pattern__"];
/// Time that a line may take from its agent into Loki.
const ARRIVAL_MS: i64 = 300_000;

pub(super) struct Loki {
    old: Remote,
    trine: Option<Remote>,
    /// The query of `--match`.
    query: Option<LogExpr>,
    /// Later lines may have reached Loki after their time was read.
    settled_ms: i64,
    /// Whether Loki lists its streams.
    has_index: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// Names of the labels that the day had when its import began. Each stands for one query.
    names: Vec<String>,
    queries_done: usize,
    pager: Option<Pager>,
}

/// Some streams of the import.
struct Query {
    exact: String,
    /// A query that also finds them if Trine has added a label.
    wide: String,
}

impl Source for Loki {
    const SIGNAL: Signal = Signal::Logs;
    const NAME: &'static str = "Loki";
    type Cursor = Cursor;

    async fn open(task: Task) -> Result<Self, Error> {
        let query = match &task.selectors[..] {
            [] => None,
            [text] => Some(filter(text)?),
            _ => return Err(Error::Usage("logs take one --match; a regex such as {app=~\"a|b\"} selects more".into())),
        };
        Ok(Self {
            old: task.old,
            trine: task.trine,
            query,
            settled_ms: task.range.end_ms - ARRIVAL_MS,
            has_index: true,
        })
    }

    async fn read(&mut self, day: Range, mut cursor: Cursor, feed: &Feed) -> Result<(), Error> {
        if cursor.names.is_empty() {
            cursor.names = match self.names(&self.old, day).await {
                Err(failure) if failure.wants_less() => return feed.gap(day, failure).await,
                names => names?,
            };
        }
        let queries = self.queries(&cursor.names);
        while let Some(query) = queries.get(cursor.queries_done) {
            let new_pager = || Pager::new(bounds_ns(day), PAGE_LINES_MAX, i64::MAX);
            let mut known = Known::new(self.trine.as_ref(), &query.wide, new_pager());
            loop {
                let pager = cursor.pager.get_or_insert_with(|| new_pager().starting_small());
                match pager.next(&self.old, &query.exact).await? {
                    Some(Step::Lines(page)) => self.deliver(page, &mut known, feed).await?,
                    Some(Step::Gap(range, failure)) => feed.gap(range, failure).await?,
                    None => break,
                }
                if pager.is_between_times() {
                    let within = day.share_before(pager.next_ns() / NS_PER_MS);
                    feed.reached(&cursor, streams::share(cursor.queries_done, queries.len(), within)).await?;
                }
            }
            cursor.queries_done += 1;
            cursor.pager = None;
        }
        Ok(())
    }

    async fn count(&mut self, day: Range, read: u64, trine: &Remote) -> Result<[u64; 2], Error> {
        let (old, new) = tokio::try_join!(self.count_in(&self.old, day), self.count_in(trine, day))?;
        // Loki's own retention may have deleted lines since they were read.
        Ok([old.max(read), new])
    }

    async fn doubt(&mut self, day: Range, counts: Counts, trine: &Remote) -> Result<Option<String>, Error> {
        // Other lines of the tenant would hide this loss.
        if let Some(read) = counts.read.filter(|read| *read < counts.old)
            && let Some(settled) = day.overlap(Range { end_ms: self.settled_ms, ..day })
        {
            let old = if settled == day { counts.old } else { self.count_in(&self.old, settled).await? };
            if read < old {
                return Ok(Some(format!("Loki counts {}, but has returned only {read}", counted(old, "line[s]"))));
            }
        }
        self.doubt_by_index(day, counts.old == 0, trine).await
    }
}

impl Loki {
    /// Names of the labels that divide the streams of a day into queries.
    async fn names(&self, server: &Remote, day: Range) -> Result<Vec<String>, Failure> {
        if self.query.is_some() {
            return Ok(Vec::new());
        }
        let mut names = streams::label_names(server, day).await?;
        names.retain(|name| !SHARD_LABELS.contains(&name.as_str()) && !is_own(name));
        Ok(names)
    }

    fn queries(&self, names: &[String]) -> Vec<Query> {
        if let Some(query) = &self.query {
            return vec![Query { exact: query.to_string(), wide: query.to_string() }];
        }
        let selectors = names.iter().zip(streams::selectors(names));
        selectors.map(|(name, exact)| Query { exact, wide: streams::selector(name, &[]) }).collect()
    }

    async fn count_in(&self, server: &Remote, day: Range) -> Result<u64, Failure> {
        let mut lines = 0;
        for query in self.queries(&self.names(server, day).await?) {
            lines = streams::count(server, &query.exact, day).await?.saturating_add(lines);
        }
        Ok(lines)
    }

    /// Whether a stream has Loki's own statistics, and `--match` does not ask for them.
    fn leaves_out(&self, labels: &Pairs) -> bool {
        let mut matchers = self.query.iter().flat_map(|query| &query.matchers);
        labels.keys().any(|name| is_own(name)) && !matchers.any(|matcher| is_own(&matcher.name))
    }

    /// Hands over the lines that the cluster lacks.
    async fn deliver(&self, mut page: Page, known: &mut Known<'_>, feed: &Feed) -> Result<(), Error> {
        let Some((time_ns, _)) = page.times_ns() else { return Ok(()) };
        let all = page.len();
        page.streams.retain(|stream| !self.leaves_out(&stream.labels));
        let own = (all - page.len()) as u64;
        if own > 0 {
            let count = move |intake: &mut Intake| {
                intake.leave_out_own(time_ns / NS_PER_MS, own);
                Ok(())
            };
            feed.deliver(0, count).await?;
        }
        page.streams.iter_mut().for_each(|stream| join_shards(&mut stream.labels));
        let Some(left_out) = known.sift(&mut page, feed).await? else { return Ok(()) };
        feed.deliver(page.memory_bytes(), move |intake| {
            intake.leave_out(left_out);
            for (labels, entry) in page.entries() {
                intake.line(entry.time_ns, labels, &entry.line, &entry.more.metadata);
                intake.send_if_full()?;
            }
            Ok(())
        })
        .await
    }
}

fn is_own(name: &str) -> bool {
    OWN_LABELS.contains(&name)
}

fn join_shards(labels: &mut Pairs) {
    labels.retain(|name, _| !SHARD_LABELS.contains(&name.as_str()));
}

/// A query that selects lines and changes none. Matchers that only exclude Loki's own streams are dropped.
fn filter(text: &str) -> Result<LogExpr, Error> {
    let is_filter = |stage: &Stage| matches!(stage, Stage::LineFilter(_) | Stage::LabelFilter(_));
    match parse(text) {
        Ok(Expr::Log(mut log)) if log.stages.iter().all(is_filter) => {
            log.matchers.retain(|matcher| !(is_own(&matcher.name) && matcher.matches_empty()));
            Ok(log)
        }
        Ok(_) => Err(Error::Usage(format!(
            "--match {text}: expected a selector and filters, such as {{app=\"shop\"}} != \"debug\""
        ))),
        Err(error) => Err(Error::Usage(format!("--match {text}: {error}"))),
    }
}
