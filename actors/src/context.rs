//! Configuration, identity and handles of a running node. Every service holds them, and each one owns its own state.
pub(crate) mod ask;
pub(crate) mod background;
mod commands;
pub(crate) mod file_settings;
mod leaders;
mod presence;
mod progress;
pub mod registers;
mod slots;
mod waiting;
mod work;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::watch;
use trine_collect::net::resolve_address;
use trine_query::drop_rules::{CompiledDrops, TenantDrops};
use trine_query::rules::group::{Language, Rule};
use trine_query::slots::Slots;
use trine_raft::{Address, Credentials, CredentialsError, Group, GroupId, Multi, NodeId, OwnCertificate, PeerBook};
use trine_store::model::{Demotions, SLOTS, Slot, Spreads};
use trine_store::shard::ShardView;
use trine_store::wal::Wal;

use self::file_settings::FileSettings;
use crate::config::ClusterConfig;
use crate::gossip::{self, Gossip};
use crate::host::budget::Budget;
use crate::host::clock::unix_ms;
use crate::host::clock_skew::ClockSkew;
use crate::host::disk::DiskGuard;
use crate::host::healing::Healing;
use crate::host::identity::Identity;
use crate::host::level::{Level, speaks_tls};
use crate::host::slowness::Verdicts;
use crate::host::watchdog::Watchdog;
use crate::meta::{MetaMachine, MetaState, NodeRecord};
use crate::rpc::{Peers, proto};
use crate::shard::cold::Cold;
use crate::shard::{Fetches, Pool, SealCounts, ShardHandle};

pub(crate) use commands::COMMAND_PATIENCE;
use leaders::LeaderHints;
pub(crate) use presence::Presence;
use progress::BootProgress;
pub use progress::Replayed;
pub(crate) use progress::size;
use slots::SlotTable;
pub use waiting::{LiveNodes, NotReady};

