//! The targets and troubles of all sources of one job, for the readers of files and for the board.
use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;
use tracing::warn;

use crate::line::Labels;
use crate::status::{Kind, Metric, Part, Status};

const TARGETS: Metric =
    Metric { name: "trine_agent_targets", kind: Kind::Gauge, help: "Patterns of log files that a job has found." };
const WAITING: Metric = Metric {
    name: "trine_agent_targets_waiting",
    kind: Kind::Gauge,
    help: "Pods and containers whose logs wait for their labels.",
};
pub const METRICS: &[Metric] = &[TARGETS, WAITING];

/// Log files with common labels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FileTarget {
    /// Pattern of paths, from `__path__`.
    pub pattern: String,
    /// Pattern of the paths that are left out, from `__path_exclude__`.
    pub exclude: Option<String>,
    /// All labels but `filename`. Only `__tenant_id__` may begin with `__`.
    pub labels: Labels,
    /// `namespace/name`.
    pub pod: Option<String>,
}

impl FileTarget {
    /// Estimated memory of the target and of its published copy.
    pub(super) fn bytes(&self) -> usize {
        // The smallest node of a `BTreeMap` has room for 11 labels.
        const FIXED_BYTES: usize = 768;
        const LABEL_BYTES: usize = 32;
        let labels: usize = self.labels.iter().map(|(name, value)| LABEL_BYTES + name.len() + value.len()).sum();
        2 * (FIXED_BYTES + self.pattern.len() + labels)
    }
}

/// The state of one source.
#[derive(Debug, Default)]
pub(super) struct Finding {
    pub(super) targets: Vec<Arc<FileTarget>>,
    pub(super) problems: Vec<String>,
    /// Pods and containers whose logs wait for their labels.
    pub(super) waiting: usize,
}

#[derive(Debug)]
pub(super) struct Findings {
    job: String,
    sources: Mutex<Vec<Finding>>,
    targets: watch::Sender<Arc<Vec<FileTarget>>>,
}

/// Place for the findings of one source.
pub(super) struct Publisher {
    findings: Arc<Findings>,
    source: usize,
}

impl Findings {
    pub(super) fn new(job: &str) -> Self {
        Self { job: job.to_owned(), sources: Mutex::default(), targets: watch::Sender::default() }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Arc<Vec<FileTarget>>> {
        self.targets.subscribe()
    }

    /// Adds a source.
    pub(super) fn publisher(self: &Arc<Self>) -> Publisher {
        let mut sources = self.sources();
        sources.push(Finding::default());
        Publisher { findings: self.clone(), source: sources.len() - 1 }
    }

    fn sources(&self) -> MutexGuard<'_, Vec<Finding>> {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Publisher {
    /// Replaces the state of the source. Readers wake only if the targets have changed.
    pub(super) fn publish(&self, finding: Finding) {
        let Findings { job, targets, .. } = &*self.findings;
        let mut sources = self.findings.sources();
        let before = std::mem::replace(&mut sources[self.source], finding);
        for problem in sources[self.source].problems.iter().filter(|problem| !before.problems.contains(problem)) {
            warn!(job, problem, "the discovery of log files has a problem");
        }
        if before.targets != sources[self.source].targets {
            let mut seen = HashSet::new();
            let all = sources.iter().flat_map(|source| &source.targets).filter(|target| seen.insert(*target));
            targets.send_replace(Arc::new(all.map(|target| FileTarget::clone(target)).collect()));
        }
    }
}

impl Part for Findings {
    fn report(&self, status: &mut Status) {
        let job = [("job", self.job.as_str())];
        status.measure(&TARGETS, &job, self.targets.borrow().len() as f64);
        for source in self.sources().iter() {
            status.measure(&WAITING, &job, source.waiting as f64);
            status.problems.extend(source.problems.iter().map(|problem| format!("job {:?}: {problem}", self.job)));
        }
    }
}
