//! Operations that begin by themselves, and what keeps them from it.
use std::collections::BTreeSet;

use super::decide::runs;
use crate::host::level::number_of;
use crate::meta::{
    Command, MetaState, NewOperation, Operation, OperationState, Setting, TaskKind, Why, Work, even_cuts, hours_of,
};
use crate::placement::planner::{Goals, NodeFacts, Situation, plan};

/// Modes of [`Setting::BalanceMode`].
const REPAIR: u64 = 1;
const FULL: u64 = 2;
const DAY_MS: u64 = 24 * 3_600_000;
const MINUTE_MS: u64 = 60_000;
/// A shard that has moved so often in a day goes back and forth.
const RESTLESS: usize = 3;
/// Shards up to which a cluster splits by itself. Each query asks all of them.
const SHARDS_MAX: usize = 512;

/// Reason why nothing begins by itself now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Pause {
    #[error("balance.mode is off")]
    Off,
    #[error("the nodes run different releases")]
    Upgrade,
    #[error("{name} is in maintenance")]
    Maintenance { name: String },
    #[error("balance.hours are over")]
    Hours,
    /// Balancing does not help here, and would copy for ever.
    #[error(
        "shard {shard} has moved {RESTLESS} times within a day; balance.mode counts as `repair` until the day is over"
    )]
    Restless { shard: u32 },
}

/// Finds what keeps moves from beginning by themselves. Repairs go on at any hour.
pub(crate) fn pause_of(meta: &MetaState, now_ms: u64, is_repair: bool) -> Option<Pause> {
    let value = |setting| meta.settings.as_ref().map_or(0, |table| table.rows.get(None, setting));
    if value(Setting::BalanceMode) < if is_repair { REPAIR } else { FULL } {
        return Some(Pause::Off);
    }
    let in_use = meta.nodes.values().filter(|node| !meta.is_drained(node.id));
    let levels: BTreeSet<u32> = in_use.map(|node| number_of(&node.version)).collect();
    if levels.len() > 1 {
        return Some(Pause::Upgrade);
    }
    if let Some(node) = meta.maintenance.keys().find(|node| meta.in_maintenance(**node, now_ms)) {
        return Some(Pause::Maintenance { name: meta.name_of(*node) });
    }
    if is_repair {
        return None;
    }
    let minute = now_ms % DAY_MS / MINUTE_MS;
    let is_within = |(from, to): (u64, u64)| match from < to {
        true => (from..to).contains(&minute),
        false => minute >= from || minute < to,
    };
    if !hours_of(value(Setting::BalanceHours)).is_none_or(is_within) {
        return Some(Pause::Hours);
    }
    let is_restless =
        |times: &Vec<u64>| times.len() >= RESTLESS && times.iter().all(|at_ms| now_ms < at_ms.saturating_add(DAY_MS));
    let restless = meta.balance.moved_ms.iter().find(|(_, times)| is_restless(times));
    restless.map(|(shard, _)| Pause::Restless { shard: *shard })
}

/// Starts the operation that is due.
pub(super) fn begin(situation: &Situation<'_>) -> Option<Command> {
    let (meta, now_ms) = (situation.meta, situation.now_ms);
    let is_open = |work: &Work| meta.balance.open.iter().any(|operation| operation.work == *work);
    // A rebalance repairs, too, unless an operator has paused it.
    if is_open(&Work::Repair) || runs(meta, |operation| operation.work == Work::Rebalance) {
        return None;
    }
    let since_ms = now_ms.saturating_sub(situation.policy.rest_ms);
    let work = if pause_of(meta, now_ms, true).is_none()
        && !was_cancelled(meta, since_ms)
        && wants(situation, Goals { repair: true, balance: false })
    {
        Work::Repair
    } else if !is_open(&Work::Rebalance)
        && pause_of(meta, now_ms, false).is_none()
        && !has_just_ended(situation, since_ms)
        && lacks_none(situation)
        && wants(situation, Goals { repair: true, balance: true })
    {
        Work::Rebalance
    } else {
        return None;
    };
    Some(Command::StartOperation(NewOperation::automatic(work, now_ms)))
}

/// Splits the shard that is furthest above `split.bytes` or `split.load`, one at a time.
pub(super) fn split(situation: &Situation<'_>) -> Option<Command> {
    let (meta, now_ms) = (situation.meta, situation.now_ms);
    let rows = &meta.settings.as_ref()?.rows;
    let is_busy =
        meta.open_tasks().any(|(_, kind)| !matches!(kind, TaskKind::Keep { .. })) || !meta.splits.pending.is_empty();
    if is_busy || meta.shards.len() >= SHARDS_MAX || pause_of(meta, now_ms, false).is_some() || !lacks_none(situation) {
        return None;
    }
    // Both halves have all blocks until they are compacted, and the load is an average over minutes.
    let has_rested = |shard: u32| {
        let last = meta.splits.done.iter().rfind(|done| done.shard == shard || done.child == shard);
        last.is_none_or(|done| now_ms.abs_diff(done.time_ms) >= situation.policy.rest_ms)
    };
    let share = |used: f64, setting| {
        Some(rows.get(None, setting)).filter(|most| *most > 0).map_or(0.0, |most| used / most as f64)
    };
    let candidates = situation.shards.iter().filter(|(shard, _)| has_rested(**shard)).filter_map(|(shard, facts)| {
        let slots = meta.slots_of(*shard).filter(|slots| slots.count() > 1)?;
        let excess = share(facts.bytes as f64, Setting::SplitBytes).max(share(facts.load, Setting::SplitLoad));
        (excess > 1.0).then_some((excess, *shard, slots))
    });
    let (_, shard, slots) = candidates.max_by(|a, b| a.0.total_cmp(&b.0))?;
    let work = TaskKind::Split { shard, cuts: even_cuts(slots, 2) }.into();
    Some(Command::StartOperation(NewOperation::automatic(work, now_ms)))
}

