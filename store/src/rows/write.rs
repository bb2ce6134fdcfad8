//! Writes the merged rows of one tenant as granules: the common part of freezes, seals and compactions.
use std::sync::Arc;

use super::config::HeadConfig;
use super::error::Result;
use super::format::Version;
use super::granule::{GranuleBuilder, GranuleMeta};
use super::piece::{Piece, Rows, Source};
use super::row::Row;
use super::scan::{RowOrder, RowScan};
use super::spans::TraceId;
use super::view::{Scan, scan_sources};
use crate::model::Signal;

/// What is done with each finished granule.
pub(crate) type GranuleSink<'a> = dyn FnMut(GranuleMeta, Vec<u8>) -> Result<()> + 'a;
/// Sees each row on its way, and says whether it is written.
pub(crate) type RowTap<'a> = dyn FnMut(Row<'_>) -> Result<bool> + 'a;
/// The number that a granule gives the stream of a piece's row.
pub(crate) type Renumber<'a> = dyn Fn(&Piece, u32) -> u32 + 'a;

/// How granules are cut and compressed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GranuleLimits {
    pub(crate) rows_max: usize,
    pub(crate) bytes_max: usize,
    pub(crate) level: i32,
    pub(crate) version: Version,
    /// The seal writes the lines of a run again, so they get no templates, fields or filter.
    is_plain: bool,
}

impl GranuleLimits {
    pub(crate) fn of_run(signal: Signal, config: &HeadConfig, version: Version) -> Self {
        // A seal of log lines holds one granule of each run open, so these are smaller.
        let bytes_max = config.granule_bytes_max / if signal == Signal::Logs { 4 } else { 1 };
        Self { bytes_max, level: config.run_level, is_plain: true, ..Self::of_block(config, version) }
    }

    pub(crate) fn of_block(config: &HeadConfig, version: Version) -> Self {
        let (rows_max, bytes_max) = (config.granule_rows_max.max(1), config.granule_bytes_max);
        Self { rows_max, bytes_max, level: config.seal_level, version, is_plain: false }
    }

    /// Whether a granule ends before the next row. Version 2 keeps a trace in one granule, up to twice the usual size.
    fn is_full(&self, builder: &GranuleBuilder, continues_trace: bool) -> bool {
        let factor = if continues_trace && self.version >= Version::Second { 2 } else { 1 };
        builder.rows() > 0
            && (builder.rows() / factor >= self.rows_max || builder.raw_bytes() / factor >= self.bytes_max)
    }
}

/// Every row of the tenant from `expired_ns` on in granule order, without repeated ones. Sources come oldest first. Only the
/// rows of open pieces are in memory.
pub(crate) fn scan_everything(
    signal: Signal,
    version: Version,
    tenant: &str,
    expired_ns: i64,
    sources: Vec<Source>,
) -> Result<Scan> {
    let mut scan = RowScan::new(tenant, expired_ns, i64::MAX);
    scan.expired_ns = expired_ns;
    scan.order = RowOrder::Unordered;
    scan_sources(signal, version, scan, sources)
}

/// Writes the rows of a scan in granule order ([`scan_everything`]); how many repeated ones were left out.
pub(crate) fn write_granules(
    signal: Signal,
    mut scan: Scan,
    limits: GranuleLimits,
    renumber: &Renumber<'_>,
    tap: &mut RowTap<'_>,
    sink: &mut GranuleSink<'_>,
) -> Result<u64> {
    let builder =
        GranuleBuilder::new(signal, limits.level).with_version(limits.version).with_plain_lines(limits.is_plain);
    let mut writer =
        Writer { signal, limits, builder, renumber, sink, waiting: None, last_trace: None, last_stream: None };
    while let Some(batch) = scan.next_batch()? {
        for &(piece, row) in &batch.rows {
            let piece = &batch.pieces[piece as usize];
            if tap(Row { piece, row })? {
                writer.push(piece, row)?;
            }
        }
    }
    writer.end_wait(None)?;
    writer.end_granule()?;
    Ok(scan.stats().rows_repeated)
}

