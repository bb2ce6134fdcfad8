//! A trace with the ids that its clients have sent, and each span once. The cluster then recognises spans that it has got directly.
//!
//! A Zipkin server uses the id of its client's span. Tempo shows such a span as a child of the client, with the first free id from 1 on.
use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use prost::Message;

use crate::transfer::traces::{SpanKey, Trace};

pub(super) struct Original {
    groups: Vec<Bytes>,
    /// The ids of the groups' spans in their order. `None` stands for a span that was sent twice.
    spans: Vec<Option<SpanKey>>,
}

impl Original {
    pub(super) fn new(Trace { groups, spans, .. }: Trace) -> Self {
        let clients = clients_by_server(&spans);
        let mut seen = HashSet::with_capacity(spans.len());
        let restore = |span: SpanKey| {
            let span = match (clients.get(&span.id), clients.get(&span.parent)) {
                (Some(client), _) => {
                    let parent = clients.get(&client.parent).map_or(client.parent, |outer| outer.id);
                    SpanKey { id: client.id, parent, ..span }
                }
                (None, Some(client)) => SpanKey { parent: client.id, ..span },
                (None, None) => span,
            };
            (span.id == 0 || seen.insert((span.id, span.kind))).then_some(span)
        };
        Self { groups, spans: spans.into_iter().map(restore).collect() }
    }

    /// Memory of the trace.
    pub(super) fn bytes(&self) -> usize {
        self.groups.iter().map(Bytes::len).sum::<usize>() + size_of_val(&self.spans[..])
    }

    pub(super) fn spans(&self) -> impl Iterator<Item = &SpanKey> {
        self.spans.iter().flatten()
    }

    /// Decodes one group at a time.
    pub(super) fn groups(self) -> impl Iterator<Item = ResourceSpans> {
        let mut keys = self.spans.into_iter();
        self.groups.into_iter().map(move |bytes| {
            let mut group = ResourceSpans::decode(bytes).expect("the lookup has decoded the same bytes");
            for scope in &mut group.scope_spans {
                scope.spans.retain_mut(|span| keys.next().flatten().inspect(|key| set_ids(span, key)).is_some());
            }
            group
        })
    }
}

/// The client span of each server span that Tempo has renamed. A trace whose own ids are small numbers has none.
fn clients_by_server(spans: &[SpanKey]) -> HashMap<u64, SpanKey> {
    let of_kind = |kind: SpanKind| spans.iter().filter(move |span| span.kind == kind as i32);
    let is_random = |client: &&SpanKey| client.id > u64::from(u32::MAX);
    let clients: HashMap<u64, SpanKey> =
        of_kind(SpanKind::Client).filter(is_random).map(|span| (span.id, *span)).collect();
    let servers = of_kind(SpanKind::Server).filter(|server| (1..=spans.len() as u64).contains(&server.id));
    servers.filter_map(|server| Some((server.id, *clients.get(&server.parent)?))).collect()
}

fn set_ids(span: &mut Span, key: &SpanKey) {
    if SpanKey::from(&*span) != *key {
        span.span_id = key.id.to_be_bytes().into();
        span.parent_span_id = if key.parent == 0 { Vec::new() } else { key.parent.to_be_bytes().into() };
    }
}
