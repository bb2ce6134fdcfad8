//! One node of a cluster, from boot to stop.
mod access;
mod backups;
pub mod blocks;
mod boot;
mod deletions;
mod demotions;
mod dropping;
mod election;
mod erasure;
mod expiry;
mod first_voters;
mod flush;
pub(crate) mod founding;
mod jobs;
mod keeping;
mod kubernetes_events;
mod leave;
mod listen;
mod maintenance;
mod membership;
mod memory;
mod notes;
mod operations;
mod pools;
mod preflight;
mod queries;
pub(crate) mod questions;
mod recovery;
mod releases;
mod rules;
mod ruling;
mod scale_in;
mod scraping;
mod service;
mod services;
mod settings;
mod slowness;
mod snapshots;
mod stateful_set;
mod strangers;
mod tables;
mod tenant_deletions;
mod tier;
mod upgrade;
mod watches;
mod weights;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use trine_query::memory::QueryMemory;
use trine_query::promql::SegmentCache;
use trine_query::scatter::Scatter;
use trine_raft::OwnCertificate;
use trine_store::model::{Signal, Slot, Spreads};
use trine_store::shard::PartOutcome;

use crate::config::ClusterConfig;
use crate::context::NodeContext;
use crate::context::ask::{by_name, parts_by_name};
use crate::context::registers::ClusterRegisters;
use crate::error::wire_text::Refusal;
use crate::error::{Error, PeerError, WriteError};
use crate::host::healing::Healing;
use crate::ingest::limits::{OverRate, TenantLimits, Usage};
pub use crate::ingest::router::Haste;
use crate::ingest::spread::{NotSettled, SpreadView};
use crate::integrity::ledger::Verify;
use crate::meta::{self, MetaState};
use crate::rpc::proto;
pub use trine_raft::{Layer, Link, PeerZone};

pub use crate::backup_jobs::BackupWish;
pub use crate::balancer::status::resident_bytes;
pub use crate::context::{LiveNodes, NotReady, Replayed};
pub use access::{Credentials, TokenError};
pub use deletions::{DeleteError, FoundTraces, LineDeleteError, NotApplied};
pub use erasure::Erasure;
pub use flush::Flushed;
pub use maintenance::StandDownError;
pub use membership::RemoveError;
pub use operations::{OperationError, OperationView, Share, Wish, WishOptions, reason};
pub use recovery::{RecoveryError, RecoveryPlan};
pub use rules::RuleGroupError;
use services::Services;
pub use settings::{SettingsError, TakenChange};
pub use snapshots::SnapshotError;
pub use tenant_deletions::TenantError;
pub use upgrade::{Blocks, UpgradeError, UpgradeNode, UpgradeView};

/// Exit status of a node that the cluster has replaced or removed.
const EXIT_GONE: i32 = 78;

/// A running node; cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    context: Arc<NodeContext>,
    services: Arc<Services>,
    tasks: Arc<tokio::sync::Mutex<Vec<JoinHandle<()>>>>,
    /// Receives the error of a boot that fails.
    failed: Arc<tokio::sync::Mutex<oneshot::Receiver<Error>>>,
}

/// A node's scrub as the admin API shows it.
#[derive(Clone, Debug)]
pub struct ScrubView {
    pub record: meta::NodeRecord,
    pub progress: Result<proto::ScrubReply, PeerError>,
}

/// A node as the admin API shows it.
#[derive(Clone, Debug)]
pub struct NodeView {
    pub record: meta::NodeRecord,
    pub alive: bool,
    pub status: Result<proto::StatusReply, PeerError>,
}

impl Cluster {
    /// Takes the data directory and returns; the log is opened, and a cluster joined or created, in the background.
    /// Call [`Self::ready`] to see how far that is, and [`Self::failed`] to hear that it cannot be done.
    pub async fn start(config: ClusterConfig) -> Result<Self, Error> {
        let (context, damage) = boot::prepare(config)?;
        boot::start(context, damage)
    }

    /// Works like [`Self::start`] in virtual time. The caller's runtime runs the whole node.
    #[cfg(debug_assertions)]
    pub async fn start_on(
        config: ClusterConfig,
        host: Arc<dyn crate::host::virtual_host::VirtualHost>,
    ) -> Result<Self, Error> {
        let (mut context, damage) = boot::prepare(config)?;
        context.book.link().pipes.get_or_init(|| host.clone());
        context.virtual_host = Some(host);
        boot::start(context, damage)
    }

