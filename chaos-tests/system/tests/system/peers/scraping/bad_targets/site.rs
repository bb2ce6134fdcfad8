//! A server on loopback that breaks the rules of HTTP as a test tells it.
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
    /// Listens on a free port. `answer` gets the path of each request.
    pub(super) async fn start(answer: impl Fn(&str) -> Answer + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port on loopback is free");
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

impl Answer {
    pub(super) fn whole(status: &str, header: &str, body: &[u8]) -> Self {
        Self::Bytes([&head(status, &[header, &format!("content-length: {}", body.len())]), body].concat())
    }
}

/// The status line and the headers of an answer.
pub(super) fn head(status: &str, headers: &[&str]) -> Vec<u8> {
    format!("HTTP/1.1 {status}\r\nconnection: close\r\n{}\r\n\r\n", headers.join("\r\n")).into_bytes()
}

async fn serve(mut stream: BufReader<TcpStream>, answer: &impl Fn(&str) -> Answer) -> std::io::Result<()> {
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        if stream.read_line(&mut request).await? == 0 {
            return Ok(());
        }
    }
    match answer(request.split(' ').nth(1).unwrap_or_default()) {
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
