//! Finds the rows of a signal, and weighs them by samples, line bytes or spans, with ordinary queries.
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use trine_protocol::text::terminal::printable_lines;
use trine_query::logql::{self, Direction, LogInstant, LogValue, SeriesLimit};
use trine_query::memory::Charge;
use trine_query::promql::{self, InstantQuery};
use trine_query::scatter::{Completeness, QueryContext, Scatter};
use trine_query::traceql::{self, MetricsRequest};
use trine_query::usage::{LEVEL, METRIC, SERVICE};
use trine_query::{Error, Result};
use trine_store::go_string;
use trine_store::model::{Labels, Signal, Value};

use super::sizes::{Sizes, Window};
use super::{briefly, to_ns};

/// Time after which no further window is begun, and no further metric is counted.
const PATIENCE: Duration = Duration::from_secs(3);
/// Metrics whose samples are counted. Those with fewer series get the mean of these.
const COUNTED_MAX: usize = 512;
const COUNTED_AT_A_TIME: usize = 4;
/// Labels that name the rows of logs.
const NAMING_MAX: usize = 8;
/// Memory of a row besides its texts, with its place in an index.
const ROW_BYTES: usize = 512;

/// The data of one row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Metric(String),
    Lines { selector: String, level: String },
    Spans { service: Option<String>, name: String },
}

impl Subject {
    pub(super) fn query(&self) -> String {
        match self {
            Self::Metric(name) => format!("{{{METRIC}={}}}", quote(name)),
            Self::Lines { selector, level } => format!("{selector} | {LEVEL}={}", quote(level)),
            Self::Spans { service: None, name } => format!("{{ name = {} }}", quote(name)),
            Self::Spans { service: Some(service), name } => {
                format!("{{ resource.service.name = {} && name = {} }}", quote(service), quote(name))
            }
        }
    }

    pub(super) fn words(&self) -> String {
        match self {
            Self::Metric(name) | Self::Spans { service: None, name } => name.clone(),
            Self::Lines { selector, level } if level.is_empty() => format!("{selector} without a level"),
            Self::Lines { selector, level } => format!("{selector} level {level}"),
            Self::Spans { service: Some(service), name } => format!("{service}, {name}"),
        }
    }
}

/// A string of all three languages, without characters that a terminal obeys.
fn quote(text: &str) -> String {
    printable_lines(&go_string::quote(text))
}

/// Labels that name rows of logs: the service, and others for streams without one. The first that a stream has counts.
#[derive(Debug, Default)]
pub(super) struct Naming(Vec<String>);

impl Naming {
    fn of(streams: &[Labels]) -> Self {
        let mut names = vec![SERVICE.to_owned()];
        while names.len() < NAMING_MAX {
            let mut counts: HashMap<&str, usize> = HashMap::new();
            for stream in streams.iter().filter(|stream| names.iter().all(|name| stream.get(name).is_none())) {
                stream.iter().for_each(|(name, _)| *counts.entry(name).or_default() += 1);
            }
            let Some((name, _)) = counts.into_iter().min_by_key(|&(name, count)| (Reverse(count), name)) else { break };
            names.push(name.to_owned());
        }
        Self(names)
    }

    fn selector(&self, at: usize, operator: &str, value: &str) -> String {
        let absent: Vec<_> = self.0[..at].iter().map(|name| format!(", {name}=\"\"")).collect();
        format!("{{{}{operator}{}{}}}", self.0[at], quote(value), absent.concat())
    }

    /// The selector of a stream's rows.
    pub(super) fn selector_of(&self, stream: &Labels) -> Option<String> {
        self.0.iter().enumerate().find_map(|(at, name)| Some(self.selector(at, "=", stream.get(name)?)))
    }
}

/// The rows of one signal.
pub(super) struct Measured {
    pub(super) signal: Signal,
    pub(super) sizes: Sizes,
    pub(super) weights: BTreeMap<Subject, f64>,
    /// Weights within [`Sizes::day`].
    pub(super) day_weights: BTreeMap<Subject, f64>,
    pub(super) streams: Vec<Labels>,
    pub(super) naming: Naming,
    pub(super) warnings: Vec<String>,
    pub(super) completeness: Completeness,
    pub(super) held: Charge,
}

