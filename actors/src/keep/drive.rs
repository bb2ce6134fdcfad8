//! The rules of one tenant on this node: plans steps, copies their windows, and moves the positions.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use tracing::error;
use trine_query::savings::KeepRule;
use trine_query::{Error, panics};

use super::copy::{Leniency, is_too_large, passing};
use super::position::Position;
use super::window::{self, WINDOW_MS};
use super::{Copier, LOOK_EVERY, Place, pass};
use crate::jobs::cursor::{Cursor, ReadError};
use crate::jobs::{Backoff, Failure, Job, Next, Worker};
use crate::meta::{MetaState, OperationState};

/// Chunks of a shard in one window, unless five minutes have more.
const CHUNKS_MAX: usize = 64;
/// A failing search is expensive, so its pauses grow further than those of other jobs.
const PAUSE_MAX: Duration = Duration::from_secs(5 * 60);
/// Time for which a rule waits for damaged blocks to heal. It then goes on without them.
const HEALING_TIMEOUT: Duration = Duration::from_secs(3600);

/// The failures of a rule in a shard since its last complete window.
pub(super) struct Trouble {
    backoff: Backoff,
    retry_at: Instant,
    /// Whether even a short step was too large. No wait mends that.
    is_too_large: bool,
    /// Set once the failure seems to last. The rule then takes short steps of its own in this shard, so that it holds up no other.
    pub(super) problem: Option<String>,
}

/// Rules and shards with one position. They share a search.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    from_ms: i64,
    shards: Vec<u32>,
    manner: Manner,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Manner {
    Together,
    Alone {
        place: Place,
        leniency: Leniency,
    },
    /// The pass over the stored traces was cancelled.
    Skip {
        until_ms: i64,
    },
}

/// The end of a window, and the words for data that it lacks.
type Outcome = Result<(i64, Option<String>), Error>;
type Positions = BTreeMap<Place, Cursor<Position>>;

pub(super) struct Drive {
    copier: Arc<Copier>,
    tenant: Arc<str>,
    job: Job,
    /// The version of the rules, the horizon and the led shards with which nothing was due. It spares the reads.
    idle_at: Option<(u64, i64, Vec<u32>)>,
}

impl Worker for Drive {
    async fn step(&mut self) -> Result<Next, Failure> {
        let meta = self.copier.context.meta();
        // A restore brings the rules before the traces, and the frame ends this task only a moment later.
        let Some(own) = meta.savings.of(&self.tenant).filter(|_| meta.open_restore().is_none()) else {
            return Ok(Next::OnChange);
        };
        let horizon_ms = self.copier.now_ms().map_or(0, window::horizon_ms);
        let led: Vec<u32> = self.copier.led().iter().map(|handle| handle.shard).collect();
        let now = Some((own.version, horizon_ms, led));
        if now != self.idle_at {
            let mut positions = self.positions(&own.keep).await?;
            positions.retain(|_, cursor| cursor.position.until_ms < horizon_ms);
            self.idle_at = now.filter(|_| positions.is_empty());
            if self.turn(&meta, &own.keep, &positions, horizon_ms).await {
                return Ok(Next::Now);
            }
        }
        Ok(Next::After(LOOK_EVERY))
    }
}

impl Drive {
    pub(super) fn new(copier: Arc<Copier>, tenant: Arc<str>, job: Job) -> Self {
        Self { copier, tenant, job, idle_at: None }
    }

    /// An outdated position only repeats work, so no majority confirms these reads.
    async fn positions(&self, rules: &[KeepRule]) -> Result<Positions, ReadError> {
        let mut positions = Positions::new();
        for handle in self.copier.led() {
            let saved = Cursor::<Position>::read_local(&handle).await?;
            for rule in rules {
                let first = Cursor::new(handle.shard, rule.id, Position::default());
                let mut cursor = saved.get(&rule.id).copied().unwrap_or(first);
                if self.copier.is_future(cursor.position.until_ms) {
                    // The time of the jump is unknown, so the rule passes over all traces again.
                    cursor.position = Position::default();
                }
                positions.insert((rule.id, handle.shard), cursor);
            }
        }
        Ok(positions)
    }

    /// Takes one step for each position that is due. Returns whether there was any.
    async fn turn(&self, meta: &MetaState, rules: &[KeepRule], due: &Positions, horizon_ms: i64) -> bool {
        let steps = self.plan(meta, rules, due);
        for (step, rules) in &steps {
            let _turn = self.copier.turns.acquire().await;
            let outcome = panics::contain_async(self.copy(step, rules, horizon_ms)).await;
            let outcome =
                outcome.inspect_err(|_| self.job.count_panic()).unwrap_or_else(|panicked| Err(panicked.into()));
            let mut saves = Vec::new();
            for rule in rules {
                for shard in &step.shards {
                    saves.push(self.record(rule, *shard, due[&(rule.id, *shard)], &outcome));
                }
            }
            join_all(saves).await;
        }
        !steps.is_empty()
    }

