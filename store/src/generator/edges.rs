//! Pairs client spans with server spans, in whichever order they arrive.
//!
//! A server span makes one edge at most. A client span stays for its whole wait, because a message may have several
//! consumers.
use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;
use smallvec::SmallVec;

use super::numbers::{float, numbers, put_float, put_numbers, put_times, times};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};

/// Memory of a waiting span beside its texts, with its places in the maps.
const END_BYTES: u64 = 384;

/// The span at one end of an edge.
#[derive(Clone, Debug)]
pub(super) struct End {
    /// Service, peer and the values of the dimensions, each behind its length.
    pub(super) texts: SmallVec<[u8; 48]>,
    pub(super) trace_id: [u8; 16],
    pub(super) end_ns: i64,
    pub(super) duration_ns: i64,
    pub(super) weight: f64,
    pub(super) is_failed: bool,
    /// Whether the span is a producer or a consumer.
    pub(super) is_messaging: bool,
}

impl End {
    pub(super) fn service(&self) -> &[u8] {
        self.text(0)
    }

    /// Name of the other end by this span's attributes; empty if it has none.
    pub(super) fn peer(&self) -> &[u8] {
        self.text(1)
    }

    pub(super) fn dimension(&self, position: usize) -> &[u8] {
        self.text(2 + position)
    }

    fn text(&self, position: usize) -> &[u8] {
        let mut r = Reader::new(&self.texts);
        std::iter::from_fn(|| r.bytes("text").ok()).nth(position).unwrap_or_default()
    }

    fn forget_dimensions(&mut self) {
        let mut texts = Vec::new();
        put_bytes(&mut texts, self.service());
        put_bytes(&mut texts, self.peer());
        self.texts = SmallVec::from_slice(&texts);
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, &self.texts);
        put_times(out, [self.duration_ns]);
        out.extend_from_slice(&self.trace_id);
        out.extend_from_slice(&self.end_ns.to_le_bytes());
        put_float(out, self.weight);
        out.extend([self.is_failed, self.is_messaging].map(u8::from));
    }

    fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let texts = r.bytes("edge texts")?;
        let mut check = Reader::new(texts);
        while !check.is_empty() {
            check.str("edge text")?;
        }
        let [duration_ns] = times(r)?;
        Ok(Self {
            texts: SmallVec::from_slice(texts),
            duration_ns,
            trace_id: r.array("trace id")?,
            end_ns: r.u64("span end")? as i64,
            weight: float(r)?,
            is_failed: r.u8("span status")? != 0,
            is_messaging: r.u8("span kind")? != 0,
        })
    }
}

/// A request between two nodes of the graph.
#[derive(Clone, Copy, Debug)]
pub(super) enum Edge<'e> {
    Pair {
        client: &'e End,
        server: &'e End,
    },
    /// A client's call to a database, which its peer names.
    Database(&'e End),
    /// A client's call to a peer that sent no span.
    ToVirtual(&'e End),
    /// A root span of a server.
    FromVirtual(&'e End),
}

/// State of a waiting span. The numbers are on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Client = 0,
    /// A client that has a server already.
    AnsweredClient = 1,
    Server = 2,
    /// A server that may have the id of its client, as in Zipkin. Its parent counts only if no such client comes.
    SharingServer = 3,
}

/// A span that waits. `id` and `parent` are hashes of the trace id with a span id.
#[derive(Clone, Debug)]
pub(super) struct Half {
    pub(super) role: Role,
    pub(super) id: u64,
    pub(super) parent: Option<u64>,
    /// Arrival by the generator's running time.
    pub(super) since_ms: i64,
    pub(super) end: End,
    /// The client that is the parent of a [`Role::SharingServer`].
    pub(super) fallback: Option<Box<End>>,
}

impl Half {
    fn is_client(&self) -> bool {
        matches!(self.role, Role::Client | Role::AnsweredClient)
    }

    /// Ids that a server's client may have.
    fn links(&self) -> impl Iterator<Item = u64> + use<> {
        [self.id].into_iter().chain(self.parent)
    }

    /// At least four times the bytes in a manifest.
    fn bytes(&self) -> u64 {
        let ends = [&self.end].into_iter().chain(self.fallback.as_deref());
        ends.map(|end| END_BYTES + 4 * end.texts.len() as u64).sum()
    }

    /// The edge that the span makes when its wait ends.
    fn last_edge(&self) -> Option<Edge<'_>> {
        match (self.role, &self.fallback) {
            (Role::AnsweredClient, _) => None,
            (Role::Client, _) => (!self.end.peer().is_empty()).then_some(Edge::ToVirtual(&self.end)),
            (_, Some(client)) => Some(Edge::Pair { client, server: &self.end }),
            (_, None) => self.parent.is_none().then_some(Edge::FromVirtual(&self.end)),
        }
    }

    /// Whether an early end of the wait would most likely change no edge.
    fn is_settled(&self) -> bool {
        let is_root = self.role == Role::Server && self.parent.is_none();
        self.role == Role::AnsweredClient || self.fallback.is_some() || is_root
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend([self.role as u8, u8::from(self.parent.is_some()), u8::from(self.fallback.is_some())]);
        put_times(out, [self.since_ms]);
        self.links().for_each(|id| out.extend_from_slice(&id.to_le_bytes()));
        self.end.encode(out);
        self.fallback.iter().for_each(|end| end.encode(out));
    }

    fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let at = r.position();
        let [role, has_parent, has_fallback] = r.array("waiting span")?;
        let roles = [Role::Client, Role::AnsweredClient, Role::Server, Role::SharingServer];
        let [since_ms] = times(r)?;
        Ok(Self {
            role: *roles.get(usize::from(role)).ok_or(Error::Invalid { what: "role of a span", at })?,
            since_ms,
            id: r.u64("span id")?,
            parent: (has_parent != 0).then(|| r.u64("parent id")).transpose()?,
            end: End::decode(r)?,
            fallback: (has_fallback != 0).then(|| End::decode(r).map(Box::new)).transpose()?,
        })
    }
}

