//! Clients that begin each write after the acknowledgement of the one before. A consistent backup has a prefix of each.
//!
//! Each write has one fact. Signals, series, streams and traces take turns, so most neighbours lie in different shards.
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::task::JoinSet;

use crate::client::{Client, Outcome};
use crate::error::{Error, Result};
use crate::fact::{Run, Signal};
use crate::scenario::check::require;

const CHAINS: usize = 2;
const SIGNALS: u64 = Signal::ALL.len() as u64;

/// The writes of one client.
pub(super) struct Chain {
    run: Run,
    acknowledged: AtomicU64,
}

/// Running clients.
pub(super) struct Chains {
    chains: Vec<Arc<Chain>>,
    stop: Arc<AtomicBool>,
    tasks: JoinSet<Result<()>>,
}

/// A backup, with the acknowledged writes of each chain before its start and after its end.
pub(super) struct Cut {
    pub(super) time_ms: i64,
    pub(super) before: Vec<u64>,
    pub(super) after: Vec<u64>,
}

impl Chains {
    pub(super) fn start(client: &Client, at: SocketAddr) -> Self {
        let mut all = Self { chains: Vec::new(), stop: Arc::default(), tasks: JoinSet::new() };
        for n in 0..CHAINS {
            let chain = Arc::new(Chain { run: Run::new(format!("chain-{n}")), acknowledged: AtomicU64::new(0) });
            all.tasks.spawn(write_until(all.stop.clone(), chain.clone(), client.clone(), at));
            all.chains.push(chain);
        }
        all
    }

    /// Acknowledged writes of each chain so far.
    pub(super) fn lengths(&self) -> Vec<u64> {
        self.chains.iter().map(|chain| chain.acknowledged.load(Ordering::SeqCst)).collect()
    }

    /// Ends the clients. No write may have failed.
    pub(super) async fn finish(self) -> Result<Vec<Arc<Chain>>> {
        self.stop.store(true, Ordering::Relaxed);
        self.tasks.join_all().await.into_iter().collect::<Result<()>>()?;
        Ok(self.chains)
    }
}

async fn write_until(stop: Arc<AtomicBool>, chain: Arc<Chain>, client: Client, at: SocketAddr) -> Result<()> {
    for signal in Signal::ALL.into_iter().cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
        let outcome = client.write(at, &chain.run, chain.run.batch(signal, 1)).await;
        require(outcome == Outcome::Acknowledged, "no write fails during backups", outcome)?;
        chain.acknowledged.fetch_add(1, Ordering::SeqCst);
    }
    Ok(())
}

/// Reads the chains from the restored backup at `at`.
pub(super) async fn check(chains: &[Arc<Chain>], client: &Client, at: SocketAddr, cut: &Cut) -> Result<()> {
    for (n, chain) in chains.iter().enumerate() {
        let mut steps = Vec::new();
        for (turn, signal) in (0..).zip(Signal::ALL) {
            let answer = client.read(at, &chain.run, signal, 0..chain.run.taken(signal)).await;
            let answer = answer.map_err(|error| Error::Request { url: at.to_string(), reason: error.to_string() })?;
            require(answer.altered.is_empty(), "a backup alters no fact", &answer.altered)?;
            steps.extend(answer.numbers.iter().map(|number| number * SIGNALS + turn));
        }
        // One more write was on its way when the backup ended.
        let flaw = flaw(steps, cut.before[n]..=cut.after[n] + 1);
        require(flaw.is_none(), "a backup is a consistent cut", (&chain.run.name, cut.time_ms, flaw))?;
    }
    Ok(())
}

/// Says why these steps are not a prefix of their chain with one of these lengths.
fn flaw(mut steps: Vec<u64>, lengths: RangeInclusive<u64>) -> Option<String> {
    steps.sort_unstable();
    if let Some((expected, found)) = (0..).zip(&steps).find(|(expected, found)| expected != *found) {
        return Some(format!("write {found} stands in the place of write {expected}"));
    }
    (!lengths.contains(&(steps.len() as u64))).then(|| format!("{} writes instead of {lengths:?}", steps.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prefix_of_the_right_length_passes() {
        assert_eq!(flaw(vec![2, 0, 1], 2..=3), None);
        for wrong in [&[0, 2][..], &[1, 2], &[0, 1, 1], &[0], &[0, 1, 2, 3]] {
            assert!(flaw(wrong.to_vec(), 2..=3).is_some(), "{wrong:?}");
        }
    }
}
