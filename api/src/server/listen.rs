//! Accepting connections until told to stop, then letting the open ones finish.
use std::convert::Infallible;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::response::Response;
use http::header::CONNECTION;
use http::{HeaderValue, Request, StatusCode, Version};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tower::ServiceExt;

use super::connections::{Connections, Slot};
use super::tls::Tls;
use crate::haste::{self, Pace};
use crate::request::connection::http2::HEADERS_BYTES_MAX;
use crate::request::connection::{Activity, Socket, Watched, Wire, long_query};
use crate::state::stopping::Stopping;

/// Longest pause between two requests of a connection. Agents that send every minute keep theirs. A request head that has
/// begun has less time: see [`crate::request::connection`].
const IDLE_TIMEOUT: Duration = Duration::from_secs(150);
/// Bytes read ahead of a connection, and the longest request head (P6: each connection may hold so much).
const READ_AHEAD_BYTES: usize = 128 << 10;
/// Interval between pings over HTTP/2, and the time to answer one: clients that vanished free their connections.
const PING_INTERVAL: Duration = Duration::from_secs(60);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Bytes that a client may send ahead on an HTTP/2 stream, and on a connection.
const HTTP2_STREAM_WINDOW: u32 = 1 << 20;
const HTTP2_CONNECTION_WINDOW: u32 = 4 << 20;
/// Pause after `accept` failed for lack of descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for open requests at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Time in which an idle connection may end in good order, once another client needs its room.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves `router` on `listener` until `shutdown` resolves; then refuses new connections, ends streams without an end,
/// finishes open requests, and returns. `connections` is shared by all listeners; beyond it, clients wait in the listen queue.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    connections: Connections,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    serve_with(listener, router, connections, None, shutdown).await
}

