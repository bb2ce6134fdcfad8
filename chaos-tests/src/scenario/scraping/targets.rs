//! Targets that count their scrapes. One listener on loopback serves all of them, and the path is a target's number.
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use crate::error::{Result, io};

/// Metric with the number of a target's answers.
pub(super) const COUNTER: &str = "target_scrapes_total";

/// Running targets. They end when this is dropped.
pub(super) struct Targets {
    pub(super) at: SocketAddr,
    counts: Arc<[AtomicU64]>,
    task: JoinHandle<()>,
}

impl Targets {
    pub(super) async fn start(count: usize) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.map_err(io("listen as targets"))?;
        let at = listener.local_addr().map_err(io("listen as targets"))?;
        let counts: Arc<[AtomicU64]> = (0..count).map(|_| AtomicU64::new(0)).collect();
        Ok(Self { at, task: tokio::spawn(accept(listener, counts.clone())), counts })
    }

    /// Number of answers of each target so far.
    pub(super) fn counts(&self) -> Vec<u64> {
        self.counts.iter().map(|count| count.load(Ordering::SeqCst)).collect()
    }
}

impl Drop for Targets {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, counts: Arc<[AtomicU64]>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        connections.spawn(serve(client, counts.clone()));
        // Connections end with errors, because their nodes are killed.
        while connections.try_join_next().is_some() {}
    }
}

/// Answers the requests of one connection of HTTP/1.1.
async fn serve(client: TcpStream, counts: Arc<[AtomicU64]>) -> std::io::Result<()> {
    let mut client = BufReader::new(client);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if client.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let number = head.split(' ').nth(1).and_then(|path| path.strip_prefix('/')?.parse::<usize>().ok());
        let count = number.and_then(|n| counts.get(n)).ok_or(std::io::ErrorKind::NotFound)?;
        let count = count.fetch_add(1, Ordering::SeqCst) + 1;
        let page = format!("# TYPE {COUNTER} counter\n{COUNTER} {count}\n");
        let head =
            format!("HTTP/1.1 200 OK\r\ncontent-type: text/plain; version=0.0.4\r\ncontent-length: {}", page.len());
        client.write_all(format!("{head}\r\n\r\n{page}").as_bytes()).await?;
    }
}