/// The waiting spans of one tenant, numbered by arrival.
#[derive(Clone, Debug, Default)]
pub(super) struct Waiting {
    next: u64,
    open: BTreeMap<u64, Half>,
    /// Spans that make room first ([`Half::is_settled`]).
    settled: BTreeMap<u64, Half>,
    /// Numbers of clients by their ids.
    clients: HashMap<u64, u64>,
    /// Each link of a server with the server's number.
    servers: BTreeSet<(u64, u64)>,
    pub(super) bytes: u64,
}

impl Waiting {
    /// Takes a span, and reports the edges that it completes.
    pub(super) fn add(&mut self, half: Half, found: &mut impl FnMut(Edge<'_>)) {
        let left = if half.is_client() { self.add_client(half, found) } else { self.add_server(half, found) };
        if let Some(half) = left {
            self.next += 1;
            self.insert(self.next, half);
        }
    }

    fn add_client(&mut self, mut client: Half, found: &mut impl FnMut(Edge<'_>)) -> Option<Half> {
        let servers = self.servers.range((client.id, 0)..=(client.id, u64::MAX));
        let numbers: SmallVec<[u64; 4]> = servers.map(|(_, number)| *number).collect();
        for number in numbers {
            if let Some(server) = self.remove(number).and_then(|server| meet(&mut client, server, found)) {
                self.insert(number, server);
            }
        }
        // A client and a producer may have one id. The first of them stands for it.
        (!self.clients.contains_key(&client.id)).then_some(client)
    }

    fn add_server(&mut self, server: Half, found: &mut impl FnMut(Edge<'_>)) -> Option<Half> {
        let number = server.links().find_map(|id| self.clients.get(&id).copied());
        let Some((number, mut client)) = number.and_then(|number| Some((number, self.remove(number)?))) else {
            return Some(server);
        };
        let left = meet(&mut client, server, found);
        self.insert(number, client);
        left
    }

    /// Ends the wait of spans that arrived up to `last_ms`, and of others until the rest fits into `bytes_max`. Returns
    /// the number of spans that had to go early without a partner.
    pub(super) fn expire(&mut self, last_ms: i64, bytes_max: u64, found: &mut impl FnMut(Edge<'_>)) -> u64 {
        let mut evicted = 0;
        loop {
            let [settled, open] = [&self.settled, &self.open].map(BTreeMap::first_key_value);
            let due = settled.into_iter().chain(open).find(|(_, half)| half.since_ms <= last_ms);
            let next = due.or_else(|| settled.or(open).filter(|_| self.bytes > bytes_max)).map(|(number, _)| *number);
            let Some(half) = next.and_then(|number| self.remove(number)) else { return evicted };
            evicted += u64::from(half.since_ms > last_ms && !half.is_settled());
            half.last_edge().into_iter().for_each(&mut *found);
        }
    }

    /// Drops the values of dimensions, after their list has changed.
    pub(super) fn forget_dimensions(&mut self) {
        for half in self.open.values_mut().chain(self.settled.values_mut()) {
            self.bytes -= half.bytes();
            half.end.forget_dimensions();
            half.fallback.iter_mut().for_each(|end| end.forget_dimensions());
            self.bytes += half.bytes();
        }
    }

    /// Takes the spans of some traces out.
    pub(super) fn split_off(&mut self, moves: impl Fn(&[u8; 16]) -> bool) -> Self {
        let mut moved = Self { next: self.next, ..Self::default() };
        let halves = self.open.iter().chain(&self.settled).filter(|(_, half)| moves(&half.end.trace_id));
        for number in halves.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.remove(number).into_iter().for_each(|half| moved.insert(number, half));
        }
        moved
    }

    fn insert(&mut self, number: u64, half: Half) {
        self.bytes += half.bytes();
        if half.is_client() {
            self.clients.insert(half.id, number);
        } else {
            self.servers.extend(half.links().map(|id| (id, number)));
        }
        let queue = if half.is_settled() { &mut self.settled } else { &mut self.open };
        queue.insert(number, half);
    }

    fn remove(&mut self, number: u64) -> Option<Half> {
        let half = self.open.remove(&number).or_else(|| self.settled.remove(&number))?;
        self.bytes -= half.bytes();
        if half.is_client() {
            self.clients.remove(&half.id);
        } else {
            for id in half.links() {
                self.servers.remove(&(id, number));
            }
        }
        Some(half)
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, [self.next]);
        put_uvarint(out, (self.open.len() + self.settled.len()) as u64);
        for (number, half) in self.open.iter().chain(&self.settled) {
            put_numbers(out, [*number]);
            half.encode(out);
        }
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let [next] = numbers(r)?;
        let mut waiting = Self { next, ..Self::default() };
        for _ in 0..r.count(40, "waiting spans count")? {
            let [number] = numbers(r)?;
            waiting.insert(number, Half::decode(r)?);
        }
        Ok(waiting)
    }
}

/// Joins a server with a client that one of its links names. Returns the server if it has to wait on.
fn meet(client: &mut Half, mut server: Half, found: &mut impl FnMut(Edge<'_>)) -> Option<Half> {
    client.role = Role::AnsweredClient;
    if server.role == Role::SharingServer && server.id != client.id {
        server.fallback = Some(Box::new(client.end.clone()));
        return Some(server);
    }
    found(Edge::Pair { client: &client.end, server: &server.end });
    None
}
