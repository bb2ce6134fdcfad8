//! Writes the spans of a trace one by one, because its whole message would take several times the memory of its text.
use std::sync::Arc;

use opentelemetry_proto::tonic::trace::v1::Span;
use prost::encoding::{WireType, encode_key, encode_varint, message, string};
use trine_query::Result;
use trine_query::memory::Charge;
use trine_query::scatter::QueryContext;
use trine_query::stop::Stop;
use trine_query::traceql::SpanRow;

use super::json::{Message, push_resource, push_scope, push_span};
use super::otlp::{by_resource, new_resource, new_scope, span_of};

/// A text grows by this much between two charges and checks.
const STEP_BYTES: u64 = 64 << 10;

/// Charges a text while it grows, and releases each span that is written.
pub(super) struct SpanWriter {
    held: Charge,
    /// The charge of the spans that are not written yet.
    unwritten: Charge,
    stop: Stop,
}

impl SpanWriter {
    pub(super) fn new(ctx: &QueryContext, spans: Option<Arc<Charge>>) -> Self {
        let unwritten = spans.and_then(Arc::into_inner).unwrap_or_else(|| ctx.memory.open());
        Self { held: ctx.memory.open(), unwritten, stop: Stop::at(ctx.deadline) }
    }

    pub(super) fn unwritten_bytes(&self) -> u64 {
        self.unwritten.bytes()
    }

    /// Writes a list of `ResourceSpans` under a name, unless there are no spans.
    pub(super) fn json(&mut self, parent: &mut Message<'_>, name: &str, spans: Vec<SpanRow>) -> Result<()> {
        push_list(parent, name, by_resource(spans), |out, scopes| {
            let head = new_resource(&scopes[0][0].stream);
            let mut group = Message::open(out);
            push_resource(group.field("resource"), head.resource.as_ref());
            push_list(&mut group, "scopeSpans", scopes, |out, spans| self.json_scope(out, spans))?;
            group.text("schemaUrl", &head.schema_url);
            group.close();
            Ok(())
        })
    }

    fn json_scope(&mut self, out: &mut String, spans: Vec<SpanRow>) -> Result<()> {
        let head = new_scope(&spans[0].stream);
        let mut group = Message::open(out);
        push_scope(group.field("scope"), head.scope.as_ref());
        push_list(&mut group, "spans", spans, |out, span| {
            push_span(out, &self.release(span)?);
            self.grown_to(out.len())
        })?;
        group.text("schemaUrl", &head.schema_url);
        group.close();
        Ok(())
    }

    /// Returns an encoded `TracesData`.
    pub(super) fn protobuf(&mut self, spans: Vec<SpanRow>) -> Result<Vec<u8>> {
        let mut out: Vec<u8> = Vec::new();
        for scopes in by_resource(spans) {
            let (resource, resource_start) = (new_resource(&scopes[0][0].stream), out.len());
            message::encode(1, &resource.resource.unwrap_or_default(), &mut out);
            for spans in scopes {
                let (scope, scope_start) = (new_scope(&spans[0].stream), out.len());
                message::encode(1, &scope.scope.unwrap_or_default(), &mut out);
                for span in spans {
                    message::encode(2, &self.release(span)?, &mut out);
                    self.grown_to(out.len())?;
                }
                push_schema_url(&mut out, scope.schema_url);
                enclose(&mut out, scope_start, 2);
            }
            push_schema_url(&mut out, resource.schema_url);
            enclose(&mut out, resource_start, 1);
        }
        Ok(out)
    }

    fn release(&mut self, span: SpanRow) -> Result<Span> {
        self.unwritten.sub(span.held_bytes());
        span_of(&span.unfolded()?)
    }

    fn grown_to(&mut self, bytes: usize) -> Result<()> {
        if bytes as u64 > self.held.bytes() + STEP_BYTES {
            self.held.set(bytes as u64)?;
            self.stop.check()?;
        }
        Ok(())
    }
}

/// Makes the bytes from `start` on the value of a field.
pub(super) fn enclose(out: &mut Vec<u8>, start: usize, tag: u32) {
    let length = out.len() - start;
    encode_key(tag, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
    out[start..].rotate_left(length);
}

fn push_schema_url(out: &mut Vec<u8>, url: String) {
    if !url.is_empty() {
        string::encode(3, &url, out);
    }
}

fn push_list<T>(
    parent: &mut Message<'_>,
    name: &str,
    items: Vec<T>,
    mut push: impl FnMut(&mut String, T) -> Result<()>,
) -> Result<()> {
    if items.is_empty() {
        return Ok(());
    }
    let out = parent.field(name);
    for (index, item) in items.into_iter().enumerate() {
        out.push(if index == 0 { '[' } else { ',' });
        push(out, item)?;
    }
    out.push(']');
    Ok(())
}
