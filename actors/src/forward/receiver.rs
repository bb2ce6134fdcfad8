//! One entry of `remote_write`: sends requests, retries them, and finds the series that a refusal is about.
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::Instant;
use tracing::{debug, info, warn};
use trine_bucket::Signer;
use trine_collect::config::{Invalid, RemoteWriteConfig};
use trine_collect::http::{HttpClient, HttpError, HttpLimits};

use super::counts::{State, TROUBLE_FOR};
use super::requests::{Cuts, Encoded};
use super::suspects::Standing;
use super::verdict::{Refusal, Verdict};
use crate::error::chain;
use crate::host::clock::unix_ms;

/// Header with the id of the sending cluster. That cluster itself answers with status 508.
const CLUSTER_HEADER: &str = "x-trine-forwarded-by";
/// An entry that has led to this cluster is tried again after this time, because its name may lead elsewhere by then.
const SKIP_FOR: Duration = Duration::from_secs(5 * 60);
/// Shards of a node that have a batch in memory.
pub(super) const SHARDS_AT_ONCE: usize = 3;
const REQUESTS_AT_ONCE_MAX: u64 = 32;
/// Halvings within the units of one batch. A receiver that refuses everything must not get each series alone.
const HALVINGS_MAX: i64 = 256;
const ANSWER_BYTES_MAX: usize = 1 << 20;
const BACKOFF_MS_MIN: u64 = 10;
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5 * 60);
const LOG_EVERY: Duration = Duration::from_secs(60);

pub(super) struct Receiver {
    pub(super) id: u64,
    pub(super) config: RemoteWriteConfig,
    pub(super) external_labels: Arc<BTreeMap<String, String>>,
    /// Time at which this node has read the entry.
    pub(super) configured: Instant,
    /// Shards take turns, so an outage of the receiver costs no memory.
    pub(super) turns: Semaphore,
    open_requests: Semaphore,
    client: HttpClient,
    signer: Option<Signer>,
    head: Request<()>,
    state: Mutex<State>,
}

/// The stretch that a batch belongs to.
#[derive(Clone, Copy)]
pub(super) struct Stretch {
    pub(super) end_ms: i64,
    /// Size of its units.
    pub(super) samples_max: u64,
    /// Whether the receiver may have any part of it already.
    pub(super) is_repeat: bool,
}

/// One batch on its way.
struct Delivery {
    encoded: Encoded,
    /// The cuts of the series in good standing, which come first.
    cuts: Cuts,
    good_count: usize,
    end_ms: i64,
    halvings_left: AtomicI64,
}

/// Series for one request.
struct Parcel {
    series: Range<usize>,
    /// Whether the receiver may have them already.
    is_repeat: bool,
}

impl Receiver {
    pub(super) fn new(
        id: u64,
        config: RemoteWriteConfig,
        external_labels: Arc<BTreeMap<String, String>>,
        cluster: &str,
    ) -> Result<Self, Invalid> {
        let mut head = Request::new(());
        *head.method_mut() = Method::POST;
        (*head.uri_mut(), *head.headers_mut()) = config.head()?;
        let headers = head.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("snappy"));
        headers.insert("x-prometheus-remote-write-version", HeaderValue::from_static("0.1.0"));
        headers.insert(CLUSTER_HEADER, cluster.parse().map_err(|_| "the id of the cluster does not fit a header")?);
        let at_once = config.queue_config.max_shards.min(REQUESTS_AT_ONCE_MAX) as usize;
        let mut client = HttpClient::new(&config.http).map_err(|error| chain(&error))?;
        client.keep_idle(at_once);
        let signer = Signer::new(&config, std::env::vars_os().collect()).map_err(|error| error.to_string())?;
        Ok(Self {
            id,
            config,
            external_labels,
            configured: Instant::now(),
            turns: Semaphore::new(SHARDS_AT_ONCE),
            open_requests: Semaphore::new(at_once),
            client,
            signer,
            head,
            state: Mutex::default(),
        })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the receiver is this cluster.
    pub(super) fn is_skipped(&self) -> bool {
        self.state().looped.is_some_and(|looped| looped.elapsed() < SKIP_FOR)
    }

    /// Notes a trouble for the status pages, and logs it once a minute. `text` continues "remote_write to URL".
    pub(super) fn complain(&self, text: String) {
        self.log(&text);
        self.state().trouble = Some((Instant::now() + TROUBLE_FOR, text));
    }

    fn log(&self, text: &str) {
        let mut state = self.state();
        if state.logged.is_none_or(|logged| logged.elapsed() >= LOG_EVERY) {
            state.logged = Some(Instant::now());
            warn!(url = self.config.shown_url(), "remote_write {text}");
        }
    }

