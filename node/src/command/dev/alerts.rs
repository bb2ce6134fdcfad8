//! The flags of `trine dev` for rules and Alertmanagers, as settings of its nodes.
use std::path::Path;

use trine_collect::config::AlertmanagerConfig;

use super::DevFlags;
use crate::command::check::load_prometheus;
use crate::config::Config;
use crate::config::flags::NodeFlags;
use crate::error::{Error, io};

/// Checks an `--alertmanager`, and adds the default scheme.
pub(super) fn url(text: &str) -> Result<String, &'static str> {
    let url = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let checked = AlertmanagerConfig::of_urls(std::slice::from_ref(&url));
    checked.map(|_| url).map_err(|_| "expected a URL without credentials, such as http://127.0.0.1:9093")
}

pub(super) fn settings(flags: &DevFlags) -> Result<Vec<String>, Error> {
    let mut set = Vec::new();
    if !flags.alertmanager.is_empty() {
        set.push(format!("prometheus.alertmanagers={}", toml::Value::from(flags.alertmanager.clone())));
    }
    if let Some(file) = &flags.prometheus_config {
        load_prometheus(file)?;
        let file = std::path::absolute(file).map_err(io("find the current directory"))?;
        set.push(format!("prometheus.config_file={}", toml::Value::from(file.display().to_string())));
    }
    Ok(set)
}

/// Says where a node with these settings sends alerts. Its environment may name Alertmanagers, too.
pub(super) fn destination(set: Vec<String>) -> Result<String, Error> {
    let prometheus = Config::load(&NodeFlags { set, ..NodeFlags::default() })?.prometheus;
    let mut places = prometheus.alertmanagers;
    let loaded = load_prometheus(Path::new(&prometheus.config_file));
    if loaded.is_ok_and(|loaded| !loaded.config.alerting.alertmanagers.is_empty()) {
        places.push(format!("the Alertmanagers of {}", prometheus.config_file));
    }
    Ok(match places.is_empty() {
        true => "Alerts go nowhere. To be notified, add --alertmanager URL.".to_owned(),
        false => format!("Alerts go to {}", places.join(" and ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alerts_go_where_the_flags_and_the_file_say() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let said = |urls: &[&str], text: &str| {
            std::fs::write(&file, text).unwrap();
            let alertmanager = urls.iter().map(|text| url(text).unwrap()).collect();
            let flags = DevFlags { alertmanager, prometheus_config: Some(file.path().into()), ..DevFlags::default() };
            settings(&flags).and_then(destination).unwrap_or_else(|error| error.to_string())
        };
        assert!(said(&[], "global: {}").starts_with("Alerts go nowhere"));
        assert_eq!(said(&["a:9093", "https://b"], "global: {}"), "Alerts go to http://a:9093 and https://b");
        assert!(
            said(&[], "alerting: {alertmanagers: [{static_configs: [{targets: [a]}]}]}").contains("Alertmanagers of /")
        );
        assert!(said(&[], "globe: {}").starts_with("1 problem"));
    }
}
