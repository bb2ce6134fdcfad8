//! HTTP server on a free port of this machine, for tests.
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// Time in which a request must arrive.
const PATIENCE: Duration = Duration::from_secs(30);

/// A server that shows its requests. It ends when it is dropped.
pub(crate) struct Mock {
    pub(crate) address: String,
    seen: mpsc::UnboundedReceiver<Request<Bytes>>,
    _task: JoinSet<()>,
}

impl Mock {
    /// Serves on a free port. `answer` gets each request.
    pub(crate) async fn start<R>(answer: impl Fn(Request<Bytes>) -> R + Send + Sync + 'static) -> Self
    where
        R: Future<Output = Response<Bytes>> + Send + 'static,
    {
        Self::serve(TcpListener::bind("127.0.0.1:0").await.unwrap(), None, answer)
    }

    /// Serves with status 200 and no text.
    pub(crate) async fn accepting() -> Self {
        Self::start(async |_| Response::default()).await
    }

    pub(crate) fn serve<R>(
        listener: TcpListener,
        tls: Option<TlsAcceptor>,
        answer: impl Fn(Request<Bytes>) -> R + Send + Sync + 'static,
    ) -> Self
    where
        R: Future<Output = Response<Bytes>> + Send + 'static,
    {
        let address = listener.local_addr().unwrap().to_string();
        let (sender, seen) = mpsc::unbounded_channel();
        let answer = Arc::new(answer);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (sender, answer, tls) = (sender.clone(), answer.clone(), tls.clone());
                let service = service_fn(move |request: Request<hyper::body::Incoming>| {
                    let (sender, answer) = (sender.clone(), answer.clone());
                    async move {
                        let (head, body) = request.into_parts();
                        let request = Request::from_parts(head, body.collect().await.unwrap().to_bytes());
                        sender.send(request.clone()).ok();
                        Ok::<_, Infallible>(answer(request).await.map(Full::new))
                    }
                });
                connections.spawn(async move {
                    // A client may close its connection, or refuse the certificate.
                    match tls {
                        None => drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await),
                        Some(tls) => {
                            if let Ok(stream) = tls.accept(stream).await {
                                let mut http = auto::Builder::new(TokioExecutor::new());
                                http.http2().max_concurrent_streams(super::lanes::STREAMS_MAX);
                                drop(http.serve_connection(TokioIo::new(stream), service).await);
                            }
                        }
                    }
                });
            }
        });
        Self { address, seen, _task: task }
    }

    /// The next request.
    pub(crate) async fn next(&mut self) -> Request<Bytes> {
        tokio::time::timeout(PATIENCE, self.seen.recv()).await.expect("no request came").unwrap()
    }

    /// Whether a request came that [`Mock::next`] has not returned.
    pub(crate) fn has_more(&self) -> bool {
        !self.seen.is_empty()
    }
}

pub(crate) fn status(status: StatusCode) -> Response<Bytes> {
    let mut answer = Response::default();
    *answer.status_mut() = status;
    answer
}