fn wants(situation: &Situation<'_>, goals: Goals) -> bool {
    let always = |why: Why| matches!(why, Why::Missing | Why::Surplus | Why::Draining | Why::Asked);
    plan(&Situation { goals, ..*situation }).moves.iter().any(|next| !always(next.why))
}

/// Whether an operator has cancelled a repair since then.
fn was_cancelled(meta: &MetaState, since_ms: u64) -> bool {
    let is_so = |past: &Operation| past.work == Work::Repair && past.state == OperationState::Cancelled;
    meta.balance.past.iter().any(|past| is_so(past) && past.ended_ms > since_ms)
}

/// Whether a rebalance has ended since then, and no empty node has come. What it has left is not worth another one.
fn has_just_ended(situation: &Situation<'_>, since_ms: u64) -> bool {
    let Situation { meta, nodes, policy, now_ms, .. } = *situation;
    let ended = meta.balance.past.iter().filter(|operation| operation.work == Work::Rebalance);
    let Some(last_ms) = ended.map(|operation| operation.ended_ms).max().filter(|ended_ms| *ended_ms > since_ms) else {
        return false;
    };
    let ready_ms = |for_ms: u64| now_ms.saturating_sub(for_ms).saturating_add(policy.settle_ms);
    let is_new = |(node, facts): (&u64, &NodeFacts)| {
        facts.is_alive && ready_ms(facts.for_ms) > last_ms && !meta.holds_data(*node)
    };
    !nodes.iter().any(is_new)
}

/// Whether every shard has all of its votes. Balancing waits for that.
fn lacks_none(situation: &Situation<'_>) -> bool {
    situation.meta.shards.iter().all(|(shard, record)| {
        let votes = situation.shards.get(shard).map(|facts| &facts.voters);
        record.leaving.is_empty()
            && votes.is_some_and(|votes| record.replicas.iter().all(|r| votes.contains(&r.replica)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::retention_periods::RetentionPeriods;
    use crate::meta::{NodeRecord, SettingsChange, SettingsRows, SettingsTable};

    #[test]
    fn moves_begin_by_themselves_within_their_limits() {
        let mut meta = MetaState::default();
        let text = String::new;
        let node = |id: u64, version: &str| NodeRecord {
            id,
            name: format!("n{id}"),
            rpc: text(),
            http: text(),
            zone: text(),
            version: version.to_owned(),
        };
        meta.nodes.insert(1, node(1, "1+level.2"));
        meta.settings = Some(SettingsTable {
            rows: SettingsRows::new(&RetentionPeriods::default(), 3),
            ..SettingsTable::default()
        });
        let set = |meta: &mut MetaState, name: &str, text: &str| {
            let change = SettingsChange::parse(None, [(name, text)]).unwrap();
            let table = meta.settings.as_mut().unwrap();
            table.rows = table.rows.with(&change);
        };
        let noon = 100 * DAY_MS + DAY_MS / 2;
        assert_eq!(pause_of(&meta, noon, false), None);
        for (hours, pause) in
            [("22:00-06:00", Some(Pause::Hours)), ("11:30-12:01", None), ("12:01-11:59", Some(Pause::Hours))]
        {
            set(&mut meta, "balance.hours", hours);
            assert_eq!(pause_of(&meta, noon, false), pause, "{hours}");
            assert_eq!(pause_of(&meta, noon, true), None);
        }
        set(&mut meta, "balance.hours", "always");
        meta.balance.moved_ms.insert(3, vec![noon - 5, noon - 3, noon - 1]);
        assert_eq!(pause_of(&meta, noon, false), Some(Pause::Restless { shard: 3 }));
        assert_eq!(pause_of(&meta, noon + DAY_MS, false), None);
        meta.maintenance.insert(1, noon + 5);
        assert_eq!(pause_of(&meta, noon, true), Some(Pause::Maintenance { name: "n1".into() }));
        meta.nodes.insert(2, node(2, "1"));
        assert_eq!(pause_of(&meta, noon, true), Some(Pause::Upgrade));
        set(&mut meta, "balance.mode", "repair");
        assert_eq!(pause_of(&meta, noon, false), Some(Pause::Off));
        assert_eq!(pause_of(&MetaState::default(), noon, true), Some(Pause::Off), "it has no settings yet");
    }
}
