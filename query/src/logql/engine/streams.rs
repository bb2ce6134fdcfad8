//! Calls about streams on the asking node.
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use trine_store::index::{MatchOp, Matcher};
use trine_store::model::Labels;
use trine_store::model::labels::is_label_name;

use super::ask::{Account, ask};
use super::metric::{Evaluated, evaluate};
use super::series::{Series, by_pairs};
use crate::error::{Error, Result};
use crate::fragment::filter::Filter;
use crate::logql::answer::{IndexStats, Metadata, Volume, VolumeBy, VolumeQuery};
use crate::logql::ast::{AggregateOp, Grouping, LogExpr, MetricExpr, RangeExpr, RangeOp};
use crate::logql::filters::scatter_of_selector;
use crate::logql::fragment::{
    Ask, Reply, StatsAsk, StreamsAsk, VolumeAsk, WANT_LABEL_SETS, WANT_NAMES, WANT_VALUES, corrupt,
};
use crate::logql::parser::parse_selector;
use crate::logql::plan::Grid;
use crate::memory::{Charge, labels_bytes, text_bytes};
use crate::scatter::{QueryContext, Scatter, filtered};

const NS_PER_MS: i64 = 1_000_000;
/// What a group weighs besides its texts and points.
const VOLUME_BYTES: u64 = 160;
/// What a stream weighs in the set of those that were counted.
const STREAM_BYTES: u64 = 16;
/// What a point weighs in a map and then in a list.
const POINT_BYTES: u64 = 48;
/// Most buckets of a volume over time.
const BUCKETS_MAX: i128 = 11_000;

fn metadata<T>(value: T, account: Account, held: Charge) -> Metadata<T> {
    Metadata { value, truncated: false, completeness: account.completeness, held: Arc::new(held) }
}

/// The selector as text that shards parse: checked, and in canonical form.
fn selector_text(matchers: &[Matcher]) -> String {
    LogExpr { matchers: matchers.to_vec(), stages: Vec::new() }.to_string()
}

async fn texts(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, request: StreamsAsk) -> Result<Metadata<Vec<String>>> {
    let mut found: BTreeSet<String> = BTreeSet::new();
    let mut held = ctx.memory.open();
    let account = ask(scatter, ctx, Ask::Streams(request), |reply| match reply {
        Reply::Texts(texts) => {
            for text in texts.texts {
                if !found.contains(&text) {
                    held.add(text_bytes(&text))?;
                    found.insert(text);
                }
            }
            Ok(())
        }
        _ => Err(corrupt("LogQL reply", "not texts")),
    })
    .await?;
    Ok(metadata(found.into_iter().collect(), account, held))
}

fn selectors(selector: Option<&str>) -> Result<Vec<String>> {
    selector.map(|s| parse_selector(s).map(|m| selector_text(&m))).into_iter().collect()
}

/// Names of the stream labels of streams with entries in `start_ns..end_ns`, sorted; of those that `selector` matches.
pub async fn labels(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    selector: Option<&str>,
    start_ns: i64,
    end_ns: i64,
) -> Result<Metadata<Vec<String>>> {
    let scatter = &scatter_of_selector(scatter, ctx, selector.unwrap_or_default(), (start_ns, end_ns)).await?;
    let selectors = selectors(selector)?;
    texts(scatter, ctx, StreamsAsk { selectors, start_ns, end_ns, want: WANT_NAMES, name: String::new() }).await
}

/// Values of one stream label, sorted.
pub async fn label_values(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    name: &str,
    selector: Option<&str>,
    start_ns: i64,
    end_ns: i64,
) -> Result<Metadata<Vec<String>>> {
    let scatter = &scatter_of_selector(scatter, ctx, selector.unwrap_or_default(), (start_ns, end_ns)).await?;
    let selectors = selectors(selector)?;
    texts(scatter, ctx, StreamsAsk { selectors, start_ns, end_ns, want: WANT_VALUES, name: name.to_owned() }).await
}

