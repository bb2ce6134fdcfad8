//! Series in memory in front of the shards: results that a group has produced and not stored yet, or the input of a test.
mod hidden;

use std::collections::BTreeMap;
use std::collections::btree_map::Range;
use std::sync::{Arc, PoisonError, RwLock};

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use trine_store::index::{MatchOp, Matcher};
use trine_store::model::{Labels, STALE_NAN_BITS};

use super::Sample;
use crate::across::{self, InnerLimits};
use crate::error::Result;
use crate::fragment::filter::{Filter, is_filter};
use crate::fragment::{Fragment, FragmentLimits, Language};
use crate::logql::SeriesLimit;
use crate::memory::{Account, labels_bytes};
use crate::promql::functions::native::Samples;
use crate::promql::histogram::Histogram;
use crate::promql::local::run_over;
use crate::promql::source::{SeriesSource, Visit, Wants, settle_histograms};
use crate::promql::{FamilyMetadata, MatrixSeries, SAMPLES_MAX};
use crate::scatter::{Item, QueryContext, Resolving, Scatter};

pub use hidden::Hidden;

const METRIC_NAME: &str = "__name__";
/// Bytes of frames that an answer from memory may have.
const REPLY_BYTES_MAX: u64 = 1 << 30;
/// Memory of a sample in its tree.
pub(super) const SAMPLE_BYTES: u64 = 32;

/// The limits of a client's request for its rules, and for the inner queries of their filters across signals.
pub trait FilterGuard: Send + Sync + 'static {
    /// The tenant's own limits on the samples of a PromQL query and on the series of a LogQL result; 0 for none.
    fn samples_and_series_max(&self, tenant: &str) -> (u64, u64);

    /// Refuses a PromQL query that has read more series than the tenant may.
    fn check_series_read(&self, tenant: &str, series: u64) -> Result<()>;

    /// Refuses queries that their own routes would refuse. Returns the limits that the engines apply to them.
    fn admit<'a>(
        &'a self,
        ctx: &'a QueryContext,
        filters: &'a [Filter],
        range_ns: (i64, i64),
    ) -> BoxFuture<'a, Result<InnerLimits>>;
}

/// Series of one tenant in memory, and the shards behind them.
pub struct Overlay {
    series: RwLock<Series>,
    behind: Option<Arc<dyn Scatter>>,
    hidden: Hidden,
    guard: Option<Arc<dyn FilterGuard>>,
}

/// By metric name and labels.
#[derive(Debug, Default)]
struct Series(BTreeMap<(String, Labels), History>);

/// Samples of one series, by time.
#[derive(Debug, Default)]
struct History {
    floats: BTreeMap<i64, f64>,
    histograms: BTreeMap<i64, Arc<Histogram>>,
    /// Time of the newest sample at the last commit.
    committed_ms: Option<i64>,
}

impl Overlay {
    /// No series yet, in front of `behind`.
    pub fn before(behind: Arc<dyn Scatter>) -> Self {
        Self::instead(behind, Hidden::default())
    }

    /// The same without some of the series behind them.
    pub fn instead(behind: Arc<dyn Scatter>, hidden: Hidden) -> Self {
        Self { series: RwLock::default(), behind: Some(behind), hidden, guard: None }
    }

    /// No series yet, and nothing behind them.
    pub fn alone() -> Self {
        Self { series: RwLock::default(), behind: None, hidden: Hidden::default(), guard: None }
    }

    pub(super) fn guarded(self, guard: Option<Arc<dyn FilterGuard>>) -> Self {
        Self { guard, ..self }
    }

    /// Most samples of a PromQL query, and most series of a LogQL result. A client gets no more than a live rule.
    pub(super) fn limits(&self, tenant: &str) -> (u64, SeriesLimit) {
        let (samples, series) = self.guard.as_ref().map_or((0, 0), |guard| guard.samples_and_series_max(tenant));
        let stricter = |own: u64, live: u64| if own == 0 { live } else { own.min(live) };
        let live = SeriesLimit::default();
        (stricter(samples, SAMPLES_MAX), SeriesLimit { max: stricter(series, live.max as u64) as usize, ..live })
    }

    /// See [`FilterGuard::check_series_read`].
    pub(super) fn check_series_read(&self, tenant: &str, series: u64) -> Result<()> {
        self.guard.as_ref().map_or(Ok(()), |guard| guard.check_series_read(tenant, series))
    }

    /// Adds samples. The first sample of a time stays, unless it is a stale marker.
    pub fn add(&self, samples: impl IntoIterator<Item = Sample>) {
        let mut series = self.series.write().unwrap_or_else(PoisonError::into_inner);
        for Sample { labels, time_ms, value, histogram } in samples {
            let history = series.history(&labels);
            match histogram {
                Some(histogram) => history.add_histogram(time_ms, histogram),
                None => history.add_float(time_ms, value),
            }
        }
    }

