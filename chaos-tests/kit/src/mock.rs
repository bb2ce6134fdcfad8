//! An HTTP server that records its requests and answers by a closure.
//!
//! It speaks correct HTTP/1.1 and HTTP/2 without TLS. A test of broken HTTP needs a socket of its own.
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

pub use axum::body::{Body, Bytes};
use axum::http::HeaderMap;
pub use axum::response::Response;
use tokio::sync::oneshot;

/// A running server. It has a thread of its own, so it also answers while the test blocks, or has no runtime.
///
/// Dropping it closes its port and its connections.
#[derive(Debug)]
pub struct Mock {
    pub address: SocketAddr,
    /// `http://host:port`.
    pub url: String,
    requests: Arc<Mutex<Vec<Request>>>,
    /// The number of requests that [`Self::next`] has returned.
    taken: usize,
    /// Dropping the sender ends the thread.
    server: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

/// A request with its whole body.
#[derive(Clone, Debug)]
pub struct Request {
    pub method: String,
    pub path: String,
    /// The text after `?`, still encoded.
    pub query: String,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Mock {
    /// Listens on 127.0.0.1. `answer` must not block: `Mock::start(|request| reply(200, &[], "ok"))`.
    pub fn start(answer: impl Fn(&Request) -> Response + Send + Sync + 'static) -> Self {
        Self::start_at((Ipv4Addr::LOCALHOST, 0).into(), move |request| std::future::ready(answer(&request)))
    }

    /// Listens like [`Self::start`], and also on a new Unix socket.
    pub fn start_with_socket(path: &Path, answer: impl Fn(&Request) -> Response + Send + Sync + 'static) -> Self {
        let socket = UnixListener::bind(path).unwrap_or_else(|e| panic!("listen on {}: {e}", path.display()));
        Self::listen((Ipv4Addr::LOCALHOST, 0).into(), Some(socket), move |request| std::future::ready(answer(&request)))
    }

    /// Listens on `address`, and may answer late or never. A mock on a [`crate::own_address`] can come back after an outage.
    pub fn start_at<F>(address: SocketAddr, answer: impl Fn(Request) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Response> + Send + 'static,
    {
        Self::listen(address, None, answer)
    }

    /// Works like [`Self::start`], but serves on the caller's runtime until that ends. A paused clock waits for no other thread.
    pub fn start_on_runtime(answer: impl Fn(Request) -> Response + Send + Sync + 'static) -> Self {
        let (mock, listener, router) =
            Self::bind(crate::own_address(), move |request| std::future::ready(answer(request)));
        let listener = listener.set_nonblocking(true).and_then(|()| tokio::net::TcpListener::from_std(listener));
        tokio::spawn(axum::serve(listener.expect("the runtime takes the listener"), router).into_future());
        mock
    }

    fn listen<F>(
        address: SocketAddr,
        socket: Option<UnixListener>,
        answer: impl Fn(Request) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Response> + Send + 'static,
    {
        let (mut mock, listener, router) = Self::bind(address, answer);
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || serve(listener, socket, router, stopped).expect("the mock serves"));
        mock.server = Some((stop, thread));
        mock
    }

    fn bind<F>(
        address: SocketAddr,
        answer: impl Fn(Request) -> F + Send + Sync + 'static,
    ) -> (Self, TcpListener, axum::Router)
    where
        F: Future<Output = Response> + Send + 'static,
    {
        let listener = TcpListener::bind(address).unwrap_or_else(|e| panic!("listen on {address}: {e}"));
        let address = listener.local_addr().expect("a listener has an address");
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let shared = Arc::new((requests.clone(), answer));
        let router = axum::Router::new().fallback(move |request: axum::extract::Request| {
            let shared = shared.clone();
            async move {
                let (requests, answer) = &*shared;
                let Some(request) = Request::read(request).await else {
                    return reply(400, &[], "the body is incomplete");
                };
                requests.lock().unwrap_or_else(PoisonError::into_inner).push(request.clone());
                answer(request).await
            }
        });
        (Self { address, url: format!("http://{address}"), requests, taken: 0, server: None }, listener, router)
    }

    /// Returns all requests so far, in the order of their arrival. A request is recorded before it is answered.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits for the first request that it has not returned yet. Panics after 30 s.
    pub async fn next(&mut self) -> Request {
        let look = || async { self.requests().into_iter().nth(self.taken).ok_or_else(|| "none came".to_owned()) };
        let request = crate::until("a request", Duration::from_secs(30), look).await;
        self.taken += 1;
        request
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.server.take() {
            drop(stop);
            assert!(thread.join().is_ok() || std::thread::panicking(), "the mock at {} failed", self.url);
        }
    }
}

impl Request {
    async fn read(request: axum::extract::Request) -> Option<Self> {
        let (head, body) = request.into_parts();
        Some(Self {
            method: head.method.to_string(),
            path: head.uri.path().to_owned(),
            query: head.uri.query().unwrap_or_default().to_owned(),
            headers: head.headers,
            body: axum::body::to_bytes(body, usize::MAX).await.ok()?,
        })
    }

    /// Returns the value of a header, or an empty text.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Returns the decoded values of a parameter of the query.
    pub fn parameters(&self, name: &str) -> Vec<String> {
        let pairs = form_urlencoded::parse(self.query.as_bytes());
        pairs.filter(|(other, _)| other == name).map(|(_, value)| value.into_owned()).collect()
    }

    /// Returns the body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Returns the body as JSON, or `null` if it is none.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

/// Makes an answer. The body is text, bytes or [`Body::from_stream`].
pub fn reply(status: u16, headers: &crate::Pairs<'_>, body: impl Into<Body>) -> Response {
    let head =
        headers.iter().fold(Response::builder().status(status), |head, (name, value)| head.header(*name, *value));
    head.body(body.into()).expect("the status and the headers are valid")
}

/// Makes an answer with a JSON body.
pub fn json_reply(status: u16, body: &serde_json::Value) -> Response {
    reply(status, &[("content-type", "application/json")], body.to_string())
}

fn serve(
    listener: TcpListener,
    socket: Option<UnixListener>,
    router: axum::Router,
    stopped: oneshot::Receiver<()>,
) -> std::io::Result<()> {
    listener.set_nonblocking(true)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        if let Some(socket) = socket {
            socket.set_nonblocking(true)?;
            tokio::spawn(axum::serve(tokio::net::UnixListener::from_std(socket)?, router.clone()).into_future());
        }
        tokio::select! {
            served = axum::serve(tokio::net::TcpListener::from_std(listener)?, router).into_future() => served,
            _ = stopped => Ok(()),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Http, own_address};

    #[tokio::test]
    async fn a_mock_records_requests_and_answers_by_its_closure() {
        let mock = Mock::start(|request| reply(429, &[("retry-after", "7")], request.text().to_uppercase()));
        let answer = Http::new(&mock.url).post("/push?a=1", &[("x-tenant", "t")], b"line".to_vec()).await;
        assert_eq!((answer.status, answer.text().as_str()), (429, "LINE"));
        assert_eq!(answer.headers["retry-after"], "7");
        let [seen] = &mock.requests()[..] else { panic!("{:?}", mock.requests()) };
        assert_eq!([&seen.method, &seen.path, &seen.query, seen.header("x-tenant")], ["POST", "/push", "a=1", "t"]);
    }

    #[tokio::test]
    async fn a_dropped_mock_is_gone_and_can_come_back() {
        let address = own_address();
        let http = Http::new(&format!("http://{address}"));
        for status in [200, 503] {
            let mock = Mock::start_at(address, move |_| async move { reply(status, &[], "") });
            assert_eq!(http.get("/", &[]).await.status, status);
            drop(mock);
            assert!(http.try_get("/", &[]).await.is_err());
        }
    }
}
