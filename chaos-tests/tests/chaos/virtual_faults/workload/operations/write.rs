//! Writes samples, lines and spans.
use bytes::Bytes;
use trine_actors::Cluster;
use trine_store::model::{
    AttrsBuilder, Labels, Scope, Signal, Slot, Value, intrinsic, key_hash, slot_of_hash, slot_of_trace,
};
use trine_store::part::{MetricsPartBuilder, RowsPartBuilder};

use super::{forward, read};
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::model::{
    Item, NS_PER_MS, OLD_MS, Place, State, YOUNG_MS, is_important, line, trace_id,
};
use crate::virtual_faults::workload::world::{World, text};

const ITEMS: usize = 6;
/// Items share streams, so that a deletion takes a part of one.
const STREAMS: u32 = 5;

pub(crate) async fn new_items(world: &World, client: &Client) -> Option<()> {
    let items: Vec<Item> = (0..ITEMS).map(|_| new_item(world, client)).collect();
    world.tell(&format!("{}: write the items {} to {}", client.tenant, items[0].number, items[ITEMS - 1].number));
    send(world, client, Signal::Metrics, &items).await?;
    let timely = items.iter().filter(|item| forward::is_in_time(item.sample_ms, world.now_ms()));
    client.model.borrow_mut().due_samples.extend(timely.map(|item| item.number));
    send(world, client, Signal::Logs, &items).await?;
    send(world, client, Signal::Traces, &items).await?;
    read::check(world, client, Signal::ALL[client.draw(3) as usize]).await
}

fn new_item(world: &World, client: &Client) -> Item {
    let mut model = client.model.borrow_mut();
    let number = model.items.len() as u32;
    let is_old = number.is_multiple_of(2) && !model.has_expired;
    let row_ms = world.start_ms() + i64::from(number) - if is_old { OLD_MS } else { YOUNG_MS };
    let item = Item { number, sample_ms: world.now_ms(), row_ms, is_old };
    model.items.push(item);
    item
}

/// Writes one signal of some items. An item always has the same bytes.
pub(super) async fn send(world: &World, client: &Client, signal: Signal, items: &[Item]) -> Option<()> {
    for item in items {
        let mut model = client.model.borrow_mut();
        model.allow((Place::Own(signal), item.number));
        // The rows come too late for the rules. A pass that runs or is repeated still finds them.
        if model.rules_count > 0 && is_important(item.number) && signal != Signal::Metrics {
            model.allow((Place::Kept(signal), item.number));
        }
    }
    let build = |item: &Item| match signal {
        Signal::Metrics => sample_part(client.tenant, *item),
        Signal::Logs => line_part(client.tenant, *item),
        Signal::Traces => trace_part(client.tenant, *item),
    };
    let parts: Vec<(Slot, Bytes)> = items.iter().map(build).collect();
    let write = move |node: Cluster| async move {
        let parts = parts.into_iter().map(|(slot, part)| (node.shard_of(slot), part)).collect();
        node.write(parts).await.map(drop).map_err(text)
    };
    world.request("write", write).await?;
    for item in items {
        client.model.borrow_mut().set((Place::Own(signal), item.number), State::Present);
    }
    Some(())
}

fn sample_part(tenant: &str, item: Item) -> (Slot, Bytes) {
    let labels = Labels::from_pairs([("__name__", "chaos"), ("item", item.number.to_string().as_str())]).unwrap();
    let hash = key_hash(tenant, labels.as_bytes());
    let mut part = MetricsPartBuilder::new(tenant);
    let series = part.series(hash, labels.as_bytes());
    part.floats(series, [(item.sample_ms, f64::from(item.number).to_bits())].into_iter());
    (slot_of_hash(hash), part.finish().into())
}

fn line_part(tenant: &str, item: Item) -> (Slot, Bytes) {
    let labels = Labels::from_pairs([("app", "chaos"), ("key", (item.number % STREAMS).to_string().as_str())]).unwrap();
    let hash = key_hash(tenant, labels.as_bytes());
    let mut part = RowsPartBuilder::new(Signal::Logs, tenant);
    let stream = part.stream(hash, labels.as_bytes());
    let id = Value::Str(format!("{:032x}", trace_id(item.number)));
    let attrs = std::iter::once((Scope::Record, "trace_id", &id));
    part.row(stream, item.row_ms * NS_PER_MS, line(item.number).as_bytes(), attrs);
    (slot_of_hash(hash), part.finish().into())
}

/// The keep rules match only the second span, and must copy both.
fn trace_part(tenant: &str, item: Item) -> (Slot, Bytes) {
    let mut resource = AttrsBuilder::default();
    resource.push(Scope::Resource, "service.name", &Value::Str("chaos".to_owned()));
    let resource = resource.build();
    let mut part = RowsPartBuilder::new(Signal::Traces, tenant);
    let stream = part.stream(key_hash(tenant, resource.as_bytes()), resource.as_bytes());
    let id = trace_id(item.number).to_be_bytes();
    let child = if is_important(item.number) { "important" } else { "plain" };
    for (span, parent, name) in [(1_u8, Vec::new(), "root"), (2, vec![1_u8; 8], child)] {
        let attrs = [
            (intrinsic::TRACE_ID, Value::Bytes(id.to_vec())),
            (intrinsic::SPAN_ID, Value::Bytes(vec![span; 8])),
            (intrinsic::PARENT_SPAN_ID, Value::Bytes(parent)),
            (intrinsic::NAME, Value::Str(name.to_owned())),
            (intrinsic::DURATION_NS, Value::Int(NS_PER_MS)),
        ];
        let time_ns = item.row_ms * NS_PER_MS + i64::from(span);
        part.row(stream, time_ns, b"", attrs.iter().map(|(key, value)| (Scope::Intrinsic, *key, value)));
    }
    (slot_of_trace(tenant, &id), part.finish().into())
}