    /// The same for many samples of each series, by time.
    pub fn add_series(&self, found: &[MatrixSeries]) {
        let mut series = self.series.write().unwrap_or_else(PoisonError::into_inner);
        for MatrixSeries { labels, points, histograms } in found {
            let history = series.history(labels);
            let newest_ms = history.floats.last_key_value().map(|(time_ms, _)| *time_ms);
            let is_behind =
                points.first().is_some_and(|(time_ms, _)| newest_ms.is_none_or(|newest_ms| newest_ms < *time_ms));
            if is_behind && history.histograms.is_empty() {
                history.floats.append(&mut points.iter().copied().collect());
            } else {
                points.iter().for_each(|(time_ms, value)| history.add_float(*time_ms, *value));
            }
            histograms.iter().for_each(|(time_ms, histogram)| history.add_histogram(*time_ms, histogram.clone()));
        }
    }

    /// Drops older samples.
    pub fn forget_before(&self, time_ms: i64) {
        let mut series = self.series.write().unwrap_or_else(PoisonError::into_inner);
        series.0.retain(|_, history| {
            history.floats = history.floats.split_off(&time_ms);
            history.histograms = history.histograms.split_off(&time_ms);
            !history.floats.is_empty() || !history.histograms.is_empty()
        });
    }

    /// Protects all samples from [`Self::roll_back`]. Returns their estimated memory.
    pub(super) fn commit(&self) -> u64 {
        let mut series = self.series.write().unwrap_or_else(PoisonError::into_inner);
        let mut bytes = 0;
        for ((_, labels), History { floats, histograms, committed_ms }) in &mut series.0 {
            *committed_ms = floats.keys().next_back().max(histograms.keys().next_back()).copied();
            bytes += labels_bytes(labels) + SAMPLE_BYTES * (floats.len() + histograms.len()) as u64;
            bytes += histograms.values().map(|histogram| histogram.bytes()).sum::<u64>();
        }
        bytes
    }

    /// Drops the samples that were appended since the last commit.
    pub(super) fn roll_back(&self) {
        let mut series = self.series.write().unwrap_or_else(PoisonError::into_inner);
        series.0.retain(|_, history| {
            let Some(committed_ms) = history.committed_ms else { return false };
            history.floats.retain(|time_ms, _| *time_ms <= committed_ms);
            history.histograms.retain(|time_ms, _| *time_ms <= committed_ms);
            true
        });
    }

    pub fn is_empty(&self) -> bool {
        self.series.read().unwrap_or_else(PoisonError::into_inner).0.is_empty()
    }

    /// Answers a fragment from memory.
    fn frames(&self, fragment: &Fragment, ctx: &QueryContext) -> Vec<Result<Item>> {
        let series = self.series.read().unwrap_or_else(PoisonError::into_inner);
        let limits = FragmentLimits::new(REPLY_BYTES_MAX, ctx.deadline, ctx.memory.clone());
        let sources: [(u32, &dyn SeriesSource); 1] = [(u32::MAX, &*series)];
        let mut frames = Vec::new();
        let done = limits.for_fragment(fragment).and_then(|limits| {
            run_over(&fragment.payload, &sources, &limits, &mut |frame| {
                frames.push(Ok(Item::Frame(frame)));
                Ok(())
            })
        });
        frames.extend(done.err().map(Err));
        frames
    }
}

impl Scatter for Overlay {
    /// The shards come first, because the stored one of two samples at one time stays.
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        let frames = match fragment.language {
            Language::PromQl => self.frames(&fragment, ctx),
            Language::LogQl | Language::TraceQl => Vec::new(),
        };
        let frames = stream::iter(frames);
        let asked = self.behind.as_ref().zip(self.hidden.cut(fragment));
        match asked {
            Some((behind, fragment)) => behind.scatter(ctx, fragment).chain(frames).boxed(),
            None => frames.boxed(),
        }
    }

    fn has_filters(&self) -> bool {
        self.behind.as_ref().is_none_or(|behind| behind.has_filters())
    }

    fn check_filters(&self, first: &Filter) -> Result<()> {
        self.behind.as_ref().map_or(Ok(()), |behind| behind.check_filters(first))
    }

    fn resolve(self: Arc<Self>, ctx: &QueryContext, filters: Vec<Filter>, range_ns: (i64, i64)) -> Resolving<'_> {
        Box::pin(async move {
            if let Some(filter) =
                filters.iter().find(|filter| self.behind.is_none() && filter.language != Language::PromQl)
            {
                return Err(filter.language.misuse("needs stored data; try the rule with `trine rules backtest`"));
            }
            let filters = across::distinct(filters)?;
            let mut limits = InnerLimits::default();
            if let Some(guard) = &self.guard {
                // The lookback stays that of live rules, so that a backtest has their results.
                limits = InnerLimits { lookback_ms: limits.lookback_ms, ..guard.admit(ctx, &filters, range_ns).await? };
            }
            across::resolve(self, ctx, filters, range_ns, limits).await
        })
    }

    fn splits_series(&self, matchers: &[Matcher]) -> bool {
        let series = self.series.read().unwrap_or_else(PoisonError::into_inner);
        let splits = |behind: &Arc<dyn Scatter>| {
            // While a query is planned, its filters have no values yet, so any series may pass.
            let plain = Vec::from_iter(matchers.iter().filter(|matcher| !is_filter(matcher)).cloned());
            behind.splits_series(matchers) || self.hidden.has(matchers) || series.matching(&plain).next().is_some()
        };
        self.behind.as_ref().is_some_and(splits)
    }
}

