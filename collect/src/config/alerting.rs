//! Alertmanagers that get the alerts.
use super::discovery::StaticConfig;
use super::{Discovery, Duration, HttpClientConfig, Place};
use crate::relabel::Rule;
use crate::section::{Ignored, empty};

section! {
    /// Receivers of alerts.
    #[derive(Default)]
    pub struct AlertingConfig {
        /// Rules for the labels of every alert, after the external labels are added.
        #[serde(skip_serializing_if = "empty")]
        pub alert_relabel_configs: Vec<Rule>,
        #[serde(skip_serializing_if = "empty")]
        pub alertmanagers: Vec<AlertmanagerConfig>,
    }
}

section! {
    /// A group of Alertmanagers with common settings.
    pub struct AlertmanagerConfig {
        pub scheme: String,
        #[serde(skip_serializing_if = "empty")]
        pub path_prefix: String,
        pub timeout: Duration,
        pub api_version: String,
        /// Whether each request has its tenant in `X-Scope-OrgID`, as Mimir's Alertmanager needs. Alerts and silences then
        /// get no label `tenant`. Prometheus does not know this key.
        #[serde(skip_serializing_if = "empty")]
        pub tenant_header: bool,
        /// Present if requests would need AWS' signature. Trine does not send to such Alertmanagers.
        #[serde(skip)]
        pub sigv4: Ignored,
        /// Rules for the labels of the Alertmanagers.
        #[serde(skip_serializing_if = "empty")]
        pub relabel_configs: Vec<Rule>,
        /// Rules for the labels of the alerts that these Alertmanagers get.
        #[serde(skip_serializing_if = "empty")]
        pub alert_relabel_configs: Vec<Rule>,
        inline pub http: HttpClientConfig,
        inline pub discovery: Discovery,
    }
}

impl Default for AlertmanagerConfig {
    fn default() -> Self {
        Self {
            scheme: "http".to_owned(),
            path_prefix: String::new(),
            timeout: Duration(10_000),
            api_version: "v2".to_owned(),
            tenant_header: false,
            sigv4: Ignored(false),
            relabel_configs: Vec::new(),
            alert_relabel_configs: Vec::new(),
            http: HttpClientConfig::default(),
            discovery: Discovery::default(),
            place: Place::default(),
        }
    }
}

impl AlertmanagerConfig {
    /// Returns the group for the URLs of one cluster of Alertmanagers. The error is the position of a wrong URL.
    pub fn of_urls(urls: &[String]) -> Result<Self, usize> {
        let target = |url: &String| {
            let url: http::Uri = url.parse().ok()?;
            let scheme =
                url.scheme_str().filter(|scheme| matches!(*scheme, "http" | "https") && url.query().is_none())?;
            let address = url.authority().map(ToString::to_string).filter(|address| !address.contains('@'))?;
            let prefix = url.path().trim_end_matches('/').trim_end_matches("/api/v2/alerts");
            let labels =
                [("__scheme__".into(), scheme.into()), ("__alerts_path__".into(), format!("{prefix}/api/v2/alerts"))];
            Some(StaticConfig { targets: vec![address], labels: labels.into(), ..StaticConfig::default() })
        };
        let mut group = Self::default();
        group.discovery.supported.static_configs =
            urls.iter().enumerate().map(|(n, url)| target(url).ok_or(n)).collect::<Result<_, _>>()?;
        Ok(group)
    }

    /// Says why Trine cannot send to these Alertmanagers.
    pub fn reason(&self) -> Option<String> {
        let signature = self.sigv4.0.then(|| "sigv4 is not supported".to_owned());
        signature.or_else(|| self.discovery.reason()).or_else(|| self.http.reason())
    }
}
