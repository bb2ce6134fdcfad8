//! The engine over the shards' real storage: fresh, sealed or merged.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use trine_conformance::logql::runner::{Answer, Engine, Refusal, Series};
use trine_conformance::logql::script::{Entry, When};
use trine_query::fragment::{Fragment, FragmentLimits};
use trine_query::logql::{self, Direction, LogInstant, LogQuery, LogValue, SeriesLabels};
use trine_query::memory::Account;
use trine_query::scatter::{Item, QueryContext, Restrictions, Scatter};
use trine_query::{Error, fragment_items};
use trine_store::level::Level;
use trine_store::limits::Cutoffs;
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, Scope, Signal, Value};
use trine_store::part::{PartRef, RowsPartBuilder};
use trine_store::rows::{Block, HeadConfig, RowsHead, RowsView, compact, seal};
use trine_store::shard::ShardView;

const TENANT: &str = "tenant";
const SHARDS: usize = 3;
const NS_PER_MS: i64 = 1_000_000;
/// Time 0 of the scripts.
const START_MS: i64 = 1_700_002_800_000;

/// The state of the rows when they are asked for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage {
    Fresh,
    Sealed,
    /// Sealed into two blocks, which are merged into one.
    Merged,
}

pub(crate) struct StoredEngine {
    stage: Stage,
    entries: Vec<Entry>,
    scatter: Arc<dyn Scatter>,
}

impl StoredEngine {
    pub(crate) fn new(stage: Stage) -> Self {
        Self { stage, entries: Vec::new(), scatter: Arc::new(Shards(Vec::new())) }
    }

    /// Each stream is in one shard.
    fn shards(&self) -> Shards {
        let mut shards = vec![Vec::new(); SHARDS];
        for entry in &self.entries {
            shards[key_hash(TENANT, labels(entry).as_bytes()) as usize % SHARDS].push(entry);
        }
        let view = |(shard, entries): (usize, &Vec<&Entry>)| {
            let logs = view(self.stage, entries);
            Arc::new(ShardView { shard: shard as u32, position: 1, logs, ..ShardView::default() })
        };
        Shards(shards.iter().enumerate().map(view).collect())
    }
}

fn labels(entry: &Entry) -> Labels {
    Labels::from_pairs(entry.labels.iter().map(|(name, value)| (name, value))).unwrap()
}

fn view(stage: Stage, entries: &[&Entry]) -> RowsView {
    let empty = RowsView::new(Signal::Logs);
    match stage {
        Stage::Fresh => RowsView { heads: vec![head(entries).view()], ..empty },
        Stage::Sealed => RowsView { blocks: vec![block(entries)], ..empty },
        Stage::Merged => {
            let (first, second) = entries.split_at(entries.len() / 2);
            let blocks = [block(first), block(second)];
            let mut file = Vec::new();
            let cutoffs = Cutoffs::default();
            compact(Signal::Logs, &HeadConfig::default(), &blocks, &cutoffs, &mut |_| Ok(()), &mut file).unwrap();
            RowsView { blocks: vec![open(file)], ..empty }
        }
    }
}

fn open(file: Vec<u8>) -> Arc<Block> {
    Arc::new(Block::open(Arc::new(Bytes::from(file))).unwrap())
}

fn block(entries: &[&Entry]) -> Arc<Block> {
    let mut file = Vec::new();
    seal(&head(entries).view(), &mut file).unwrap();
    open(file)
}

fn head(entries: &[&Entry]) -> RowsHead {
    let tenant: Arc<str> = Arc::from(TENANT);
    let mut head = RowsHead::new(Signal::Logs, HeadConfig::default()).at(Level::NEWEST);
    let mut builder = RowsPartBuilder::new(Signal::Logs, TENANT);
    let mut streams = BTreeMap::new();
    for entry in entries {
        let labels = labels(entry);
        let key = labels.as_bytes().to_vec();
        let stream = *streams.entry(key).or_insert_with_key(|key| builder.stream(key_hash(TENANT, key), key));
        let metadata: Vec<(&str, Value)> =
            entry.metadata.iter().map(|(name, value)| (name.as_str(), Value::Str(value.clone()))).collect();
        let attributes = metadata.iter().map(|(name, value)| (Scope::Record, *name, value));
        builder.row(stream, (START_MS + entry.time_ms) * NS_PER_MS, entry.line.as_bytes(), attributes);
    }
    let bytes = builder.finish();
    let part = PartRef::decode(&bytes).unwrap();
    let references: Vec<_> = part.defs.iter().map(|d| head.resolve(&tenant, d.hash, d.key).unwrap()).collect();
    head.append(&tenant, 1, &references, part.body, part.assigned_ns).unwrap();
    head
}

impl Engine for StoredEngine {
    async fn clear(&mut self) {
        self.entries.clear();
        self.scatter = Arc::new(self.shards());
    }

    async fn load(&mut self, entries: &[Entry]) {
        self.entries.extend_from_slice(entries);
        self.scatter = Arc::new(self.shards());
    }

    async fn eval(&self, query: &str, when: When) -> Result<Answer, Refusal> {
        let ctx = QueryContext::new(
            Arc::from(TENANT),
            Restrictions::NONE,
            Instant::now() + Duration::from_secs(60),
            Account::unbounded(),
        );
        let (query, limit, direction) = (query.to_owned(), 100, Direction::Backward);
        let in_ns = |time_ms: i64| (START_MS + time_ms) * NS_PER_MS;
        let answer = match when {
            When::Instant { time_ms } => {
                let query = LogInstant { query, time_ns: in_ns(time_ms), limit, direction };
                logql::instant(&self.scatter, &ctx, &query).await
            }
            When::Range { start_ms, end_ms, step_ms } => {
                let (start_ns, end_ns) = (in_ns(start_ms), in_ns(end_ms));
                let query = LogQuery { query, start_ns, end_ns, step_ms, interval_ns: 0, limit, direction };
                logql::query_range(&self.scatter, &ctx, &query).await
            }
        };
        match answer {
            Ok(answer) => Ok(answer_of(answer.value)),
            Err(error) => Err(Refusal { text: error.to_string() }),
        }
    }
}

fn answer_of(value: LogValue) -> Answer {
    let series = |labels: &SeriesLabels, points: Vec<(i64, f64)>| Series {
        labels: labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        points: points.into_iter().map(|(time_ms, value)| (time_ms - START_MS, value)).collect(),
    };
    match value {
        LogValue::Scalar(_, value) => Answer::Scalar(value),
        LogValue::Vector(v) => {
            Answer::Series(v.iter().map(|s| series(&s.labels, vec![(s.time_ms, s.value)])).collect())
        }
        LogValue::Matrix(m) => Answer::Series(m.into_iter().map(|s| series(&s.labels, s.points)).collect()),
        LogValue::Streams(streams) => panic!("log lines: {streams:?}"),
    }
}

/// Shards with views of their own; a fragment runs on each as on a node.
struct Shards(Vec<Arc<ShardView>>);

impl Scatter for Shards {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item, Error>> {
        let limits = FragmentLimits::new(1 << 30, ctx.deadline, ctx.memory.clone());
        let nodes = self.0.chunks(1).flat_map(|views| fragment_items(&fragment, &ctx.tenant, views, &limits));
        stream::iter(nodes.collect::<Vec<_>>()).boxed()
    }
}