    /// Returns when the boot has failed, for good: end the process. Else it waits for ever. For one caller.
    pub async fn failed(&self) -> Error {
        match (&mut *self.failed.lock().await).await {
            Ok(error) => error,
            // Booted: what fails later is dealt with where it does.
            Err(_) => std::future::pending().await,
        }
    }

    /// Writes the parts of one request, all of one tenant and signal: see [`crate::ingest::router::Router::write`].
    pub async fn write(&self, parts: Vec<(u32, Bytes)>) -> Result<Vec<PartOutcome>, WriteError> {
        self.write_with(parts, Haste::MayWait).await
    }

    /// The same for a writer that may be in a hurry.
    pub async fn write_with(&self, parts: Vec<(u32, Bytes)>, haste: Haste) -> Result<Vec<PartOutcome>, WriteError> {
        let on_their_way = self.services.ledger.intake.begin(parts.iter().map(|(_, part)| part));
        let outcomes = self.services.router.write(parts, haste).await?;
        on_their_way.acknowledge(&outcomes);
        Ok(outcomes)
    }

    /// Counts facts that were refused before they became parts: see [`crate::integrity::ledger::Intake::reject`].
    pub fn reject(&self, tenant: &str, signal: Signal, reason: &'static str, facts: u64) {
        self.services.ledger.intake.reject(tenant, signal, reason, facts);
    }

    /// Limits of a tenant; `None` if it has none.
    pub fn limits(&self, tenant: &str) -> Option<Arc<TenantLimits>> {
        self.services.limits.of(tenant)
    }

    /// Takes the amount of a request out of its tenant's rate: samples for metrics, bytes for logs and traces.
    pub async fn admit(&self, tenant: &str, signal: Signal, amount: u64) -> Result<(), OverRate> {
        self.services.limits.admit(tenant, signal, amount).await
    }

    /// Takes an amount that has passed already out of its tenant's rate.
    pub fn charge(&self, tenant: &str, signal: Signal, amount: u64) {
        self.services.limits.charge(tenant, signal, amount);
    }

    /// The refusal of a request that comes now, if this node knows already that it is over its tenant's rate.
    pub fn over_rate(&self, tenant: &str, signal: Signal) -> Option<OverRate> {
        self.services.limits.closed(tenant, signal)
    }

    /// Use of a tenant's limits, by signal.
    pub async fn usage(&self, tenant: &str) -> [Usage; Signal::ALL.len()] {
        self.services.limits.usage(tenant).await
    }

    pub fn scatter(&self) -> Arc<dyn Scatter> {
        Arc::new(self.services.scatter.clone())
    }

    /// The same for queries that share one confirmation, as the rules of a group do. They may miss later writes.
    pub fn scatter_as_of_now(&self) -> Arc<dyn Scatter> {
        Arc::new(self.services.scatter.as_of_now())
    }

    /// Number of messages that this node has sent to confirm reads.
    pub fn confirmations_sent(&self) -> u64 {
        self.context.multi.get().map_or(0, |multi| multi.confirmations_sent())
    }

    /// Number of calls that this node has made for its queries.
    pub fn fragments_sent(&self) -> u64 {
        self.services.scatter.sent_count()
    }

    /// The connections to the other nodes.
    pub fn link(&self) -> &Link {
        self.context.book.link()
    }

    /// Registers of the shards that this node leads.
    pub fn registers(&self) -> &ClusterRegisters {
        &self.services.registers
    }

    /// State of the metrics from traces in each shard that this node leads.
    pub fn generators(&self) -> Vec<(u32, Arc<trine_store::generator::Status>)> {
        let handles = self.context.handles();
        let led = handles.values().filter(|handle| handle.group.status().is_leader);
        led.map(|handle| (handle.shard, handle.observed().generator.load_full())).collect()
    }

    /// The shard of a slot; 0 before the node belongs to a cluster.
    pub fn shard_of(&self, slot: Slot) -> u32 {
        self.context.shard_of(slot)
    }

    /// Places of log entries, as far as this node knows them.
    pub fn spreads(&self) -> Spreads {
        self.services.spreader.spreads()
    }

    /// Returns once the place of log entries at `time_ns` is settled and known here, or an error after some seconds.
    pub async fn settle(&self, time_ns: i64) -> Result<(), NotSettled> {
        self.services.spreader.settle(time_ns).await
    }