impl Measured {
    /// Turns the samples of metrics into bytes, by the bytes and samples of each metric in blocks.
    ///
    /// A constant takes a small part of the bytes of a noisy gauge. A metric that no block has yet gets the mean.
    pub(super) fn weigh_by_blocks(&mut self, in_blocks: &HashMap<String, (u64, u64)>) {
        let bytes: f64 = in_blocks.values().map(|(bytes, _)| *bytes as f64).sum();
        let samples: f64 = in_blocks.values().map(|(_, samples)| *samples as f64).sum();
        let mean = bytes.max(1.0) / samples.max(1.0);
        for (subject, weight) in self.weights.iter_mut().chain(&mut self.day_weights) {
            let Subject::Metric(name) = subject else { continue };
            let own = in_blocks.get(name).filter(|(bytes, samples)| *bytes > 0 && *samples > 0);
            *weight *= own.map_or(mean, |(bytes, samples)| *bytes as f64 / *samples as f64);
        }
    }
}

/// The way of a report's queries.
#[derive(Clone, Copy)]
pub(super) struct Asker<'a> {
    pub(super) scatter: &'a Arc<dyn Scatter>,
    pub(super) ctx: &'a QueryContext,
}

impl Asker<'_> {
    /// A signal that exceeds the limits of queries gets a warning, and leaves the others their rows.
    pub(super) async fn measure(self, signal: Signal, sizes: Sizes) -> Result<Measured> {
        let (weights, day_weights, streams, naming, warnings, completeness) = Default::default();
        let held = self.ctx.memory.open();
        let mut found = Measured { signal, sizes, weights, day_weights, streams, naming, warnings, completeness, held };
        match self.weigh(&mut found).await {
            Err(error @ (Error::ShardMissing(_) | Error::NoShard { .. } | Error::Canceled)) => return Err(error),
            Err(error) => found.warnings.push(format!("rows of {} are missing: {error}", signal.as_str())),
            Ok(()) if found.sizes.windows == [found.sizes.whole] => {}
            Ok(()) => {
                found.warnings.push(format!("rows of {} come from samples of their last day", signal.as_str()));
            }
        }
        Ok(found)
    }

    async fn weigh(self, found: &mut Measured) -> Result<()> {
        if found.signal == Signal::Logs {
            self.list_streams(found).await?;
        }
        let until = Instant::now() + PATIENCE;
        for window in found.sizes.windows.clone() {
            let weights = self.weights(found, window, until).await?;
            for (subject, weight) in weights {
                if !found.weights.contains_key(&subject) {
                    found.held.add((ROW_BYTES + 2 * subject.words().len()) as u64)?;
                }
                *found.weights.entry(subject).or_default() += weight.max(1.0);
            }
            if Instant::now() > until && !found.weights.is_empty() {
                break;
            }
        }
        if let Some(day) = found.sizes.day {
            found.day_weights = self.weights(found, day, until).await?.into_iter().collect();
        }
        Ok(())
    }

    async fn weights(self, found: &mut Measured, window: Window, until: Instant) -> Result<Vec<(Subject, f64)>> {
        match found.signal {
            Signal::Metrics => self.samples(window, until, &mut found.completeness).await,
            Signal::Logs => self.line_bytes(window, &found.naming, &mut found.completeness).await,
            Signal::Traces => self.spans(window, &mut found.completeness).await,
        }
    }

    async fn list_streams(self, found: &mut Measured) -> Result<()> {
        let (start_ns, end_ns) = (to_ns(found.sizes.whole.0), to_ns(found.sizes.whole.1));
        let listed = match logql::series(self.scatter, &briefly(self.ctx), &[], start_ns, end_ns).await {
            Ok(listed) => listed,
            Err(error) => {
                found.warnings.push(format!("readers of older streams may be missing: {error}"));
                let start_ns = found.sizes.windows.last().map_or(start_ns, |window| to_ns(window.0));
                logql::series(self.scatter, self.ctx, &[], start_ns, end_ns).await?
            }
        };
        found.held.add(listed.value.iter().map(|labels| 2 * labels.as_bytes().len() as u64).sum())?;
        found.completeness.add_all(listed.completeness);
        found.naming = Naming::of(&listed.value);
        found.streams = listed.value;
        Ok(())
    }

    async fn samples(self, window: Window, until: Instant, heard: &mut Completeness) -> Result<Vec<(Subject, f64)>> {
        let mut census =
            promql::census(self.scatter, self.ctx, &[], (window.0 + 1, window.1), &[METRIC.to_owned()]).await?;
        heard.add_all(census.completeness);
        let mut series = Vec::from_iter(census.labels.remove(METRIC).unwrap_or_default());
        series.sort_by_key(|(_, count)| Reverse(*count));
        let mut counts: Vec<Option<f64>> = Vec::new();
        for some in series.chunks(COUNTED_AT_A_TIME) {
            let asks: Vec<_> = some.iter().map(|(name, _)| self.samples_of(name, window)).collect();
            counts.extend(join_all(asks).await);
            if counts.len() >= COUNTED_MAX || Instant::now() > until {
                break;
            }
        }
        let counted: u64 = series.iter().zip(&counts).filter_map(|((_, series), count)| count.map(|_| *series)).sum();
        let mean = counts.iter().flatten().sum::<f64>().max(1.0) / counted.max(1) as f64;
        counts.resize(series.len(), None);
        let all = series.into_iter().zip(counts);
        Ok(all.map(|((name, series), count)| (Subject::Metric(name), count.unwrap_or(series as f64 * mean))).collect())
    }

    async fn samples_of(self, name: &str, (start_ms, end_ms): Window) -> Option<f64> {
        let query = format!("sum(count_over_time({{{METRIC}={}}}[{}ms]))", quote(name), end_ms - start_ms);
        let query = InstantQuery { query, time_ms: end_ms, lookback_ms: promql::LOOKBACK_MS_DEFAULT, limit: 0 };
        let answer = promql::instant(self.scatter, &briefly(self.ctx), &query).await.ok()?;
        let promql::Value::Vector(sums) = answer.value else { return None };
        sums.first().map(|sum| sum.value)
    }

    async fn line_bytes(
        self,
        window: Window,
        naming: &Naming,
        heard: &mut Completeness,
    ) -> Result<Vec<(Subject, f64)>> {
        let mut rows = Vec::new();
        for (at, label) in naming.0.iter().enumerate() {
            let (all, range_ms) = (naming.selector(at, "=~", ".+"), window.1 - window.0);
            let query = format!("sum by ({label}, {LEVEL}) (bytes_over_time({all} [{range_ms}ms]))");
            let query = LogInstant { query, time_ns: to_ns(window.1), limit: 0, direction: Direction::Backward };
            let limit = SeriesLimit { max: usize::MAX, truncates: false };
            let answer = logql::instant_within(self.scatter, self.ctx, &query, limit).await?;
            heard.add_all(answer.completeness);
            let LogValue::Vector(sums) = answer.value else { continue };
            for sum in sums {
                let selector = naming.selector(at, "=", sum.labels.get(label).unwrap_or_default());
                let level = sum.labels.get(LEVEL).unwrap_or_default().to_owned();
                rows.push((Subject::Lines { selector, level }, sum.value));
            }
        }
        Ok(rows)
    }

    async fn spans(self, (start_ms, end_ms): Window, heard: &mut Completeness) -> Result<Vec<(Subject, f64)>> {
        let request = MetricsRequest {
            query: "{} | count_over_time() by (resource.service.name, name)".to_owned(),
            start_ns: to_ns(start_ms),
            step_ns: to_ns(end_ms + 1 - start_ms),
            count: 1,
            exemplars: Some(0),
            series_max: 0,
        };
        let answer = traceql::metrics(self.scatter, self.ctx, &request).await?;
        heard.add_all(answer.completeness);
        let row = |series: &traceql::MetricsSeries| {
            let text = |wanted: &str| match series.labels.iter().find(|(name, _)| name == wanted) {
                Some((_, Value::Str(text))) => Some(text.clone()),
                _ => None,
            };
            let service = text("resource.service.name").filter(|service| service != "nil");
            let count: f64 = series.samples.iter().map(|(_, count)| count).sum();
            (count > 0.0).then(|| (Subject::Spans { service, name: text("name").unwrap_or_default() }, count))
        };
        Ok(answer.series.iter().filter_map(row).collect())
    }
}
