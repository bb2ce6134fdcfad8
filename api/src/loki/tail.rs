//! `GET /loki/api/v1/tail`: the lines of a log query over a WebSocket, as they arrive.
//!
//! The node asks all shards in rounds and puts their lines into a backlog. The client takes them at its own pace.
mod frame;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{SplitSink, SplitStream};
use futures::{FutureExt, SinkExt, StreamExt};
use http::HeaderMap;
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use trine_query::aside;
use trine_query::fragment::Language;
use trine_query::logql::{Arrival, Tail};
use trine_query::scatter::Restrictions;

use super::params;
use crate::access;
use crate::credentials::CertifiedNames;
use crate::error::ApiError;
use crate::request::call::{Call, Outcome, scatter_of};
use crate::request::connection::Connection;
use crate::request::query_limits;
use crate::request::websocket::{self, Handshake, WebSocket};
use crate::state::Api;
use crate::state::running::Listed;
use crate::state::stopping::Stopping;
use crate::state::tails::{BacklogHandle, SOCKET_BYTES};

/// Time between two rounds.
const ROUND: Duration = Duration::from_millis(25);
/// Time for a round, so that a shard without a leader does not hold up the others. It doubles for a round that needs more.
const ROUND_MS: i64 = 1000;
const ROUND_MS_MAX: i64 = 32 * ROUND_MS;
/// Lines that a round may handle on a thread of the runtime. It is less than for a query, because all tails get theirs at once.
const INLINE_BYTES_MAX: u64 = 64 << 10;
/// Time between two pings, and between two checks of the token.
const PING: Duration = Duration::from_secs(1);
const DURATION_MAX: Duration = Duration::from_secs(3600);
/// Longest wait for a client to take one frame.
const UNREAD_MAX: Duration = Duration::from_secs(60);
const DELAY_S_MAX: i64 = 5;
const HISTORY_NS: i64 = 3_600_000_000_000;

/// `/loki/api/v1/tail`.
pub(super) async fn tail(call: Call) -> Outcome {
    accept(call, frame::Form::Streams).await
}

/// `/api/prom/tail`.
pub(super) async fn tail_legacy(call: Call) -> Outcome {
    accept(call, frame::Form::Legacy).await
}

async fn accept(mut call: Call, form: frame::Form) -> Outcome {
    let query = super::query::query_text(&call)?;
    let delay_ns = delay_s(&call)? * 1_000_000_000;
    let limit = params::line_limit(&call)?;
    params::check_lines(&call, limit)?;
    let now_ns = call.api.now_ns();
    let start_ns = params::time(&call, "start", now_ns - HISTORY_NS)?.max(query_limits::oldest_ns(&call)?);
    params::check_range(&call, start_ns, now_ns)?;
    query_limits::check_query(&call, &query, &trine_query::logql::parse(&query)?)?;
    let ctx = query_limits::context(&call)?;
    let handshake = Handshake::of(&call.headers, &mut call.extensions)?;
    let (place, backlog) = call.api.tails().open(&call.tenant, delay_ns)?;
    let listed = call.list("tail", &query);
    listed.hold(place);
    call.note(Language::LogQl, &query);
    let (tail, history) = Tail::begin(&call.scatter(), &ctx, &query, (start_ns, limit)).await?;
    backlog.add(history, now_ns);
    let connection = call.extensions.remove::<Connection>();
    if let Some(Err(error)) = connection.as_ref().map(|connection| connection.limit_send_buffer(SOCKET_BYTES)) {
        tracing::warn!(%error, "the send buffer of a tail keeps the size that the system gives it");
    }
    let stopping = call.extensions.remove::<Stopping>();
    let follower = Follower {
        form: if form == frame::Form::Streams && params::categorize(&call) { frame::Form::Categorized } else { form },
        restrictions: ctx.restrictions,
        certified: call.extensions.remove(),
        headers: call.headers,
        api: call.api,
        tenant: call.tenant,
        backlog: Arc::new(backlog),
        listed,
        connection,
        news: Notify::new(),
    };
    let (response, socket) = handshake.accept();
    tokio::spawn(async move {
        if let Some(socket) = socket.await {
            follower.run(tail, socket, stopping).await;
        }
    });
    Ok(response)
}

fn delay_s(call: &Call) -> Result<i64, ApiError> {
    let Some(text) = call.params.get("delay_for") else { return Ok(0) };
    match text.parse() {
        Ok(seconds @ 0..=DELAY_S_MAX) => Ok(seconds),
        Ok(1..) => Err(ApiError::BadRequest(format!("delay_for can't be greater than {DELAY_S_MAX}"))),
        _ => Err(ApiError::BadRequest(format!("delay_for is {text:?}; give whole seconds from 0 to {DELAY_S_MAX}"))),
    }
}

