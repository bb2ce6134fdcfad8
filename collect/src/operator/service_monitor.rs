//! ServiceMonitors: a job for each endpoint, over the endpoints of the selected Services.
use serde_json::Value;

use super::context::Context;
use super::job::Job;
use super::selector::Selector;
use super::spec::{list, port, text};
use crate::config::Invalid;
use crate::discovery::kubernetes::kubelet;

pub(super) fn jobs<'c>(context: Context<'c>, spec: &Value) -> Result<Vec<Job<'c>>, Invalid> {
    list(&spec["endpoints"]).iter().enumerate().map(|(index, endpoint)| job(context, spec, index, endpoint)).collect()
}

fn job<'c>(context: Context<'c>, spec: &Value, index: usize, endpoint: &Value) -> Result<Job<'c>, Invalid> {
    let mut job = Job::new(context, format!("{}/{index}", context.title()), spec, endpoint)?;
    let (role, prefix) = context.endpoint_role(spec);
    job.discover(role, spec);
    let namespaces = context.namespaces(&spec["namespaceSelector"]);
    job.selects_kubelets = (namespaces.is_empty() || namespaces.iter().any(|name| name == kubelet::NAMESPACE))
        && Selector::read(&spec["selector"])?.selects(&kubelet::service_labels());

    // The selector always becomes rules, whatever `selectorMechanism` says, because jobs then share their watches.
    let rules = &mut job.rules;
    rules.select("service", &spec["selector"])?;
    let port_name = text(&endpoint["port"]);
    if port_name.is_empty() {
        rules.keep_container_port(&endpoint["targetPort"]);
    } else {
        rules.keep(&format!("{prefix}_port_name"), port_name);
    }
    let (kind, name) = (format!("{prefix}_address_target_kind"), format!("{prefix}_address_target_name"));
    rules.replace(&[&kind, &name], "Node;(.*)", "node", "${1}");
    rules.replace(&[&kind, &name], "Pod;(.*)", "pod", "${1}");
    rules.copy("namespace", "namespace");
    rules.copy("service_name", "service");
    rules.copy("pod_name", "pod");
    rules.copy("pod_container_name", "container");
    rules.drop_ended_pods(endpoint);
    rules.copy_labels("service", &spec["targetLabels"]);
    rules.copy_labels("pod", &spec["podTargetLabels"]);
    rules.copy_labels("pod", &context.server["podTargetLabels"]);
    rules.copy("service_name", "job");
    rules.copy_label("service", text(&spec["jobLabel"]), "job");
    rules.set("endpoint", &port(&endpoint[if port_name.is_empty() { "targetPort" } else { "port" }]));
    job.add_class_rules();
    Ok(job.finish(&endpoint["relabelings"]))
}
