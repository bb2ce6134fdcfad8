//! One span in the model's form: its own fields as intrinsics, then its attributes.
use std::mem::take;

use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::span::{Event as OtlpEvent, Link as OtlpLink};
use prost::Message;
use trine_store::model::attrs::put_column;
use trine_store::model::events::{Event, Link, encode_events, encode_links};
use trine_store::model::{Attr, Scope, Value, intrinsic};
use trine_store::part::RowValue;

use super::cutter::{Cutter, fitting_limit, saved_bytes};
use super::encoded::Borrowed;

/// Largest span, encoded: it must fit into one log entry, beside its stream.
pub(super) const SPAN_BYTES_MAX: usize = 768 << 10;
/// Attributes are cut so that a span has at most so many bytes in protobuf, which leaves room for what the model adds.
const SENT_BYTES_MAX: usize = SPAN_BYTES_MAX / 8 * 7;

/// A span of up to this many bytes in protobuf fits into a log entry for sure: an empty link has two bytes in a request
/// and six in a log entry, and nothing grows more.
pub(super) const SMALL_BYTES_MAX: usize = SPAN_BYTES_MAX / 8;

/// Earlier ends are no times. A sender that adds a duration to a missing start, as with Jaeger and Zipkin, gets an end in
/// 1970. This is the year 2000.
const TIME_NS_MIN: i64 = 946_684_800_000_000_000;
/// The sender's clock may be ahead by this much.
const AHEAD_NS_MAX: i64 = 3_600_000_000_000;

/// Lets a span without a start begin at its end, or else at its first event. Its duration is then 0. If it has no such
/// time, the start stays 0.
pub(super) fn fill_in_start(span: &mut Span, now_ns: i64) {
    if span.start_time_unix_nano != 0 {
        return;
    }
    let is_time = |ns: &u64| (TIME_NS_MIN..=now_ns.saturating_add(AHEAD_NS_MAX)).contains(&(*ns as i64));
    let first_event = || span.events.iter().map(|event| event.time_unix_nano).filter(is_time).min();
    let time_ns = Some(span.end_time_unix_nano).filter(is_time).or_else(first_event).unwrap_or(0);
    (span.start_time_unix_nano, span.end_time_unix_nano) = (time_ns, time_ns);
}

/// Columns of a span.
pub(super) struct SpanColumns<'a> {
    pub(super) start_ns: i64,
    /// Bytes of the span in protobuf.
    sent_bytes: usize,
    own: Vec<(&'static str, Borrowed<'a>)>,
    /// Events, links and attributes, which are taken out of the span.
    attrs: Vec<Attr>,
}

impl<'a> SpanColumns<'a> {
    /// Converts a span. Names, messages and trace states stay whole. Attributes of a span that is too large for a log entry
    /// are cut at less than the cutter's limit, as long as that helps.
    pub(super) fn new(span: &'a mut Span, cutter: &mut Cutter) -> Self {
        let sent_bytes = span.encoded_len();
        let limit = fitting_limit(sent_bytes, SENT_BYTES_MAX, cutter.bytes_max, |limit| saved_by(span, limit));
        cutter.with_limit(limit, |cutter| Self::convert(span, sent_bytes, cutter))
    }

