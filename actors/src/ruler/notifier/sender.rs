//! Sender to one Alertmanager, with a queue of its own. A slow or dead Alertmanager therefore delays no other.
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, StatusCode, Uri};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::warn;
use trine_collect::config::AlertmanagerConfig;
use trine_collect::http::{HttpClient, HttpError, HttpLimits};
use trine_protocol::tenant::TENANT_HEADER;

use super::queue::{Queue, QueueLimits, Waiting};
use crate::error::chain;
use crate::ruler::PANICS;

/// Alerts of one request, as in Prometheus.
pub(crate) const BATCH_ALERTS_MAX: usize = 256;
/// Alerts of one request in bytes, beyond the first one.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// Longest answer.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Bytes of a refusal that the log shows.
const REASON_BYTES_MAX: usize = 500;
/// Pause after a failed request. It doubles with each failure up to the longest one.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Requests into which one refused request may fall apart.
const PARTS_MAX: usize = 32;

/// Reason why an Alertmanager has not accepted a request.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Request(#[from] http::Error),
    #[error("the Alertmanager answered {status}: {reason}")]
    Refused { status: StatusCode, reason: String },
}

impl SendError {
    /// Whether a single alert may be to blame.
    fn blames_content(&self) -> bool {
        matches!(self, Self::Refused { status: StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE, .. })
    }

    /// Whether the Alertmanager would refuse any alert of the same sender.
    fn blames_sender(&self) -> bool {
        matches!(self, Self::Refused { status, .. } if status.is_client_error()) && !self.blames_content()
    }
}

/// Counters of one Alertmanager since its discovery.
#[derive(Debug, Default)]
pub(super) struct Counts {
    /// Alerts of all requests, failed ones included.
    pub(super) sent: AtomicU64,
    /// Alerts of failed requests.
    pub(super) errors: AtomicU64,
    pub(super) requests: AtomicU64,
    /// Time of all requests.
    pub(super) latency_us: AtomicU64,
}

/// Queue that callers fill and a sender empties.
#[derive(Debug)]
pub(super) struct Mailbox {
    queue: Mutex<Queue>,
    filled: Notify,
    /// Whether the last request has failed for another reason than its alerts.
    pub(super) is_failing: AtomicBool,
    pub(super) counts: Counts,
}

impl Mailbox {
    pub(super) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn push(&self, alerts: impl IntoIterator<Item = Waiting>) {
        let mut queue = self.queue();
        alerts.into_iter().for_each(|alert| queue.push(alert));
        drop(queue);
        self.filled.notify_one();
    }

    async fn next_batch(&self, changed: &Notify) -> Vec<Waiting> {
        loop {
            let batch = self.queue().take(Instant::now(), BATCH_ALERTS_MAX, BATCH_BYTES_MAX);
            // An empty batch may have made room, too, because alerts expire.
            changed.notify_waiters();
            if !batch.is_empty() {
                return batch;
            }
            self.filled.notified().await;
        }
    }
}

/// Running sender to one Alertmanager. It ends when it is dropped, and so does its queue.
pub(super) struct Sender {
    pub(super) mailbox: Arc<Mailbox>,
    _task: JoinSet<()>,
}

impl Sender {
    pub(super) fn start(
        url: Uri,
        client: Arc<HttpClient>,
        config: &AlertmanagerConfig,
        limits: QueueLimits,
        changed: Arc<Notify>,
    ) -> Self {
        let mailbox = Arc::new(Mailbox {
            queue: Mutex::new(Queue::new(limits)),
            filled: Notify::new(),
            is_failing: AtomicBool::new(false),
            counts: Counts::default(),
        });
        let mut task = JoinSet::new();
        let timeout = Duration::from_millis(config.timeout.0);
        let post =
            Post { url, client, timeout, tenant_header: config.tenant_header, mailbox: mailbox.clone(), changed };
        task.spawn(async move {
            while !PANICS.contain(post.run()).await {
                tokio::time::sleep(PAUSE_MAX).await;
            }
        });
        Self { mailbox, _task: task }
    }
}

/// Work of a sender.
struct Post {
    url: Uri,
    client: Arc<HttpClient>,
    timeout: Duration,
    /// Whether each request names its tenant, and so has the alerts of only one.
    tenant_header: bool,
    mailbox: Arc<Mailbox>,
    /// Wakes the groups that wait for room.
    changed: Arc<Notify>,
}

