//! A directory with small backups: its times, its expiry, and damage in each of its files.

mod behind;
mod bucket;
mod cancellations;
mod clocks;
mod owners;

use std::fs;
use std::path::{Path, PathBuf};

use trine_store::model::Signal;
use trine_store::shard::{ArchivedLog, BlockEntry, LogPosition, Manifest};

use super::catalogue::LogFile;
use super::verified::Verified;
use super::*;
use crate::host::level::Level;
use crate::meta::{Export, encode_export};

/// Makes a backup of one shard at a log index, with one block of its own and one that all backups have.
fn back_up(directory: &Directory, time_ms: u64, index: u64) {
    back_up_at(Level::SECOND, directory, time_ms, index);
}

/// The same for a shard of some level, in a cluster that was at level 2 when it began the backup.
fn back_up_at(level: Level, directory: &Directory, time_ms: u64, index: u64) {
    let block = |digest: u128| {
        let (content, file) = (digest.to_le_bytes(), format!("{digest}.trnb"));
        let (bytes, crc) = (16, crc32fast::hash(&content));
        let (facts, series, min_time, max_time, made_at, window_ms) = Default::default();
        let entry = BlockEntry {
            signal: Signal::Logs,
            file,
            bytes,
            crc,
            facts,
            series,
            min_time,
            max_time,
            digest,
            made_at,
            window_ms,
            cold: None,
        };
        directory.write(&directory.block(&entry), &content).unwrap();
        entry
    };
    let (id, position) = (id_of(time_ms), LogPosition { index, ..LogPosition::default() });
    let manifest = Manifest { level, position, blocks: vec![block(0), block(index.into())], ..Manifest::default() };
    directory.write(&directory.manifest(&id, 0), &manifest.encode()).unwrap();
    directory.write(&directory.metadata(&id), &encode_export(&Export::default())).unwrap();
    let marks = vec![Mark { shard: 0, index }];
    directory.complete(Catalogue { id, time_ms, level: 2, marks, ..Catalogue::default() }).unwrap();
}

fn archive(directory: &Directory, indexes: std::ops::Range<u64>) {
    let mut log = ArchivedLog::new(0, indexes.start);
    indexes.for_each(|_| log.push(b""));
    directory.write_log(&log).unwrap();
}

/// Backups at 1, 2 and 3 s. The log between the last two has a gap.
fn three_backups() -> (tempfile::TempDir, Directory) {
    let root = tempfile::tempdir().unwrap();
    let directory = Directory::new(root.path().to_str().unwrap(), None).unwrap();
    fill(&directory);
    (root, directory)
}

