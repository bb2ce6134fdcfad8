//! Servers that stand in for the pods and the kubelet. Each one is both a target and an Alertmanager.
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use trine_test_kit::ApiServer;

const POD_IP: Ipv4Addr = Ipv4Addr::new(10, 77, 1, 1);
/// Ports that Trine gives to every node, like the operator. The monitors keep only the first one.
const KUBELET_PORTS: [u16; 3] = [10250, 10255, 4194];
/// First byte that a client of TLS sends.
const HANDSHAKE: u8 = 0x16;

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) server: SocketAddr,
    pub(super) path: String,
    /// The JSON of the body; `null` if there is none.
    pub(super) body: Value,
}

type Requests = watch::Sender<Vec<Request>>;

/// The servers. They end when they are dropped.
pub(crate) struct Servers {
    /// Token that a client must send over TLS.
    token: String,
    tls: TlsAcceptor,
    requests: Requests,
    tasks: JoinSet<()>,
}

impl Servers {
    /// The servers have the certificate of the API server, so the account's `ca.crt` fits them.
    pub(crate) fn new(api: &ApiServer, token: &str) -> Self {
        let certificate = CertificateDer::from_pem_file(api.dir().join("api-server.crt")).unwrap();
        let key = PrivateKeyDer::from_pem_file(api.dir().join("api-server.key")).unwrap();
        #[expect(deprecated, reason = "a test needs no keys that outlast quantum computers")]
        let provider = rustls::crypto::ring::default_provider();
        let tls = rustls::ServerConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .and_then(|tls| tls.with_no_client_auth().with_single_cert(vec![certificate], key));
        let tls = TlsAcceptor::from(Arc::new(tls.expect("the key fits the certificate")));
        Self { token: token.to_owned(), tls, requests: Requests::default(), tasks: JoinSet::new() }
    }

    /// Starts a server on a free port.
    pub(super) async fn start(&mut self) -> SocketAddr {
        self.listen((POD_IP, 0).into()).await.expect("a port is free")
    }

    /// Starts a kubelet, and returns its address for metrics.
    pub(crate) async fn start_kubelet(&mut self, ip: &str) -> SocketAddr {
        let addresses = KUBELET_PORTS.map(|port| SocketAddr::new(ip.parse().unwrap(), port));
        for address in addresses {
            self.listen(address).await.unwrap_or_else(|e| panic!("listen on {address}: {e}"));
        }
        addresses[0]
    }

    /// All requests so far.
    pub(super) fn requests(&self) -> Vec<Request> {
        self.requests.borrow().clone()
    }

    async fn listen(&mut self, address: SocketAddr) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        let (tls, token) = (self.tls.clone(), self.token.clone());
        let requests = self.requests.clone();
        self.tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(accept(stream, tls.clone(), token.clone(), requests.clone()));
            }
        });
        Ok(address)
    }
}

/// Serves a connection with or without TLS, as its client begins.
async fn accept(stream: TcpStream, tls: TlsAcceptor, token: String, requests: Requests) -> io::Result<()> {
    let server = stream.local_addr()?;
    let mut first = [0];
    stream.peek(&mut first).await?;
    if first == [HANDSHAKE] {
        serve(tls.accept(stream).await?, server, Some(&token), &requests).await
    } else {
        serve(stream, server, None, &requests).await
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    server: SocketAddr,
    token: Option<&str>,
    requests: &Requests,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let mut body = vec![0; header(&head, "content-length").parse().unwrap_or(0)];
        stream.read_exact(&mut body).await?;
        let path = head.split(' ').nth(1).unwrap_or_default().to_owned();
        // The path tells the series of two jobs apart that have the same labels.
        let page = format!("orders_total{{path={path:?}}} 3\nprocess_start_time_seconds{{path={path:?}}} 1\n");
        let request = Request { server, path, body: serde_json::from_slice(&body).unwrap_or_default() };
        requests.send_modify(|requests| requests.push(request));

        let is_allowed = token.is_none_or(|token| header(&head, "authorization") == format!("Bearer {token}"));
        let (status, page) = if is_allowed { ("200 OK", page.as_str()) } else { ("401 Unauthorized", "") };
        let headers = format!("content-type: text/plain; version=0.0.4\r\ncontent-length: {}", page.len());
        stream.write_all(format!("HTTP/1.1 {status}\r\n{headers}\r\n\r\n{page}").as_bytes()).await?;
        stream.flush().await?;
    }
}

/// The value of a header; empty if there is none.
fn header<'h>(head: &'h str, name: &str) -> &'h str {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    headers.find(|(other, _)| other.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value.trim())
}
