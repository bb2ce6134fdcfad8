//! Verifying the books: every replica of this node is counted again, one at a time, slowly. One verification a node at
//! a time.
use std::sync::Arc;

use tracing::{error, info};

use super::NodeLedger;
use super::compare::imbalances_of;
use super::recount::recount;
use crate::error::chain;
use crate::host::pace::Pace;
use crate::rpc::proto::Verification;

/// Errors kept of one verification.
const ERRORS_MAX: usize = 256;

impl NodeLedger {
    /// Starts a verification in the background; `false` when one is running.
    pub(crate) fn start(self: &Arc<Self>, reads_cold: bool) -> bool {
        if !self.verifications.begin(Verification::default()) {
            return false;
        }
        let ledger = self.clone();
        tokio::spawn(async move {
            ledger.run(reads_cold).await;
            let done = ledger.verifications.end();
            let unbalanced = imbalances_of(&ledger.context.config.node_name, &done);
            for imbalance in &unbalanced {
                error!(%imbalance, "the ledger does not balance");
            }
            let Verification { facts_counted, errors, .. } = done;
            info!(
                facts = facts_counted,
                unbalanced = unbalanced.len(),
                uncounted = errors.len(),
                "verified the ledger"
            );
        });
        true
    }

    async fn run(&self, reads_cold: bool) {
        let (handles, unopened) = (self.context.handles(), self.unopened());
        {
            let mut state = self.verifications.update();
            state.shards_total = (handles.len() + unopened.len()) as u64;
            let errors = unopened.into_iter().take(ERRORS_MAX).map(|(shard, _, why)| format!("shard {shard}: {why}"));
            state.errors.extend(errors);
            let manifests = handles.values().map(|h| h.observed().manifest.load_full());
            state.bytes_total = manifests.map(|m| m.blocks.iter().map(|b| b.bytes).sum::<u64>()).sum();
        }
        let mut pace = Pace::new(self.context.config.scrub_bytes_per_second);
        for handle in handles.values() {
            if *self.context.stopping.borrow() {
                return self.verifications.update().errors.push("the node is stopping".into());
            }
            let counted = recount(self, handle, reads_cold, &mut pace).await;
            let mut state = self.verifications.update();
            match counted {
                Ok(recount) => state.recounts.push(recount),
                Err(error) if state.errors.len() < ERRORS_MAX => {
                    state.errors.push(format!("shard {}: {}", handle.shard, chain(&error)));
                }
                Err(_) => {}
            }
            state.shards_done += 1;
        }
    }
}
