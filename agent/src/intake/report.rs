//! The state of one journal or listener, for the board and the log.
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tracing::warn;

use crate::status::{Kind, Loss, Metric, Part, SourceState, Status, StatusBoard};

const RECEIVED: Metric = Metric {
    name: "trine_agent_received_total",
    kind: Kind::Counter,
    help: "Journal entries, lines from Docker's API, syslog messages, pushed lines and OTLP items that have arrived.",
};
const FILTERED: Metric = Metric {
    name: "trine_agent_received_filtered_total",
    kind: Kind::Counter,
    help: "Arrived items that were left out before the stages, by reason. They are no loss.",
};
const REFUSED: Metric = Metric {
    name: "trine_agent_refused_requests_total",
    kind: Kind::Counter,
    help: "Push and OTLP requests that got an error, by reason.",
};

/// The metrics of journals and listeners.
pub const METRICS: &[Metric] = &[RECEIVED, FILTERED, REFUSED];

/// Least time between two messages of a source in the log. The journal may get that log, and senders repeat mistakes.
const LOG_PAUSE: Duration = Duration::from_secs(60);
/// Longest text of an error, which may quote a sender.
const ERROR_BYTES_MAX: usize = 1 << 10;

/// Counters and the last error of a source.
#[derive(Debug)]
pub(crate) struct Report {
    received: AtomicU64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    source: SourceState,
    filtered: BTreeMap<&'static str, u64>,
    refused: BTreeMap<&'static str, u64>,
    losses: BTreeMap<&'static str, Loss>,
    /// Time of the last message of each topic.
    logged: BTreeMap<&'static str, Instant>,
}

impl Report {
    pub(crate) fn new(kind: &str, job: &str, name: String, client: Option<&str>, board: &StatusBoard) -> Arc<Self> {
        let (kind, job, client) = (kind.to_owned(), job.to_owned(), client.map(str::to_owned));
        let source = SourceState { kind, job, name, client, ..SourceState::default() };
        let report =
            Arc::new(Self { received: AtomicU64::new(0), state: Mutex::new(State { source, ..State::default() }) });
        board.add(&report);
        report
    }

    pub(crate) fn received(&self, items: u64) {
        self.received.fetch_add(items, Ordering::Relaxed);
    }

    pub(crate) fn filtered(&self, reason: &'static str) {
        *self.state().filtered.entry(reason).or_default() += 1;
    }

    /// Notes a request that got an error. Its sender still has the data.
    pub(crate) fn refused(&self, reason: &'static str, error: impl Display) {
        let mut state = self.state();
        *state.refused.entry(reason).or_default() += 1;
        state.fail(reason, error);
    }

    /// Notes data that will never be stored.
    pub(crate) fn lost(&self, reason: &'static str, lines: u64, bytes: u64, detail: impl Display) {
        let mut state = self.state();
        state.fail(reason, detail);
        let State { source, losses, .. } = &mut *state;
        let new = || Loss { source: source.name.clone(), reason: reason.to_owned(), ..Loss::default() };
        let loss = losses.entry(reason).or_insert_with(new);
        loss.lines = Some(loss.lines.unwrap_or(0) + lines);
        loss.bytes += bytes;
        loss.detail.clone_from(&source.last_error);
    }

    /// Notes an error that loses nothing by itself.
    pub(crate) fn failed(&self, topic: &'static str, error: impl Display) {
        self.state().fail(topic, error);
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut SourceState)) {
        change(&mut self.state().source);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn fail(&mut self, topic: &'static str, error: impl Display) {
        let mut text = error.to_string();
        text.truncate(text.floor_char_boundary(ERROR_BYTES_MAX));
        let is_new = self.source.last_error.as_ref() != Some(&text);
        if self.logged.get(topic).is_none_or(|last| is_new && last.elapsed() >= LOG_PAUSE) {
            self.logged.insert(topic, Instant::now());
            warn!(kind = self.source.kind, job = self.source.job, source = self.source.name, "{text}");
        }
        self.source.last_error = Some(text);
    }
}

impl Part for Report {
    fn report(&self, status: &mut Status) {
        let state = self.state();
        let SourceState { kind, job, client, .. } = &state.source;
        let mut labels = vec![("kind", kind.as_str()), ("job", job.as_str())];
        labels.extend(client.as_deref().map(|client| ("client", client)));
        status.measure(&RECEIVED, &labels, self.received.load(Ordering::Relaxed) as f64);
        for (metric, counts) in [(&FILTERED, &state.filtered), (&REFUSED, &state.refused)] {
            for (reason, count) in counts {
                status.measure(metric, &[&labels[..], &[("reason", *reason)]].concat(), *count as f64);
            }
        }
        status.sources.push(state.source.clone());
        status.losses.extend(state.losses.values().cloned());
    }
}
