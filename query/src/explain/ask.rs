//! Runs the queries of the probes, and collects their results.
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use futures::future::BoxFuture;
use trine_store::index::Matcher;

use super::Request;
use super::counts::Share;
use super::graph::Graph;
use super::rank::Candidate;
use super::report::{Figure, Label, Plot, Probe, Signal, Unfinished};
use super::rows::{self, Rows};
use super::steps::{Labels, Steps, Table, label};
use super::times::{NS_PER_MS, Range, Times, duration};
use super::verdict::Judgement;
use crate::across::InnerLimits;
use crate::error::{Error, Result};
use crate::logql::{self, Direction, LogAnswer, LogQuery, LogValue, Patterns, SeriesLimit};
use crate::memory::Charge;
use crate::promql::{self, RangeQuery, TenantCensus};
use crate::scatter::{Completeness, QueryContext, Scatter};
use crate::traceql::{self, MetricsAnswer, MetricsRequest, SearchAnswer, SearchQuery, SearchRequest};

/// Series of one query, and of all neighbours together.
pub(super) const SERIES_MAX: usize = 10_000;
pub(super) const TIMED_OUT: &str = "the time ran out; choose a shorter range or baseline";
/// Spans of one trace that a search lists.
pub(super) const SPANS_PER_TRACE_MAX: usize = 1000;
/// Bytes of a label besides its texts.
const LABEL_BYTES: usize = 80;

/// Applies the limits that a query would meet on its own route.
pub trait Guard: Sync {
    fn check<'a>(&'a self, signal: Signal, query: &'a str, range: Range) -> BoxFuture<'a, Result<()>>;
}

/// Everything that the probes have learnt.
#[derive(Default)]
pub(super) struct Notes {
    pub(super) candidates: Vec<Candidate>,
    pub(super) judgement: Judgement,
    pub(super) calls: Graph,
    /// Services whose spans are slow only because their calls wait on the way.
    pub(super) waiting: BTreeSet<String>,
    pub(super) signals: BTreeSet<Signal>,
    pub(super) unfinished: Vec<Unfinished>,
    pub(super) completeness: Completeness,
    held: Vec<Charge>,
}

pub(super) struct Asker<'a> {
    pub(super) times: Times,
    pub(super) now_ms: i64,
    scatter: &'a Arc<dyn Scatter>,
    ctx: &'a QueryContext,
    limits: InnerLimits,
    guard: &'a dyn Guard,
    notes: Mutex<Notes>,
}

pub(super) struct Shares {
    pub(super) now: Share,
    pub(super) before: Share,
    pub(super) counts: Vec<Figure>,
}

/// Series with a value for each step of one range.
pub(super) type Values = Vec<(Labels, Vec<f64>)>;

impl<'a> Asker<'a> {
    pub(super) fn new(scatter: &'a Arc<dyn Scatter>, ctx: &'a QueryContext, request: &Request<'a>) -> Self {
        Self {
            times: request.times,
            now_ms: request.now_ms,
            scatter,
            ctx,
            limits: request.limits,
            guard: request.guard,
            notes: Mutex::default(),
        }
    }

    pub(super) fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn report(&self, candidates: impl IntoIterator<Item = Candidate>) {
        self.notes().candidates.extend(candidates);
    }

    pub(super) fn leave_unfinished(&self, probe: Probe, reason: &str) {
        let unfinished = &mut self.notes().unfinished;
        if !unfinished.iter().any(|known| known.probe == probe) {
            unfinished.push(Unfinished { probe, reason: reason.to_owned() });
        }
    }

    /// Says that a probe has nothing to compare with.
    pub(super) fn lack_baseline(&self, probe: Probe, reason: &str) {
        self.leave_unfinished(probe, reason);
        self.notes().judgement.gap.get_or_insert_with(|| reason.to_owned());
    }

    /// Runs work of some probes. Only errors that concern the whole request pass.
    pub(super) async fn attempt<T: Default>(&self, probes: &[Probe], work: BoxFuture<'_, Result<T>>) -> Result<T> {
        let reason = match work.await {
            done @ (Ok(_) | Err(Error::ShardMissing(_) | Error::NoShard { .. } | Error::Canceled)) => return done,
            Err(Error::Timeout) => TIMED_OUT.to_owned(),
            Err(error) => error.to_string(),
        };
        probes.iter().for_each(|probe| self.leave_unfinished(*probe, &reason));
        Ok(T::default())
    }

