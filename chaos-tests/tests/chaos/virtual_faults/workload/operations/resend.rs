//! Sends data again after its deletion. The deleted facts return, and no other is doubled.
use super::{delete, read, write};
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::world::World;

pub(crate) async fn last_deletion(world: &World, client: &Client) -> Option<()> {
    // An open request hides and removes new matches, too.
    delete::until_removed(world, client).await?;
    let deletion = client.model.borrow().removals.last().unwrap().clone();
    read::check(world, client, deletion.signal).await?;
    // One deleted item stays away, unless it is drawn.
    let mut numbers = client.some_numbers();
    numbers.extend(&deletion.numbers[1..]);
    let has_expired = client.model.borrow().has_expired;
    let mut items = client.model.borrow().items.clone();
    items.retain(|item| numbers.contains(&item.number) && !(item.is_old && has_expired));
    let sent = Vec::from_iter(items.iter().map(|item| item.number));
    world.tell(&format!("{}: send {:?} {sent:?} again", client.tenant, deletion.signal));
    world.count("facts sent again", sent.len());
    write::send(world, client, deletion.signal, &items).await?;
    read::check(world, client, deletion.signal).await
}
