//! The next request of each signal, and the meaning of the cluster's answers.
use std::collections::BTreeMap;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use prost::Message;
use reqwest::StatusCode;
use trine_store::codec::put_uvarint;

use super::retention::Retention;
use super::sender::{Reply, Request, Sender};
use super::tally::Signal;
use crate::error::Error;
use crate::moment::now_ms;
use crate::transfer::bar::Bar;
use crate::transfer::checkpoint::Checkpoint;
use crate::transfer::remote_write::{self, Counts, WriteBatch};

/// Size before compression at which a request is sent.
const REQUEST_BYTES: usize = 1 << 20;

type Pairs = BTreeMap<String, String>;

pub(super) struct Upload {
    pub(super) samples: WriteBatch,
    pub(super) lines: LineBatch,
    pub(super) spans: SpanBatch,
    pub(super) checkpoint: Checkpoint,
    sender: Sender,
    retention: Retention,
    /// By signal: older facts would expire before they arrive.
    horizons_ms: [i64; 3],
}

/// The part of a request that the cluster has not stored.
#[derive(Debug, Default)]
pub(super) struct Refused {
    pub(super) facts: u64,
    pub(super) exemplars: u64,
    /// The cluster's words.
    pub(super) text: String,
}

impl Upload {
    pub(super) fn new(sender: Sender, retention: Retention, checkpoint: Checkpoint) -> Self {
        let horizons_ms = retention.horizons_ms(now_ms());
        let (samples, lines, spans) = Default::default();
        Self { samples, lines, spans, checkpoint, sender, retention, horizons_ms }
    }

    pub(super) fn has_expired(&self, signal: Signal, time_ms: i64) -> bool {
        time_ms < self.horizons_ms[signal as usize]
    }

    /// Whether the request is to be sent at the next place. Only one signal has facts at a time.
    pub(super) fn is_full(&self) -> bool {
        self.samples.bytes() + self.lines.bytes + self.spans.body.len() >= REQUEST_BYTES
            || self.samples.counts().samples + self.lines.count + self.spans.count >= self.sender.request_facts()
    }

    /// Whether the samples cannot wait for the next place.
    pub(super) fn is_overfull(&self) -> bool {
        self.samples.bytes() >= 4 * REQUEST_BYTES
    }

    /// Sends the facts of a signal, if there are any.
    pub(super) fn send(&mut self, signal: Signal, bar: &Bar) -> Result<Refused, Error> {
        let refused = match signal {
            Signal::Metrics if self.samples.counts().samples > 0 => self.send_samples(bar)?,
            Signal::Logs if self.lines.count > 0 => self.send_lines(bar)?,
            Signal::Traces if self.spans.count > 0 => self.send_spans(bar)?,
            _ => Refused::default(),
        };
        self.horizons_ms = self.retention.horizons_ms(now_ms());
        Ok(refused)
    }

    fn send_samples(&mut self, bar: &Bar) -> Result<Refused, Error> {
        let (body, sent) = self.samples.take().map_err(|e| Error::Import(format!("compress a request: {e}")))?;
        let request =
            Request { path: "/api/v1/write", headers: &remote_write::HEADERS, body: body.into(), facts: sent.samples };
        let reply = self.sender.send(&request, bar)?;
        // With 202 the cluster drops the samples of a replica that is not elected, and counts them as written all the same.
        let written =
            Counts::written(&reply.headers).filter(|_| reply.status != StatusCode::ACCEPTED).unwrap_or_default();
        let facts = sent.samples.saturating_sub(written.samples);
        Ok(Refused { facts, exemplars: sent.exemplars.saturating_sub(written.exemplars), text: reply.text() })
    }

    fn send_lines(&mut self, bar: &Bar) -> Result<Refused, Error> {
        let lines = std::mem::take(&mut self.lines);
        let headers = &[("content-type", "application/json")];
        let request = Request { path: "/loki/api/v1/push", headers, body: lines.body().into(), facts: lines.count };
        let reply = self.sender.send(&request, bar)?;
        let facts = if reply.status.is_success() { 0 } else { refused_lines(&reply.body).unwrap_or(lines.count) };
        Ok(Refused { facts: facts.min(lines.count), exemplars: 0, text: reply.text() })
    }

    fn send_spans(&mut self, bar: &Bar) -> Result<Refused, Error> {
        let SpanBatch { body, count } = std::mem::take(&mut self.spans);
        let headers = &[("content-type", "application/x-protobuf")];
        let reply = self.sender.send(&Request { path: "/v1/traces", headers, body: body.into(), facts: count }, bar)?;
        Ok(refused_spans(&reply, count))
    }
}

/// The count in the last line of a refusal, such as `2 of 7 entries rejected`. Loki's protocol has no other place for it.
fn refused_lines(body: &[u8]) -> Option<u64> {
    let (count, rest) = str::from_utf8(body).ok()?.trim_end().lines().last()?.split_once(" of ")?;
    count.parse().ok().filter(|_| rest.contains(" entries rejected"))
}

fn refused_spans(reply: &Reply, sent: u64) -> Refused {
    if !reply.status.is_success() {
        return Refused { facts: sent, exemplars: 0, text: reply.text() };
    }
    let answer = ExportTraceServiceResponse::decode(reply.body.clone()).unwrap_or_default();
    let partial = answer.partial_success.unwrap_or_default();
    Refused { facts: partial.rejected_spans.unsigned_abs().min(sent), exemplars: 0, text: partial.error_message }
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
