//! Probes: one job that asks a prober, such as the blackbox exporter, about fixed targets or about Ingresses.
use serde_json::{Value, json};

use super::client::add_proxy;
use super::context::Context;
use super::job::Job;
use super::spec::{copy, copy_lowercase, is_set, list, text};
use crate::config::Invalid;

pub(super) fn jobs<'c>(context: Context<'c>, spec: &Value) -> Result<Vec<Job<'c>>, Invalid> {
    let prober = &spec["prober"];
    if !is_set(&prober["url"]) || text(&prober["url"]).contains('/') {
        return Err("prober.url must be a host with an optional port".into());
    }
    let mut job = Job::new(context, context.title(), spec, spec)?;
    job.settings["metrics_path"] = "/probe".into();
    job.settings["params"] = parameters(spec);
    copy(prober, &mut job.settings, &[("path", "metrics_path")]);
    copy_lowercase(prober, &mut job.settings, &[("scheme", "scheme")]);
    add_proxy(context, prober, &mut job.settings)?;
    job.rules.set("job", text(&spec["jobName"]));
    let (fixed, ingress) = (&spec["targets"]["staticConfig"], &spec["targets"]["ingress"]);
    let targets = if is_set(fixed) {
        add_fixed(&mut job, fixed, context.namespace);
        fixed
    } else if is_set(ingress) {
        add_ingresses(&mut job, ingress)?;
        ingress
    } else {
        return Err("targets has neither staticConfig nor ingress".into());
    };
    job.rules.copy("__param_target", "instance");
    job.rules.set("__address__", text(&prober["url"]));
    job.add_class_rules();
    Ok(vec![job.finish(&targets["relabelingConfigs"])])
}

fn parameters(spec: &Value) -> Value {
    let mut parameters = json!({});
    for parameter in list(&spec["params"]) {
        parameters[text(&parameter["name"])] = list(&parameter["values"]).into();
    }
    if is_set(&spec["module"]) {
        parameters["module"] = json!([spec["module"]]);
    }
    parameters
}

fn add_fixed(job: &mut Job<'_>, fixed: &Value, namespace: &str) {
    let mut labels = fixed["labels"].as_object().cloned().unwrap_or_default();
    labels.entry("namespace").or_insert(namespace.into());
    job.settings["static_configs"] = json!([{"targets": fixed["static"], "labels": labels}]);
    job.rules.copy("__address__", "__param_target");
}

fn add_ingresses(job: &mut Job<'_>, ingress: &Value) -> Result<(), Invalid> {
    job.discover("ingress", ingress);
    let rules = &mut job.rules;
    rules.select("ingress", &ingress["selector"])?;
    let parts = ["ingress_scheme", "__address__", "ingress_path"];
    rules.replace(&parts, "(.+);(.+);(.+)", "__param_target", "${1}://${2}${3}");
    rules.copy("namespace", "namespace");
    rules.copy("ingress_name", "ingress");
    rules.copy("__address__", "__tmp_ingress_address");
    Ok(())
}
