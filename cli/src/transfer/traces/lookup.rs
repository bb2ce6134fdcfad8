//! Traces by their ids. The lookup names no times, because Tempo would then leave out the spans of other blocks.
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use prost::Message;
use reqwest::header::ACCEPT;

use super::listing::Listed;
use super::{PROTOBUF, texts};
use crate::client::Failure;
use crate::client::remote::Remote;

/// Max size of a trace that is read beside others. Tempo's default limit is 5 MB.
const USUAL_BYTES_MAX: usize = 6 << 20;
/// A trace is halved into at most this many slices.
const SLICES_MAX: u32 = 1 << 14;

/// `tempopb.TraceByIDResponse`.
#[derive(Message)]
struct Found {
    #[prost(message, required, tag = "1")]
    trace: Groups,
    /// 0 if the trace is complete.
    #[prost(int32, tag = "3")]
    status: i32,
    #[prost(string, tag = "4")]
    message: String,
}

/// `tempopb.Trace`.
#[derive(Message)]
struct Groups {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    groups: Vec<Bytes>,
}

/// A trace that has expired since the search has no spans.
#[derive(Default)]
pub(crate) struct Trace {
    /// Valid `ResourceSpans`. They stay encoded, because they take many times more memory otherwise.
    pub(crate) groups: Vec<Bytes>,
    /// The spans of all groups, in their order.
    pub(crate) spans: Vec<SpanKey>,
    /// The reason why spans may be missing.
    pub(crate) flaw: Option<Failure>,
}

/// The place of a span in its trace. An absent id is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct SpanKey {
    pub(crate) id: u64,
    pub(crate) parent: u64,
    pub(crate) kind: i32,
    pub(crate) start_ns: u64,
    pub(crate) end_ns: u64,
}

impl From<&Span> for SpanKey {
    fn from(span: &Span) -> Self {
        let [id, parent] =
            [&span.span_id, &span.parent_span_id].map(|id| id[..].try_into().map_or(0, u64::from_be_bytes));
        let start_ns = span.start_time_unix_nano;
        Self { id, parent, kind: span.kind, start_ns, end_ns: span.end_time_unix_nano.max(start_ns) }
    }
}

pub(crate) struct Lookup {
    pub(crate) remote: Remote,
    /// Traces that are read at a time.
    pub(crate) reads: usize,
    /// Max size of a trace.
    pub(crate) bytes_max: usize,
}

impl Lookup {
    /// Reads traces in their order. An error means that other traces cannot be read either.
    pub(crate) fn traces(&self, listed: Vec<Listed>) -> impl Stream<Item = Result<(Listed, Trace), Failure>> {
        let first_try =
            move |listed: Listed| async move { (self.fetch(&listed.id, None, USUAL_BYTES_MAX).await, listed) };
        stream::iter(listed).map(first_try).buffered(self.reads).then(move |(found, listed)| async move {
            // Large traces are read one at a time.
            let found = match found {
                Err(Failure::Incomplete { .. }) => self.fetch(&listed.id, None, self.bytes_max).await,
                found => found,
            };
            match found {
                Ok(found) => Ok((listed, self.checked(found))),
                Err(failure) if failure.wants_less() => Ok((listed, Trace { flaw: Some(failure), ..Trace::default() })),
                Err(failure) => Err(failure),
            }
        })
    }

    /// Reads the next slice of a trace that a node cannot send at once, or returns `None` at the end.
    /// `left` has the slices to read, and begins as `[1]`. A slice that is refused or exceeds `bytes_max` is halved.
    pub(crate) async fn next_slice(
        &self,
        id: &str,
        left: &mut Vec<u32>,
        bytes_max: usize,
    ) -> Result<Option<Trace>, Failure> {
        while let Some(slice) = left.pop() {
            let has_halves = slice < SLICES_MAX;
            match self.fetch(id, Some(slice), if has_halves { bytes_max } else { self.bytes_max }).await {
                Err(failure)
                    if has_halves && (failure.is_about_query() || matches!(failure, Failure::Incomplete { .. })) =>
                {
                    left.extend([2 * slice + 1, 2 * slice]);
                }
                found => {
                    let mut trace = self.checked(found?);
                    return trace.flaw.take().map_or(Ok(Some(trace)), Err);
                }
            }
        }
        Ok(None)
    }

    async fn fetch(&self, id: &str, slice: Option<u32>, bytes_max: usize) -> Result<Found, Failure> {
        let request = self.remote.get(&format!("/api/v2/traces/{id}")).header(ACCEPT, PROTOBUF);
        let request = if let Some(slice) = slice { request.query(&[("trine_slice", slice)]) } else { request };
        self.remote.fetch(request, bytes_max).await?.protobuf()
    }

    fn checked(&self, found: Found) -> Trace {
        let flaw = (found.status != 0).then(|| self.remote.incomplete(&found.message));
        let mut trace = Trace { flaw, ..Trace::default() };
        for mut bytes in found.trace.groups {
            let group = ResourceSpans::decode(&*bytes).or_else(|_| {
                bytes = texts::mended(&bytes).into();
                ResourceSpans::decode(&*bytes)
            });
            match group {
                Ok(group) => {
                    trace.spans.extend(group.scope_spans.iter().flat_map(|scope| &scope.spans).map(SpanKey::from));
                    trace.groups.push(bytes);
                }
                Err(error) => trace.flaw = Some(self.remote.incomplete(error)),
            }
        }
        trace
    }
}
