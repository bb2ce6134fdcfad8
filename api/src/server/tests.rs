//! Answers that their clients do not read, over real connections.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use axum::routing::get;
use axum::{Extension, Router};
use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use trine_query::memory::QueryMemory;
use trine_store::fair::Limit;

use super::tls::tests::configs;
use super::{Connections, Tls, serve_with};
use crate::request::answer;
use crate::request::connection::Connection;
use crate::state::running::RunningQueries;

/// More than the buffers of two sockets hold.
const ANSWER_BYTES: u64 = 48 << 20;
const PATIENCE: Duration = Duration::from_secs(20);

/// Has room for one answer and 2 MiB.
#[derive(Clone, Debug)]
struct Node {
    memory: QueryMemory,
    running: RunningQueries,
}

fn large() -> Body {
    Body::from(vec![0_u8; ANSWER_BYTES as usize])
}

impl Node {
    fn new() -> Self {
        let limit = Limit { capacity: ANSWER_BYTES + (2 << 20), reserve: ANSWER_BYTES / 2 };
        Self { memory: QueryMemory::shared(limit, limit.capacity), running: RunningQueries::default() }
    }

    fn answer(&self, connection: Option<Connection>, body: Body) -> Response {
        let listed = self.running.enter(&"large".into(), "promql", "up", self.memory.account_for(&"large".into()));
        answer::send(listed, connection, Response::new(body)).unwrap()
    }

    async fn serve(&self, body: fn() -> Body, tls: Option<Tls>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, node) = (listener.local_addr().unwrap(), self.clone());
        let route =
            get(move |Extension(client): Extension<Connection>| async move { node.answer(Some(client), body()) });
        let router = Router::new().route("/", route);
        tokio::spawn(serve_with(listener, router, Connections::default(), tls, std::future::pending()));
        address
    }

    fn admits(&self, tenant: &str) -> bool {
        self.memory.account_for(&tenant.into()).charge(4 << 20).is_ok()
    }

    fn stop(&self) {
        self.running.stop(&self.running.list()[0].id).unwrap();
    }

    async fn until_empty(&self) {
        let empty = async {
            while self.memory.held_bytes() > 0 || !self.running.list().is_empty() {
                sleep(Duration::from_millis(5)).await;
            }
        };
        assert!(timeout(PATIENCE, empty).await.is_ok(), "{self:?}");
    }
}

#[tokio::test]
async fn an_unread_answer_is_listed_until_it_is_read_is_stopped_or_yields() {
    for over_http2 in [false, true] {
        let node = Node::new();
        let url: http::Uri = format!("http://{}/", node.serve(large, None).await).parse().unwrap();
        let client = Client::builder(TokioExecutor::new()).http2_only(over_http2).build_http::<Full<Bytes>>();
        for end in ["stop", "yield", "read"] {
            let unread = client.get(url.clone()).await.unwrap();
            assert!(node.running.list().len() == 1 && !node.admits("large"), "{end}: {node:?}");
            match end {
                "stop" => node.stop(),
                "yield" => assert!(node.admits("small"), "{node:?}"),
                _ => {}
            }
            if end != "read" {
                node.until_empty().await;
            }
            let read = unread.into_body().collect().await.ok().map(|body| body.to_bytes().len() as u64);
            assert_eq!(read, (end == "read").then_some(ANSWER_BYTES), "{end}, over HTTP/2: {over_http2}");
            node.until_empty().await;
        }
    }
}

#[tokio::test]
async fn a_cut_stream_is_an_error_also_where_only_the_close_marks_the_end() {
    let node = Node::new();
    let endless = || Body::from_stream(stream::iter([Ok::<_, std::io::Error>("first")]).chain(stream::pending()));
    let mut client = TcpStream::connect(node.serve(endless, None).await).await.unwrap();
    client.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
    client.read_u8().await.unwrap();
    node.stop();
    let read = timeout(PATIENCE, client.read_to_end(&mut Vec::new())).await.unwrap();
    assert_eq!(read.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_answer_stays_until_its_own_tenant_needs_the_memory() {
    let node = Node::new();
    let mut body = node.answer(None, large()).into_body();
    sleep(Duration::from_secs(600)).await;
    for _ in 0..3 {
        assert!(body.frame().await.unwrap().is_ok());
        sleep(Duration::from_secs(28)).await;
        assert!(!node.admits("large"), "a slow reader keeps its memory: {node:?}");
    }
    sleep(Duration::from_secs(4)).await;
    assert!(node.admits("large"), "{node:?}");
    node.until_empty().await;
    assert!(body.frame().await.unwrap().unwrap_err().to_string().contains("running queries hold"));
}

#[tokio::test]
async fn an_unread_answer_over_tls_yields_with_a_reset() {
    let node = Node::new();
    let (server, trusting) = configs();
    let stream = TcpStream::connect(node.serve(large, Some(Tls::new(server, false))).await).await.unwrap();
    let mut client = TlsConnector::from(Arc::new(trusting)).connect("a".try_into().unwrap(), stream).await.unwrap();
    client.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
    client.flush().await.unwrap();
    client.read_u8().await.unwrap();
    assert!(!node.admits("large") && node.admits("small"), "{node:?}");
    node.until_empty().await;
    let read = timeout(PATIENCE, client.read_to_end(&mut Vec::new())).await.unwrap();
    assert_eq!(read.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}
