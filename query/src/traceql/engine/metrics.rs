//! Metrics queries: shards count, and this node merges, ranks, filters and calculates.
mod combine;
mod finish;
mod namesakes;

use std::collections::BTreeMap;
use std::sync::Arc;

use trine_store::model::Value;

use super::gather::gather;
use super::slices::{OnSlice, Slices};
use crate::error::{Error, Result};
use crate::memory::{Charge, Exceeded};
use crate::scatter::{Completeness, QueryContext, Scatter, filtered};
use crate::stop::{Stop, off_thread};
use crate::traceql::ast::{Body, MetricsExpr, MetricsFunction, Query, Static};
use crate::traceql::counting::{Grid, Sum, counted};
use crate::traceql::filters;
use crate::traceql::fragment::{Ask, Series, SeriesMessage};
use crate::traceql::model::SearchMetrics;
use crate::traceql::parser::parse;
use crate::traceql::scalar;
use crate::traceql::some_groups::SomeGroups;
use crate::traceql::validate::validate;
use crate::traceql::wire::{decode_pairs, encode_pairs};

/// Exemplars of an answer, unless the request or a hint says otherwise.
const EXEMPLARS: usize = 100;
/// Max series of [`first_series`]. Tempo has this limit for every query.
const FIRST_SERIES_MAX: u64 = 1000;
/// Buckets that the histogram of one group usually has.
const USUAL_POWERS: u64 = 16;
/// Bytes of a series on this node besides its labels, and of a bucket of time.
const SERIES_BYTES: u64 = 256;
const BUCKET_BYTES: u64 = 32;
const SAMPLE_BYTES: u64 = size_of::<(i64, f64)>() as u64;

/// A metrics query over `start_ns < t <= start_ns + count * step_ns`.
#[derive(Clone, Debug)]
pub struct MetricsRequest {
    pub query: String,
    /// Left edge of the first bucket, Unix ns.
    pub start_ns: i64,
    pub step_ns: i64,
    /// Number of buckets.
    pub count: u32,
    /// Most exemplars, up to 100. The query's own hint wins.
    pub exemplars: Option<usize>,
    /// Most series of the answer; 0 for all.
    pub series_max: usize,
}

/// One series by its labels, in the query's order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MetricsSeries {
    pub labels: Vec<(String, Value)>,
    /// (Unix ms, value), ascending.
    pub samples: Vec<(i64, f64)>,
    pub exemplars: Vec<Exemplar>,
}

/// A span behind a sample.
#[derive(Clone, Debug, PartialEq)]
pub struct Exemplar {
    pub trace_id: [u8; 16],
    pub time_ms: i64,
    pub value: f64,
}

#[derive(Clone, Debug, Default)]
pub struct MetricsAnswer {
    /// By number of labels, then names and values.
    pub series: Vec<MetricsSeries>,
    /// Whether there are more series than the request allows.
    pub truncated: bool,
    pub metrics: SearchMetrics,
    pub completeness: Completeness,
    /// Memory of `series`; kept until the answer has been rendered.
    pub held: Option<Arc<Charge>>,
}

/// Partial counts of one series: by power of two of the value for histograms, then by bucket of time.
#[derive(Debug, Default)]
struct Partial {
    powers: BTreeMap<i32, BTreeMap<u32, (f64, f64)>>,
    exemplars: Vec<Exemplar>,
}

/// Series of one first-stage function, by encoded labels.
type Partials = BTreeMap<Vec<u8>, Partial>;

/// Evaluates a metrics query. Errors of the query come before any shard is asked: [`Error::Parse`] in Tempo's words.
pub async fn metrics(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    request: &MetricsRequest,
) -> Result<MetricsAnswer> {
    let mut run = Run::new(ctx, request)?;
    let scatter = &run.scatter(scatter).await?;
    run.count(scatter, run.grid, 0).await?;
    run.finish().await
}

