//! Spans of an OTLP request into parts: each to its trace's shard, the stream being resource and scope.
mod columns;
mod cutter;
mod encoded;
mod span;

use columns::Columns;
use cutter::{Cutter, fitting_limit, saved_bytes};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::InstrumentationScope;
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;
use trine_store::model::signal::key_hash;
use trine_store::model::{Attr, AttrsBuilder, Scope, Signal, Value, intrinsic, slot_of_trace};

use super::ids::trace_id_of;
use super::protobuf;
use crate::backend::ShardPart;
use crate::decode::budget::Held;
use crate::decode::parts::{RowsSplit, ShardOf, StreamKey};
use crate::decode::time::rfc3339_text;
use crate::error::ApiError;
use crate::ingest::refusals::Refusals;
use crate::text::units::{self, Unit};
pub(crate) use encoded::EncodedRequest;
use encoded::read_usual;
use span::{SPAN_BYTES_MAX, add_span, fill_in_start};

/// Largest resource and scope of a span, encoded: a definition must fit into a log entry.
const STREAM_BYTES_MAX: usize = 64 << 10;
/// Attributes of a resource are cut so that it has at most so many bytes, which leaves some for the scope.
const RESOURCE_BYTES_MAX: usize = STREAM_BYTES_MAX / 8 * 7;

/// Longest name of a span in the text that refuses it.
const NAME_BYTES_MAX: usize = 100;

/// Spans of a request: parts for the shards, and the spans that cannot be stored.
#[derive(Debug)]
pub(crate) struct Decoded {
    pub(crate) parts: Vec<ShardPart>,
    pub(crate) refused: Refusals,
    /// Texts of attributes that were longer than their limit.
    pub(crate) cut_count: u64,
}

/// Bounds on what is stored of spans.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpanLimits {
    /// Texts of attributes are cut at this length.
    pub(crate) attribute_bytes: usize,
    /// Spans that start before this time are refused, because no query would see them.
    pub(crate) oldest_ns: i64,
    /// Start of spans that have no time at all.
    pub(crate) now_ns: i64,
}

impl SpanLimits {
    /// Limits without a least time.
    pub(crate) fn of_any_time(attribute_bytes: usize) -> Self {
        Self { attribute_bytes, oldest_ns: i64::MIN, now_ns: 1 }
    }
}

/// Turns a request into parts. `unread` are its spans that could not be read.
/// `Err` when the budget has no room for the parts.
pub(crate) fn decode(
    tenant: &str,
    request: impl Request,
    unread: Refusals,
    limits: SpanLimits,
    shard_of: ShardOf<'_>,
    held: &mut Held,
) -> Result<Decoded, ApiError> {
    let mending = held.beside();
    let split = RowsSplit::new(Signal::Traces, tenant, shard_of, limits.now_ns, held);
    let cutter = Cutter::new(limits.attribute_bytes);
    let mut decoder = Decoder {
        tenant,
        limits,
        cutter,
        split,
        refused: unread,
        streams_count: 0,
        mending,
        columns: Columns::default(),
    };
    request.feed(&mut decoder)?;
    let Decoder { cutter, split, refused, .. } = decoder;
    Ok(Decoded { parts: split.finish()?, refused, cut_count: cutter.cut_count })
}

/// An export request in one of its two forms.
pub(crate) trait Request: Send + 'static {
    fn spans_count(&self) -> usize;

    /// Gives all spans to the decoder. `Err` for a span that is no protobuf.
    fn feed(self, decoder: &mut Decoder<'_>) -> Result<(), ApiError>;
}

impl Request for ExportTraceServiceRequest {
    fn spans_count(&self) -> usize {
        self.resource_spans.iter().flat_map(|resource| &resource.scope_spans).map(|scope| scope.spans.len()).sum()
    }

