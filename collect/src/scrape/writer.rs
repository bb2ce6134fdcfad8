//! Gathers the scrapes of one burst, has the node's leadership confirmed, and stores them in one write.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::samples::Samples;
use super::{Promise, Scraper};
use crate::panics::COLLECTING;
use crate::scrape::env::ScrapeEnv;

/// Longest time that a scrape waits for others that have begun.
const GATHER: Duration = Duration::from_millis(25);
/// A write takes no more scrapes once it has so many samples.
const SAMPLES_MAX: u64 = 100_000;
/// No other node is elected so soon after a majority has confirmed a leader.
const LEASE: Duration = Duration::from_millis(800);

/// A shard, and the term in which this node leads it.
pub(super) type Lead = (u32, u64);

#[derive(Default)]
pub(super) struct Writer {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    waiting: Vec<Waiting>,
    samples: u64,
    /// Scrapes that have begun and are not waiting yet.
    open: usize,
    /// For each shard, the term and the beginning of its last confirmation.
    confirmed: BTreeMap<u32, (u64, Instant)>,
}

struct Waiting {
    lead: Lead,
    tenant: Arc<str>,
    samples: Samples,
    promise: Promise,
    until_ms: i64,
    is_owner: oneshot::Sender<bool>,
}

/// A scrape that has begun.
pub(super) struct Open<'a>(&'a Writer);

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.0.state().open -= 1;
        self.0.changed.notify_one();
    }
}

impl Open<'_> {
    /// Hands the samples over. Returns whether the node still has that lead, before they are stored.
    pub(super) async fn store(
        self,
        lead: Lead,
        tenant: Arc<str>,
        samples: Samples,
        promise: Promise,
        until_ms: i64,
    ) -> bool {
        let (is_owner, answer) = oneshot::channel();
        {
            let mut state = self.0.state();
            state.samples += samples.count();
            state.waiting.push(Waiting { lead, tenant, samples, promise, until_ms, is_owner });
        }
        drop(self);
        answer.await.unwrap_or(false)
    }
}

impl Writer {
    pub(super) fn open(&self) -> Open<'_> {
        self.state().open += 1;
        Open(self)
    }

    /// Whether a majority has confirmed a lead a moment ago, or does so now.
    pub(super) async fn leads(&self, env: &impl ScrapeEnv, (shard, term): Lead) -> bool {
        let is_fresh = |(confirmed, at): &(u64, Instant)| *confirmed == term && at.elapsed() < LEASE;
        if env.term(shard) != Some(term) {
            return false;
        }
        if self.state().confirmed.get(&shard).is_some_and(is_fresh) {
            return true;
        }
        self.confirm(env, &[shard]).await.get(&shard) == Some(&term)
    }

    async fn confirm(&self, env: &impl ScrapeEnv, shards: &[u32]) -> super::Terms {
        let began = Instant::now();
        let terms = env.confirm(shards).await;
        let confirmed = &mut self.state().confirmed;
        confirmed.retain(|shard, _| !shards.contains(shard));
        confirmed.extend(terms.iter().map(|(shard, term)| (*shard, (*term, began))));
        terms
    }

    async fn until(&self, is_reached: impl Fn(&State) -> bool) {
        while !is_reached(&self.state()) {
            self.changed.notified().await;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Stores scrapes until the future is dropped. A write that waits for a shard holds up no later one.
pub(super) async fn run<G: ScrapeEnv>(scraper: &Arc<Scraper<G>>) {
    let (writer, mut writes) = (&scraper.writer, JoinSet::new());
    loop {
        writer.until(|state| !state.waiting.is_empty()).await;
        let is_complete = writer.until(|state| state.open == 0 || state.samples >= SAMPLES_MAX);
        tokio::time::timeout(GATHER, is_complete).await.unwrap_or_default();
        let mut state = writer.state();
        state.samples = 0;
        writes.spawn(COLLECTING.contain(write(scraper.clone(), std::mem::take(&mut state.waiting))));
        while writes.try_join_next().is_some() {}
    }
}

async fn write<G: ScrapeEnv>(scraper: Arc<Scraper<G>>, scrapes: Vec<Waiting>) {
    let mut shards: Vec<u32> = scrapes.iter().map(|scrape| scrape.lead.0).collect();
    shards.sort_unstable();
    shards.dedup();
    let terms = scraper.writer.confirm(&scraper.env, &shards).await;
    let mut by_tenant: BTreeMap<Arc<str>, (Vec<Samples>, i64)> = BTreeMap::new();
    // The promises end with the write.
    let mut promises = Vec::new();
    for Waiting { lead: (shard, term), tenant, samples, promise, until_ms, is_owner } in scrapes {
        let leads = terms.get(&shard) == Some(&term);
        // The target's task may have ended meanwhile.
        is_owner.send(leads).unwrap_or_default();
        if leads {
            let (all, latest_ms) = by_tenant.entry(tenant).or_default();
            all.push(samples);
            promises.push(promise);
            *latest_ms = until_ms.max(*latest_ms);
        }
    }
    let Scraper { env, memory, .. } = &*scraper;
    let stores = by_tenant
        .into_iter()
        .map(|(tenant, (all, until_ms))| async move { env.store(&tenant, all, until_ms, memory).await });
    scraper.counts.duplicates(futures::future::join_all(stores).await.into_iter().sum());
}