/// Answers a query that has failed with `error` by some exact series and a warning, if their number may be the cause.
/// Returns `error` for a strict query, and for one with a second stage, which needs all series.
pub async fn first_series(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    request: &MetricsRequest,
    error: Error,
) -> Result<MetricsAnswer> {
    if ctx.strict || !matches!(error, Error::Memory(Exceeded::Query { .. })) {
        return Err(error);
    }
    let mut run = Run::new(ctx, request)?;
    let series_per_group = match &*run.expr {
        MetricsExpr::Aggregate { function, by, .. } if !by.is_empty() => match function {
            MetricsFunction::HistogramOverTime(_) | MetricsFunction::QuantileOverTime(..) => USUAL_POWERS,
            _ => 1,
        },
        _ => return Err(error),
    };
    // The rest of the memory is for the counts of threads and the text of the answer.
    let group_bytes = series_per_group * (SERIES_BYTES + u64::from(request.count) * SAMPLE_BYTES);
    let fitting = ctx.memory.bytes_max() / 16 / group_bytes;
    run.series_max = fitting.clamp(1, FIRST_SERIES_MAX) as u32;
    let scatter = &run.scatter(scatter).await?;
    run.count(scatter, run.grid, 0).await?;
    run.completeness.note(format!(
        "the series exceed the memory of a query, so the answer has at most {} arbitrary groups, each with all its spans; group by a field with fewer values",
        run.series_max
    ));
    run.finish().await
}

/// Gives the answer of [`metrics`], and reports the samples of newer times while older ones are still counted. A query whose
/// samples depend on the whole range reports only its progress.
pub async fn metrics_in_slices(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    request: &MetricsRequest,
    report: &mut OnSlice<'_, MetricsAnswer>,
) -> Result<MetricsAnswer> {
    let mut run = Run::new(ctx, request)?;
    let scatter = &run.scatter(scatter).await?;
    let whole = run.grid;
    let has_steps = whole.count > 1;
    let shows_slices = has_steps && request.series_max == 0 && is_final_by_step(&run.expr);
    let mut slices =
        Slices::new(whole.end_ns().saturating_sub(whole.start_ns), if has_steps { whole.step_ns } else { 1 });
    while let Some(slice) = slices.next(&run.completeness) {
        let width_ns = slice.end - slice.start;
        let step_ns = whole.step_ns.min(width_ns);
        let grid = Grid { start_ns: whole.start_ns + slice.start, step_ns, count: (width_ns / step_ns) as u32 };
        let first = (slice.start / whole.step_ns) as u32;
        run.count(scatter, grid, first).await?;
        if slice.start > 0 {
            let _copy = ctx.memory.charge(if shows_slices { run.held.bytes() } else { 0 })?;
            let shown = run.partials.iter().filter(|_| shows_slices).map(|all| buckets_of(all, first, grid.count));
            let mut part = run.answer(grid, shown.collect()).await?;
            part.series.retain(|series| shows_slices && !series.samples.is_empty());
            report(slices.done(), &part)?;
        }
    }
    run.finish().await
}

/// A query with the counts that the shards have sent.
struct Run<'a> {
    ctx: &'a QueryContext,
    request: &'a MetricsRequest,
    expr: Arc<MetricsExpr>,
    grid: Grid,
    exemplars: usize,
    is_precise: bool,
    /// Max groups, or 0 for all. Only a query with one function and one slice has a max.
    series_max: u32,
    /// Counts of each first-stage function.
    partials: Vec<Partials>,
    /// Memory of `partials`.
    held: Charge,
    metrics: SearchMetrics,
    completeness: Completeness,
}

impl<'a> Run<'a> {
    fn new(ctx: &'a QueryContext, request: &'a MetricsRequest) -> Result<Self> {
        let query = parse(&request.query)?;
        validate(&query)?;
        let exemplars = exemplars_max(&query, request);
        let is_precise = query.hint("precise") == Some(&Static::Bool(true));
        let Body::Metrics(expr) = query.body else {
            let message = "invalid TraceQL query: expected a metrics query, such as {} | rate()".to_owned();
            return Err(Error::Parse { message });
        };
        Ok(Self {
            ctx,
            request,
            partials: counted(&expr).iter().map(|_| Partials::new()).collect(),
            expr: expr.into(),
            grid: Grid { start_ns: request.start_ns, step_ns: request.step_ns.max(1), count: request.count },
            exemplars,
            is_precise,
            series_max: 0,
            held: ctx.memory.open(),
            metrics: SearchMetrics::default(),
            completeness: Completeness::default(),
        })
    }

    async fn scatter(&self, scatter: &Arc<dyn Scatter>) -> Result<Arc<dyn Scatter>> {
        let range_ns = (self.grid.start_ns.saturating_add(1), self.grid.end_ns());
        filtered(scatter, self.ctx, filters::of_text(&self.request.query), range_ns).await
    }