    fn feed(self, decoder: &mut Decoder<'_>) -> Result<(), ApiError> {
        for resource in self.resource_spans {
            let attrs = decoder.resource(resource.resource.unwrap_or_default(), &resource.schema_url);
            for scope in resource.scope_spans {
                let key = decoder.stream_key(&attrs, scope.scope.unwrap_or_default(), &scope.schema_url);
                let Some(stream) = decoder.stream(&key, scope.spans.len()) else { continue };
                scope.spans.into_iter().for_each(|mut span| decoder.span(stream, &mut span, &Columns::default()));
            }
        }
        Ok(())
    }
}

impl Request for EncodedRequest {
    fn spans_count(&self) -> usize {
        self.resource_spans.iter().flat_map(|resource| &resource.scope_spans).map(|scope| scope.spans.len()).sum()
    }

    fn feed(self, decoder: &mut Decoder<'_>) -> Result<(), ApiError> {
        for resource in self.resource_spans {
            let attrs = decoder.resource(resource.resource.unwrap_or_default(), &resource.schema_url);
            for scope in resource.scope_spans {
                let key = decoder.stream_key(&attrs, scope.scope.unwrap_or_default(), &scope.schema_url);
                decoder.encoded_spans(&key, &scope.spans)?;
            }
        }
        Ok(())
    }
}

/// Turns the spans of one request into parts.
pub(crate) struct Decoder<'a> {
    streams_count: u32,
    /// Budget for copies of spans whose texts are not UTF-8.
    mending: Held,
    tenant: &'a str,
    limits: SpanLimits,
    cutter: Cutter,
    /// The span that is being added.
    columns: Columns,
    split: RowsSplit<'a>,
    refused: Refusals,
}

