//! The samples of one of Prometheus' chunks, from a block or from remote read.
use trine_protocol::chunk::histogram::Histograms;
use trine_protocol::chunk::{Damaged, Encoding, decode};
use trine_store::model::STALE_NAN_BITS;

use super::intake::Intake;
use crate::error::Error;
use crate::transfer::Range;

/// Reasons for which a chunk is missing.
pub(super) const DAMAGED: &str = "damaged chunk[s]";
pub(super) const UNKNOWN: &str = "chunk[s] of an unknown encoding";

/// Numbers of samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) all: u64,
    /// The stale markers among them, which `count_over_time` leaves out.
    pub(super) stale: u64,
}

pub(super) fn encoding(number: i32) -> Option<Encoding> {
    [Encoding::Xor, Encoding::Histogram, Encoding::FloatHistogram].into_iter().find(|known| *known as i32 == number)
}

/// Hands the samples whose time `takes` accepts to the intake. The inner error is damage of the chunk.
pub(super) fn deliver(
    (encoding, data): (Encoding, &[u8]),
    intake: &mut Intake,
    takes: impl Fn(&mut Intake, i64) -> bool,
) -> Result<Result<(), Damaged>, Error> {
    if encoding == Encoding::Xor {
        return Ok(decode(data, |time_ms, value| {
            if takes(intake, time_ms) {
                intake.sample(time_ms, value);
            }
        }));
    }
    let mut histograms = match Histograms::new(data, encoding == Encoding::FloatHistogram) {
        Ok(histograms) => histograms,
        Err(damage) => return Ok(Err(damage)),
    };
    loop {
        match histograms.read() {
            Ok(Some(histogram)) if takes(intake, histogram.timestamp) => intake.histogram(histogram)?,
            Ok(Some(_)) => {}
            end => return Ok(end.map(drop)),
        }
    }
}

/// Adds the samples in a range to `count`.
pub(super) fn count((encoding, data): (Encoding, &[u8]), range: Range, count: &mut Count) -> Result<(), Damaged> {
    let mut see = |time_ms: i64, value: f64| {
        if (range.start_ms..=range.end_ms).contains(&time_ms) {
            count.all += 1;
            count.stale += u64::from(value.to_bits() == STALE_NAN_BITS);
        }
    };
    if encoding == Encoding::Xor {
        return decode(data, see);
    }
    let mut histograms = Histograms::new(data, encoding == Encoding::FloatHistogram)?;
    while let Some(histogram) = histograms.read()? {
        see(histogram.timestamp, histogram.sum);
    }
    Ok(())
}
