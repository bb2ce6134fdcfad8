//! One try to bring one request from the disk to one node, and to deal with the answer.
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use rustix::io::Errno;
use tracing::warn;
use trine_actors::collect::http::HttpError;

use super::answer::{self, Answer, Verdict};
use super::backlog::{QueueKey, Ticket};
use super::error::Error;
use super::nodes::Nodes;
use super::protocol::Protocol;
use super::recovery::DAMAGED;
use super::schedule::Setback;
use super::set_aside::{Case, SetAside};
use super::shared::{Lost, Shared};
use super::{push, record, refusal, segment, split};
use crate::line;

/// Further requests that one push may cost in the search for lines that an answer does not name.
const SEARCHES_MAX: u32 = 64;

/// All that the tries of one outbox share.
pub(super) struct Courier {
    pub(super) shared: Arc<Shared>,
    pub(super) nodes: Nodes,
    set_aside: SetAside,
}

/// The parts of a request that are still to be sent. The next one is last.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pieces: Vec<Piece>,
    is_divided: bool,
    searches: u32,
}

#[derive(Clone, Debug)]
struct Piece {
    body: Bytes,
    items: u64,
}

/// Reason why a request is to be sent again.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the answer is {status}: {text}")]
    Status { status: StatusCode, text: String, setback: Setback },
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

impl Progress {
    pub(super) fn bytes(&self) -> usize {
        self.pieces.iter().map(|piece| piece.body.len()).sum()
    }

    /// Whether the request on disk no longer tells what is left.
    pub(super) fn is_divided(&self) -> bool {
        self.is_divided
    }
}

impl Failure {
    pub(super) fn setback(&self) -> Setback {
        if let Self::Status { setback, .. } = self { *setback } else { Setback::default() }
    }

    fn status(answer: &Answer, protocol: Protocol) -> Self {
        let is_rate_limit = answer.verdict() == Verdict::RateLimited;
        let setback = Setback { retry_after: answer.retry_after(line::now_ns()), is_rate_limit };
        Self::Status { status: answer.status, text: answer::summary(&answer.text(protocol)), setback }
    }
}

impl Courier {
    pub(super) fn new(shared: Arc<Shared>, nodes: Nodes) -> Self {
        Self { shared, nodes, set_aside: SetAside::default() }
    }

    /// Succeeds once all of the request is stored, set aside or counted as damaged.
    pub(super) async fn deliver(
        self: &Arc<Self>,
        ticket: &Ticket,
        node: usize,
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        if !progress.is_divided {
            let (courier, ticket) = (self.clone(), ticket.clone());
            progress.pieces.extend(tokio::task::spawn_blocking(move || courier.read(&ticket)).await??);
        }
        while let Some(piece) = progress.pieces.last().cloned() {
            let objection = match self.send(&ticket.queue, node, &piece).await {
                Ok(objection) => objection,
                Err(failure) => {
                    // Another address of the name may be well, unless the tenant is over a limit of the cluster.
                    if !failure.setback().is_rate_limit {
                        self.nodes.turn(node).await;
                    }
                    return Err(failure);
                }
            };
            let mut rest = Vec::new();
            match objection {
                None => self.count_stored(ticket.queue.protocol, piece.items),
                Some((objection, answer)) => {
                    progress.searches += u32::from(matches!(objection, Objection::Described));
                    let may_search = progress.searches <= SEARCHES_MAX;
                    let (courier, queue) = (self.clone(), ticket.queue.clone());
                    let settle = move || {
                        let case = Case { shared: &courier.shared, queue: &queue, answer: &answer };
                        courier.settle(case, &piece, &objection, may_search)
                    };
                    rest = tokio::task::spawn_blocking(settle).await??;
                }
            }
            progress.pieces.pop();
            progress.pieces.extend(rest.into_iter().rev());
            progress.is_divided = true;
        }
        Ok(())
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
                Some((items, start)) => return Ok(Some(Piece { body: Bytes::from(bytes).slice(start..), items })),
                None => "its checksum is wrong".to_owned(),
            },
            Err(error) if is_lasting(&error) => error.to_string(),
            Err(error) => return Err(Error::file("read", path)(error)),
        };
        let detail = format!("the request at byte {} of {} is damaged: {why}", slot.offset, path.display());
        warn!(client = shared.name, detail, "a request in the outbox is lost; check the disk");
        shared.lock().counts.lose(None, DAMAGED, Lost { items: 0, bytes: slot.bytes.into(), detail });
        Ok(None)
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
        let objection = match answer.verdict() {
            Verdict::Stored => {
                let partial = protocol.is_otlp().then(|| answer::partial_success(&answer.body)).flatten();
                return Ok(partial.map(|(count, text)| (Objection::Counted(count), text)));
            }
            Verdict::RateLimited if is_push && self.nodes.drops_rate_limited => Objection::Whole("rate_limited"),
            // A stage or a sender has chosen this tenant, so no change of the client can help.
            Verdict::Refused | Verdict::Retry
                if answer.status.is_client_error()
                    && tenant.is_some()
                    && trine_api::tenant::check_name(&queue.tenant).is_err() =>
            {
                Objection::Whole("invalid_tenant")
            }
            // Loki has no path for metrics and traces. They would fill the outbox, and stop the logs for good.
            Verdict::Retry if !is_push && answer.lacks_path() && self.shared.lock().is_half_full() => {
                Objection::Whole("no_such_path")
            }
            Verdict::RateLimited | Verdict::Retry => return Err(Failure::status(&answer, protocol)),
            Verdict::TooLarge => Objection::TooLarge,
            Verdict::Refused => {
                let count = refusal::rejected_count(&text);
                let is_unclear = count.is_none() && matches!(refusal::reason(&text), refusal::OTHER | "invalid_tenant");
                if is_unclear && self.refuses_anything(node, protocol, tenant.as_ref(), &answer).await? {
                    return Err(Failure::status(&answer, protocol));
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
            Verdict::Retry | Verdict::RateLimited => Err(Failure::status(&answer, protocol)),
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
                return Ok(vec![Piece::new(protocol, &push::encode(&streams), items)?]);
            }
        }
        let (reason, may_divide) = match *objection {
            Objection::Whole(reason) => (reason, false),
            Objection::TooLarge => ("too_large", true),
            Objection::Described | Objection::Counted(_) => (refusal::reason(case.answer), may_search),
        };
        if let Some([first, second]) = may_divide.then(|| split::halves(protocol, &message)).flatten() {
            // A series or a metric holds several items. The halves share them by their numbers of such parts.
            let [first_parts, second_parts] = [&first, &second].map(|half| split::parts_count(protocol, half));
            let items = piece.items.saturating_mul(first_parts) / (first_parts + second_parts).max(1);
            return Ok(vec![Piece::new(protocol, &first, items)?, Piece::new(protocol, &second, piece.items - items)?]);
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

impl Piece {
    fn new(protocol: Protocol, message: &[u8], items: u64) -> io::Result<Self> {
        let mut body = Vec::new();
        protocol.compress(message, &mut body)?;
        body.shrink_to_fit();
        Ok(Self { body: body.into(), items })
    }
}

/// Whether another read would fail, too.
fn is_lasting(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
        || Errno::from_io_error(error) == Some(Errno::IO)
}
