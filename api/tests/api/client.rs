//! Requests into a router and their answers, and a router on a socket.
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::BodyExt;
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};
use tower::ServiceExt;
use trine_api::admin::Admin;
use trine_api::fake::{self, Cluster};
use trine_api::{Api, ApiConfig, Backend, server};
use trine_query::memory::QueryMemory;

pub(crate) const JSON: [(&str, &str); 1] = [("content-type", "application/json")];
/// The clock of all tests: 2026-11-21T21:46:40Z.
pub(crate) const NOW_S: i64 = 1_795_297_600;

pub(crate) fn now_ns() -> i64 {
    NOW_S * 1_000_000_000
}

pub(crate) struct Client {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) router: Router,
    pub(crate) api: Api,
}

/// An answer; the body as text, lossy for binary ones.
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) bytes: Vec<u8>,
}

impl Answer {
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).into_owned()
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.bytes).unwrap_or_else(|e| panic!("{e}: {}", self.text()))
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |v| v.to_str().unwrap())
    }
}

impl Client {
    pub(crate) fn new() -> Self {
        Self::with(ApiConfig::default())
    }

    pub(crate) fn with(config: ApiConfig) -> Self {
        Self::over(QueryMemory::unbounded(), config)
    }

    /// With bounds of what queries may hold.
    pub(crate) fn with_queries(queries: QueryMemory) -> Self {
        Self::over(queries, ApiConfig::default())
    }

    fn over(queries: QueryMemory, config: ApiConfig) -> Self {
        let cluster = Arc::new(Cluster::new(fake::heads(), queries, NOW_S));
        let api = Api::with_clock(Backend::new(cluster.clone()), config, Vec::new(), now_ns);
        Self { router: server::main_router(&api, cluster.clone()), cluster, api }
    }

    /// The same cluster through the router of another port.
    pub(crate) fn on(&self, router: fn(&Api, Arc<dyn Admin>) -> Router) -> Self {
        Self { router: router(&self.api, self.cluster.clone()), cluster: self.cluster.clone(), api: self.api.clone() }
    }

    pub(crate) async fn send(&self, request: Request<Body>) -> Answer {
        let response = self.router.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let bytes = body.collect().await.unwrap().to_bytes().to_vec();
        Answer { status: parts.status, headers: parts.headers, bytes }
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        self.get_with(path, &[]).await
    }

    pub(crate) async fn get_with(&self, path: &str, headers: &[(&str, &str)]) -> Answer {
        self.ask("GET", path, headers, Body::empty()).await
    }

    pub(crate) async fn post(&self, path: &str, headers: &[(&str, &str)], body: impl Into<Body>) -> Answer {
        self.ask("POST", path, headers, body).await
    }

    pub(crate) async fn ask(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Answer {
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(request.body(body.into()).unwrap()).await
    }

    /// A push that never ends: it holds `bytes` of the budget until the handle is dropped.
    pub(crate) async fn hold(&self, bytes: usize) -> JoinSet<Answer> {
        let first = futures::stream::iter([Ok::<_, std::io::Error>(vec![b' '; bytes])]);
        let unending = futures::StreamExt::chain(first, futures::stream::pending());
        let request = Request::post("/loki/api/v1/push").header("content-length", bytes.to_string());
        let request = request.body(Body::from_stream(unending)).unwrap();
        let mut held = JoinSet::new();
        let router = self.router.clone();
        held.spawn(async move {
            let (parts, _) = router.oneshot(request).await.unwrap().into_parts();
            Answer { status: parts.status, headers: parts.headers, bytes: Vec::new() }
        });
        while self.get("/metrics").await.text().contains("trine_api_inflight_bytes 0\n") {
            tokio::task::yield_now().await;
        }
        held
    }

    /// A form as Grafana posts it.
    pub(crate) async fn form(&self, path: &str, form: &str) -> Answer {
        self.post(path, &[("content-type", "application/x-www-form-urlencoded")], form.to_owned()).await
    }
}

/// Serves a router on a free port, until `stop` or the end of the test.
pub(crate) async fn serve(
    router: &Router,
    stop: impl Future<Output = ()> + Send + 'static,
) -> (SocketAddr, JoinHandle<std::io::Result<()>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (address, tokio::spawn(server::serve(listener, router.clone(), server::Connections::default(), stop)))
}

/// Percent-encodes a parameter.
pub(crate) fn enc(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}