/// Label sets of the streams that any of `sets` matches, sorted; all streams when there are no sets.
pub async fn series(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    sets: &[Vec<Matcher>],
    start_ns: i64,
    end_ns: i64,
) -> Result<Metadata<Vec<Labels>>> {
    let scatter =
        &filtered(scatter, ctx, Filter::of_selector(&sets.concat()), (start_ns, end_ns.saturating_sub(1))).await?;
    let selectors = sets.iter().map(|m| selector_text(m)).collect();
    let request = StreamsAsk { selectors, start_ns, end_ns, want: WANT_LABEL_SETS, name: String::new() };
    let mut found: BTreeSet<Labels> = BTreeSet::new();
    let mut held = ctx.memory.open();
    let account = ask(scatter, ctx, Ask::Streams(request), |reply| {
        let Reply::LabelSets(list) = reply else {
            return Err(corrupt("LogQL reply", "not label sets"));
        };
        for bytes in list.sets {
            let labels = Labels::decode(&bytes).map_err(|e| corrupt("LogQL label set", &e.to_string()))?;
            if !found.contains(&labels) {
                held.add(labels_bytes(&labels))?;
                found.insert(labels);
            }
        }
        Ok(())
    })
    .await?;
    let mut found: Vec<Labels> = found.into_iter().collect();
    found.sort_by(by_pairs);
    Ok(metadata(found, account, held))
}

/// Totals over the streams of `selector`.
pub async fn index_stats(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    selector: &str,
    start_ns: i64,
    end_ns: i64,
) -> Result<Metadata<IndexStats>> {
    let scatter = &scatter_of_selector(scatter, ctx, selector, (start_ns, end_ns)).await?;
    let selector = selector_text(&parse_selector(selector)?);
    let mut total = IndexStats::default();
    // A stream that is spread is in several shards.
    let (mut streams, mut held) = (HashSet::new(), ctx.memory.open());
    let account = ask(scatter, ctx, Ask::Stats(StatsAsk { selector, start_ns, end_ns }), |reply| {
        let Reply::Stats(s) = reply else {
            return Err(corrupt("LogQL reply", "not totals"));
        };
        total.streams = total.streams.saturating_add(s.streams);
        total.chunks = total.chunks.saturating_add(s.chunks);
        total.bytes = total.bytes.saturating_add(s.bytes);
        total.entries = total.entries.saturating_add(s.entries);
        for hash in s.hashes {
            if streams.insert(hash) {
                held.add(STREAM_BYTES)?;
            }
        }
        Ok(())
    })
    .await?;
    total.streams = total.streams.saturating_add(streams.len() as u64);
    Ok(metadata(total, account, held))
}

/// Bytes of lines by group, largest first, then by labels.
pub async fn index_volume(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    query: &VolumeQuery,
) -> Result<Metadata<Vec<Volume>>> {
    let mut matchers = parse_selector(&query.query)?;
    if !query.target_labels.iter().all(|name| is_label_name(name)) {
        return Ok(metadata(Vec::new(), Account::default(), ctx.memory.open()));
    }
    // Streams without one of the target labels are in no volume.
    for name in query.target_labels.iter().filter(|name| matchers.iter().all(|m| m.name != **name)).collect::<Vec<_>>()
    {
        let has_label = Matcher::new(name.clone(), MatchOp::NotEq, "");
        matchers.push(has_label.map_err(|e| Error::Execution { message: e.to_string() })?);
    }
    let scatter = &scatter_of_selector(scatter, ctx, &query.query, (query.start_ns, query.end_ns)).await?;
    let (mut volumes, held, account) = match query.step_ms {
        None => total_volumes(scatter, ctx, query, &matchers).await?,
        Some(step_ms) => bucket_volumes(scatter, ctx, query, &matchers, step_ms).await?,
    };
    volumes.sort_by(|a, b| b.bytes().cmp(&a.bytes()).then_with(|| a.labels.cmp(&b.labels)));
    let truncated = volumes.len() > query.limit;
    volumes.truncate(query.limit);
    Ok(Metadata { value: volumes, truncated, completeness: account.completeness, held: Arc::new(held) })
}

fn volume_ask(query: &VolumeQuery, matchers: &[Matcher]) -> VolumeAsk {
    VolumeAsk {
        selector: selector_text(matchers),
        start_ns: query.start_ns,
        end_ns: query.end_ns,
        target_labels: query.target_labels.clone(),
        by_label: query.by == VolumeBy::Labels,
    }
}

