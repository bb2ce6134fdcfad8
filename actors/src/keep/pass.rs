//! The operation that shows a new rule's pass over the stored traces. The copying does not wait for it.
use tracing::debug;
use trine_query::savings::KeepRule;

use super::window::horizon_ms;
use super::{Copier, rules_of};
use crate::error::chain;
use crate::host::clock::unix_ms;
use crate::meta::{Command, MetaState, NewOperation, Operation, Outcome, TaskKind};

/// Max passes with an open operation. The rest of the table stays free for repairs and backups.
const OPEN_MAX: usize = 4;
/// A rule of this age gets no operation once all its known positions are beyond the pass.
const NEW_FOR_MS: i64 = 60_000;

/// The position at which the pass is over.
pub(super) fn end_ms(rule: &KeepRule) -> i64 {
    horizon_ms(rule.created_ms)
}

fn id_of(rule: &KeepRule) -> String {
    format!("keep-{}", rule.id)
}

pub(super) fn operation<'m>(meta: &'m MetaState, rule: &KeepRule) -> Option<&'m Operation> {
    meta.balance.find(&id_of(rule))
}

impl Copier {
    /// The finished share and the problem of the pass with this operation.
    pub(crate) fn pass_of(&self, meta: &MetaState, id: &str) -> Option<(f64, Option<String>)> {
        let (_, rule) = rules_of(meta).into_iter().find(|(_, rule)| id_of(rule) == id)?;
        let progress = self.progress(meta, rule);
        Some((progress.done, progress.problem))
    }

    /// Starts and ends operations, if this node leads the metadata.
    pub(super) async fn steer_passes(&self) {
        if !self.context.meta.get().is_some_and(|meta| meta.group.leads()) {
            return;
        }
        for command in self.pass_commands(&self.context.meta(), unix_ms()) {
            if let Err(error) = self.context.meta_command(&command).await {
                debug!(error = chain(&error), "the operation of a keep rule is not up to date, retrying");
                return;
            }
        }
    }

    fn pass_commands(&self, meta: &MetaState, at_ms: u64) -> Vec<Command> {
        let open = Vec::from_iter(meta.open_tasks().filter(|(_, kind)| matches!(kind, TaskKind::Keep { .. })));
        let over = open.iter().filter(|(id, _)| self.pass_of(meta, id).is_none_or(|(done, _)| done >= 1.0));
        let ends = over.map(|(id, _)| Command::EndTask { id: (*id).to_owned(), at_ms, outcome: Outcome::default() });
        let is_due = |rule: &KeepRule| {
            let is_behind = || self.progress(meta, rule).copied_until_ms.is_some_and(|ms| ms < end_ms(rule));
            (rule.created_ms + NEW_FOR_MS > at_ms as i64 || is_behind()) && operation(meta, rule).is_none()
        };
        let new = rules_of(meta).into_iter().filter(|(_, rule)| is_due(rule)).take(OPEN_MAX.saturating_sub(open.len()));
        let starts = new.map(|(tenant, rule)| {
            let kind = TaskKind::Keep { tenant: tenant.to_owned(), rule: rule.name.clone() };
            Command::StartOperation(NewOperation {
                id: Some(id_of(rule)),
                ..NewOperation::automatic(kind.into(), at_ms)
            })
        });
        ends.chain(starts).collect()
    }
}
