//! Shortens the retention of lines and spans. Only the old ones go, and not before the keep rules have copied them.
use std::time::Duration;

use tokio::time::sleep;
use trine_store::model::Signal;

use super::{cancel, read};
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::model::{Place, State};
use crate::virtual_faults::workload::world::{World, need};

const PLACES: [Place; 2] = [Place::Own(Signal::Logs), Place::Own(Signal::Traces)];
/// Each look is a query.
const LOOK_EVERY: Duration = Duration::from_millis(1500);

pub(crate) async fn old_items(world: &World, client: &Client) -> Option<()> {
    // No query shows the moment at which a hidden fact expires.
    cancel::all(world, client).await?;
    let old: Vec<u32> = client.model.borrow().items.iter().filter(|item| item.is_old).map(|item| item.number).collect();
    world.tell(&format!("{}: let the rows of {old:?} expire", client.tenant));
    world.count("expiries", 1);
    client.model.borrow_mut().has_expired = true;
    turn(client, &old, State::Present, State::Unknown);
    world.set(Some(client.tenant), &[("retention.logs", "2h"), ("retention.traces", "2h")]).await?;
    let is_gone = async || {
        sleep(LOOK_EVERY).await;
        for place in PLACES {
            let Some(shown) = Box::pin(read::check_place(world, client, place)).await else { return Ok(None) };
            need(old.iter().all(|number| !shown.contains(number)), (place, &shown))?;
        }
        Ok::<_, String>(Some(()))
    };
    world.stage.until("the old rows expire", is_gone).await??;
    turn(client, &old, State::Unknown, State::Absent);
    Some(())
}

fn turn(client: &Client, numbers: &[u32], from: State, to: State) {
    let mut model = client.model.borrow_mut();
    for fact in numbers.iter().flat_map(|number| PLACES.map(|place| (place, *number))) {
        if model.stored(fact) == from {
            model.set(fact, to);
        }
    }
}
