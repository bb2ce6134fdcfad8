//! Has all nodes count their facts again. The books must balance.
use tokio::time::sleep;
use trine_actors::Cluster;
use trine_actors::integrity::ledger::{Verdict, Verify};

use crate::virtual_faults::workload::journal::Wrong;
use crate::virtual_faults::workload::world::{PAUSE, World, text};

/// Looks at one recount. It is then begun again, because it fails for a replica that moves.
const LOOKS: usize = 25;

pub(crate) async fn check(world: &World) -> Option<()> {
    let verdict = world.request("recount the ledger", recount).await?;
    world.count("ledgers recounted", 1);
    world.demand(verdict.balanced == Some(true), Wrong::Ledger, &text(&verdict.imbalances))
}

async fn recount(node: Cluster) -> Result<Verdict, String> {
    let mut verdict = Verdict::new(node.ledger(Verify::WithCold, false).await);
    for _ in 0..LOOKS {
        sleep(PAUSE).await;
        verdict = Verdict::new(node.ledger(Verify::No, false).await);
        if verdict.balanced.is_some() {
            return Ok(verdict);
        }
    }
    Err(text(verdict.nodes))
}
