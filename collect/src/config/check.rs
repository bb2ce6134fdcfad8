//! Checks of Prometheus, in its words, and the settings that follow from others.
mod discovery;
mod http;
mod section;

use std::collections::BTreeMap;

use trine_query::go::yaml;

use super::{
    AlertmanagerConfig, Discovery, Duration, GlobalConfig, Place, PrometheusConfig, ScrapeConfig, ScrapeProtocol,
};
use crate::names::{Escaping, NameScheme};
use crate::relabel::Rule;
use crate::section::Invalid;

const TIMEOUT: Duration = Duration(10_000);

/// Errors of one file.
pub(super) struct Checker<'f> {
    /// Lines of fields that could not be read. Sections with such a line are not checked: they are not what the user wrote.
    unread: &'f [u64],
    /// Whether an error in a source of Docker or Consul is one of the file, and not only of its job.
    is_strict: bool,
    errors: Vec<yaml::Error>,
}

impl<'f> Checker<'f> {
    pub(super) fn new(unread: &'f [u64]) -> Self {
        Self { unread, is_strict: false, errors: Vec::new() }
    }

    pub(super) fn into_errors(self) -> Vec<yaml::Error> {
        self.errors
    }

    fn note(&mut self, place: Place, result: Result<(), Invalid>) -> bool {
        let is_right = result.is_ok();
        self.errors.extend(result.err().map(|why| yaml::Error::new((place.line, place.column), why.0)));
        is_right
    }

    /// Whether a field between two lines could not be read.
    fn is_unread(&self, from: Place, to: u64) -> bool {
        self.unread.iter().any(|line| (from.line..to).contains(line))
    }

    /// Gives the settings of `global` and `alerting` their values.
    pub(super) fn settle(&mut self, config: &mut PrometheusConfig) {
        let PrometheusConfig { global, alerting, rule_files, scrape_config_files, scrape_configs, place, .. } = config;
        let result = settle_global(global);
        let others = scrape_configs.first().map(|job| job.place.line).into_iter().chain([alerting.place.line]);
        let end = others.filter(|line| *line > global.place.line).min();
        if !self.is_unread(global.place, end.unwrap_or(u64::MAX)) {
            self.note(global.place, result);
        }
        for (kind, paths) in [("rule", rule_files), ("scrape config", scrape_config_files)] {
            for path in paths.iter().filter(|path| !is_pattern(path)) {
                self.note(*place, Err(format!("invalid {kind} file path {path:?}").into()));
            }
        }
        let names = global.metric_name_validation_scheme;
        self.rules(&mut alerting.alert_relabel_configs, names);
        let ends = ends(alerting.alertmanagers.iter().map(|section| section.place));
        for (section, end) in alerting.alertmanagers.iter_mut().zip(ends) {
            if !self.is_unread(section.place, end) {
                self.alertmanager(section, names);
            }
        }
    }

    /// Gives the settings of jobs their values. `known` has the files of all jobs so far.
    pub(super) fn settle_jobs(
        &mut self,
        jobs: &mut [ScrapeConfig],
        global: &GlobalConfig,
        file: &str,
        known: &mut BTreeMap<String, String>,
    ) {
        let ends = ends(jobs.iter().map(|job| job.place));
        for (job, end) in jobs.iter_mut().zip(ends) {
            let result = settle_job(job, global);
            if self.is_unread(job.place, end) {
                continue;
            }
            self.note(job.place, result);
            if let Some(first) = known.get(&job.job_name).filter(|_| !job.job_name.is_empty()) {
                let elsewhere = if first == file { String::new() } else { format!(", first found in {first}") };
                let why = format!("found multiple scrape configs with job name {:?}{elsewhere}", job.job_name);
                self.note(job.place, Err(why.into()));
            } else {
                known.insert(job.job_name.clone(), file.to_owned());
            }
            self.note(job.http.place, job.http.settle());
            let names = job.metric_name_validation_scheme.unwrap_or_default();
            let has_rules = !job.relabel_configs.is_empty();
            self.discovery(&mut job.discovery, has_rules, names);
            self.rules(&mut job.relabel_configs, names);
            self.rules(&mut job.metric_relabel_configs, names);
        }
    }

