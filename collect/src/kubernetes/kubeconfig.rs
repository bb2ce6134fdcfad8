//! Files of `kubectl`: the server and the user of the current context. No program that such a file names is run.
use std::io;
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::io::AsyncReadExt;
use trine_query::go::yaml;

use super::access::Server;
use crate::config::http::{Authorization, BasicAuth, ProxyConfig, TlsConfig};
use crate::config::{HttpClientConfig, Secret};

/// Bytes of a file that are read.
const BYTES_MAX: u64 = 4 << 20;

/// Reason why a file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KubeconfigError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    Yaml(#[from] yaml::Error),
    #[error("the file has no {kind} with the name {name:?}")]
    Missing { kind: &'static str, name: String },
    #[error("a certificate or a key is not Base64")]
    Base64(#[from] base64::DecodeError),
    #[error("exec and auth-provider are not supported, use a token or a client certificate")]
    Plugin,
    #[error("a user that acts as another one is not supported")]
    Impersonation,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct File {
    current_context: String,
    contexts: Option<Vec<Named<Context>>>,
    clusters: Option<Vec<Named<Cluster>>>,
    users: Option<Vec<Named<User>>>,
}

#[derive(Deserialize)]
struct Named<T> {
    name: String,
    #[serde(alias = "context", alias = "cluster", alias = "user")]
    value: T,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Context {
    cluster: String,
    user: String,
    namespace: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Cluster {
    server: String,
    certificate_authority: String,
    certificate_authority_data: String,
    insecure_skip_tls_verify: bool,
    tls_server_name: String,
    proxy_url: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct User {
    token: Secret,
    #[serde(rename = "tokenFile")]
    token_file: String,
    username: String,
    password: Secret,
    client_certificate: String,
    client_certificate_data: String,
    client_key: String,
    client_key_data: String,
    r#as: String,
    exec: Option<IgnoredAny>,
    auth_provider: Option<IgnoredAny>,
}

pub(super) async fn read(path: &Path) -> Result<Server, KubeconfigError> {
    let mut text = String::new();
    tokio::fs::File::open(path).await?.take(BYTES_MAX).read_to_string(&mut text).await?;
    parse(&text, path.parent().unwrap_or(Path::new("")))
}

/// Paths in the text are relative to `directory`.
fn parse(text: &str, directory: &Path) -> Result<Server, KubeconfigError> {
    let file: File = yaml::read(text)?;
    let context = find(file.contexts, "context", &file.current_context)?;
    let cluster = find(file.clusters, "cluster", &context.cluster)?;
    let user = if context.user.is_empty() { User::default() } else { find(file.users, "user", &context.user)? };
    if user.exec.is_some() || user.auth_provider.is_some() {
        return Err(KubeconfigError::Plugin);
    }
    if !user.r#as.is_empty() {
        return Err(KubeconfigError::Impersonation);
    }
    // Data in the file itself comes before a path.
    let path = |path: &str, data: &str| {
        let is_used = !path.is_empty() && data.is_empty();
        if is_used { directory.join(path).to_string_lossy().into_owned() } else { String::new() }
    };
    let pem = |data: &str| BASE64_STANDARD.decode(data.trim()).map(|pem| String::from_utf8_lossy(&pem).into_owned());
    let tls = TlsConfig {
        ca: pem(&cluster.certificate_authority_data)?,
        cert: pem(&user.client_certificate_data)?,
        key: Secret::new(pem(&user.client_key_data)?),
        ca_file: path(&cluster.certificate_authority, &cluster.certificate_authority_data),
        cert_file: path(&user.client_certificate, &user.client_certificate_data),
        key_file: path(&user.client_key, &user.client_key_data),
        server_name: cluster.tls_server_name,
        insecure_skip_verify: cluster.insecure_skip_tls_verify,
        ..TlsConfig::default()
    };
    let User { token, token_file, username, password, .. } = user;
    let token = Authorization { credentials: token, credentials_file: path(&token_file, ""), ..Default::default() };
    let http = HttpClientConfig {
        basic_auth: (!username.is_empty()).then(|| BasicAuth { username, password, ..BasicAuth::default() }),
        authorization: Some(token),
        tls_config: Some(tls),
        proxy: ProxyConfig { proxy_url: cluster.proxy_url, ..ProxyConfig::default() },
        ..HttpClientConfig::default()
    };
    let namespace = if context.namespace.is_empty() { "default".to_owned() } else { context.namespace };
    Ok(Server { url: cluster.server, http, namespace: Some(namespace) })
}

fn find<T>(entries: Option<Vec<Named<T>>>, kind: &'static str, name: &str) -> Result<T, KubeconfigError> {
    let entry = entries.into_iter().flatten().find(|entry| entry.name == name);
    entry.map(|entry| entry.value).ok_or_else(|| KubeconfigError::Missing { kind, name: name.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "
current-context: b
contexts: [{name: a, context: {cluster: x, user: plugin}}, {name: b, context: {cluster: y, user: u}}]
clusters:
- {name: x, cluster: {server: 'https://x'}}
- {name: y, cluster: {server: 'https://y', certificate-authority: ca.crt}}
users:
- {name: plugin, user: {exec: {command: login}}}
- {name: u, user: {client-certificate-data: Y2VydA==, client-certificate: unused, client-key: /keys/u}}
";

    #[test]
    fn the_current_context_names_server_and_user() {
        let Server { url, http, namespace } = parse(FILE, Path::new("/etc")).unwrap();
        assert_eq!(namespace.unwrap(), "default");
        let named = parse(&FILE.replace("user: u}", "user: u, namespace: shop}"), Path::new("")).unwrap();
        assert_eq!(named.namespace.unwrap(), "shop");
        let TlsConfig { ca_file, cert, cert_file, key_file, .. } = http.tls_config.unwrap();
        assert_eq!([url, ca_file, cert, cert_file, key_file], ["https://y", "/etc/ca.crt", "cert", "", "/keys/u"]);
        let with = |context| parse(&FILE.replace("context: b", context), Path::new("")).unwrap_err();
        assert!(matches!(with("context: a"), KubeconfigError::Plugin));
        assert!(matches!(with("context: c"), KubeconfigError::Missing { kind: "context", .. }));
    }
}
