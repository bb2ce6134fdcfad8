//! A node reads a line, a deletion overtakes it, and the node writes the copy and dies. The copy must not stay.
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};
use trine_actors::Cluster;
use trine_query::savings::Change;
use trine_query::scatter::QueryContext;
use trine_store::model::Signal;

use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::model::{Place, State, trace_id};
use crate::virtual_faults::workload::operations::read::{self, ALL_LINES};
use crate::virtual_faults::workload::operations::{delete, keep};
use crate::virtual_faults::workload::world::{World, need};
use crate::virtual_time::query_context;

/// Points behind the guard's check before a write, and before its check after the write.
const WRITE: &str = "copy-write";
const WRITTEN: &str = "copy-written";
/// Delay of the write. A removal that does not wait has begun by then, and the writer has not given up yet.
const DELAY: Duration = Duration::from_secs(7);

pub(crate) async fn play(world: &World, client: &Client) -> Option<()> {
    let tenant = client.tenant;
    let number = client.some_numbers()[0];
    keep::change(world, client, Change::MarkKept).await?;
    let writer = world.any_node();
    let holds = world.holds().swap_remove(writer);
    holds.hold(WRITE);
    holds.hold(WRITTEN);
    world.tell(&format!("{tenant}: node-{} keeps the trace {number}, and its write is delayed", writer + 1));
    client.model.borrow_mut().allow((Place::Kept(Signal::Logs), number));
    // A leader on another node refuses the delayed write, and the next try leaves the line out. The loop ends with its node.
    let copy = move |node: Cluster| async move {
        loop {
            let ctx = QueryContext { tenant: tenant.into(), ..query_context(4 * DELAY) };
            let logs = [ALL_LINES.to_owned()];
            let outcome = node.keep_trace(&ctx, trace_id(number).to_be_bytes(), &logs).await;
            println!("the copy has ended before its writer's death, retrying: {outcome:?}");
            sleep(Duration::from_secs(1)).await;
        }
    };
    world.stage.node(writer).unwrap().spawn(copy);
    world.stage.until("the copy is read", async || need(holds.is_reached(WRITE), WRITE)).await?;
    let delayed_until = Instant::now() + DELAY;
    delete::for_good(world, client, Signal::Logs, vec![number]).await?;
    sleep_until(delayed_until).await;

    holds.release(WRITE);
    world.stage.until("the copy is written", async || need(holds.is_reached(WRITTEN), WRITTEN)).await?;
    world.tell("the copy is written, and its writer dies");
    world.stage.kill(writer);
    world.heal().await?;
    // The copy of the trace proves that the write has arrived.
    client.model.borrow_mut().set((Place::Kept(Signal::Traces), number), State::Present);
    delete::until_removed(world, client).await?;
    world.count("races late-copy", 1);
    read::check_all(world, client).await
}