/// Cuts rows into granules. It copies a sealed granule whose rows all come one after the other.
///
/// Each row has passed the merge and the tap by then, so a copy changes no order, count or digest.
struct Writer<'w, 'r, 's> {
    signal: Signal,
    limits: GranuleLimits,
    builder: GranuleBuilder,
    renumber: &'w Renumber<'r>,
    sink: &'w mut GranuleSink<'s>,
    /// A granule that may be copied, and the number of its first rows that have come.
    waiting: Option<(Arc<Piece>, u32)>,
    /// The trace of the last span that was encoded.
    last_trace: Option<TraceId>,
    /// The stream of the last row that was encoded, and its new number.
    last_stream: Option<((u64, u32), u32)>,
}

impl Writer<'_, '_, '_> {
    fn push(&mut self, piece: &Arc<Piece>, row: u32) -> Result<()> {
        if let Some((waiting, rows)) = &mut self.waiting {
            if Arc::ptr_eq(waiting, piece) && *rows == row {
                *rows += 1;
                return Ok(());
            }
            self.end_wait(Some(piece.trace_id(row)?))?;
        }
        if row == 0 && self.is_worth_a_copy(piece)? && self.last_trace != Some(piece.trace_id(row)?) {
            self.waiting = Some((piece.clone(), 1));
            return Ok(());
        }
        self.encode(Row { piece, row })
    }

    /// Whether a piece is a sealed granule that is at least half full. Smaller ones are joined with their neighbours.
    fn is_worth_a_copy(&self, piece: &Piece) -> Result<bool> {
        let Rows::Granule(open) = &piece.rows else { return Ok(false) };
        Ok(open.granule.is_complete()
            && (2 * open.len() >= self.limits.rows_max || 2 * open.raw_bytes()? >= self.limits.bytes_max))
    }

    /// Copies the granule that waits if it is whole and its last trace does not go on. Otherwise encodes its rows.
    fn end_wait(&mut self, next_trace: Option<TraceId>) -> Result<()> {
        let Some((piece, rows)) = self.waiting.take() else { return Ok(()) };
        if rows as usize == piece.len()
            && (self.signal != Signal::Traces || next_trace != Some(piece.trace_id(rows - 1)?))
            && let Rows::Granule(open) = &piece.rows
            && let Some((mut meta, bytes)) = open.granule.copy()?
        {
            let mut row = 0;
            for of_stream in open.heads.places.chunk_by(|a, b| a == b) {
                meta.spans[of_stream[0] as usize].stream = (self.renumber)(&piece, row);
                row += of_stream.len() as u32;
            }
            self.end_granule()?;
            return (self.sink)(meta, bytes);
        }
        (0..rows).try_for_each(|row| self.encode(Row { piece: &piece, row }))
    }

    fn encode(&mut self, row: Row<'_>) -> Result<()> {
        let trace_id = row.trace_id()?;
        let continues_trace = self.signal == Signal::Traces && self.last_trace.replace(trace_id) == Some(trace_id);
        if self.limits.is_full(&self.builder, continues_trace) {
            self.end_granule()?;
        }
        let id = row.piece.stream_id(row.row);
        let stream = match self.last_stream {
            Some((last, stream)) if last == id => stream,
            _ => (self.renumber)(row.piece, row.row),
        };
        self.last_stream = Some((id, stream));
        self.builder.begin_row(stream, row.time_ns(), trace_id, row.body()?);
        self.builder.copy_attrs(row)
    }

    fn end_granule(&mut self) -> Result<()> {
        if self.builder.rows() == 0 {
            return Ok(());
        }
        let (meta, bytes) = self.builder.finish();
        (self.sink)(meta, bytes)
    }
}
