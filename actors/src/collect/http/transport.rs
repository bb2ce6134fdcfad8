//! Exchange of a request for an answer, over connections that stay open.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::PROXY_AUTHORIZATION;
use http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::pki_types::ServerName;
use tokio::sync::Mutex;

use super::HttpError;
use super::connect::{Proxies, Route};
use super::resolve::Resolver;
use super::tls::{Material, versions};
use crate::collect::config::http::{ProxyConfig, TlsConfig};

/// Time for which an unused connection stays open, as in Prometheus. Most scrape intervals are shorter.
const IDLE: Duration = Duration::from_mins(5);
/// Open connections to one server that nothing uses.
const IDLE_MAX: usize = 4;

type Connections = Client<HttpsConnector<Route>, Full<Bytes>>;

/// Way to servers, without credentials of its own.
pub(super) struct Transport {
    tls: TlsConfig,
    server_name: Option<ServerName<'static>>,
    proxies: Arc<Proxies>,
    resolver: Resolver,
    /// Connections, and the certificates that they were made with.
    current: Mutex<Option<(Material, Connections)>>,
}

impl Transport {
    pub(super) fn new(tls: Option<&TlsConfig>, proxy: &ProxyConfig) -> Result<Self, HttpError> {
        let tls = tls.cloned().unwrap_or_default();
        versions(&tls)?;
        let name = Some(&tls.server_name).filter(|name| !name.is_empty());
        let server_name =
            name.map(|name| ServerName::try_from(name.clone()).map_err(|_| HttpError::ServerName(name.clone())));
        Ok(Self {
            server_name: server_name.transpose()?,
            proxies: Arc::new(Proxies::new(proxy)?),
            resolver: Resolver::new(),
            current: Mutex::default(),
            tls,
        })
    }

    /// Sends a request and reads the answer, whatever its status. The answer has at most `bytes_max` bytes.
    pub(super) async fn exchange(
        &self,
        request: Request<Bytes>,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        collect(self.open(request).await?, bytes_max).await
    }

    /// Sends a request and waits for the head of the answer.
    pub(super) async fn open(&self, request: Request<Bytes>) -> Result<Response<Incoming>, HttpError> {
        let connections = self.connections().await?;
        let mut request = request.map(Full::new);
        if let Some(authorization) = self.proxies.authorization(request.uri()) {
            request.headers_mut().insert(PROXY_AUTHORIZATION, authorization);
        }
        Ok(connections.request(request).await?)
    }

    /// Gives up the open connections, and puts the next address of each name first.
    pub(super) async fn turn(&self) {
        self.resolver.turn();
        *self.current.lock().await = None;
    }

    /// Connections with the certificates that the files have now.
    async fn connections(&self) -> Result<Connections, HttpError> {
        let material = Material::read(&self.tls).await?;
        let mut current = self.current.lock().await;
        if let Some((made_with, connections)) = &*current
            && *made_with == material
        {
            return Ok(connections.clone());
        }
        let connections = self.connect(&material)?;
        *current = Some((material, connections.clone()));
        Ok(connections)
    }

    fn connect(&self, material: &Material) -> Result<Connections, HttpError> {
        let tls = material.client_config(&self.tls)?;
        let mut direct = HttpConnector::new_with_resolver(self.resolver.clone());
        direct.enforce_http(false);
        direct.set_nodelay(true);
        let to_proxy = HttpsConnector::from((direct.clone(), tls.clone()));
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
        let connector = match &self.server_name {
            Some(name) => connector.with_server_name_resolver(FixedServerNameResolver::new(name.clone())),
            None => connector,
        };
        let route = Route { direct, to_proxy, proxies: self.proxies.clone() };
        let mut client = Client::builder(TokioExecutor::new());
        client.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE).pool_max_idle_per_host(IDLE_MAX);
        Ok(client.build(connector.enable_http1().wrap_connector(route)))
    }
}

/// Reads the body of an answer, which has at most `bytes_max` bytes.
pub(super) async fn collect(answer: Response<Incoming>, bytes_max: usize) -> Result<Response<Bytes>, HttpError> {
    let (head, body) = answer.into_parts();
    let body = Limited::new(body, bytes_max).collect().await;
    let body = body.map_err(|source| HttpError::Answer { bytes_max, source })?;
    Ok(Response::from_parts(head, body.to_bytes()))
}