    fn convert(span: &'a mut Span, sent_bytes: usize, cutter: &mut Cutter) -> Self {
        let start_ns = span.start_time_unix_nano as i64;
        let duration_ns = (span.end_time_unix_nano as i64).wrapping_sub(start_ns);
        let mut own = Vec::with_capacity(12);
        own.extend([
            (intrinsic::TRACE_ID, Borrowed::Bytes(&span.trace_id)),
            (intrinsic::SPAN_ID, Borrowed::Bytes(&span.span_id)),
        ]);
        if span.parent_span_id.iter().any(|b| *b != 0) {
            own.push((intrinsic::PARENT_SPAN_ID, Borrowed::Bytes(&span.parent_span_id)));
        }
        let (code, message) = span.status.as_ref().map_or((0, ""), |status| (status.code, status.message.as_str()));
        let texts = [
            (intrinsic::NAME, span.name.as_str()),
            (intrinsic::TRACE_STATE, span.trace_state.as_str()),
            (intrinsic::STATUS_MESSAGE, message),
        ];
        own.extend(texts.into_iter().filter(|(_, t)| !t.is_empty()).map(|(n, t)| (n, Borrowed::Text(t))));
        let numbers = [
            (intrinsic::KIND, i64::from(span.kind)),
            (intrinsic::DURATION_NS, duration_ns),
            (intrinsic::STATUS_CODE, i64::from(code)),
            (intrinsic::FLAGS, i64::from(span.flags)),
            (intrinsic::DROPPED_ATTRIBUTES_COUNT, i64::from(span.dropped_attributes_count)),
            (intrinsic::DROPPED_EVENTS_COUNT, i64::from(span.dropped_events_count)),
            (intrinsic::DROPPED_LINKS_COUNT, i64::from(span.dropped_links_count)),
        ];
        own.extend(numbers.into_iter().filter(|(_, n)| *n != 0).map(|(name, n)| (name, Borrowed::Int(n))));
        let mut attrs = Vec::new();
        let list = |key: &str, bytes| Attr { scope: Scope::Intrinsic, key: key.to_owned(), value: Value::Bytes(bytes) };
        if !span.events.is_empty() {
            let events: Vec<Event> = span.events.drain(..).map(|e| event(e, cutter)).collect();
            attrs.push(list(intrinsic::EVENTS, encode_events(&events)));
        }
        if !span.links.is_empty() {
            let links: Vec<Link> = span.links.drain(..).map(|l| link(l, cutter)).collect();
            attrs.push(list(intrinsic::LINKS, encode_links(&links)));
        }
        attrs.extend(cutter.attrs(take(&mut span.attributes), Scope::Record));
        Self { start_ns, sent_bytes, own, attrs }
    }

    /// Scope, name and value of each column, in their order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Scope, &str, Borrowed<'_>)> + Clone {
        let own = self.own.iter().map(|(name, value)| (Scope::Intrinsic, *name, *value));
        own.chain(self.attrs.iter().map(|a| (a.scope, a.key.as_str(), Borrowed::Model(&a.value))))
    }

    /// Bytes that the span takes in a log entry, if they are more than [`SPAN_BYTES_MAX`].
    pub(super) fn oversize(&self) -> Option<usize> {
        if self.sent_bytes <= SMALL_BYTES_MAX {
            return None;
        }
        let mut columns = Vec::new();
        for (scope, key, value) in self.iter() {
            put_column(&mut columns, scope, value.value_type(), key);
            value.encode(&mut columns);
        }
        Some(columns.len()).filter(|bytes| *bytes > SPAN_BYTES_MAX)
    }
}

/// Bytes of a span's attributes, and of those of its events and links, beyond `limit` each.
fn saved_by(span: &Span, limit: usize) -> usize {
    let events = span.events.iter().map(|e| saved_bytes(&e.attributes, limit));
    let links = span.links.iter().map(|l| saved_bytes(&l.attributes, limit));
    saved_bytes(&span.attributes, limit) + events.sum::<usize>() + links.sum::<usize>()
}

fn event(e: OtlpEvent, cutter: &mut Cutter) -> Event {
    Event {
        time_ns: e.time_unix_nano as i64,
        name: e.name,
        dropped_attributes_count: e.dropped_attributes_count,
        attrs: cutter.attrs(e.attributes, Scope::Event),
    }
}

fn link(l: OtlpLink, cutter: &mut Cutter) -> Link {
    Link {
        trace_id: l.trace_id,
        span_id: l.span_id,
        trace_state: l.trace_state,
        flags: l.flags,
        dropped_attributes_count: l.dropped_attributes_count,
        attrs: cutter.attrs(l.attributes, Scope::Link),
    }
}
