//! The clients with which a node reaches the issuers of its configuration.
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, Response};
use trine_api::identity::{IssuerClient, IssuerConfig, Issuers};
use trine_collect::config::HttpClientConfig;
use trine_collect::config::http::TlsConfig;
use trine_collect::http::{HttpClient, HttpLimits};
use trine_collect::kubernetes::send_as_pod;

use crate::config::AccessConfig;
use crate::error::{Error, chain};

const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(5), answer_bytes_max: 1 << 20 };

/// Reads the client's secret, and sends no request.
pub(crate) fn load(config: &AccessConfig) -> Result<Issuers, Error> {
    let mut issuers = Vec::new();
    for (name, issuer) in &config.issuers {
        let client: Arc<dyn IssuerClient> = if issuer.kubernetes {
            Arc::new(Kubernetes)
        } else {
            let tls = TlsConfig { ca_file: issuer.ca_file.to_string_lossy().into_owned(), ..TlsConfig::default() };
            let settings = HttpClientConfig { tls_config: Some(tls), follow_redirects: false, ..Default::default() };
            let wrong = |error| Error::Config { key: format!("access.issuers.{name}"), reason: format!(": {error}") };
            Arc::new(Provider(HttpClient::new(&settings).map_err(wrong)?))
        };
        let url = (!issuer.kubernetes).then(|| issuer.url.clone());
        issuers.push(IssuerConfig { name: name.clone(), url, audiences: issuer.audiences.clone(), client });
    }
    Ok(Issuers::new(issuers, config.sign_in()?))
}

struct Provider(HttpClient);

#[async_trait]
impl IssuerClient for Provider {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        self.0.send(request, LIMITS).await.map_err(|error| chain(&error))
    }
}

struct Kubernetes;

#[async_trait]
impl IssuerClient for Kubernetes {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        send_as_pod(request, LIMITS).await.map_err(|error| chain(&error))
    }
}
