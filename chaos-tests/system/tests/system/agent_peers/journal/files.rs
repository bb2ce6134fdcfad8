//! The merged entries of real files, compared with those of `journalctl`.
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rand::{RngExt, SeedableRng};
use trine_agent::journal::probe::{self, Found, Reading, VALUE_BYTES_MAX};

use super::real::*;

/// Everything that is new for a reader.
trait Rest {
    fn all(&mut self) -> Vec<Found>;

    fn numbers(&mut self) -> Vec<u64> {
        self.all().iter().map(|entry| str::from_utf8(message(entry)).unwrap().parse().unwrap()).collect()
    }
}

impl Rest for Reading {
    fn all(&mut self) -> Vec<Found> {
        self.take(usize::MAX)
    }
}

fn message(entry: &Found) -> &[u8] {
    &entry.1.iter().find(|(name, _)| name == "MESSAGE").unwrap().1
}

fn all(range: Range<u64>) -> Vec<u64> {
    range.collect()
}

fn patch(file: &Path, offset: u64, bytes: &[u8]) {
    std::fs::OpenOptions::new().write(true).open(file).unwrap().write_all_at(bytes, offset).unwrap();
}

fn entry_offset(file: &Path, index: u64) -> u64 {
    probe::entry_offset(file, index).unwrap()
}

#[test]
fn regular_and_compact_files_have_the_entries_of_journalctl() {
    let long = "a long text ".repeat(500);
    let odd: &[(&str, &[u8])] =
        &[("MESSAGE", b"two\nlines \xff\0"), ("TAG", b"a"), ("TAG", b"b"), ("EMPTY", b""), ("LONG", long.as_bytes())];
    for (is_compact, flag) in [("0", 0), ("1", 0x10)] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("system.journal");
        let entries = [numbered(0..300), entry_at(START_US + 300, BOOT, odd)].concat();
        write_with(writer(&file).env("SYSTEMD_JOURNAL_COMPACT", is_compact), &entries);
        assert_eq!(std::fs::read(&file).unwrap()[12] & 0x18, flag | 0x08, "flags of the compact form and of zstd");
        let mut reading = Reading::since(folder.path(), 0);
        let found = reading.all();
        assert_eq!((found.len(), reading.troubles), (301, vec![]));
        assert_eq!(found, journalctl(folder.path(), &[]));
    }
}

/// The writer knows only zstd, so the test compresses a field of its file, and `journalctl` confirms the result.
#[test]
fn fields_in_xz_and_lz4_are_those_of_journalctl() {
    let text = "a long text ".repeat(500);
    let field = format!("MESSAGE={text}").into_bytes();
    // The field as liblzma compresses it with the settings of journald.
    let xz = "fd377a585a000000ff12d9410200210110000000a8708e86e0177700375d00269146acd06f74b8a5fe8b3d3afc005395ef31\
        14dfbdcb7d90d85121012b94232228886c5bd3c9959c09ac8cad629e0b068ae603d5ab00000000014bf82e000000e3ed639e\
        a8000afc020000000000595a";
    let lz4 = [&(field.len() as u64).to_le_bytes()[..], &lz4_flex::block::compress(&field)].concat();
    for (flag, packed) in [(1, hex::decode(xz).unwrap()), (2, lz4)] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("system.journal");
        let entry = entry_at(START_US, BOOT, &[("MESSAGE", text.as_bytes())]);
        write_with(writer(&file).arg("--compress=no").env("SYSTEMD_JOURNAL_COMPACT", "0"), &entry);
        let bytes = std::fs::read(&file).unwrap();
        let payload = memchr::memmem::find(&bytes, &field).unwrap() as u64;
        patch(&file, 12, &[bytes[12] | flag]);
        patch(&file, payload - 63, &[flag]);
        patch(&file, payload - 56, &(64 + packed.len() as u64).to_le_bytes());
        patch(&file, payload, &packed);
        let found = Reading::since(folder.path(), 0).all();
        assert_eq!(message(&found[0]), text.as_bytes());
        assert_eq!(found, journalctl(folder.path(), &[]));
    }
}

#[test]
fn a_long_field_is_cut() {
    let mut random = rand::rngs::StdRng::seed_from_u64(1);
    let text = hex::encode((0..VALUE_BYTES_MAX * 3).map(|_| random.random()).collect::<Vec<u8>>());
    for compress in ["--compress=yes", "--compress=no"] {
        let folder = tempfile::tempdir().unwrap();
        let entry = entry_at(START_US, BOOT, &[("MESSAGE", text.as_bytes())]);
        write_with(writer(&folder.path().join("system.journal")).arg(compress), &entry);
        let found = Reading::since(folder.path(), 0).all();
        assert!(message(&found[0]) == &text.as_bytes()[..VALUE_BYTES_MAX], "{compress}");
    }
}

