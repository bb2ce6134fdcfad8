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
mod selector;
mod service_monitor;
mod spec;
#[cfg(test)]
mod tests;
mod translate;

use std::path::PathBuf;

pub(super) use self::follow::{Update, follow};

/// The `Prometheus` object whose selectors and settings apply, and the way to its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorSource {
    /// Namespace and name of the object, such as `monitoring/k8s`.
    pub prometheus: String,
    /// `None`: the cluster that this node runs in, with the service account of its pod.
    pub kubeconfig_file: Option<PathBuf>,
}

impl OperatorSource {
    /// Splits `prometheus` into namespace and name. Returns `None` if it has another form.
    pub fn namespace_and_name(&self) -> Option<(&str, &str)> {
        let is_name = |name: &str| {
            !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.'))
        };
        self.prometheus.split_once('/').filter(|(namespace, name)| is_name(namespace) && is_name(name))
    }
}
