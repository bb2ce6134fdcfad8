//! Log queries on the asking node: merges the entries of all shards under one limit.
use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use trine_store::model::Labels;

use super::ask::ask;
use super::series::by_pairs;
use crate::error::Result;
use crate::fragment::filter::Filter;
use crate::fragment::set::ValueSet;
use crate::logql::answer::{
    Direction, LogAnswer, LogEntry, LogQuery, LogStream, LogValue, labels_text, order_ties, stream_order,
};
use crate::logql::ast::LogExpr;
use crate::logql::fragment::{Ask, Entries, Entry, LogsAsk, Reply, ValuesAsk, corrupt};
use crate::logql::pipeline::{Pipeline, Wanted};
use crate::memory::{Charge, labels_bytes};
use crate::scatter::{QueryContext, Scatter, filtered};

/// Entries that may wait beyond the limit before they are sorted and cut.
const SLACK: usize = 4096;

pub(super) async fn query(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    query: &LogQuery,
    log: &LogExpr,
) -> Result<LogAnswer> {
    // What cannot be evaluated is refused here, before any shard is asked.
    Pipeline::compile(&log.stages, Wanted::All)?;
    let mut merge = Merge::new(query.direction, query.limit, ctx.memory.open());
    let request = LogsAsk {
        query: log.to_string(),
        start_ns: query.start_ns,
        end_ns: query.end_ns,
        backward: query.direction == Direction::Backward,
        limit: query.limit as u64,
    };
    if query.limit == 0 || query.start_ns >= query.end_ns {
        return Ok(super::ask::Account::default().answer(LogValue::Streams(Vec::new()), ctx.memory.open()));
    }
    let scatter = &filtered(scatter, ctx, log.filters(), (query.start_ns, query.end_ns - 1)).await?;
    let account = ask(scatter, ctx, Ask::Logs(request), |reply| match reply {
        Reply::Entries(entries) => merge.add(entries),
        _ => Err(corrupt("LogQL reply", "not entries")),
    })
    .await?;
    let (streams, held) = merge.finish(query)?;
    Ok(account.answer(LogValue::Streams(streams), held))
}

/// Adds the values that the inner query of a filter finds in a closed range.
pub(crate) async fn values(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    (filter, log): (&Filter, &LogExpr),
    range_ns: (i64, i64),
    set: &mut ValueSet,
) -> Result<()> {
    Pipeline::compile(&log.stages, Wanted::All)?;
    let scatter = &filtered(scatter, ctx, log.filters(), range_ns).await?;
    let request = ValuesAsk {
        query: log.to_string(),
        start_ns: range_ns.0,
        end_ns: range_ns.1.saturating_add(1),
        labels: filter.line_labels(&filter.inner)?,
        has_ids: filter.has_ids(),
    };
    let take = |reply| match reply {
        Reply::Texts(found) => set.extend(found.texts.iter().map(String::as_str)),
        _ => Err(corrupt("LogQL reply", "not texts")),
    };
    ask(scatter, ctx, Ask::Values(request), take).await.map(drop)
}

/// An entry that waits for the cut.
struct Candidate {
    /// Position in [`Merge::streams`].
    stream: usize,
    /// [`stream_order`] by which its node has cut. The merge must use the same, or the placement of shards would choose the entries.
    order: u64,
    entry: LogEntry,
}

struct Merge {
    direction: Direction,
    limit: usize,
    /// Every label set once; entries refer to it.
    streams: Vec<Labels>,
    positions: HashMap<Bytes, usize>,
    entries: Vec<Candidate>,
    /// For the entries.
    held: Charge,
    /// For the label sets.
    held_streams: Charge,
}

impl Merge {
    fn new(direction: Direction, limit: usize, held: Charge) -> Self {
        let held_streams = held.account().open();
        Self {
            direction,
            limit,
            streams: Vec::new(),
            positions: HashMap::new(),
            entries: Vec::new(),
            held,
            held_streams,
        }
    }

