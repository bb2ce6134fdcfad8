//! Live settings on this node: the retention and the time that leaders expire facts by, the first table of a cluster, and the
//! moment at which waiting changes are in force.
//!
//! The table is in the metadata (`meta::SettingsTable`). While there is none, the files of all nodes count together
//! (`declared`).
mod estimate;
mod hold;
mod notice;
mod time;
mod trail;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use tokio::time::Instant;
use tonic::{Code, Status};
use tracing::info;

pub(crate) use estimate::frees_bytes;

use crate::config::ClusterConfig;
use crate::config::retention_periods::{RetentionPeriods, RulesByTenant};
use crate::context::NodeContext;
use crate::context::ask::Question;
use crate::context::file_settings::FileSettings;
use crate::host::level::Level;
use crate::jobs::{Failure, Job, JobSpec, Jobs};
use crate::meta::{Command, MetaState, Setting, SettingValue, SettingsRows, SettingsTable};
use crate::rpc::{Call, proto};
use crate::shard::Expiry;

const TICK: Duration = Duration::from_secs(1);
/// Interval between questions to the other nodes once the cluster has a table: only their clocks count then.
const ASK_EVERY: Duration = Duration::from_secs(10);
/// Time limit for an answer.
const PATIENCE: Duration = Duration::from_secs(1);
/// Longest wait of a new cluster for nodes that are about to join it.
const JOIN_PATIENCE: Duration = Duration::from_secs(60);

/// The settings that a cluster is founded with. `None` for an open cluster, whose table can wait for the files of all nodes.
pub(crate) fn founding_rows(config: &ClusterConfig) -> Option<SettingsRows> {
    let mode = Some(config.named.first_access_mode).filter(|mode| *mode > 0)?;
    let mut rows = SettingsRows::new(&RetentionPeriods::from(&config.retention), config.replication_factor as u64);
    rows.cluster.insert(Setting::AccessMode, SettingValue::Number(mode));
    Some(rows)
}

/// Starts the job that applies the settings and keeps the trusted time.
pub(crate) fn start(jobs: &Jobs, context: &Arc<NodeContext>, expiry: Arc<Expiry>) {
    jobs.supervise_with(JobSpec::always("settings"), context.clone(), move |context, job| {
        keep(context, expiry.clone(), job)
    });
}

/// Keeps the settings of this node up to date.
async fn keep(context: Arc<NodeContext>, expiry: Arc<Expiry>, job: Job) {
    let (known, indexes) = (BTreeMap::new(), BTreeMap::new());
    let mut keeper = Keeper {
        started: Instant::now(),
        context: context.clone(),
        want_tier: BTreeSet::new(),
        expiry,
        known,
        indexes,
        asked: None,
        waits_since: None,
        told: false,
        streams: Default::default(),
    };
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let rounds = async {
        let mut backoff = job.backoff("");
        loop {
            ticks.tick().await;
            backoff.note(keeper.round().await);
        }
    };
    tokio::join!(rounds, time::watch(&context));
}

struct Keeper {
    context: Arc<NodeContext>,
    expiry: Arc<Expiry>,
    /// Settings in the files of the nodes.
    known: BTreeMap<u64, FileSettings>,
    /// Log index up to which each node had applied the metadata when it was asked.
    indexes: BTreeMap<u64, u64>,
    asked: Option<Instant>,
    /// Other nodes that are told to use a tier.
    want_tier: BTreeSet<u64>,
    /// Time from which keep rules have a day to catch up.
    started: Instant,
    /// Time since which this leader of the metadata waits for nodes that are about to join.
    waits_since: Option<Instant>,
    /// Whether the differences between this node's file and the table were logged.
    told: bool,
    /// The rows of the last round, and their rules for log streams. Reading these compiles regexes.
    streams: (SettingsRows, Arc<RulesByTenant>),
}

