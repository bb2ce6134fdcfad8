//! The state of every part of the agent, for `trine agent status` and `/metrics`.
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use serde::{Deserialize, Serialize};

/// The parts that run now. It is cheap to clone.
#[derive(Clone, Default)]
pub struct StatusBoard {
    parts: Arc<Mutex<Vec<Weak<dyn Part>>>>,
}

/// A part that is asked for its state. It answers from memory, and never waits for a disk or the network.
pub trait Part: Send + Sync {
    fn report(&self, status: &mut Status);
}

/// The state of the agent at one moment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    pub sources: Vec<SourceState>,
    pub clients: Vec<ClientState>,
    pub losses: Vec<Loss>,
    /// Troubles that belong to no single source or client.
    pub problems: Vec<String>,
    #[serde(skip)]
    pub samples: Vec<Sample>,
}

/// A file, a journal, a listener or a scrape target.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceState {
    /// `file`, `journal`, `docker`, `syslog`, `push`, `otlp` or `scrape`.
    pub kind: String,
    pub job: String,
    /// Path, address or URL.
    pub name: String,
    /// Client of a source that is read once for each client.
    pub client: Option<String>,
    /// Offset or cursor up to which the source is read.
    pub position: Option<String>,
    pub behind_bytes: Option<u64>,
    pub behind_seconds: Option<f64>,
    pub last_error: Option<String>,
}

/// A receiver with its outbox.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientState {
    pub name: String,
    /// URL without credentials.
    pub url: String,
    /// Bytes in the outbox that are not acknowledged.
    pub waiting_bytes: u64,
    pub outbox_bytes_max: u64,
    /// Age of the oldest batch that is not acknowledged.
    pub behind_seconds: f64,
    pub acknowledged_lines: u64,
    pub last_error: Option<String>,
}

/// Data that will never be stored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Loss {
    /// Path, address or client.
    pub source: String,
    /// `namespace/name`.
    pub pod: Option<String>,
    /// A word from a fixed list, such as `vanished_unread`.
    pub reason: String,
    pub bytes: u64,
    /// `None` for bytes that were never read.
    pub lines: Option<u64>,
    pub detail: Option<String>,
}

/// One line of `/metrics`.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub family: String,
    /// `_bucket`, `_sum` or `_count` for a histogram, and empty otherwise.
    pub suffix: &'static str,
    pub kind: Kind,
    pub help: String,
    pub labels: Vec<(String, String)>,
    pub value: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// A metric of the agent itself.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    pub name: &'static str,
    pub kind: Kind,
    pub help: &'static str,
}

impl StatusBoard {
    /// Lists a part until its last `Arc` is dropped.
    pub fn add<P: Part + 'static>(&self, part: &Arc<P>) {
        let mut parts = self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        parts.retain(|part| part.strong_count() > 0);
        parts.push(Arc::downgrade(part) as Weak<dyn Part>);
    }

    pub fn status(&self) -> Status {
        let parts = self.parts.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut status = Status::default();
        parts.iter().filter_map(Weak::upgrade).for_each(|part| part.report(&mut status));
        status
    }
}

impl fmt::Debug for StatusBoard {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("StatusBoard").finish_non_exhaustive()
    }
}

impl Status {
    /// Adds a sample. `/metrics` shows the sum of samples with equal names and labels.
    pub fn measure(&mut self, metric: &Metric, labels: &[(&str, &str)], value: f64) {
        let labels = labels.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        let (family, help) = (metric.name.to_owned(), metric.help.to_owned());
        self.samples.push(Sample { family, suffix: "", kind: metric.kind, help, labels, value });
    }
}