impl Post {
    async fn run(&self) {
        let mut pause = PAUSE_MIN;
        loop {
            let batch = self.mailbox.next_batch(&self.changed).await;
            let sent = self.send(batch).await;
            // One tenant's bad alerts must not make the pauses of all tenants grow.
            let is_failing = sent.as_ref().is_err_and(|(error, _)| !error.blames_content());
            self.mailbox.is_failing.store(is_failing, Relaxed);
            self.changed.notify_waiters();
            if !is_failing {
                pause = PAUSE_MIN;
            }
            if let Err((error, failed)) = sent {
                let (alertmanager, alerts) = (&self.url, failed.len());
                warn!(%alertmanager, alerts, error = chain(&error), "alerts were not accepted and are tried again");
                self.mailbox.push(failed);
                // Only another request can tell that the Alertmanager works again.
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
        }
    }

    /// Sends a batch. Returns the alerts that the Alertmanager has not accepted, with the last error.
    ///
    /// A batch with one bad alert is refused as a whole. Halves of it are sent again, so that only the bad one remains.
    async fn send(&self, batch: Vec<Waiting>) -> Result<(), (SendError, Vec<Waiting>)> {
        let mut parts = if self.tenant_header { by_tenant(batch).collect() } else { vec![batch] };
        let mut parts_count = 1;
        let mut failed = Vec::new();
        let mut last = None;
        while let Some(mut part) = parts.pop() {
            match self.post(&part).await {
                Ok(()) => part.into_iter().flat_map(|alert| alert.tickets).for_each(|ticket| ticket.accept()),
                // Each tenant gets a request of its own, however many bad alerts another one has.
                Err(error) if error.blames_content() && has_tenants(&part) => parts.extend(by_tenant(part)),
                Err(error) if error.blames_content() && part.len() > 1 && parts_count < PARTS_MAX => {
                    parts_count += 2;
                    parts.push(part.split_off(part.len() / 2));
                    parts.push(part);
                }
                // The next evaluation brings the alert again. The others need not wait for it.
                Err(error) if error.blames_content() && part.len() == 1 => {
                    let alertmanager = &self.url;
                    warn!(%alertmanager, alert = part[0].message.json, error = chain(&error), "an alert was refused");
                }
                // Mimir refuses a tenant without a configuration for good. Retries would make all tenants pause.
                Err(error) if self.tenant_header && error.blames_sender() => {
                    let (alertmanager, tenant) = (&self.url, &*part[0].message.tenant);
                    warn!(%alertmanager, tenant, error = chain(&error), "the alerts of a tenant were refused");
                }
                Err(error) => {
                    failed.extend(part);
                    // Another fault concerns all alerts, so the other parts would only fail, too.
                    let may_spare_others = self.tenant_header && matches!(error, SendError::Refused { .. });
                    if !error.blames_content() && !may_spare_others {
                        failed.extend(parts.drain(..).flatten());
                    }
                    last = Some(error);
                }
            }
        }
        last.map_or(Ok(()), |error| Err((error, failed)))
    }

    /// Sends one request.
    async fn post(&self, alerts: &[Waiting]) -> Result<(), SendError> {
        let mut body =
            String::with_capacity(alerts.iter().map(|alert| alert.message.json.len() + 1).sum::<usize>() + 1);
        for alert in alerts {
            body.push(if body.is_empty() { '[' } else { ',' });
            body.push_str(&alert.message.json);
        }
        body.push(']');
        let mut request = Request::post(self.url.clone()).header(CONTENT_TYPE, "application/json");
        if self.tenant_header {
            request = request.header(TENANT_HEADER, &*alerts[0].message.tenant);
        }
        let request = request.body(Bytes::from(body))?;

        let begun = Instant::now();
        let limits = HttpLimits { timeout: self.timeout, answer_bytes_max: ANSWER_BYTES_MAX };
        let answer = self.client.send(request, limits).await;
        let Counts { sent, errors, requests, latency_us } = &self.mailbox.counts;
        requests.fetch_add(1, Relaxed);
        latency_us.fetch_add(begun.elapsed().as_micros() as u64, Relaxed);
        sent.fetch_add(alerts.len() as u64, Relaxed);
        let result = match answer {
            Ok(answer) if answer.status().is_success() => Ok(()),
            Ok(answer) => {
                let body = answer.body();
                let reason = String::from_utf8_lossy(&body[..body.len().min(REASON_BYTES_MAX)]).into_owned();
                Err(SendError::Refused { status: answer.status(), reason })
            }
            Err(error) => Err(error.into()),
        };
        if result.is_err() {
            errors.fetch_add(alerts.len() as u64, Relaxed);
        }
        result
    }
}

/// Whether the alerts belong to several tenants.
fn has_tenants(alerts: &[Waiting]) -> bool {
    alerts.iter().any(|alert| alert.message.tenant != alerts[0].message.tenant)
}

fn by_tenant(alerts: Vec<Waiting>) -> impl Iterator<Item = Vec<Waiting>> {
    let mut parts: BTreeMap<Arc<str>, Vec<Waiting>> = BTreeMap::new();
    for alert in alerts {
        parts.entry(alert.message.tenant.clone()).or_default().push(alert);
    }
    parts.into_values()
}
