//! Blocks that the tests write by themselves, whole and damaged. The tests of the program read those of a real Prometheus.
use std::fs::File;
use std::path::Path;

use trine_protocol::chunk;
use trine_store::codec::{put_bytes, put_ivarint, put_uvarint};

use super::{Folder, chunks, index, tombstones};
use crate::error::Error;
use crate::import::intake::{Intake, Pass};
use crate::import::mutation::mutations;
use crate::import::tally::{Place, Position, Seen, Signal, Tally};
use crate::transfer::Range;

/// Samples of each series, at the times from 0 ms on, in two chunks.
const SAMPLES: u64 = 10;
const SERIES: u64 = 30;
const FILES: [&str; 3] = ["index", "chunks/000001", "tombstones"];

impl Folder for &Path {
    fn open(&self, name: &str) -> Result<std::io::Result<File>, Error> {
        Ok(File::open(self.join(name)))
    }
}

fn of_path(dir: &Path) -> Result<(Seen, Tally), Error> {
    let position = Position::new(Range { start_ms: i64::MIN, end_ms: i64::MAX });
    let mut intake = Intake::of_system(Pass::Check, "", Signal::Metrics, position);
    intake.begin_block(String::new(), serde_json::Value::Null, [0.0, 1.0], true);
    super::read(&dir, |_| {}, Place::default(), &mut intake)?;
    Ok((intake.end()?, intake.finish()?))
}

fn header((magic, version): (u32, u8)) -> Vec<u8> {
    [&magic.to_be_bytes()[..], &[version]].concat()
}

fn put_checked(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(bytes);
    out.extend(crc32c::crc32c(bytes).to_be_bytes());
}

/// The symbols are `__name__`, then `unused` others, then the name of each series.
fn symbols(unused: u64) -> Vec<u8> {
    let mut table = ((1 + unused + SERIES) as u32).to_be_bytes().to_vec();
    put_bytes(&mut table, b"__name__");
    (0..unused).for_each(|_| put_bytes(&mut table, b"x"));
    (0..SERIES).for_each(|number| put_bytes(&mut table, format!("m{number}").as_bytes()));
    table
}

/// Appends the chunks of a series, and returns its entry.
fn entry(name: u64, chunks: &mut Vec<u8>) -> Vec<u8> {
    let mut entry = Vec::new();
    [1, 0, name, 2].into_iter().for_each(|number| put_uvarint(&mut entry, number));
    let first = chunks.len() as u64;
    for start in [0, 5] {
        // The numbers 0 and 1 need no care for their sign, and the difference of the references is doubled for it.
        let reference = if start == 0 { first } else { 2 * (chunks.len() as u64 - first) };
        [u64::from(start > 0), 4, reference].into_iter().for_each(|number| put_uvarint(&mut entry, number));
        let data = chunk::encode(&[0, 1, 2, 3, 4].map(|n| start + n), &[1.0, 2.0, 2.0, 4.5, 0.0]);
        put_uvarint(chunks, data.len() as u64);
        put_checked(chunks, &[&[1], &data[..]].concat());
    }
    entry
}