impl Series {
    fn history(&mut self, labels: &Labels) -> &mut History {
        let name = labels.get(METRIC_NAME).unwrap_or_default().to_owned();
        self.0.entry((name, labels.clone())).or_default()
    }

    fn matching<'a>(&'a self, matchers: &'a [Matcher]) -> impl Iterator<Item = (&'a Labels, &'a History)> {
        let of_name = |m: &&Matcher| m.name == METRIC_NAME && m.op == MatchOp::Eq;
        let candidates: Range<'_, (String, Labels), History> = match matchers.iter().find(of_name) {
            Some(m) => self.0.range((m.value.clone(), Labels::empty())..(format!("{}\0", m.value), Labels::empty())),
            None => self.0.range(..),
        };
        candidates.filter_map(move |((_, labels), history)| {
            let matches = matchers.iter().all(|m| m.matches(labels.get(&m.name).unwrap_or_default()));
            matches.then_some((labels, history))
        })
    }
}

impl History {
    fn add_float(&mut self, time_ms: i64, value: f64) {
        if self.is_free(time_ms) {
            self.floats.insert(time_ms, value);
        }
    }

    fn add_histogram(&mut self, time_ms: i64, histogram: Arc<Histogram>) {
        if self.is_free(time_ms) {
            self.floats.remove(&time_ms);
            self.histograms.insert(time_ms, histogram);
        }
    }

    /// Whether a sample may be added. A series may end in one rule and go on in another.
    fn is_free(&self, time_ms: i64) -> bool {
        let is_stale = |value: &f64| value.to_bits() == STALE_NAN_BITS;
        self.floats.get(&time_ms).is_none_or(is_stale) && !self.histograms.contains_key(&time_ms)
    }

    fn is_in(&self, (min_ms, max_ms): (i64, i64)) -> bool {
        min_ms <= max_ms
            && (self.floats.range(min_ms..=max_ms).next().is_some()
                || self.histograms.range(min_ms..=max_ms).next().is_some())
    }

    fn samples(&self, (min_ms, max_ms): (i64, i64), wants: Wants) -> Samples {
        let mut out = Samples::default();
        (out.times_ms, out.values) = self.floats.range(min_ms..=max_ms).unzip();
        if self.histograms.is_empty() {
            return out;
        }
        let (times, mut histograms): (Vec<i64>, Vec<Histogram>) =
            self.histograms.range(min_ms..=max_ms).map(|(t, h)| (*t, Histogram::clone(h))).unzip();
        let floats = self.floats.range(..min_ms).map(|(t, _)| (*t, None));
        let mut before: Vec<(i64, Option<&Histogram>)> =
            floats.chain(self.histograms.range(..min_ms).map(|(t, h)| (*t, Some(&**h)))).collect();
        before.sort_by_key(|(t, _)| *t);
        settle_histograms(before.into_iter(), min_ms, &out.times_ms, &times, &mut histograms, wants.stats_only);
        (out.histogram_times_ms, out.histograms) = (times, histograms.into_iter().map(Arc::new).collect());
        if wants.starts {
            out.histogram_starts_ms = vec![0; out.histogram_times_ms.len()];
        }
        out
    }
}

impl SeriesSource for Series {
    fn for_each(
        &self,
        matchers: &[Matcher],
        range: (i64, i64),
        wants: Wants,
        _memory: &Account,
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        let mut found = self.matching(matchers).filter(|(_, history)| history.is_in(range));
        found.try_for_each(|(labels, history)| visit(labels, &mut history.samples(range, wants)))
    }

    fn series_labels(&self, matchers: &[Matcher], range: (i64, i64), _memory: &Account) -> Result<Vec<Labels>> {
        let found = self.matching(matchers).filter(|(_, history)| history.is_in(range));
        Ok(found.map(|(labels, _)| labels.clone()).collect())
    }

    fn metadata(&self, _family: Option<&str>) -> Result<Vec<FamilyMetadata>> {
        Ok(Vec::new())
    }
}
