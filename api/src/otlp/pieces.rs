//! Large export requests in protobuf, cut into small ones, so that decoding takes memory for a piece at a time.
//!
//! All three requests are built alike: a list of resources (field 1), each with a list of scopes (field 2), each with a list of
//! records (field 2). A piece repeats the resource and the scope of its records. The cuts depend only on the request, so a
//! repeated request gives the same pieces, and the shards recognise them (P3).
use std::ops::Range;

use bytes::{BufMut, Bytes};
use trine_store::codec::{put_bytes, put_uvarint};

use super::store::Export;
use super::{protobuf, weigh};
use crate::decode::budget::Held;
use crate::decode::wire::{Field, fields};
use crate::error::ApiError;
use crate::ingest::limits::Piece;
use crate::ingest::refusals::Refusals;

/// Requests up to this size stay whole.
const WHOLE_BYTES_MAX: usize = 4 << 20;
/// Bytes of scopes and records in a piece, unless it has only one record.
const PIECE_BYTES: usize = 1 << 20;
/// Smaller pieces are spared the walk that counts their data points.
const COUNTED_BYTES_MIN: usize = 256 << 10;
/// Mean memory of a decoded data point, attribute or value.
const POINT_MESSAGE_BYTES: usize = 96;
/// Field of the list of resources in a request.
const RESOURCES: u32 = 1;
/// Field of the list of scopes in a resource, and of the list of records in a scope.
const LIST: u32 = 2;

/// Records that follow each other in a scope.
#[derive(Clone, Debug)]
struct Run {
    /// Fields of the resource, apart from its scopes.
    resource: Bytes,
    /// Fields of the scope, apart from its records.
    scope: Bytes,
    /// Place of the records in the request, with their tags.
    records: Range<usize>,
}

/// A request to be decoded piece by piece.
#[derive(Debug)]
pub(super) struct Pieces {
    body: Bytes,
    /// Ends of the pieces in `runs`; none for a request that stays whole.
    ends: Vec<usize>,
    runs: Vec<Run>,
}

impl Pieces {
    /// Finds the cuts. `held` is charged for the list of them.
    pub(super) fn new(body: Bytes, held: &mut Held) -> Result<Self, ApiError> {
        Self::with_sizes(body, WHOLE_BYTES_MAX, PIECE_BYTES, held)
    }

    /// [`Self::new`] with other sizes than [`WHOLE_BYTES_MAX`] and [`PIECE_BYTES`].
    pub(super) fn with_sizes(
        body: Bytes,
        whole_bytes_max: usize,
        piece_bytes_max: usize,
        held: &mut Held,
    ) -> Result<Self, ApiError> {
        let mut pieces = Self { body: body.clone(), ends: Vec::new(), runs: Vec::new() };
        if body.len() <= whole_bytes_max {
            return Ok(pieces);
        }
        let mut cutter = Cutter { pieces: &mut pieces, held, piece_bytes: 0, piece_bytes_max, has_records: false };
        let mut request = fields(&body, "ExportServiceRequest");
        while let Some((number, field)) = request.next_field()? {
            if let (RESOURCES, Field::Bytes(resource)) = (number, field) {
                cutter.resource(resource)?;
            }
        }
        let runs_count = pieces.runs.len();
        pieces.ends.push(runs_count);
        Ok(pieces)
    }

    /// The pieces in their order, each as a request of its own.
    pub(super) fn iter(&self) -> impl Iterator<Item = Bytes> {
        let whole = self.ends.is_empty().then(|| self.body.clone());
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        let cut = starts.zip(&self.ends).map(|(start, end)| self.request(&self.runs[start..*end]));
        whole.into_iter().chain(cut)
    }

    fn request(&self, runs: &[Run]) -> Bytes {
        let mut request = Vec::new();
        for runs in runs.chunk_by(|a, b| a.resource.as_ptr() == b.resource.as_ptr()) {
            let mut resource = runs[0].resource.to_vec();
            for run in runs {
                let records = &self.body[run.records.clone()];
                put_uvarint(&mut resource, u64::from(LIST) << 3 | 2);
                put_uvarint(&mut resource, (run.scope.len() + records.len()) as u64);
                resource.put_slice(&run.scope);
                resource.put_slice(records);
            }
            put_uvarint(&mut request, u64::from(RESOURCES) << 3 | 2);
            put_bytes(&mut request, &resource);
        }
        request.into()
    }
}

