//! The life of one target on its owner: taking it over, scraping it at its times, and ending its series.
use std::collections::{HashMap, HashSet};
use std::io::Write;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::{Notify, OnceCell};
use tokio::time::{Instant, timeout, timeout_at};
use tracing::{debug, warn};
use trine_query::targets::LastScrape;
use trine_store::model::Labels;
use trine_store::model::signal::key_hash;

use super::Scraper;
use super::ending::selectors;
use super::fetch::{Failure, INLINE_BYTES_MAX};
use super::job::{Families, Job};
use super::known::{Known, Scrape};
use super::memory::Held;
use super::target::Target;
use super::writer::Lead;
use crate::panics::{COLLECTING, RESTART_PAUSE};
use crate::scrape::env::ScrapeEnv;

/// Time that the last owner has to store a scrape that it has begun.
const HANDOVER_MS: i64 = 1000;
/// The clock of the last owner may be so far ahead.
const AHEAD_MS: i64 = 5 * 60_000;
/// The lead is checked so long before a scrape, which then begins on time.
const CHECK_BEFORE_MS: i64 = 30;
/// Pause of a node that believes to lead a shard and gets no confirmation.
const UNCONFIRMED_PAUSE: Duration = Duration::from_millis(200);
/// Longest wait for the series of the last owner.
const INHERIT_PATIENCE: Duration = Duration::from_secs(2);

/// Queries for the newer samples of a target that is gone. Without an answer its series end with the lookback period.
const END_ATTEMPTS: usize = 3;

/// A target of this node.
pub(super) struct Owned {
    pub(super) job: Arc<Job>,
    pub(super) target: Target,
    lead: Mutex<Lead>,
    /// Tells that discovery has the target no more.
    pub(super) gone: Notify,
    shown: Mutex<Shown>,
}

#[derive(Clone, Default)]
pub(super) struct Shown {
    pub(super) last: Option<LastScrape>,
    pub(super) families: Option<Arc<Families>>,
}

impl Owned {
    pub(super) fn new(job: Arc<Job>, target: Target, lead: Lead) -> Self {
        Self { job, target, lead: Mutex::new(lead), gone: Notify::new(), shown: Mutex::default() }
    }

