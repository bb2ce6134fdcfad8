//! Queries over lines that are not sealed: a small load that follows the sealed one and gets no flush.
//!
//! The main load cannot serve for this, because a server seals most of it while it arrives.
use serde::Serialize;

use super::load::Load;
use super::logs::LogsShape;
use super::measure::progress;
use super::queries::{Asked, QueryTime, ask_logs};
use super::send::{Sent, send};
use super::target::{Kind, Target};
use crate::error::Error;

/// Lines of the main load for each fresh line. A twentieth of a gigabyte fits into the head of one shard.
const LINES_PER_FRESH: u32 = 20;
const SECOND_NS: i64 = 1_000_000_000;

/// Answer times over the fresh lines.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Fresh {
    pub(super) sent: Sent,
    /// Bytes that the server sealed by itself until the last answer. With 0, every line was fresh.
    pub(super) sealed_bytes: Option<u64>,
    pub(super) queries: Vec<QueryTime>,
}

impl Fresh {
    /// Returns the reason why these times must not be used.
    pub(super) fn flaw(&self) -> Option<String> {
        if let Some(failure) = &self.sent.failure {
            return Some(format!("fresh lines were refused with: {failure}"));
        }
        let empty = self.queries.iter().find(|query| query.results == 0 && !query.may_be_empty)?;
        Some(format!("the query \"{}\" returned no fresh lines", empty.name))
    }
}

/// Returns the load, moved back in time, and the fresh lines that follow it in the same streams at the same rate.
pub(super) fn shapes(load: &LogsShape, repeat: u32) -> (LogsShape, LogsShape) {
    let span_ns = (load.span_ns / i64::from(LINES_PER_FRESH)).max(SECOND_NS);
    let fresh = LogsShape { lines: load.lines.div_ceil(u64::from(LINES_PER_FRESH)), span_ns, ..*load };
    // Each repetition of a query starts a second earlier. The gap keeps its range away from the sealed lines.
    let gap_ns = (i64::from(repeat) + 1) * SECOND_NS;
    (LogsShape { end_ns: load.end_ns.saturating_sub(span_ns + gap_ns), ..*load }, fresh)
}

/// Sends the fresh lines, and times the queries over their range.
pub(super) async fn measure(
    client: &reqwest::Client,
    lines: &Load,
    target: &Target,
    repeat: u32,
) -> Result<Fresh, Error> {
    let before = target.bytes_at_rest()?;
    let bar = progress(lines, &target.name);
    let sent = send(lines, (&target.urls, &target.sign_in), &bar).await?;
    bar.finish_and_clear();
    // VictoriaLogs shows new lines only after a second. Its flush makes them visible, and leaves them in memory.
    if target.kind == Kind::VictoriaLogs {
        target.flush(client).await?;
    }
    let queries = match Asked::over(lines, repeat) {
        Some(asked) => ask_logs(client, target, asked).await?,
        None => Vec::new(),
    };
    let sealed_bytes = before.zip(target.bytes_at_rest()?).map(|(before, after)| after.saturating_sub(before));
    Ok(Fresh { sent, sealed_bytes, queries })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_repetition_reaches_the_sealed_lines() {
        let (span_ns, end_ns) = (3600 * SECOND_NS, 9000 * SECOND_NS);
        let load = LogsShape { seed: 1, connections: 1, lines: 1000, streams: 1, request_bytes: 1, span_ns, end_ns };
        let (sealed, fresh) = shapes(&load, 3);
        assert_eq!((sealed.lines, sealed.span_ns, sealed.end_ns), (1000, span_ns, 8816 * SECOND_NS));
        assert_eq!((fresh.lines, fresh.span_ns, fresh.end_ns), (50, 180 * SECOND_NS, end_ns));
    }
}
