//! PodMonitors: a job for each endpoint, over the ports of the selected pods.
use serde_json::Value;

use super::context::Context;
use super::job::Job;
use super::spec::{list, port, text};
use crate::config::Invalid;

pub(super) fn jobs<'c>(context: Context<'c>, spec: &Value) -> Result<Vec<Job<'c>>, Invalid> {
    let endpoints = list(&spec["podMetricsEndpoints"]).iter().enumerate();
    endpoints.map(|(index, endpoint)| job(context, spec, index, endpoint)).collect()
}

fn job<'c>(context: Context<'c>, spec: &Value, index: usize, endpoint: &Value) -> Result<Job<'c>, Invalid> {
    let mut job = Job::new(context, format!("{}/{index}", context.title()), spec, endpoint)?;
    job.discover("pod", spec);
    let first_port = |names: &[&str]| {
        names.iter().map(|name| &endpoint[name]).find(|value| !port(value).is_empty()).unwrap_or(&Value::Null)
    };
    let rules = &mut job.rules;
    rules.drop_ended_pods(endpoint);
    rules.select("pod", &spec["selector"])?;
    rules.keep_container_port(first_port(&["port", "portNumber", "targetPort"]));
    rules.copy("namespace", "namespace");
    rules.copy("pod_container_name", "container");
    rules.copy("pod_name", "pod");
    rules.copy_labels("pod", &spec["podTargetLabels"]);
    rules.copy_labels("pod", &context.server["podTargetLabels"]);
    rules.set("job", &format!("{}/{}", context.namespace, context.name));
    rules.copy_label("pod", text(&spec["jobLabel"]), "job");
    rules.set("endpoint", &port(first_port(&["port", "targetPort"])));
    job.add_class_rules();
    Ok(job.finish(&endpoint["relabelings"]))
}