    fn alertmanager(&mut self, section: &mut AlertmanagerConfig, names: NameScheme) {
        if section.timeout.0 == 0 {
            section.timeout = TIMEOUT;
        }
        let version = &section.api_version;
        if version != "v2" {
            let why = format!("expected Alertmanager api version to be one of [v2] but got {version}");
            self.note(section.place, Err(why.into()));
        }
        if self.note(section.place, section.http.settle()) && section.sigv4.0 && section.http.has_credentials() {
            let why = "at most one of basic_auth, authorization, oauth2, & sigv4 must be configured";
            self.note(section.place, Err(why.into()));
        }
        let has_rules = !section.relabel_configs.is_empty();
        self.discovery(&mut section.discovery, has_rules, names);
        self.rules(&mut section.relabel_configs, names);
        self.rules(&mut section.alert_relabel_configs, names);
    }

    fn rules(&mut self, rules: &mut [Rule], names: NameScheme) {
        for rule in rules {
            let result = rule.check(names);
            if !self.is_unread(rule.place, rule.place.line + 1) {
                self.note(rule.place, result);
            }
        }
    }

    fn discovery(&mut self, sources: &mut Discovery, has_rules: bool, names: NameScheme) {
        let Discovery { supported: sources, fault, .. } = sources;
        for group in &sources.static_configs {
            self.note(group.place, discovery::check_static(group, has_rules, names));
        }
        for source in &mut sources.file_sd_configs {
            self.note(source.place, discovery::settle_file(source));
        }
        for source in &mut sources.http_sd_configs {
            self.note(source.place, discovery::settle_http(source));
        }
        for source in &mut sources.dns_sd_configs {
            self.note(source.place, discovery::settle_dns(source));
        }
        for source in &mut sources.kubernetes_sd_configs {
            self.note(source.place, discovery::settle_kubernetes(source));
        }
        let docker =
            sources.docker_sd_configs.iter_mut().map(|one| ("docker", one.place, discovery::settle_docker(one)));
        let consul =
            sources.consul_sd_configs.iter_mut().map(|one| ("consul", one.place, discovery::settle_consul(one)));
        for (kind, place, result) in docker.chain(consul) {
            if self.is_strict {
                self.note(place, result);
            } else if let Err(why) = result {
                fault.get_or_insert_with(|| format!("error in {kind}_sd_configs: line {}: {why}", place.line));
            }
        }
    }
}

/// Checks the sources and rules of a job that reads logs, and gives their settings their values.
pub fn settle_log_job(sources: &mut Discovery, rules: &mut [Rule]) -> Vec<yaml::Error> {
    let mut checker = Checker { is_strict: true, ..Checker::new(&[]) };
    // The address of such a target is never called, so it may be any text.
    checker.discovery(sources, true, NameScheme::Utf8);
    checker.rules(rules, NameScheme::Utf8);
    checker.into_errors()
}

/// Lines at which the items of a list end.
fn ends(places: impl Iterator<Item = Place>) -> Vec<u64> {
    places.skip(1).map(|place| place.line).chain([u64::MAX]).collect()
}

/// Only the last part of a path may hold a `*`.
fn is_pattern(path: &str) -> bool {
    path.split_once('*').is_none_or(|(_, behind)| !behind.contains('/'))
}

fn settle_global(global: &mut GlobalConfig) -> Result<(), Invalid> {
    let default = GlobalConfig::default();
    for (setting, default) in [
        (&mut global.scrape_interval, default.scrape_interval),
        (&mut global.evaluation_interval, default.evaluation_interval),
    ] {
        if setting.0 == 0 {
            *setting = default;
        }
    }
    if global.scrape_timeout.0 > global.scrape_interval.0 {
        return Err("global scrape timeout greater than scrape interval".into());
    }
    if global.scrape_timeout.0 == 0 {
        global.scrape_timeout = Duration(TIMEOUT.0.min(global.scrape_interval.0));
    }
    let names = global.metric_name_validation_scheme;
    if let Some(name) = global.external_labels.keys().find(|name| !names.is_label(name)) {
        return Err(format!("{name:?} is not a valid label name").into());
    }
    check_protocols(&global.scrape_protocols).map_err(|why| Invalid(format!("{why} for global config")))
}

