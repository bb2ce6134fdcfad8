//! Translation of a `Prometheus` object and its chosen objects. An object with an error is left out as a whole.
use std::path::Path;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trine_query::go::yaml;
use trine_query::rules::group::{Language, ReadOptions, read_file};
use trine_store::model::signal::key_hash;

use super::choice::spec;
use super::context::Context;
use super::global::{Enforced, global};
use super::job::Job;
use super::references::References;
use super::spec::{document, is_set, list, read};
use super::{alerting, pod_monitor, probe, scrape_config, service_monitor};
use crate::config::{AlertmanagerConfig, Invalid, Loaded, RuleFile, ScrapeConfig};
use crate::kubernetes::Kind;
use crate::kubernetes::object::Object;
use crate::relabel::Rule;

/// Settings of the `Prometheus` object that users would expect to have an effect, and the reasons why they have none.
const IGNORED: [(&str, &str); 2] = [
    ("remoteWrite", "Trine reads remote_write only from prometheus.yml"),
    ("apiserverConfig", "targets are found in the cluster of the object"),
];

/// Returns the configuration that the objects stand for. Fails only for an error in the settings of `server` that all
/// jobs depend on.
///
/// The digest covers the objects, but not the Secrets, which nodes read at different times.
pub(super) fn translate(
    server: &Object,
    chosen: &[(Kind, Arc<Object>)],
    references: &References,
    kubeconfig_file: Option<&Path>,
) -> Result<Loaded, Invalid> {
    let (namespace, name) = (server.metadata.namespace.as_str(), server.metadata.name.as_str());
    let kind = Kind::Prometheus;
    let context = Context { server: spec(server), server_namespace: namespace, references, kind, namespace, name };
    let mut loaded = Loaded::default();
    loaded.config.global = global(context)?;
    let mut translation = Translation { loaded, enforced: Enforced::read(context.server)?, kubeconfig_file };
    translation.add_to_digest(context, context.server);
    for (kind, object) in chosen {
        let context =
            Context { kind: *kind, namespace: &object.metadata.namespace, name: &object.metadata.name, ..context };
        translation.add_to_digest(context, spec(object));
        let added = translation.add_object(context, spec(object));
        translation.note(context.title(), added);
    }
    translation.add_server(context)?;
    Ok(translation.loaded)
}

struct Translation<'t> {
    loaded: Loaded,
    enforced: Enforced,
    kubeconfig_file: Option<&'t Path>,
}

