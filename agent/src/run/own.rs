//! The state of the process itself: its version, its memory and its configuration.
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tracing::warn;

use crate::status::{Kind, Metric, Part, Status, StatusBoard};

const BUILD: Metric =
    Metric { name: "trine_agent_build_info", kind: Kind::Gauge, help: "Always 1. The label names the version." };
const BUDGET: Metric =
    Metric { name: "trine_agent_memory_budget_bytes", kind: Kind::Gauge, help: "Memory that the agent may use." };
const RESIDENT: Metric =
    Metric { name: "trine_agent_memory_resident_bytes", kind: Kind::Gauge, help: "Memory that the process uses." };
const RELOADS: Metric = Metric {
    name: "trine_agent_reloads_total",
    kind: Kind::Counter,
    help: "Reloads of the configuration, by outcome.",
};
const RELOAD_FAILED: Metric = Metric {
    name: "trine_agent_reload_failed",
    kind: Kind::Gauge,
    help: "1 while the agent runs an older configuration, because the last reload has failed.",
};

pub const METRICS: &[Metric] = &[BUILD, BUDGET, RESIDENT, RELOADS, RELOAD_FAILED];

#[derive(Debug)]
pub(super) struct Own {
    budget_bytes: u64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    notices: Vec<String>,
    /// Reason why the last reload has failed.
    refusal: Option<String>,
    done_count: u64,
    failed_count: u64,
}

impl Own {
    pub(super) fn new(budget_bytes: u64, board: &StatusBoard) -> Arc<Self> {
        let own = Arc::new(Self { budget_bytes, state: Mutex::default() });
        board.add(&own);
        own
    }

    /// Shows the notices from now on, and logs the new ones.
    pub(super) fn set_notices(&self, notices: Vec<String>) {
        let before = std::mem::replace(&mut self.lock().notices, notices.clone());
        notices.iter().filter(|notice| !before.contains(notice)).for_each(|notice| warn!("{notice}"));
    }

    pub(super) fn count_reload(&self, refusal: Option<String>) {
        let mut state = self.lock();
        state.done_count += u64::from(refusal.is_none());
        state.failed_count += u64::from(refusal.is_some());
        state.refusal = refusal;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Part for Own {
    fn report(&self, status: &mut Status) {
        status.measure(&BUILD, &[("version", env!("CARGO_PKG_VERSION"))], 1.0);
        status.measure(&BUDGET, &[], self.budget_bytes as f64);
        if let Some(bytes) = resident_bytes() {
            status.measure(&RESIDENT, &[], bytes as f64);
        }
        let state = self.lock();
        status.measure(&RELOADS, &[("outcome", "done")], state.done_count as f64);
        status.measure(&RELOADS, &[("outcome", "failed")], state.failed_count as f64);
        status.measure(&RELOAD_FAILED, &[], f64::from(state.refusal.is_some()));
        let refusals = state.refusal.iter().flat_map(|refusal| refusal.lines());
        status.problems.extend(refusals.map(|why| format!("the last reload has changed nothing: {why}")));
        status.problems.extend(state.notices.iter().cloned());
    }
}

fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.split_whitespace().next()?;
    Some(kib.parse::<u64>().ok()? << 10)
}
