//! Adds keep rules. Their passes run beside the next operations, and copy the matching traces whole, with their lines.
use trine_actors::Cluster;
use trine_query::savings::{Change, KeepRule, SHARE_ALL};
use trine_store::model::Signal;

use super::read::{self, ALL_LINES};
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::model::{MINUTE_MS, Place, State, YOUNG_MS, is_important};
use crate::virtual_faults::workload::world::{World, need, text};

pub(crate) async fn add_rule(world: &World, client: &Client) -> Option<()> {
    // The next rule would make up for the gaps of this one.
    until_copied(world, client).await?;
    world.tell(&format!("{}: add a keep rule", client.tenant));
    world.count("keep rules", 1);
    expect_copies(client);
    let rule = KeepRule {
        name: format!("rule{}", client.model.borrow().rules_count),
        traces: r#"{ name = "important" }"#.to_owned(),
        logs: Some(ALL_LINES.to_owned()),
        share_ppm: SHARE_ALL,
        created_ms: world.now_ms(),
        ..KeepRule::default()
    };
    change(world, client, Change::AddKeep(rule)).await
}

pub(crate) async fn change(world: &World, client: &Client, change: Change) -> Option<()> {
    let tenant = client.tenant;
    client.model.borrow_mut().has_kept = true;
    let send = move |node: Cluster| async move { node.change_savings(tenant, change).await.map(drop).map_err(text) };
    world.request("change keep rules", send).await
}

/// Hidden facts are due, too, because their deletions will be cancelled.
fn expect_copies(client: &Client) {
    let numbers = client.numbers();
    let mut model = client.model.borrow_mut();
    model.rules_count += 1;
    for number in numbers.into_iter().filter(|number| is_important(*number)) {
        let has_trace = model.stored((Place::Own(Signal::Traces), number)) == State::Present;
        for signal in [Signal::Logs, Signal::Traces] {
            if model.stored((Place::Own(signal), number)) == State::Present {
                model.allow((Place::Kept(signal), number));
                model.due_copies.extend(has_trace.then_some((Place::Kept(signal), number)));
            }
        }
    }
}

/// Waits until all rules have passed the times of the items, and checks the copies.
pub(crate) async fn until_copied(world: &World, client: &Client) -> Option<()> {
    if client.model.borrow().due_copies.is_empty() {
        return Some(());
    }
    let rules_count = client.model.borrow().rules_count;
    let end_ms = Some(world.start_ms() - YOUNG_MS + MINUTE_MS);
    let has_passed = |node: &Cluster| {
        let rules = node.keep_progress(client.tenant);
        need(rules.values().filter(|rule| rule.copied_until_ms > end_ms).count() == rules_count, &rules)
    };
    world.on_all("the keep rules pass the stored traces", has_passed).await?;
    world.tell(&format!("{}: the keep rules have ended their passes", client.tenant));
    let due = std::mem::take(&mut client.model.borrow_mut().due_copies);
    for fact in due {
        client.model.borrow_mut().set(fact, State::Present);
    }
    for signal in [Signal::Logs, Signal::Traces] {
        read::check_place(world, client, Place::Kept(signal)).await?;
    }
    Some(())
}
