//! A block of Prometheus: a directory with an index, files of chunks, and tombstones.
//!
//! The series are read in the order of the index, one chunk at a time. All files are read by range through caches of a fixed size,
//! so memory does not grow with the block. Layouts: `tsdb/docs/format` of Prometheus.
mod chunks;
mod fault;
mod folder;
mod index;
mod paged;
mod symbols;
#[cfg(test)]
mod tests;
mod tombstones;

use self::chunks::Chunks;
use self::fault::Fault;
pub(super) use self::folder::Folder;
use self::index::{Index, Next, Series};
use self::tombstones::{Stone, Tombstones};
use super::chunk;
use super::intake::Intake;
use super::tally::Place;
use crate::error::Error;
use crate::transfer::remote_write::{Metadata, Pairs};

pub(super) const UNREADABLE: &str = "block[s] that cannot be read";

/// Reads a block from a place on. `relabel` gets the labels of each series.
pub(super) fn read(
    folder: &dyn Folder,
    mut relabel: impl FnMut(&mut Pairs),
    from: Place,
    intake: &mut Intake,
) -> Result<(), Error> {
    let mut index = match folder.open("index")?.map_err(Fault::Io).and_then(|file| Index::open(file, from.offset)) {
        Ok(index) => index,
        Err(fault) => return intake.damage(UNREADABLE, format_args!("index: {fault}")),
    };
    // Without its tombstones a block would bring deleted samples back.
    let mut tombstones = match Tombstones::open(folder.open("tombstones")?) {
        Ok(tombstones) => tombstones,
        Err(fault) => return intake.damage(UNREADABLE, format_args!("tombstones: {fault}")),
    };
    let mut chunks = Chunks::new(folder);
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
                relabel(&mut series.labels);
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
    chunks: &mut Chunks<'_>,
    share: f64,
    intake: &mut Intake,
) -> Result<(), Error> {
    let takes = |intake: &mut Intake, time_ms| {
        let is_deleted = stones.iter().any(|stone| stone.covers(time_ms));
        if is_deleted {
            intake.deleted();
        }
        !is_deleted
    };
    intake.series(series.labels.as_slice(), &Metadata::default());
    for (units, (times, reference)) in (1..).zip(&series.chunks).filter(|(units, _)| *units > first) {
        if intake.range().overlap(*times).is_some() {
            let fault = match chunks.read(*reference)? {
                Ok(chunk) => chunk::deliver(chunk, intake, takes)?.err().map(Fault::from),
                Err(fault) => Some(fault),
            };
            if let Some(fault) = fault {
                let reason = if matches!(fault, Fault::Encoding(_)) { chunk::UNKNOWN } else { chunk::DAMAGED };
                intake.damage(
                    reason,
                    format_args!("{}, a chunk of {}: {fault}", chunks::place(*reference), series.labels),
                )?;
            }
        }
        intake.reached(Place { offset: series.offset, units }, share)?;
    }
    Ok(())
}
