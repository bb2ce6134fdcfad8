//! Rules of relabelling, in the format of Prometheus' file. Sources without `__` are meta labels of Kubernetes.
use serde_json::{Value, json};

use super::selector::{Requirement, Selector};
use super::spec::{copy, copy_lowercase, list, port, text};
use crate::config::Invalid;
use crate::discovery::kubernetes::labels::sanitize;

/// Rules in their order.
#[derive(Default)]
pub(super) struct Rules(pub(super) Vec<Value>);

impl Rules {
    /// Adds the rules that an object has in the operator's format.
    pub(super) fn add_written(&mut self, rules: &Value) {
        for written in list(rules) {
            let mut rule = json!({});
            copy(written, &mut rule, &[("sourceLabels", "source_labels"), ("targetLabel", "target_label")]);
            copy(written, &mut rule, &[("regex", "regex"), ("modulus", "modulus")]);
            copy_lowercase(written, &mut rule, &[("action", "action")]);
            // An empty text is a value for these two.
            for name in ["separator", "replacement"].into_iter().filter(|name| !written[name].is_null()) {
                rule[name] = written[name].clone();
            }
            self.0.push(rule);
        }
    }

    /// Keeps the targets whose object with this role matches the selector.
    pub(super) fn select(&mut self, role: &str, selector: &Value) -> Result<(), Invalid> {
        for Requirement { label, values, is_negated } in Selector::read(selector)?.0 {
            let label = sanitize(label);
            let present = format!("{role}_labelpresent_{label}");
            let (sources, regex) = match values {
                None => (sources(&[&present]), "true".to_owned()),
                Some(values) => {
                    (sources(&[&format!("{role}_label_{label}"), &present]), format!("({});true", values.join("|")))
                }
            };
            let action = if is_negated { "drop" } else { "keep" };
            self.0.push(json!({"action": action, "source_labels": sources, "regex": regex}));
        }
        Ok(())
    }

    pub(super) fn keep(&mut self, source: &str, regex: &str) {
        self.0.push(json!({"action": "keep", "source_labels": sources(&[source]), "regex": regex}));
    }

    /// Keeps the port of a container that has this name or number. Keeps all if the port is missing.
    pub(super) fn keep_container_port(&mut self, wanted: &Value) {
        let source = if wanted.is_number() { "pod_container_port_number" } else { "pod_container_port_name" };
        if !port(wanted).is_empty() {
            self.keep(source, &port(wanted));
        }
    }

    /// Drops the pods that have ended, unless the endpoint asks for them.
    pub(super) fn drop_ended_pods(&mut self, endpoint: &Value) {
        if endpoint["filterRunning"] != false {
            let phase = sources(&["pod_phase"]);
            self.0.push(json!({"action": "drop", "source_labels": phase, "regex": "(Failed|Succeeded)"}));
        }
    }

    /// Gives a label a fixed value, unless the value is empty.
    pub(super) fn set(&mut self, target: &str, value: &str) {
        if !value.is_empty() {
            self.0.push(json!({"target_label": target, "replacement": value}));
        }
    }

    pub(super) fn copy(&mut self, source: &str, target: &str) {
        self.0.push(json!({"source_labels": sources(&[source]), "target_label": target}));
    }

    pub(super) fn replace(&mut self, from: &[&str], regex: &str, target: &str, replacement: &str) {
        let from = sources(from);
        self.0.push(json!({"source_labels": from, "regex": regex, "target_label": target, "replacement": replacement}));
    }

    /// Copies a label of the object with this role to `target`, if the object has the label.
    pub(super) fn copy_label(&mut self, role: &str, label: &str, target: &str) {
        if !label.is_empty() {
            self.replace(&[&format!("{role}_label_{}", sanitize(label))], "(.+)", target, "${1}");
        }
    }

    /// Copies labels of the object with this role under their own names.
    pub(super) fn copy_labels(&mut self, role: &str, labels: &Value) {
        for label in list(labels).iter().map(text) {
            self.copy_label(role, label, &sanitize(label));
        }
    }
}

fn sources(names: &[&str]) -> Vec<String> {
    let full =
        |name: &&str| if name.starts_with("__") { (*name).to_owned() } else { format!("__meta_kubernetes_{name}") };
    names.iter().map(full).collect()
}