/// [`serve`] with encryption, if `tls` is some.
pub async fn serve_with(
    listener: TcpListener,
    router: Router,
    connections: Connections,
    tls: Option<Tls>,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(READ_AHEAD_BYTES)
        .half_close(true);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(1024)
        .max_header_list_size(HEADERS_BYTES_MAX as u32)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .initial_stream_window_size(HTTP2_STREAM_WINDOW)
        .initial_connection_window_size(HTTP2_CONNECTION_WINDOW);
    // Builds the service of each route now, and not for each request.
    let router: Router = router.with_state(());
    // Ends once every connection has dropped its sender.
    let (open, mut all_ended) = mpsc::channel::<Infallible>(1);
    let (stop, stopping) = Stopping::channel();
    let mut shutdown = pin!(shutdown);
    loop {
        let accepted = tokio::select! {
            accepted = accept(&listener, &connections) => accepted,
            () = &mut shutdown => break,
        };
        match accepted {
            Ok((stream, slot)) => {
                let slot = (slot, open.clone());
                let end = Arc::new(End { time: connections.end_of_new(), connections: connections.clone() });
                let (builder, router, tls, stopping) = (builder.clone(), router.clone(), tls.clone(), stopping.clone());
                tokio::spawn(async move {
                    let _slot = slot;
                    if let Err(error) = run_connection(&builder, stream, tls, end, router, stopping).await {
                        tracing::debug!(%error, "connection ended");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "accept failed");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    stop.send_replace(true);
    drop(open);
    if tokio::time::timeout(DRAIN_TIMEOUT, all_ended.recv()).await.is_err() {
        tracing::warn!("connections were still open at the end of the drain");
    }
    Ok(())
}

/// The end of one connection.
struct End {
    time: Instant,
    connections: Connections,
}

impl End {
    /// Ends a connection over HTTP/1 after this answer if it is old or the node is about to stop. HTTP/2 ends its
    /// connections without a lost request by itself.
    fn announce(&self, version: Version, response: &mut Response) {
        let is_upgrade = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        if version <= Version::HTTP_11 && !is_upgrade && (self.connections.are_ending() || self.time <= Instant::now())
        {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }
}

async fn accept(listener: &TcpListener, connections: &Connections) -> std::io::Result<(TcpStream, Slot)> {
    let (stream, _) = listener.accept().await?;
    Ok((stream, connections.slot().await))
}

async fn run_connection(
    builder: &Builder<TokioExecutor>,
    stream: TcpStream,
    tls: Option<Tls>,
    end: Arc<End>,
    router: Router,
    stopping: Stopping,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    stream.set_nodelay(true)?;
    let (wire, names) = match tls {
        None => (Wire::Plain(Socket::new(stream)), None),
        Some(tls) => {
            let silent = Activity::new();
            let accepted = tokio::select! {
                accepted = tls.accept(stream) => accepted?,
                () = end.connections.displaces(&silent) => None,
            };
            let Some(accepted) = accepted else { return Ok(()) };
            accepted
        }
    };
    let is_encrypted = matches!(wire, Wire::Tls(_));
    let watched = Watched::new(wire);
    let (connection, progress) = (watched.connection(), watched.progress());
    let (seen, mut stops) = (progress.clone(), stopping.clone());
    let (end_time, connections, activity) = (end.time, end.connections.clone(), connection.activity().clone());
    let pace = Arc::new(Pace::default());
    let service = tower::service_fn(move |request: Request<Incoming>| {
        let mut request = progress.request(request);
        request.extensions_mut().insert(connection.clone());
        request.extensions_mut().insert(stopping.clone());
        if let Some(names) = &names {
            request.extensions_mut().insert(names.clone());
        }
        if is_encrypted {
            request.headers_mut().entry("x-forwarded-proto").or_insert(HeaderValue::from_static("https"));
        }
        let refused = long_query::restore(&mut request);
        let (router, progress, end) = (router.clone(), progress.clone(), end.clone());
        let (may_wait, busy) = (pace.may_wait(connection.activity().pause()), connection.activity().busy());
        async move {
            let _busy = busy;
            if let Some(answer) = refused {
                return Ok::<Response, Infallible>(answer);
            }
            let version = request.version();
            let mut response = haste::scope(may_wait, router.oneshot(request)).await?;
            end.announce(version, &mut response);
            progress.answer(response.status());
            Ok(response)
        }
    });
    let mut connection =
        pin!(builder.serve_connection_with_upgrades(TokioIo::new(watched), TowerToHyperService::new(service)));
    let grows_old = async {
        tokio::time::sleep_until(end_time.into()).await;
        if !seen.is_http2() {
            std::future::pending().await
        }
    };
    tokio::select! {
        ended = &mut connection => return ended,
        () = stops.begun() => {}
        () = grows_old => {}
        () = activity.broken() => {}
        () = connections.displaces(&activity) => {}
    }
    connection.as_mut().graceful_shutdown();
    tokio::select! {
        // hyper must not close a broken connection in good order.
        biased;
        () = overstays(&connections, &activity, seen.is_http2()) => activity.break_off(),
        ended = &mut connection => return ended,
    }
    Ok(())
}

/// Returns once a connection that was told to end gets no more time.
async fn overstays(connections: &Connections, activity: &Activity, is_http2: bool) {
    tokio::select! {
        () = activity.broken() => if !is_http2 { return },
        () = connections.displaces(activity) => {}
    }
    // Requests in progress may finish.
    loop {
        tokio::time::sleep(LEAVE_TIMEOUT).await;
        if activity.idle_time() >= LEAVE_TIMEOUT {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use bytes::Bytes;
    use http::Uri;
    use http_body_util::{BodyExt, Full};
    use hyper_util::client::legacy::Client;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::request::connection::http2::tests::request;

    /// Asks 20 times, and stops the server. Returns whether the answers have ended their connections.
    async fn asks(over_http2: bool, connections: Connections) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url: Uri = format!("http://{}/", listener.local_addr().unwrap()).parse().unwrap();
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let router = Router::new().route("/", get(|| async { "here" }));
        let server = tokio::spawn(serve(listener, router, connections, async { drop(stopped.await) }));
        let client = Client::builder(TokioExecutor::new()).http2_only(over_http2).build_http::<Full<Bytes>>();
        let mut ended = false;
        for _ in 0..20 {
            let answer = client.get(url.clone()).await.unwrap();
            ended = answer.headers().get(CONNECTION).is_some_and(|value| value == "close");
            assert_eq!(answer.into_body().collect().await.unwrap().to_bytes(), "here");
        }
        stop.send(()).unwrap();
        let served = tokio::time::timeout(DRAIN_TIMEOUT / 2, server).await;
        served.expect("idle connections end at once").unwrap().unwrap();
        ended
    }

    /// Asks over HTTP/2 with a URL that hyper refuses, and returns the bytes of the answer.
    async fn asks_raw(path: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let query = |uri: Uri, body: String| async move { format!("{:?} {}.", uri.query(), body.len()) };
        let router = Router::new().route("/", get(query).post(query));
        let server = tokio::spawn(serve(listener, router, Connections::default(), std::future::pending()));
        client.write_all(&request(path, &[])).await.unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(b".") && !answer.ends_with(b".\n") {
            assert!(client.read_buf(&mut answer).await.unwrap() > 0, "{}", String::from_utf8_lossy(&answer));
        }
        server.abort();
        String::from_utf8_lossy(&answer).into_owned()
    }

    #[tokio::test]
    async fn long_and_raw_urls_are_taken_over_http2() {
        assert!(asks_raw("/?q={a=\"b\"}").await.contains(r#"Some("q=%7Ba=%22b%22%7D") 0."#));
        assert!(asks_raw(&format!("/?{}", "a".repeat(1_000_000))).await.contains("None 1000000."));
        assert!(asks_raw(&"/a".repeat(100_000)).await.contains("The URL or the headers are too long"));
    }

    #[tokio::test]
    async fn old_connections_end_between_two_requests() {
        let old = || Connections::default().with_age(Duration::ZERO);
        assert!(asks(false, old()).await);
        assert!(!asks(false, Connections::default()).await);
        // HTTP/2 has a frame for it.
        assert!(!asks(true, old()).await);
        assert!(!asks(true, Connections::default()).await);
    }

    #[tokio::test]
    async fn idle_clients_make_room_and_a_request_in_progress_stays() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        // Two requests get their answers only together.
        let both = Arc::new(tokio::sync::Barrier::new(2));
        let meet = move || async move { both.wait().await.is_leader().to_string() };
        let router = Router::new().route("/", get(meet));
        let server = tokio::spawn(serve(listener, router, Connections::new(2), std::future::pending()));
        let (whole, mut clients) = ("GET / HTTP/1.0\r\n\r\n", Vec::new());
        for request in [whole, "", whole] {
            let mut client = TcpStream::connect(address).await.unwrap();
            client.write_all(request.as_bytes()).await.unwrap();
            clients.push(client);
        }
        for (mut client, is_answered) in clients.into_iter().zip([true, false, true]) {
            let mut answer = String::new();
            tokio::time::timeout(DRAIN_TIMEOUT, client.read_to_string(&mut answer)).await.unwrap().unwrap();
            assert_eq!(answer.contains("200 OK"), is_answered, "{answer}");
        }
        server.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn no_connection_is_displaced_until_a_client_exceeds_the_bound() {
        let (connections, idle) = (Connections::new(1), Activity::new());
        let _taken = connections.slot().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = tokio::spawn(serve(listener, Router::new(), connections.clone(), std::future::pending()));
        assert!(tokio::time::timeout(IDLE_TIMEOUT, connections.displaces(&idle)).await.is_err());
        tokio::time::resume();
        let _waiting = TcpStream::connect(address).await.unwrap();
        tokio::time::timeout(DRAIN_TIMEOUT, connections.displaces(&idle)).await.unwrap();
        server.abort();
    }
}