    pub(super) fn charge(&self, bytes: usize) -> Result<Charge> {
        Ok(self.ctx.memory.charge(bytes as u64)?)
    }

    /// Asks all shards a small question. If it fails, the probes meet the error themselves.
    pub(super) async fn find_missing_shards(&self, deadline: Instant) {
        let (ctx, (_, end_ns)) =
            (QueryContext { deadline: deadline.min(self.ctx.deadline), ..self.ctx.clone() }, self.times.now.ns());
        if let Ok(answer) = logql::labels(self.scatter, &ctx, None, end_ns - 1, end_ns).await {
            self.heard(&answer.completeness);
        }
    }

    pub(super) fn missing_shards(&self) -> Vec<u32> {
        let notes = self.notes();
        notes.completeness.shards.iter().filter(|s| s.error.is_some() && s.replica == 0).map(|s| s.shard).collect()
    }

    /// The shards that have not been missing so far.
    fn scatter(&self) -> Arc<dyn Scatter> {
        self.scatter.without(&self.missing_shards()).unwrap_or_else(|| self.scatter.clone())
    }

    fn heard(&self, completeness: &Completeness) {
        self.notes().completeness.add_all(completeness.clone());
    }

    /// Counts traces or lines.
    pub(super) async fn count(&self, name: &str, rows: &Rows, range: Range) -> Result<Figure> {
        self.figure(name, rows.signal, rows.count("", range.ms()), range).await
    }

    /// Counts all traces and some of them, in the range and in the baseline. `verb` describes those.
    pub(super) async fn shares(&self, all: &Rows, some: &Rows, verb: &str) -> Result<Shares> {
        let mut counts = Vec::new();
        for (range, when) in [(self.times.now, ""), (self.times.before, " in the baseline")] {
            counts.push(self.count(&format!("traces{when}"), all, range).await?);
            counts.push(self.count(&format!("traces that {verb}{when}"), some, range).await?);
        }
        let [now, before] = [0, 2].map(|at| Share { part: counts[at + 1].value, whole: counts[at].value });
        Ok(Shares { now, before, counts })
    }

    /// The value of one query in the baseline and in the range. `query` gets the length of each.
    pub(super) async fn both(&self, name: &str, signal: Signal, query: impl Fn(i64) -> String) -> Result<[Figure; 2]> {
        let Times { now, before, .. } = self.times;
        let before = self.figure(&format!("{name} in the baseline"), signal, query(before.ms()), before).await?;
        Ok([before, self.figure(name, signal, query(now.ms()), now).await?])
    }

    pub(super) async fn figure(&self, name: &str, signal: Signal, query: String, range: Range) -> Result<Figure> {
        let value = self.instant(signal, &query, range).await?.first().map_or(0.0, |(_, value)| *value);
        Ok(Figure { name: name.to_owned(), value, query: rows::query(query, range) })
    }

    pub(super) async fn instant(&self, signal: Signal, query: &str, range: Range) -> Result<Vec<(Labels, f64)>> {
        let all = self.values(signal, query, range, range.ms()).await?;
        Ok(all.into_iter().map(|(labels, values)| (labels, values[0])).collect())
    }

    /// Counts traces or lines in each step.
    pub(super) async fn steps(&self, rows: &Rows) -> Result<Steps> {
        Ok(Steps::total(self.times, self.steps_by(rows, "").await?.values()))
    }

    pub(super) async fn steps_by(&self, rows: &Rows, by: &str) -> Result<Table> {
        self.table(rows.signal, &rows.count(by, self.times.step_ms)).await
    }

    pub(super) fn plot(&self, rows: &Rows, steps: &Steps) -> Plot {
        steps.plot(self.times, format!("{} per {}", rows.unit(), duration(self.times.step_ms)))
    }

    pub(super) async fn table(&self, signal: Signal, query: &str) -> Result<Table> {
        self.table_over(signal, query, self.times).await
    }

