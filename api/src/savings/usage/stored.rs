//! Tables as log lines of a tenant's companion (`docs/formats/usage.md`). A summary stands for all older tables.
use std::cmp::Reverse;
use std::ops::Range;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracing::warn;
use trine_query::logql::{self, Direction, LogQuery, LogValue};
use trine_query::memory::Charge;
use trine_query::scatter::{Completeness, QueryContext};
use trine_query::stop::off_thread;
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::model::tenant::Companion;
use trine_store::model::{Labels, Scope, Signal, Value};
use trine_store::part::RowsPartBuilder;

use super::{DAY_MS, KEPT_MS, answering, to_ns};
use crate::backend::ShardPart;
use crate::error::ApiError;
use crate::state::Api;
use crate::state::notes::HOUR_MS;
use crate::state::notes::table::{Bounds, Sheet, Table};

/// Bounds of the tables of all nodes and hours together.
pub(super) const MERGED: Bounds = Bounds { notes: 100_000, bytes: 48 << 20 };
/// Values of the structured metadata `kind`.
pub(super) const TABLE: &str = "table";
pub(super) const SUMMARY: &str = "summary";
pub(super) const MARK: &str = "mark";
const SUMMARY_EVERY_MS: i64 = 6 * HOUR_MS;
/// Memory of the notes of one line.
const LINE_BYTES: usize = 32 << 10;
/// Lines of one write, and of one query.
const PART_LINES: usize = 16;
const PAGE_LINES: usize = 256;

/// Says that a summary is whole.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Mark {
    /// Times of the summary's lines.
    lines_ns: Range<i64>,
    /// The summary has all tables before this time.
    until_ns: i64,
}

/// Stores a sheet, and returns the times of its lines.
pub(super) async fn write(api: &Api, tenant: &str, kind: &str, sheet: &Sheet) -> Result<Range<i64>, ApiError> {
    let (mut lines, mut piece, mut bytes) = (Vec::new(), Sheet::default(), 0);
    for note in &sheet.notes {
        if bytes >= LINE_BYTES {
            lines.push(line(&std::mem::take(&mut piece))?);
            bytes = 0;
        }
        bytes += note.bytes();
        piece.notes.push(note.clone());
    }
    // The runs come last, so that half a table claims no time.
    lines.push(line(&Sheet { runs: sheet.runs.clone(), overflow_ms: sheet.overflow_ms, notes: piece.notes })?);
    append(api, tenant, kind, &lines).await
}

fn line(document: &impl Serialize) -> Result<Vec<u8>, ApiError> {
    serde_json::to_vec(document).map_err(|error| ApiError::Internal(error.to_string()))
}

pub(super) async fn append(api: &Api, tenant: &str, kind: &str, lines: &[Vec<u8>]) -> Result<Range<i64>, ApiError> {
    let (companion, kind) = (Companion::Usage.of(tenant), Value::Str(kind.to_owned()));
    let labels = Labels::from_pairs([("source", "usage")]).map_err(|error| ApiError::Internal(error.to_string()))?;
    let hash = key_hash(&companion, labels.as_bytes());
    let (slot, first_ns) = (slot_of_hash(hash), api.now_ns());
    let mut time_ns = first_ns;
    for lines in lines.chunks(PART_LINES) {
        let mut builder = RowsPartBuilder::new(Signal::Logs, &companion);
        let stream = builder.stream(hash, labels.as_bytes());
        for line in lines {
            builder.row(stream, time_ns, line, [(Scope::Record, "kind", &kind)].into_iter());
            time_ns += 1;
        }
        let part = ShardPart { shard: api.shard_of(slot), slot, part: builder.finish().into(), demoted: false };
        api.ingest().write(vec![part], false).await?;
    }
    Ok(first_ns..time_ns)
}

/// Writes a summary if one is due.
pub(super) async fn summarise(api: &Api, tenant: &str) -> Result<(), ApiError> {
    let ctx = api.query_context(&tenant.into(), None, true);
    let mut loader = Loader::new(api, &ctx, api.now_ms() - KEPT_MS);
    // Tables of the last hour may still be on their way, or come from a node whose clock lags.
    let until_ns = api.now_ns() - to_ns(HOUR_MS);
    let mark = loader.mark().await?;
    if mark.as_ref().is_some_and(|mark| mark.until_ns > until_ns - to_ns(SUMMARY_EVERY_MS)) {
        return Ok(());
    }
    loader.add_stored(mark, until_ns).await?;
    let mut sheet = std::mem::take(&mut loader.table).sheet();
    // Lines are read from the last one on, so a full table loses the oldest reads.
    sheet.notes.sort_by_key(|note| note.last_ms);
    let lines_ns = write(api, tenant, SUMMARY, &sheet).await?;
    append(api, tenant, MARK, &[line(&Mark { lines_ns, until_ns })?]).await.map(drop)
}

