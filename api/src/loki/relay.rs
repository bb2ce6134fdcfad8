//! Push requests for a relay: see [`crate::request::relay`].
use std::borrow::Cow;
use std::fmt::Display;

use http::StatusCode;

use super::collect::Collect;
use super::push::{Form, decompress, form_of};
use super::push_decode::{read_json, read_legacy_json, read_protobuf};
use crate::error::{ApiError, Family};
use crate::ingest::refusals::{INVALID, Stored};
use crate::request::relay::{Received, Relayed};
use crate::request::reply;

/// Receiver of the readable parts of a push request.
pub trait Entries {
    /// Begins a stream.
    fn stream(&mut self, labels: Vec<(String, String)>);

    /// Takes an entry of the last stream.
    fn entry(&mut self, time_ns: i64, line: &str, metadata: &[(Cow<'_, str>, Cow<'_, str>)]);
}

/// Reads a request to `/loki/api/v1/push`. After an error, the entries that were handed over must be forgotten.
pub fn read_push(request: &mut Received, entries: &mut dyn Entries) -> Result<Relayed, ApiError> {
    read(request, Form::Json, entries)
}

/// [`read_push`] for `/api/prom/push`.
pub fn read_legacy_push(request: &mut Received, entries: &mut dyn Entries) -> Result<Relayed, ApiError> {
    read(request, Form::LegacyJson, entries)
}

fn read(request: &mut Received, json: Form, entries: &mut dyn Entries) -> Result<Relayed, ApiError> {
    let form = form_of(request.header("content-type"), json)?;
    let encoding = request.header("content-encoding").to_owned();
    let body = decompress(&encoding, std::mem::take(&mut request.body), form, request.bytes_max, &mut request.held)?;
    request.charge_copies(body.len())?;
    let mut relay = Relay { entries, stored: Stored::default() };
    match form {
        Form::Protobuf | Form::Message => read_protobuf(&body, &mut relay)?,
        Form::Json => read_json(&body, &mut relay)?,
        Form::LegacyJson => read_legacy_json(&body, &mut relay)?,
    }
    let (refused, reason) = (relay.stored.refused.facts, relay.stored.refused.texts.first().cloned());
    let answer = match relay.stored.complete("entries") {
        Ok(()) => reply::empty(StatusCode::NO_CONTENT),
        Err(error) => error.respond(Family::Loki),
    };
    Ok(Relayed { answer, refused, reason })
}

/// A collector without limits, because the node behind a relay has its own.
struct Relay<'a> {
    entries: &'a mut dyn Entries,
    stored: Stored,
}

impl Collect for Relay<'_> {
    type Stream = ();

    fn received(&mut self, _: u64, _: usize) {}

    fn empty_stream(&mut self) {}

    fn unreadable_stream(&mut self, entries: u64, why: &str) {
        self.stored.refused.add(INVALID, entries, || format!("couldn't parse labels: {why}"));
    }

    fn no_stream(&mut self, why: &str) {
        self.stored.refused.add(INVALID, 0, || why.to_owned());
    }

    fn unreadable_entry(&mut self, _: &(), why: &dyn Display) {
        self.stored.refused.add(INVALID, 1, || format!("{why} in an entry"));
    }

    fn stream(&mut self, pairs: Vec<(String, String)>, _: u64) -> Option<()> {
        self.entries.stream(pairs);
        Some(())
    }

    fn entry(&mut self, _: &(), time_ns: i64, line: &str, metadata: &[(Cow<'_, str>, Cow<'_, str>)]) {
        self.stored.kept += 1;
        self.entries.entry(time_ns, line, metadata);
    }
}
