//! Operations for operators: what they would do, how far they are, and their changes.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tracing::info;

use super::maintenance::loss_by_removal;
use super::upgrade::unfinished;
use super::{Cluster, RecoveryError, UpgradeError};
use crate::backup::{BackupError, LaterDeletions, RestoreWish};
use crate::backup_jobs::{BackupWish, plan_backup, plan_restore, plan_verify};
use crate::balancer::majority::MajorityLoss;
use crate::balancer::{Known, Pause, able_nodes, move_rate, operation_of, pause_of, policy_of};
use crate::context::size;
use crate::error::wire_text::Refusal;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::integrity::ledger::Verify;
use crate::meta::{
    self, Command, MetaState, MoveState, NewOperation, NewRestore, NodeOptions, Operation, OperationState, Reply,
    ShardRecord, Steering, Task, TaskKind, Work, even_cuts,
};
use crate::placement::planner::{
    Forecast, Goals, Held, Lack, Move, Problem, Situation, cannot_drain, copies_max, forecast,
};
use crate::ruler::{BackfillError, BackfillWish};

/// Longest wait of a request for its operation to arrive in this node's metadata.
const ARRIVAL_PATIENCE: Duration = Duration::from_secs(5);

/// An operation by the names that people use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wish {
    Rebalance,
    Repair,
    Drain {
        nodes: Vec<String>,
    },
    Replace {
        node: String,
        by: String,
    },
    Move {
        shard: u32,
        from: String,
        to: String,
    },
    Backfill(BackfillWish),
    Backup(BackupWish),
    /// Without `from`, the directory of the last backup. Without `backup`, all files in it.
    Verify {
        from: Option<String>,
        backup: Option<String>,
    },
    Restore(RestoreWish),
    Split {
        shard: u32,
        into: u32,
    },
}

/// Options of a new operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WishOptions {
    /// Makes a repeated request harmless.
    pub id: Option<String>,
    /// Greatest rate at which a node copies; 0 for that of the settings.
    pub bytes_per_s: u64,
    /// Generation of the layout that a dry run has shown.
    pub generation: Option<u64>,
    /// Whether a replica may go to a zone that has more replicas of its shard than the one that it leaves.
    pub may_crowd_zone: bool,
}

/// An operation with its progress, or one that a dry run has planned.
#[derive(Clone, Debug)]
pub struct OperationView {
    pub operation: Operation,
    /// Generation of the layout now.
    pub generation: u64,
    /// Moves that have not begun.
    pub planned: Vec<Move>,
    /// Problems in the way, with the bytes of the replica.
    pub problems: Vec<(Problem, u64)>,
    pub bytes_done: u64,
    /// Fewest bytes that have to be copied to come to the new layout.
    pub bytes_least: u64,
    /// Rate of the last seconds, of all nodes together.
    pub bytes_per_s: u64,
    /// Rate that the limits allow for all copies together; `None` without a limit.
    pub allowed_bytes_per_s: Option<u64>,
    /// Share of each node now and at the end.
    pub nodes: BTreeMap<u64, [Share; 2]>,
    /// Share of a backfill or task that is done, in thousandths.
    pub done: u32,
    /// Bytes that a task has to copy or read. A dry run has the size of the backup.
    pub task_bytes: u64,
    /// Problems of a task: those of now while it is open, and the reasons of its failure afterwards.
    pub task_problems: Vec<String>,
    /// Only the answer to the request for a restore has them. That for a backup may have warnings.
    pub deletions: LaterDeletions,
}

/// A request that has passed its checks.
struct Checked {
    meta: std::sync::Arc<MetaState>,
    command: Command,
    /// Size of the backup that is made or restored.
    bytes: u64,
    deletions: LaterDeletions,
}

/// Data and leaders of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Share {
    pub held: Held,
    pub leaders: u64,
}

