//! Scraping: each target is scraped by the leader of the shard that has its slot.
//!
//! Start at [`Scraper`]. It knows the cluster only through [`ScrapeEnv`], so a simulation runs the same code. ADR 0026 has
//! the reasons.
mod counts;
mod drive;
mod ending;
mod env;
mod fetch;
mod job;
mod known;
mod listing;
mod memory;
mod page;
mod samples;
mod series;
#[cfg(test)]
mod simulation;
mod status;
mod target;
mod times;
mod unstored;
mod writer;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tracing::warn;

pub use self::counts::CountRow;
use self::counts::Counts;
use self::drive::{Drive, Owned, Pasts};
pub use self::env::{Policy, ScrapeEnv, Terms};
pub use self::fetch::{Body, Failure, fetch};
pub use self::job::Job;
use self::listing::{Lister, Listing};
pub use self::memory::{Held, Memory};
pub use self::samples::{Item, Samples};
pub use self::target::Target;
pub use self::unstored::{Promise, Unstored};
use trine_store::error_chain;

use self::times::Unscheduled;
use self::writer::Writer;
use super::config::Loaded;

/// Interval at which a node looks which targets it owns.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Memory of a target besides its series: task, labels and connection.
const TARGET_BYTES: u64 = 16 << 10;
/// Interval at which targets without room in memory are tried again.
const REFUSED_PAUSE: Duration = Duration::from_secs(5);
/// Time for which a target waits for the first leader of a new shard, which is mostly the node that has split the old one.
const SPLIT_PATIENCE: Duration = Duration::from_secs(3);
/// Queries for the series of single targets that run at once.
const QUERIES_AT_ONCE: usize = 2;

/// Scrapes the targets that this node owns.
pub struct Scraper<G> {
    env: G,
    /// Tenant of the targets that name none.
    tenant: Arc<str>,
    memory: Memory,
    counts: Counts,
    writer: Writer,
    unstored: Unstored,
    unscheduled: Unscheduled,
    queries: Semaphore,
    pools: Mutex<BTreeMap<String, Pool>>,
}

/// A job with its targets.
struct Pool {
    job: Arc<Job>,
    lister: Lister,
    /// The listing and the leaderships that `running` follows.
    settled: (Arc<Listing>, Terms),
    settled_at: Instant,
    running: HashMap<u64, Running>,
    /// Targets of this node that have no room in its memory.
    refused: usize,
    /// Targets that wait for the end of a split.
    waiting: usize,
}

/// A target that is being scraped. Dropping it ends that at once.
struct Running {
    owned: Arc<Owned>,
    task: Option<AbortHandle>,
    /// Time at which a split has left the target without an owner.
    waits_since: Option<Instant>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.iter().for_each(AbortHandle::abort);
    }
}

impl Running {
    /// Keeps the scraping of a target that is in `shard` now, which this node leads in `term` or not at all.
    ///
    /// A takeover costs seconds, and splits in a row would lose a scrape. So a target stays with its owner across a split.
    fn follow(mut self, env: &impl ScrapeEnv, shard: u32, term: Option<u64>) -> Option<Self> {
        let (old_shard, old_term) = self.owned.lead();
        if (shard, term) == (old_shard, Some(old_term)) {
            return Some(self);
        }
        if !env.has_only_split(old_shard, old_term) {
            return None;
        }
        let Some(term) = term else {
            // The old lead has ended, so the task scrapes nothing meanwhile.
            return (self.waits_since.get_or_insert_with(Instant::now).elapsed() < SPLIT_PATIENCE).then_some(self);
        };
        self.waits_since = None;
        (shard == old_shard || env.is_first_leader(shard)).then(|| {
            self.owned.pass_to((shard, term));
            self
        })
    }

    /// Lets the task mark the target's series as stale.
    fn end_as_gone(mut self) {
        self.task = None;
        self.owned.gone.notify_one();
    }
}

impl<G: ScrapeEnv> Scraper<G> {
    pub fn new(env: G, tenant: &str, memory_bytes: u64) -> Self {
        Self {
            env,
            tenant: Arc::from(tenant),
            memory: Memory::new(memory_bytes),
            counts: Counts::default(),
            writer: Writer::default(),
            unstored: Unstored::default(),
            unscheduled: Unscheduled::default(),
            queries: Semaphore::new(QUERIES_AT_ONCE),
            pools: Mutex::default(),
        }
    }

    /// Bytes of the targets, pages and samples.
    pub fn memory_bytes(&self) -> u64 {
        self.memory.held_bytes()
    }

    /// Names the setting that messages about missing memory advise to raise.
    pub fn with_memory_setting(mut self, setting: &'static str) -> Self {
        self.memory.setting = setting;
        self
    }

    pub fn env(&self) -> &G {
        &self.env
    }

    /// The scrapes and stale markers that are not stored yet.
    pub fn unstored(&self) -> &Unstored {
        &self.unstored
    }

    pub fn has_jobs(&self) -> bool {
        !self.pools().is_empty()
    }

    /// Scrapes until the future is dropped, or until nobody publishes a configuration any more.
    ///
    /// Calls `on_round` after each look at the targets.
    pub async fn run(self: Arc<Self>, configured: watch::Receiver<Arc<Loaded>>, on_round: impl Fn()) {
        let _ended = EndsAll(&self);
        tokio::select! {
            () = self.follow(configured, on_round) => {}
            () = writer::run(&self) => {}
        }
    }