    /// The table of spread streams.
    pub fn spread_view(&self) -> SpreadView {
        SpreadView::of(&self.context)
    }

    /// Spreads a log stream (canonical labels) over `slots` slots from the entry time `from_ns` on, or as early as
    /// possible when that is 0. Gives the beginning.
    pub async fn spread(&self, tenant: &str, stream: &[u8], slots: u16, from_ns: i64) -> Result<i64, meta::Error> {
        let from_ns = self.services.spreader.spread(tenant, stream, slots, from_ns).await?;
        let stream = crate::ingest::spread::text_of(stream);
        tracing::info!(tenant, stream, slots, from_ns, "spreading a log stream on request");
        Ok(from_ns)
    }

    /// `Err` says why this node cannot serve yet, all of it.
    pub fn ready(&self) -> Result<(), NotReady> {
        self.context.ready().map_err(|reason| self.context.with_dns(reason))
    }

    /// `Err` says why this node cannot take requests at all: before it knows its cluster, and when it stops. In between
    /// some shards may still be opened; requests for those wait.
    pub fn serving(&self) -> Result<(), NotReady> {
        self.context.serving()
    }

    /// Progress of this node's replicas in applying their log again.
    pub fn replayed(&self) -> Replayed {
        self.context.boot.replayed()
    }

