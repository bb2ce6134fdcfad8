//! One try to bring one request from the disk to one node, and to deal with the answer.
mod limits;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use tracing::warn;
use trine_collect::http::HttpError;
use trine_store::error_chain;

use super::answer::{self, Answer, Verdict};
use super::backlog::{QueueKey, Ticket};
use super::error::Error;
use super::limit::{Bursts, Limit};
use super::nodes::Nodes;
use super::parking::Parking;
use super::progress::{Piece, Progress};
use super::protocol::Protocol;
use super::recovery::{DAMAGED, is_lasting};
use super::schedule::Setback;
use super::set_aside::{Case, SetAside};
use super::shared::{Lost, Shared};
use super::{push, record, refusal, segment, streams};
use crate::line;

/// Further requests that one push may cost in the search for lines that an answer does not name.
const SEARCHES_MAX: u32 = 64;
/// Largest body whose streams are always noted as known.
const NOTED_BYTES_MAX: usize = 32 << 10;
/// The streams of larger ones are noted for one in so many, because a busy stream is in most of them.
const NOTED_PERIOD: u64 = 15;

/// All that the tries of one outbox share.
pub(super) struct Courier {
    pub(super) shared: Arc<Shared>,
    pub(super) nodes: Nodes,
    pub(super) parking: Arc<Parking>,
    set_aside: SetAside,
    bursts: Mutex<Bursts>,
}

