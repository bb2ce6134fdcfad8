//! One span in the model's form: its own fields as intrinsics, then its attributes.
use std::mem::take;

use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::span::{Event as OtlpEvent, Link as OtlpLink};
use prost::Message;
use trine_store::codec::{put_bytes, put_ivarint};
use trine_store::model::events::{Event, Link, encode_events, encode_links};
use trine_store::model::{Scope, ValueType, intrinsic};

use super::columns::Columns;
use super::cutter::{Cutter, fitting_limit, saved_bytes};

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

/// Adds the columns of a span. Names, messages and trace states stay whole. Attributes of a span that is too large for a
/// log entry are cut at less than the cutter's limit, as long as that helps.
pub(super) fn add_span(span: &mut Span, cutter: &mut Cutter, out: &mut Columns) {
    add_own_fields(span, out);
    if span.events.is_empty() && span.links.is_empty() && span.attributes.is_empty() {
        return;
    }
    let limit = fitting_limit(span.encoded_len(), SENT_BYTES_MAX, cutter.bytes_max, |limit| saved_by(span, limit));
    cutter.with_limit(limit, |cutter| add_lists(span, cutter, out));
}

fn add_own_fields(span: &Span, out: &mut Columns) {
    let (code, message) = span.status.as_ref().map_or((0, ""), |status| (status.code, status.message.as_str()));
    let parent: &[u8] = if span.parent_span_id.iter().any(|b| *b != 0) { span.parent_span_id.as_slice() } else { &[] };
    let texts = [
        (intrinsic::TRACE_ID, ValueType::Bytes, span.trace_id.as_slice()),
        (intrinsic::SPAN_ID, ValueType::Bytes, span.span_id.as_slice()),
        (intrinsic::PARENT_SPAN_ID, ValueType::Bytes, parent),
        (intrinsic::NAME, ValueType::Str, span.name.as_bytes()),
        (intrinsic::TRACE_STATE, ValueType::Str, span.trace_state.as_bytes()),
        (intrinsic::STATUS_MESSAGE, ValueType::Str, message.as_bytes()),
    ];
    for &(key, value_type, bytes) in texts.iter().filter(|(.., bytes)| !bytes.is_empty()) {
        put_bytes(out.add(Scope::Intrinsic, value_type, key), bytes);
    }
    let numbers = [
        (intrinsic::KIND, i64::from(span.kind)),
        (intrinsic::DURATION_NS, span.end_time_unix_nano.wrapping_sub(span.start_time_unix_nano) as i64),
        (intrinsic::STATUS_CODE, i64::from(code)),
        (intrinsic::FLAGS, i64::from(span.flags)),
        (intrinsic::DROPPED_ATTRIBUTES_COUNT, i64::from(span.dropped_attributes_count)),
        (intrinsic::DROPPED_EVENTS_COUNT, i64::from(span.dropped_events_count)),
        (intrinsic::DROPPED_LINKS_COUNT, i64::from(span.dropped_links_count)),
    ];
    for &(key, number) in numbers.iter().filter(|(_, number)| *number != 0) {
        put_ivarint(out.add(Scope::Intrinsic, ValueType::Int, key), number);
    }
}

/// Takes events, links and attributes out of the span.
fn add_lists(span: &mut Span, cutter: &mut Cutter, out: &mut Columns) {
    if !span.events.is_empty() {
        let events: Vec<Event> = span.events.drain(..).map(|e| event(e, cutter)).collect();
        put_bytes(out.add(Scope::Intrinsic, ValueType::Bytes, intrinsic::EVENTS), &encode_events(&events));
    }
    if !span.links.is_empty() {
        let links: Vec<Link> = span.links.drain(..).map(|l| link(l, cutter)).collect();
        put_bytes(out.add(Scope::Intrinsic, ValueType::Bytes, intrinsic::LINKS), &encode_links(&links));
    }
    for attr in cutter.attrs(take(&mut span.attributes), Scope::Record) {
        attr.value.encode(out.add(attr.scope, attr.value.value_type(), &attr.key));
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
