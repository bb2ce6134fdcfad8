//! `remote_write`: the leader of each shard reads the stored samples, and sends them to the receivers.
//!
//! There is no queue and no second log. A register says how far a shard has come. ADR 0049 has the reasons.
mod counts;
mod drive;
mod encode;
mod gather;
mod horizon;
mod position;
mod receiver;
mod requests;
mod source;
mod suspects;
#[cfg(test)]
mod tests;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tracing::info;
use trine_collect::config::RemoteWrites;
use trine_collect::scrape::{ScrapeEnv, Scraper};
use trine_store::model::signal::key_hash;

use self::drive::{Drive, Route};
pub(crate) use self::gather::Gather;
use self::horizon::Horizon;
use self::position::Position;
use self::receiver::Receiver;
use crate::context::NodeContext;
use crate::error::chain;
use crate::host::level::Level;
use crate::ingest::late::LateSamples;
use crate::jobs::{InRestore, Job, JobSpec, Jobs, Next, Owner, Situation, cursor};
use crate::meta::Setting;
use crate::ruler::Ruler;
use crate::scraper::ClusterEnv;

/// Interval at which a node looks for a changed configuration.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The cluster that a backup is from may still send, so a restored one waits for its confirmation.
const SEND: JobSpec = JobSpec {
    name: "forward",
    owner: Owner::ShardLeader,
    level: Level::SECOND,
    in_restore: InRestore::WaitsForConfirmation,
};

/// Forwards the shards that this node leads.
pub(crate) struct Forwarder {
    context: Arc<NodeContext>,
    scraper: Arc<Scraper<ClusterEnv>>,
    ruler: Arc<Ruler>,
    configured: ArcSwap<Configured>,
    /// The last answers of all nodes. The shards share them.
    horizon: tokio::sync::Mutex<Option<Horizon>>,
}

#[derive(Default)]
struct Configured {
    section: Arc<RemoteWrites>,
    is_enabled: bool,
    receivers: Vec<Arc<Receiver>>,
    /// A sentence for each entry that cannot be used.
    problems: Vec<String>,
}

/// Starts the jobs that follow the configuration, send samples, and forget removed receivers.
pub(crate) fn start(jobs: &Jobs, forwarder: &Arc<Forwarder>) {
    let (own, sending) = (forwarder.clone(), jobs.job(SEND));
    jobs.repeat(JobSpec::always("forward_receivers"), move || {
        own.configure(&sending);
        own.forget_lost_shards();
        std::future::ready(Ok(Next::After(LOOK_EVERY)))
    });
    let (own, driven) = (forwarder.clone(), forwarder.clone());
    jobs.each_with(SEND, move |now| own.routes(now), move |route| Drive::new(driven.clone(), route));
    let own = forwarder.clone();
    cursor::start_sweep::<Position>(jobs, "forward_sweep", &forwarder.context, move || own.receiver_ids());
}

impl Forwarder {
    pub(crate) fn new(scraper: Arc<Scraper<ClusterEnv>>, ruler: Arc<Ruler>) -> Self {
        let context = scraper.env().context.clone();
        Self { context, scraper, ruler, configured: ArcSwap::default(), horizon: Default::default() }
    }

    /// Makes the receivers those of the configuration. Entries that have not changed go on.
    fn configure(&self, sending: &Job) {
        let (section, external_labels) = self.ruler.remote_write();
        let meta = self.context.meta();
        let is_enabled = meta.setting(Setting::RemoteWriteEnabled) == 1;
        let before = self.configured.load_full();
        if meta.settings.is_none() && !is_enabled
            || Arc::ptr_eq(&section, &before.section) && is_enabled == before.is_enabled
        {
            return;
        }
        let mut after = Configured { section: section.clone(), is_enabled, ..Configured::default() };
        if is_enabled {
            after.problems.clone_from(&section.problems);
        } else if !section.entries.is_empty() && section != before.section {
            info!("remote_write has no effect; `trine admin settings set remote_write.enabled=true` turns it on");
        }
        let mut seen: BTreeMap<String, u32> = BTreeMap::new();
        for config in section.entries.iter().filter(|_| is_enabled) {
            // A new password keeps the position, and with a name so does a new URL.
            let name = if config.name.is_empty() { config.shown_url() } else { config.name.clone() };
            let occurrence = *seen.entry(name.clone()).and_modify(|count| *count += 1).or_default();
            let id = key_hash(self.tenant(), format!("{occurrence} {name}").as_bytes());
            let is_same = |known: &&Arc<Receiver>| {
                known.id == id && known.config == *config && known.external_labels == external_labels
            };
            let new = || Receiver::new(id, config.clone(), external_labels.clone(), &meta.cluster).map(Arc::new);
            match before.receivers.iter().find(is_same).cloned().map_or_else(new, Ok) {
                Ok(receiver) => after.receivers.push(receiver),
                Err(error) => after.problems.push(format!("remote_write {name:?} sends nothing: {}", chain(&error))),
            }
        }
        if after.receivers.is_empty() {
            self.late().forget();
        }
        self.configured.store(Arc::new(after));
        sending.wake();
    }

    /// One route for each receiver and each shard that this node leads.
    fn routes(&self, now: &Situation) -> Vec<Route> {
        let mut routes = Vec::new();
        for receiver in &self.configured.load().receivers {
            routes.extend(now.led.iter().map(|led| Route { receiver: receiver.clone(), led: *led }));
        }
        routes
    }

    /// The last position of a shard that this node no longer sends would hold all other shards back.
    fn forget_lost_shards(&self) {
        for receiver in &self.configured.load().receivers {
            let (terms, is_unconfirmed) = (self.scraper.env().led(), self.context.meta().is_unconfirmed());
            receiver.state().sent_ms.retain(|shard, _| terms.contains_key(shard) && !is_unconfirmed);
        }
    }

    /// Returns `None` while an entry may be missing by mistake, because it must find its position again.
    fn receiver_ids(&self) -> Option<BTreeSet<u64>> {
        let configured = self.configured.load_full();
        let is_complete = configured.problems.is_empty()
            && !self.ruler.configuration.is_missing()
            && self.ruler.other_files().is_empty();
        is_complete.then(|| configured.receivers.iter().map(|receiver| receiver.id).collect())
    }

    fn tenant(&self) -> &str {
        &self.context.config.ruler.tenant
    }

    fn late(&self) -> &LateSamples {
        &self.scraper.env().router.late
    }

    /// Whether all nodes can gather shards, and read the positions of delayed jobs.
    fn has_fourth_level(&self) -> bool {
        self.context.meta().level >= Level::FOURTH
    }

    fn delay_ms(&self) -> i64 {
        self.context.meta().setting(Setting::RemoteWriteDelay) as i64
    }
}