/// Merges tables of one tenant.
pub(super) struct Loader<'a> {
    api: &'a Api,
    /// Context of queries of the companion.
    ctx: QueryContext,
    since_ms: i64,
    pub(super) table: Table,
    pub(super) completeness: Completeness,
    pub(super) held: Charge,
}

impl<'a> Loader<'a> {
    pub(super) fn new(api: &'a Api, ctx: &QueryContext, since_ms: i64) -> Self {
        let (held, ctx) =
            (ctx.memory.open(), QueryContext { tenant: Companion::Usage.of(&ctx.tenant).into(), ..ctx.clone() });
        Self { api, ctx, since_ms, table: Table::default(), completeness: Completeness::default(), held }
    }

    /// Merges the JSON of some sheets. An unreadable one counts as an overflow, so summaries keep the doubt.
    pub(super) async fn add(&mut self, sheets: Vec<Vec<u8>>) -> trine_query::Result<()> {
        let (mut table, since_ms) = (std::mem::take(&mut self.table), self.since_ms);
        let (tenant, overflow_ms) = (self.ctx.tenant.clone(), self.api.now_ms());
        self.table = off_thread(&self.ctx, move || {
            for json in sheets {
                let sheet = decode(&tenant, &json).unwrap_or(Sheet { overflow_ms, ..Sheet::default() });
                table.merge(sheet, since_ms, MERGED);
            }
            Ok(table)
        })
        .await?;
        Ok(self.held.set(self.table.bytes as u64)?)
    }

    /// Returns the newest mark.
    pub(super) async fn mark(&mut self) -> trine_query::Result<Option<Mark>> {
        let lines = self.newest(MARK, to_ns(self.since_ms)..to_ns(self.api.now_ms() + DAY_MS), 1).await?;
        Ok(lines.first().and_then(|(_, json)| decode(&self.ctx.tenant, json)))
    }

    /// Merges the mark's summary, and the tables from there up to a time.
    pub(super) async fn add_stored(&mut self, mark: Option<Mark>, end_ns: i64) -> trine_query::Result<()> {
        let Mark { lines_ns, until_ns } = mark.unwrap_or(Mark { lines_ns: 0..0, until_ns: to_ns(self.since_ms) });
        for (kind, mut times_ns) in [(TABLE, until_ns..end_ns), (SUMMARY, lines_ns)] {
            while !times_ns.is_empty() {
                let page = self.newest(kind, times_ns.clone(), PAGE_LINES).await?;
                times_ns.end = page.get(PAGE_LINES - 1).map_or(times_ns.start, |(time_ns, _)| *time_ns);
                self.add(page.into_iter().map(|(_, json)| json).collect()).await?;
            }
        }
        Ok(())
    }

    async fn newest(
        &mut self,
        kind: &str,
        times_ns: Range<i64>,
        limit: usize,
    ) -> trine_query::Result<Vec<(i64, Vec<u8>)>> {
        let query = LogQuery {
            query: format!("{{source=`usage`}} | kind=`{kind}`"),
            start_ns: times_ns.start,
            end_ns: times_ns.end,
            step_ms: DAY_MS,
            interval_ns: 0,
            limit,
            direction: Direction::Backward,
        };
        let answer = logql::query_range(&answering(self.api, &self.completeness), &self.ctx, &query).await?;
        self.completeness.add_all(answer.completeness);
        let LogValue::Streams(streams) = answer.value else { return Ok(Vec::new()) };
        let entries = streams.into_iter().flat_map(|stream| stream.entries);
        let mut lines: Vec<_> = entries.map(|entry| (entry.time_ns, entry.line.into_bytes())).collect();
        lines.sort_by_key(|(time_ns, _)| Reverse(*time_ns));
        Ok(lines)
    }
}

fn decode<T: DeserializeOwned>(tenant: &str, json: &[u8]) -> Option<T> {
    serde_json::from_slice(json).inspect_err(|error| warn!(%error, tenant, "a line of usage is unreadable")).ok()
}