/// Tells what a node knows of the use of tokens, as a document of the surfaces.
pub(crate) type TellAccess = Arc<dyn Fn() -> Vec<u8> + Send + Sync>;
/// Returns the pools of the surfaces, with their names.
pub(crate) type TellPools = Arc<dyn Fn() -> Vec<(&'static str, trine_store::fair::Report)> + Send + Sync>;
/// Returns the running queries of this node, or stops the one with an id.
pub(crate) type TellQueries = Arc<dyn Fn(Option<&str>) -> Vec<u8> + Send + Sync>;

/// The metadata group on this node.
pub(crate) struct MetaGroup {
    pub(crate) group: Group,
    pub(crate) machine: Arc<MetaMachine>,
    pub(crate) state: watch::Receiver<Arc<MetaState>>,
    /// Places of log entries in `state`, in the form that writers use.
    pub(crate) spreads: watch::Receiver<Spreads>,
    /// Demoted labels in `state`, in the form that writers use.
    pub(crate) demotions: watch::Receiver<Demotions>,
    pub(crate) drops: CompiledDrops,
}

/// The node's write-ahead log.
#[derive(Debug)]
pub(crate) struct NodeLog {
    pub(crate) wal: Wal,
    /// Streams that recovery found damaged, and their losses.
    pub(crate) corrupt_streams: BTreeMap<u64, String>,
}

/// The selectors that a node's surfaces note for the usage report.
pub trait UsageNotes: Send + Sync {
    /// Counts one evaluation of a group.
    fn note_rules(&self, tenant: &str, language: Language, rules: &[Rule]);

    /// Returns the notes of a tenant as a document.
    fn tell(&self, tenant: &str) -> Vec<u8>;

    /// Drops the notes of a deleted tenant. Blocks the thread.
    fn discard(&self, tenant: &str);
}

/// The context that all services of a node hold.
///
/// Its parts lie behind a trait object to shorten the build. The compiler proves each future with a context to be `Send`,
/// and would walk through the thousands of types in the parts each time. It caches no such proof in an `async_trait`.
pub(crate) struct NodeContext(Box<dyn DerefMut<Target = Parts> + Send + Sync>);

impl Deref for NodeContext {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}

impl DerefMut for NodeContext {
    fn deref_mut(&mut self) -> &mut Parts {
        &mut self.0
    }
}

pub(crate) struct Parts {
    pub(crate) config: ClusterConfig,
    pub(crate) identity: Mutex<Identity>,
    /// Set once the node knows its cluster.
    pub(crate) multi: OnceLock<Arc<Multi>>,
    pub(crate) book: Arc<PeerBook>,
    pub(crate) peers: Arc<Peers>,
    /// Set once the log is open; nothing needs it before.
    pub(crate) log: OnceLock<Arc<NodeLog>>,
    pub(crate) gossip: OnceLock<Gossip>,
    /// Entries of `join` that DNS did not resolve at the last lookup.
    pub(crate) unresolved: ArcSwap<Vec<String>>,
    /// Set once the metadata group is open.
    pub(crate) meta: OnceLock<MetaGroup>,
    /// Replicas that run on this node, by shard.
    pub(crate) handles: ArcSwap<BTreeMap<u32, ShardHandle>>,
    /// Shards whose replica here is closed after damage or a panic, with the reason.
    pub(crate) closed: ArcSwap<BTreeMap<u32, String>>,
    pub(crate) leaders: LeaderHints,
    pub(crate) slots: SlotTable,
    pub(crate) boot: Arc<BootProgress>,
    pub(crate) budget: Arc<Budget>,
    pub(crate) disk: Arc<DiskGuard>,
    pub(crate) cold: Arc<Cold>,
    pub(crate) clocks: ClockSkew,
    /// Whether another node is told to use a tier.
    pub(crate) peer_wants_tier: AtomicBool,
    pub(crate) presence: Presence,
    pub(crate) slowness: ArcSwap<Verdicts>,
    /// Settings that the files of the nodes agree on. They count while the cluster has no table of settings.
    pub(crate) declared: ArcSwapOption<FileSettings>,
    /// Pool of the shards: encoding and sealing. Queries have another one, so that neither starves the other.
    pub(crate) pool: Pool,
    pub(crate) query_slots: Slots,
    pub(crate) seals: Arc<SealCounts>,
    pub(crate) watchdog: Arc<Watchdog>,
    /// Bounds what new replicas fetch.
    pub(crate) fetches: Arc<Fetches>,
    /// Progress of the backfill that this node evaluates.
    pub(crate) backfill: ArcSwapOption<proto::BackfillStatus>,
    work: Mutex<work::OwnWork>,
    /// Tells other nodes of the use of tokens here.
    pub(crate) access: OnceLock<TellAccess>,
    pub(crate) pools: OnceLock<TellPools>,
    pub(crate) queries: OnceLock<TellQueries>,
    pub(crate) notes: OnceLock<Arc<dyn UsageNotes>>,
    /// Damage that was found on this node.
    pub(crate) healing: Healing,
    /// Turns true when the node is asked to stop. It leads nothing and is not ready from then on, but answers every request.
    pub(crate) leaving: watch::Sender<bool>,
    /// Time of the request to stop. Nodes take their turns in this order.
    pub(crate) leaving_unix_ms: OnceLock<u64>,
    /// Turns true when the node closes its replicas. Every wait for another node ends then.
    pub(crate) stopping: watch::Sender<bool>,
    pub(crate) started_unix_ms: u64,
    pub(crate) started: tokio::time::Instant,
    /// Set while the metadata is damaged: the reason why the node still waits.
    pub(crate) damage: ArcSwapOption<String>,
    /// Whether this node has been ready since its start.
    served: AtomicBool,
    empty_meta: Arc<MetaState>,
    /// Set for a node in virtual time.
    #[cfg(debug_assertions)]
    pub(crate) virtual_host: Option<Arc<dyn crate::host::virtual_host::VirtualHost>>,
}

impl NodeContext {
    /// The context of a node that has not looked at its log or its cluster yet.
    pub(crate) fn new(config: ClusterConfig, identity: Identity, healing: Healing) -> Self {
        let book = Arc::new(PeerBook::with_resolver(|name| Box::pin(async move { resolve_address(&name).await })));
        book.link().limit_compression(config.memory_budget_bytes / 10);
        let budget = Arc::new(Budget::new(config.memory_budget_bytes));
        let disk = Arc::new(DiskGuard::new(&config.data_dir, &config.node_name, config.disk_reserve_bytes));
        let parts = Parts {
            identity: Mutex::new(identity),
            multi: OnceLock::new(),
            peers: Arc::new(Peers::new(book.clone(), config.memory_budget_bytes)),
            book,
            log: OnceLock::new(),
            gossip: OnceLock::new(),
            unresolved: ArcSwap::default(),
            meta: OnceLock::new(),
            handles: ArcSwap::default(),
            closed: ArcSwap::default(),
            leaders: LeaderHints::default(),
            slots: SlotTable::default(),
            boot: Arc::new(BootProgress::default()),
            cold: Arc::new(Cold::new(
                config.object_store.clone(),
                &config.data_dir,
                disk.total_bytes(),
                budget.shares.cold,
            )),
            budget,
            disk,
            clocks: ClockSkew::new(config.future_ms_max, &config.data_dir),
            peer_wants_tier: AtomicBool::new(false),
            presence: Presence::default(),
            slowness: ArcSwap::default(),
            declared: ArcSwapOption::default(),
            pool: Pool::new(config.pool_threads),
            query_slots: Slots::new(config.pool_threads),
            seals: Arc::default(),
            watchdog: Arc::default(),
            fetches: Arc::new(Fetches::new(config.fetches_max, config.fetch_bytes_per_second)),
            backfill: ArcSwapOption::default(),
            work: Mutex::default(),
            access: OnceLock::new(),
            pools: OnceLock::new(),
            queries: OnceLock::new(),
            notes: OnceLock::new(),
            healing,
            leaving: watch::Sender::new(false),
            leaving_unix_ms: OnceLock::new(),
            stopping: watch::Sender::new(false),
            started_unix_ms: unix_ms(),
            started: tokio::time::Instant::now(),
            damage: ArcSwapOption::default(),
            served: AtomicBool::new(false),
            empty_meta: Arc::default(),
            #[cfg(debug_assertions)]
            virtual_host: None,
            config,
        };
        Self(Box::new(Box::new(parts)))
    }

    /// Ends the process, or only this node in virtual time.
    #[expect(clippy::disallowed_methods, reason = "the owner of the exit")]
    pub(crate) fn exit(&self, status: i32) -> ! {
        #[cfg(debug_assertions)]
        if let Some(host) = &self.virtual_host {
            host.exit(status);
        }
        std::process::exit(status)
    }

    pub(crate) fn node_id(&self) -> u64 {
        self.identity.lock().unwrap_or_else(PoisonError::into_inner).node_id
    }

    pub(crate) fn cluster_id(&self) -> String {
        self.identity.lock().unwrap_or_else(PoisonError::into_inner).cluster.clone()
    }

    /// The metadata as of the last applied entry; empty before the node belongs to a cluster.
    pub(crate) fn meta(&self) -> Arc<MetaState> {
        self.meta.get().map_or_else(|| self.empty_meta.clone(), |m| m.state.borrow().clone())
    }

    /// Drop rules of a tenant, in the form that writers use.
    pub(crate) fn drops(&self, tenant: &str) -> Option<Arc<TenantDrops>> {
        if self.config.ruler.no_rules {
            return None;
        }
        let meta = self.meta.get()?;
        let savings = meta.state.borrow().savings.of(tenant)?.clone();
        meta.drops.of(tenant, &savings)
    }

    /// Log index up to which this node has applied the metadata.
    pub(crate) fn meta_index(&self) -> u64 {
        self.meta.get().and_then(|meta| meta.group.status().applied).map_or(0, |position| position.index)
    }

    /// The shard of a slot, without a lock or a count that decoders would share.
    pub(crate) fn shard_of(&self, slot: Slot) -> u32 {
        self.slots.get(slot).unwrap_or_else(|| self.meta().shard_of(slot))
    }

    /// Places of log entries, as far as this node has applied the metadata.
    pub(crate) fn spreads(&self) -> Spreads {
        self.meta.get().map_or_else(Spreads::default, |meta| meta.spreads.borrow().clone())
    }

    /// Whether this node's table of slots has every split of a replica. Until then, the table gives it slots that it has lost.
    pub(crate) fn knows_splits_of(&self, view: &ShardView) -> bool {
        let end = view.share().map(|share| share.slots().end).filter(|end| *end < SLOTS);
        end.is_none_or(|end| self.shard_of(Slot(end)) != view.shard)
    }

    pub(crate) fn handles(&self) -> Arc<BTreeMap<u32, ShardHandle>> {
        self.handles.load_full()
    }

    pub(crate) fn live(&self) -> gossip::Peers {
        self.gossip.get().map(|g| g.live().borrow().clone()).unwrap_or_default()
    }

    /// Replicas of a shard once the cluster has as many nodes. `None` while the nodes do not agree on it.
    pub(crate) fn replication_factor(&self) -> Option<usize> {
        let of_table = self.meta().settings.as_ref().map(|table| table.rows.replication_factor());
        of_table.or_else(|| Some(self.declared.load().as_ref()?.replication_factor))
    }

    /// Live nodes whose disk has room; all live nodes when none has.
    pub(crate) fn with_room(&self, peers: &gossip::Peers) -> BTreeSet<u64> {
        let roomy: BTreeSet<u64> = peers.iter().filter(|(_, p)| !p.disk_full).map(|(id, _)| *id).collect();
        if roomy.is_empty() { peers.keys().copied().collect() } else { roomy }
    }

    pub(crate) fn node_name(&self, node: u64) -> String {
        self.meta().nodes.get(&node).map_or_else(|| format!("node {node}"), |n| n.name.clone())
    }

    /// The node to try for a shard: what raft says here, what another node has said, or any replica in turn.
    pub(crate) fn leader_of(&self, shard: u32, attempt: u32) -> Option<u64> {
        if let Some(handle) = self.handles.load().get(&shard)
            && let Some(node) = handle.group.leader_node()
        {
            return Some(node.0);
        }
        self.leaders.get(shard).or_else(|| {
            let meta = self.meta();
            let replicas = &meta.shards.get(&shard)?.replicas;
            replicas.get(attempt as usize % replicas.len().max(1)).map(|r| r.node)
        })
    }

    /// Views of those shards of the list that this node leads for certain, and the others with their leader if known.
    pub(crate) async fn confirmed_views(&self, shards: &[u32]) -> (Vec<Arc<ShardView>>, Vec<(u32, Option<u64>)>) {
        let handles = self.handles.load_full();
        let here: Vec<&ShardHandle> = shards.iter().filter_map(|s| handles.get(s)).collect();
        let groups: Vec<GroupId> = here.iter().map(|h| h.group.id()).collect();
        let confirmed = match self.multi.get() {
            Some(multi) => multi.confirm(&groups).await,
            None => Vec::new(),
        };
        let mut not_led: Vec<_> = shards.iter().filter(|s| !handles.contains_key(s)).map(|s| (*s, None)).collect();
        let mut views = Vec::with_capacity(here.len());
        for (handle, result) in here.into_iter().zip(confirmed) {
            match result {
                // Taken after the confirmation: it contains everything acknowledged before the query began (P2).
                Ok(()) => views.push(handle.view()),
                Err(_) => {
                    let me = self.node_id();
                    let leader = handle.group.status().leader.map(|(_, node)| node.0).filter(|n| *n != me);
                    not_led.push((handle.shard, leader));
                }
            }
        }
        (views, not_led)
    }

    /// Does work that may wait for other nodes. `None` when the node closes its replicas before it is done.
    pub(crate) async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut stopping = self.stopping.subscribe();
        tokio::select! {
            done = work => Some(done),
            _ = stopping.wait_for(|stopping| *stopping) => None,
        }
    }

    /// Whether a node is much slower than a majority. Requests should not wait for it.
    pub(crate) fn is_slow(&self, node: u64) -> bool {
        self.slowness.load().report(node).cause.is_some()
    }

    /// Whether this node hands over each leader that has an heir.
    pub(crate) fn yields_leaders(&self) -> bool {
        self.must_lead_nothing() || self.is_slow(self.node_id())
    }

    /// Whether this node is to lead nothing, because it is leaving, has a wrong clock or is in maintenance.
    pub(crate) fn must_lead_nothing(&self) -> bool {
        *self.leaving.borrow()
            || self.clocks.wrong_s().is_some()
            || self.meta().in_maintenance(self.node_id(), unix_ms())
    }

    /// The write-ahead log, once it is open.
    pub(crate) fn wal(&self) -> Option<&Wal> {
        self.log.get().map(|log| &log.wal)
    }

    /// Notes the node-to-node address of a node.
    pub(crate) fn remember(&self, node: &NodeRecord) {
        if !node.rpc.is_empty() {
            self.book.set(NodeId(node.id), node.address());
        }
    }

    /// Uses the keys of the configuration, and perhaps a certificate, for connections between nodes.
    pub(crate) fn prove_identity(&self, own: Option<&OwnCertificate>) -> Result<(), CredentialsError> {
        let all = &self.config.cluster_keys;
        let keys: Vec<&str> = all.iter().map(String::as_str).filter(|key| !key.is_empty()).collect();
        if !keys.is_empty() || own.is_some() {
            // The first key is what this node shows. An empty one means that others know none yet.
            let only_accepts = own.is_none() && all.first().is_some_and(String::is_empty);
            self.book.link().set(Credentials::new(&keys, own)?, only_accepts);
        }
        Ok(())
    }

    /// Whether nodes without a key belong to the cluster.
    fn accepts_open_nodes(&self) -> bool {
        self.config.node_certificate.is_none() && self.config.cluster_keys.iter().any(String::is_empty)
    }

    /// Whether other machines reach the node-to-node port, and nobody has to prove that it is a node.
    pub(crate) fn is_open(&self) -> bool {
        let is_open = !self.book.link().is_encrypted() || self.accepts_open_nodes();
        is_open && !self.config.rpc_listen.ip().is_loopback()
    }

    /// Whether some node may come without encryption: one without a key while the cluster gets one, or one of the first release before
    /// the upgrade is finalised.
    pub(crate) fn allows_plain(&self) -> bool {
        let meta = self.meta();
        let live = self.live();
        let mut nodes = meta.nodes.values().chain(live.values().map(|peer| &peer.node));
        self.accepts_open_nodes() || meta.level == Level::FIRST && nodes.any(|node| !speaks_tls(&node.version))
    }

    /// Address for a call to a node. It needs no DNS while gossip finds the node alive.
    pub(crate) fn address_of(&self, node: &NodeRecord) -> Address {
        let live = self.live();
        let own = live.get(&self.node_id()).and_then(|own| own.gossip);
        live.get(&node.id).map_or_else(|| node.address(), |peer| peer.address(own))
    }

    /// Adds a failure of DNS to the reason why this node is not ready, because it may be the cause.
    pub(crate) fn with_dns(&self, reason: NotReady) -> NotReady {
        let names = self.unresolved.load().join(", ");
        let is_local = matches!(reason, NotReady::Stopping | NotReady::OpeningLog { .. } | NotReady::WrongClock { .. });
        if is_local || names.is_empty() { reason } else { NotReady::NoDns { reason: Box::new(reason), names } }
    }

    /// Notes the addresses of live nodes.
    pub(crate) fn remember_live(&self, live: &gossip::Peers) {
        let own = live.get(&self.node_id()).and_then(|own| own.gossip);
        for (id, peer) in live.iter().filter(|(_, peer)| !peer.node.rpc.is_empty()) {
            self.book.set_address(NodeId(*id), peer.address(own));
        }
    }
}