fn check_protocols(protocols: &[ScrapeProtocol]) -> Result<(), Invalid> {
    let is_repeated = |(position, protocol)| protocols[..position].contains(protocol);
    if protocols.iter().enumerate().any(is_repeated) {
        return Err("duplicated protocol in scrape_protocols".into());
    }
    Ok(())
}

fn settle_job(job: &mut ScrapeConfig, global: &GlobalConfig) -> Result<(), Invalid> {
    if job.scrape_interval.0 == 0 {
        job.scrape_interval = global.scrape_interval;
    }
    let is_too_long = job.scrape_timeout.0 > job.scrape_interval.0;
    if job.scrape_timeout.0 == 0 {
        job.scrape_timeout = Duration(global.scrape_timeout.0.min(job.scrape_interval.0));
    }
    if job.body_size_limit.0 == 0 {
        job.body_size_limit = global.body_size_limit;
    }
    for (limit, default) in [
        (&mut job.sample_limit, global.sample_limit),
        (&mut job.target_limit, global.target_limit),
        (&mut job.label_limit, global.label_limit),
        (&mut job.label_name_length_limit, global.label_name_length_limit),
        (&mut job.label_value_length_limit, global.label_value_length_limit),
        (&mut job.keep_dropped_targets, global.keep_dropped_targets),
    ] {
        if *limit == 0 {
            *limit = default;
        }
    }
    if job.scrape_failure_log_file.is_empty() {
        job.scrape_failure_log_file.clone_from(&global.scrape_failure_log_file);
    }
    let has_native = *job.scrape_native_histograms.get_or_insert(global.scrape_native_histograms);
    job.extra_scrape_metrics.get_or_insert(global.extra_scrape_metrics);
    job.convert_classic_histograms_to_nhcb.get_or_insert(global.convert_classic_histograms_to_nhcb);
    job.always_scrape_classic_histograms.get_or_insert(global.always_scrape_classic_histograms);
    if job.scrape_protocols.is_empty() {
        job.scrape_protocols = match global.scrape_protocols.as_slice() {
            [] => ScrapeProtocol::DEFAULTS[usize::from(!has_native)..].to_vec(),
            protocols => protocols.to_vec(),
        };
    }
    let escaping = settle_names(job, global);

    if job.job_name.is_empty() {
        return Err("job_name is empty".into());
    }
    let name = &job.job_name;
    if is_too_long {
        return Err(
            format!("scrape timeout greater than scrape interval for scrape config with job name {name:?}").into()
        );
    }
    let protocols = check_protocols(&job.scrape_protocols);
    protocols.map_err(|why| Invalid(format!("{why} for scrape config with job name {name:?}")))?;
    escaping
}

/// Scheme and escaping of names. A job that names neither has those of `global`.
fn settle_names(job: &mut ScrapeConfig, global: &GlobalConfig) -> Result<(), Invalid> {
    let default = |names| if names == NameScheme::Legacy { Escaping::Underscores } else { Escaping::AllowUtf8 };
    let of_global = global.metric_name_escaping_scheme.unwrap_or(default(global.metric_name_validation_scheme));
    let escaping = job.metric_name_validation_scheme.map_or(of_global, default);
    let escaping = *job.metric_name_escaping_scheme.get_or_insert(escaping);
    let names = *job.metric_name_validation_scheme.get_or_insert(global.metric_name_validation_scheme);
    if escaping == Escaping::AllowUtf8 && names == NameScheme::Legacy {
        return Err("utf8 metric names requested but validation scheme is not set to UTF8".into());
    }
    Ok(())
}
