//! `/admin/v1/operations`: operations in the words of the admin API.
mod tasks;

use async_trait::async_trait;
use trine_actors::Refusal;
use trine_actors::cluster::{OperationError, OperationView, Share, Wish, WishOptions, reason};
use trine_actors::meta::{self, MetaState, MoveState, OperationState, Steering, Why, Work};
use trine_actors::ruler::{BackfillError, BackfillWish, PastRules};
use trine_api::admin::operations::{OperationChange, OperationsAdmin};
use trine_api::backend::NotChanged;
use trine_api::request::tenant::{TENANT_DEFAULT, check_name};
use trine_protocol::admin::{
    AdminBackfill, AdminMove, AdminMoveState, AdminOperation, AdminOperationState, AdminOperations, AdminShare,
    OperationKind, OperationRequest,
};
use trine_query::rules::group::{Language, ReadOptions, read_file};

use super::{backups, recovery};
use crate::backend::ClusterBackend;
use crate::error::chain;
use crate::moment::now_ms;

#[async_trait]
impl OperationsAdmin for ClusterBackend {
    async fn operations(&self) -> AdminOperations {
        let meta = self.cluster.meta();
        let views = self.cluster.operations().await;
        AdminOperations {
            balancing_paused: self.cluster.balancing_pause(),
            operations: views.into_iter().map(|view| document(&meta, view)).collect(),
        }
    }

    async fn operation(&self, id: &str) -> Result<AdminOperation, NotChanged> {
        let view = self.cluster.operation(id).await.map_err(refused)?;
        Ok(document(&self.cluster.meta(), view))
    }

    async fn start_operation(&self, request: OperationRequest) -> Result<AdminOperation, NotChanged> {
        let is_dry_run = request.dry_run;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if let Some(id) = request.id.as_ref().filter(|id| id.starts_with('.') || !id.chars().all(is_plain)) {
            return Err(NotChanged::Invalid(format!(
                "{id:?} is not an id: use letters, digits, `-`, `_` and inner dots"
            )));
        }
        let options = WishOptions {
            id: request.id.clone(),
            bytes_per_s: request.bytes_per_s.unwrap_or(0),
            generation: request.generation,
            may_crowd_zone: request.force,
        };
        let reading = ReadOptions { ignore_filters: !self.cluster.scatter().has_filters(), ..ReadOptions::default() };
        let wish = wish(request, reading).map_err(NotChanged::Invalid)?;
        if let Wish::Backfill(BackfillWish { rules, .. }) = &wish {
            let check = |group| self.check_chains_of_group(rules.language, group);
            rules.groups.iter().try_for_each(check).map_err(crate::backend::chains::invalid)?;
        }
        let mut operation = if is_dry_run {
            let planned = self.cluster.plan_operation(&wish, &options).await.map_err(refused)?;
            let state = AdminOperationState::Planned;
            AdminOperation { id: None, state, began_unix_ms: 0, ..document(&self.cluster.meta(), planned) }
        } else {
            let started = self.cluster.start_operation(&wish, &options).await.map_err(refused)?;
            document(&self.cluster.meta(), started)
        };
        // The lowest rate among the open operations applies to all moves.
        let warning = meta::Setting::BalanceRate.warning(options.bytes_per_s);
        operation.warnings.extend(warning.map(|text| format!("bytes_per_s: {text}")));
        Ok(operation)
    }

    async fn change_operation(&self, id: &str, change: OperationChange) -> Result<AdminOperation, NotChanged> {
        let steering = match change {
            OperationChange::Pause => Steering::Pause,
            OperationChange::Resume => Steering::Resume,
            OperationChange::Cancel => Steering::Cancel,
        };
        let view = self.cluster.steer_operation(id, steering).await.map_err(refused)?;
        Ok(document(&self.cluster.meta(), view))
    }
}

fn wish(request: OperationRequest, reading: ReadOptions) -> Result<Wish, String> {
    if request.force && !matches!(request.kind, OperationKind::Move | OperationKind::Replace) {
        return Err("only move and replace take force".to_owned());
    }
    match request.kind {
        OperationKind::Backup => tasks::backup(request),
        OperationKind::Verify => tasks::verify(request),
        OperationKind::Restore => tasks::restore(request),
        OperationKind::Split => tasks::split(request),
        OperationKind::Keep => Err("keep begins by itself; add a rule with `trine keep add`".to_owned()),
        OperationKind::Backfill => {
            tasks::check_unused(&request).and_then(|()| backfill(request, reading)).map(Wish::Backfill)
        }
        OperationKind::Rebalance
        | OperationKind::Repair
        | OperationKind::Drain
        | OperationKind::Replace
        | OperationKind::Move => tasks::check_unused(&request).and_then(|()| moves(request)),
    }
}