/// Writes a block in which each series has lost its samples at 4 and 5 ms. `change` gets the entry of the first series.
fn write(dir: &Path, unused: u64, change: impl Fn(&mut Vec<u8>)) {
    let (mut index, mut chunks) = (header(index::FORMAT), [header(chunks::FORMAT), vec![0; 3]].concat());
    let table = symbols(unused);
    index.extend((table.len() as u32).to_be_bytes());
    put_checked(&mut index, &table);
    let start = index.len() as u64;
    let mut stones = Vec::new();
    for number in 0..SERIES {
        index.resize(index.len().next_multiple_of(16), 0);
        let mut stone = Vec::new();
        put_uvarint(&mut stone, index.len() as u64 / 16);
        [4, 5].into_iter().for_each(|time_ms| put_ivarint(&mut stone, time_ms));
        stones.insert(if number % 2 == 0 { 0 } else { stones.len() }, stone);
        let mut entry = entry(1 + unused + number, &mut chunks);
        if number == 0 {
            change(&mut entry);
        }
        put_uvarint(&mut index, entry.len() as u64);
        put_checked(&mut index, &entry);
    }
    let end = index.len() as u64;
    put_checked(&mut index, [5, start, 0, end, end, end].map(u64::to_be_bytes).as_flattened());
    let mut tombstones = header(tombstones::FORMAT);
    put_checked(&mut tombstones, &stones.concat());
    std::fs::create_dir_all(dir.join("chunks")).expect("a directory can be made");
    for (name, bytes) in FILES.into_iter().zip([index, chunks, tombstones]) {
        std::fs::write(dir.join(name), bytes).expect("a file can be written");
    }
}

#[test]
fn more_symbols_and_tombstones_than_memory_keeps_are_read() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), 1_100_000, |_| {});
    let (seen, tally) = of_path(dir.path()).unwrap();
    assert_eq!((seen.facts, tally.deleted, tally.missing.len()), (SERIES * (SAMPLES - 2), SERIES * 2, 0));
    let file = File::open(dir.path().join("index")).unwrap();
    let (mut index, mut series) = (index::Index::open(file, 0).unwrap(), index::Series::default());
    for number in 0..SERIES {
        assert!(matches!(index.next(&mut series), index::Next::Series));
        assert_eq!(series.labels.to_string(), format!("{{__name__=\"m{number}\"}}"));
    }
}

#[test]
fn damage_costs_only_the_part_that_it_is_in() {
    let dir = tempfile::tempdir().unwrap();
    let first_series = (5 + 4 + symbols(0).len() + 4).next_multiple_of(16);
    let whole = SERIES * (SAMPLES - 2);
    for (name, offset, facts, reason) in [
        ("index", first_series, whole - 8, "damaged part[s] of [an index|indexes]"),
        ("index", 20, 0, super::UNREADABLE),
        ("chunks/000001", 12, whole - 4, "damaged chunk[s]"),
        ("tombstones", 7, 0, super::UNREADABLE),
    ] {
        write(dir.path(), 0, |_| {});
        let mut bytes = std::fs::read(dir.path().join(name)).unwrap();
        bytes[offset] ^= 0x44;
        std::fs::write(dir.path().join(name), bytes).unwrap();
        let (seen, tally) = of_path(dir.path()).unwrap();
        assert_eq!((seen.facts, tally.missing), (facts, [(reason.to_owned(), 1)].into()), "{name} at {offset}");
    }
}

#[test]
fn a_mutated_file_loses_nothing_in_silence() {
    let dir = tempfile::tempdir().unwrap();
    for name in FILES {
        write(dir.path(), 0, |_| {});
        let whole = std::fs::read(dir.path().join(name)).unwrap();
        for (seed, bytes) in mutations(&whole).enumerate() {
            std::fs::write(dir.path().join(name), bytes).unwrap();
            let (seen, tally) = of_path(dir.path()).unwrap();
            assert!(seen.facts <= SERIES * (SAMPLES - 2), "{name}, seed {seed}");
            assert!(seen.facts == SERIES * (SAMPLES - 2) || !tally.missing.is_empty(), "{name}, seed {seed}");
        }
    }
}

#[test]
fn a_wrong_series_with_a_right_checksum_leaves_the_others_whole() {
    let dir = tempfile::tempdir().unwrap();
    let whole = entry(1, &mut vec![0; 8]);
    for (seed, bytes) in mutations(&whole).enumerate() {
        write(dir.path(), 0, |entry| entry.clone_from(&bytes));
        assert!(of_path(dir.path()).unwrap().0.facts >= (SERIES - 1) * (SAMPLES - 2), "seed {seed}");
    }
}
