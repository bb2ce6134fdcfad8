//! The rules of the job for all pods. They give the labels of Promtail's Helm chart, so queries stay as they are.
use std::path::Path;

use trine_collect::relabel::{Regex, Rule, Template};

use super::relabelling::{CONTAINER, NAMESPACE, NODE_NAME, POD_NAME, POD_UID, literal};
use crate::line::Labels;

pub const DEFAULT_POD_JOB: &str = "kubernetes-pods";
/// The kubelet names the folder of a static pod after this annotation. The API has only a mirror with another uid.
const CONFIG_HASH: &str = "__meta_kubernetes_pod_annotation_kubernetes_io_config_hash";
const CONTROLLER: &str = "__meta_kubernetes_pod_controller_name";
/// The first of the joined values that is not empty.
const FIRST: &str = ";*([^;]+)(;.*)?";
/// The name of a controller without the hash that a Deployment gives to its ReplicaSets.
const WITHOUT_HASH: &str = "([0-9a-z.-]+?)(-[0-9a-f]{8,10})?";
const THREE: &str = "([^;]+);([^;]+);([^;]+)";

pub(super) fn rules(pods_dir: &Path) -> Vec<Rule> {
    let label = |name: &str| format!("__meta_kubernetes_pod_label_{name}");
    let recommended = |name: &str| label(&format!("app_kubernetes_io_{name}"));
    let folder = literal(pods_dir).trim_end_matches('/').replace('$', "$$");
    vec![
        rule(&[CONTROLLER], WITHOUT_HASH, "__controller", "$1"),
        rule(&[&recommended("name"), &label("app"), "__controller", POD_NAME], FIRST, "app", "$1"),
        rule(&[&recommended("instance"), &label("instance")], FIRST, "instance", "$1"),
        rule(&[&recommended("component"), &label("component")], FIRST, "component", "$1"),
        rule(&[NODE_NAME], FIRST, "node_name", "$1"),
        rule(&[NAMESPACE], FIRST, "namespace", "$1"),
        rule(&[POD_NAME], FIRST, "pod", "$1"),
        rule(&[CONTAINER], FIRST, "container", "$1"),
        rule(&["namespace", "app"], "(.*);(.*)", "job", "$1/$2"),
        rule(&[CONFIG_HASH, POD_UID], FIRST, "__uid", "$1"),
        rule(&["namespace", "pod", "__uid"], THREE, "__folder", "${1}_${2}_${3}"),
        // Whoever creates a pod chooses its annotations, and they must not lead out of the pod's folder.
        rule(&["__folder", "container"], r"([\w.-]+);([\w.-]+)", "__path__", &format!("{folder}/$1/$2/*.log")),
    ]
}

/// Name of the folder with the logs of a pod.
pub(super) fn folder_name(labels: &Labels) -> Option<String> {
    let uid = labels.get(CONFIG_HASH).or_else(|| labels.get(POD_UID))?;
    Some(format!("{}_{}_{uid}", labels.get(NAMESPACE)?, labels.get(POD_NAME)?))
}

fn rule(sources: &[&str], regex: &str, target: &str, replacement: &str) -> Rule {
    Rule {
        source_labels: sources.iter().map(|&name| name.to_owned()).collect(),
        regex: Regex::new(regex).expect("the expressions of the default job are valid"),
        target_label: Template::new(target),
        replacement: Template::new(replacement),
        ..Rule::default()
    }
}
