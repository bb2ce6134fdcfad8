//! The next request of each signal, and the meaning of the cluster's answers.
use std::collections::BTreeMap;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use prost::Message;
use reqwest::StatusCode;
use trine_store::codec::put_uvarint;

use super::deleted::OpenDeletions;
use super::retention::Retention;
use super::sender::{Reply, Sender, Sent};
use super::shadowed::StoredSamples;
use super::tally::Signal;
use crate::error::Error;
use crate::moment::now_ms;
use crate::transfer::bar::Bar;
use crate::transfer::body::{Bodies, Body, FULL_BYTES, Format};
use crate::transfer::checkpoint::Checkpoint;
use crate::transfer::remote_write::{Counts, WriteBatch};

type Pairs = BTreeMap<String, String>;

pub(super) struct Upload {
    pub(super) samples: WriteBatch,
    pub(super) lines: LineBatch,
    pub(super) spans: SpanBatch,
    pub(super) checkpoint: Checkpoint,
    pub(super) deletions: OpenDeletions,
    /// `None` if samples are not compared with the stored ones.
    pub(super) stored: Option<StoredSamples>,
    /// Facts of the next request that no query will show.
    pub(super) hidden: u64,
    sender: Sender,
    /// The request whose answer is not counted yet, and the number of the hidden facts in it and in `rest`.
    sent: Option<(Sent, u64)>,
    /// The other parts of that request, if it was too large.
    rest: Bodies,
    retention: Retention,
    /// By signal: older facts would expire before they arrive.
    horizons_ms: [i64; 3],
}

/// The part of a request that the cluster has not stored.
#[derive(Debug, Default)]
pub(super) struct Refused {
    pub(super) facts: u64,
    pub(super) exemplars: u64,
    /// Further facts, which it has acknowledged and does not show.
    pub(super) hidden: u64,
    /// Further facts, of which each one alone is too large for the cluster or its proxy.
    pub(super) too_large: u64,
    /// The cluster's words.
    pub(super) text: String,
}

impl Upload {
    pub(super) fn new(sender: Sender, retention: Retention, checkpoint: Checkpoint) -> Self {
        let horizons_ms = retention.horizons_ms(now_ms());
        let (samples, lines, spans) = Default::default();
        Self {
            samples,
            lines,
            spans,
            checkpoint,
            deletions: OpenDeletions::default(),
            stored: None,
            hidden: 0,
            sender,
            sent: None,
            rest: Bodies::default(),
            retention,
            horizons_ms,
        }
    }

    pub(super) fn has_expired(&self, signal: Signal, time_ms: i64) -> bool {
        time_ms < self.horizons_ms[signal as usize]
    }

    /// Whether the request is to be sent at the next place. Only one signal has facts at a time.
    pub(super) fn is_full(&self) -> bool {
        self.samples.bytes() + self.lines.bytes + self.spans.body.len() >= FULL_BYTES
            || self.samples.counts().samples + self.lines.count + self.spans.count >= self.sender.request_facts()
    }

    /// Whether the samples cannot wait for the next place.
    pub(super) fn is_overfull(&self) -> bool {
        self.samples.bytes() >= 4 * FULL_BYTES
    }

    /// Starts to send the facts of a signal, if there are any. Returns the outcome of the request before.
    pub(super) fn start(&mut self, signal: Signal, bar: &Bar) -> Result<Refused, Error> {
        let next = self.take_request(signal)?;
        let refused = self.finish(signal, bar)?;
        if let (Signal::Metrics, Some(request), Some(stored)) = (signal, &next, &self.stored) {
            match self.sender.wait_for(stored.shadowed(&request.bytes)) {
                Ok(count) => self.hidden = count,
                Err(failure) => {
                    self.stored = None;
                    bar.note(format_args!("warning: samples whose time has another value already will not be counted as missing: {failure}"))?;
                }
            }
        }
        if let Some(request) = next {
            self.rest.push(request);
        }
        self.sent = self.rest.pop().map(|first| (self.sender.start(first), std::mem::take(&mut self.hidden)));
        Ok(refused)
    }

    /// Waits for the outcome of the last request.
    pub(super) fn finish(&mut self, signal: Signal, bar: &Bar) -> Result<Refused, Error> {
        let mut refused = Refused::default();
        if let Some((first, hidden)) = self.sent.take() {
            let mut next = Some(first);
            while let Some(sent) = next {
                let request = sent.request.clone();
                let reply = self.sender.finish(sent, bar)?;
                if reply.status != StatusCode::PAYLOAD_TOO_LARGE {
                    refused.add(refusal(signal, &request, &reply));
                } else if !self.rest.halve(&request) {
                    refused.too_large += request.facts;
                    refused.exemplars += request.exemplars;
                }
                next = self.rest.pop().map(|part| self.sender.start(part));
            }
            // The cluster refuses another value for the newest sample of a series, which must not count twice.
            refused.hidden = hidden.saturating_sub(refused.facts + refused.too_large);
        }
        self.horizons_ms = self.retention.horizons_ms(now_ms());
        Ok(refused)
    }

