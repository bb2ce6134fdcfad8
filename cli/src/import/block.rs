//! A block of Prometheus: a directory with an index, files of chunks, and tombstones.
//!
//! The series are read in the order of the index, one chunk at a time. All files are read by range through caches of a fixed size,
//! so memory does not grow with the block. Layouts: `tsdb/docs/format` of Prometheus.
mod chunks;
mod fault;
mod index;
mod paged;
mod symbols;
#[cfg(test)]
mod tests;
mod tombstones;

use std::io::Read;
use std::path::Path;

use serde::Deserialize;
use trine_protocol::chunk::histogram::Histograms;
use trine_protocol::chunk::{self, Encoding};

use self::chunks::Chunks;
use self::fault::Fault;
use self::index::{Index, Next, Series};
use self::tombstones::{Stone, Tombstones};
use super::intake::Intake;
use super::tally::Place;
use crate::error::Error;
use crate::transfer::Range;
use crate::transfer::remote_write::Metadata;

/// Longest `meta.json` that is read. It lists the blocks that were merged.
const META_BYTES_MAX: u64 = 16 << 20;
const UNREADABLE: &str = "block[s] that cannot be read";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Meta {
    min_time: i64,
    /// The first time behind the block.
    max_time: i64,
}

/// The times that a block says it covers. `None` if its `meta.json` is damaged; the samples do not depend on that file.
pub(super) fn times(dir: &Path) -> Option<Range> {
    let file = std::fs::File::open(dir.join("meta.json")).ok()?.take(META_BYTES_MAX);
    let meta: Meta = serde_json::from_reader(std::io::BufReader::new(file)).ok()?;
    Some(Range { start_ms: meta.min_time, end_ms: meta.max_time.saturating_sub(1) })
}

pub(super) fn read(dir: &Path, from: Place, intake: &mut Intake) -> Result<(), Error> {
    if times(dir).is_some_and(|times| intake.range().overlap(times).is_none()) {
        return Ok(());
    }
    let mut index = match Index::open(&dir.join("index"), from.offset) {
        Ok(index) => index,
        Err(fault) => return intake.damage(UNREADABLE, format_args!("index: {fault}")),
    };
    // Without its tombstones a block would bring deleted samples back.
    let mut tombstones = match Tombstones::open(&dir.join("tombstones")) {
        Ok(tombstones) => tombstones,
        Err(fault) => return intake.damage(UNREADABLE, format_args!("tombstones: {fault}")),
    };
    let mut chunks = Chunks::new(dir.join("chunks"));
    let mut series = Series::default();
    loop {
        match index.next(&mut series) {
            Next::End => return Ok(()),
            Next::Damage { from, to, fault } => {
                intake.damage(
                    "damaged part[s] of [an index|indexes]",
                    format_args!("index, series in bytes {from} to {to}: {fault}"),
                )?;
            }
            Next::Series => {
                let stones = match tombstones.of_series(series.id()) {
                    Ok(stones) => stones,
                    Err(fault) => return intake.damage(UNREADABLE, format_args!("tombstones: {fault}")),
                };
                let first = if series.offset == from.offset { from.units } else { 0 };
                read_series(&series, first, stones, &mut chunks, index.share(), intake)?;
            }
        }
    }
}

/// Reads the chunks of a series from the one with the number `first` on.
fn read_series(
    series: &Series,
    first: u64,
    stones: &[Stone],
    chunks: &mut Chunks,
    share: f64,
    intake: &mut Intake,
) -> Result<(), Error> {
    intake.series(series.labels.as_slice(), &Metadata::default());
    for (units, (times, reference)) in (1..).zip(&series.chunks).filter(|(units, _)| *units > first) {
        if intake.range().overlap(*times).is_some() {
            let fault = match chunks.read(*reference) {
                Ok((encoding, data)) => read_chunk(encoding, data, stones, intake)?.err(),
                Err(fault) => Some(fault),
            };
            if let Some(fault) = fault {
                let reason = if matches!(fault, Fault::Encoding(_)) {
                    "chunk[s] of an unknown encoding"
                } else {
                    "damaged chunk[s]"
                };
                intake.damage(reason, format_args!("{}, a chunk of {series}: {fault}", chunks::place(*reference)))?;
            }
        }
        intake.reached(Place { offset: series.offset, units }, share)?;
    }
    Ok(())
}

/// The inner error is damage of the chunk.
fn read_chunk(
    encoding: Encoding,
    data: &[u8],
    stones: &[Stone],
    intake: &mut Intake,
) -> Result<Result<(), Fault>, Error> {
    let is_deleted = |time_ms: i64| stones.iter().any(|stone| stone.covers(time_ms));
    if encoding == Encoding::Xor {
        let decoded = chunk::decode(data, |time_ms, value| match is_deleted(time_ms) {
            true => intake.deleted(),
            false => drop(intake.sample(time_ms, value)),
        });
        return Ok(decoded.map_err(|_| Fault::Invalid("sample")));
    }
    let mut histograms = match Histograms::new(data, encoding == Encoding::FloatHistogram) {
        Ok(histograms) => histograms,
        Err(damage) => return Ok(Err(damage.into())),
    };
    loop {
        match histograms.read() {
            Ok(Some(histogram)) if is_deleted(histogram.timestamp) => intake.deleted(),
            Ok(Some(histogram)) => intake.histogram(histogram)?,
            Ok(None) => return Ok(Ok(())),
            Err(damage) => return Ok(Err(damage.into())),
        }
    }
}