    /// Adds the counts over `grid` to the query's buckets from `first` on.
    async fn count(&mut self, scatter: &Arc<dyn Scatter>, grid: Grid, first: u32) -> Result<()> {
        let sums: Vec<Sum> = counted(&self.expr).iter().map(|counted| Sum::of(counted.function)).collect();
        let ask = Series {
            query: self.request.query.clone(),
            start_ns: grid.start_ns,
            step_ns: grid.step_ns,
            count: grid.count,
            // Each slice gets its share, so that the exemplars spread over the range.
            exemplars: (self.exemplars as u32).saturating_mul(grid.count).div_ceil(self.grid.count.max(1)),
            no_cache: self.ctx.no_cache,
            is_precise: self.is_precise,
            series_max: self.series_max,
        };
        let mut groups = SomeGroups::new(self.series_max);
        let gathered = gather(scatter, self.ctx, Ask::Series(ask), &mut |frame| {
            for mut message in frame.series {
                let function = message.function as usize;
                let (Some(partials), Some(sum)) = (self.partials.get_mut(function), sums.get(function)) else {
                    return Err(Error::Corrupt { what: "TraceQL message", reason: "unknown function".to_owned() });
                };
                // Series that show the same labels are one series, whichever release has counted them.
                let labels = scalar::labels(decode_pairs(&message.labels)?);
                message.labels = encode_pairs(&labels);
                if let Some(groups) = &mut groups
                    && !partials.contains_key(&message.labels)
                {
                    let Some(evicted) = groups.admit(&message.labels, &labels) else { continue };
                    self.held.sub(evicted.iter().map(|labels| evict(partials, labels)).sum());
                }
                self.held.add(merge(partials, *sum, first, message))?;
            }
            Ok(())
        })
        .await?;
        self.metrics.add(gathered.metrics);
        self.completeness.add_all(gathered.completeness);
        Ok(())
    }

    async fn finish(mut self) -> Result<MetricsAnswer> {
        let partials = std::mem::take(&mut self.partials);
        self.answer(self.grid, partials).await
    }

    /// Makes the series of the counts over `grid`.
    async fn answer(&self, grid: Grid, partials: Vec<Partials>) -> Result<MetricsAnswer> {
        let each = counted(&self.expr).into_iter().zip(&partials);
        let bytes = each.map(|(counted, all)| series_bytes(counted.function, all, grid)).fold(0, u64::saturating_add);
        let held = self.ctx.memory.charge(bytes)?;
        let expr = Arc::clone(&self.expr);
        let (series_max, exemplars) = (self.request.series_max, self.exemplars);
        let stop = Stop::at(self.ctx.deadline);
        let (series, truncated) = off_thread(self.ctx, move || {
            let mut series = evaluate(&expr, grid, &stop, &mut namesakes::unite(&expr, partials, &stop)?.into_iter())?;
            stop.check()?;
            series.sort_by(combine::by_labels);
            let truncated = series_max > 0 && series.len() > series_max;
            if truncated {
                series.truncate(series_max);
            }
            finish::thin_out(&mut series, exemplars);
            Ok((series, truncated))
        })
        .await?;
        // Small frames make large series, which the caller renders next.
        crate::aside::weigh(self.ctx, bytes).await?;
        let completeness = self.completeness.clone();
        Ok(MetricsAnswer { series, truncated, metrics: self.metrics, completeness, held: Some(Arc::new(held)) })
    }
}

/// Memory of the series of a function. Each has a sample for every step, also where it counted nothing.
fn series_bytes(function: &MetricsFunction, partials: &Partials, grid: Grid) -> u64 {
    let bytes = |(labels, partial): (&Vec<u8>, &Partial)| {
        let count =
            if let MetricsFunction::QuantileOverTime(_, all) = function { all.len() } else { partial.powers.len() };
        let own = (labels.len() + size_of_val(&partial.exemplars[..])) as u64;
        count as u64 * (SERIES_BYTES + own + u64::from(grid.count) * SAMPLE_BYTES)
    };
    partials.iter().map(bytes).fold(0, u64::saturating_add)
}

/// Whether a sample stays in the answer whatever other steps hold. A series of another step takes part in a rank with its zeros.
fn is_final_by_step(expr: &MetricsExpr) -> bool {
    match expr {
        MetricsExpr::Aggregate { function, .. } => !matches!(function, MetricsFunction::Compare(..)),
        MetricsExpr::Rank { .. } => false,
        MetricsExpr::Filter { input, .. } => is_final_by_step(input),
        MetricsExpr::Math { left, right, .. } => is_final_by_step(left) && is_final_by_step(right),
        MetricsExpr::Number(_) => true,
    }
}

