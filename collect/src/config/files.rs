//! Files that a configuration names and that do not exist. Prometheus starts without them, `promtool check config` complains.
use std::path::Path;

use super::http::{OAuth2, TlsConfig};
use super::load::paths_of;
use super::{HttpClientConfig, Loaded};

/// A file that does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    pub path: String,
    /// Setting that names the file, such as `rule_files`.
    pub setting: &'static str,
}

impl Loaded {
    /// A sentence for each pattern of rule files or files with jobs that matches no file yet.
    pub fn unmatched_patterns(&self) -> Vec<String> {
        let is_unmatched =
            |pattern: &&String| is_pattern(pattern) && paths_of(pattern).is_ok_and(|mut paths| paths.next().is_none());
        let patterns = self.config.rule_files.iter().chain(&self.config.scrape_config_files);
        patterns.filter(is_unmatched).map(|pattern| format!("{pattern} matches no file")).collect()
    }

    /// Finds the missing files of a loaded configuration. Patterns may match nothing.
    pub fn missing_files(&self) -> Vec<Missing> {
        let config = &self.config;
        let lists = [("rule_files", &config.rule_files), ("scrape_config_files", &config.scrape_config_files)];
        let mut files: Vec<(&'static str, &String)> =
            lists.into_iter().flat_map(|(setting, paths)| paths.iter().map(move |path| (setting, path))).collect();
        let jobs = config.scrape_configs.iter().map(|job| (&job.http, &job.discovery));
        let sections = config.alerting.alertmanagers.iter().map(|section| (&section.http, &section.discovery));
        for (http, discovery) in jobs.chain(sections) {
            add(http, &mut files);
            files.extend(discovery.file_sd_configs.iter().flat_map(|s| &s.files).map(|path| ("file_sd_configs", path)));
            discovery.http_sd_configs.iter().for_each(|source| add(&source.http, &mut files));
            discovery.docker_sd_configs.iter().for_each(|source| add(&source.http, &mut files));
            discovery.consul_sd_configs.iter().for_each(|source| add(&source.http, &mut files));
            for source in &discovery.kubernetes_sd_configs {
                add(&source.http, &mut files);
                files.push(("kubeconfig_file", &source.kubeconfig_file));
            }
        }
        self.remote_write.entries.iter().for_each(|entry| add(&entry.http, &mut files));
        let is_missing = |path: &str| !path.is_empty() && !is_pattern(path) && !Path::new(path).exists();
        let missing = files.into_iter().filter(|(_, path)| is_missing(path));
        missing.map(|(setting, path)| Missing { path: path.clone(), setting }).collect()
    }
}

fn is_pattern(path: &str) -> bool {
    path.contains(['*', '?', '['])
}

fn add<'c>(http: &'c HttpClientConfig, files: &mut Vec<(&'static str, &'c String)>) {
    if let Some(basic) = &http.basic_auth {
        files.extend([("username_file", &basic.username_file), ("password_file", &basic.password_file)]);
    }
    if let Some(authorization) = &http.authorization {
        files.push(("credentials_file", &authorization.credentials_file));
    }
    if let Some(OAuth2 { client_secret_file, tls_config, .. }) = &http.oauth2 {
        files.push(("client_secret_file", client_secret_file));
        add_tls(tls_config, files);
    }
    add_tls(&http.tls_config, files);
    files.extend(http.http_headers.values().flat_map(|header| &header.files).map(|path| ("http_headers", path)));
}

fn add_tls<'c>(tls: &'c Option<TlsConfig>, files: &mut Vec<(&'static str, &'c String)>) {
    if let Some(TlsConfig { ca_file, cert_file, key_file, .. }) = tls {
        files.extend([("ca_file", ca_file), ("cert_file", cert_file), ("key_file", key_file)]);
    }
}