impl Keeper {
    async fn round(&mut self) -> Result<(), Failure> {
        let meta = self.context.meta();
        let members: BTreeSet<u64> = meta.nodes.keys().copied().filter(|node| !meta.is_drained(*node)).collect();
        let live: BTreeSet<u64> = self.context.live().into_keys().collect();
        let is_complete = meta.settings.is_some() && self.context.declared.load().is_some();
        let is_settled = self.context.clocks.settled_ms(meta.nodes_in_use()).is_some();
        if !is_complete || !is_settled || self.asked.is_none_or(|at| at.elapsed() >= ASK_EVERY) {
            self.asked = Some(Instant::now());
            self.ask(&members, &live).await;
        }
        // A node that was away may have a table of the past, with a shorter retention than today's.
        let is_current = self.indexes.values().all(|index| *index <= self.context.meta_index());
        let meta = self.context.meta();
        let declared = FileSettings::agree(&self.known, &members, &live).map(Arc::new);
        self.context.declared.store(declared.clone());
        let now_ms = self.context.clocks.median_ms(meta.nodes_in_use());
        let mut ages = declared.filter(|_| is_current && !meta.is_unconfirmed()).map(|declared| match &meta.settings {
            Some(table) => table.rows.ages(),
            None => declared.ages.clone(),
        });
        if let Some(table) = meta.settings.as_ref().filter(|table| table.rows != self.streams.0) {
            self.streams = (table.rows.clone(), Arc::new(table.rows.stream_rules()));
        }
        let mut rules = self.streams.1.clone();
        let ClusterConfig { own_tenant, retention, .. } = &self.context.config;
        if let Some((ages, streams)) = ages.as_mut().zip(retention.audit_trail.as_ref())
            && trail::has_begun(&meta)
        {
            trail::keep(own_tenant, streams, ages, Arc::make_mut(&mut rules));
        }
        let ages = ages.zip(now_ms).and_then(|(ages, now_ms)| self.held(&meta, ages, &mut rules, now_ms));
        // A confirmed time leaves keep rules as far behind as a start does.
        if meta.is_unconfirmed() || self.context.clocks.jump_ms() > 0 {
            self.started = Instant::now();
        }
        self.expiry.set_settled(self.context.clocks.settled_ms(meta.nodes_in_use()));
        self.expiry.set(ages.map(Arc::<RetentionPeriods>::new).zip(now_ms), rules, meta.next_replica);
        if let Some(table) = &meta.settings
            && !std::mem::replace(&mut self.told, true)
        {
            notice::tell_differences(&self.context.config, &table.rows);
        }
        let leads = self.context.meta.get().is_some_and(|meta| meta.group.status().is_leader);
        match &meta.settings {
            _ if !leads => self.waits_since = None,
            None if meta.level > Level::FIRST => self.start_table(&meta, &members).await?,
            None => {}
            Some(table) => {
                let enforced = self.enforce(table, meta.nodes_in_use()).await;
                enforced.and(self.forget_drops(&meta, now_ms).await)?;
            }
        }
        Ok(())
    }

    /// The retention with the time that keep rules need. `None` while nothing should expire.
    fn held(
        &self,
        meta: &MetaState,
        mut ages: RetentionPeriods,
        streams: &mut Arc<RulesByTenant>,
        now_ms: u64,
    ) -> Option<RetentionPeriods> {
        let started_ms = now_ms.saturating_sub(self.started.elapsed().as_millis() as u64);
        let hold = hold::Hold { copied_ms: self.expiry.copied_ms.load_full(), started_ms, now_ms };
        for (tenant, own) in meta.savings.iter() {
            if hold.is_learning(tenant, &own.keep, streams) {
                return None;
            }
            hold.apply(tenant, &own.keep, &mut ages, streams);
        }
        Some(ages)
    }

    /// Asks the other nodes for their settings and clocks.
    async fn ask(&mut self, members: &BTreeSet<u64>, live: &BTreeSet<u64>) {
        let me = self.context.node_id();
        self.known.retain(|node, _| members.contains(node));
        self.indexes.retain(|node, _| members.contains(node));
        self.known.insert(me, FileSettings::from(&self.context.config));
        let asks = members.intersection(live).filter(|node| **node != me).map(|node| ask(&self.context, *node));
        for (node, answer) in join_all(asks).await {
            match answer {
                Answer::Declared { declared, metadata_index, wants_tier } => {
                    self.known.insert(node, declared);
                    self.indexes.insert(node, metadata_index);
                    self.want_tier.remove(&node);
                    self.want_tier.extend(wants_tier.then_some(node));
                }
                // It may have told them before it went back to that release.
                Answer::OldRelease => drop(self.known.remove(&node)),
                Answer::Silent => {}
            }
        }
        self.want_tier.retain(|node| members.contains(node));
        self.context.peer_wants_tier.store(!self.want_tier.is_empty(), Ordering::Relaxed);
    }