    /// Returns once the receiver has accepted or finally refused each series.
    pub(super) async fn deliver(&self, mut encoded: Encoded, stretch: Stretch) -> Result<(), JoinError> {
        self.count_left_out(&encoded);
        let (good_count, alone_end) = self.sort_by_standing(&mut encoded);
        let cuts = encoded.cut(0..good_count, stretch.samples_max);
        let alone = (good_count..alone_end).map(|series| series..series + 1);
        let refused = encoded.cut(alone_end..encoded.series.len(), stretch.samples_max).requests;
        let requests = refused.into_iter().chain(alone).chain(cuts.requests.clone());
        let mut left: Vec<Parcel> = requests.map(|series| Parcel { series, is_repeat: stretch.is_repeat }).collect();
        let delivery = Arc::new(Delivery {
            encoded,
            cuts,
            good_count,
            end_ms: stretch.end_ms,
            halvings_left: HALVINGS_MAX.into(),
        });
        let mut open = FuturesUnordered::new();
        loop {
            while (open.len() as u64) < REQUESTS_AT_ONCE_MAX
                && let Some(parcel) = left.pop()
            {
                open.push(self.send(&delivery, parcel));
            }
            let Some(halves) = open.next().await else { return Ok(()) };
            left.extend(halves?.into_iter().flatten());
        }
    }

    fn count_left_out(&self, encoded: &Encoded) {
        self.state().dropped += encoded.dropped;
        self.state().custom_histograms += encoded.custom_histograms;
        self.state().failed.samples += encoded.clashing;
        if encoded.clashing > 0 {
            let why = "write_relabel_configs gives the same labels to series with different values at one time";
            self.complain(format!("has lost samples: {why}; keep a label that tells them apart"));
        }
    }

    /// Puts the suspects last. Returns the ends of the series that are good, and of those that travel alone.
    fn sort_by_standing(&self, encoded: &mut Encoded) -> (usize, usize) {
        let suspects = &mut self.state().suspects;
        suspects.expire();
        let mut by_standing = [Vec::new(), Vec::new(), Vec::new()];
        for series in encoded.series.drain(..) {
            by_standing[suspects.standing(series.hash) as usize].push(series);
        }
        let good_count = by_standing[Standing::Good as usize].len();
        let alone_end = good_count + by_standing[Standing::Alone as usize].len();
        encoded.series.extend(by_standing.into_iter().flatten());
        (good_count, alone_end)
    }

    /// Retries a request until the answer is final. Returns its halves if they must go one by one.
    async fn send(&self, delivery: &Arc<Delivery>, mut parcel: Parcel) -> Result<Option<[Parcel; 2]>, JoinError> {
        let _open = self.open_requests.acquire().await;
        let (shared, series) = (delivery.clone(), parcel.series.clone());
        let body = spawn_blocking(move || compress(&shared.encoded.plain(series))).await?;
        let amount = delivery.encoded.amount(parcel.series.clone());
        let queue = &self.config.queue_config;
        let mut backoff_ms = queue.min_backoff.0;
        let mut halves = None;
        let mut is_retried = false;
        for attempt in 0u64.. {
            if (1..unix_ms().saturating_sub(delivery.end_ms as u64)).contains(&queue.sample_age_limit.0) {
                self.state().too_old += amount.samples;
                break;
            }
            let (reason, asked_pause) = match self.post(body.clone(), attempt).await {
                Ok(answer) if answer.status().is_success() => {
                    let mut state = self.state();
                    state.accept(amount, body.len());
                    if parcel.series.start >= delivery.good_count {
                        delivery.encoded.series[parcel.series].iter().for_each(|one| state.suspects.accept(one.hash));
                    }
                    break;
                }
                Ok(answer)
                    if answer.status() == StatusCode::LOOP_DETECTED
                        && answer.headers().contains_key(CLUSTER_HEADER) =>
                {
                    if self.state().looped.replace(Instant::now()).is_none() {
                        info!(
                            url = self.config.shown_url(),
                            "remote_write skips an entry, because it names this cluster"
                        );
                    }
                    break;
                }
                Ok(answer) => {
                    let text = String::from_utf8_lossy(answer.body());
                    let has_several_series = parcel.series.len() > 1;
                    let refusal = Refusal { status: answer.status(), text: &text, attempt, has_several_series };
                    match refusal.verdict(queue.retry_on_http_429) {
                        Verdict::Retry => (describe(&refusal), retry_after(&answer)),
                        verdict => {
                            halves = self.refused(delivery, parcel, &refusal, verdict);
                            break;
                        }
                    }
                }
                Err(error) => {
                    self.client.turn().await;
                    (chain(&error), None)
                }
            };
            parcel.is_repeat = true;
            is_retried = true;
            self.state().retried += amount.samples;
            self.state().looped = None;
            backoff_ms = backoff_ms.min(queue.max_backoff.0).max(BACKOFF_MS_MIN);
            let pause = Duration::from_millis(backoff_ms).max(asked_pause.unwrap_or_default());
            let text = format!("has to retry: {reason}");
            self.log(&text);
            self.state().retry = Some((Instant::now() + pause.min(RETRY_AFTER_MAX) + TROUBLE_FOR, text));
            tokio::time::sleep(pause).await;
            backoff_ms = backoff_ms.saturating_mul(2);
        }
        if is_retried {
            self.state().retry = None;
        }
        Ok(halves)
    }