fn fill(directory: &Directory) {
    directory.claim("c", Level::SECOND).unwrap();
    back_up(directory, 1_000, 10);
    [9..15, 13..21, 25..35].into_iter().for_each(|indexes| archive(directory, indexes));
    back_up(directory, 2_000, 20);
    back_up(directory, 3_000, 30);
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn damage(directory: &Directory) -> Vec<String> {
    let found =
        Verification::of(directory, None).and_then(|mut all| all.run(&Meter::new(0), u64::MAX).map(|()| all.damage));
    found.unwrap_or_else(|error| vec![error]).iter().map(ToString::to_string).collect()
}

#[test]
fn only_times_with_whole_logs_can_be_restored() {
    let (_root, directory) = three_backups();
    let base =
        |at_ms| Point::find(&directory, at_ms).map(|point| point.base.time_ms).map_err(|error| error.to_string());
    assert_eq!([None, Some(1_000), Some(1_500), Some(2_000)].map(base), [Ok(3_000), Ok(1_000), Ok(1_000), Ok(2_000)]);
    let available = "1970-01-01T00:00:01.000Z to 1970-01-01T00:00:02.000Z, 1970-01-01T00:00:03.000Z";
    for outside in [999, 2_500, 3_001] {
        assert!(base(Some(outside)).unwrap_err().ends_with(available), "{outside}");
    }
    assert_eq!(directory.list().unwrap().find("1970-01-01T00:00:02Z").unwrap(), "19700101T000002.000Z");
}

#[test]
fn the_archive_of_a_shard_goes_on_behind_its_files_or_its_mark() {
    let root = tempfile::tempdir().unwrap();
    let directory = Directory::new(root.path().to_str().unwrap(), None).unwrap();
    directory.claim("c", Level::SECOND).unwrap();
    let first = |shard| directory.first_unarchived(shard, 99).unwrap();
    assert_eq!(first(0), 100);
    back_up(&directory, 1_000, 10);
    assert_eq!([first(0), first(1)], [11, 0]);
    archive(&directory, 11..15);
    assert_eq!(first(0), 15);
}

#[test]
fn a_changed_byte_anywhere_is_found_and_its_file_is_named() {
    let (root, directory) = three_backups();
    assert_eq!(damage(&directory), [""; 0]);
    for path in files(root.path()) {
        let sound = fs::read(&path).unwrap();
        for at in (0..sound.len()).step_by(7).chain([sound.len() - 1]) {
            let mut bytes = sound.clone();
            bytes[at] ^= 0x20;
            fs::write(&path, bytes).unwrap();
            let found = damage(&directory);
            assert!(
                matches!(&found[..], [one] if one.starts_with(path.to_str().unwrap())),
                "{path:?} at {at}: {found:?}"
            );
        }
        fs::write(&path, sound).unwrap();
    }
}

#[test]
fn expiry_keeps_the_newest_backup_its_blocks_and_the_log_behind_it() {
    let (root, directory) = three_backups();
    let long_ago = std::time::SystemTime::UNIX_EPOCH;
    for path in files(root.path()).into_iter().filter(|path| !path.ends_with("catalogue")) {
        fs::File::open(path).unwrap().set_modified(long_ago).unwrap();
    }
    directory.pin(&id_of(2_000)).unwrap();
    assert_eq!(directory.expire(u64::MAX).unwrap(), 1);
    fs::remove_file(directory.backups().join(id_of(2_000)).join("restoring")).unwrap();
    assert_eq!(directory.expire(u64::MAX).unwrap(), 1);
    assert_eq!(damage(&directory), [""; 0]);
    assert_eq!(files(&directory.blocks()).len(), 2);
    assert_eq!(directory.log_files(0).unwrap(), [LogFile { shard: 0, first: 25, end: 35 }]);
    assert_eq!(directory.names(&directory.backups()).unwrap(), [id_of(3_000)]);
}

#[test]
fn a_backup_has_the_level_of_its_data_and_no_lower_cluster_restores_it() {
    let (root, directory) = three_backups();
    archive(&directory, 35..41);
    directory.claim("c", Level::THIRD).unwrap();
    back_up_at(Level::THIRD, &directory, 4_000, 40);
    let head = |path: PathBuf| fs::read_to_string(path).unwrap().lines().next().unwrap().to_owned();
    assert_eq!(head(root.path().join("trine-backup")), "trine-backup level 2");
    assert_eq!(head(directory.catalogue(&id_of(3_000))), "trine-backup level 2");
    assert_eq!(head(directory.catalogue(&id_of(4_000))), "trine-backup level 3");
    let fits = |at_ms, level| Point::find(&directory, Some(at_ms)).unwrap().check_level(level).is_ok();
    assert_eq!([3_000, 3_500, 4_000].map(|at_ms| fits(at_ms, Level::SECOND)), [true, false, false]);
    assert_eq!([3_000, 3_500, 4_000].map(|at_ms| fits(at_ms, Level::THIRD)), [true; 3]);
}

#[test]
fn a_directory_of_another_cluster_or_level_is_refused_by_name() {
    let (root, directory) = three_backups();
    assert!(matches!(directory.check_for("other"), Err(BackupError::OtherCluster { cluster, .. }) if cluster == "c"));
    let body = "trine-backup level 99\n{}\n";
    fs::write(directory.catalogue(&id_of(3_000)), format!("{body}{:08x}\n", crc32fast::hash(body.as_bytes()))).unwrap();
    assert!(matches!(Point::find(&directory, None), Err(BackupError::NewerLevel { level: 99, .. })));
    fs::remove_file(root.path().join("trine-backup")).unwrap();
    assert!(matches!(directory.cluster(), Err(BackupError::NoMarker { .. })));
}

#[test]
fn shares_reach_every_file_and_a_damaged_block_is_not_reused_until_it_is_sound() {
    let (root, directory) = three_backups();
    let share = |bytes_min| {
        let mut share = Verification::of(&directory, None).unwrap();
        share.keep_share(0.0, bytes_min).unwrap();
        share.run(&Meter::new(0), u64::MAX).unwrap();
        share.record(7).unwrap();
        directory.damaged_files().unwrap().len()
    };
    let block = directory.read_manifest(&id_of(1_000), 0).unwrap().blocks.remove(1);
    let is_reused = || Stored::list(&directory).unwrap().find(&directory, &block).is_some();
    let sound = fs::read(directory.block(&block)).unwrap();
    fs::write(directory.block(&block), [1; 16]).unwrap();
    let found: Vec<usize> = files(root.path()).iter().map(|_| share(1)).collect();
    assert!(found.is_sorted() && found[0] == 0 && found.ends_with(&[1]), "{found:?}");
    assert!(!is_reused());
    let shown = directory.overview().unwrap().backups;
    let shown: Vec<_> = shown.iter().map(|backup| (backup.is_damaged, backup.restorable_from_ms)).collect();
    assert_eq!(shown, [(true, 1_000), (false, 2_000), (false, 3_000)]);
    fs::write(directory.block(&block), sound).unwrap();
    assert_eq!((share(0), is_reused()), (0, true));
}

#[test]
fn the_result_of_verifications_keeps_its_bytes() {
    let (root, directory) = three_backups();
    assert_eq!(directory.verified().unwrap(), Verified::default());
    let kept = "trine-backup level 3\n{\"time_ms\":7,\"last\":\"blocks/a\",\"damaged\":[\"blocks/b\"]}\n378aaf61\n";
    fs::write(root.path().join("verified"), kept).unwrap();
    assert_eq!(directory.damaged_files().unwrap(), [root.path().join("blocks/b")].into());
    directory.note_damage(&[], |_| {}).unwrap();
    assert_eq!(fs::read_to_string(root.path().join("verified")).unwrap(), kept);
}

#[test]
fn a_backup_without_a_block_needs_level_3_and_spares_the_newest_sound_one() {
    let (_root, directory) = three_backups();
    let newest = directory.list().unwrap().backups.pop().unwrap();
    fs::remove_file(directory.block(&directory.read_manifest(&newest.id, 0).unwrap().blocks[1])).unwrap();
    fs::remove_file(directory.catalogue(&newest.id)).unwrap();
    assert!(directory.complete(newest.clone()).is_err() && !directory.catalogue(&newest.id).exists());
    let (_, missing) = directory.complete(Catalogue { level: 3, ..newest }).unwrap();
    directory.note_damage(&missing, |_| {}).unwrap();
    directory.expire(u64::MAX).unwrap();
    assert_eq!(directory.names(&directory.backups()).unwrap(), [2_000, 3_000].map(id_of));
}

#[test]
fn the_note_of_successors_keeps_its_bytes_and_ends_with_the_next_backup() {
    let (root, directory) = three_backups();
    let missing = || directory.missing_note(vec!["/b".to_owned()]).unwrap();
    directory.write_successors(&missing().unwrap()).unwrap();
    let kept = "trine-backup level 4\n{\"after\":\"19700101T000003.000Z\",\"to\":[\"/b\"]}\nb3a86fc5\n";
    assert_eq!(fs::read_to_string(root.path().join("successors")).unwrap(), kept);
    assert_eq!((missing(), directory.successors().unwrap()), (None, vec!["/b".to_owned()]));
    back_up(&directory, 4_000, 40);
    assert_eq!(directory.successors().unwrap(), [""; 0]);
}

#[test]
fn expiry_without_a_schedule_spares_the_newest_backup_and_one_on_its_way() {
    let (_root, directory) = three_backups();
    for time_ms in [4_000, 9_000] {
        directory.write(&directory.manifest(&id_of(time_ms), 0), b"begun").unwrap();
    }
    assert_eq!(directory.expire_idle(8_000).unwrap(), 2);
    assert_eq!(directory.backup_ids().unwrap(), [3_000, 9_000].map(id_of));
}