impl Translation<'_> {
    fn add_object(&mut self, context: Context<'_>, spec: &Value) -> Result<(), Invalid> {
        let jobs = match context.kind {
            Kind::ServiceMonitor => service_monitor::jobs(context, spec)?,
            Kind::PodMonitor => pod_monitor::jobs(context, spec)?,
            Kind::Probe => probe::jobs(context, spec)?,
            Kind::ScrapeConfig => scrape_config::jobs(context, spec)?,
            _ => return self.add_rules(context, spec),
        };
        let settle = |job: Job<'_>| {
            let mut config: ScrapeConfig = read(&job.settings)?;
            for source in &mut config.discovery.supported.kubernetes_sd_configs {
                source.adds_kubelets = job.selects_kubelets;
            }
            self.settle_job(config)
        };
        let jobs = jobs.into_iter().map(settle).collect::<Result<Vec<_>, _>>()?;
        self.loaded.config.scrape_configs.extend(jobs);
        Ok(())
    }

    fn add_rules(&mut self, context: Context<'_>, spec: &Value) -> Result<(), Invalid> {
        if context.enforced_label().is_some() {
            let why = "enforcedNamespaceLabel is not supported for rules, name the object in excludedFromEnforcement";
            return Err(why.into());
        }
        let mut groups = list(&spec["groups"]).to_vec();
        for group in groups.iter_mut().filter_map(Value::as_object_mut) {
            // Only Thanos has this setting.
            group.remove("partial_response_strategy");
        }
        let groups = read_file(&document(&json!({"groups": groups})), Language::PromQl, ReadOptions::default());
        let groups = groups.map_err(|errors| errors.into_iter().map(|e| e.message).collect::<Vec<_>>().join("; "))?;
        self.loaded.rule_files.push(RuleFile { path: context.title().into(), groups });
        Ok(())
    }

    /// Adds the Alertmanagers, and the parts of Prometheus' file that the object keeps in Secrets.
    fn add_server(&mut self, context: Context<'_>) -> Result<(), Invalid> {
        let title = context.title();
        for (name, why) in IGNORED.iter().filter(|(name, _)| is_set(&context.server[name])) {
            self.loaded.notices.push(format!("{name} of {title} has no effect, because {why}"));
        }
        let entries = list(&context.server["alerting"]["alertmanagers"]).iter();
        let sections: Vec<_> = entries.map(|entry| alerting::alertmanagers(context, entry)).collect();
        let more = additional(context, "additionalAlertManagerConfigs");
        for (position, section) in sections.into_iter().chain(each(more)).enumerate() {
            let added = section.and_then(|section| self.add_alertmanagers(section));
            self.note(format!("alertmanagers {} of {title}", position + 1), added);
        }
        for job in each::<ScrapeConfig>(additional(context, "additionalScrapeConfigs")) {
            let name = job.as_ref().map_or("additionalScrapeConfigs", |job| &job.job_name);
            let name = format!("{name} of {title}");
            let added = job.and_then(|job| self.add_additional_job(job));
            self.note(name, added);
        }
        // Alerts would be sent with other labels without these rules, so their error refuses everything.
        let mut rules: Vec<Rule> = additional(context, "additionalAlertRelabelConfigs")?;
        rules.iter_mut().try_for_each(|rule| rule.check(self.loaded.config.global.metric_name_validation_scheme))?;
        self.loaded.config.alerting.alert_relabel_configs = rules;
        Ok(())
    }

    fn add_additional_job(&mut self, job: ScrapeConfig) -> Result<(), Invalid> {
        let job = self.settle_job(job)?;
        let jobs = &mut self.loaded.config.scrape_configs;
        if jobs.iter().any(|known| known.job_name == job.job_name) {
            return Err("another job has the same name".into());
        }
        jobs.push(job);
        Ok(())
    }

    fn add_alertmanagers(&mut self, mut section: AlertmanagerConfig) -> Result<(), Invalid> {
        section.settle(&self.loaded.config.global)?;
        section.discovery.name_cluster(self.kubeconfig_file);
        self.loaded.config.alerting.alertmanagers.push(section);
        Ok(())
    }

    fn settle_job(&self, mut job: ScrapeConfig) -> Result<ScrapeConfig, Invalid> {
        job.settle(&self.loaded.config.global)?;
        self.enforced.apply(&mut job);
        job.discovery.name_cluster(self.kubeconfig_file);
        Ok(job)
    }

    fn add_to_digest(&mut self, context: Context<'_>, spec: &Value) {
        let digest = &mut self.loaded.digest;
        *digest = key_hash(&format!("{digest} {}", context.title()), spec.to_string().as_bytes());
    }

    fn note(&mut self, name: String, result: Result<(), Invalid>) {
        self.loaded.unsupported.extend(result.err().map(|why| (name, why.0)));
    }
}

/// Reads the list in YAML that a setting of the `Prometheus` object keeps in a Secret.
fn additional<T: DeserializeOwned>(context: Context<'_>, setting: &str) -> Result<Vec<T>, Invalid> {
    let selector = &context.server[setting];
    let text = match is_set(selector).then(|| context.secret(selector)) {
        Some(Ok(text)) => text,
        Some(Err(why)) if selector["optional"] != true => return Err(format!("{setting}: {why}").into()),
        _ => return Ok(Vec::new()),
    };
    let items = yaml::read::<Option<Vec<T>>>(&text).map_err(|error| format!("{setting}: {error}"))?;
    Ok(items.unwrap_or_default())
}

/// Returns the items of a list, or its error as the only item.
fn each<T>(items: Result<Vec<T>, Invalid>) -> Vec<Result<T, Invalid>> {
    items.map_or_else(|why| vec![Err(why)], |items| items.into_iter().map(Ok).collect())
}
