//! Requests deletions and takes them back. The data returns, unless another deletion covers it.
use std::time::Duration;

use tokio::time::sleep;
use trine_actors::cluster::LineDeleteError;
use trine_actors::{Cluster, Refusal, meta};
use trine_store::model::Signal;

use super::{delete, read};
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::journal::Wrong;
use crate::virtual_faults::workload::model::Deletion;
use crate::virtual_faults::workload::world::{World, text};

/// Only a wrong clock ends this window.
const LONG_WINDOW_S: u64 = 3600;
const SHORT_WINDOW_S: u64 = 2;

/// Requests a deletion that stays open beside the next operations.
pub(crate) async fn hide(world: &World, client: &Client, signal: Signal, numbers: Vec<u32>) -> Option<()> {
    let deletion = delete::request(world, client, signal, numbers, LONG_WINDOW_S).await?;
    client.model.borrow_mut().cancellable.push(deletion);
    read::check(world, client, signal).await
}

/// Cancels the open deletions one by one, in any order.
pub(crate) async fn all(world: &World, client: &Client) -> Option<()> {
    let count = client.model.borrow().cancellable.len() as u32;
    for left in (1..=count).rev() {
        let deletion = client.model.borrow_mut().cancellable.remove(client.draw(left) as usize);
        let refused = cancel(world, client, &deletion).await?;
        world.demand(refused.is_empty(), Wrong::Early, &format!("{deletion:?} cannot be cancelled any more"))?;
        read::check(world, client, deletion.signal).await?;
    }
    Some(())
}

/// Cancels near the end of the window. Either the cancellation or the removal wins, and the answer names the winner.
pub(crate) async fn at_last_moment(world: &World, client: &Client, signal: Signal) -> Option<()> {
    let deletion = delete::request(world, client, signal, client.some_numbers(), SHORT_WINDOW_S).await?;
    sleep(Duration::from_millis(SHORT_WINDOW_S * 1000 - u64::from(client.draw(1000)))).await;
    let ids = cancel(world, client, &deletion).await?;
    if !ids.is_empty() {
        world.tell(&format!("{}: the cancellation of {ids:?} came too late", client.tenant));
        client.model.borrow_mut().remove(Deletion { ids, ..deletion });
    }
    read::check(world, client, signal).await
}

/// Returns the requests whose removal has begun.
async fn cancel(world: &World, client: &Client, deletion: &Deletion) -> Option<Vec<u64>> {
    let tenant = client.tenant;
    world.tell(&format!("{tenant}: cancel {deletion:?}"));
    let mut refused = Vec::new();
    for &id in &deletion.ids {
        let take_back = move |node: Cluster| async move {
            match node.cancel_line_delete(tenant, id, false).await {
                Ok(()) => Ok(true),
                Err(LineDeleteError::Meta(meta::Error::Refused(refusal))) => match refusal {
                    // An earlier try has cancelled it.
                    Refusal::UnknownLineDelete => Ok(true),
                    Refusal::LineDeleteBegun | Refusal::LineDeleteProcessed => Ok(false),
                    other => Err(text(other)),
                },
                Err(error) => Err(text(error)),
            }
        };
        if !world.request("cancel", take_back).await? {
            refused.push(id);
        }
    }
    world.count(if refused.is_empty() { "cancellations" } else { "cancellations that came too late" }, 1);
    Some(refused)
}
