//! An HTTP server on loopback that answers as a test tells it, against the rules of HTTP if necessary.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The header of a page in Prometheus' text format.
pub(super) const TEXT: &str = "content-type: text/plain; version=0.0.4";

/// The server. It ends when it is dropped.
pub(super) struct Site {
    pub(super) address: SocketAddr,
    _task: JoinSet<()>,
}

pub(super) struct Request {
    head: String,
    pub(super) body: Vec<u8>,
}

/// The answer to a request. The connection closes after it.
pub(super) enum Answer {
    Bytes(Vec<u8>),
    /// `start`, and then `piece` after each `pause` until the client leaves.
    Endless {
        start: Vec<u8>,
        piece: Vec<u8>,
        pause: Duration,
    },
    Never,
}

impl Site {
    /// Listens on a free port of a loopback address.
    pub(super) async fn start(ip: [u8; 4], answer: impl Fn(&Request) -> Answer + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind(SocketAddr::from((ip, 0))).await.expect("a port on loopback is free");
        let address = listener.local_addr().expect("a listener has an address");
        let answer = Arc::new(answer);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let answer = answer.clone();
                connections.spawn(async move { serve(BufReader::new(stream), &*answer).await });
            }
        });
        Self { address, _task: task }
    }
}

impl Request {
    pub(super) fn path(&self) -> &str {
        self.head.split(' ').nth(1).unwrap_or_default()
    }

    /// The value of a header; empty if there is none.
    pub(super) fn header(&self, name: &str) -> &str {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|(other, _)| other.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value.trim())
    }
}

impl Answer {
    pub(super) fn whole(status: &str, header: &str, body: &[u8]) -> Self {
        Self::Bytes([&head(status, &[header, &format!("content-length: {}", body.len())]), body].concat())
    }

    pub(super) fn page(text: &str) -> Self {
        Self::whole("200 OK", TEXT, text.as_bytes())
    }
}

/// The status line and the headers of an answer.
pub(super) fn head(status: &str, headers: &[&str]) -> Vec<u8> {
    format!("HTTP/1.1 {status}\r\nconnection: close\r\n{}\r\n\r\n", headers.join("\r\n")).into_bytes()
}

async fn serve(mut stream: BufReader<TcpStream>, answer: &impl Fn(&Request) -> Answer) -> std::io::Result<()> {
    let mut request = Request { head: String::new(), body: Vec::new() };
    while !request.head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut request.head).await? == 0 {
            return Ok(());
        }
    }
    request.body = vec![0; request.header("content-length").parse().unwrap_or(0)];
    stream.read_exact(&mut request.body).await?;
    match answer(&request) {
        Answer::Bytes(bytes) => stream.write_all(&bytes).await,
        Answer::Never => stream.read_u8().await.map(drop),
        Answer::Endless { start, piece, pause } => {
            stream.write_all(&start).await?;
            loop {
                stream.write_all(&piece).await?;
                tokio::time::sleep(pause).await;
            }
        }
    }
}