/// Refusal of an operation.
#[derive(Debug, thiserror::Error)]
pub enum OperationError {
    #[error("the cluster has no node named {name:?}; it has {}", existing.join(", "))]
    UnknownNode { name: String, existing: Vec<String> },
    #[error("there is no shard {shard}; the shards are 0 to {last}")]
    UnknownShard { shard: u32, last: u32 },
    #[error("{name} cannot be emptied: {}", reason(*shard, *lack, *bytes))]
    CannotDrain { name: String, shard: u32, lack: Lack, bytes: u64 },
    #[error("shard {shard} is still changing its replicas; ask again in a moment")]
    Changing { shard: u32 },
    #[error("{name} has a replica of shard {shard} already; name another node")]
    HasReplica { name: String, shard: u32 },
    #[error(
        "{name} is in zone {zone:?}, which has a replica of shard {shard} already; name a node in another zone, or \
         send the request with \"force\": true. A repair takes a forced move back, unless balance.mode is off"
    )]
    CrowdsZone { name: String, zone: String, shard: u32 },
    #[error(
        "{by} cannot take the place of {name}: name a node that runs, is not being drained and lacks shards of {name}"
    )]
    CannotReplace { name: String, by: String },
    #[error("shard {shard} has {slots} slot{}, so it cannot become {into} shards; each needs a slot, and a split makes 2 or more", if *slots == 1 { "" } else { "s" })]
    CannotSplit { shard: u32, slots: u16, into: u32 },
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    #[error(transparent)]
    CostsMajority(#[from] MajorityLoss),
    #[error(transparent)]
    Backfill(#[from] BackfillError),
    #[error(transparent)]
    Level(#[from] UpgradeError),
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

impl OperationError {
    pub(super) fn unknown_shard(meta: &MetaState, shard: u32) -> Self {
        Self::UnknownShard { shard, last: meta.shards.keys().last().copied().unwrap_or_default() }
    }
}

/// Explains why a replica of so many bytes stays where it is, and what helps.
pub fn reason(shard: u32, lack: Lack, bytes: u64) -> String {
    let lack = match lack {
        Lack::Room => {
            return format!(
                "shard {shard} needs {}, and no node has so much free disk space. Add a node or disk space",
                size(bytes)
            );
        }
        Lack::Nodes => "lacks another node to go to. Add a node, or set a lower replication_factor",
        Lack::Zones => "would have two replicas in one zone. Add a node in the zone of this one",
        Lack::Data => "has its only replica there, and the node does not run. Start the node",
        Lack::Target => {
            "cannot go to the node that was named: it does not run, is in maintenance, is being drained or has a replica"
        }
    };
    format!("shard {shard} {lack}")
}

/// Refuses a move or a replacement after which the loss of one zone costs a shard more replicas than before.
fn check_zones(meta: &MetaState, work: &Work) -> Result<(), OperationError> {
    let (only, from, to) = match work {
        Work::Move { shard, from, to } => (Some(*shard), *from, *to),
        Work::Drain { nodes, by: Some(by) } => (None, nodes.first().copied().unwrap_or_default(), *by),
        _ => return Ok(()),
    };
    for (shard, record) in meta.shards.iter().filter(|(shard, _)| only.is_none_or(|only| only == **shard)) {
        let staying = || record.replicas.iter().filter(|held| held.node != from);
        let beside = |node: u64| staying().filter(|held| meta.zone_of(held.node) == meta.zone_of(node)).count();
        if record.on_node(from).is_some() && record.on_node(to).is_none() && beside(to) > beside(from) {
            let zone = meta.zone_of(to).to_owned();
            return Err(OperationError::CrowdsZone { name: meta.name_of(to), zone, shard: *shard });
        }
    }
    Ok(())
}

fn plan_split(meta: &MetaState, (shard, into): (u32, u32), is_repeated: bool) -> Result<TaskKind, OperationError> {
    let slots = meta.slots_of(shard).ok_or_else(|| OperationError::unknown_shard(meta, shard))?;
    match u16::try_from(into) {
        _ if is_repeated => Ok(TaskKind::Split { shard, cuts: Vec::new() }),
        Ok(into) if (2..=slots.count()).contains(&into) => Ok(TaskKind::Split { shard, cuts: even_cuts(slots, into) }),
        _ => Err(OperationError::CannotSplit { shard, slots: slots.count(), into }),
    }
}

/// Adds the progress that the nodes report of a task, or its outcome.
fn show_task(mut view: OperationView, task: &Task, known: &Known) -> OperationView {
    let (bytes, problems) = (task.outcome.bytes, task.outcome.problems.clone());
    (view.task_bytes, view.bytes_done, view.task_problems) = (bytes, bytes, problems);
    let reported = known.statuses.values().flatten().flat_map(|status| &status.tasks);
    for share in reported.filter(|share| share.id == view.operation.id && view.operation.state.is_open()) {
        view.task_bytes += share.bytes;
        view.bytes_done += share.bytes_done;
        view.bytes_per_s += share.bytes_per_s;
        view.task_problems.extend(share.problems.iter().cloned());
    }
    if view.operation.state != OperationState::Done {
        let (done, all) = match &task.kind {
            TaskKind::Split { cuts, .. } => (task.outcome.new_shards.len() as u64, cuts.len() as u64),
            TaskKind::Keep { .. } => (0, 0),
            TaskKind::Backup { .. } | TaskKind::Verify { .. } | TaskKind::Restore { .. } => {
                (view.bytes_done, view.task_bytes)
            }
        };
        view.done = (u128::from(done) * 1000).checked_div(u128::from(all)).unwrap_or(0).min(1000) as u32;
    }
    view
}

impl Cluster {
    /// All operations, the latest first.
    pub async fn operations(&self) -> Vec<OperationView> {
        let (meta, known) = (self.context.meta(), Known::ask(&self.context).await);
        let all = meta.balance.past.iter().chain(&meta.balance.open).rev();
        all.map(|operation| self.view(&meta, &known, operation)).collect()
    }

    /// One operation.
    pub async fn operation(&self, id: &str) -> Result<OperationView, OperationError> {
        let meta = self.context.meta();
        let unknown = || meta::Error::from(Refusal::UnknownOperation { id: id.to_owned() });
        let operation = meta.balance.find(id).ok_or_else(unknown)?;
        Ok(self.view(&meta, &Known::ask(&self.context).await, operation))
    }

    /// Reason why nothing is balanced by itself now.
    pub fn balancing_pause(&self) -> Option<String> {
        pause_of(&self.context.meta(), unix_ms(), false).map(|pause| pause.to_string())
    }

    /// Shard that has moved so often lately that nothing is balanced by itself.
    pub fn restless_shard(&self) -> Option<u32> {
        match pause_of(&self.context.meta(), unix_ms(), false) {
            Some(Pause::Restless { shard }) => Some(shard),
            _ => None,
        }
    }

    /// Plans an operation, and changes nothing.
    pub async fn plan_operation(&self, wish: &Wish, options: &WishOptions) -> Result<OperationView, OperationError> {
        let known = Known::ask(&self.context).await;
        let Checked { mut meta, command, bytes, deletions } = self.checked(wish, options, &known, true).await?;
        let mut planned = MetaState::clone(&meta);
        let id = match planned.apply(command) {
            Reply::Operation(id) => id,
            Reply::Refused(refusal) => return Err(meta::Error::from(refusal).into()),
            other => return Err(meta::Error::unexpected(other).into()),
        };
        meta = planned.into();
        let operation = meta.balance.find(&id).cloned().ok_or_else(|| meta::Error::from(Refusal::LayoutChanged))?;
        Ok(OperationView { task_bytes: bytes, deletions, ..self.view(&meta, &known, &operation) })
    }

    /// Starts an operation.
    pub async fn start_operation(&self, wish: &Wish, options: &WishOptions) -> Result<OperationView, OperationError> {
        let known = Known::ask(&self.context).await;
        let Checked { command, deletions, .. } = self.checked(wish, options, &known, false).await?;
        let id = match self.context.meta_command(&command).await? {
            Reply::Operation(id) => id,
            other => return Err(meta::Error::unexpected(other).into()),
        };
        info!(id, ?wish, "started an operation on request");
        self.arrived(|meta| meta.balance.find(&id).is_some()).await?;
        Ok(OperationView { deletions, ..self.operation(&id).await? })
    }

    /// Pauses, resumes or cancels an operation.
    pub async fn steer_operation(&self, id: &str, steering: Steering) -> Result<OperationView, OperationError> {
        let command = Command::SteerOperation { id: id.to_owned(), steering, at_ms: unix_ms() };
        self.context.meta_command(&command).await?;
        info!(id, ?steering, "changed an operation on request");
        let wanted = match steering {
            Steering::Pause => OperationState::Paused,
            Steering::Resume => OperationState::Running,
            Steering::Cancel => OperationState::Cancelled,
            Steering::End => OperationState::Done,
        };
        self.arrived(|meta| meta.balance.find(id).is_none_or(|operation| operation.state == wanted)).await?;
        self.operation(id).await
    }

    /// Changes the zone or the weight of a node.
    pub async fn configure_node(&self, name: &str, options: NodeOptions) -> Result<(), OperationError> {
        self.check_level().await?;
        let node = self.node_named(name)?;
        info!(name, ?options, "changed a node's options on request");
        self.context.meta_command(&Command::ConfigureNode { node, options }).await?;
        Ok(())
    }

    pub(super) async fn check_level(&self) -> Result<(), OperationError> {
        match self.context.meta().level {
            Level::FIRST => Err(unfinished(&self.context).await.into()),
            _ => Ok(()),
        }
    }

    fn node_named(&self, name: &str) -> Result<u64, OperationError> {
        let meta = self.context.meta();
        let known = meta.nodes.values().find(|node| node.name == name).map(|node| node.id);
        known.ok_or_else(|| OperationError::UnknownNode { name: name.to_owned(), existing: meta.node_names() })
    }

    /// Waits until this node's metadata are so.
    pub(super) async fn arrived(&self, is_there: impl Fn(&MetaState) -> bool) -> Result<(), meta::Error> {
        let mut state = self.context.meta.get().ok_or(Refusal::NoCluster)?.state.clone();
        let arrived = tokio::time::timeout(ARRIVAL_PATIENCE, state.wait_for(|meta| is_there(meta))).await;
        arrived.ok().and_then(Result::ok).map(drop).ok_or(meta::Error::Late)
    }

    /// The request for an operation, unless it cannot work.
    async fn checked(
        &self,
        wish: &Wish,
        options: &WishOptions,
        known: &Known,
        is_dry_run: bool,
    ) -> Result<Checked, OperationError> {
        self.check_level().await?;
        if matches!(wish, Wish::Restore(_)) {
            self.agreed_settings().await?;
        }
        let meta = self.context.meta();
        let is_repeated = options.id.as_ref().is_some_and(|id| meta.balance.find(id).is_some());
        let (mut bytes, mut restore, mut deletions) = (0, None, LaterDeletions::default());
        let work = match wish {
            Wish::Backup(wish) => {
                let kind;
                (kind, bytes) = plan_backup(&self.context, wish, known, is_dry_run).await?;
                if let TaskKind::Backup { to, every_ms, .. } = &kind {
                    deletions.warnings = meta.backup_warnings(to, *every_ms);
                }
                kind.into()
            }
            Wish::Verify { from, backup } => plan_verify(&self.context, from.as_deref(), backup.clone()).await?.into(),
            Wish::Restore(wish) => {
                let books = if is_repeated { Vec::new() } else { self.ledger(Verify::No, true).await };
                let planned = plan_restore(&self.context, wish, &books, is_dry_run || is_repeated).await?;
                (bytes, restore, deletions) = (planned.bytes, Some((planned.tables, planned.nodes)), planned.deletions);
                Work::Task(Box::new(planned.task))
            }
            Wish::Split { shard, into } => plan_split(&meta, (*shard, *into), is_repeated)?.into(),
            Wish::Rebalance => Work::Rebalance,
            Wish::Repair => Work::Repair,
            Wish::Drain { nodes } => {
                let nodes = nodes.iter().map(|name| self.node_named(name)).collect::<Result<BTreeSet<u64>, _>>()?;
                Work::Drain { nodes, by: None }
            }
            Wish::Replace { node, by } => {
                let (node_id, by_id) = (self.node_named(node)?, self.node_named(by)?);
                let is_alive = known.nodes.get(&by_id).is_some_and(|facts| facts.is_alive);
                let can_take =
                    |record: &ShardRecord| record.on_node(node_id).is_some() && record.on_node(by_id).is_none();
                let is_useless = meta.holds_data(node_id) && !meta.shards.values().any(can_take);
                if !is_repeated && (node_id == by_id || !is_alive || meta.retiring.contains(&by_id) || is_useless) {
                    return Err(OperationError::CannotReplace { name: node.clone(), by: by.clone() });
                }
                Work::Drain { nodes: [node_id].into(), by: Some(by_id) }
            }
            Wish::Backfill(wish) => Work::Backfill(Box::new(self.services.ruler.plan_backfill(wish).await?)),
            Wish::Move { shard, from, to } => {
                if !meta.shards.contains_key(shard) {
                    return Err(OperationError::unknown_shard(&meta, *shard));
                }
                let (from, to_id) = (self.node_named(from)?, self.node_named(to)?);
                if !is_repeated && meta.shards.get(shard).is_some_and(|record| record.on_node(to_id).is_some()) {
                    return Err(OperationError::HasReplica { name: to.clone(), shard: *shard });
                }
                Work::Move { shard: *shard, from, to: to_id }
            }
        };
        let drained: BTreeSet<u64> = work.drained().collect();
        if let Some(problem) = cannot_drain(&self.situation(&meta, known), &drained)
            && !drained.is_empty()
            && !is_repeated
        {
            let Problem { shard, node, lack } = problem;
            let factor = self.situation(&meta, known).policy.replication_factor;
            if meta.shards.get(&shard).is_some_and(|r| !r.leaving.is_empty() || r.replicas.len() > factor) {
                return Err(OperationError::Changing { shard });
            }
            let bytes = known.shards.get(&shard).map_or(0, |facts| facts.bytes);
            return Err(OperationError::CannotDrain { name: meta.name_of(node), shard, lack, bytes });
        }
        if !is_repeated && !options.may_crowd_zone {
            check_zones(&meta, &work)?;
        }
        let dead = drained.iter().copied().filter(|node| known.nodes.get(node).is_none_or(|facts| !facts.is_alive));
        if !is_repeated && let Some(loss) = loss_by_removal(&self.context, &dead.collect()).await {
            return Err(loss.into());
        }
        let WishOptions { id, bytes_per_s, generation, .. } = options.clone();
        let (at_ms, beside) = (unix_ms(), meta.retiring.clone());
        let operation = NewOperation { id, work, is_automatic: false, bytes_per_s, at_ms, generation, beside };
        let command = match restore {
            Some((tables, nodes)) => Command::BeginRestore(Box::new(NewRestore { operation, tables, nodes })),
            None => Command::StartOperation(operation),
        };
        Ok(Checked { meta, command, bytes, deletions })
    }

    fn situation<'a>(&self, meta: &'a MetaState, known: &'a Known) -> Situation<'a> {
        let (policy, goals, now_ms) = (policy_of(&self.context, meta), Goals::default(), unix_ms());
        Situation { meta, nodes: &known.nodes, shards: &known.shards, policy, goals, now_ms }
    }

    fn view(&self, meta: &MetaState, known: &Known, operation: &Operation) -> OperationView {
        let generation = meta.layout_generation();
        let begun = |state: MoveState| operation.moves.iter().filter(move |moved| moved.state == state);
        let copied = begun(MoveState::Copying).map(|moved| known.copied(moved.shard, moved.to).min(moved.bytes));
        let copying: u64 = begun(MoveState::Copying).map(|moved| moved.bytes).sum();
        let taken_back: u64 = begun(MoveState::TakenBack).map(|moved| moved.bytes).sum();
        let bytes_done = operation.bytes_begun.saturating_sub(copying + taken_back) + copied.sum::<u64>();
        let mut view = OperationView {
            operation: operation.clone(),
            generation,
            planned: Vec::new(),
            problems: Vec::new(),
            bytes_done,
            bytes_least: operation.bytes_begun,
            bytes_per_s: 0,
            allowed_bytes_per_s: None,
            task_bytes: 0,
            task_problems: Vec::new(),
            deletions: LaterDeletions::default(),
            nodes: BTreeMap::new(),
            done: if operation.state == OperationState::Done { 1000 } else { 0 },
        };
        if operation.state.is_open()
            && let Some((done, problem)) = self.services.copier.pass_of(meta, &operation.id)
        {
            return OperationView { done: (done * 1000.0) as u32, task_problems: Vec::from_iter(problem), ..view };
        }
        if let Some(task) = operation.work.task() {
            return show_task(view, task, known);
        }
        if let Work::Backfill(backfill) = &mut view.operation.work {
            let mut statuses = known.statuses.values().flatten().filter_map(|status| status.backfill.as_ref());
            if let Some(status) = statuses.find(|status| status.id == operation.id) {
                (view.done, backfill.samples) = (status.done, status.samples);
            }
        }
        if !operation.state.is_open() || matches!(operation.work, Work::Backfill(_)) {
            return view;
        }
        let is_rebalance = operation.work == Work::Rebalance;
        let goals = Goals { repair: is_rebalance || operation.work == Work::Repair, balance: is_rebalance };
        let situation = Situation { goals, ..self.situation(meta, known) }.when_settled();
        let able = able_nodes(&self.context, meta, situation.now_ms);
        let Forecast { plan, shares, leaders } = forecast(&situation, &able);
        let is_own = |next: &Move| operation_of(meta, next).is_some_and(|of| of.id == operation.id);
        view.planned = plan.moves.into_iter().filter(is_own).collect();
        let bytes = |problem: &Problem| known.shards.get(&problem.shard).map_or(0, |facts| facts.bytes);
        view.problems = plan.problems.into_iter().map(|problem| (problem, bytes(&problem))).collect();
        let gained = shares.values().map(|[before, after]| after.bytes.saturating_sub(before.bytes)).sum::<u64>();
        view.bytes_least += gained.min(view.planned.iter().map(|next| next.bytes).sum());
        let rate = match operation.bytes_per_s {
            0 => move_rate(meta).or(Some(self.context.config.fetch_bytes_per_second).filter(|rate| *rate > 0)),
            asked => Some(asked),
        };
        // Each copy has a node of its own at both ends.
        let copies = copies_max(meta.nodes.len()).min(view.planned.len().max(1)) as u64;
        view.allowed_bytes_per_s = rate.map(|rate| rate.saturating_mul(copies));
        if copying > 0 {
            let fetching = known.statuses.values().flatten().map(|status| status.fetch_bytes_per_s).sum();
            // The nodes' rates include earlier and other operations.
            view.bytes_per_s = rate.map_or(fetching, |rate| rate.saturating_mul(meta.nodes.len() as u64).min(fetching));
        }
        let led = |node: u64, at: usize| leaders.get(&node).map_or(0, |led| led[at]);
        let share =
            |(node, held): (u64, [Held; 2])| (node, [0, 1].map(|at| Share { held: held[at], leaders: led(node, at) }));
        view.nodes = shares.into_iter().map(share).collect();
        view
    }
}