/// The wish of a kind that moves replicas.
fn moves(request: OperationRequest) -> Result<Wish, String> {
    let OperationRequest { kind, mut nodes, by, shard, from, to, .. } = request;
    let is_plain = by.is_none() && shard.is_none() && from.is_none() && to.is_none();
    if request.rules.is_some() {
        return Err("only backfill takes rules".to_owned());
    }
    let wish = match (kind, by, shard, from, to) {
        (OperationKind::Rebalance, ..) if is_plain && nodes.is_empty() => Ok(Wish::Rebalance),
        (OperationKind::Repair, ..) if is_plain && nodes.is_empty() => Ok(Wish::Repair),
        (OperationKind::Rebalance | OperationKind::Repair, ..) => Err("this kind takes no nodes and no shard"),
        (OperationKind::Drain, ..) if is_plain && !nodes.is_empty() => Ok(Wish::Drain { nodes }),
        (OperationKind::Drain, ..) => Err("drain takes nodes: the names of the nodes to drain"),
        (OperationKind::Replace, Some(by), None, None, None) if nodes.len() == 1 => {
            Ok(Wish::Replace { node: nodes.remove(0), by })
        }
        (OperationKind::Replace, ..) => Err("replace takes nodes with one name, and by, the node that replaces it"),
        (OperationKind::Move, None, Some(shard), Some(from), Some(to)) if nodes.is_empty() => {
            Ok(Wish::Move { shard, from, to })
        }
        (OperationKind::Move, ..) => Err("move takes shard, from and to"),
        _ => Err("this kind moves no replicas"),
    };
    wish.map_err(str::to_owned)
}

fn backfill(request: OperationRequest, reading: ReadOptions) -> Result<BackfillWish, String> {
    let OperationRequest { rules, language, tenant, start_unix_ms, end_unix_ms, replace, .. } = request;
    let (Some(text), Some(start_ms)) = (rules, start_unix_ms) else {
        return Err("backfill takes rules, the text of a rule file, and start_unix_ms".to_owned());
    };
    let language = match language.as_deref() {
        None | Some("promql") => Language::PromQl,
        Some("logql") => Language::LogQl,
        Some(other) => return Err(format!("language is promql or logql, got {other:?}")),
    };
    let groups = read_file(&text, language, reading).map_err(|errors| {
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        errors.join("\n")
    })?;
    let tenant = tenant.unwrap_or_else(|| TENANT_DEFAULT.to_owned());
    check_name(&tenant).map_err(|error| error.to_string())?;
    let end_ms = end_unix_ms.unwrap_or(i64::MAX);
    if start_ms < 0 || start_ms > end_ms {
        return Err(format!("start_unix_ms must be from 0 to end_unix_ms, got {start_ms}"));
    }
    let rules = PastRules { tenant: tenant.into(), language, groups, start_ms, end_ms };
    Ok(BackfillWish { rules, text, replaces: replace })
}

pub(super) fn refused(error: OperationError) -> NotChanged {
    let text = chain(&error);
    match &error {
        OperationError::UnknownNode { .. } | OperationError::UnknownShard { .. } => NotChanged::Unknown(text),
        OperationError::CannotDrain { .. }
        | OperationError::CostsMajority(_)
        | OperationError::CannotReplace { .. }
        | OperationError::Changing { .. }
        | OperationError::HasReplica { .. }
        | OperationError::CrowdsZone { .. }
        | OperationError::Level(_) => NotChanged::Conflict(text),
        OperationError::Backfill(BackfillError::Unreadable(_)) => NotChanged::Unavailable(text),
        OperationError::Backup(error) => backups::refused(error),
        OperationError::Recovery(error) => recovery::refused(error),
        OperationError::CannotSplit { .. } | OperationError::Backfill(_) => NotChanged::Invalid(text),
        OperationError::Meta(meta::Error::Refused(refusal)) => match refusal {
            Refusal::UnknownOperation { .. } | Refusal::UnknownShard { .. } => NotChanged::Unknown(text),
            Refusal::NameBytes { .. } => NotChanged::Invalid(text),
            Refusal::NoLeader | Refusal::Electing | Refusal::NoCluster => NotChanged::Unavailable(text),
            _ => NotChanged::Conflict(text),
        },
        OperationError::Meta(_) => NotChanged::Unavailable(text),
    }
}