    async fn follow(self: &Arc<Self>, mut configured: watch::Receiver<Arc<Loaded>>, on_round: impl Fn()) {
        configured.mark_changed();
        loop {
            tokio::select! {
                changed = configured.changed() => match changed {
                    Ok(()) => self.configure(&configured.borrow_and_update().clone()),
                    Err(_) => return,
                },
                () = tokio::time::sleep(LOOK_EVERY), if self.has_jobs() => {}
            }
            let (terms, pasts) = (self.env.led(), Arc::new(Pasts::default()));
            self.pools().values_mut().for_each(|pool| self.settle(pool, &terms, &pasts));
            on_round();
        }
    }

    /// Makes the pools those of a configuration. Jobs that have not changed go on.
    fn configure(&self, loaded: &Loaded) {
        let mut pools = self.pools();
        let mut before = std::mem::take(&mut *pools);
        for config in loaded.config.scrape_configs.iter().filter(|config| config.reason().is_none()) {
            let pool = match before.remove(&config.job_name) {
                Some(pool) if pool.job.config == *config => pool,
                changed => match Job::new(config.clone(), self.tenant.clone()) {
                    Ok(job) => Pool::new(Arc::new(job), changed),
                    Err(error) => {
                        warn!(job = config.job_name, error = error_chain(&error), "a scrape job cannot run");
                        before.extend(changed.map(|pool| (config.job_name.clone(), pool)));
                        continue;
                    }
                },
            };
            pools.insert(config.job_name.clone(), pool);
        }
        before.into_values().flat_map(|pool| pool.running.into_values()).for_each(Running::end_as_gone);
    }

    /// Starts and ends the scraping of targets, so that this node scrapes those of a pool that it owns.
    fn settle(self: &Arc<Self>, pool: &mut Pool, terms: &Terms, pasts: &Arc<Pasts>) {
        let Some(listing) = pool.lister.listing() else { return };
        let tries_again = (pool.refused > 0 && pool.settled_at.elapsed() >= REFUSED_PAUSE) || pool.waiting > 0;
        if Arc::ptr_eq(&listing, &pool.settled.0) && *terms == pool.settled.1 && !tries_again {
            return;
        }
        let mut before = std::mem::take(&mut pool.running);
        let refused_before = std::mem::take(&mut pool.refused);
        pool.waiting = 0;
        for (place, discovered) in listing.kept() {
            let shard = self.env.shard_of(place.slot);
            let known = before.remove(&place.id).filter(|known| Arc::ptr_eq(&known.owned.job, &pool.job));
            if pool.running.contains_key(&place.id) {
                continue;
            }
            let term = terms.get(&shard).copied();
            let running = match (known.and_then(|known| known.follow(&self.env, shard, term)), term) {
                (Some(known), _) => known,
                (None, None) => continue,
                (None, Some(term)) => {
                    let Some(held) = self.memory.hold_spare(TARGET_BYTES) else {
                        pool.refused += 1;
                        continue;
                    };
                    let Ok(target) = Target::new(&pool.job, &discovered()) else { continue };
                    let owned = Arc::new(Owned::new(pool.job.clone(), target, (shard, term)));
                    pasts.expect(&owned.target);
                    let drive = Drive::new(self.clone(), owned.clone(), held);
                    Running {
                        owned,
                        task: Some(tokio::spawn(drive.run(pasts.clone())).abort_handle()),
                        waits_since: None,
                    }
                }
            };
            pool.waiting += usize::from(running.waits_since.is_some());
            pool.running.insert(place.id, running);
        }
        if pool.refused > refused_before {
            let (job, targets) = (&pool.job.config.job_name, pool.refused);
            let setting = self.memory.setting;
            warn!(job, targets, "targets are not scraped for want of memory; raise `{setting}` or add nodes");
        }
        // A source that has not answered yet may still have the targets of the job's earlier version.
        let may_return = |Running { owned, .. }: &Running| {
            !listing.found.is_complete()
                && !Arc::ptr_eq(&owned.job, &pool.job)
                && terms.get(&owned.lead().0) == Some(&owned.lead().1)
        };
        let kept: Vec<_> = before.extract_if(|_, running| may_return(running)).collect();
        pool.running.extend(kept);
        before.into_values().for_each(Running::end_as_gone);
        (pool.settled, pool.settled_at) = ((listing, terms.clone()), Instant::now());
    }

    fn pools(&self) -> MutexGuard<'_, BTreeMap<String, Pool>> {
        self.pools.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Pool {
    /// The targets of the job's earlier version go on until the new one has found its own.
    fn new(job: Arc<Job>, before: Option<Self>) -> Self {
        let (lister, running) = before.map(|pool| (Some(pool.lister), pool.running)).unwrap_or_default();
        Self {
            lister: Lister::start(job.clone(), lister),
            job,
            settled: Default::default(),
            settled_at: Instant::now(),
            running,
            refused: 0,
            waiting: 0,
        }
    }
}

/// Ends all scrapes when it is dropped. Their tasks hold the scraper.
struct EndsAll<'a, G: ScrapeEnv>(&'a Scraper<G>);

impl<G: ScrapeEnv> Drop for EndsAll<'_, G> {
    fn drop(&mut self) {
        self.0.pools().clear();
    }
}
