//! A tail on the asking node: the history, and then what arrives, with one log position for each shard.
use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use trine_store::index::MatchOp;
use trine_store::model::Labels;

use super::ask::ask;
use super::logs::{self, log_entry};
use crate::error::{Error, Result};
use crate::logql::answer::{Direction, LogEntry, LogQuery, LogValue};
use crate::logql::ast::{Expr, LogExpr};
use crate::logql::fragment::{Arrived, Ask, Reply, TailAsk, corrupt};
use crate::logql::parser::parse;
use crate::scatter::{QueryContext, Scatter};

/// A log line with the labels of its stream.
#[derive(Clone, Debug)]
pub struct TailLine {
    pub labels: Arc<Labels>,
    pub entry: LogEntry,
}

/// A finding of one round of a tail.
#[derive(Debug)]
pub enum Arrival {
    /// Lines of one shard.
    Lines(Vec<TailLine>),
    /// A shard may have had lines that it no longer keeps for tails.
    Gap,
}

/// Lines in one generation of [`Shown`].
const SHOWN_MAX: usize = 14_000;

/// Hashes of the last lines that a tail has given out. A shard stores a repeated request again if a split has changed its
/// parts. Queries drop these lines by their natural keys, but a tail reads only the new ones.
#[derive(Debug, Default)]
struct Shown {
    hasher: RandomState,
    newer: HashSet<u64>,
    older: HashSet<u64>,
}

impl Shown {
    /// Removes the lines that were given out before, and remembers the others. Equal lines of one call all stay, because a
    /// pipeline may have made them equal.
    fn retain_new(&mut self, lines: &mut Vec<TailLine>) {
        let mut hashes = Vec::with_capacity(lines.len());
        lines.retain(|TailLine { labels, entry }| {
            let hash = self.hasher.hash_one((
                labels.as_bytes(),
                entry.time_ns,
                &entry.line,
                &entry.structured_metadata,
                &entry.parsed,
            ));
            hashes.push(hash);
            !self.newer.contains(&hash) && !self.older.contains(&hash)
        });
        for hash in hashes {
            if self.newer.len() >= SHOWN_MAX {
                std::mem::swap(&mut self.newer, &mut self.older);
                self.newer.clear();
            }
            self.newer.insert(hash);
        }
    }
}

/// Follows the lines of a log query.
#[derive(Debug)]
pub struct Tail {
    log: LogExpr,
    start_ns: i64,
    /// For each shard, the log position up to which all lines were given out.
    positions: BTreeMap<u32, u64>,
    shown: Shown,
}

impl Tail {
    /// Begins a tail. Returns the newest `limit` lines since `start_ns`, oldest first.
    pub async fn begin(
        scatter: &Arc<dyn Scatter>,
        ctx: &QueryContext,
        query: &str,
        (start_ns, limit): (i64, usize),
    ) -> Result<(Self, Vec<TailLine>)> {
        let Expr::Log(log) = parse(query)? else {
            return Err(Error::Parse { message: "only log selector is supported".to_owned() });
        };
        if scatter.has_filters() {
            log.refuse_filters("a tail")?;
        }
        let (query, direction) = (query.to_owned(), Direction::Backward);
        let history = LogQuery { query, start_ns, end_ns: i64::MAX, step_ms: 1, interval_ns: 0, limit, direction };
        let answer = logs::query(scatter, ctx, &history, &log).await?;
        let answered = answer.completeness.shards.iter().filter(|shard| shard.error.is_none());
        let positions = answered.map(|shard| (shard.shard, shard.position)).collect();
        let mut lines = Vec::new();
        if let LogValue::Streams(streams) = answer.value {
            for stream in streams {
                let labels = Arc::new(stream.labels);
                lines.extend(stream.entries.into_iter().rev().map(|entry| TailLine { labels: labels.clone(), entry }));
            }
        }
        lines.sort_by_key(|line| line.entry.time_ns);
        let mut shown = Shown::default();
        shown.retain_new(&mut lines);
        Ok((Self { log, start_ns, positions, shown }, lines))
    }

    /// Gives what came since the last round to `each`. After an error, the next round continues behind what `each` got.
    pub async fn round(
        &mut self,
        scatter: &Arc<dyn Scatter>,
        ctx: &QueryContext,
        mut each: impl FnMut(Arrival),
    ) -> Result<()> {
        let request =
            TailAsk { query: self.log.to_string(), start_ns: self.start_ns, positions: self.positions.clone() };
        let take = |reply| match reply {
            Reply::Arrived(arrived) => self.take(arrived, &mut each),
            _ => Err(corrupt("LogQL reply", "not lines of a tail")),
        };
        ask(scatter, ctx, Ask::Tail(request), take).await.map(drop)
    }

    fn take(&mut self, arrived: Arrived, each: &mut impl FnMut(Arrival)) -> Result<()> {
        // Another replica may answer from the start after the first one has sent a part.
        if self.positions.get(&arrived.shard).copied() != arrived.after {
            return Ok(());
        }
        self.positions.insert(arrived.shard, arrived.through);
        if arrived.has_gap {
            each(Arrival::Gap);
        }
        let Some(frame) = arrived.entries.filter(|frame| !frame.entries.is_empty()) else { return Ok(()) };
        let decode = |bytes| Labels::decode(bytes).map(Arc::new).map_err(|e| corrupt("LogQL entries", &e.to_string()));
        let streams = frame.streams.iter().map(|bytes| decode(&bytes[..])).collect::<Result<Vec<_>>>()?;
        let lines = frame.entries.into_iter().map(|entry| match streams.get(entry.stream as usize) {
            Some(labels) => Ok(TailLine { labels: labels.clone(), entry: log_entry(entry)? }),
            None => Err(corrupt("LogQL entries", "entry of an unknown stream")),
        });
        let mut lines = lines.collect::<Result<_>>()?;
        self.shown.retain_new(&mut lines);
        if !lines.is_empty() {
            each(Arrival::Lines(lines));
        }
        Ok(())
    }

    /// The labels that the selector asks for with `=`.
    pub fn selected_labels(&self) -> Result<Labels> {
        let equal = self.log.matchers.iter().filter(|matcher| matcher.op == MatchOp::Eq);
        let pairs: BTreeMap<&str, &str> = equal.map(|matcher| (&*matcher.name, &*matcher.value)).collect();
        Labels::from_pairs(pairs).map_err(|error| Error::Execution { message: error.to_string() })
    }
}
