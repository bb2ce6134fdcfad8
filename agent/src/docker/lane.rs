//! The parts that all containers of one job and client share: the outbox with its checkpoints, the status, the losses.
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tracing::warn;

use super::position::Position;
use crate::files::promtail_positions::PromtailPositions;
use crate::line::{EqualLines, Line, Sink, now_ns};
use crate::outbox::{Batch, Outbox};
use crate::stage::Pipeline;
use crate::status::{Loss, Part, SourceState, Status, StatusBoard};

/// Losses that are kept. Older ones are only in the log.
const LOSSES_MAX: usize = 100;
/// Start of a loss in a checkpoint. The source, a line feed and the detail follow.
const LOSS_HEADER: &str = "TRAL\x01";

pub(super) struct Lane {
    job: String,
    pub(super) pipeline: Pipeline,
    pub(super) outbox: Outbox,
    former: PromtailPositions,
    /// Time of the job's first start. A container that had stopped by then is not read.
    first_start_ns: i64,
    /// Several containers may write one stream, and a stage may give their equal lines one time.
    equal_lines: Mutex<EqualLines>,
    shown: Mutex<Shown>,
}

/// The batch of a container while the stages write into it.
pub(super) struct Writing<'w> {
    batch: &'w mut Batch,
    lane: &'w Lane,
    /// Most lines keep Docker's time and never need the lock.
    equal_lines: Option<MutexGuard<'w, EqualLines>>,
}

impl Sink for Writing<'_> {
    fn push(&mut self, line: Line<'_>) {
        self.batch.push(line);
    }

    fn equal_lines(&mut self) -> Option<&mut EqualLines> {
        let lane = self.lane;
        Some(&mut **self.equal_lines.get_or_insert_with(|| lane.equal_lines()))
    }
}

#[derive(Default)]
struct Shown {
    /// The row of each container and the last error that was logged, by id.
    sources: BTreeMap<String, (SourceState, Option<String>)>,
    /// By the name of the checkpoint, which rises with the time.
    losses: BTreeMap<String, Loss>,
    problem: Option<String>,
}

impl Lane {
    pub(super) fn new(
        job: String,
        pipeline: Pipeline,
        former: PromtailPositions,
        outbox: Outbox,
        board: &StatusBoard,
    ) -> Arc<Self> {
        let mut lane = Self {
            job,
            pipeline,
            outbox,
            former,
            first_start_ns: now_ns(),
            equal_lines: Mutex::default(),
            shown: Mutex::default(),
        };
        match lane.saved("").and_then(|start| start.finished_ns) {
            Some(first_start_ns) => lane.first_start_ns = first_start_ns,
            None => lane.save_first_start(),
        }
        let loss = |(name, bytes): (String, Vec<u8>)| {
            let (source, detail) = str::from_utf8(&bytes).ok()?.strip_prefix(LOSS_HEADER)?.split_once('\n')?;
            Some((name, unread(source, detail)))
        };
        let losses = lane.checkpoints(&lane.loss_key("")).filter_map(loss).collect();
        lane.shown().losses = losses;
        let times = lane.checkpoints(&lane.times_key(""));
        let times: Vec<_> = times.map(|(stream, state)| (format!("{}{stream}", EqualLines::PREFIX), state)).collect();
        *lane.equal_lines() = EqualLines::resume(&times);
        let lane = Arc::new(lane);
        board.add(&lane);
        lane
    }

    pub(super) fn writing<'w>(&'w self, batch: &'w mut Batch) -> Writing<'w> {
        Writing { batch, lane: self, equal_lines: None }
    }

    /// Appends a batch, and may use the outbox's reserve. Returns whether it did.
    pub(super) fn append(&self, batch: &mut Batch) -> bool {
        // The lock lasts until the append, so the checkpoints of equal lines reach the outbox in their order.
        let mut equal_lines = self.equal_lines();
        equal_lines.save(&mut |key, state| {
            let key = self.times_key(key.trim_start_matches(EqualLines::PREFIX));
            match state {
                Some(state) => batch.mark(&key, state),
                None => batch.forget(&key),
            }
        });
        self.outbox.append_last(batch).is_ok()
    }

    /// Key of a container's checkpoint. The empty id stands for the job itself.
    pub(super) fn key(&self, id: &str) -> String {
        format!("docker/{}/{id}", self.job)
    }

    /// Ids of all containers with a checkpoint.
    pub(super) fn saved_ids(&self) -> Vec<String> {
        self.checkpoints(&self.key("")).map(|(id, _)| id).filter(|id| !id.is_empty()).collect()
    }

    pub(super) fn saved(&self, id: &str) -> Option<Position> {
        let key = self.key(id);
        let (_, bytes) = self.outbox.checkpoints(&key).into_iter().find(|(other, _)| *other == key)?;
        let position = Position::from_bytes(&bytes);
        if position.is_none() {
            warn!(job = self.job, id, "a checkpoint has an unknown format, so the container is read again");
        }
        position
    }

