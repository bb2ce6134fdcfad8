//! Ways to find the API server and to prove an identity to it.
use std::io;
use std::path::{Path, PathBuf};

use super::{Error, kubeconfig};
use crate::config::HttpClientConfig;
use crate::config::discovery::KubernetesSdConfig;
use crate::config::http::{Authorization, TlsConfig};

/// Directory with the files of a pod's service account.
pub(crate) const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Source of the address of an API server and of the credentials for it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Access {
    /// The service account of this pod.
    InCluster,
    Kubeconfig(PathBuf),
    Server(Box<Server>),
}

/// An API server and the settings of its client.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Server {
    pub(super) url: String,
    pub(super) http: HttpClientConfig,
    /// Namespace of the context of a kubeconfig file.
    pub(super) namespace: Option<String>,
}

impl Access {
    pub(crate) fn from_config(config: &KubernetesSdConfig) -> Self {
        if !config.kubeconfig_file.is_empty() {
            Self::Kubeconfig(PathBuf::from(&config.kubeconfig_file))
        } else if config.api_server.is_empty() {
            Self::InCluster
        } else {
            let scheme = if config.api_server.contains("://") {
                ""
            } else if config.http.tls_config.is_some() {
                "https://"
            } else {
                "http://"
            };
            let url = format!("{scheme}{}", config.api_server);
            Self::Server(Box::new(Server { url, http: config.http.clone(), namespace: None }))
        }
    }

    /// Finds the server that the environment or the file names now.
    pub(super) async fn server(&self) -> Result<Server, Error> {
        match self {
            Self::InCluster => {
                let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty()).ok_or(Error::NoPod);
                let host = variable("KUBERNETES_SERVICE_HOST")?;
                Ok(in_cluster(&host, &variable("KUBERNETES_SERVICE_PORT")?, Path::new(ACCOUNT)))
            }
            Self::Kubeconfig(path) => {
                kubeconfig::read(path).await.map_err(|source| Error::Kubeconfig { path: path.clone(), source })
            }
            Self::Server(server) => Ok((**server).clone()),
        }
    }
}

/// Reads the namespace of this pod.
pub(crate) async fn own_namespace() -> Result<String, Error> {
    let text = tokio::fs::read_to_string(Path::new(ACCOUNT).join("namespace")).await.map_err(Error::OwnNamespace)?;
    match text.trim() {
        "" => Err(Error::OwnNamespace(io::ErrorKind::UnexpectedEof.into())),
        namespace => Ok(namespace.to_owned()),
    }
}

/// Names the files of the account instead of reading them, because Kubernetes renews the token.
fn in_cluster(host: &str, port: &str, account: &Path) -> Server {
    let file = |name| account.join(name).to_string_lossy().into_owned();
    let url = if host.contains(':') { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") };
    let http = HttpClientConfig {
        authorization: Some(Authorization { credentials_file: file("token"), ..Authorization::default() }),
        tls_config: Some(TlsConfig { ca_file: file("ca.crt"), ..TlsConfig::default() }),
        ..HttpClientConfig::default()
    };
    Server { url, http, namespace: None }
}
