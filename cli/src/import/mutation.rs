//! Help for the tests of the readers: reading without a cluster, and seeded mutations of their input.
use std::path::Path;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::input::Input;
use super::intake::{Intake, Pass};
use super::tally::{Place, Position, Seen, Tally};
use crate::error::Error;
use crate::transfer::Range;

/// Mutations of each input, unless `TRINE_MUTATIONS` asks for more.
const ROUNDS: u64 = 1_000;

pub(super) fn of_path(path: &Path) -> Result<(Seen, Tally), Error> {
    let inputs = [Input::open(path)?];
    let mut intake = Intake::new(Pass::Check, &inputs, Position::new(Range { start_ms: i64::MIN, end_ms: i64::MAX }));
    let seen = super::files::read(0, &inputs[0], Place::default(), &mut intake)?;
    Ok((seen, intake.finish()?))
}

pub(super) fn of_bytes(bytes: &[u8]) -> Result<(Seen, Tally), Error> {
    let file = tempfile::NamedTempFile::new().expect("a temporary file can be made");
    std::fs::write(file.path(), bytes).expect("a temporary file can be written");
    of_path(file.path())
}

/// Mutations of `whole`. The number of each one is its seed.
pub(crate) fn mutations(whole: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let rounds =
        std::env::var("TRINE_MUTATIONS").map_or(ROUNDS, |count| count.parse().expect("TRINE_MUTATIONS is a count"));
    (0..rounds).map(move |seed| {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut bytes = whole.to_vec();
        for _ in 0..rng.random_range(1..4) {
            let offset = rng.random_range(0..bytes.len());
            let end = bytes.len().min(offset + rng.random_range(1..10));
            match rng.random_range(0..6) {
                0 => bytes.truncate(offset + 1),
                1 => bytes[offset..end].fill([0, 0xff][rng.random_range(0..2)]),
                2 => bytes.insert(offset, whole[rng.random_range(0..whole.len())]),
                3 => bytes[offset] = rng.random(),
                _ => bytes[offset] ^= 1 << rng.random_range(0..8),
            }
        }
        bytes
    })
}

/// Reads mutations of a file. Some must give facts, and some must give damage, or the test would show little.
pub(super) fn mutate_file(whole: &[u8]) {
    let read: Vec<(Seen, Tally)> = mutations(whole).filter_map(|bytes| of_bytes(&bytes).ok()).collect();
    assert!(read.iter().any(|(seen, _)| seen.facts > 0));
    assert!(read.iter().any(|(_, tally)| !tally.missing.is_empty()));
}
