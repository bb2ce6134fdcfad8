//! Whole traces as OTLP, newest first.
use std::collections::{BTreeMap, HashSet};
use std::fmt::Display;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use futures::TryStreamExt;
use serde::{Deserialize, Serialize};
use trine_protocol::text::plural::counted;

use super::Range;
use super::destination::Destination;
use super::job::Job;
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::export::ExportFlags;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::traces::{Listed, Lookup, Order, Search, Window, Windows, ms_of};

/// Traces that are read at a time.
const READS: usize = 4;
const TRACE_BYTES_MAX: usize = 1 << 30;
/// Max bytes of a file, unless one trace has more. Receivers often refuse more than 4 MiB.
const BATCH_BYTES: usize = 3 << 20;
/// Time for which a request to a busy server is retried.
const RETRY: Duration = Duration::from_secs(30);
/// Max ids in [`Queue::exported`]. A trace beyond them may be exported twice.
const EXPORTED_MAX: usize = 500_000;

/// The traces that the destination has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Position {
    /// Start in ns and id of the oldest one.
    last: Option<(u64, String)>,
    /// End of the newest window that has listed a trace which is still to be exported.
    listed_ms: Option<i64>,
    batches: u32,
    traces: u64,
    spans: u64,
}

impl Position {
    fn done(&self, range: Range) -> Done {
        let share = self.last.as_ref().map_or(0.0, |(ns, _)| 1.0 - range.share_before(ms_of(*ns)));
        Done { share, facts: self.spans }
    }
}

/// Exports the traces that match and start in the job's range. Returns a line with their number.
pub(super) async fn export(flags: &ExportFlags, output: &Path, job: &mut Job) -> Result<String, Error> {
    let range = job.range();
    let mut position: Position = job.position().unwrap_or_default();
    let mut destination = Destination::open(flags, output, position.batches)?;
    let remote = Remote::trine(&flags.url, &flags.sign_in, flags.tenant.as_deref(), RETRY)?;
    let mut search = Search::open(remote.clone(), &flags.selectors, range).await?;
    let lookup = Lookup { remote, reads: READS, bytes_max: TRACE_BYTES_MAX };
    let end_ms = position.listed_ms.or(position.last.as_ref().map(|(ns, _)| ms_of(*ns))).unwrap_or(range.end_ms);
    let mut windows = Windows::new(&search, Range { end_ms, ..range }, Order::NewestFirst);
    let mut queue = Queue::default();
    let bar = Bar::new("traces", position.done(range));
    let mut batch = Vec::new();
    let mut batch_spans = 0;
    while let Some(window) = windows.next(&mut search).await? {
        if let Some(flaw) = window.flaw {
            return Err(unread(window.range, flaw));
        }
        let mut reads = pin!(lookup.traces(queue.due(window, range, &mut position)));
        while let Some((listed, mut trace)) = reads.try_next().await? {
            let failed = |flaw: Failure| unread(listed.times(), format_args!("trace {}: {flaw}", listed.id));
            // In a cluster, only a trace that has expired since the search is empty.
            let lost =
                (trace.spans.is_empty() && !search.is_trine).then(|| lookup.remote.incomplete("it has no spans"));
            let mut slices = match trace.flaw.take().or(lost) {
                Some(flaw) if search.is_trine && flaw.is_about_query() => vec![1],
                Some(flaw) => return Err(failed(flaw)),
                None => Vec::new(),
            };
            let mut spans = 0;
            let mut has_older_spans = false;
            loop {
                let bytes = prost::encoding::bytes::encoded_len_repeated(1, &trace.groups);
                if !batch.is_empty() && batch.len() + bytes > BATCH_BYTES {
                    destination.write(std::mem::take(&mut batch), std::mem::take(&mut batch_spans)).await?;
                    position.batches += 1;
                    // A position lies between two traces, so an interrupted trace begins again.
                    if spans == 0 {
                        job.save(&position)?;
                    }
                }
                prost::encoding::bytes::encode_repeated(1, &trace.groups, &mut batch);
                spans += trace.spans.len() as u64;
                batch_spans += trace.spans.len() as u64;
                has_older_spans |= trace.spans.iter().any(|span| span.start_ns < listed.start_ns);
                let next = lookup.next_slice(&listed.id, &mut slices, BATCH_BYTES).await.map_err(failed)?;
                let Some(next) = next else { break };
                trace = next;
            }
            position.traces += u64::from(spans > 0);
            position.spans += spans;
            position.last = Some(listed.key());
            if queue.exported.len() < EXPORTED_MAX && has_older_spans {
                queue.exported.insert(listed.id);
            }
            bar.show(position.done(range), "spans");
        }
    }
    destination.write(batch, batch_spans).await?;
    destination.finish()?;
    Ok(format!("exported {} with {}\n", counted(position.traces, "trace[s]"), counted(position.spans, "span[s]")))
}

fn unread(range: Range, cause: impl Display) -> Error {
    Error::Export(format!("cannot read {}: {cause}; run the command again to continue the export", range.flags()))
}

/// Listed traces that wait for the window of their start. Tempo may list a long trace only near its end, when it has arrived.
#[derive(Default)]
struct Queue {
    /// By id, with the end of the oldest window that has listed the trace.
    waiting: BTreeMap<String, (Listed, i64)>,
    /// Ids of exported traces that have older parts, which later windows list again.
    exported: HashSet<String>,
}

impl Queue {
    /// Returns the traces that start in the window and in `range`, and lie behind the position, newest first.
    fn due(&mut self, window: Window, range: Range, position: &mut Position) -> Vec<Listed> {
        for listed in window.traces {
            if (range.start_ms..=range.end_ms).contains(&ms_of(listed.start_ns))
                && position.last.as_ref().is_none_or(|(ns, id)| (listed.start_ns, &listed.id) < (*ns, id))
                && !self.exported.contains(&listed.id)
            {
                self.waiting.insert(listed.id.clone(), (listed, window.range.end_ms));
            }
        }
        position.listed_ms = self.waiting.values().map(|(_, listed_ms)| *listed_ms).max();
        let is_due = |listed: &Listed| ms_of(listed.start_ns) >= window.range.start_ms;
        let mut due: Vec<Listed> =
            self.waiting.values().map(|(listed, _)| listed).filter(|l| is_due(l)).cloned().collect();
        self.waiting.retain(|_, (listed, _)| !is_due(listed));
        due.sort_by(|a, b| (b.start_ns, &b.id).cmp(&(a.start_ns, &a.id)));
        due
    }
}
