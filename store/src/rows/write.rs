//! Writes the merged rows of one tenant as granules: what freezing, merging runs and sealing have in common.
use super::config::HeadConfig;
use super::error::Result;
use super::format::Version;
use super::granule::{GranuleBuilder, GranuleMeta};
use super::piece::{Piece, Source};
use super::row::Row;
use super::scan::{RowOrder, RowScan};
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
    /// Runs are written again and again, so only blocks get columns for the fields of log lines.
    has_fields: bool,
}

impl GranuleLimits {
    pub(crate) fn of_run(config: &HeadConfig, version: Version) -> Self {
        let (rows_max, bytes_max) = (config.granule_rows_max.max(1), config.granule_bytes_max);
        Self { rows_max, bytes_max, level: config.run_level, version, has_fields: false }
    }

    pub(crate) fn of_block(config: &HeadConfig, version: Version) -> Self {
        Self { level: config.seal_level, has_fields: true, ..Self::of_run(config, version) }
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
    let mut builder =
        GranuleBuilder::new(signal, limits.level).with_version(limits.version).with_fields(limits.has_fields);
    let mut last_trace = None;
    while let Some(batch) = scan.next_batch()? {
        for row in batch.rows() {
            if !tap(row)? {
                continue;
            }
            let trace_id = row.trace_id()?;
            let continues_trace = signal == Signal::Traces && last_trace.replace(trace_id) == Some(trace_id);
            if limits.is_full(&builder, continues_trace) {
                let (meta, bytes) = builder.finish();
                sink(meta, bytes)?;
            }
            builder.begin_row(renumber(row.piece, row.row), row.time_ns(), trace_id, row.body()?);
            builder.copy_attrs(row)?;
        }
    }
    if builder.rows() > 0 {
        let (meta, bytes) = builder.finish();
        sink(meta, bytes)?;
    }
    Ok(scan.stats().rows_repeated)
}