    /// The position of a container without a checkpoint: that of a former agent, or else the start of its log.
    pub(super) fn first_position(&self, id: &str) -> Position {
        let former = self.former.get(Path::new(&format!("cursor-{id}")));
        let mut position = former.map(|former| Position::before_second(former.offset)).unwrap_or_default();
        position.finished_ns = Some(former.map_or(self.first_start_ns, |former| former.saved_ns));
        position
    }

    /// Changes the row of a container in the status. A new error is logged.
    pub(super) fn show(&self, id: &str, name: &str, change: impl FnOnce(&mut SourceState)) {
        let new = || SourceState {
            kind: "docker".to_owned(),
            job: self.job.clone(),
            name: name.to_owned(),
            client: Some(self.outbox.name().to_owned()),
            ..SourceState::default()
        };
        let mut shown = self.shown();
        let (source, logged) = shown.sources.entry(id.to_owned()).or_insert_with(|| (new(), None));
        change(source);
        if let Some(error) = source.last_error.as_deref().filter(|error| logged.as_deref() != Some(*error)) {
            *logged = Some(error.to_owned());
            warn!(job = self.job, container = name, error, "cannot read the log of a container");
        }
    }

    pub(super) fn hide(&self, id: &str) {
        self.shown().sources.remove(id);
    }

    pub(super) fn set_problem(&self, problem: Option<String>) {
        let before = std::mem::replace(&mut self.shown().problem, problem.clone());
        if let Some(problem) = problem.filter(|_| before.is_none()) {
            warn!(job = self.job, "{problem}");
        }
    }

    /// Lists a loss of unknown size behind the line at `read_ns`. The batch keeps it across restarts.
    pub(super) fn lose(&self, batch: &mut Batch, container: &str, read_ns: Option<i64>, cause: &str) {
        let after = read_ns.map(|time_ns| format!(" after {}", shown_time(time_ns))).unwrap_or_default();
        let detail = format!("{cause}, so any lines{after} that were not read are lost");
        warn!(job = self.job, container, "{detail}");
        let mut shown = self.shown();
        let last = shown.losses.keys().next_back().and_then(|name| name.parse::<i64>().ok());
        let name = format!("{:020}", now_ns().max(last.unwrap_or(0).saturating_add(1)));
        batch.mark(&self.loss_key(&name), format!("{LOSS_HEADER}{container}\n{detail}").as_bytes());
        shown.losses.insert(name, unread(container, &detail));
        while shown.losses.len() > LOSSES_MAX
            && let Some((oldest, _)) = shown.losses.pop_first()
        {
            batch.forget(&self.loss_key(&oldest));
        }
    }

    fn times_key(&self, stream: &str) -> String {
        format!("docker-times/{}/{stream}", self.job)
    }

    fn loss_key(&self, name: &str) -> String {
        format!("docker-loss/{}/{name}", self.job)
    }

    /// The checkpoints behind a prefix, without those of a job whose name begins with this one and a slash.
    fn checkpoints(&self, prefix: &str) -> impl Iterator<Item = (String, Vec<u8>)> + use<> {
        let length = prefix.len();
        let all = self.outbox.checkpoints(prefix).into_iter();
        all.map(move |(key, state)| (key[length..].to_owned(), state)).filter(|(name, _)| !name.contains('/'))
    }

    fn save_first_start(&self) {
        let mut start = Position::default();
        start.finished_ns = Some(self.first_start_ns);
        let mut batch = self.outbox.batch();
        batch.mark(&self.key(""), &start.to_bytes());
        if self.outbox.append_last(&mut batch).is_err() {
            warn!(job = self.job, "the outbox is full, so the next start counts as the first one of this job");
        }
    }

    fn equal_lines(&self) -> MutexGuard<'_, EqualLines> {
        self.equal_lines.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn shown(&self) -> MutexGuard<'_, Shown> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Part for Lane {
    fn report(&self, status: &mut Status) {
        let shown = self.shown();
        status.sources.extend(shown.sources.values().map(|(source, _)| source.clone()));
        status.losses.extend(shown.losses.values().cloned());
        status.problems.extend(shown.problem.iter().map(|problem| format!("job {:?}: {problem}", self.job)));
    }
}

fn unread(source: &str, detail: &str) -> Loss {
    let reason = "vanished_unread".to_owned();
    Loss { source: source.to_owned(), reason, detail: Some(detail.to_owned()), ..Loss::default() }
}

/// A time in the form that `docker logs --since` takes.
pub(super) fn shown_time(time_ns: i64) -> String {
    format!("{:.3}", jiff::Timestamp::from_nanosecond(time_ns.into()).unwrap_or_default())
}