fn document(meta: &MetaState, view: OperationView) -> AdminOperation {
    let OperationView { operation, planned, nodes, .. } = view;
    let begun = operation.moves.iter().map(|moved| AdminMove {
        shard: moved.shard,
        from: meta.name_of(moved.from),
        to: meta.name_of(moved.to),
        bytes: moved.bytes,
        state: match moved.state {
            MoveState::Copying => AdminMoveState::Copying,
            MoveState::Done => AdminMoveState::Done,
            MoveState::TakenBack => AdminMoveState::Cancelled,
        },
        why: why(meta, moved.why, moved.from),
    });
    let name = |node: Option<u64>| node.map(|node| meta.name_of(node)).unwrap_or_default();
    let planned_bytes: u64 = planned.iter().map(|next| next.bytes).sum();
    let later = planned.iter().map(|next| AdminMove {
        shard: next.shard,
        from: name(next.from),
        to: name(next.to),
        bytes: next.bytes,
        state: AdminMoveState::Planned,
        why: why(meta, next.why, next.from.unwrap_or_default()),
    });
    let bytes = operation.bytes_begun + planned_bytes + view.task_bytes;
    let is_copying =
        operation.moves.iter().any(|moved| moved.state == MoveState::Copying) || operation.work.task().is_some();
    let left = bytes.saturating_sub(view.bytes_done);
    let eta_s = match is_copying {
        true => left.checked_div(view.bytes_per_s),
        // Before the first copy, only the limits say how long it takes.
        false if left > 0 => view.allowed_bytes_per_s.map(|rate| left.div_ceil(rate)),
        false => None,
    };
    let share = |(node, [before, after]): (u64, [Share; 2])| AdminShare {
        name: meta.name_of(node),
        bytes: before.held.bytes,
        bytes_after: after.held.bytes,
        replicas: before.held.replicas,
        replicas_after: after.held.replicas,
        leaders: before.leaders,
        leaders_after: after.leaders,
    };
    let mut shares: Vec<AdminShare> = nodes.into_iter().map(share).collect();
    shares.sort_by(|a, b| a.name.cmp(&b.name));
    let lacks = view
        .problems
        .iter()
        .map(|(p, bytes)| format!("{} on {}", reason(p.shard, p.lack, *bytes), meta.name_of(p.node)));
    let mut problems: Vec<String> = lacks.chain(view.task_problems).collect();
    let (mut backfill, mut backfill_eta_s) = (None, None);
    if let Work::Backfill(work) = &operation.work {
        problems.extend(work.problems.clone());
        let done = u64::from(view.done);
        if operation.state == OperationState::Running {
            let elapsed_s = (now_ms() as u64).saturating_sub(operation.began_ms) / 1000;
            backfill_eta_s = (elapsed_s * 1000u64.saturating_sub(done)).checked_div(done);
        }
        backfill = Some(AdminBackfill {
            tenant: work.tenant.clone(),
            start_unix_ms: work.start_ms,
            end_unix_ms: work.end_ms,
            replace: work.replaces,
            gaps: work.open.iter().map(Vec::len).sum::<usize>() as u64,
            gaps_s: work.open.iter().flatten().map(|(first_ms, last_ms)| (last_ms - first_ms) as u64).sum::<u64>()
                / 1000,
            done_percent: done / 10,
            samples: work.samples,
        });
    }
    let (open_deletions, deletions): (Vec<_>, Vec<_>) =
        view.deletions.known.into_iter().map(backups::deletion).partition(|deletion| deletion.open);
    let mut document = AdminOperation {
        kind: match &operation.work {
            Work::Rebalance => OperationKind::Rebalance,
            Work::Repair => OperationKind::Repair,
            Work::Move { .. } => OperationKind::Move,
            Work::Drain { by: None, .. } => OperationKind::Drain,
            Work::Drain { by: Some(_), .. } => OperationKind::Replace,
            Work::Backfill(_) => OperationKind::Backfill,
            Work::Task(task) => tasks::kind(task),
        },
        nodes: operation.work.drained().map(|node| meta.name_of(node)).collect(),
        state: match operation.state {
            OperationState::Running => AdminOperationState::Running,
            OperationState::Paused => AdminOperationState::Paused,
            OperationState::Done => AdminOperationState::Done,
            OperationState::Cancelled => AdminOperationState::Cancelled,
            OperationState::Failed => AdminOperationState::Failed,
        },
        automatic: operation.is_automatic,
        began_unix_ms: operation.began_ms,
        ended_unix_ms: (operation.ended_ms > 0).then_some(operation.ended_ms),
        generation: view.generation,
        bytes,
        bytes_done: view.bytes_done,
        bytes_least: view.bytes_least,
        bytes_per_s: view.bytes_per_s,
        eta_s: eta_s.or(backfill_eta_s),
        problems,
        moves: begun.chain(later).collect(),
        shares,
        backfill,
        id: Some(operation.id),
        deletions,
        open_deletions,
        warnings: view.deletions.warnings,
        ..AdminOperation::default()
    };
    if let Some(task) = operation.work.task() {
        tasks::describe(&mut document, task);
        document.done_percent = document.keep_rule.is_some().then_some(view.done / 10);
    }
    document
}

