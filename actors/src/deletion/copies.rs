//! Keeps copies into a companion from bringing deleted data back (ADR 0053).
//!
//! A request hides all copies, and removes those that are written before its removal begins. So hidden data is copied while its
//! request can be cancelled, and only a write at the end of the cancel window needs care. The removal outwaits its lease.
//! A leader of 0.3.0 does not, so the writer also repeats such a removal, and replicas look for late copies of traces.
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{error, warn};
use trine_store::memory::Account;
use trine_store::model::tenant::Companion;
use trine_store::rows::{self, RowsView};

use crate::context::NodeContext;
use crate::deletion::{has_bug, lease};
use crate::error::chain;
use crate::host::level::Level;
use crate::meta::{self, Command, LineDelete, LineDeleteChange, LineDeleteState, MetaState};

/// Below level 4, no write begins so shortly before the end of a cancel window.
const MARGIN_MS: u64 = 10_000;
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Time for which a writer tries to repeat a removal. It copies nothing meanwhile, which bounds the number of repeats.
const REPEAT_PATIENCE: Duration = Duration::from_secs(60);

/// The reason why the data must be read again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotCopied {
    #[error("the tenant is deleting data; try again in a moment")]
    Overtaken,
    #[error("copies must know all deletions, and the metadata's leader does not answer; see `trine admin status`")]
    NoLease,
    #[error("the shards have not stored the copies in time; see `trine admin status`")]
    Late,
}

/// The meaning of a request for a copy.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The data is copied, although it is hidden.
    Cancellable,
    /// The copy waits.
    Changing,
    /// The data is left out.
    Final,
}

fn phase(request: &LineDelete, level: Level, now_ms: u64) -> Phase {
    match request.state {
        // A cancellation may commit after the window, or come in a restored cluster. Leases cover these copies.
        LineDeleteState::Hidden if level >= Level::FOURTH => Phase::Cancellable,
        LineDeleteState::Hidden if now_ms.saturating_add(MARGIN_MS) < request.due_ms => Phase::Cancellable,
        LineDeleteState::Cancelled => Phase::Cancellable,
        LineDeleteState::Hidden if now_ms <= request.due_ms => Phase::Changing,
        LineDeleteState::Hiding => Phase::Changing,
        _ => Phase::Final,
    }
}

/// The requests of a tenant before a read, as sorted ids.
pub(crate) struct CopyGuard {
    tenant: String,
    level: Level,
    cancellable: Vec<u64>,
    obeyed: Vec<u64>,
}

impl CopyGuard {
    pub(crate) fn new(context: &NodeContext, tenant: &str) -> Self {
        let guard = Self::at(&context.meta(), tenant, context.clocks.trusted_ms());
        if has_bug(context, "no-copy-guard") { Self { cancellable: Vec::new(), ..guard } } else { guard }
    }

    fn at(meta: &MetaState, tenant: &str, now_ms: u64) -> Self {
        let [cancellable, obeyed] = [Phase::Cancellable, Phase::Final].map(|wanted| {
            let own = meta.line_deletes.requests().iter().filter(|request| request.tenant == tenant);
            let mut ids: Vec<u64> =
                own.filter(|request| phase(request, meta.level, now_ms) == wanted).map(|request| request.id).collect();
            ids.sort_unstable();
            ids
        });
        Self { tenant: tenant.to_owned(), level: meta.level, cancellable, obeyed }
    }

    /// The requests whose hidden data the read must include.
    pub(crate) fn cancellable(&self) -> &[u64] {
        &self.cancellable
    }

    fn is_overtaken_by(&self, request: &LineDelete, now_ms: u64) -> bool {
        request.tenant == self.tenant
            && match phase(request, self.level, now_ms) {
                Phase::Cancellable => self.cancellable.binary_search(&request.id).is_err(),
                Phase::Changing => true,
                Phase::Final => self.obeyed.binary_search(&request.id).is_err(),
            }
    }

    /// Fails if a request has come or changed since the read began.
    pub(crate) fn check(&self, context: &NodeContext) -> Result<(), NotCopied> {
        let (meta, now_ms) = (context.meta(), context.clocks.trusted_ms());
        let is_overtaken = meta.line_deletes.requests().iter().any(|request| self.is_overtaken_by(request, now_ms));
        if is_overtaken && !has_bug(context, "no-copy-guard") { Err(NotCopied::Overtaken) } else { Ok(()) }
    }

    /// Runs a write into the companion under a lease, which also covers a caller that is dropped or dies.
    pub(crate) async fn write<F: Future>(&self, context: &NodeContext, write: F) -> Result<F::Output, NotCopied> {
        if has_bug(context, "no-copy-guard") {
            return Ok(write.await);
        }
        let lease_end = lease::take(context).await.ok_or(NotCopied::NoLease)?;
        self.check(context)?;
        let outcome = lease::within(lease_end, write).await;
        for request in self.repeats(&context.meta(), context.clocks.trusted_ms()) {
            repeat(context, &request).await;
        }
        self.check(context)?;
        outcome.ok_or(NotCopied::Late)
    }

    /// The requests that must be repeated.
    fn repeats(&self, meta: &MetaState, now_ms: u64) -> Vec<LineDelete> {
        let new = meta.line_deletes.requests().iter().filter(|request| self.is_overtaken_by(request, now_ms));
        new.filter(|request| phase(request, self.level, now_ms) == Phase::Final).cloned().collect()
    }
}

/// Repeats a request for the companion. A retry is safe, because the metadata takes an id only once.
async fn repeat(context: &NodeContext, first: &LineDelete) {
    let command = Command::ChangeLineDeletes(LineDeleteChange::Request(repeat_of(first)));
    let submitted = submit_while_listed(first.id, || context.meta(), || context.meta_command(&command));
    if context.unless_stopped(submitted).await != Some(true) {
        error!(
            id = first.id,
            tenant = first.tenant,
            "a kept copy may have outlived its deletion; delete it again, unless you have cancelled that"
        );
    }
}