/// Outcome of a request, which adds up over its pieces.
pub(super) trait Outcome: Default {
    fn add(&mut self, piece: Self);
}

/// Decodes a request in protobuf and stores it, piece by piece if it is large. After an error the pieces before are stored, and
/// a repetition completes the request.
pub(super) async fn store<M: protobuf::Export, T: Outcome, F: Future<Output = Result<T, ApiError>>>(
    body: Bytes,
    mut held: Held,
    store: impl Fn(Export<M>, Held) -> F,
) -> Result<T, ApiError> {
    let pieces = Pieces::new(body, &mut held)?;
    let (mut all, mut place) = (T::default(), Piece::First);
    for piece in pieces.iter() {
        let mut held = held.beside();
        held.decode(weigh::protobuf_bytes(&piece)?).await?;
        // Data points and nested values lie below the levels that are weighed. One huge record may hold millions.
        if piece.len() > WHOLE_BYTES_MAX || (M::HAS_POINTS && piece.len() >= COUNTED_BYTES_MIN) {
            let messages = protobuf::count_messages::<M>(&piece)?;
            held.decode_leniently(messages.saturating_mul(POINT_MESSAGE_BYTES)).await?;
        }
        let request = M::decode_shared(&piece).map_or_else(|| protobuf::decode(&piece, &mut held), Ok)?;
        let export = Export { request, refused: Refusals::default(), bytes_len: piece.len(), piece: place };
        all.add(store(export, held).await?);
        place = Piece::Later;
    }
    Ok(all)
}

struct Cutter<'a> {
    pieces: &'a mut Pieces,
    held: &'a mut Held,
    piece_bytes: usize,
    piece_bytes_max: usize,
    /// Whether the piece has a record.
    has_records: bool,
}

impl Cutter<'_> {
    fn resource(&mut self, resource: &[u8]) -> Result<(), ApiError> {
        let own = self.without_list(resource)?;
        let mut walk = fields(resource, "ResourceRecords");
        while let Some((number, field)) = walk.next_field()? {
            if let (LIST, Field::Bytes(scope)) = (number, field) {
                self.scope(&own, scope)?;
            }
        }
        Ok(())
    }

    fn scope(&mut self, resource: &Bytes, scope: &[u8]) -> Result<(), ApiError> {
        let own = self.without_list(scope)?;
        // The scope is a part of the body.
        let offset = scope.as_ptr().addr() - self.pieces.body.as_ptr().addr();
        let mut walk = fields(scope, "ScopeRecords");
        let mut run: Option<Range<usize>> = None;
        self.piece_bytes += own.len();
        loop {
            let start = offset + scope.len() - walk.left();
            let Some((number, _)) = walk.next_field()? else { break };
            let end = offset + scope.len() - walk.left();
            let is_full = self.has_records && self.piece_bytes + (end - start) > self.piece_bytes_max;
            if number != LIST || is_full {
                self.push(resource, &own, run.take())?;
            }
            if number != LIST {
                continue;
            }
            if is_full {
                self.pieces.ends.push(self.pieces.runs.len());
                self.piece_bytes = own.len();
            }
            self.has_records = true;
            self.piece_bytes += end - start;
            run = Some(run.map_or(start, |run| run.start)..end);
        }
        self.push(resource, &own, run)
    }

    fn push(&mut self, resource: &Bytes, scope: &Bytes, records: Option<Range<usize>>) -> Result<(), ApiError> {
        let Some(records) = records else { return Ok(()) };
        if self.pieces.runs.len().is_multiple_of(RUNS_PER_CHARGE) {
            self.held.grow(RUNS_PER_CHARGE * size_of::<Run>())?;
        }
        self.pieces.runs.push(Run { resource: resource.clone(), scope: scope.clone(), records });
        Ok(())
    }

    /// The fields of a resource or scope, apart from its list.
    fn without_list(&mut self, message: &[u8]) -> Result<Bytes, ApiError> {
        let mut own = Vec::new();
        let mut walk = fields(message, "ResourceRecords");
        loop {
            let start = message.len() - walk.left();
            let Some((number, _)) = walk.next_field()? else { break };
            if number != LIST {
                own.extend_from_slice(&message[start..message.len() - walk.left()]);
            }
        }
        // An empty scope costs nothing, however many there are.
        if !own.is_empty() {
            self.held.grow(own.len())?;
        }
        Ok(own.into())
    }
}

