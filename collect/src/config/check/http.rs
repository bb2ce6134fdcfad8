//! Settings of HTTP clients that exclude each other.
use crate::config::http::{Authorization, BasicAuth, HttpClientConfig, OAuth2, ProxyConfig, TlsConfig};
use crate::section::Invalid;

/// Headers that have settings of their own, or that only the client can know.
const RESERVED: [&str; 18] = [
    "authorization",
    "host",
    "content-encoding",
    "content-length",
    "content-type",
    "user-agent",
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "www-authenticate",
    "accept-encoding",
    "x-prometheus-remote-write-version",
    "x-prometheus-remote-read-version",
    "x-prometheus-scrape-timeout-seconds",
    "x-amz-date",
    "x-amz-security-token",
    "x-amz-content-sha256",
];

impl HttpClientConfig {
    pub(in crate::config) fn has_credentials(&self) -> bool {
        self.basic_auth.is_some() || self.authorization.is_some() || self.oauth2.is_some()
    }

    /// Turns an old bearer token into an authorization. Says which settings exclude each other.
    pub fn settle(&mut self) -> Result<(), Invalid> {
        let (has_token, has_token_file) = (!self.bearer_token.is_empty(), !self.bearer_token_file.is_empty());
        let others = [self.basic_auth.is_some(), self.oauth2.is_some(), has_token || has_token_file];
        if has_token && has_token_file {
            return Err("at most one of bearer_token & bearer_token_file must be configured".into());
        }
        if others[2] && (others[0] || others[1]) {
            let names = "basic_auth, oauth2, bearer_token & bearer_token_file";
            return Err(format!("at most one of {names} must be configured").into());
        }
        if let Some(BasicAuth { username, username_file, password, password_file, .. }) = &self.basic_auth {
            at_most_one("basic_auth username & username_file", [!username.is_empty(), !username_file.is_empty()])?;
            at_most_one("basic_auth password & password_file", [!password.is_empty(), !password_file.is_empty()])?;
        }
        if self.authorization.is_some() && others[2] {
            return Err("authorization is not compatible with bearer_token & bearer_token_file".into());
        }
        at_most_one("basic_auth, oauth2 & authorization", [others[0], others[1], self.authorization.is_some()])?;
        if others[2] {
            self.authorization = Some(Authorization {
                credentials: std::mem::take(&mut self.bearer_token),
                credentials_file: std::mem::take(&mut self.bearer_token_file),
                ..Authorization::default()
            });
        }
        self.authorization.as_mut().map_or(Ok(()), settle_authorization)?;
        self.oauth2.as_ref().map_or(Ok(()), check_oauth2)?;
        self.tls_config.as_ref().map_or(Ok(()), check_tls)?;
        check_proxy(&self.proxy)?;
        let is_reserved = |name: &&String| RESERVED.iter().any(|reserved| reserved.eq_ignore_ascii_case(name));
        match self.http_headers.keys().find(is_reserved) {
            Some(name) => Err(format!("setting header {name:?} is not allowed").into()),
            None => Ok(()),
        }
    }
}

fn at_most_one<const N: usize>(names: &str, are_set: [bool; N]) -> Result<(), Invalid> {
    let count = are_set.into_iter().filter(|is_set| *is_set).count();
    if count > 1 { Err(format!("at most one of {names} must be configured").into()) } else { Ok(()) }
}

fn settle_authorization(authorization: &mut Authorization) -> Result<(), Invalid> {
    let Authorization { r#type: kind, credentials, credentials_file, .. } = authorization;
    let are_set = [!credentials.is_empty(), !credentials_file.is_empty()];
    at_most_one("authorization credentials & credentials_file", are_set)?;
    *kind = kind.trim().to_owned();
    if kind.is_empty() {
        "Bearer".clone_into(kind);
    }
    if kind.eq_ignore_ascii_case("basic") {
        return Err("authorization type cannot be set to \"basic\", use \"basic_auth\" instead".into());
    }
    Ok(())
}

fn check_oauth2(oauth2: &OAuth2) -> Result<(), Invalid> {
    let OAuth2 { client_id, token_url, client_secret, client_secret_file, tls_config, proxy, .. } = oauth2;
    for (name, text) in [("client_id", client_id), ("token_url", token_url)] {
        if text.is_empty() {
            return Err(format!("oauth2 {name} must be configured").into());
        }
    }
    let are_set = [!client_secret.is_empty(), !client_secret_file.is_empty()];
    at_most_one("oauth2 client_secret & client_secret_file", are_set)?;
    tls_config.as_ref().map_or(Ok(()), check_tls)?;
    check_proxy(proxy)
}

fn check_tls(tls: &TlsConfig) -> Result<(), Invalid> {
    let TlsConfig { ca, ca_file, cert, cert_file, key, key_file, min_version, max_version, .. } = tls;
    at_most_one("ca & ca_file", [!ca.is_empty(), !ca_file.is_empty()])?;
    at_most_one("cert & cert_file", [!cert.is_empty(), !cert_file.is_empty()])?;
    at_most_one("key & key_file", [!key.is_empty(), !key_file.is_empty()])?;
    let has_certificate = !cert.is_empty() || !cert_file.is_empty();
    let has_key = !key.is_empty() || !key_file.is_empty();
    match (has_certificate, has_key) {
        (true, false) => {
            Err("exactly one of key or key_file must be configured when a client certificate is configured".into())
        }
        (false, true) => {
            Err("exactly one of cert or cert_file must be configured when a client key is configured".into())
        }
        _ if max_version.is_some() && max_version < min_version => {
            Err("tls_config max_version must not be lower than min_version".into())
        }
        _ => Ok(()),
    }
}

fn check_proxy(proxy: &ProxyConfig) -> Result<(), Invalid> {
    let ProxyConfig { proxy_url, no_proxy, proxy_from_environment, proxy_connect_header, .. } = proxy;
    let (has_url, from_environment) = (!proxy_url.is_empty(), *proxy_from_environment);
    let why = if !proxy_connect_header.is_empty() && !from_environment && !has_url {
        "if proxy_connect_header is configured, proxy_url or proxy_from_environment must also be configured"
    } else if from_environment && has_url {
        "if proxy_from_environment is configured, proxy_url must not be configured"
    } else if from_environment && !no_proxy.is_empty() {
        "if proxy_from_environment is configured, no_proxy must not be configured"
    } else if !has_url && !no_proxy.is_empty() {
        "if no_proxy is configured, proxy_url must also be configured"
    } else {
        return Ok(());
    };
    Err(why.into())
}