/// One open tail.
struct Follower {
    api: Api,
    tenant: Arc<str>,
    restrictions: Restrictions,
    headers: HeaderMap,
    certified: Option<CertifiedNames>,
    form: frame::Form,
    backlog: Arc<BacklogHandle>,
    listed: Listed,
    connection: Option<Connection>,
    /// Wakes the sender after each round.
    news: Notify,
}

impl Follower {
    async fn run(&self, tail: Tail, socket: WebSocket, stopping: Option<Stopping>) {
        let (mut sink, source) = socket.split();
        let stops = async {
            match stopping {
                Some(mut stopping) => stopping.begun().await,
                None => std::future::pending().await,
            }
        };
        let reason = tokio::select! {
            Err(error) = self.follow(tail) => Some(error.to_string()),
            reason = self.send(&mut sink) => reason,
            Err(error) = self.watch_access() => Some(error.to_string()),
            error = self.listed.ended() => Some(error.to_string()),
            () = sleep(DURATION_MAX) => Some("reached tail max duration limit".to_owned()),
            () = closed(source) => None,
            // Grafana connects again only if the connection ends without a reason.
            () = stops => return,
        };
        let last = async {
            if let Some(reason) = reason {
                tracing::debug!(tenant = %self.tenant, reason, "tail ends");
                sink.send(websocket::close(CloseCode::Error, &reason)).await?;
            }
            sink.close().await
        };
        // The kernel would keep the unsent bytes for a client that reads nothing.
        if timeout(PING, last).await.is_err()
            && let Some(connection) = &self.connection
        {
            connection.activity().break_off();
        }
    }

    async fn follow(&self, mut tail: Tail) -> Result<Infallible, trine_query::Error> {
        let selected = Arc::new(tail.selected_labels()?);
        let (mut rounds, mut round_ms) = (interval(ROUND), ROUND_MS);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;
            // A round has an account of its own. If that must yield, the tail asks again and stays open.
            let ctx = self.api.listed_context(None, &self.tenant, self.restrictions.clone(), Some(round_ms), false);
            let (api, backlog, selected) = (self.api.clone(), self.backlog.clone(), selected.clone());
            let round = async move {
                let take = |arrival| match arrival {
                    Arrival::Lines(lines) => backlog.add(lines, api.now_ns()),
                    Arrival::Gap => backlog.name_dropped(selected.clone(), api.now_ns()),
                };
                aside::weigh_without_turn(aside::INLINE_BYTES_MAX.saturating_sub(INLINE_BYTES_MAX)).await;
                let outcome = tail.round(&scatter_of(&api, &ctx.tenant), &ctx, take).await;
                (tail, outcome)
            };
            let (followed, outcome) = aside::run(round.boxed()).await;
            tail = followed;
            match outcome {
                Err(trine_query::Error::Timeout) if round_ms < ROUND_MS_MAX => round_ms *= 2,
                Err(error) if !error.is_passing() => return Err(error),
                _ => round_ms = ROUND_MS,
            }
            self.news.notify_one();
        }
    }

    /// Sends frames and pings. Returns the reason for the end, if the client can still get one.
    async fn send(&self, sink: &mut SplitSink<WebSocket, Message>) -> Option<String> {
        let mut pings = interval(PING);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let due = self.backlog.take_due(self.api.now_ns());
            let message = match due {
                Some(due) => Message::text(frame::text(&due, self.form)),
                None => tokio::select! {
                    () = self.news.notified() => continue,
                    _ = pings.tick() => Message::Ping(bytes::Bytes::new()),
                },
            };
            match timeout(UNREAD_MAX, sink.send(message)).await {
                // A long backlog must not keep the thread from other requests.
                Ok(Ok(())) => tokio::task::yield_now().await,
                Ok(Err(_)) => return None,
                Err(_) => return Some(format!("the client has read nothing for {} s", UNREAD_MAX.as_secs())),
            }
        }
    }

    async fn watch_access(&self) -> Result<Infallible, ApiError> {
        loop {
            sleep(PING).await;
            let credentials = (&self.headers, self.certified.as_ref());
            access::may_still_read(&self.api, credentials, (&self.tenant, &self.restrictions)).await?;
            self.api.check_not_deleted(&self.tenant)?;
        }
    }
}

/// Returns once the client has closed the connection. Its messages mean nothing.
async fn closed(mut source: SplitStream<WebSocket>) {
    while let Some(Ok(message)) = source.next().await
        && !message.is_close()
    {}
}
