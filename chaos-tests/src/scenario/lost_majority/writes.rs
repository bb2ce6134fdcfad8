//! Writes with the times of their acknowledgements, which decide whether a recovered shard may lack them.
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use super::PATIENCE;
use crate::client::{Client, Outcome};
use crate::error::{Error, Result};
use crate::fact::{Run, Signal, now_ms};
use crate::oracle::Complaint;
use crate::scenario::check::require;
use crate::wait;
use crate::writers::Ledger;

/// Requests of each signal in a stage.
const REQUESTS: usize = 4;
/// Facts of a request. Samples and lines of so many facts reach every series and stream, and so every shard.
const FACTS: u64 = 24;

/// One client and all that it knows.
pub(super) struct Writes {
    pub(super) client: Client,
    pub(super) ledger: Arc<Ledger>,
    acknowledged_ms: BTreeMap<(Signal, u64), i64>,
}

impl Writes {
    pub(super) fn new() -> Self {
        Self { client: Client::new(), ledger: Ledger::new(Run::new("lost-majority")), acknowledged_ms: BTreeMap::new() }
    }

    /// Writes facts of all signals, and repeats each request until it is acknowledged.
    pub(super) async fn stage(&mut self, at: SocketAddr) -> Result<()> {
        for signal in (0..REQUESTS).flat_map(|_| Signal::ALL) {
            let batch = self.ledger.run.batch(signal, FACTS);
            wait::until("an acknowledgement", PATIENCE, || async {
                match self.ledger.write_again(&self.client, at, batch).await {
                    Outcome::Acknowledged => Ok(()),
                    other => Err(format!("{batch:?}: {other:?}")),
                }
            })
            .await?;
            let time_ms = now_ms();
            self.acknowledged_ms.extend(batch.numbers().map(|number| ((signal, number), time_ms)));
        }
        Ok(())
    }

    /// Reads everything. Only facts that were acknowledged from `from_ms` on may be missing. Returns their number.
    pub(super) async fn missing(&self, at: SocketAddr, from_ms: i64) -> Result<usize> {
        let mut complaints = Vec::new();
        for signal in Signal::ALL {
            let numbers = 0..self.ledger.run.taken(signal);
            let answer = wait::until("a complete answer", PATIENCE, || async {
                self.client.read(at, &self.ledger.run, signal, numbers.clone()).await.map_err(|error| error.to_string())
            });
            let answer = answer.await?;
            complaints.extend(self.ledger.oracle().check(signal, numbers, &answer));
        }
        let count = complaints.len();
        complaints.retain(|complaint| match complaint {
            Complaint::Lost { signal, number } => self.acknowledged_ms[&(*signal, *number)] < from_ms,
            _ => true,
        });
        if !complaints.is_empty() {
            return Err(Error::Facts { node: format!("the survivor, whose plan named Unix ms {from_ms}"), complaints });
        }
        require(count > 0, "the survivor lags, or the scenario would show nothing", count)?;
        Ok(count)
    }
}
