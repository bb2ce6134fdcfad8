//! The targets. One listener on loopback serves all of them, and the path is a target's number.
//!
//! Pages are made between the scrapes, so that a burst of scrapes does not wait for this process.
use std::io::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::broadcast;
use tokio::task::JoinSet;

use super::Shape;
use super::page::Page;
use crate::error::{Error, io};

/// Requests that a subscriber may lag behind.
const SERVED_QUEUE: usize = 4096;

/// A page that a target has sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Served {
    pub(super) target: usize,
    /// Value of the page's counter.
    pub(super) count: u64,
}

/// Running targets. They end when this is dropped.
pub(super) struct Exporters {
    pub(super) at: SocketAddr,
    shared: Arc<Shared>,
    _tasks: JoinSet<()>,
}

struct Shared {
    exporters: Vec<Mutex<Exporter>>,
    pages: AtomicU64,
    served: broadcast::Sender<Served>,
}

struct Exporter {
    page: Page,
    /// The next answer, and the value of its counter.
    next: Option<(Vec<u8>, u64)>,
}

impl Exporters {
    pub(super) async fn start(shape: Shape) -> Result<Self, Error> {
        let listener = TcpListener::bind("127.0.0.1:0").await.map_err(io("listen as targets"))?;
        let at = listener.local_addr().map_err(io("listen as targets"))?;
        let page = Page::new();
        let exporter =
            |n: u32| Exporter { page: page.with_seed(shape.seed.rotate_left(32) ^ u64::from(n)), next: None };
        let exporters = (0..shape.targets).map(exporter).map(Mutex::new).collect();
        let served = broadcast::Sender::new(SERVED_QUEUE);
        let shared = Arc::new(Shared { exporters, pages: AtomicU64::new(0), served });
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, shared.clone()));
        tasks.spawn(prepare(shared.clone(), shape.interval / 2 / shape.targets));
        Ok(Self { at, shared, _tasks: tasks })
    }

    /// Number of pages that all targets have sent.
    pub(super) fn pages(&self) -> u64 {
        self.shared.pages.load(Ordering::Relaxed)
    }

    /// The pages that are sent from now on.
    pub(super) fn subscribe(&self) -> broadcast::Receiver<Served> {
        self.shared.served.subscribe()
    }
}

impl Exporter {
    /// Takes the next answer, or makes it. The answer has gzip, because Trine and Prometheus both ask for it.
    fn take(&mut self) -> (Vec<u8>, u64) {
        self.next.take().unwrap_or_else(|| {
            let (text, count) = self.page.render();
            let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
            let body = gzip.write_all(text.as_bytes()).and_then(|()| gzip.finish());
            let body = body.expect("writing to memory does not fail");
            let head = format!(
                "HTTP/1.1 200 OK\r\ncontent-type: text/plain; version=0.0.4; charset=utf-8\r\n\
                 content-encoding: gzip\r\ncontent-length: {}\r\n\r\n",
                body.len()
            );
            ([head.as_bytes(), &body].concat(), count)
        })
    }
}

fn lock(exporter: &Mutex<Exporter>) -> MutexGuard<'_, Exporter> {
    exporter.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Visits one target in each `pace`, and makes its next answer if it has none.
async fn prepare(shared: Arc<Shared>, pace: Duration) {
    let mut ticks = tokio::time::interval(pace.max(Duration::from_micros(100)));
    for exporter in shared.exporters.iter().cycle() {
        ticks.tick().await;
        tokio::task::yield_now().await;
        let mut exporter = lock(exporter);
        exporter.next = Some(exporter.take());
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        connections.spawn(serve(client, shared.clone()));
        // A failed connection shows in the number of stored samples.
        while connections.try_join_next().is_some() {}
    }
}

/// Answers the requests of one connection of HTTP/1.1.
async fn serve(client: TcpStream, shared: Arc<Shared>) -> std::io::Result<()> {
    client.set_nodelay(true)?;
    let mut client = BufReader::new(client);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if client.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let target = head.split(' ').nth(1).and_then(|path| path.strip_prefix('/')?.parse::<usize>().ok());
        let target = target.filter(|n| *n < shared.exporters.len()).ok_or(std::io::ErrorKind::NotFound)?;
        let (answer, count) = lock(&shared.exporters[target]).take();
        client.write_all(&answer).await?;
        shared.pages.fetch_add(1, Ordering::Relaxed);
        // There is a receiver only while delays are measured.
        shared.served.send(Served { target, count }).unwrap_or_default();
    }
}