/// Retries for [`REPEAT_PATIENCE`], or until the request `id` is cancelled or forgotten. Returns whether a try succeeded.
async fn submit_while_listed<T, F: Future<Output = Result<T, meta::Error>>>(
    id: u64,
    mut meta: impl FnMut() -> Arc<MetaState>,
    mut submit: impl FnMut() -> F,
) -> bool {
    let deadline = Instant::now() + REPEAT_PATIENCE;
    while Instant::now() < deadline
        && meta().line_deletes.get(id).is_some_and(|first| first.state != LineDeleteState::Cancelled)
    {
        match submit().await {
            Ok(_) => return true,
            Err(cause) => warn!(id, error = chain(&cause), "a deletion of kept copies was not taken, retrying"),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    false
}

/// The same request for the companion alone.
pub(crate) fn repeat_of(request: &LineDelete) -> LineDelete {
    LineDelete { id: rand::random(), tenant: Companion::Kept.of(&request.tenant), ..request.clone() }
}

/// Whether a replica has one of the traces that a request would remove. Blocks the thread.
pub(crate) fn has_traces(mut view: RowsView, request: &LineDelete, memory: &Account) -> rows::Result<bool> {
    let (delete, ids) = (request.lines(), request.traces().map(|traces| traces.ids).unwrap_or_default());
    // A request that hides them may still be cancelled.
    view.hide_traces(&Default::default());
    view.blocks.retain(|block| {
        block
            .tenant_times()
            .any(|(tenant, min_ns, max_ns)| tenant == request.tenant && delete.overlaps((min_ns, max_ns)))
    });
    Ok(view.traces_by_id(&request.tenant, &ids, memory)?.iter().any(|trace| !trace.rows.is_empty()))
}

#[cfg(test)]
mod tests {
    use LineDeleteState::{Cancelled, Hidden, Hiding, Processed};

    use super::*;
    use crate::error::wire_text::Refusal;

    const DUE_MS: u64 = 60_000;

    /// Requests of the tenant `t`, whose ids and queries are their positions.
    fn meta(states: &[LineDeleteState]) -> MetaState {
        let mut meta = MetaState::default();
        for (id, state) in (0_u64..).zip(states.iter().cloned()) {
            let (tenant, query) = ("t".to_owned(), id.to_string());
            let request = LineDelete { id, tenant, query, start_ns: 1, end_ns: 2, made_ms: 10, due_ms: DUE_MS, state };
            Arc::make_mut(&mut meta.line_deletes).adopt(request);
        }
        meta
    }

    #[test]
    fn only_removals_that_the_read_has_not_obeyed_are_repeated() {
        let guard = CopyGuard::at(&meta(&[Processed, Hiding, Hidden]), "t", 0);
        let later = meta(&[Processed, Processed, Hidden, Cancelled]);
        let repeated =
            |now_ms| guard.repeats(&later, now_ms).into_iter().map(|request| request.query).collect::<String>();
        assert_eq!([DUE_MS, DUE_MS + 1].map(repeated), ["1", "12"]);
        assert_eq!(repeat_of(&guard.repeats(&later, 0)[0]).tenant, Companion::Kept.of("t"));
        assert!(CopyGuard::at(&meta(&[]), "u", 0).repeats(&later, 0).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_repeat_is_retried_until_it_is_taken_or_cancelled() {
        for (last, expected) in [(&[Processed][..], (true, 0)), (&[Cancelled], (false, 1)), (&[], (false, 1))] {
            let full = Refusal::LineDeletesFull { whose: String::new(), bytes_max: 1 };
            let mut answers = [Err(meta::Error::Late), Err(full.into()), Ok(())].into_iter();
            let mut metas = [meta(&[Hidden]), meta(&[Hidden]), meta(last)].map(Arc::new).into_iter();
            let submit = || std::future::ready(answers.next().unwrap());
            let is_taken = submit_while_listed(0, || metas.next().unwrap(), submit).await;
            assert_eq!((is_taken, answers.len()), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_retries_of_a_repeat_have_a_bound() {
        let mut tries = 0_u64;
        let submit = || {
            tries += 1;
            std::future::ready(Err::<(), _>(meta::Error::Late))
        };
        assert!(!submit_while_listed(0, || Arc::new(meta(&[Processed])), submit).await);
        assert_eq!(tries, REPEAT_PATIENCE.as_secs() / RETRY_PAUSE.as_secs());
    }

    #[test]
    fn with_leases_an_overdue_request_counts_as_cancellable_until_its_removal() {
        let hidden = MetaState { level: Level::FOURTH, ..meta(&[Hidden]) };
        let guard = CopyGuard::at(&hidden, "t", DUE_MS + 1);
        assert_eq!(guard.cancellable(), [0]);
        assert_eq!([hidden, meta(&[Processed])].map(|later| guard.repeats(&later, DUE_MS + 1).len()), [0, 1]);
    }

    #[test]
    fn hidden_data_is_copied_until_shortly_before_its_removal() {
        let meta = meta(&[Hidden, Processed, Cancelled, Hiding]);
        let guard = CopyGuard::at(&meta, "t", 0);
        assert_eq!(guard.cancellable(), [0, 2]);
        let overtakes =
            |now_ms| [0, 1, 2, 3].map(|id| guard.is_overtaken_by(meta.line_deletes.get(id).unwrap(), now_ms));
        assert_eq!(overtakes(0), [false, false, false, true]);
        assert_eq!(overtakes(DUE_MS - MARGIN_MS), [true, false, false, true]);
    }
}