    /// Replicas that stopped by themselves and were opened again, since the process started: over their storage, and
    /// over panics.
    pub fn reopened(&self) -> [(&'static str, u64); 2] {
        self.services.reconciler.reopened()
    }

    /// Shows another certificate to other nodes, in new connections.
    pub fn show_certificate(&self, own: &OwnCertificate) -> Result<(), Error> {
        Ok(self.context.prove_identity(Some(own))?)
    }

    /// Whether other machines reach the node-to-node port, and nobody has to prove that it is a node.
    pub fn is_open(&self) -> bool {
        self.context.is_open()
    }

    pub fn meta(&self) -> Arc<MetaState> {
        self.context.meta()
    }

    pub fn node_id(&self) -> u64 {
        self.context.node_id()
    }

    pub fn config(&self) -> &ClusterConfig {
        &self.context.config
    }

    /// Counters of the write-ahead log.
    pub fn wal_stats(&self) -> trine_store::wal::WalStats {
        self.context.wal().map(trine_store::wal::Wal::stats).unwrap_or_default()
    }

    /// The account of the disk.
    pub fn disk(&self) -> &crate::host::disk::DiskGuard {
        &self.context.disk
    }

    /// Raw bytes that queries and merges have read from the indexes of blocks of log lines and spans.
    pub fn index_read_bytes(&self) -> u64 {
        self.context.budget.block_cache.index_read_bytes()
    }

    /// Bytes in heads that are not sealed yet.
    pub fn heads_bytes(&self) -> u64 {
        self.context.budget.heads_bytes()
    }

    /// Seals that this node has begun as a leader.
    pub fn seals(&self) -> &crate::shard::SealCounts {
        &self.context.seals
    }

    /// Counts of blocked threads.
    pub fn watchdog(&self) -> &crate::host::watchdog::Watchdog {
        &self.context.watchdog
    }

    /// Damage on this node, and its repair.
    pub fn healing(&self) -> &Healing {
        &self.context.healing
    }

    /// This node's own status.
    pub fn own_status(&self) -> proto::StatusReply {
        self.services.status(&self.context)
    }

    /// Names of the nodes with a vote in the metadata that do not run, if they are half of these nodes or more: the metadata
    /// has no majority then.
    pub fn metadata_missing(&self) -> Vec<String> {
        let (meta, live) = (self.context.meta(), self.context.live());
        let group = self.context.meta.get().map(|metadata| metadata.group.status());
        let voters: BTreeSet<u64> = group.iter().flat_map(|status| status.voters.values()).map(|node| node.0).collect();
        let missing: Vec<u64> = voters.iter().copied().filter(|node| !live.contains_key(node)).collect();
        if missing.is_empty() || missing.len() * 2 < voters.len() {
            return Vec::new();
        }
        missing.iter().filter_map(|node| Some(meta.nodes.get(node)?.name.clone())).collect()
    }

    /// Every node of the cluster with its status, asked at once.
    pub async fn nodes(&self) -> Vec<NodeView> {
        let (meta, live, me) = (self.context.meta(), self.context.live(), self.context.node_id());
        let asks = meta.nodes.values().map(|record| {
            let alive = record.id == me || live.contains_key(&record.id);
            async move {
                let status = if record.id == me {
                    Ok(self.services.status(&self.context))
                } else {
                    self.context.ask(record.id, &proto::StatusRequest::default()).await
                };
                NodeView { record: record.clone(), alive, status }
            }
        });
        join_all(asks).await
    }

    /// Damage on every node of the cluster, by the node's name; `Err` for a node that does not answer.
    pub async fn healing_of_all(&self) -> Vec<(String, Result<Vec<proto::HealingRecord>, PeerError>)> {
        let (meta, me) = (self.context.meta(), self.context.node_id());
        let records: Vec<proto::HealingRecord> = self.context.healing.records().into_iter().map(Into::into).collect();
        if !meta.nodes.contains_key(&me) {
            return vec![(self.context.config.node_name.clone(), Ok(records))];
        }
        let own = async { proto::HealingReply { records } };
        let replies = self.context.ask_all(&proto::HealingRequest::default(), own).await;
        parts_by_name(replies, |reply| reply.records)
    }

    /// Has a node's replicas made elsewhere, then forgets it and refuses it for good. A living node goes only with
    /// `drain`. Gives its id.
    pub async fn remove_node(&self, name: &str, drain: bool) -> Result<u64, RemoveError> {
        self.context.retire(name, drain).await
    }

    /// The metadata as of now in its file format, to be kept as a backup.
    pub fn export_metadata(&self) -> Result<Vec<u8>, Refusal> {
        let meta = self.context.meta.get().ok_or(Refusal::NoCluster)?;
        Ok(meta.machine.export_bytes())
    }

    /// Replicas whose replacement this node has brought to its end, since the process started.
    pub fn replicas_replaced(&self) -> u64 {
        self.services.reconciler.replaced()
    }

    /// Leaders that this node has begun to hand over for balance, since the process started.
    pub fn leader_moves(&self) -> u64 {
        self.services.reconciler.leader_moves()
    }

    /// Counts of what new replicas on this node have fetched since the process started.
    pub fn fetched(&self) -> crate::shard::FetchCounts {
        self.context.fetches.counts()
    }

    /// Failed searches for data to expire or to compact, since the process started.
    pub fn expiries_failed(&self) -> u64 {
        self.services.expiry.failed()
    }

    /// Blocks of an origin that seals and compactions have added on this node since the process started.
    pub fn new_blocks(&self, origin: crate::shard::BlockOrigin) -> u64 {
        self.services.new_blocks.count(origin)
    }

    /// Counts of this node's compactions since the process started.
    pub fn merged(&self) -> crate::shard::MergeCounts {
        self.services.merges.counts()
    }

    /// Facts of the signal before this time, in ms, have no room: they go from every shard. `i64::MIN`: there is room
    /// for all.
    pub fn room_from_ms(&self, signal: Signal) -> i64 {
        self.services.room.from_ms(signal)
    }

    /// Time in ms before which a replica on this node hides the tenant's facts. A longer retention does not move it back.
    /// `i64::MIN` once each shard's leader refuses such facts.
    pub fn expired_before_ms(&self, tenant: &str, signal: Signal) -> i64 {
        if self.context.meta().leaders_refuse_expired() {
            return i64::MIN;
        }
        let handles = self.context.handles();
        handles.values().map(|handle| handle.expired_before_ms(tenant, signal)).max().unwrap_or(i64::MIN)
    }

    /// Compactions that replicas of this node have noted and not carried out.
    pub fn compactions_pending(&self) -> usize {
        self.context.handles().values().map(|handle| handle.observed().pending.load().len()).sum()
    }

    /// Asks every node how far its scrub is, after starting one where none runs if `start`.
    pub async fn scrub(&self, start: bool) -> Vec<ScrubView> {
        let request = proto::ScrubRequest { to: None, start };
        let replies = self.context.ask_all(&request, async { self.scrub_here(start) }).await;
        replies.into_iter().map(|(record, progress)| ScrubView { record, progress }).collect()
    }

    /// The same for this node alone.
    pub fn scrub_here(&self, start: bool) -> proto::ScrubReply {
        if start {
            self.services.scrubber.start(false);
        }
        self.services.scrubber.progress()
    }

    /// Every node's books, by its name, after starting a verification where none runs if `verify`; without those of the
    /// replicas unless `books`. `Err` for a node that does not answer.
    pub async fn ledger(&self, verify: Verify, books: bool) -> Vec<(String, Result<proto::LedgerReply, PeerError>)> {
        let request =
            proto::LedgerRequest { to: None, verify: verify != Verify::No, books, cold: verify == Verify::WithCold };
        by_name(self.context.ask_all(&request, self.ledger_here(verify, books)).await)
    }

    async fn ledger_here(&self, verify: Verify, books: bool) -> proto::LedgerReply {
        if verify != Verify::No {
            self.services.ledger.start(verify == Verify::WithCold);
        }
        self.services.ledger.tell(books).await
    }

    /// Progress of this node's verification.
    pub fn verification(&self) -> proto::Verification {
        self.services.ledger.verification()
    }

    /// Rows of manifests on this node that do not balance.
    pub fn unbalanced_rows(&self) -> usize {
        let manifests = self.context.handles();
        manifests.values().map(|h| h.observed().manifest.load().ledger.imbalances().len()).sum()
    }

    /// The slots of the queries on this node.
    pub fn query_slots(&self) -> &trine_query::slots::Slots {
        &self.context.query_slots
    }

    /// The memory budget of this node.
    pub fn budget(&self) -> &Arc<crate::host::budget::Budget> {
        &self.context.budget
    }

    /// The account of the queries on this node.
    pub fn query_memory(&self) -> &QueryMemory {
        &self.context.budget.queries
    }

    /// Cache of answers over sealed data.
    pub fn segments(&self) -> &SegmentCache {
        &self.services.scatter.segments
    }

    /// Refuses new work, hands over the leaders that are left, closes replicas, raft and the log. Nothing acknowledged is lost
    /// either way. Call [`Self::leave`] first, so that no request is refused.
    pub async fn stop(&self) {
        self.context.leaving.send_replace(true);
        self.context.stopping.send_replace(true);
        if let Some(gossip) = self.context.gossip.get() {
            gossip.announce(&self.context.cluster_id(), false);
        }
        let tasks = std::mem::take(&mut *self.tasks.lock().await);
        for task in tasks {
            if let Err(error) = task.await
                && !error.is_cancelled()
            {
                tracing::warn!(%error, "a background task panicked");
            }
        }
        if let Some(multi) = self.context.multi.get() {
            multi.stop().await;
        }
        if let Some(gossip) = self.context.gossip.get() {
            gossip.stop();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::Path;

    use trine_store::shard::CompactionPolicy;

    use crate::config::{ClusterConfig, NamedSettings, Retention, RulerConfig};

    /// Settings of a node that no test starts.
    pub(crate) fn config(data_dir: &Path, join: &[&str]) -> ClusterConfig {
        let any = "127.0.0.1:1".parse().unwrap();
        ClusterConfig {
            data_dir: data_dir.to_owned(),
            node_name: "n1".into(),
            zone: String::new(),
            rpc_listen: any,
            gossip_listen: any,
            advertise_host: "127.0.0.1".into(),
            http_advertise: String::new(),
            join: join.iter().map(ToString::to_string).collect(),
            bootstrap_expect: 1,
            cluster_keys: vec![String::new()],
            node_certificate: None,
            shards_count: 1,
            replication_factor: 3,
            memory_budget_bytes: 1 << 30,
            head_age_ms_max: 1000,
            wal_bytes_soft: 1 << 30,
            disk_reserve_bytes: 1,
            scrub_interval_ms: 0,
            scrub_bytes_per_second: 1 << 30,
            pool_threads: 1,
            compaction: CompactionPolicy::default(),
            compaction_bytes_per_second: 0,
            retention: Retention::default(),
            named: NamedSettings::default(),
            quarantine_keep_ms: 0,
            snapshots_keep_ms: 0,
            object_store: None,
            object_store_url: None,
            enables_tier: false,
            own_tenant: "trine".into(),
            quarantine_bytes_max: 0,
            fetch_bytes_per_second: 0,
            fetches_max: 2,
            future_ms_max: 600_000,
            spread_lead_ms: 60_000,
            spread_bytes_per_second: 0,
            spread_after_ms: 60_000,
            version: String::new(),
            stop_delay_ms: 0,
            stop_grace_ms: 0,
            stateful_set: String::new(),
            ruler: RulerConfig::default(),
            kubernetes_events: None,
        }
    }
}
