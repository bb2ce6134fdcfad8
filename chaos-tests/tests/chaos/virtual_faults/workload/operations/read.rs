//! Reads all facts of a place through any node, and compares them with the model.
use std::collections::BTreeSet;
use std::time::Duration;

use trine_actors::Cluster;
use trine_query::logql::{self, Direction, LogQuery, LogValue};
use trine_query::promql::{self, InstantQuery, LOOKBACK_MS_DEFAULT, Value};
use trine_query::scatter::QueryContext;
use trine_query::traceql::{self, SearchQuery, SearchRequest, TraceHit};
use trine_store::model::Signal;
use trine_store::model::tenant::Companion;

use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::journal::Wrong;
use crate::virtual_faults::workload::model::{Item, NS_PER_MS, OLD_MS, Place, State, line, trace_id};
use crate::virtual_faults::workload::world::{World, need, text};
use crate::virtual_time::query_context;

pub(crate) const ALL_LINES: &str = r#"{app="chaos"}"#;
const TIMEOUT: Duration = Duration::from_secs(3);

/// The time of a fact in Unix ms, and its content.
type Row = (i64, String);

pub(crate) async fn check_all(world: &World, client: &Client) -> Option<()> {
    for signal in Signal::ALL {
        check(world, client, signal).await?;
    }
    Some(())
}

/// Checks a signal of the tenant, and its kept copies.
pub(crate) async fn check(world: &World, client: &Client, signal: Signal) -> Option<()> {
    check_place(world, client, Place::Own(signal)).await?;
    let has_copies = client.model.borrow().has_kept && signal != Signal::Metrics;
    if has_copies {
        check_place(world, client, Place::Kept(signal)).await?;
    }
    Some(())
}

/// Returns the numbers of the items that the place shows.
pub(super) async fn check_place(world: &World, client: &Client, place: Place) -> Option<BTreeSet<u32>> {
    let tenant =
        if matches!(place, Place::Kept(_)) { Companion::Kept.of(client.tenant) } else { client.tenant.to_owned() };
    let now_ms = world.now_ms();
    let range_ns = ((now_ms - 2 * OLD_MS) * NS_PER_MS, now_ms * NS_PER_MS);
    let read = move |node: Cluster| async move {
        let ctx = QueryContext { tenant: tenant.into(), strict: true, ..query_context(TIMEOUT) };
        let rows = match place.signal() {
            Signal::Metrics => samples(&node, &ctx, now_ms).await,
            Signal::Logs => lines(&node, &ctx, range_ns).await,
            Signal::Traces => traces(&node, &ctx, range_ns).await,
        };
        rows.map(|rows| (node.config().node_name.clone(), rows))
    };
    let (node, rows) = world.request("read", read).await?;
    judge(world, client, place, &node, &rows)
}

fn judge(world: &World, client: &Client, place: Place, node: &str, rows: &[Row]) -> Option<BTreeSet<u32>> {
    let model = client.model.borrow();
    let shown = model.items.iter().filter(|item| rows.contains(&row_of(place.signal(), item)));
    let shown: BTreeSet<u32> = shown.map(|item| item.number).collect();
    let answer = format!("{node} shows {shown:?} in {place:?} of {}", client.tenant);
    world.demand(shown.len() == rows.len(), Wrong::Altered, &format!("{answer}, but its rows are {rows:?}"))?;
    let mut missing = Vec::new();
    let mut returned = Vec::new();
    for number in client.numbers() {
        let state = model.visible((place, number));
        match (state, shown.contains(&number)) {
            (State::Present, false) => missing.push(number),
            (State::Absent, true) => returned.push(number),
            (State::Unknown, _) => world.count("unknown facts", 1),
            _ if model.has_existed((place, number)) => world.count(&format!("checked {state:?} in {place:?}"), 1),
            _ => {}
        }
    }
    world.demand(returned.is_empty(), Wrong::Returned, &format!("{answer}, but {returned:?} must be absent"))?;
    world.demand(missing.is_empty(), Wrong::Missing, &format!("{answer}, but {missing:?} must be present"))?;
    Some(shown)
}

fn row_of(signal: Signal, item: &Item) -> Row {
    match signal {
        Signal::Metrics => (item.sample_ms, item.number.to_string()),
        Signal::Logs => (item.row_ms, line(item.number)),
        Signal::Traces => (item.row_ms, format!("{:x} has 2 spans", trace_id(item.number))),
    }
}

async fn samples(node: &Cluster, ctx: &QueryContext, time_ms: i64) -> Result<Vec<Row>, String> {
    let query = InstantQuery { query: "chaos[1h]".to_owned(), time_ms, lookback_ms: LOOKBACK_MS_DEFAULT, limit: 0 };
    let answer = promql::instant(&node.scatter(), ctx, &query).await.map_err(text)?;
    need(answer.warnings.is_empty(), &answer.warnings)?;
    let Value::Matrix(matrix) = answer.value else { panic!("a range selector gives a matrix") };
    Ok(matrix.iter().flat_map(|series| series.points.iter().map(|(at, value)| (*at, value.to_string()))).collect())
}

async fn lines(node: &Cluster, ctx: &QueryContext, (start_ns, end_ns): (i64, i64)) -> Result<Vec<Row>, String> {
    let query = LogQuery {
        query: ALL_LINES.to_owned(),
        start_ns,
        end_ns,
        step_ms: 60_000,
        interval_ns: 0,
        limit: 1000,
        direction: Direction::Forward,
    };
    let answer = logql::query_range(&node.scatter(), ctx, &query).await.map_err(text)?;
    need(answer.warnings.is_empty(), &answer.warnings)?;
    let LogValue::Streams(streams) = answer.value else { panic!("a selector gives streams") };
    let entries = streams.iter().flat_map(|stream| stream.entries.iter());
    Ok(entries.map(|entry| (entry.time_ns / NS_PER_MS, entry.line.clone())).collect())
}

async fn traces(node: &Cluster, ctx: &QueryContext, (start_ns, end_ns): (i64, i64)) -> Result<Vec<Row>, String> {
    let query = SearchQuery::TraceQl("{}".to_owned());
    let request = SearchRequest { query, start_ns, end_ns, limit: 1000, spans_per_set: 0 };
    let answer = traceql::search(&node.scatter(), ctx, &request).await.map_err(text)?;
    let row = |hit: &TraceHit| {
        let spans: usize = hit.span_sets.iter().map(|set| set.spans.len()).sum();
        (hit.start_ns / NS_PER_MS, format!("{:x} has {spans} spans", u128::from_be_bytes(hit.trace_id)))
    };
    Ok(answer.traces.iter().map(row).collect())
}