/// Copies `count` buckets from `first` on and numbers them from 0. Exemplars stay for the complete answer.
fn buckets_of(partials: &Partials, first: u32, count: u32) -> Partials {
    let cut = |partial: &Partial| {
        let powers = partial.powers.iter().map(|(power, cells)| {
            (*power, cells.range(first..first + count).map(|(bucket, cell)| (bucket - first, *cell)).collect())
        });
        Partial { powers: powers.collect(), exemplars: Vec::new() }
    };
    partials.iter().map(|(labels, partial)| (labels.clone(), cut(partial))).collect()
}

fn exemplars_max(query: &Query, request: &MetricsRequest) -> usize {
    let wanted = match query.hint("exemplars") {
        Some(Static::Bool(false)) => 0,
        Some(Static::Int(n)) => usize::try_from(*n).unwrap_or(0),
        _ => request.exemplars.filter(|n| *n > 0).unwrap_or(EXEMPLARS),
    };
    wanted.min(EXEMPLARS)
}

/// Adds a message whose bucket 0 is the bucket `first`. Returns the bytes by which `partials` has grown.
fn merge(partials: &mut Partials, sum: Sum, first: u32, message: SeriesMessage) -> u64 {
    let SeriesMessage { labels, power, buckets, counts, values, exemplars, .. } = message;
    let own_bytes = SERIES_BYTES + labels.len() as u64;
    let partial = partials.entry(labels).or_default();
    let cells = partial.powers.entry(power).or_default();
    let cells_before = cells.len();
    for (at, (bucket, count)) in buckets.into_iter().zip(counts).enumerate() {
        let value = values.get(at).copied().unwrap_or(0.0);
        add_cell(cells, sum, first.saturating_add(bucket), (count, value));
    }
    let added = (cells.len() - cells_before + exemplars.len()) as u64;
    partial.exemplars.extend(exemplars.into_iter().filter_map(|exemplar| {
        let trace_id = exemplar.trace_id.try_into().ok()?;
        Some(Exemplar { trace_id, time_ms: exemplar.time_ns / 1_000_000, value: exemplar.value })
    }));
    added * BUCKET_BYTES + if cells_before == 0 { own_bytes } else { 0 }
}

/// Removes a series, and returns the bytes that [`merge`] has reported for it.
fn evict(partials: &mut Partials, labels: &[u8]) -> u64 {
    let Partial { powers, exemplars } = partials.remove(labels).unwrap_or_default();
    let cells: usize = powers.values().map(BTreeMap::len).sum();
    (cells + exemplars.len()) as u64 * BUCKET_BYTES + powers.len() as u64 * (SERIES_BYTES + labels.len() as u64)
}

fn add_cell(cells: &mut BTreeMap<u32, (f64, f64)>, sum: Sum, bucket: u32, (count, value): (f64, f64)) {
    let add = |cell: &mut (f64, f64)| *cell = (cell.0 + count, sum.add(cell.1, value));
    cells.entry(bucket).and_modify(add).or_insert((count, value));
}

/// Series of an expression. Takes the partial counts of its first-stage functions from left to right.
fn evaluate(
    expr: &MetricsExpr,
    grid: Grid,
    stop: &Stop,
    partials: &mut impl Iterator<Item = Partials>,
) -> Result<Vec<MetricsSeries>> {
    stop.check()?;
    Ok(match expr {
        MetricsExpr::Aggregate { function, by, .. } => {
            let partials = partials.next().unwrap_or_default();
            let decoded = partials.into_iter().map(|(labels, partial)| Ok((decode_pairs(&labels)?, partial)));
            finish::series(function, by, grid, decoded.collect::<Result<_>>()?, stop)?
        }
        MetricsExpr::Rank { input, bottom, n } => {
            combine::rank(evaluate(input, grid, stop, partials)?, *bottom, usize::try_from(*n).unwrap_or(0))
        }
        MetricsExpr::Filter { input, op, value } => combine::filter(evaluate(input, grid, stop, partials)?, *op, value),
        MetricsExpr::Math { op, left, right } => match (&**left, &**right) {
            (MetricsExpr::Number(number), right) => {
                combine::with_number(evaluate(right, grid, stop, partials)?, *op, number, true)
            }
            (left, MetricsExpr::Number(number)) => {
                combine::with_number(evaluate(left, grid, stop, partials)?, *op, number, false)
            }
            (left, right) => {
                let left = evaluate(left, grid, stop, partials)?;
                combine::together(left, evaluate(right, grid, stop, partials)?, *op)
            }
        },
        MetricsExpr::Number(_) => Vec::new(),
    })
}
