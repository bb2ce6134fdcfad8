//! `remote_write`: the leader of each shard reads the stored samples, and sends them to the receivers.
//!
//! There is no queue and no second log. A register says how far a shard has come. ADR 0049 has the reasons.
mod counts;
mod drive;
mod encode;
mod horizon;
mod position;
mod receiver;
mod requests;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use tokio::task::JoinHandle;
use tracing::{debug, info};
use trine_collect::config::RemoteWrites;
use trine_collect::scrape::{ScrapeEnv, Scraper};
use trine_store::model::signal::key_hash;

use self::drive::Drive;
use self::horizon::Horizon;
use self::receiver::Receiver;
use crate::context::NodeContext;
use crate::context::registers::{ClusterRegisters, RegisterChange};
use crate::error::chain;
use crate::meta::Setting;
use crate::ruler::Ruler;
use crate::scraper::ClusterEnv;

/// Interval at which a node looks which shards it leads.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The position of a receiver is deleted when two sweeps in a row find it unused.
const SWEEP_EVERY: Duration = Duration::from_secs(3600);

/// Forwards the shards that this node leads.
pub(crate) struct Forwarder {
    context: Arc<NodeContext>,
    scraper: Arc<Scraper<ClusterEnv>>,
    ruler: Arc<Ruler>,
    registers: ClusterRegisters,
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

/// A shard that is being forwarded to a receiver. Dropping it ends that.
struct Running {
    receiver: Arc<Receiver>,
    term: u64,
    task: JoinHandle<()>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Forwarder {
    pub(crate) fn new(scraper: Arc<Scraper<ClusterEnv>>, ruler: Arc<Ruler>) -> Self {
        let context = scraper.env().context.clone();
        let registers = ClusterRegisters::new(context.clone());
        Self { context, scraper, ruler, registers, configured: ArcSwap::default(), horizon: Default::default() }
    }

    /// Forwards until the task is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let follow = async {
            let mut running = BTreeMap::new();
            loop {
                tokio::time::sleep(LOOK_EVERY).await;
                self.configure();
                self.settle(&mut running);
            }
        };
        let sweep = async {
            let mut unused = BTreeSet::new();
            loop {
                tokio::time::sleep(SWEEP_EVERY).await;
                unused = self.sweep(&unused).await;
            }
        };
        tokio::join!(follow, sweep);
    }

    /// Makes the receivers those of the configuration. Entries that have not changed go on.
    fn configure(&self) {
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
            self.scraper.env().router.late.forget();
        }
        self.configured.store(Arc::new(after));
    }

    /// Starts and ends tasks, so that there is one for each receiver and each shard that this node leads.
    fn settle(self: &Arc<Self>, running: &mut BTreeMap<(u64, u32), Running>) {
        let mut before = std::mem::take(running);
        for receiver in &self.configured.load().receivers {
            let mut terms = self.scraper.env().led();
            // The cluster that the backup is from may still send.
            if self.context.meta().is_unconfirmed() {
                terms.clear();
            }
            receiver.state().sent_ms.retain(|shard, _| terms.contains_key(shard));
            for (shard, term) in terms {
                let goes_on = |known: &Running| {
                    known.term == term && Arc::ptr_eq(&known.receiver, receiver) && !known.task.is_finished()
                };
                let start = || {
                    let task = tokio::spawn(Drive { forwarder: self.clone(), receiver: receiver.clone(), shard }.run());
                    Running { receiver: receiver.clone(), term, task }
                };
                let key = (receiver.id, shard);
                running.insert(key, before.remove(&key).filter(goes_on).unwrap_or_else(start));
            }
        }
    }

    /// Deletes the positions that were unused at the last sweep, too. Returns shard and version of all unused ones.
    async fn sweep(&self, before: &BTreeSet<(u32, u64)>) -> BTreeSet<(u32, u64)> {
        let configured = self.configured.load_full();
        let mut unused = BTreeSet::new();
        // An entry that is missing by mistake must find its position again.
        if !configured.problems.is_empty()
            || self.ruler.configuration.is_missing()
            || !self.ruler.other_files().is_empty()
        {
            return unused;
        }
        for (shard, handle) in self.context.handles().iter().filter(|(_, handle)| handle.group.is_leader()) {
            for register in handle.registers(Bytes::from_static(&position::PREFIX)).await.unwrap_or_default() {
                if configured.receivers.iter().any(|receiver| position::key(receiver.id) == register.key) {
                    continue;
                }
                unused.insert((*shard, register.version));
                if before.contains(&(*shard, register.version)) {
                    let slot = position::slot(&handle.view());
                    let change =
                        RegisterChange { key: register.key, slot, replaces: register.version, value: Bytes::new() };
                    if let Err(error) = self.registers.write(*shard, change).await {
                        debug!(shard, %error, "the position of a removed receiver stays until the next sweep");
                    }
                }
            }
        }
        unused
    }

    fn tenant(&self) -> &str {
        &self.context.config.ruler.tenant
    }

    fn delay_ms(&self) -> i64 {
        self.context.meta().setting(Setting::RemoteWriteDelay) as i64
    }
}