/// Reason why a request is to be sent again.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the answer is {status}: {}", answer::summary(.text))]
    Status { status: StatusCode, text: String, setback: Setback, limit: Option<Limit> },
    #[error("streams that the receiver takes only slowly fill their share of the outbox, so all streams wait")]
    Crowded,
    #[error(transparent)]
    Disk(#[from] Error),
    #[error("divide the request")]
    Divide(#[from] io::Error),
    #[error("handle the request")]
    Task(#[from] tokio::task::JoinError),
}

/// The step that an answer asks for, if it is no plain success and no failure.
#[derive(Debug)]
enum Objection {
    /// All of the piece is set aside.
    Whole(&'static str),
    /// This many items are refused, and the others are stored.
    Counted(u64),
    /// The answer's words describe the refused lines.
    Described,
    TooLarge,
}

impl Failure {
    pub(super) fn setback(&self) -> Setback {
        match self {
            Self::Status { setback, .. } => *setback,
            _ => Setback { retry_after: None, is_rate_limit: matches!(self, Self::Crowded) },
        }
    }

    pub(super) fn limit(&self) -> Option<Limit> {
        if let Self::Status { limit, .. } = self { *limit } else { None }
    }

    fn status(answer: &Answer, protocol: Protocol, limit: Option<Limit>) -> Self {
        let is_rate_limit = answer.verdict() == Verdict::RateLimited;
        let setback = Setback { retry_after: answer.retry_after(line::now_ns()), is_rate_limit };
        Self::Status { status: answer.status, text: answer.text(protocol), setback, limit }
    }
}

impl Courier {
    pub(super) fn new(shared: Arc<Shared>, nodes: Nodes, parking: Arc<Parking>) -> Self {
        Self { shared, nodes, parking, set_aside: SetAside::default(), bursts: Mutex::default() }
    }

    /// Succeeds once all of the request is stored, parked, set aside or counted as damaged.
    pub(super) async fn deliver(
        self: &Arc<Self>,
        ticket: &Ticket,
        node: usize,
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        if !progress.is_divided() {
            let ticket = ticket.clone();
            progress.begin(self.blocking(move |courier| Ok(courier.read(&ticket)?)).await?);
        }
        self.send_all(&ticket.queue, node, progress).await
    }

    /// Sends the pieces of a request until none is left, or one fails.
    pub(super) async fn send_all(
        self: &Arc<Self>,
        queue: &QueueKey,
        node: usize,
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        while let Some(piece) = progress.next_piece() {
            let rest = match self.avoid_limits(queue, &piece, progress).await? {
                Some(rest) => rest,
                None => self.send_piece(queue, node, piece, progress).await?,
            };
            progress.replace_next(rest);
        }
        Ok(())
    }

    /// Runs work that blocks on a thread for such work.
    pub(super) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let courier = self.clone();
        // The box lets all callers with one result share the code of the task.
        let work: Box<dyn FnOnce() -> Result<T, Failure> + Send> = Box::new(move || work(&courier));
        tokio::task::spawn_blocking(work).await?
    }

    /// A failure with its URL and tenant, for the log and the status.
    pub(super) fn describe(&self, queue: &QueueKey, node: usize, failure: &Failure) -> String {
        let tenant = match &*queue.tenant {
            "" => String::new(),
            tenant => format!(" for tenant {tenant:.150}"),
        };
        format!("{}{tenant}: {}", self.nodes.url(node, queue.protocol), error_chain(failure))
    }

    /// Returns the pieces that are still to be sent in the place of this one, in order.
    async fn send_piece(
        self: &Arc<Self>,
        queue: &QueueKey,
        node: usize,
        piece: Piece,
        progress: &mut Progress,
    ) -> Result<Vec<Piece>, Failure> {
        match self.send(queue, node, &piece).await {
            Ok(None) => {
                self.count_stored(queue.protocol, piece.items);
                self.shared.known().add(&piece.streams, Instant::now());
                progress.has_advanced = true;
                Ok(Vec::new())
            }
            Ok(Some((objection, answer))) => {
                progress.searches += u32::from(matches!(objection, Objection::Described));
                let (queue, may_search) = (queue.clone(), progress.searches <= SEARCHES_MAX);
                let settle = move |courier: &Self| {
                    let case = Case { shared: &courier.shared, queue: &queue, answer: &answer };
                    Ok(courier.settle(case, &piece, &objection, may_search)?)
                };
                self.blocking(settle).await
            }
            Err(failure) => {
                if let Failure::Status { text, limit: Some(limit), .. } = &failure
                    && let Some(rest) = self.meet_limit(queue, piece, progress, (*limit, text)).await?
                {
                    return Ok(rest);
                }
                // Another address of the name may be well, unless the tenant is over a limit of the cluster.
                if !failure.setback().is_rate_limit {
                    self.nodes.turn(node).await;
                }
                Err(failure)
            }
        }
    }

    /// Reads a request. `None` if it is damaged, which is counted here.
    fn read(&self, ticket: &Ticket) -> Result<Option<Piece>, Error> {
        let shared = &self.shared;
        let _offsets = shared.offsets.read().unwrap_or_else(PoisonError::into_inner);
        let Some((number, slot)) = shared.lock().backlog.find(ticket) else { return Ok(None) };
        let path = shared.folder.join(&segment::name(number));
        let mut bytes = vec![0; slot.bytes as usize];
        let why = match File::open(&path).and_then(|file| file.read_exact_at(&mut bytes, slot.offset.into())) {
            Ok(()) => match record::decode_request(&bytes).map(|(head, start)| (head.items, start)) {
                Some((items, start)) => return Ok(Some(self.piece(ticket, Bytes::from(bytes).slice(start..), items))),
                None => "its checksum is wrong".to_owned(),
            },
            Err(error) if is_lasting(&error) => error.to_string(),
            Err(error) => return Err(Error::file("read", path)(error)),
        };
        let detail = format!("the request at byte {} of {} is damaged: {why}", slot.offset, path.display());
        warn!(client = shared.name, detail, "a request in the outbox is lost; check the disk");
        shared.lose(None, DAMAGED, Lost { bytes: slot.bytes.into(), detail, ..Lost::default() });
        Ok(None)
    }

    fn piece(&self, Ticket { queue, turn }: &Ticket, body: Bytes, items: u64) -> Piece {
        let is_noted = body.len() <= NOTED_BYTES_MAX || turn.is_multiple_of(NOTED_PERIOD) || self.is_parking();
        let message = (is_noted && queue.protocol.has_streams()).then(|| queue.protocol.decompress(&body).ok());
        let streams = message.flatten().map(|message| streams::keys(queue, &message)).unwrap_or_default();
        Piece { body, items, streams }
    }

    /// Returns the objection with the receiver's words, or `None` if all is stored.
    async fn send(&self, queue: &QueueKey, node: usize, piece: &Piece) -> Result<Option<(Objection, String)>, Failure> {
        let protocol = queue.protocol;
        let Ok(tenant) = (!queue.tenant.is_empty()).then(|| HeaderValue::from_str(&queue.tenant)).transpose() else {
            return Ok(Some((Objection::Whole("invalid_tenant"), "the tenant cannot be sent in a header".to_owned())));
        };
        let answer = self.nodes.post(node, protocol, tenant.as_ref(), piece.body.clone()).await?;
        self.shared.lock().counts.sent_bytes += piece.body.len() as u64;
        let text = answer.text(protocol);
        let is_push = protocol == Protocol::LokiPush;
        let has_retry_after = answer.headers.contains_key(http::header::RETRY_AFTER);
        let is_limited = answer.verdict() == Verdict::RateLimited;
        let limit = is_limited.then(|| Limit::from_answer(&text, piece.items, has_retry_after));
        let verdict = match limit {
            Some(Limit::Streams { .. }) => return Err(Failure::status(&answer, protocol, limit)),
            // Trine gives this refusal a 400. Samples cannot wait while later ones of their series go on.
            Some(Limit::Series) if !protocol.has_streams() => Verdict::Refused,
            _ => answer.verdict(),
        };
        let objection = match verdict {
            Verdict::Stored => {
                let partial = protocol.is_otlp().then(|| answer::partial_success(&answer.body)).flatten();
                return Ok(partial.map(|(count, text)| (Objection::Counted(count), text)));
            }
            Verdict::RateLimited if self.drops(queue) => Objection::Whole(limits::RATE_LIMITED),
            // A stage or a sender has chosen this tenant, so no change of the client can help.
            Verdict::Refused | Verdict::Retry
                if answer.status.is_client_error()
                    && tenant.is_some()
                    && trine_api::request::tenant::check_name(&queue.tenant).is_err() =>
            {
                Objection::Whole("invalid_tenant")
            }
            // Loki has no path for metrics and traces. They would fill the outbox, and stop the logs for good.
            Verdict::Retry if !is_push && answer.lacks_path() && self.shared.lock().is_half_full() => {
                Objection::Whole("no_such_path")
            }
            Verdict::RateLimited | Verdict::Retry => return Err(Failure::status(&answer, protocol, limit)),
            Verdict::TooLarge => Objection::TooLarge,
            Verdict::Refused => {
                let count = refusal::rejected_count(&text);
                let is_unclear = count.is_none() && matches!(refusal::reason(&text), refusal::OTHER | "invalid_tenant");
                if is_unclear && self.refuses_anything(node, protocol, tenant.as_ref(), &answer).await? {
                    return Err(Failure::status(&answer, protocol, None));
                }
                match count.or_else(|| Some(piece.items.saturating_sub(answer.written()?))) {
                    _ if is_push => Objection::Described,
                    Some(count) if count < piece.items => Objection::Counted(count),
                    _ => Objection::Whole(refusal::reason(&text)),
                }
            }
        };
        Ok(Some((objection, text)))
    }

    /// Whether an empty request gets the same refusal, as from a TLS port that is sent plain HTTP.
    ///
    /// Such a refusal is not about the content, and setting the content aside would lose all that the agent reads.
    async fn refuses_anything(
        &self,
        node: usize,
        protocol: Protocol,
        tenant: Option<&HeaderValue>,
        refusal: &Answer,
    ) -> Result<bool, Failure> {
        let mut empty = Vec::new();
        protocol.compress(&[], &mut empty)?;
        let answer = self.nodes.post(node, protocol, tenant, empty.into()).await?;
        // A proxy's page may hold the time or an id of the request, so its start must be enough.
        let start = |answer: &Answer| answer.body[..answer.body.len().min(24)].to_vec();
        match answer.verdict() {
            Verdict::Retry | Verdict::RateLimited => Err(Failure::status(&answer, protocol, None)),
            _ => Ok(answer.status == refusal.status && start(&answer) == start(refusal)),
        }
    }

    /// Sets aside and counts what the objection decides. Returns the pieces that are still to be sent, in order.
    fn settle(&self, case: Case<'_>, piece: &Piece, objection: &Objection, may_search: bool) -> io::Result<Vec<Piece>> {
        let protocol = case.queue.protocol;
        if let Objection::Counted(count) = *objection {
            let count = count.min(piece.items.max(1));
            if count > 0 {
                self.set_aside.items(case, refusal::reason(case.answer), count, None);
            }
            self.count_stored(protocol, piece.items.saturating_sub(count));
            return Ok(Vec::new());
        }
        let message = protocol.decompress(&piece.body)?;
        // A push that a source has encoded itself may be unreadable. It is then handled like any other protocol.
        let mut streams =
            if protocol == Protocol::LokiPush { push::decode(&message).unwrap_or_default() } else { Vec::new() };
        if let Objection::Described = objection {
            let found = refusal::find(case.answer, &streams);
            if found.reasons.iter().any(Option::is_some) {
                let count = self.set_aside.lines(case, &streams, &found.reasons);
                let items = found.reasons.len() as u64 - count;
                if found.is_complete || items == 0 {
                    self.count_stored(protocol, items);
                    return Ok(Vec::new());
                }
                // The answer to the rest names further lines. The receiver recognises those that it has stored.
                let mut reasons = found.reasons.iter();
                streams.iter_mut().for_each(|stream| stream.entries.retain(|_| reasons.next() == Some(&None)));
                return Ok(vec![Piece::new(case.queue, &push::encode(&streams), items)?]);
            }
        }
        let (reason, may_divide) = match *objection {
            Objection::Whole(reason) => (reason, false),
            Objection::TooLarge => ("too_large", true),
            Objection::Described | Objection::Counted(_) => (refusal::reason(case.answer), may_search),
        };
        if may_divide && let Some(halves) = piece.halves(case.queue, &message)? {
            return Ok(halves);
        }
        match streams.iter().map(|stream| stream.entries.len()).sum() {
            0 => self.set_aside.items(case, reason, piece.items, Some(&piece.body)),
            lines => drop(self.set_aside.lines(case, &streams, &vec![Some(reason); lines])),
        }
        Ok(Vec::new())
    }

    fn count_stored(&self, protocol: Protocol, items: u64) {
        *self.shared.lock().counts.items.entry(protocol).or_default() += items;
    }
}