/// Runs that are charged together.
const RUNS_PER_CHARGE: usize = 256;

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use opentelemetry_proto::tonic::common::v1::InstrumentationScope;
    use opentelemetry_proto::tonic::resource::v1::Resource;
    use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
    use prost::Message;

    use super::*;
    use crate::decode::budget::Budget;

    fn request(spans: &[usize], name_bytes: usize) -> ExportTraceServiceRequest {
        let span = |n: usize| Span { name: format!("{n}-{}", "x".repeat(name_bytes)), ..Span::default() };
        let scope = |(n, count): (usize, &usize)| ScopeSpans {
            scope: Some(InstrumentationScope { name: n.to_string(), ..InstrumentationScope::default() }),
            spans: (0..*count).map(span).collect(),
            schema_url: format!("scope {n}"),
        };
        let resource = |dropped_attributes_count| ResourceSpans {
            resource: Some(Resource { dropped_attributes_count, ..Resource::default() }),
            scope_spans: spans.iter().enumerate().map(scope).collect(),
            schema_url: format!("resource {dropped_attributes_count}"),
        };
        ExportTraceServiceRequest { resource_spans: vec![resource(1), resource(2)] }
    }

    /// Each span with its resource and scope.
    fn facts(requests: impl Iterator<Item = ExportTraceServiceRequest>) -> Vec<String> {
        let mut facts = Vec::new();
        for resource in requests.flat_map(|r| r.resource_spans) {
            for scope in resource.scope_spans {
                let of = (&resource.resource, &resource.schema_url, &scope.scope, &scope.schema_url);
                facts.extend(scope.spans.iter().map(|span| format!("{of:?} {}", &span.name[..5])));
            }
        }
        facts
    }

    #[test]
    fn pieces_have_all_records_with_their_resources_and_scopes() {
        let mut held = Budget::new(1 << 30).take(0).unwrap();
        for (spans, name_bytes, pieces_count) in
            [(&[3, 2][..], 100, 1), (&[2000, 0, 3000], 1000, 10), (&[2, 2], 2 << 20, 8), (&[100_000], 40, 10)]
        {
            let whole = request(spans, name_bytes);
            let pieces = Pieces::new(whole.encode_to_vec().into(), &mut held).unwrap();
            let decoded: Vec<_> = pieces.iter().map(|p| ExportTraceServiceRequest::decode(p).unwrap()).collect();
            assert_eq!(decoded.len(), pieces_count, "{spans:?}");
            assert_eq!(facts(decoded.into_iter()), facts([whole].into_iter()));
        }
    }

    impl Outcome for () {
        fn add(&mut self, (): Self) {}
    }

    #[tokio::test]
    async fn a_record_with_millions_of_nested_values_is_refused_before_it_is_decoded() {
        // From the inside: array value, body, record, scope and resource.
        let body = [5, 5, 2, 2, 1].into_iter().fold([0x0a, 0].repeat(3 << 20), |inner, number: u8| {
            let mut outer = vec![number << 3 | 2];
            put_bytes(&mut outer, &inner);
            outer
        });
        let held = Budget::new(32 << 20).take(0).unwrap();
        let refused = store(body.into(), held, |_: Export<ExportLogsServiceRequest>, _| async { Ok(()) }).await;
        assert!(matches!(refused, Err(ApiError::TooLarge(_))), "{refused:?}");
    }

    #[test]
    fn hostile_requests_are_errors_or_charged() {
        let mut held = Budget::new(32 << 20).take(0).unwrap();
        let broken = vec![0xff; WHOLE_BYTES_MAX + 1];
        assert!(matches!(Pieces::new(broken.into(), &mut held), Err(ApiError::BadRequest(_))));
        // Resources with one scope with one empty record each: 48 times as large in a list.
        let tiny = [0x0a, 4, 0x12, 2, 0x12, 0].repeat(1 << 20);
        assert!(matches!(Pieces::new(tiny.into(), &mut held), Err(ApiError::TooLarge(_))));
    }
}