impl Decoder<'_> {
    /// Attributes and other fields of a resource.
    fn resource(&mut self, resource: Resource, schema_url: &str) -> Vec<Attr> {
        let saved = |limit| saved_bytes(&resource.attributes, limit);
        let limit = fitting_limit(resource.encoded_len(), RESOURCE_BYTES_MAX, self.cutter.bytes_max, saved);
        let mut out = self.cutter.with_limit(limit, |cutter| cutter.attrs(resource.attributes, Scope::Resource));
        push_count(&mut out, intrinsic::RESOURCE_DROPPED_ATTRIBUTES_COUNT, resource.dropped_attributes_count);
        push_text(&mut out, intrinsic::RESOURCE_SCHEMA_URL, schema_url);
        out
    }

    /// The encoded resource with the scope.
    fn stream_key(&mut self, resource: &[Attr], scope: InstrumentationScope, schema_url: &str) -> Vec<u8> {
        let mut key = encoded(resource);
        let room = STREAM_BYTES_MAX.saturating_sub(key.len() + schema_url.len());
        let saved = |limit| saved_bytes(&scope.attributes, limit);
        let limit = fitting_limit(scope.encoded_len(), room, self.cutter.bytes_max, saved);
        let mut own = Vec::new();
        push_text(&mut own, intrinsic::SCOPE_NAME, &scope.name);
        push_text(&mut own, intrinsic::SCOPE_VERSION, &scope.version);
        own.extend(self.cutter.with_limit(limit, |cutter| cutter.attrs(scope.attributes, Scope::Instrumentation)));
        push_count(&mut own, intrinsic::SCOPE_DROPPED_ATTRIBUTES_COUNT, scope.dropped_attributes_count);
        push_text(&mut own, intrinsic::SCOPE_SCHEMA_URL, schema_url);
        key.extend(encoded(&own));
        key
    }

    /// The next stream of the request. `None` if its key is too large, which refuses its spans.
    fn stream<'k>(&mut self, key: &'k [u8], spans_count: usize) -> Option<StreamKey<'k>> {
        if key.len() > STREAM_BYTES_MAX {
            let text = || format!("resource and scope attributes take {} bytes, limit {STREAM_BYTES_MAX}", key.len());
            self.refused.add("resource_too_large", spans_count as u64, text);
            return None;
        }
        self.streams_count += 1;
        Some(StreamKey { number: self.streams_count, key, hash: key_hash(self.tenant, key) })
    }

    fn encoded_spans(&mut self, key: &[u8], spans: &[bytes::Bytes]) -> Result<(), ApiError> {
        let Some(stream) = self.stream(key, spans.len()) else { return Ok(()) };
        let mut attrs = Columns::default();
        let mut span = Span::default();
        for encoded in spans {
            match read_usual(encoded, self.cutter.bytes_max, &mut attrs, &mut span) {
                Some(()) => self.span(stream, &mut span, &attrs),
                None => {
                    span = protobuf::decode(encoded, &mut self.mending)?;
                    self.span(stream, &mut span, &Columns::default());
                }
            }
        }
        Ok(())
    }

    /// Adds a span, with `attrs` after its own attributes.
    fn span(&mut self, stream: StreamKey<'_>, span: &mut Span, attrs: &Columns) {
        let trace_id = match trace_id_of(span) {
            Ok(trace_id) => trace_id,
            Err(bad) => {
                self.refused.add(bad.reason(), 1, || bad.to_string());
                let name = || format!("span {:?}", &span.name[..span.name.floor_char_boundary(NAME_BYTES_MAX)]);
                self.refused.first.get_or_insert_with(name);
                return;
            }
        };
        let span_id: [u8; 8] = span.span_id.as_slice().try_into().unwrap_or_default();
        fill_in_start(span, self.limits.now_ns);
        let start_ns = span.start_time_unix_nano as i64;
        self.columns.clear();
        add_span(span, &mut self.cutter, &mut self.columns);
        self.columns.append(attrs);
        let Columns { count, names, values } = &self.columns;
        let bytes = names.len() + values.len();
        if bytes > SPAN_BYTES_MAX {
            let (span, trace) = (hex::encode(span_id), hex::encode(trace_id));
            let text = || format!("span {span} of trace {trace} takes {bytes} bytes, limit {SPAN_BYTES_MAX}");
            return self.refused.add("span_too_large", 1, text);
        }
        // A span without any time gets the time at which it came.
        if start_ns != 0 && start_ns < self.limits.oldest_ns {
            let (span, start, oldest) =
                (hex::encode(span_id), rfc3339_text(start_ns), rfc3339_text(self.limits.oldest_ns));
            let hint = units::hint(start_ns, Unit::Nanoseconds);
            let text = || format!("span {span} starts at {start}, oldest acceptable time is {oldest}{hint}");
            return self.refused.add("too_old", 1, text);
        }
        self.split.row_with(slot_of_trace(self.tenant, &trace_id), stream, start_ns, |part, position| {
            part.encoded_row(position, start_ns, &[], (*count, names.as_slice(), values.as_slice()));
        });
    }
}

fn encoded(attrs: &[Attr]) -> Vec<u8> {
    let mut key = AttrsBuilder::default();
    for attr in attrs {
        key.push(attr.scope, &attr.key, &attr.value);
    }
    key.build().as_bytes().to_vec()
}

fn push_count(out: &mut Vec<Attr>, name: &str, count: u32) {
    if count != 0 {
        out.push(Attr { scope: Scope::Intrinsic, key: name.to_owned(), value: Value::Int(i64::from(count)) });
    }
}