    fn take_request(&mut self, signal: Signal) -> Result<Option<Body>, Error> {
        Ok(Some(match signal {
            Signal::Metrics if self.samples.counts().samples > 0 => {
                Body::of_samples(self.samples.take().map_err(|e| Error::Import(format!("compress a request: {e}")))?)
            }
            Signal::Logs if self.lines.count > 0 => {
                let lines = std::mem::take(&mut self.lines);
                Body::new(Format::Lines, lines.body(), lines.count)
            }
            Signal::Traces if self.spans.count > 0 => {
                let SpanBatch { body, count } = std::mem::take(&mut self.spans);
                Body::new(Format::Spans, body, count)
            }
            _ => return Ok(None),
        }))
    }
}

impl Refused {
    /// Adds the refusal of another part. The first reason stays.
    fn add(&mut self, part: Self) {
        if self.facts == 0 {
            self.text = part.text;
        }
        self.facts += part.facts;
        self.exemplars += part.exemplars;
    }
}

fn refusal(signal: Signal, request: &Body, reply: &Reply) -> Refused {
    let Body { facts, exemplars, .. } = *request;
    match signal {
        Signal::Metrics => refused_samples(reply, Counts { samples: facts, exemplars }),
        Signal::Logs if reply.status.is_success() => Refused::default(),
        Signal::Logs => {
            let facts = refused_lines(&reply.body).unwrap_or(facts).min(facts);
            Refused { facts, text: reply.text(), ..Refused::default() }
        }
        Signal::Traces => refused_spans(reply, facts),
    }
}

fn refused_samples(reply: &Reply, sent: Counts) -> Refused {
    // With 202 the cluster drops the samples of a replica that is not elected, and counts them as written all the same.
    let written = Counts::written(&reply.headers).filter(|_| reply.status != StatusCode::ACCEPTED).unwrap_or_default();
    let facts = sent.samples.saturating_sub(written.samples);
    Refused {
        facts,
        exemplars: sent.exemplars.saturating_sub(written.exemplars),
        text: reply.text(),
        ..Refused::default()
    }
}

/// The count in the last line of a refusal, such as `2 of 7 entries rejected`. Loki's protocol has no other place for it.
fn refused_lines(body: &[u8]) -> Option<u64> {
    let (count, rest) = str::from_utf8(body).ok()?.trim_end().lines().last()?.split_once(" of ")?;
    count.parse().ok().filter(|_| rest.contains(" entries rejected"))
}

fn refused_spans(reply: &Reply, sent: u64) -> Refused {
    if !reply.status.is_success() {
        return Refused { facts: sent, text: reply.text(), ..Refused::default() };
    }
    let answer = ExportTraceServiceResponse::decode(reply.body.clone()).unwrap_or_default();
    let partial = answer.partial_success.unwrap_or_default();
    Refused {
        facts: partial.rejected_spans.unsigned_abs().min(sent),
        text: partial.error_message,
        ..Refused::default()
    }
}

/// Lines of a push.
#[derive(Debug, Default)]
pub(super) struct LineBatch {
    /// The values of each stream in JSON, each with a comma behind it.
    streams: BTreeMap<Pairs, Vec<u8>>,
    bytes: usize,
    count: u64,
}

impl LineBatch {
    pub(super) fn add(&mut self, labels: &Pairs, (time_ns, line, metadata): (i64, &str, &Pairs)) {
        if !self.streams.contains_key(labels) {
            self.bytes += labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
            self.streams.insert(labels.clone(), Vec::new());
        }
        let Some(values) = self.streams.get_mut(labels) else { return };
        let before = values.len();
        put_json(values, &(format_args!("{time_ns}"), line, metadata));
        values.push(b',');
        self.bytes += values.len() - before;
        self.count += 1;
    }

    fn body(&self) -> Vec<u8> {
        let mut body = br#"{"streams":["#.to_vec();
        for (number, (labels, values)) in self.streams.iter().enumerate() {
            body.extend_from_slice(if number == 0 { br#"{"stream":"# } else { br#",{"stream":"# });
            put_json(&mut body, labels);
            body.extend_from_slice(br#","values":["#);
            body.extend_from_slice(values.strip_suffix(b",").unwrap_or(values));
            body.extend_from_slice(b"]}");
        }
        body.extend_from_slice(b"]}");
        body
    }
}

fn put_json(out: &mut Vec<u8>, value: &impl serde::Serialize) {
    serde_json::to_writer(out, value).expect("texts and maps of texts can be written to memory");
}

/// Spans of an `ExportTraceServiceRequest`.
#[derive(Debug, Default)]
pub(super) struct SpanBatch {
    body: Vec<u8>,
    count: u64,
}

impl SpanBatch {
    pub(super) fn add(&mut self, group: &ResourceSpans) {
        self.body.push(0x0a);
        put_uvarint(&mut self.body, group.encoded_len() as u64);
        group.encode_raw(&mut self.body);
        self.count += group.scope_spans.iter().map(|scope| scope.spans.len() as u64).sum::<u64>();
    }
}
