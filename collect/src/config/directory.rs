//! Paths of a configuration, which are relative to its file.
use std::path::Path;

use super::http::{OAuth2, TlsConfig};
use super::{AlertmanagerConfig, Discovery, HttpClientConfig, PrometheusConfig, ScrapeConfig};

/// Joins a path with the directory of the file that names it.
fn join(directory: &Path, path: &mut String) {
    if !path.is_empty() {
        *path = directory.join(&*path).to_string_lossy().into_owned();
    }
}

impl PrometheusConfig {
    pub(super) fn set_directory(&mut self, directory: &Path) {
        let Self { global, alerting, rule_files, scrape_config_files, scrape_configs, .. } = self;
        let logs = [&mut global.query_log_file, &mut global.scrape_failure_log_file];
        let paths = rule_files.iter_mut().chain(scrape_config_files).chain(logs);
        paths.for_each(|path| join(directory, path));
        alerting.alertmanagers.iter_mut().for_each(|section| section.set_directory(directory));
        scrape_configs.iter_mut().for_each(|job| job.set_directory(directory));
    }
}

impl ScrapeConfig {
    pub(super) fn set_directory(&mut self, directory: &Path) {
        join(directory, &mut self.scrape_failure_log_file);
        self.http.set_directory(directory);
        self.discovery.set_directory(directory);
    }
}

impl AlertmanagerConfig {
    fn set_directory(&mut self, directory: &Path) {
        self.http.set_directory(directory);
        self.discovery.set_directory(directory);
    }
}

impl Discovery {
    /// Joins the relative paths with the directory of the file that names them.
    pub fn set_directory(&mut self, directory: &Path) {
        let sources = &mut self.supported;
        let files = sources.file_sd_configs.iter_mut().flat_map(|source| &mut source.files);
        files.for_each(|path| join(directory, path));
        sources.http_sd_configs.iter_mut().for_each(|source| source.http.set_directory(directory));
        sources.docker_sd_configs.iter_mut().for_each(|source| source.http.set_directory(directory));
        sources.consul_sd_configs.iter_mut().for_each(|source| source.http.set_directory(directory));
        for source in &mut sources.kubernetes_sd_configs {
            join(directory, &mut source.kubeconfig_file);
            source.http.set_directory(directory);
        }
    }
}

impl HttpClientConfig {
    /// Joins the relative paths with the directory of the file that names them.
    pub fn set_directory(&mut self, directory: &Path) {
        join(directory, &mut self.bearer_token_file);
        if let Some(basic) = &mut self.basic_auth {
            join(directory, &mut basic.username_file);
            join(directory, &mut basic.password_file);
        }
        if let Some(authorization) = &mut self.authorization {
            join(directory, &mut authorization.credentials_file);
        }
        if let Some(OAuth2 { client_secret_file, client_certificate_key_file, tls_config, .. }) = &mut self.oauth2 {
            join(directory, client_secret_file);
            join(directory, client_certificate_key_file);
            set_tls_directory(tls_config, directory);
        }
        set_tls_directory(&mut self.tls_config, directory);
        self.http_headers.values_mut().flat_map(|header| &mut header.files).for_each(|path| join(directory, path));
    }
}

fn set_tls_directory(tls: &mut Option<TlsConfig>, directory: &Path) {
    if let Some(TlsConfig { ca_file, cert_file, key_file, .. }) = tls {
        [ca_file, cert_file, key_file].into_iter().for_each(|path| join(directory, path));
    }
}
