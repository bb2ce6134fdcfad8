//! Objects of the Prometheus operator as a configuration: monitors become jobs, and rule objects become rule files.
//!
//! [`follow`] watches the objects, and [`translate`] is the pure core. The core writes each job in the format of
//! Prometheus' file, so that it passes the same checks as a job from a file. Nothing here writes to a cluster.
mod alerting;
mod choice;
mod client;
mod context;
mod follow;
mod global;
mod job;
mod pod_monitor;
mod probe;
mod references;
mod relabelling;
mod scrape_config;
mod selection;
mod selector;
mod service_monitor;
mod spec;
#[cfg(test)]
mod tests;
mod translate;

use std::path::PathBuf;

pub(super) use self::follow::{Update, follow};
pub use self::selection::{LabelSelector, Selection, SelectorError, Selectors};

/// The choice of monitors and rules, and the way to their cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorSource {
    pub selection: Selection,
    /// `None`: the cluster that this node runs in, with the service account of its pod.
    pub kubeconfig_file: Option<PathBuf>,
}
