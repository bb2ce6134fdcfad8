//! Hooks for tests: with `TRINE_TEST_BUG=panics`, a debug node panics if a rule group is named `panic_in_` and a place.
use std::sync::LazyLock;

use tokio::sync::watch;

use super::{Job, Situation};
use crate::meta::MetaState;

fn is_on() -> bool {
    static IS_ON: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os("TRINE_TEST_BUG").is_some_and(|bug| bug == "panics"));
    cfg!(debug_assertions) && *IS_ON
}

/// Panics if a test asks for it.
pub(crate) fn provoke(place: &str, meta: &MetaState) {
    if is_on() {
        meta.rules.iter().for_each(|group| trine_query::panics::provoke(place, group.name.as_bytes()));
    }
}

/// Spares a job that has panicked before.
pub(super) fn provoke_once(place: &str, job: &Job, meta: &MetaState) {
    if is_on() && job.status().panics == 0 {
        provoke(place, meta);
    }
}

/// Runs beside a task's work, so that the panic hits that work at any `.await`. Never returns.
pub(super) async fn beside_task(job: &Job, mut situation: watch::Receiver<Situation>) {
    situation.mark_changed();
    while is_on() && situation.changed().await.is_ok() {
        let meta = situation.borrow().meta.clone();
        provoke_once("job", job, &meta);
    }
    std::future::pending().await
}
