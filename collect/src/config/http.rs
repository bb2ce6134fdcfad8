//! Settings of an HTTP client: credentials, TLS, proxy, headers.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Secret;
use crate::section::empty;

section! {
    /// Settings of the client for targets, Alertmanagers and discovery.
    pub struct HttpClientConfig {
        #[serde(skip_serializing_if = "empty")]
        pub basic_auth: Option<BasicAuth>,
        /// Also holds the `bearer_token` of old files once the configuration is loaded.
        #[serde(skip_serializing_if = "empty")]
        pub authorization: Option<Authorization>,
        #[serde(skip_serializing_if = "empty")]
        pub oauth2: Option<OAuth2>,
        /// Empty once the configuration is loaded: see `authorization`.
        #[serde(skip_serializing_if = "empty")]
        pub bearer_token: Secret,
        /// Empty once the configuration is loaded: see `authorization`.
        #[serde(skip_serializing_if = "empty")]
        pub bearer_token_file: String,
        #[serde(skip_serializing_if = "empty")]
        pub tls_config: Option<TlsConfig>,
        pub follow_redirects: bool,
        pub enable_http2: bool,
        #[serde(skip_serializing_if = "empty")]
        pub http_headers: BTreeMap<String, Header>,
        inline pub proxy: ProxyConfig,
    }
}

impl Default for HttpClientConfig {
    fn default() -> Self {
        Self {
            basic_auth: None,
            authorization: None,
            oauth2: None,
            bearer_token: Secret::default(),
            bearer_token_file: String::new(),
            tls_config: None,
            follow_redirects: true,
            enable_http2: true,
            http_headers: BTreeMap::new(),
            proxy: ProxyConfig::default(),
            place: super::Place::default(),
        }
    }
}

impl HttpClientConfig {
    /// Says which setting Trine cannot serve.
    pub fn reason(&self) -> Option<String> {
        let grant = &self.oauth2.as_ref()?.grant_type;
        let is_known = grant.is_empty() || grant == "client_credentials";
        (!is_known).then(|| format!("oauth2 grant_type {grant:?} is not supported, only \"client_credentials\""))
    }
}

section! {
    /// User and password, each as text or in a file that is read for every request.
    #[derive(Default)]
    pub struct BasicAuth {
        #[serde(skip_serializing_if = "empty")]
        pub username: String,
        #[serde(skip_serializing_if = "empty")]
        pub username_file: String,
        #[serde(skip_serializing_if = "empty")]
        pub password: Secret,
        #[serde(skip_serializing_if = "empty")]
        pub password_file: String,
    }
}

section! {
    /// Content of the header `Authorization`.
    #[derive(Default)]
    pub struct Authorization {
        /// `Bearer` unless the file names another one.
        #[serde(skip_serializing_if = "empty")]
        pub r#type: String,
        #[serde(skip_serializing_if = "empty")]
        pub credentials: Secret,
        #[serde(skip_serializing_if = "empty")]
        pub credentials_file: String,
    }
}

section! {
    /// Client credentials that are exchanged for a token.
    #[derive(Default)]
    pub struct OAuth2 {
        pub client_id: String,
        #[serde(skip_serializing_if = "empty")]
        pub client_secret: Secret,
        #[serde(skip_serializing_if = "empty")]
        pub client_secret_file: String,
        /// Empty: `client_credentials`. With the other kind, `urn:ietf:params:oauth:grant-type:jwt-bearer`, a job does not run.
        #[serde(skip_serializing_if = "empty")]
        pub grant_type: String,
        #[serde(skip_serializing_if = "empty")]
        pub client_certificate_key_id: String,
        #[serde(skip_serializing_if = "empty")]
        pub client_certificate_key: Secret,
        #[serde(skip_serializing_if = "empty")]
        pub client_certificate_key_file: String,
        #[serde(skip_serializing_if = "empty")]
        pub signature_algorithm: String,
        #[serde(skip_serializing_if = "empty")]
        pub iss: String,
        #[serde(skip_serializing_if = "empty")]
        pub audience: String,
        #[serde(skip_serializing_if = "empty")]
        pub claims: BTreeMap<String, serde_json::Value>,
        #[serde(skip_serializing_if = "empty")]
        pub scopes: Vec<String>,
        pub token_url: String,
        #[serde(skip_serializing_if = "empty")]
        pub endpoint_params: BTreeMap<String, String>,
        #[serde(skip_serializing_if = "empty")]
        pub tls_config: Option<TlsConfig>,
        inline pub proxy: ProxyConfig,
    }
}

section! {
    /// Certificates, each as text or as the name of a file.
    #[derive(Default)]
    pub struct TlsConfig {
        #[serde(skip_serializing_if = "empty")]
        pub ca: String,
        #[serde(skip_serializing_if = "empty")]
        pub cert: String,
        #[serde(skip_serializing_if = "empty")]
        pub key: Secret,
        #[serde(skip_serializing_if = "empty")]
        pub ca_file: String,
        #[serde(skip_serializing_if = "empty")]
        pub cert_file: String,
        #[serde(skip_serializing_if = "empty")]
        pub key_file: String,
        /// Name that the server's certificate must have [default: the host of the URL].
        #[serde(skip_serializing_if = "empty")]
        pub server_name: String,
        pub insecure_skip_verify: bool,
        #[serde(skip_serializing_if = "empty")]
        pub min_version: Option<TlsVersion>,
        #[serde(skip_serializing_if = "empty")]
        pub max_version: Option<TlsVersion>,
    }
}

/// Version of TLS as the file spells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TlsVersion {
    #[serde(rename = "TLS10")]
    Tls10,
    #[serde(rename = "TLS11")]
    Tls11,
    #[serde(rename = "TLS12")]
    Tls12,
    #[serde(rename = "TLS13")]
    Tls13,
}

section! {
    /// Proxy of a client.
    #[derive(Default)]
    pub struct ProxyConfig {
        /// May hold a password, which no API shows.
        #[serde(skip_serializing_if = "empty", serialize_with = "crate::secret::without_password")]
        pub proxy_url: String,
        /// Addresses, networks and domains that are reached without the proxy, with commas between them.
        #[serde(skip_serializing_if = "empty")]
        pub no_proxy: String,
        #[serde(skip_serializing_if = "empty")]
        pub proxy_from_environment: bool,
        /// Headers for the proxy's `CONNECT` request.
        #[serde(skip_serializing_if = "empty")]
        pub proxy_connect_header: BTreeMap<String, Vec<Secret>>,
    }
}

section! {
    /// Values of one header: as text, hidden, and from files.
    #[derive(Default)]
    pub struct Header {
        #[serde(skip_serializing_if = "empty")]
        pub values: Vec<String>,
        #[serde(skip_serializing_if = "empty")]
        pub secrets: Vec<Secret>,
        #[serde(skip_serializing_if = "empty")]
        pub files: Vec<String>,
    }
}