    pub(super) fn lead(&self) -> Lead {
        *self.lead.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Goes on under another lead. No other node may have owned the target in between.
    pub(super) fn pass_to(&self, lead: Lead) {
        *self.lead.lock().unwrap_or_else(PoisonError::into_inner) = lead;
    }

    pub(super) fn shown(&self) -> MutexGuard<'_, Shown> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The last scrapes of targets that a node takes over together. One query serves all those of a tenant.
#[derive(Default)]
pub(super) struct Pasts {
    interval_ms: AtomicI64,
    tenants: Mutex<HashMap<Arc<str>, Arc<OnceCell<Past>>>>,
}

/// Unix ms of the last scrape, by the labels of the target. `None` if the store has not answered.
type Past = Option<HashMap<Labels, i64>>;

impl Pasts {
    pub(super) fn expect(&self, target: &Target) {
        self.interval_ms.fetch_max(target.times.interval_ms, Ordering::Relaxed);
    }

    /// The time of the target's last scrape. Without an answer it is the last scheduled time before the takeover.
    async fn of(&self, env: &impl ScrapeEnv, target: &Target) -> Option<i64> {
        let taken_ms = env.now_ms();
        let cell = {
            let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
            tenants.entry(target.tenant.clone()).or_default().clone()
        };
        let ask = || async {
            env.reach(env.now_ms() + HANDOVER_MS.min(target.times.interval_ms / 4)).await;
            let asked_ms = env.now_ms();
            let from_ms = asked_ms - AHEAD_MS - 2 * self.interval_ms.load(Ordering::Relaxed);
            env.last_scrapes(&target.tenant, (from_ms, asked_ms + AHEAD_MS)).await
        };
        match cell.get_or_init(ask).await {
            Some(past) => past.get(&target.labels).copied(),
            None => Some(target.times.last(taken_ms)),
        }
    }
}

pub(super) struct Drive<G> {
    scraper: Arc<Scraper<G>>,
    owned: Arc<Owned>,
    /// `None` while a thread reads a large page.
    known: Option<Known>,
    /// Unix ms of the last scrape that counts, by any owner.
    last_ms: Option<i64>,
    _held: Held,
}

impl<G: ScrapeEnv> Drive<G> {
    pub(super) fn new(scraper: Arc<Scraper<G>>, owned: Arc<Owned>, held: Held) -> Self {
        Self { scraper, owned, known: None, last_ms: None, _held: held }
    }

    /// Runs until the target is gone, or until the task is aborted because the node has lost its shard.
    pub(super) async fn run(mut self, pasts: Arc<Pasts>) {
        let owned = self.owned.clone();
        tokio::select! {
            () = self.scrape_through_panics(pasts) => {}
            () = owned.gone.notified() => {}
        }
        self.end().await;
    }

    async fn scrape_through_panics(&mut self, mut pasts: Arc<Pasts>) {
        while !COLLECTING.contain(self.scrape_on(pasts)).await {
            // The known series may be half changed, so the target is taken over as if from another node.
            (self.known, self.last_ms) = (None, None);
            tokio::time::sleep(RESTART_PAUSE).await;
            pasts = Arc::default();
            pasts.expect(&self.owned.target);
        }
    }

    async fn scrape_on(&mut self, pasts: Arc<Pasts>) {
        let (scraper, owned) = (self.scraper.clone(), self.owned.clone());
        let (env, times) = (&scraper.env, owned.target.times);
        self.take_over(pasts).await;
        loop {
            let now_ms = env.now_ms();
            let due_ms = times.due(self.last_ms.filter(|last_ms| *last_ms < now_ms + AHEAD_MS), now_ms);
            let due_ms = if due_ms < now_ms { scraper.unscheduled.take(now_ms, times.next(now_ms)) } else { due_ms };
            env.reach(due_ms - CHECK_BEFORE_MS).await;
            // The clock was set back, so the scrape needs a new time.
            if env.now_ms() < now_ms - AHEAD_MS / 2 {
                continue;
            }
            let leads = || scraper.writer.leads(env, owned.lead());
            // The second check is for a node that has slept meanwhile.
            if !leads().await || !env.reach(due_ms).then(|()| leads()).await || !self.scrape().await {
                // No other node owns the target in this term, so the history stays true.
                tokio::time::sleep(UNCONFIRMED_PAUSE).await;
            }
        }
    }

    /// Learns the last scrape and its series from the store.
    async fn take_over(&mut self, pasts: Arc<Pasts>) {
        let Scraper { env, memory, .. } = &*self.scraper;
        let Owned { job, target, .. } = &*self.owned;
        let mut last_ms = pasts.of(env, target).await;
        drop(pasts);
        let mut known = Known::new(job, target, memory);
        if let Some(up_ms) = last_ms {
            let until_due = Duration::from_millis((target.times.next(up_ms) - env.now_ms()).max(0) as u64);
            let least = INHERIT_PATIENCE.min(Duration::from_millis(target.times.interval_ms as u64 / 4));
            let deadline = Instant::now() + until_due.max(least);
            let series = self.series_within((up_ms - 1, up_ms), deadline).await;
            known.inherit(job, target, &series);
            // A write is not atomic across shards. An owner that died in it may have stored a scrape without its `up`.
            // That time may lie ahead of this node's clock.
            let scheduled_ms = target.times.last(env.now_ms()).max(target.times.next(up_ms));
            let newer = self.series_within((scheduled_ms - 1, target.times.next(scheduled_ms) - 1), deadline).await;
            let newer: HashSet<Labels> = newer.into_iter().collect();
            last_ms = series.iter().any(|labels| newer.contains(labels)).then_some(scheduled_ms).or(last_ms);
        }
        (self.known, self.last_ms) = (Some(known), last_ms);
    }

    /// The series with the target's labels and a sample in a range. Empty without an answer before the deadline.
    async fn series_within(&self, range_ms: (i64, i64), deadline: Instant) -> Vec<Labels> {
        let (Scraper { env, queries, .. }, target) = (&*self.scraper, &self.owned.target);
        let ask = async {
            let _place = queries.acquire().await;
            env.series(&target.tenant, &target.labels, range_ms).await
        };
        timeout_at(deadline, ask).await.ok().flatten().unwrap_or_default()
    }

    /// Scrapes once. Returns whether the node still owns the target, and the scrape counts.
    async fn scrape(&mut self) -> bool {
        let (scraper, owned) = (self.scraper.clone(), self.owned.clone());
        let (Scraper { env, memory, counts, .. }, Owned { job, target, .. }) = (&*scraper, &*owned);
        let (open, began, time_ms) = (scraper.writer.open(), Instant::now(), target.times.stamp(env.now_ms()));
        let promise = scraper.unstored.promise(time_ms);
        let (targets, limit) = (job.target_count.load(Ordering::Relaxed), job.config.target_limit);
        let body = match limit > 0 && targets > limit {
            true => Err(Failure::TargetLimit { targets, limit }),
            false => {
                let fetched = timeout(Duration::from_millis(target.timeout_ms), env.fetch(job, target, memory)).await;
                fetched.unwrap_or_else(|_| Err(Failure::Timeout { url: target.url.to_string() }))
            }
        };
        let is_large = body.as_ref().is_ok_and(|body| body.bytes.len() > INLINE_BYTES_MAX);
        let (policy, reader) = (env.policy(&target.tenant), owned.clone());
        let mut known = self.known.take().unwrap_or_else(|| Known::new(job, target, memory));
        let stored = known.stored();
        let read = move || (known.read((&reader.job, &reader.target, &policy), body, time_ms), known);
        let read = if is_large { tokio::task::spawn_blocking(read).await } else { Ok(read()) };
        let Ok((mut scrape, known)) = read else { return false };
        let seconds = began.elapsed().as_secs_f64();
        known.report((job, target), &mut scrape, time_ms, seconds);
        counts.scraped(&scrape, target.times.interval_ms, self.last_ms.map(|last_ms| time_ms - last_ms));
        let Scrape { samples, failure, scraped, .. } = scrape;
        let families = known.families.clone();
        self.known = Some(known);
        let before_ms = self.last_ms.replace(time_ms);
        if !open.store(owned.lead(), target.tenant.clone(), samples, promise, target.times.next(time_ms)).await {
            self.last_ms = before_ms;
            self.known.iter_mut().for_each(|known| known.go_back(&stored));
            return false;
        }
        let error = failure.map(|failure| failure.to_string());
        error.iter().for_each(|error| log_failure(job, target, time_ms, error));
        *owned.shown() = Shown { last: Some(LastScrape { time_ms, seconds, samples: scraped, error }), families };
        true
    }

    /// Marks the series of a target that is gone as stale, unless another target goes on with them.
    async fn end(mut self) {
        let (Some(known), Some(last_ms)) = (self.known.take(), self.last_ms) else { return };
        let (Scraper { env, writer, .. }, target) = (&*self.scraper, &self.owned.target);
        let mut markers = known.markers(target, target.times.next(last_ms));
        drop(known);
        let promise = self.scraper.unstored.promise(target.times.next(last_ms));
        env.reach(env.now_ms() + 2 * target.times.interval_ms).await;
        let (selectors, covered) = selectors(&target.labels, &markers);
        let mut newer = HashSet::new();
        for labels in &selectors {
            let Some(found) = self.series_after(labels, last_ms).await else { return };
            newer.extend(found);
        }
        markers.others.retain(|(line, ..)| covered.contains(&line.hash) && !newer.contains(&line.hash));
        if !markers.others.is_empty() {
            writer
                .open()
                .store(self.owned.lead(), target.tenant.clone(), markers, promise, target.times.next(env.now_ms()))
                .await;
        }
    }

    /// Hashes of the series with some labels that have a sample after a time.
    async fn series_after(&self, labels: &Labels, last_ms: i64) -> Option<HashSet<u64>> {
        let (Scraper { env, queries, .. }, tenant) = (&*self.scraper, &self.owned.target.tenant);
        for _ in 0..END_ATTEMPTS {
            let place = queries.acquire().await;
            if let Some(found) = env.series(tenant, labels, (last_ms, env.now_ms() + AHEAD_MS)).await {
                return Some(found.iter().map(|labels| key_hash(tenant, labels.as_bytes())).collect());
            }
            drop(place);
            tokio::time::sleep(INHERIT_PATIENCE).await;
        }
        None
    }
}

/// Writes a failed scrape into the log, and into the job's `scrape_failure_log_file`.
fn log_failure(job: &Job, target: &Target, time_ms: i64, error: &str) {
    let (pool, url, path) = (&job.config.job_name, target.url.to_string(), job.config.scrape_failure_log_file.clone());
    debug!(job = pool, url, error, "a scrape has failed");
    if path.is_empty() {
        return;
    }
    let time = jiff::Timestamp::from_millisecond(time_ms).unwrap_or_default().to_string();
    let line = serde_json::json!({ "time": time, "level": "ERROR", "msg": error, "scrape_pool": pool, "target": url });
    tokio::task::spawn_blocking(move || {
        let file = std::fs::File::options().create(true).append(true).open(&path);
        if let Err(error) = file.and_then(|mut file| file.write_all(format!("{line}\n").as_bytes())) {
            warn!(path, %error, "a failed scrape is missing from `scrape_failure_log_file`");
        }
    });
}