async fn total_volumes(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    query: &VolumeQuery,
    matchers: &[Matcher],
) -> Result<(Vec<Volume>, Charge, Account)> {
    let request = volume_ask(query, matchers);
    let mut groups: BTreeMap<Vec<String>, u64> = BTreeMap::new();
    let mut held = ctx.memory.open();
    let account = ask(scatter, ctx, Ask::Volume(request), |reply| {
        let Reply::Volumes(list) = reply else {
            return Err(corrupt("LogQL reply", "not volumes"));
        };
        for part in list.volumes {
            if !groups.contains_key(&part.labels) {
                held.add(part.labels.iter().map(|text| text_bytes(text)).sum::<u64>() + VOLUME_BYTES)?;
            }
            *groups.entry(part.labels).or_default() += part.bytes;
        }
        Ok(())
    })
    .await?;
    let time_ms = query.end_ns.div_euclid(NS_PER_MS);
    let volumes = groups
        .into_iter()
        .map(|(flat, bytes)| Ok(Volume { labels: super::logs::pairs(flat)?, points: vec![(time_ms, bytes)] }))
        .collect::<Result<Vec<_>>>()?;
    Ok((volumes, held, account))
}

/// Volumes over time, from the metric query `sum by (…) (bytes_over_time({…}[step]))`.
async fn bucket_volumes(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    query: &VolumeQuery,
    matchers: &[Matcher],
    step_ms: i64,
) -> Result<(Vec<Volume>, Charge, Account)> {
    let step_ns = step_ms.saturating_mul(NS_PER_MS);
    let span_ns = i128::from(query.end_ns) - i128::from(query.start_ns);
    if step_ns <= 0 || span_ns / i128::from(step_ns) > BUCKETS_MAX {
        return Err(Error::Limit {
            message: "exceeded maximum resolution of 11,000 points per time series".to_owned(),
        });
    }
    // Structured metadata groups a metric query, too, but no volume. So the query groups only by names of stream labels. Metadata
    // of such a name still groups the lines of streams that lack the label.
    let selector = selector_text(matchers);
    let selector = (!matchers.is_empty()).then_some(selector.as_str());
    let of_streams = labels(scatter, ctx, selector, query.start_ns, query.end_ns).await?;
    let mut account = Account { completeness: of_streams.completeness, ..Account::default() };
    let request = volume_ask(query, matchers);
    let names: Vec<String> = of_streams.value.into_iter().filter(|name| request.groups_by(name, matchers)).collect();
    let (mut groups, mut held) = (Groups::new(), ctx.memory.open());
    if names.is_empty() {
        return Ok((Vec::new(), held, account));
    }
    for (range_ns, grid) in buckets(query.start_ns, query.end_ns, step_ns) {
        let expr = volume_expr(matchers, &names, range_ns);
        let (evaluated, held_series, cost) = evaluate(scatter, ctx, &expr, grid, 0).await?;
        account.add(cost);
        let Evaluated::Series(series) = evaluated else { continue };
        for s in &series {
            add_series(s, (query.by, query.end_ns), grid, &mut groups, &mut held)?;
        }
        drop(held_series);
    }
    let volumes = groups.into_iter().map(|(labels, points)| Volume { labels, points: points.into_iter().collect() });
    Ok((volumes.collect(), held, account))
}

/// Bytes by labels and by the end of the bucket in ms.
type Groups = BTreeMap<Vec<(String, String)>, BTreeMap<i64, u64>>;

fn add_series(
    series: &Series,
    (by, end_ns): (VolumeBy, i64),
    grid: Grid,
    groups: &mut Groups,
    held: &mut Charge,
) -> Result<()> {
    let pairs: Vec<_> = series.labels.iter().map(|(n, v)| (n.to_owned(), v.to_owned())).collect();
    let keys = match by {
        VolumeBy::Series if pairs.is_empty() => Vec::new(),
        VolumeBy::Series => vec![pairs],
        VolumeBy::Labels => pairs.into_iter().map(|(name, _)| vec![(name, String::new())]).collect(),
    };
    for key in keys {
        let count = series.values.iter().flatten().count() as u64;
        held.add(count * POINT_BYTES + series.labels.weight() + VOLUME_BYTES)?;
        let points = groups.entry(key).or_default();
        for (step, value) in series.values.iter().enumerate() {
            if let Some(value) = value {
                let time_ms = bucket_ms(grid.time_ns(step).saturating_add(1), end_ns);
                *points.entry(time_ms).or_default() += *value as u64;
            }
        }
    }
    Ok(())
}