    fn add(&mut self, frame: Entries) -> Result<()> {
        let mut streams = Vec::with_capacity(frame.streams.len());
        for bytes in frame.streams {
            streams.push(match self.positions.get(&bytes) {
                Some(at) => *at,
                None => {
                    let labels = Labels::decode(&bytes).map_err(|e| corrupt("LogQL entries", &e.to_string()))?;
                    // Key, label set and stream of the answer.
                    self.held_streams.add(3 * labels_bytes(&labels))?;
                    self.streams.push(labels);
                    // A copy, since the bytes keep their whole frame.
                    self.positions.insert(Bytes::copy_from_slice(&bytes), self.streams.len() - 1);
                    self.streams.len() - 1
                }
            });
        }
        for entry in frame.entries {
            let Some(&stream) = streams.get(entry.stream as usize) else {
                return Err(corrupt("LogQL entries", "entry of an unknown stream"));
            };
            let order = entry.stream_order.unwrap_or_else(|| stream_order(&self.streams[stream]));
            let entry = log_entry(entry)?;
            self.held.add(entry.weight())?;
            self.entries.push(Candidate { stream, order, entry });
        }
        if self.entries.len() > self.limit.saturating_mul(2).saturating_add(SLACK) {
            self.cut();
            self.held.set(self.entries.iter().map(|found| found.entry.weight()).sum())?;
        }
        Ok(())
    }

    /// Sorts and keeps the first `limit` entries. Entries of one stream and time come from one shard, which sends them in the
    /// query's direction, so they stay as they are.
    fn cut(&mut self) {
        self.entries.sort_by(|a, b| {
            let by_time = match self.direction {
                Direction::Forward => a.entry.time_ns.cmp(&b.entry.time_ns),
                Direction::Backward => b.entry.time_ns.cmp(&a.entry.time_ns),
            };
            by_time.then(a.order.cmp(&b.order))
        });
        order_ties(
            &mut self.entries,
            |a, b| (a.entry.time_ns, a.order) == (b.entry.time_ns, b.order),
            |found| labels_text(&self.streams[found.stream], &found.entry),
            |a, b| a.stream == b.stream && a.entry.has_labels_of(&b.entry),
        );
        self.entries.truncate(self.limit);
    }

    fn finish(mut self, query: &LogQuery) -> Result<(Vec<LogStream>, Charge)> {
        self.cut();
        if query.interval_ns > 0 {
            self.thin(query.interval_ns);
        }
        self.held.set(self.entries.iter().map(|found| found.entry.weight()).sum())?;
        let mut streams: Vec<LogStream> =
            self.streams.into_iter().map(|labels| LogStream { labels, entries: Vec::new() }).collect();
        for Candidate { stream, entry, .. } in self.entries {
            streams[stream].entries.push(entry);
        }
        streams.retain(|s| !s.entries.is_empty());
        streams.sort_by(|a, b| by_pairs(&a.labels, &b.labels));
        self.held.absorb(self.held_streams);
        Ok((streams, self.held))
    }

    /// Keeps entries that are at least `interval_ns` away from the one kept before.
    fn thin(&mut self, interval_ns: i64) {
        let mut last: Option<i64> = None;
        self.entries.retain(|Candidate { entry, .. }| {
            let keep = last.is_none_or(|last| entry.time_ns.abs_diff(last) >= interval_ns.unsigned_abs());
            if keep {
                last = Some(entry.time_ns);
            }
            keep
        });
    }
}

pub(super) fn log_entry(entry: Entry) -> Result<LogEntry> {
    Ok(LogEntry {
        time_ns: entry.time_ns,
        line: entry.line,
        structured_metadata: pairs(entry.structured_metadata)?,
        parsed: pairs(entry.parsed)?,
    })
}

/// Name, value, name, value, … as pairs.
pub(super) fn pairs(flat: Vec<String>) -> Result<Vec<(String, String)>> {
    if !flat.len().is_multiple_of(2) {
        return Err(corrupt("LogQL labels", "a name without a value"));
    }
    let mut out = Vec::with_capacity(flat.len() / 2);
    let mut texts = flat.into_iter();
    while let (Some(name), Some(value)) = (texts.next(), texts.next()) {
        out.push((name, value));
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Account;

    #[test]
    fn entries_from_a_node_of_the_third_release_are_ordered_by_their_labels() {
        let labels = Labels::from_pairs([("app", "x")]).unwrap();
        let order = stream_order(&labels);
        let entry = |line: &str, stream_order| Entry { line: line.to_owned(), stream_order, ..Entry::default() };
        let entries = vec![entry("c", Some(order + 1)), entry("b", None), entry("a", Some(order - 1))];
        let mut merge = Merge::new(Direction::Forward, 2, Account::unbounded().open());
        merge.add(Entries { streams: vec![Bytes::copy_from_slice(labels.as_bytes())], entries }).unwrap();
        merge.cut();
        assert_eq!(Vec::from_iter(merge.entries.iter().map(|found| &found.entry.line)), ["a", "b"]);
    }
}
