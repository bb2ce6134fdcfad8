//! Whole traces as OTLP. Searches list them page by page, newest first, and each one is read by its id.
use std::path::Path;

use futures::{StreamExt, TryStreamExt, stream};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message;
use serde::{Deserialize, Serialize};
use trine_protocol::text::plural::counted;

use super::Range;
use super::destination::Destination;
use super::job::Job;
use super::source::Source;
use crate::error::Error;
use crate::export::ExportFlags;
use crate::transfer::bar::{Bar, Done};

/// Traces of a page, unless one second has more. Doubling it reaches the largest limit that a node allows by default.
const PAGE_TRACES: usize = 1024;
/// Longest range of a search, and the range below which a refusal must have another reason than its length.
const WINDOW_S_MAX: u64 = 86_400;
const WINDOW_S_MIN: u64 = 60;
/// Traces that are read at a time.
const READS: usize = 4;
/// Most bytes of a request, unless one trace has more. Receivers often refuse more than 4 MiB.
const BATCH_BYTES: usize = 3 << 20;

/// `tempopb.SearchResponse`.
#[derive(Clone, PartialEq, Message)]
struct Listing {
    #[prost(message, repeated, tag = "1")]
    traces: Vec<Listed>,
}

/// `tempopb.TraceSearchMetadata`.
#[derive(Clone, PartialEq, Message)]
struct Listed {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(uint64, tag = "4")]
    start_ns: u64,
}

/// `tempopb.TraceByIDResponse`. A trace has the fields of an export.
#[derive(Clone, PartialEq, Message)]
struct Found {
    #[prost(message, required, tag = "1")]
    trace: ExportTraceServiceRequest,
}

/// The traces that the destination has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Position {
    /// Start in ns and id of the oldest one.
    last: Option<(u64, String)>,
    batches: u32,
    traces: u64,
    spans: u64,
}

impl Position {
    fn done(&self, range: Range) -> Done {
        let share = self.last.as_ref().map_or(0.0, |(ns, _)| 1.0 - range.share_before((ns / 1_000_000) as i64));
        Done { share, facts: self.spans }
    }
}

/// Exports the traces that match and start in the job's range. Returns a line with their number.
pub(super) async fn export(
    source: &Source,
    flags: &ExportFlags,
    output: &Path,
    job: &mut Job,
) -> Result<String, Error> {
    let query = match &flags.selectors[..] {
        [] => "{}",
        [query] => query,
        _ => return Err(Error::Usage("traces take one --match; join several filters with ||".into())),
    };
    let mut position: Position = job.position().unwrap_or_default();
    let mut destination = Destination::open(flags, output, position.batches)?;
    let (range, resumed) = (job.range(), position.last.clone());
    let end_ms = resumed.as_ref().map_or(range.end_ms, |(ns, _)| (ns / 1_000_000) as i64);
    let mut pages = Pages::new(Range { end_ms, ..range });
    let bar = Bar::new("traces", position.done(range));
    let mut batch = Vec::new();
    while let Some(mut page) = pages.next(source, query).await? {
        // Traces that start together need an order, so that a position tells them apart.
        page.sort_by(|a, b| (b.start_ns, &b.id).cmp(&(a.start_ns, &a.id)));
        page.retain(|listed| resumed.as_ref().is_none_or(|(ns, id)| (listed.start_ns, &listed.id) < (*ns, id)));
        let mut reads = stream::iter(page).map(|listed| read(source, listed)).buffered(READS);
        while let Some((listed, trace)) = reads.try_next().await? {
            // Exports that follow each other are one export in protobuf.
            let bytes = trace.encode_to_vec();
            if !batch.is_empty() && batch.len() + bytes.len() > BATCH_BYTES {
                destination.write(std::mem::take(&mut batch)).await?;
                position.batches += 1;
                job.save(&position)?;
            }
            batch.extend(bytes);
            // A trace that has expired since the search is empty.
            position.traces += u64::from(!trace.resource_spans.is_empty());
            position.spans +=
                trace.resource_spans.iter().flat_map(|r| &r.scope_spans).map(|s| s.spans.len() as u64).sum::<u64>();
            position.last = Some((listed.start_ns, listed.id));
            bar.show(position.done(range), "spans");
        }
    }
    destination.write(batch).await?;
    destination.finish()?;
    Ok(format!("exported {} with {}\n", counted(position.traces, "trace[s]"), counted(position.spans, "span[s]")))
}

async fn read(source: &Source, listed: Listed) -> Result<(Listed, ExportTraceServiceRequest), Error> {
    let found: Found = source.message(&format!("/api/v2/traces/{}", listed.id), &[]).await?.map_err(Error::Export)?;
    Ok((listed, found.trace))
}

/// Position in the list of traces. A page has whole seconds, because searches take no finer times.
struct Pages {
    range: Range,
    first_s: u64,
    /// Newest second that is not listed yet.
    last_s: u64,
    window_s: u64,
}

impl Pages {
    fn new(range: Range) -> Self {
        let second = |ms: i64| (ms / 1000).clamp(0, i64::from(u32::MAX)).unsigned_abs();
        // A search begins one second before its page, and a start of 0 means none.
        Self { range, first_s: second(range.start_ms).max(2), last_s: second(range.end_ms), window_s: WINDOW_S_MAX }
    }

    async fn next(&mut self, source: &Source, query: &str) -> Result<Option<Vec<Listed>>, Error> {
        let second = |listed: &Listed| listed.start_ns / 1_000_000_000;
        let mut limit = PAGE_TRACES;
        while self.first_s <= self.last_s {
            let from_s = self.last_s.saturating_sub(self.window_s - 1).max(self.first_s);
            let numbers = [("start", from_s - 1), ("end", self.last_s), ("limit", limit as u64), ("spss", 1)];
            let mut parameters = numbers.map(|(name, number)| (name, number.to_string())).to_vec();
            parameters.push(("q", query.to_owned()));
            let mut page = match source.message::<Listing>("/api/search", &parameters).await? {
                Ok(listing) => listing.traces,
                Err(refusal) if self.window_s <= WINDOW_S_MIN => return Err(Error::Export(refusal)),
                Err(_) => {
                    self.window_s /= 4;
                    continue;
                }
            };
            // The oldest second of a full page may have more traces.
            let complete_s = page.get(limit - 1).map_or(from_s, |oldest| from_s.max(second(oldest) + 1));
            if complete_s > self.last_s {
                limit *= 2;
                continue;
            }
            let times_ms = self.range.start_ms..=self.range.end_ms;
            page.retain(|t| second(t) >= complete_s && times_ms.contains(&((t.start_ns / 1_000_000) as i64)));
            self.last_s = complete_s - 1;
            return Ok(Some(page));
        }
        Ok(None)
    }
}
