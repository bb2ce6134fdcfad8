//! Archives and backups with the times of wrong clocks.

use trine_store::shard::ShardConfig;

use super::behind::tail;
use super::*;
use crate::host::clock::unix_ms;

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: u64 = 365 * 24 * HOUR_MS;

fn empty() -> (tempfile::TempDir, Directory) {
    let root = tempfile::tempdir().unwrap();
    let directory = Directory::new(root.path().to_str().unwrap(), None).unwrap();
    directory.claim("c", Level::THIRD).unwrap();
    (root, directory)
}

/// Makes a backup of one shard, whose mark has this stamp.
pub(super) fn back_up_marked(directory: &Directory, time_ms: u64, (index, stamp_ms): (u64, u64)) {
    back_up_at(Level::THIRD, directory, time_ms, index);
    let id = id_of(time_ms);
    directory.write_manifest(&id, Manifest { time_ms: stamp_ms, ..directory.read_manifest(&id, 0).unwrap() }).unwrap();
    let mut export = Export::default();
    (export.state.cluster, export.state.slots) = ("c".to_owned(), vec![(0, 0)]);
    directory.write(&directory.metadata(&id), &encode_export(&export)).unwrap();
}

pub(super) fn archive_stamps(directory: &Directory, first: u64, stamps_ms: &[u64]) {
    for (index, stamp_ms) in (first..).zip(stamps_ms) {
        let tail = tail(0, index, *stamp_ms, &[]);
        directory.write_log(&tail.log).unwrap();
        let mut tails = NodeTails::default();
        tails.add(directory, &tail).unwrap();
        directory.write_node_tails(1, &tails).unwrap();
    }
}

pub(super) fn plan(directory: &Directory, at_ms: Option<u64>) -> Result<CheckedPoint, BackupError> {
    Point::choose(directory, &RestoreWish { at_ms, ..RestoreWish::default() }, Level::FOURTH)
}

/// Index of the last entry that a replica restores.
pub(super) fn last_entry(directory: &Directory, planned: &CheckedPoint) -> u64 {
    let point = Point::on_route(directory, planned.point.at_ms, planned.point.route()).unwrap();
    let (slots, work) = (planned.tables.state.slots_of(0).unwrap(), tempfile::tempdir().unwrap());
    point.shard(slots, work.path(), ShardConfig::default()).unwrap().position.index - 1
}

#[test]
fn a_restore_passes_wrong_stamps_and_still_stops_at_its_time() {
    let start_ms = unix_ms() - 60_000;
    for wrong_ms in [start_ms + 20_000, start_ms + HOUR_MS, start_ms + YEAR_MS, start_ms - HOUR_MS, 0] {
        let (_root, directory) = empty();
        back_up_marked(&directory, start_ms, (10, start_ms));
        let stamps = [start_ms + 1_000, wrong_ms + 2_000, wrong_ms + 4_000, start_ms + 5_000, start_ms + 9_000];
        archive_stamps(&directory, 11, &stamps);
        let restored = |ms: u64| last_entry(&directory, &plan(&directory, Some(start_ms + ms)).unwrap());
        assert_eq!([500, 2_000, 4_000, 8_999].map(restored), [10, 12, 13, 14], "{wrong_ms}");
        back_up_marked(&directory, start_ms + 9_000, (15, start_ms + 9_000));
        assert_eq!([500, 2_000, 4_000, 8_999].map(restored), [10, 12, 13, 14], "{wrong_ms}, between backups");
    }
}

#[test]
fn an_archive_that_ends_with_wrong_stamps_is_restored_whole_and_later_entries_change_nothing() {
    let start_ms = unix_ms() - 60_000;
    for wrong_ms in [start_ms + HOUR_MS, start_ms - HOUR_MS] {
        let (_root, directory) = empty();
        back_up_marked(&directory, start_ms, (10, start_ms));
        archive_stamps(&directory, 11, &[start_ms + 1_000, wrong_ms + 2_000, wrong_ms + 4_000]);
        let planned = plan(&directory, None).unwrap();
        assert!((start_ms + 4_000..=unix_ms()).contains(&planned.point.at_ms));
        archive_stamps(&directory, 14, &[start_ms + 5_000]);
        assert_eq!(last_entry(&directory, &planned), 13);
    }
}

#[test]
fn backups_and_tables_in_the_future_are_read_at_their_true_times_and_then_renamed() {
    let (_root, directory) = empty();
    let times = [60_000, 50_000, 40_000, 30_000, 20_000].map(|age_ms| unix_ms() - age_ms);
    archive_stamps(&directory, 10, &times);
    for (at, time_ms) in [times[0], times[1] + YEAR_MS, times[1] + YEAR_MS + 1].into_iter().enumerate() {
        back_up_marked(&directory, time_ms, (10 + at as u64, times[at]));
    }
    directory.write(&directory.tables_at(times[2] + YEAR_MS), &encode_export(&Export::default())).unwrap();
    let restored =
        || [Some(times[1] + 1), Some(times[3]), None].map(|at| last_entry(&directory, &plan(&directory, at).unwrap()));
    assert_eq!(restored(), [11, 13, 13]);
    assert!(plan(&directory, None).unwrap().warnings[0].contains("a wrong clock has dated"));
    assert_eq!(directory.mend_dates().unwrap(), 2);
    directory.expire(0).unwrap();
    assert_eq!(directory.backup_ids().unwrap(), times.map(id_of)[..3]);
    assert!(matches!(directory.table_times().unwrap()[..], [time_ms] if time_ms <= unix_ms()));
    assert_eq!((restored(), damage(&directory).len()), ([11, 13, 13], 0));
}

#[test]
fn a_clock_that_is_behind_renames_no_backup() {
    let (_root, directory) = empty();
    let first_ms = unix_ms() - HOUR_MS / 2;
    for index in 0..4 {
        back_up_marked(&directory, first_ms + index * HOUR_MS, (index + 1, first_ms + index * HOUR_MS));
    }
    assert_eq!(directory.mend_dates().unwrap(), 0);
}

#[test]
fn a_restoring_node_whose_clock_is_behind_gets_the_whole_archive() {
    let (_root, directory) = empty();
    let (start_ms, end_ms) = (unix_ms() - HOUR_MS, unix_ms() + HOUR_MS);
    back_up_marked(&directory, start_ms, (10, start_ms));
    archive_stamps(&directory, 11, &[start_ms + 1_000, end_ms - 1_000, end_ms]);
    let written = std::time::UNIX_EPOCH + std::time::Duration::from_millis(end_ms);
    for tail in directory.tails().read_dir().unwrap() {
        fs::File::open(tail.unwrap().path()).unwrap().set_modified(written).unwrap();
    }
    let planned = plan(&directory, None).unwrap();
    assert_eq!((planned.point.at_ms, last_entry(&directory, &planned)), (end_ms - 1, 12));
}