    pub(super) async fn table_over(&self, signal: Signal, query: &str, times: Times) -> Result<Table> {
        let (mut table, empty) = (Table::new(), Steps::filled(times, absent(signal)));
        for (labels, values) in self.values(signal, query, times.now, times.step_ms).await? {
            table.insert(labels, Steps { now: values, before: empty.before.clone() });
        }
        for (labels, values) in self.values(signal, query, times.before, times.step_ms).await? {
            table.entry(labels).or_insert_with(|| empty.clone()).before = values;
        }
        Ok(table)
    }

    /// Evaluates a query at the end of each step. The result stays charged until the answer is complete.
    fn values<'q>(
        &'q self,
        signal: Signal,
        query: &'q str,
        range: Range,
        step_ms: i64,
    ) -> BoxFuture<'q, Result<Values>> {
        Box::pin(async move {
            let (mut all, mut held) = (Values::new(), self.ctx.memory.open());
            let mut add = |labels: Labels, points: &[(i64, f64)]| -> Result<()> {
                let mut values = vec![absent(signal); (range.ms() / step_ms) as usize];
                let texts: usize =
                    labels.iter().map(|Label { name, value }| name.len() + value.len() + LABEL_BYTES).sum();
                held.add((texts + 2 * size_of_val(&values[..])) as u64)?;
                for (time_ms, value) in points {
                    values
                        .get_mut(((time_ms - range.start_ms - 1) / step_ms) as usize)
                        .into_iter()
                        .for_each(|at| *at = *value);
                }
                all.push((labels, values));
                if all.len() > SERIES_MAX { Err(too_many_series(SERIES_MAX as u64)) } else { Ok(()) }
            };
            let pair = |(name, value)| label(name, value);
            match signal {
                Signal::Spans => {
                    for series in &self.spans(query, range, step_ms).await?.series {
                        add(
                            series.labels.iter().map(|(name, value)| label(name, &rows::text_of(value))).collect(),
                            &series.samples,
                        )?;
                    }
                }
                Signal::Logs => {
                    let times_ns = ((range.start_ms + step_ms) * NS_PER_MS, range.end_ms * NS_PER_MS);
                    if let LogValue::Matrix(found) = &self.logs(query, range, times_ns, step_ms, 0).await?.value {
                        found
                            .iter()
                            .try_for_each(|series| add(series.labels.iter().map(pair).collect(), &series.points))?;
                    }
                }
                Signal::Metrics => {
                    if let promql::Value::Matrix(found) = &self.metrics(query, range, step_ms).await?.value {
                        found
                            .iter()
                            .try_for_each(|series| add(series.labels.iter().map(pair).collect(), &series.points))?;
                    }
                }
            }
            self.notes().held.push(held);
            Ok(all)
        })
    }

    pub(super) async fn spans(&self, query: &str, range: Range, step_ms: i64) -> Result<MetricsAnswer> {
        self.guard.check(Signal::Spans, query, range).await?;
        let request = MetricsRequest {
            query: query.to_owned(),
            start_ns: range.start_ms * NS_PER_MS,
            step_ns: step_ms * NS_PER_MS,
            count: (range.ms() / step_ms) as u32,
            exemplars: Some(1),
            series_max: 0,
        };
        traceql::metrics(&self.scatter(), self.ctx, &request).await.inspect(|answer| self.heard(&answer.completeness))
    }

    /// The newest traces of a range.
    pub(super) async fn traces(&self, query: &str, range: Range, limit: usize) -> Result<SearchAnswer> {
        self.guard.check(Signal::Spans, query, range).await?;
        let (query, (start_ns, end_ns)) = (SearchQuery::TraceQl(query.to_owned()), range.ns());
        let request = SearchRequest { query, start_ns, end_ns: end_ns - 1, limit, spans_per_set: SPANS_PER_TRACE_MAX };
        traceql::search(&self.scatter(), self.ctx, &request).await.inspect(|answer| self.heard(&answer.completeness))
    }

    /// The newest lines of a range.
    pub(super) async fn lines(&self, rows: &Rows, range: Range, limit: usize) -> Result<LogAnswer> {
        self.logs(&rows.text(), range, range.ns(), range.ms(), limit).await
    }

    async fn logs(
        &self,
        query: &str,
        range: Range,
        (start_ns, end_ns): (i64, i64),
        step_ms: i64,
        limit: usize,
    ) -> Result<LogAnswer> {
        self.guard.check(Signal::Logs, query, range).await?;
        let query = LogQuery {
            query: query.to_owned(),
            start_ns,
            end_ns,
            step_ms,
            interval_ns: 0,
            limit,
            direction: Direction::Backward,
        };
        let series = SeriesLimit { max: SERIES_MAX, truncates: false };
        logql::query_range_within(&self.scatter(), self.ctx, &query, series)
            .await
            .inspect(|answer| self.heard(&answer.completeness))
    }

    pub(super) async fn patterns(
        &self,
        selector: &str,
        range: Range,
        step_ns: i64,
        known: &[String],
    ) -> Result<Patterns> {
        self.guard.check(Signal::Logs, selector, range).await?;
        let (start_ns, end_ns) = range.ns();
        let found = logql::engine::count_patterns(
            self.scatter,
            self.ctx,
            selector,
            (start_ns, end_ns, step_ns),
            known.to_vec(),
        )
        .await;
        found.inspect(|answer| self.heard(&answer.completeness))
    }

    async fn metrics(&self, query: &str, range: Range, step_ms: i64) -> Result<promql::Answer> {
        self.guard.check(Signal::Metrics, query, range).await?;
        let InnerLimits { lookback_ms, samples_max, series_max, .. } = self.limits;
        let Range { start_ms, end_ms } = range;
        let query = RangeQuery {
            query: query.to_owned(),
            start_ms: start_ms + step_ms,
            end_ms,
            step_ms,
            lookback_ms,
            limit: 0,
        };
        let answer = promql::range_within(&self.scatter(), self.ctx, &query, samples_max).await?;
        self.heard(&answer.completeness);
        if (1..answer.stats.series).contains(&series_max) { Err(too_many_series(series_max)) } else { Ok(answer) }
    }

    /// Counts series by the values of some labels, or of all.
    pub(super) async fn census(&self, matchers: &[Matcher], range: Range, names: &[String]) -> Result<TenantCensus> {
        let times_ms = (range.start_ms - self.limits.lookback_ms, range.end_ms);
        promql::census(&self.scatter(), self.ctx, matchers, times_ms, names)
            .await
            .inspect(|census| self.heard(&census.completeness))
    }

    /// The names of the metrics that have some series in the range.
    pub(super) async fn metric_names(&self, matchers: &[Matcher]) -> Result<BTreeSet<String>> {
        let census = self.census(matchers, self.times.now, &["__name__".to_owned()]).await?;
        Ok(census.labels.into_values().flatten().map(|(name, _)| name).collect())
    }

    /// Whether the tenant has any spans, streams or series in the baseline. Without them, everything would seem new.
    pub(super) async fn has_past(&self, signal: Signal) -> Result<bool> {
        if signal == Signal::Spans {
            return Ok(!self.traces("{}", self.times.before, 1).await?.traces.is_empty());
        }
        Ok(!self.labels(signal, None, self.times.before).await?.is_empty())
    }

    /// The names of the labels of streams or series, or with `name` the values of one.
    pub(super) async fn labels(&self, signal: Signal, name: Option<&str>, range: Range) -> Result<Vec<String>> {
        let (scatter, ctx, limits) = (&self.scatter(), self.ctx, self.limits);
        let (found, completeness) = if signal == Signal::Logs {
            let (start_ns, end_ns) = (range.ns().0.max(limits.oldest_line_ns), range.ns().1.max(limits.oldest_line_ns));
            let answer = match name {
                Some(name) => logql::label_values(scatter, ctx, name, None, start_ns, end_ns).await?,
                None => logql::labels(scatter, ctx, None, start_ns, end_ns).await?,
            };
            (answer.value, answer.completeness)
        } else {
            let (start_ms, end_ms) = (range.start_ms - limits.lookback_ms, range.end_ms);
            let answer = match name {
                Some(name) => promql::label_values(scatter, ctx, name, &[], start_ms, end_ms, 0).await?,
                None => promql::label_names(scatter, ctx, &[], start_ms, end_ms, 0).await?,
            };
            (answer.value, answer.completeness)
        };
        self.heard(&completeness);
        Ok(found)
    }
}

/// The value of a step without data.
fn absent(signal: Signal) -> f64 {
    if signal == Signal::Metrics { f64::NAN } else { 0.0 }
}

fn too_many_series(max: u64) -> Error {
    Error::Limit { message: format!("a query has more than {max} series; choose a narrower subject") }
}