/// Ranges and grids of the metric queries whose windows are the buckets of `start_ns..end_ns`. Buckets begin at multiples of the
/// step, and the range cuts the first and the last.
///
/// A bucket has lines of its start and none of its end. A window excludes its start and includes its end, so it ends 1 ns
/// before its bucket does.
fn buckets(start_ns: i64, end_ns: i64, step_ns: i64) -> Vec<(i64, Grid)> {
    // Sums and differences of times may exceed an `i64`. The results that are kept lie within the range.
    let (start, end, step) = (i128::from(start_ns), i128::from(end_ns), i128::from(step_ns));
    let first = ((start + step - 1).div_euclid(step) * step).min(end);
    let last = (end.div_euclid(step) * step).max(first);
    let one = |from: i128, to: i128| (to - from, to - 1, 1);
    let all = [one(start, first), (step, first + step - 1, (last - first) / step), one(last, end)];
    let some = all.into_iter().filter(|(range, _, steps)| *range > 0 && *steps > 0);
    some.map(|(range, at, steps)| (range as i64, Grid { start_ns: at as i64, step_ns, steps: steps as usize }))
        .collect()
}

/// Time in ms that stands for a bucket: its last ms, or the end of the range.
fn bucket_ms(end_of_bucket_ns: i64, end_ns: i64) -> i64 {
    end_of_bucket_ns.div_euclid(NS_PER_MS) - i64::from(end_of_bucket_ns != end_ns)
}

fn volume_expr(matchers: &[Matcher], names: &[String], range_ns: i64) -> MetricExpr {
    let range = RangeExpr {
        op: RangeOp::Bytes,
        param: None,
        log: LogExpr { matchers: matchers.to_vec(), stages: Vec::new() },
        unwrap: None,
        range_ns,
        offset_ns: 0,
        grouping: None,
    };
    MetricExpr::Aggregate {
        op: AggregateOp::Sum,
        k: None,
        grouping: Some(Grouping { without: false, labels: names.to_vec() }),
        expr: Box::new(MetricExpr::Range(range)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_time_of_a_range_is_in_the_window_of_its_bucket() {
        for (start_ns, end_ns, step_ns) in [(0, 100, 10), (5, 100, 10), (7, 8, 10), (-20, 13, 7), (3, 3, 5)] {
            let buckets = buckets(start_ns, end_ns, step_ns);
            for time_ns in start_ns - 3..end_ns + 3 {
                let windows =
                    buckets.iter().filter_map(|(range_ns, grid)| Some((grid, grid.steps_of(time_ns, *range_ns)?)));
                let found: Vec<i64> = windows
                    .map(|(grid, (first, last))| {
                        assert_eq!(first, last, "{time_ns} is in one bucket");
                        grid.time_ns(first) + 1
                    })
                    .collect();
                let end = ((time_ns.div_euclid(step_ns) + 1) * step_ns).min(end_ns);
                let expected = if (start_ns..end_ns).contains(&time_ns) { vec![end] } else { Vec::new() };
                assert_eq!(found, expected, "{time_ns} in {start_ns}..{end_ns} by {step_ns}");
            }
        }
    }

    #[test]
    fn buckets_fill_a_range_of_any_length() {
        let edges = [i64::MIN, i64::MIN + 5, -1, 0, 7, i64::MAX - 5, i64::MAX];
        for (start_ns, end_ns) in edges.into_iter().flat_map(|start| edges.map(|end| (start, end))) {
            for step_ns in [10, i64::MAX / 3, i64::MAX] {
                let buckets = buckets(start_ns, end_ns, step_ns);
                let filled: i128 = buckets.iter().map(|(range, grid)| i128::from(*range) * grid.steps as i128).sum();
                let length = (i128::from(end_ns) - i128::from(start_ns)).max(0);
                assert_eq!(filled, length, "{start_ns}..{end_ns} by {step_ns}");
            }
        }
    }
}