#[test]
fn files_are_merged_in_order_and_every_position_resumes_exactly() {
    let folder = tempfile::tempdir().unwrap();
    let machine = folder.path().join("0123456789abcdef0123456789abcdef");
    std::fs::create_dir(&machine).unwrap();
    let system = [numbered([0, 2, 3]), rotating(6), numbered([8, 9]), rotating(11), numbered([13])].concat();
    write(&machine.join("system.journal"), &system);
    write(&machine.join("user-1000.journal"), &numbered([1, 4, 5, 7, 10, 12]));
    assert_eq!(archived(&machine).len(), 2);
    let expected = journalctl(&machine, &[]);
    assert_eq!(Reading::since(folder.path(), 0).numbers(), all(0..14));
    for count in 0..=expected.len() {
        let mut first = Reading::since(folder.path(), 0);
        let mut found = first.take(count);
        let mut second = first.restarted();
        found.extend(second.all());
        assert_eq!((&found, second.troubles), (&expected, vec![]), "{count}");
    }
    for (index, (cursor, _)) in expected.iter().enumerate() {
        let found = Reading::behind(folder.path(), cursor).unwrap().all();
        assert_eq!(found, expected[index + 1..]);
    }
    assert_eq!(Reading::since(folder.path(), START_US + 7).numbers(), all(7..14));
}

#[test]
fn a_file_that_grows_and_rotates_is_followed() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("system.journal");
    let mut reading = Reading::since(folder.path(), 0);
    assert_eq!(reading.numbers(), all(0..0));
    write(&file, &numbered(0..4));
    assert_eq!(reading.numbers(), all(0..4));
    write(&file, &[numbered(4..40), rotating(40), numbered([41]), rotating(42), numbered([43])].concat());
    // The file that was open is read to its end, although it has lost its name.
    std::fs::remove_file(&archived(folder.path())[0]).unwrap();
    assert_eq!(reading.numbers(), all(4..44));
    std::fs::copy(&file, folder.path().join("copy.journal")).unwrap();
    write(&file, &numbered([44]));
    assert_eq!((reading.numbers(), reading.troubles), (vec![44], vec![]));
}

#[test]
fn entries_of_removed_files_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("system.journal"), &[numbered(0..4), rotating(4), numbered([5])].concat());
    let mut reading = Reading::since(folder.path(), 0);
    assert_eq!(reading.take(2).len(), 2);
    let mut later = reading.restarted();
    reading.take(0);
    std::fs::remove_file(&archived(folder.path())[0]).unwrap();
    assert_eq!((reading.numbers(), reading.troubles), (vec![5], vec!["vanished 3".to_owned()]));
    assert_eq!((later.numbers(), later.troubles), (vec![5], vec!["gap".to_owned()]));
}

#[test]
fn numbers_that_are_given_again_after_a_power_cut_hide_no_entry() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("system.journal");
    write(&file, &numbered(0..3));
    let on_disk = std::fs::read(&file).unwrap();
    write(&file, &numbered(3..6));
    let mut before = Reading::since(folder.path(), 0);
    assert_eq!(before.numbers(), all(0..6));
    for later in [10..12, 10..20] {
        std::fs::write(&file, &on_disk).unwrap();
        write(&file, &numbered(later.clone()));
        assert_eq!(before.restarted().numbers(), all(later));
    }
}

#[test]
fn damage_costs_only_the_entries_that_it_hits() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("system.journal");
    write(&file, &numbered(0..10));
    let offsets: Vec<u64> = (0..10).map(|index| entry_offset(&file, index)).collect();
    patch(&file, offsets[2], &[0; 64]);
    patch(&file, offsets[5] + 16, &[0xff; 8]);
    std::fs::OpenOptions::new().write(true).open(&file).unwrap().set_len(offsets[9] + 8).unwrap();
    std::fs::write(folder.path().join("text.journal"), "no journal").unwrap();
    std::fs::write(folder.path().join("new.journal"), "").unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, folder.path().join("pipe.journal"), rustix::fs::Mode::RUSR).unwrap();
    let mut reading = Reading::since(folder.path(), 0);
    assert_eq!(reading.numbers(), [0, 1, 3, 4, 6, 7, 8]);
    reading.troubles.retain(|trouble| trouble != "unreadable: not a journal file");
    assert_eq!(reading.troubles, ["skipped 1"; 3]);

    patch(&file, 13, &[1]);
    let mut reading = Reading::since(folder.path(), 0);
    assert_eq!(reading.numbers(), all(0..0));
    assert!(reading.troubles.iter().any(|trouble| trouble.contains("unknown features")), "{:?}", reading.troubles);
}

#[test]
fn no_changed_bytes_make_the_reader_panic() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("system.journal");
    write(&file, &[numbered(0..9), entry_at(START_US + 9, BOOT, &[("MESSAGE", &[b'a'; 2000])])].concat());
    let objects = entry_offset(&file, 0) as usize - 512..entry_offset(&file, 9) as usize + 512;
    let mut bytes = std::fs::read(&file).unwrap();
    let mut random = rand::rngs::StdRng::seed_from_u64(2);
    for place in (0..256).chain(objects) {
        let old = std::mem::replace(&mut bytes[place], if random.random() { 0xff } else { random.random() });
        trine_agent::journal::fuzz(&bytes);
        bytes[place] = old;
    }
}