/// The reason of a move in words.
fn why(meta: &MetaState, why: Why, from: u64) -> String {
    let from = meta.name_of(from);
    match why {
        Why::Missing => "the shard lacks a replica".to_owned(),
        Why::Surplus => "the shard has more replicas than replication_factor asks for".to_owned(),
        Why::Dead => format!("{from} is dead"),
        Why::Draining => format!("{from} is being drained"),
        Why::Zone => format!("another replica is in the zone of {from}"),
        Why::DiskFull => format!("the disk of {from} is too full"),
        Why::Bytes { percent } => format!("{from} holds {percent} % more than its share"),
        Why::Load { percent } => format!("{from} gets {percent} % more writes than its share"),
        Why::Asked => "requested".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use trine_actors::placement::planner::Lack;

    use super::*;

    #[test]
    fn refusals_say_whether_asking_again_helps() {
        let of = |refusal| refused(OperationError::Meta(meta::Error::Refused(refusal)));
        let id = || "op-1".to_owned();
        assert!(matches!(of(Refusal::UnknownOperation { id: id() }), NotChanged::Unknown(_)));
        let second = of(Refusal::OperationRuns { id: id(), kind: "rebalance".into() });
        assert!(matches!(second, NotChanged::Conflict(text) if text.contains("op-1 (rebalance) is open already")));
        for refusal in [Refusal::LayoutChanged, Refusal::OperationEnded { id: id() }, Refusal::NeedsLevel { level: 2 }]
        {
            assert!(matches!(of(refusal), NotChanged::Conflict(_)));
        }
        assert!(matches!(of(Refusal::NoLeader), NotChanged::Unavailable(_)));
        let shard = refused(OperationError::UnknownShard { shard: 9, last: 7 });
        assert!(matches!(shard, NotChanged::Unknown(text) if text.contains("0 to 7")));
        let bytes = 5 << 30;
        let room = refused(OperationError::CannotDrain { name: "n2".into(), shard: 3, lack: Lack::Room, bytes });
        assert!(matches!(room, NotChanged::Conflict(text) if text.contains("shard 3 needs 5.0 GiB")));
    }

    #[test]
    fn a_request_names_what_its_kind_needs() {
        let name = |text: &str| Some(text.to_owned());
        let nodes = vec!["n4".to_owned()];
        let drain =
            OperationRequest { kind: OperationKind::Drain, nodes: nodes.clone(), ..OperationRequest::default() };
        let wish = |request| wish(request, ReadOptions::default());
        assert_eq!(wish(drain.clone()), Ok(Wish::Drain { nodes: nodes.clone() }));
        assert!(wish(OperationRequest { by: name("n5"), ..drain.clone() }).unwrap_err().contains("drain takes nodes"));
        let replace = OperationRequest { kind: OperationKind::Replace, by: name("n5"), ..drain.clone() };
        assert_eq!(wish(replace), Ok(Wish::Replace { node: "n4".into(), by: "n5".into() }));
        assert!(wish(OperationRequest { kind: OperationKind::Rebalance, ..drain }).is_err());
        let moved = OperationRequest {
            kind: OperationKind::Move,
            shard: Some(3),
            from: name("n1"),
            to: name("n4"),
            ..OperationRequest::default()
        };
        assert_eq!(wish(moved.clone()), Ok(Wish::Move { shard: 3, from: "n1".into(), to: "n4".into() }));
        assert!(wish(OperationRequest { to: None, ..moved }).unwrap_err().contains("shard, from and to"));
    }
}