    /// Halves a refused request while a half may still be accepted, and counts it otherwise.
    fn refused(
        &self,
        delivery: &Delivery,
        parcel: Parcel,
        refusal: &Refusal<'_>,
        verdict: Verdict,
    ) -> Option<[Parcel; 2]> {
        let Parcel { series, is_repeat } = parcel;
        let is_known = is_repeat && refusal.is_conflict();
        let middle = Some(series.start.midpoint(series.end)).filter(|middle| *middle > series.start);
        let middle = match verdict {
            Verdict::TooLarge => delivery.cuts.border(&series).or(middle),
            Verdict::AllRefused if series.start < delivery.good_count => {
                let within_unit =
                    || middle.filter(|_| !is_known && delivery.halvings_left.fetch_sub(1, Ordering::Relaxed) > 0);
                delivery.cuts.border(&series).or_else(within_unit)
            }
            Verdict::AllRefused | Verdict::Final | Verdict::Retry => None,
        };
        if let Some(middle) = middle {
            return Some([series.start..middle, middle..series.end].map(|series| Parcel { series, is_repeat }));
        }
        let amount = delivery.encoded.amount(series.clone());
        if is_known {
            self.state().repeated += amount.samples;
            return None;
        }
        if verdict == Verdict::AllRefused && series.len() == 1 {
            self.state().suspects.refuse(delivery.encoded.series[series.start].hash);
        }
        self.state().failed += amount;
        self.complain(format!("has lost samples: {}", describe(refusal)));
        None
    }

    /// Tries each request once, because the next interval brings the same metadata.
    pub(super) async fn send_metadata(&self, requests: Vec<(Vec<u8>, usize)>) {
        for (request, count) in requests {
            let _open = self.open_requests.acquire().await;
            match self.post(compress(&request), 0).await.map(|answer| answer.status()) {
                Ok(status) if status.is_success() => self.state().metadata += count as u64,
                outcome => {
                    self.state().metadata_failed += count as u64;
                    debug!(url = self.config.shown_url(), ?outcome, "a receiver has not accepted metadata");
                    return;
                }
            }
        }
    }

    async fn post(&self, body: Bytes, attempt: u64) -> Result<Response<Bytes>, HttpError> {
        let mut request = self.head.clone().map(|()| body);
        if attempt > 0 {
            request.headers_mut().insert("retry-attempt", attempt.into());
        }
        if let Some(signer) = &self.signer {
            signer.sign(&mut request).await.map_err(|error| HttpError::Sign(error.into()))?;
        }
        let timeout = Duration::from_millis(self.config.remote_timeout.0);
        let began = Instant::now();
        let answer = self.client.send(request, HttpLimits { timeout, answer_bytes_max: ANSWER_BYTES_MAX }).await;
        let mut state = self.state();
        state.requests += 1;
        state.request_time += began.elapsed();
        answer
    }
}

fn compress(plain: &[u8]) -> Bytes {
    let mut body = snap::raw::Encoder::new().compress_vec(plain).expect("a request is far below 4 GiB");
    body.shrink_to_fit();
    body.into()
}

fn describe(refusal: &Refusal<'_>) -> String {
    let text: String = refusal.text.trim().chars().take(300).collect();
    format!("the receiver answered {}: {text:?}", refusal.status)
}

fn retry_after(answer: &Response<Bytes>) -> Option<Duration> {
    let text = answer.headers().get(RETRY_AFTER)?.to_str().ok()?;
    let now = SystemTime::UNIX_EPOCH + Duration::from_millis(unix_ms());
    let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(now).ok();
    text.parse().ok().map(Duration::from_secs).or_else(until_date).map(|pause| pause.min(RETRY_AFTER_MAX))
}