    fn plan(&self, meta: &MetaState, rules: &[KeepRule], due: &Positions) -> BTreeMap<Step, Vec<KeepRule>> {
        let state = self.copier.state();
        let mut steps: BTreeMap<Step, Vec<KeepRule>> = BTreeMap::new();
        for rule in rules {
            let operation = pass::operation(meta, rule).map(|operation| operation.state);
            let mut groups: BTreeMap<(i64, Manner), Vec<u32>> = BTreeMap::new();
            for (place, saved) in due.range((rule.id, 0)..=(rule.id, u32::MAX)) {
                let (from_ms, until_ms) = (saved.position.until_ms, pass::end_ms(rule));
                let manner = match (operation.filter(|_| from_ms < until_ms), state.troubles.get(place)) {
                    (Some(OperationState::Paused), _) => continue,
                    (_, Some(trouble)) if Instant::now() < trouble.retry_at => continue,
                    (Some(OperationState::Cancelled), _) => Manner::Skip { until_ms },
                    (_, Some(Trouble { backoff, is_too_large: size, problem: Some(_), .. })) => Manner::Alone {
                        place: *place,
                        leniency: Leniency { size: *size, damage: backoff.lasted() >= HEALING_TIMEOUT },
                    },
                    _ => Manner::Together,
                };
                groups.entry((from_ms, manner)).or_default().push(place.1);
            }
            for ((from_ms, manner), shards) in groups {
                steps.entry(Step { from_ms, shards, manner }).or_default().push(rule.clone());
            }
        }
        steps
    }

    async fn copy(&self, step: &Step, rules: &[KeepRule], horizon_ms: i64) -> Outcome {
        let (chunks_max, leniency) = match step.manner {
            Manner::Together => (CHUNKS_MAX, Leniency::default()),
            Manner::Alone { leniency, .. } => (0, leniency),
            Manner::Skip { until_ms } => return Ok((until_ms, None)),
        };
        let context = &self.copier.context;
        let mut range = (step.from_ms, horizon_ms);
        for handle in self.copier.led() {
            if range.1 - range.0 > WINDOW_MS && step.shards.contains(&handle.shard) {
                let (view, tenant, memory) = (handle.view(), self.tenant.clone(), context.budget.queries.account());
                let find = move || window::end_ms(&view.without_lost().traces, &tenant, range, chunks_max, &memory);
                range.1 = tokio::task::spawn_blocking(find).await.map_err(passing)??;
            }
        }
        Ok((range.1, self.copier.copy_window(&self.tenant, (rules, &step.shards), range, leniency).await?))
    }

    async fn record(&self, rule: &KeepRule, shard: u32, mut cursor: Cursor<Position>, outcome: &Outcome) {
        let (until_ms, left_out) = match outcome {
            Ok(copied) => copied,
            Err(error) => return self.fail(rule, shard, error),
        };
        if let Some(reason) = left_out {
            error!(tenant = &*self.tenant, rule = rule.name, shard, %reason, "a keep rule goes on without some data");
            let mut state = self.copier.state();
            state.gaps_count += 1;
            state.gaps.insert(rule.id, (Instant::now(), format!("some data was not kept: {reason}")));
        }
        debug_assert!(*until_ms >= cursor.position.until_ms, "a window never ends before its start");
        let position = cursor.position.moved_to(*until_ms);
        match (cursor.save(&self.copier.context, position).await, left_out) {
            (Err(error), _) => self.fail(rule, shard, &passing(error)),
            // The next window may need the same leniency.
            (Ok(()), Some(_)) => {}
            (Ok(()), None) => drop(self.copier.state().troubles.remove(&(rule.id, shard))),
        }
    }

    fn fail(&self, rule: &KeepRule, shard: u32, error: &Error) {
        let (now, mut state) = (Instant::now(), self.copier.state());
        let trouble = state.troubles.entry((rule.id, shard)).or_insert_with(|| Trouble {
            backoff: self.job.backoff(format!("rule {:?} of tenant {:?} in shard {shard}", rule.name, self.tenant)),
            retry_at: now,
            is_too_large: false,
            problem: None,
        });
        trouble.is_too_large |= trouble.problem.is_some() && is_too_large(error);
        let pause_min = (trouble.backoff.lasted() / 4).clamp(LOOK_EVERY / 2, PAUSE_MAX);
        let failure = Failure::new(error.to_string()).retry_after(pause_min);
        trouble.retry_at = now + trouble.backoff.fail(if error.is_passing() { failure } else { failure.lasting() });
        trouble.problem = trouble.backoff.is_lasting().then(|| error.to_string());
    }
}
