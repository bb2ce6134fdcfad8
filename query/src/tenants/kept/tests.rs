//! The border between a tenant and its companion, with a cut-off of its own in each shard.
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::executor::block_on;
use trine_store::limits::Cutoffs;
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, Scope, Signal, Value};
use trine_store::part::{PartRef, RowsPartBuilder};
use trine_store::rows::{HeadConfig, RowsHead, RowsView};
use trine_store::shard::ShardView;

use super::*;
use crate::fragment::FragmentLimits;
use crate::logql::{self, Direction, LogQuery, LogValue};
use crate::memory::Account;
use crate::scatter::Restrictions;

const ALL: &str = r#"{app=~".+"}"#;
/// Streams with the cut-offs of their shards. Each has lines at the times 1 to 12, and the even ones are kept.
const STREAMS: [(&str, i64); 2] = [("a", 4), ("b", 9)];

/// One node for each shard.
struct Nodes {
    shards: Vec<Arc<ShardView>>,
    asked: AtomicUsize,
}

impl Scatter for Nodes {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        let limits = FragmentLimits::new(1 << 20, ctx.deadline, ctx.memory.clone());
        let items = self.shards.chunks(1).flat_map(|node| crate::fragment_items(&fragment, &ctx.tenant, node, &limits));
        stream::iter(items.collect::<Vec<_>>()).boxed()
    }
}

/// A shard with the lines of a stream whose times are multiples of `step`.
fn shard(tenant: &str, (app, cutoff_ns): (&str, i64), step: i64) -> Arc<ShardView> {
    let mut builder = RowsPartBuilder::new(Signal::Logs, tenant);
    let labels = Labels::from_pairs([("app", app)]).unwrap();
    let number = builder.stream(key_hash(tenant, labels.as_bytes()), labels.as_bytes());
    for time_ns in (1..=12).filter(|time_ns| time_ns % step == 0) {
        builder.row(number, time_ns, b"line", std::iter::empty::<(Scope, &str, &Value)>());
    }
    let bytes = builder.finish();
    let (part, tenant) = (PartRef::decode(&bytes).unwrap(), Arc::<str>::from(tenant));
    let mut head = RowsHead::new(Signal::Logs, HeadConfig::default());
    let refs: Vec<_> = part.defs.iter().map(|def| head.resolve(&tenant, def.hash, def.key).unwrap()).collect();
    head.append(&tenant, 1, &refs, part.body, part.assigned_ns).unwrap();
    let cutoffs = Arc::new(Cutoffs::new(i64::MIN, [("t", cutoff_ns)]));
    let logs = RowsView { heads: vec![head.view()], cutoffs, ..RowsView::new(Signal::Logs) };
    Arc::new(ShardView { logs, ..ShardView::default() })
}

/// Returns the sorted times of the lines, the number of warnings, and the number of scatters.
fn ask(query: &str, start_ns: i64, limit: usize, direction: Direction) -> (Vec<i64>, usize, usize) {
    let shards = STREAMS.into_iter().flat_map(|own| [shard("t", own, 1), shard("copy", (own.0, i64::MIN), 2)]);
    let nodes = Arc::new(Nodes { shards: shards.collect(), asked: AtomicUsize::new(0) });
    let scatter = Kept::before(nodes.clone(), BTreeMap::from([("t".into(), "copy".into())]));
    let ctx = QueryContext::new(
        "t".into(),
        Restrictions::NONE,
        Instant::now() + Duration::from_secs(60),
        Account::unbounded(),
    );
    let query =
        LogQuery { query: query.to_owned(), start_ns, end_ns: 13, step_ms: 1, interval_ns: 0, limit, direction };
    let answer = block_on(logql::query_range(&scatter, &ctx, &query)).unwrap();
    let streams = if let LogValue::Streams(streams) = answer.value { streams } else { Vec::new() };
    let mut times: Vec<i64> = streams.iter().flat_map(|found| &found.entries).map(|entry| entry.time_ns).collect();
    times.sort_unstable();
    (times, answer.warnings.len(), nodes.asked.load(Ordering::Relaxed))
}

#[test]
fn each_line_comes_once_under_every_limit() {
    let all = [2, 2, 4, 4, 5, 6, 6, 7, 8, 8, 9, 9, 10, 10, 11, 11, 12, 12];
    // The second query makes the lines of both streams equal.
    for query in [ALL, r#"{app=~".+"} | label_format app="same""#] {
        for limit in 1..=all.len() {
            assert_eq!(ask(query, 0, limit, Direction::Forward), (all[..limit].to_vec(), 1, 2), "{query}");
            assert_eq!(ask(query, 0, limit, Direction::Backward).0, all[all.len() - limit..], "{query}");
        }
    }
}

#[test]
fn recent_times_and_counts_do_not_ask_the_companion() {
    assert_eq!(ask(ALL, 9, 2, Direction::Forward), (vec![9, 9], 0, 1));
    assert_eq!(ask(&format!("count_over_time({ALL}[1s])"), 8, 2, Direction::Forward), (Vec::new(), 0, 1));
}
