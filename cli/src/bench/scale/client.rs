//! The requests of the bench to the servers that it has started.
use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use bytes::Bytes;
use reqwest::{RequestBuilder, StatusCode};

use super::super::load::Signal;
use super::super::target::{Kind, Target};
use crate::client::Http;
use crate::error::{Error, root_cause};

/// A server that is overloaded for longer ends the run.
const OVERLOAD_TIMEOUT: Duration = Duration::from_secs(300);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Client {
    pub(super) http: reqwest::Client,
    bases: Vec<String>,
    pub(super) is_trine: bool,
    writes: Cell<usize>,
    repeats: Cell<u64>,
    /// Number of the writes of which a part was refused, and the first answer.
    refusals: RefCell<(u64, Option<String>)>,
}

impl Client {
    pub(super) fn new(target: &Target) -> Result<Self, Error> {
        let http = Http::default().build()?;
        let (writes, repeats, refusals) = Default::default();
        Ok(Self { http, bases: target.bases.clone(), is_trine: target.kind == Kind::Trine, writes, repeats, refusals })
    }

    /// Writes a body, and repeats it while the server is overloaded. The nodes take turns.
    pub(super) async fn write(&self, signal: Signal, tenant: u32, body: Bytes) -> Result<(), Error> {
        let base = &self.bases[self.writes.replace(self.writes.get() + 1) % self.bases.len()];
        let began = Instant::now();
        loop {
            let mut request = self.http.post(format!("{base}{}", signal.path())).body(body.clone());
            if signal == Signal::Metrics {
                request = request.header("content-encoding", "snappy");
            }
            let (status, text) = answer(request.header("content-type", "application/x-protobuf"), tenant).await?;
            match status {
                _ if status.is_success() => return Ok(()),
                StatusCode::BAD_REQUEST => {
                    let (count, first) = &mut *self.refusals.borrow_mut();
                    *count += 1;
                    first.get_or_insert_with(|| text.trim().to_owned());
                    return Ok(());
                }
                StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE
                    if began.elapsed() < OVERLOAD_TIMEOUT =>
                {
                    self.repeats.set(self.repeats.get() + 1);
                }
                _ => return Err(Error::Bench(format!("{base} answers a write with {status}: {}", text.trim()))),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    pub(super) fn repeats(&self) -> u64 {
        self.repeats.get()
    }

    pub(super) fn refusals(&self) -> (u64, Option<String>) {
        self.refusals.borrow().clone()
    }

    /// Asks the first node, as the first tenant.
    pub(super) async fn get(&self, path: &str, query: &[(&str, String)]) -> Result<(StatusCode, String), Error> {
        let url = reqwest::Url::parse_with_params(&format!("{}{path}", self.bases[0]), query);
        answer(self.http.get(url.map_err(|error| Error::Bench(format!("{path}: {error}")))?), 0).await
    }

    /// Writes all data in memory to blocks.
    pub(super) async fn flush(&self) -> Result<(), Error> {
        match answer(self.http.post(format!("{}/admin/v1/flush", self.bases[0])), 0).await? {
            (StatusCode::OK, _) => Ok(()),
            (status, text) => Err(Error::Bench(format!("a flush is answered with {status}: {}", text.trim()))),
        }
    }

    /// VictoriaMetrics shows new samples only after some seconds, or on request.
    pub(super) async fn make_visible(&self) -> Result<(), Error> {
        if self.is_trine { Ok(()) } else { self.get("/internal/force_flush", &[]).await.map(drop) }
    }

    /// The sum over all nodes of the samples in `/metrics` with a name, which may have labels.
    pub(super) async fn metric(&self, name: &str) -> Result<f64, Error> {
        let mut sum = 0.0;
        for base in self.bases.iter().filter(|_| self.is_trine) {
            let (_, page) = answer(self.http.get(format!("{base}/metrics")), 0).await?;
            let samples =
                page.lines().filter_map(|line| line.strip_prefix(name)).filter(|rest| rest.starts_with([' ', '{']));
            sum += samples.filter_map(|rest| rest.rsplit(' ').next()?.parse::<f64>().ok()).sum::<f64>();
        }
        Ok(sum)
    }
}

async fn answer(request: RequestBuilder, tenant: u32) -> Result<(StatusCode, String), Error> {
    let failed = |error: reqwest::Error| Error::Bench(format!("no answer from the server: {}", root_cause(&error)));
    let reply = request.header("x-scope-orgid", format!("tenant-{tenant}")).send().await.map_err(failed)?;
    Ok((reply.status(), reply.text().await.map_err(failed)?))
}
