//! Deletes series, lines or traces. The data and its copies vanish at once, and then leave the blocks of all replicas.
use trine_actors::Cluster;
use trine_actors::cluster::FoundTraces;
use trine_actors::meta::{LineDeleteState, Setting, SettingsChange};
use trine_store::index::{MatchOp, Matcher};
use trine_store::limits::DeleteSeries;
use trine_store::model::Signal;
use trine_store::model::tenant::owner_of;

use super::read::{self, ALL_LINES};
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::model::{Deletion, NS_PER_MS, OLD_MS, line, trace_id};
use crate::virtual_faults::workload::world::{World, manifest_of, need, text};

/// Deletes without a cancel window.
pub(crate) async fn for_good(world: &World, client: &Client, signal: Signal, numbers: Vec<u32>) -> Option<()> {
    let deletion = request(world, client, signal, numbers, 0).await?;
    client.model.borrow_mut().remove(deletion);
    read::check(world, client, signal).await
}

/// Requests a deletion with a cancel window. The caller tells the model.
pub(crate) async fn request(
    world: &World,
    client: &Client,
    signal: Signal,
    numbers: Vec<u32>,
    window_s: u64,
) -> Option<Deletion> {
    let tenant = client.tenant;
    world.tell(&format!("{tenant}: delete {signal:?} {numbers:?} with a window of {window_s} s"));
    world.count(&format!("deletions of {signal:?}"), 1);
    let overlaps = |open: &Deletion| open.signal == signal && open.numbers.iter().any(|one| numbers.contains(one));
    world.count("deletions of hidden facts", usize::from(client.model.borrow().cancellable.iter().any(overlaps)));
    if signal == Signal::Metrics {
        let pattern = Vec::from_iter(numbers.iter().map(u32::to_string)).join("|");
        let matchers = vec![Matcher::new("item", MatchOp::Regex, pattern).unwrap()];
        let series = DeleteSeries { id: 0, tenant: tenant.into(), matchers, min_ms: 0, max_ms: world.now_ms() };
        let delete = move |node: Cluster| async move { node.delete_series(series).await.map_err(text) };
        world.request("delete series", delete).await?;
        return Some(Deletion { signal, numbers, ids: Vec::new() });
    }
    // Each deletion has a start of its own, by which the client finds the requests of its failed tries.
    client.model.borrow_mut().requests_count += 1;
    let start_ns = (world.start_ms() - OLD_MS - client.model.borrow().requests_count) * NS_PER_MS;
    let range_ns = (start_ns, world.start_ms() * NS_PER_MS);
    let query = format!("{ALL_LINES} |~ `{}`", Vec::from_iter(numbers.iter().copied().map(line)).join("|"));
    let ids = numbers.iter().map(|number| trace_id(*number).to_be_bytes()).collect();
    let found = FoundTraces { ids, spans: 2 * numbers.len() as u64, range_ns };
    let delete = move |node: Cluster| async move {
        set_window(&node, tenant, window_s).await?;
        let requested = match signal {
            Signal::Logs => node.delete_lines(tenant, &query, range_ns).await,
            _ => node.delete_traces(tenant, found, None).await,
        };
        requested.map(|id| tries_of(&node, id)).map_err(text)
    };
    let ids = world.request("delete rows", delete).await?;
    world.tell(&format!("{tenant}: the requests are {ids:?}"));
    Some(Deletion { signal, numbers, ids })
}

/// A request takes its window from the settings as its node knows them.
async fn set_window(node: &Cluster, tenant: &str, window_s: u64) -> Result<(), String> {
    let setting = Setting::LogsCancelPeriod;
    if node.settings().await.map_err(text)?.rows.get(Some(tenant), setting) == window_s * 1000 {
        return Ok(());
    }
    let change = SettingsChange::parse(Some(tenant), [(setting.name(), format!("{window_s}s").as_str())]).unwrap();
    node.change_settings(change).await.map(drop).map_err(text)
}

fn tries_of(node: &Cluster, id: u64) -> Vec<u64> {
    let meta = node.meta();
    let last = meta.line_deletes.get(id).unwrap();
    let all = meta.line_deletes.requests().iter();
    all.filter(|other| other.tenant == last.tenant && other.start_ns == last.start_ns).map(|other| other.id).collect()
}

/// Waits until all requests have ended that the client will not cancel, and each replica has rewritten its blocks.
pub(crate) async fn until_removed(world: &World, client: &Client) -> Option<()> {
    let ids = |deletions: &[Deletion]| Vec::from_iter(deletions.iter().flat_map(|deletion| deletion.ids.clone()));
    let removals = ids(&client.model.borrow().removals);
    let cancellable = ids(&client.model.borrow().cancellable);
    let has_ended = |node: &Cluster| -> Result<(), String> {
        let meta = node.meta();
        need(meta.deletes.is_empty(), "a deletion of series is open")?;
        for request in meta.line_deletes.requests().iter().filter(|one| owner_of(&one.tenant) == client.tenant) {
            need(request.state == LineDeleteState::Processed || cancellable.contains(&request.id), request)?;
        }
        for &shard in meta.shards.keys() {
            need(has_removed(node, shard, &removals) != Some(false), format_args!("shard {shard} has deleted rows"))?;
        }
        Ok(())
    };
    world.on_all("the deletions end", has_ended).await
}

/// Waits until each replica has ended the removals that it has begun.
pub(super) async fn until_rewritten(world: &World) -> Option<()> {
    let has_ended = |node: &Cluster| -> Result<(), String> {
        for manifest in node.meta().shards.keys().filter_map(|shard| manifest_of(node, *shard)) {
            let tombstones = &manifest.limits.lines.tombstones;
            need(tombstones.iter().all(|tombstone| tombstone.removes_at.is_none()), (manifest.shard, tombstones))?;
        }
        Ok(())
    };
    world.on_all("the replicas rewrite their blocks", has_ended).await
}

/// Whether the blocks on a node's disk are free of the rows of some requests. `None` without a replica of the shard.
pub(crate) fn has_removed(node: &Cluster, shard: u32, ids: &[u64]) -> Option<bool> {
    let limits = manifest_of(node, shard)?.limits;
    Some(ids.iter().all(|id| limits.deletes.contains(id) && limits.lines.tombstones.get(*id).is_none()))
}

/// The state of a request on the first node, which must run.
pub(crate) fn state_of(world: &World, id: u64) -> Option<LineDeleteState> {
    world.meta().line_deletes.get(id).map(|request| request.state.clone())
}
