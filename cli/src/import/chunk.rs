//! The samples of one of Prometheus' chunks, from a block or from remote read.
use trine_protocol::chunk::histogram::Histograms;
use trine_protocol::chunk::{Damaged, Encoding, decode};

use super::intake::Intake;
use crate::error::Error;
use crate::transfer::Range;

/// Reasons for which a chunk is missing.
pub(super) const DAMAGED: &str = "damaged chunk[s]";
pub(super) const UNKNOWN: &str = "chunk[s] of an unknown encoding";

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

/// Counts the samples in a range.
pub(super) fn count((encoding, data): (Encoding, &[u8]), range: Range) -> Result<u64, Damaged> {
    let mut count = 0;
    let mut see = |time_ms| count += u64::from((range.start_ms..=range.end_ms).contains(&time_ms));
    if encoding == Encoding::Xor {
        decode(data, |time_ms, _| see(time_ms))?;
    } else {
        let mut histograms = Histograms::new(data, encoding == Encoding::FloatHistogram)?;
        while let Some(histogram) = histograms.read()? {
            see(histogram.timestamp);
        }
    }
    Ok(count)
}