fn push_text(out: &mut Vec<Attr>, name: &str, text: &str) {
    if !text.is_empty() {
        out.push(Attr { scope: Scope::Intrinsic, key: name.to_owned(), value: Value::Str(text.to_owned()) });
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
    use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
    use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
    use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Status};
    use trine_store::model::events::decode_events;
    use trine_store::model::{Attrs, Slot};
    use trine_store::part::{PartRef, RowsBody};

    use super::*;
    use crate::otlp::json_trace;

    const LIMIT: usize = 64 << 10;

    fn run_request(request: ExportTraceServiceRequest) -> Decoded {
        run_without(Refusals::default(), request)
    }

    fn run_without(unread: Refusals, request: ExportTraceServiceRequest) -> Decoded {
        let mut held = crate::decode::budget::Budget::new(64 << 20).take(0).unwrap();
        decode("t", request, unread, SpanLimits::of_any_time(LIMIT), &|s: Slot| u32::from(s.0) % 4, &mut held).unwrap()
    }

    fn run(json: &str) -> Result<Decoded, ApiError> {
        json_trace::decode(json.as_bytes()).map(|(request, unread)| run_without(unread, request))
    }

    /// Attributes of the rows of all parts.
    fn rows(decoded: &Decoded) -> Vec<Vec<Attr>> {
        let mut out = Vec::new();
        for part in &decoded.parts {
            assert!(part.part.len() < 1 << 20, "a part has {} bytes", part.part.len());
            let part = PartRef::decode(&part.part).unwrap();
            let mut body = RowsBody::new(part.body, part.defs.len() as u32).unwrap();
            while let Some(row) = body.next_row().unwrap() {
                out.push(row.attrs(&body.shapes[row.shape as usize]).unwrap());
            }
        }
        out
    }

    fn get<'a>(attrs: &'a [Attr], key: &str) -> Option<&'a Value> {
        attrs.iter().find(|a| a.key == key).map(|a| &a.value)
    }

    fn text(key: &str, bytes: usize) -> KeyValue {
        let value = AnyValue { value: Some(Any::StringValue("x".repeat(bytes))) };
        KeyValue { key: key.to_owned(), value: Some(value), ..KeyValue::default() }
    }

    fn span(id: u8) -> Span {
        Span { trace_id: vec![id; 16], span_id: vec![id; 8], ..Span::default() }
    }

    fn request(resource: Vec<KeyValue>, spans: Vec<Span>) -> ResourceSpans {
        let scope_spans = vec![ScopeSpans { spans, ..ScopeSpans::default() }];
        let resource = Some(Resource { attributes: resource, ..Resource::default() });
        ResourceSpans { resource, scope_spans, ..ResourceSpans::default() }
    }

    fn spans(span: &str) -> String {
        format!(
            r#"{{"resourceSpans":[{{"resource":{{"attributes":[{{"key":"service.name","value":{{"stringValue":"a"}}}}]}},"scope_spans":[{{"scope":{{"name":"s","version":"1"}},"spans":[{span}]}}]}}],"unknown":[1]}}"#
        )
    }

    #[test]
    fn a_span_with_everything_comes_through() {
        let span = r#"{"traceId":"5bc8fbbcbde5c0994164d8399f767c45","spanId":"a62332553fc1ea36","parent_span_id":"f17fd374c6a53877",
            "name":"price","kind":"SPAN_KIND_SERVER","startTimeUnixNano":"10","endTimeUnixNano":15,"status":{"code":2,"message":"m"},
            "attributes":[{"key":"n","value":{"intValue":"3"}},{"key":"l","value":{"arrayValue":{"values":[{"boolValue":true}]}}}],
            "events":[{"timeUnixNano":"12","name":"e"}],"links":[{"traceId":"5bc8fbbcbde5c0994164d8399f767c45","spanId":"a62332553fc1ea36"}],"flags":256}"#;
        let decoded = run(&spans(span)).unwrap();
        let part = PartRef::decode(&decoded.parts[0].part).unwrap();
        let key = Attrs::decode(part.defs[0].key).unwrap();
        assert_eq!(key.get(Scope::Resource, "service.name"), Some(Value::Str("a".into())));
        assert_eq!(key.get(Scope::Intrinsic, intrinsic::SCOPE_VERSION), Some(Value::Str("1".into())));
        let rows = rows(&decoded);
        let get = |key: &str| get(&rows[0], key).cloned();
        assert_eq!(rows.len(), 1);
        assert_eq!(get(intrinsic::DURATION_NS), Some(Value::Int(5)));
        assert_eq!(get(intrinsic::KIND), Some(Value::Int(2)));
        assert_eq!(get("n"), Some(Value::Int(3)));
        assert_eq!(get("l"), Some(Value::Array(vec![Value::Bool(true)])));
        assert!(get(intrinsic::EVENTS).is_some() && get(intrinsic::LINKS).is_some());
    }

    #[test]
    fn a_span_without_a_start_has_no_duration() {
        let spans = vec![Span { end_time_unix_nano: 1_800_000_000_000_000_000, ..span(1) }];
        let decoded = run_request(ExportTraceServiceRequest { resource_spans: vec![request(Vec::new(), spans)] });
        assert_eq!(get(&rows(&decoded)[0], intrinsic::DURATION_NS), None);
    }

    #[test]
    fn spans_that_cannot_be_stored_leave_the_others() {
        let no_trace = Span { trace_id: vec![1; 8], ..span(2) };
        let no_span = Span { span_id: vec![0; 8], ..span(3) };
        // Names are never cut, and empty attributes cannot be.
        let long_name = Span { name: "x".repeat(SPAN_BYTES_MAX), ..span(4) };
        let many = (0..100_000).map(|i| KeyValue { key: format!("k{i:09}"), ..KeyValue::default() }).collect();
        let many = Span { attributes: many, ..span(5) };
        // Two bytes each in the request, six in storage.
        let linked = Span { links: vec![Link::default(); SPAN_BYTES_MAX / 4], ..span(10) };
        let large = (0..10_000).map(|i| text(&format!("k{i}"), 1)).collect();
        let resource_spans = vec![
            request(Vec::new(), vec![span(1), no_trace, no_span, long_name, many, linked, span(6)]),
            request(large, vec![span(7), span(8)]),
            request(Vec::new(), vec![span(9)]),
        ];
        let decoded = run_request(ExportTraceServiceRequest { resource_spans });
        let mut kept: Vec<u8> = rows(&decoded)
            .iter()
            .map(|attrs| match get(attrs, intrinsic::SPAN_ID) {
                Some(Value::Bytes(id)) => id[0],
                other => panic!("{other:?}"),
            })
            .collect();
        kept.sort_unstable();
        assert_eq!(kept, [1, 6, 9]);
        let reasons =
            [("invalid_span_id", 1), ("invalid_trace_id", 1), ("resource_too_large", 2), ("span_too_large", 3)];
        assert_eq!(decoded.refused.by_reason, reasons.into());
        let message = decoded.refused.texts.join("; ");
        for part in [
            "span ids must be 64 bit and not all zero, received 64 bits".to_owned(),
            "trace ids must be 128 bit, received 64 bits".to_owned(),
            format!("span {} of trace {} takes ", "04".repeat(8), "04".repeat(16)),
        ] {
            assert!(message.contains(&part), "{message}");
        }
    }

    #[test]
    fn texts_stay_whole_up_to_their_limit() {
        let whole = "n".repeat(20_000);
        let stack = |bytes| Event { name: whole.clone(), attributes: vec![text("stack", bytes)], ..Event::default() };
        let of = |attributes, events| Span {
            name: whole.clone(),
            trace_state: whole.clone(),
            status: Some(Status { message: whole.clone(), code: 2 }),
            attributes,
            events,
            ..span(1)
        };
        // Attribute's length, event attribute's length, number of events; expected lengths, and texts that are cut.
        for (attribute, event, events, expected, cut) in [
            (20_000, 20_000, 1, (20_000, 20_000), 0),
            (LIMIT, LIMIT, 2, (LIMIT, LIMIT), 0),
            (LIMIT + 1, LIMIT + 1, 1, (LIMIT, LIMIT), 2),
            // Together they do not fit into a log entry.
            (100, 60_000, 20, (100, LIMIT / 8), 20),
        ] {
            let span = of(vec![text("a", attribute)], vec![stack(event); events]);
            let request =
                ExportTraceServiceRequest { resource_spans: vec![request(vec![text("r", attribute)], vec![span])] };
            let decoded = run_request(request);
            let rows = rows(&decoded);
            for key in [intrinsic::NAME, intrinsic::TRACE_STATE, intrinsic::STATUS_MESSAGE] {
                assert_eq!(get(&rows[0], key), Some(&Value::Str(whole.clone())), "{key}");
            }
            let len = |value: Option<&Value>| match value {
                Some(Value::Str(s)) => (s.len(), s.ends_with('…')),
                other => panic!("{other:?}"),
            };
            let Some(Value::Bytes(bytes)) = get(&rows[0], intrinsic::EVENTS) else { panic!("events were sent") };
            let event_attrs = decode_events(bytes).unwrap().swap_remove(0).attrs;
            assert_eq!(len(get(&rows[0], "a")), (expected.0, attribute > expected.0));
            assert_eq!(len(get(&event_attrs, "stack")), (expected.1, event > expected.1));
            let resource_cut = u64::from(attribute > RESOURCE_BYTES_MAX);
            assert_eq!(decoded.cut_count, cut + resource_cut);
        }
    }

    #[test]
    fn spans_that_queries_would_not_see_are_refused() {
        let at = |start_time_unix_nano| Span { start_time_unix_nano, ..span(start_time_unix_nano as u8) };
        let request = ExportTraceServiceRequest {
            resource_spans: vec![request(Vec::new(), vec![at(5), at(10), at(11), span(12)])],
        };
        let limits = SpanLimits { attribute_bytes: LIMIT, oldest_ns: 10, now_ns: 11 };
        let mut held = crate::decode::budget::Budget::new(64 << 20).take(0).unwrap();
        let decoded = decode("t", request, Refusals::default(), limits, &|_| 0, &mut held).unwrap();
        assert_eq!((rows(&decoded).len(), &decoded.refused.by_reason), (3, &[("too_old", 1)].into()));
        assert!(decoded.refused.texts[0].contains("oldest acceptable time is 1970-01-01T00:00:00"), "{decoded:?}");
    }

    #[test]
    fn wrong_ids_refuse_their_span() {
        let good = r#"{"traceId":"5bc8fbbcbde5c0994164d8399f767c45","spanId":"a62332553fc1ea36"}"#;
        for (ids, reason, text) in [
            (r#""spanId":"a62332553fc1ea36""#, "invalid_trace_id", "trace ids must be 128 bit, received 0 bits"),
            (
                r#""traceId":"00000000000000000000000000000000","spanId":"a62332553fc1ea36""#,
                "invalid_trace_id",
                "trace ids must be 128 bit, received 0 bits",
            ),
            (
                r#""traceId":"5bc8fbbcbde5c0994164d8399f767c45","spanId":"0000000000000000""#,
                "invalid_span_id",
                "span ids must be 64 bit and not all zero, received 64 bits",
            ),
            (
                r#""traceId":"W8j7vL3lwJlBZNg5n3Z8RQ==","spanId":"a62332553fc1ea36""#,
                "invalid",
                "invalid JSON: field \"traceId\" is not a hex id in spans[1]",
            ),
            (
                r#""traceId":"5bc8","spanId":"a62332553fc1ea36""#,
                "invalid",
                "invalid JSON: field \"traceId\" is not a hex id of 32 digits in spans[1]",
            ),
        ] {
            let decoded = run(&spans(&format!(r#"{good},{{"name":"x",{ids}}},{good}"#))).unwrap();
            assert_eq!(rows(&decoded).len(), 2, "{ids}");
            let Refusals { by_reason, texts, .. } = decoded.refused;
            assert_eq!((by_reason, texts), ([(reason, 1)].into(), vec![text.to_owned()]), "{ids}");
        }
        assert!(run("{}").unwrap().parts.is_empty());
        assert!(run("[]").is_err());
    }

    #[test]
    fn recorded_requests_come_through() {
        let text = trine_samples::shop();
        let mut count = 0;
        for line in text.lines() {
            for part in run(line).unwrap().parts {
                let part = PartRef::decode(&part.part).unwrap();
                RowsBody::check(part.body, part.defs.len() as u32).unwrap();
                count += part.facts_count;
            }
        }
        assert_eq!(count, text.matches("\"spanId\"").count() as u32);
    }
}
