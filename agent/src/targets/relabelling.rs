//! The way from the labels of discovery to a target: `relabel_configs`, then `__host__` and `__path__`.
use std::path::Path;
use std::sync::Arc;

use trine_collect::discovery::{ADDRESS, TargetGroup};
use trine_collect::relabel::{LabelPairs, Rule, relabel};

use super::findings::FileTarget;
use super::host::Host;
use crate::line::Labels;

const PATH: &str = "__path__";
const EXCLUDE: &str = "__path_exclude__";
const HOST: &str = "__host__";
const TENANT: &str = "__tenant_id__";
pub(super) const NAMESPACE: &str = "__meta_kubernetes_namespace";
pub(super) const POD_NAME: &str = "__meta_kubernetes_pod_name";
pub(super) const POD_UID: &str = "__meta_kubernetes_pod_uid";
pub(super) const POD_IP: &str = "__meta_kubernetes_pod_ip";
pub(super) const NODE_NAME: &str = "__meta_kubernetes_pod_node_name";
pub(super) const CONTAINER: &str = "__meta_kubernetes_pod_container_name";

pub(super) struct Relabelling {
    rules: Vec<Rule>,
    node_name: String,
}

/// The outcome for one group.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Relabelled {
    pub(super) targets: Vec<Arc<FileTarget>>,
    /// Whether the rules have kept a target that names no files.
    pub(super) lacks_path: bool,
}

impl Relabelling {
    pub(super) fn new(rules: &[Rule], host: &Host) -> Self {
        Self { rules: rules.to_vec(), node_name: host.node_name.clone() }
    }

    pub(super) fn group(&self, group: &TargetGroup) -> Relabelled {
        let pod = group.labels.get(NAMESPACE).zip(group.labels.get(POD_NAME));
        let pod = pod.map(|(namespace, name)| format!("{namespace}/{name}"));
        let mut outcome = Relabelled::default();
        for own in &group.targets {
            let mut pairs = LabelPairs::default();
            let common = group.labels.iter().filter(|(name, _)| !own.contains_key(*name));
            common.chain(own).for_each(|(name, value)| pairs.push(name, value));
            if !relabel(&self.rules, &mut pairs) || !["", self.node_name.as_str()].contains(&pairs.get(HOST)) {
                continue;
            }
            let target = Arc::new(FileTarget {
                pattern: pairs.get(PATH).to_owned(),
                exclude: Some(pairs.get(EXCLUDE).to_owned()).filter(|pattern| !pattern.is_empty()),
                labels: final_labels(&pairs),
                pod: pod.clone(),
            });
            outcome.lacks_path |= target.pattern.is_empty();
            // A container with several ports comes once for each.
            if !target.pattern.is_empty() && !outcome.targets.contains(&target) {
                outcome.targets.push(target);
            }
        }
        outcome
    }

    /// The same for a living pod. A pod without an address has no targets yet if its address would change them.
    pub(super) fn living_pod(&self, group: &TargetGroup) -> Relabelled {
        let outcome = self.group(group);
        if group.labels.contains_key(POD_IP) {
            return outcome;
        }
        // Any address serves, because it only passes through the rules.
        const ANY_IP: &str = "192.0.2.1";
        let mut later = group.clone();
        later.labels.insert(POD_IP.to_owned(), ANY_IP.to_owned());
        for target in &mut later.targets {
            target.insert(ADDRESS.to_owned(), ANY_IP.to_owned());
        }
        if self.group(&later) == outcome { outcome } else { Relabelled::default() }
    }
}

/// The problem of a group whose target names no files.
pub(super) fn lacks_path(source: &str) -> String {
    format!("a target of {source} has no label {PATH}, so it names no files; set the label or drop the target")
}

/// A pattern that matches only this path.
pub(super) fn literal(path: &Path) -> String {
    let mut pattern = String::new();
    for c in path.to_string_lossy().chars() {
        match c {
            '*' | '?' | '[' | '{' | '}' => pattern.extend(['[', c, ']']),
            _ => pattern.push(c),
        }
    }
    pattern
}

fn final_labels(pairs: &LabelPairs<'_>) -> Labels {
    let kept = pairs.iter().filter(|(name, _)| !name.starts_with("__") || *name == TENANT);
    kept.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