    /// Makes the first table out of the files of all nodes, once.
    async fn start_table(&mut self, meta: &MetaState, members: &BTreeSet<u64>) -> Result<(), Failure> {
        let joining = self.context.live().into_values().any(|peer| peer.cluster.is_empty());
        let waits_since = *self.waits_since.get_or_insert_with(Instant::now);
        if joining && waits_since.elapsed() < JOIN_PATIENCE {
            return Ok(());
        }
        // A dead node may have the longest retention, so it counts as if it were alive.
        let Some(declared) = FileSettings::agree(&self.known, members, members) else { return Ok(()) };
        let rows = SettingsRows::new(&declared.ages, declared.replication_factor as u64);
        let written = self.context.meta_propose(&Command::StartSettings { rows }).await;
        written.map_err(|error| Failure::to("write the cluster's first settings", &error))?;
        info!(nodes = meta.nodes.len(), "the cluster has settings now; files no longer count for them");
        Ok(())
    }

    /// Removes ended drop rules whose time has expired.
    async fn forget_drops(&self, meta: &MetaState, now_ms: Option<u64>) -> Result<(), Failure> {
        if let Some(command) = now_ms.and_then(|now_ms| meta.forget_expired_drops(now_ms)) {
            self.context
                .meta_propose(&command)
                .await
                .map_err(|error| Failure::to("remove ended drop rules", &error))?;
        }
        Ok(())
    }

    /// Puts waiting changes in force whose time has come.
    async fn enforce(&self, table: &SettingsTable, nodes_count: usize) -> Result<(), Failure> {
        let mut outcome = Ok(());
        let now_ms = |made_ms| self.context.clocks.time_of_wait_ms(nodes_count, made_ms);
        for record in table.waiting().filter(|record| now_ms(record.made_ms) >= Some(record.due_ms)) {
            let change = record.id;
            match self.context.meta_propose(&Command::EnforceSettings { change }).await {
                Ok(_) => info!(change, "a change of the settings is in force and deletes data"),
                Err(error) => outcome = Err(Failure::to(&format!("put change {change} in force"), &error)),
            }
        }
        outcome
    }
}

enum Answer {
    Declared {
        declared: FileSettings,
        metadata_index: u64,
        wants_tier: bool,
    },
    /// Its release does not know the question.
    OldRelease,
    Silent,
}

/// Asks a node for its clock and the settings in its file.
struct Declare;

#[async_trait]
impl Question for Declare {
    /// `None` if the node's release does not have the method.
    type Reply = Option<proto::SettingsReply>;

    fn timeout(&self) -> Duration {
        PATIENCE
    }

    async fn send(&self, call: Call) -> Result<Self::Reply, Status> {
        match proto::SettingsRequest::default().send(call).await {
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            reply => reply.map(Some),
        }
    }
}

async fn ask(context: &NodeContext, node: u64) -> (u64, Answer) {
    let answer = match context.ask(node, &Declare).await {
        Ok(Some(reply)) => {
            // The clock is compared at once, because a wait for slower nodes would look like skew.
            context.clocks.hear(node, reply.unix_ms, reply.trusted_ms.unwrap_or(reply.unix_ms), reply.has_jump);
            let proto::SettingsReply { metadata_index, wants_tier, .. } = reply;
            let declared = FileSettings::try_from(reply);
            declared.map_or(Answer::OldRelease, |declared| Answer::Declared { declared, metadata_index, wants_tier })
        }
        Ok(None) => Answer::OldRelease,
        Err(_) => Answer::Silent,
    };
    (node, answer)
}
