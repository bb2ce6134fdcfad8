//! Counts and troubles of all pipelines, for `/metrics` and `trine agent status`.
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::pairs::LabelSet;
use super::step::Verdict;
use crate::status::{Kind, Metric, Part, Status, StatusBoard};

const DROPPED: Metric = Metric {
    name: "logentry_dropped_lines_total",
    kind: Kind::Counter,
    help: "Lines that a stage or a limit of the configuration has dropped, by reason.",
};
const TROUBLES: Metric = Metric {
    name: "trine_agent_stage_troubles_total",
    kind: Kind::Counter,
    help: "Lines that were kept although they are malformed or a stage has failed on them, by job and kind.",
};

/// Metrics of the stages, besides those that `metrics` stages define.
pub const METRICS: &[Metric] = &[DROPPED, TROUBLES];

/// Longest detail of a trouble.
const DETAIL_BYTES_MAX: usize = 300;

/// Metrics and troubles of the pipelines of one lane. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Registry(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// `None` for a registry that shows nothing.
    board: Option<StatusBoard>,
    dropped: Mutex<BTreeMap<String, DropCounter>>,
    limiter: Mutex<Weak<super::limits::Limiter>>,
}

impl Registry {
    /// A registry that reports to the board for as long as it or one of its pipelines lives.
    pub fn new(board: &StatusBoard) -> Self {
        let shared = Arc::new(Shared { board: Some(board.clone()), ..Shared::default() });
        board.add(&shared);
        Self(shared)
    }

    /// A registry that neither reports nor logs, for lanes that read the same lines as the first.
    pub fn silent() -> Self {
        Self(Arc::default())
    }

    pub(super) fn is_silent(&self) -> bool {
        self.0.board.is_none()
    }

    pub(super) fn show<P: Part + 'static>(&self, part: &Arc<P>) {
        if let Some(board) = &self.0.board {
            board.add(part);
        }
    }

    pub(super) fn drop_counter(&self, reason: &str) -> DropCounter {
        lock(&self.0.dropped).entry(reason.to_owned()).or_default().clone()
    }

    /// The limiter that the jobs of this lane share.
    pub(super) fn limiter(&self) -> MutexGuard<'_, Weak<super::limits::Limiter>> {
        lock(&self.0.limiter)
    }
}

impl Part for Shared {
    fn report(&self, status: &mut Status) {
        for (reason, counter) in lock(&self.dropped).iter() {
            status.measure(&DROPPED, &[("reason", reason)], counter.0.load(Ordering::Relaxed) as f64);
        }
    }
}

/// Lines that were dropped for one reason.
#[derive(Clone, Debug, Default)]
pub(super) struct DropCounter(Arc<AtomicU64>);

impl DropCounter {
    /// Counts the line if it is dropped.
    pub(super) fn drop_if(&self, is_dropped: bool) -> Verdict {
        if !is_dropped {
            return Verdict::Keep;
        }
        self.0.fetch_add(1, Ordering::Relaxed);
        Verdict::Drop
    }
}

/// A fault of a line, or of a stage on a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    Nul,
    InvalidUtf8,
    CarriageReturn,
    CriWithoutFlag,
    ImpossibleDate,
    UnreadableTime,
    Split,
    Grown,
    Template,
    TooManySeries,
    Database,
    DamagedState,
}

impl Trouble {
    /// The value of the label `kind`, and the words for people.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Nul => ("nul_byte", "lines with NUL bytes, kept as they are"),
            Self::InvalidUtf8 => ("invalid_utf8", "lines with invalid UTF-8, kept as they are (see `encoding`)"),
            Self::CarriageReturn => ("crlf", "lines that end in CRLF, kept with their CR (`replace` can remove it)"),
            Self::CriWithoutFlag => ("cri_without_flag", "CRI lines without a flag, kept as whole lines"),
            Self::ImpossibleDate => ("impossible_date", "container lines with an impossible date, kept"),
            Self::UnreadableTime => ("unreadable_time", "lines whose time fits no `format` of `timestamp`, kept"),
            Self::Split => ("split", "lines or blocks too long to join, kept in parts (see `max_line_size`)"),
            Self::Grown => ("grown", "lines too long with U+FFFD for invalid bytes, kept in parts (see `encoding`)"),
            Self::Template => ("template_failed", "lines on which a template failed, kept unchanged"),
            Self::TooManySeries => ("too_many_series", "lines beyond the series of a `metrics` stage (drop labels)"),
            Self::Database => ("geoip_failed", "lines whose lookup in the MaxMind database failed, kept"),
            Self::DamagedState => ("damaged_state", "saved states of stages that cannot be read, left out"),
        }
    }
}

/// Troubles of one job.
#[derive(Debug)]
pub(super) struct Reporter {
    job: String,
    is_silent: bool,
    /// Warnings about the configuration.
    warnings: Vec<String>,
    troubles: Mutex<BTreeMap<Trouble, Seen>>,
}

#[derive(Debug, Default)]
struct Seen {
    count: u64,
    example: String,
}

impl Reporter {
    pub(super) fn new(job: &str, warnings: Vec<String>, registry: &Registry) -> Arc<Self> {
        let is_silent = registry.is_silent();
        for warning in warnings.iter().filter(|_| !is_silent) {
            tracing::warn!(job, "{warning}");
        }
        let reporter = Arc::new(Self { job: job.to_owned(), is_silent, warnings, troubles: Mutex::default() });
        registry.show(&reporter);
        reporter
    }

    /// Counts a trouble. The log and the example follow at each power of ten, so a bad file cannot flood the log.
    pub(super) fn note(&self, trouble: Trouble, labels: &LabelSet, detail: &dyn Display) {
        if self.is_silent {
            return;
        }
        let mut troubles = lock(&self.troubles);
        let seen = troubles.entry(trouble).or_default();
        seen.count += 1;
        if seen.count != 10u64.pow(seen.count.ilog10()) {
            return;
        }
        let mut example = labels.get("filename").unwrap_or_default().to_owned();
        let detail = detail.to_string();
        if !detail.is_empty() {
            example.push_str(if example.is_empty() { "" } else { ": " });
            example.push_str(&detail[..detail.floor_char_boundary(DETAIL_BYTES_MAX)]);
        }
        tracing::warn!(job = self.job, count = seen.count, example, "{}", trouble.words().1);
        seen.example = example;
    }
}

impl Part for Reporter {
    fn report(&self, status: &mut Status) {
        let job = &self.job;
        status.problems.extend(self.warnings.iter().map(|warning| format!("job {job}: {warning}")));
        for (trouble, Seen { count, example }) in lock(&self.troubles).iter() {
            let (kind, words) = trouble.words();
            status.measure(&TROUBLES, &[("job", job), ("kind", kind)], *count as f64);
            let example = if example.is_empty() { String::new() } else { format!(", for example {example}") };
            status.problems.push(format!("job {job}: {words}: {count}{example}"));
        }
    }
}

/// Counts stay usable after a panic elsewhere.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
