//! The old system's own count of its samples, by `count_over_time`. It does not share the faults of reading them.
use std::collections::BTreeMap;

use trine_store::index::{MatchOp, Matcher};

use super::api::{Api, Dialect, NAME, Resolution};
use super::walk::{Step, Walk, windows};
use crate::client::Failure;
use crate::error::Error;
use crate::import::chunk::Count;
use crate::transfer::Range;
use crate::transfer::remote_read::selector;

/// Metrics in one query. Their text stays below the 16 KiB that VictoriaMetrics takes.
const METRICS_MAX: usize = 32;

/// A query that adds up over metrics.
pub(super) struct Total<'a> {
    /// `sum` counts samples, and `count` counts series.
    pub(super) aggregation: &'static str,
    /// Plain names of the labels that get a total for each of their values.
    pub(super) by: &'a [String],
    pub(super) resolution: Resolution,
    pub(super) end_ms: i64,
    pub(super) length_ms: i64,
}

/// The metrics of a window, handed out in batches that shrink after a refusal.
pub(super) struct Batches {
    /// The matchers of each metric. The next batch is at the end.
    left: Vec<Vec<Matcher>>,
    take: usize,
    /// The matchers for which the server has refused even the smallest request.
    pub(super) refused: Vec<Vec<Matcher>>,
}

impl Total<'_> {
    /// Returns the total for each set of labels.
    pub(super) async fn ask(&self, api: &Api, metrics: &[Vec<Matcher>]) -> Result<BTreeMap<String, u64>, Failure> {
        let Self { aggregation, resolution, end_ms, length_ms, .. } = *self;
        let by = self.by.join(",");
        // `count_over_time` drops the name, and Prometheus refuses a result in which two series then look alike.
        let term = |(number, matchers): (usize, &Vec<Matcher>)| {
            let total = format!("{aggregation} by ({by}) (count_over_time({}[{length_ms}ms]))", selector(matchers));
            format!(r#"label_replace({total}, "trine_term", "{number}", "", "")"#)
        };
        let terms: Vec<String> = metrics.iter().enumerate().map(term).collect();
        let hasty = api.hasty(true);
        let api = if metrics.len() > 1 { &hasty } else { api };
        api.counts(format!("sum by ({by}) ({})", terms.join(" or ")), end_ms, resolution).await
    }
}

impl Batches {
    pub(super) async fn new(api: &Api, base: &[Matcher], window: Range) -> Result<Self, Failure> {
        let (names, refused) = match api.values(NAME, base, window).await {
            Ok(names) => (names, Vec::new()),
            Err(failure) if failure.wants_less() => (Vec::new(), vec![base.to_vec()]),
            Err(failure) => return Err(failure),
        };
        let left = names.iter().map(|name| [base, &[Matcher::equal(NAME, name)]].concat()).collect();
        Ok(Self { left, take: METRICS_MAX, refused })
    }

    /// Runs `ask` for the next batch. Returns `None` at the end.
    pub(super) async fn next<T>(
        &mut self,
        ask: impl AsyncFn(&[Vec<Matcher>]) -> Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        while !self.left.is_empty() {
            let count = self.take.min(self.left.len());
            let first = self.left.len() - count;
            match ask(&self.left[first..]).await {
                Ok(answer) => {
                    self.left.truncate(first);
                    self.take = METRICS_MAX.min(count + count.div_ceil(2));
                    return Ok(Some(answer));
                }
                Err(failure) if !failure.wants_less() => return Err(failure),
                Err(_) if count > 1 => self.take = count / 2,
                Err(_) => self.refused.extend(self.left.pop()),
            }
        }
        Ok(None)
    }
}

/// Counts the samples of a range that are no stale markers. The result may be too low, and is never too high.
pub(super) async fn by_queries(api: &Api, sets: &[Vec<Matcher>], range: Range) -> Result<u64, Error> {
    let mut samples = 0;
    for base in sets {
        for window in windows(range) {
            samples += of_window(api, base, window).await?;
        }
    }
    Ok(samples)
}

async fn of_window(api: &Api, base: &[Matcher], window: Range) -> Result<u64, Error> {
    let is_victoria = api.dialect == Dialect::VictoriaMetrics;
    // A range of Prometheus 2 includes its start, so one more ms would count samples twice. Later versions miss that ms.
    let length_ms = window.end_ms - window.start_ms + i64::from(is_victoria);
    if length_ms == 0 {
        return Ok(0);
    }
    let total = Total { aggregation: "sum", by: &[], resolution: Resolution::Raw, end_ms: window.end_ms, length_ms };
    // Reading follows a refusal, and waits for a busy server.
    let hasty = &api.hasty(true);
    // VictoriaMetrics adds up all metrics at once, so its count does not even depend on its list of names.
    if is_victoria {
        let mut named = Matcher::equal(NAME, "");
        named.op = MatchOp::NotEq;
        match total.ask(hasty, &[[base, &[named]].concat()]).await {
            Ok(counts) => return Ok(counts.values().sum()),
            Err(failure) if failure.wants_less() => {}
            Err(failure) => return Err(failure.into()),
        }
    }
    let mut batches = Batches::new(hasty, base, window).await?;
    let mut samples = 0;
    while let Some(counts) = batches.next(async |metrics: &[Vec<Matcher>]| total.ask(hasty, metrics).await).await? {
        samples += counts.values().sum::<u64>();
    }
    // Only the walk can divide a metric that is over the limits of a query.
    let Count { all, stale } = by_reading(api, &batches.refused, window).await?;
    Ok(samples + all - stale)
}

/// Reads the samples of a range, and counts them.
pub(super) async fn by_reading(api: &Api, sets: &[Vec<Matcher>], range: Range) -> Result<Count, Error> {
    let mut count = Count::default();
    for matchers in sets {
        let mut walk = Walk::new(range);
        while let Some(step) = walk.next(api, matchers).await? {
            match step {
                Step::Piece(piece) => {
                    piece.count(&mut count).ok_or_else(|| api.remote.incomplete("a chunk cannot be read"))?;
                }
                Step::Gap(_, reason) => return Err(Error::Import(reason)),
            }
        }
    }
    Ok(count)
}
