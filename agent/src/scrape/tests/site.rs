//! Servers on loopback: targets with pages, and a receiver of remote write.
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use prost::Message;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use trine_protocol::remote_write::{Metadata, TimeSeries, WriteRequest};

use crate::line::Labels;
use crate::targets::tests::eventually;

pub(super) const TEXT: &str = "text/plain; version=0.0.4";

pub(super) struct Request {
    head: String,
    body: Vec<u8>,
}

/// Status, content type and body.
type Answer = (u16, &'static str, String);

impl Request {
    pub(super) fn path(&self) -> &str {
        self.head.split(' ').nth(1).unwrap()
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }
}

/// A server that ends when it is dropped.
pub(super) struct Site {
    pub(super) port: u16,
    _task: JoinSet<()>,
}

impl Site {
    pub(super) async fn plain(answer: impl Fn(&Request) -> Answer + Send + Sync + 'static) -> Self {
        let answer = Arc::new(answer);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let answer = answer.clone();
                connections.spawn(async move { serve(stream, &*answer).await });
            }
        });
        Self { port, _task: task }
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    answer: &(dyn Fn(&Request) -> Answer + Send + Sync),
) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut request = Request { head: String::new(), body: Vec::new() };
        while !request.head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut request.head).await? == 0 {
                return Ok(());
            }
        }
        request.body = vec![0; request.header("content-length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut request.body).await?;
        let (status, kind, body) = answer(&request);
        let head = format!("HTTP/1.1 {status} \r\ncontent-type: {kind}\r\ncontent-length: {}", body.len());
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await?;
        stream.flush().await?;
    }
}

/// Questions about a received series.
pub(super) trait Series {
    fn labels(&self) -> Labels;
    fn has(&self, name: &str, value: &str) -> bool;
    fn is(&self, name: &str, value: f64) -> bool;
}

impl Series for TimeSeries {
    fn labels(&self) -> Labels {
        self.labels.iter().map(|label| (label.name.clone(), label.value.clone())).collect()
    }

    fn has(&self, name: &str, value: &str) -> bool {
        self.labels.iter().any(|label| label.name == name && label.value == value)
    }

    fn is(&self, name: &str, value: f64) -> bool {
        self.has("__name__", name) && self.samples.iter().any(|sample| sample.value.to_bits() == value.to_bits())
    }
}

/// Everything that a receiver has taken.
#[derive(Default)]
pub(super) struct Received {
    /// Each with the tenant of its request.
    pub(super) series: Vec<(Option<String>, TimeSeries)>,
    pub(super) metadata: Vec<Metadata>,
    pub(super) request_bytes_max: usize,
}

pub(super) struct Receiver {
    pub(super) site: Site,
    pub(super) received: Arc<Mutex<Received>>,
    pub(super) is_away: Arc<AtomicBool>,
}

impl Receiver {
    pub(super) async fn start() -> Self {
        let (received, is_away) = (Arc::<Mutex<Received>>::default(), Arc::<AtomicBool>::default());
        let (all, refuses) = (received.clone(), is_away.clone());
        let site = Site::plain(move |request| {
            if refuses.load(Ordering::Relaxed) {
                return (503, TEXT, String::new());
            }
            assert_eq!(request.path(), "/api/v1/write");
            let body = snap::raw::Decoder::new().decompress_vec(&request.body).unwrap();
            let WriteRequest { timeseries: series, metadata } = WriteRequest::decode(&*body).unwrap();
            assert!(series.iter().all(|series| series.labels.is_sorted_by(|a, b| a.name < b.name)));
            let (mut all, tenant) = (all.lock().unwrap(), request.header("x-scope-orgid").map(str::to_owned));
            all.series.extend(series.into_iter().map(|series| (tenant.clone(), series)));
            all.metadata.extend(metadata);
            all.request_bytes_max = all.request_bytes_max.max(body.len());
            (200, TEXT, String::new())
        });
        Self { site: site.await, received, is_away }
    }

    pub(super) fn all(&self, matches: impl Fn(&TimeSeries) -> bool) -> Vec<TimeSeries> {
        let received = self.received.lock().unwrap();
        received.series.iter().map(|(_, series)| series).filter(|series| matches(series)).cloned().collect()
    }

    /// Waits for a series that matches.
    pub(super) async fn first(&self, what: &str, matches: impl Fn(&TimeSeries) -> bool) -> TimeSeries {
        eventually(what, || self.all(&matches).into_iter().next()).await
    }
}
