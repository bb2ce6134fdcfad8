//! Directories without their marker, inside each other, and with two histories.

use trine_test_kit::BucketMock;

use super::clocks::{archive_stamps, back_up_marked, last_entry, plan};
use super::*;

/// Runs a test on a file system and in a bucket. The directory has a backup at 1 s and index 10.
fn in_both(test: impl Fn(&Directory)) {
    let (root, store) = (tempfile::tempdir().unwrap(), BucketMock::start());
    for directory in [Directory::new(root.path().to_str().unwrap(), None).unwrap(), bucket::home(&store)] {
        directory.claim("c", Level::THIRD).unwrap();
        back_up_marked(&directory, 1_000, (10, 1_000));
        test(&directory);
    }
}

#[test]
fn a_lost_marker_is_named_stops_no_restore_and_only_its_cluster_writes_it_again() {
    in_both(|directory| {
        for state in ["missing", "damaged"] {
            match state {
                "missing" => directory.remove(&directory.marker()).unwrap(),
                _ => directory.write(&directory.marker(), b"noise").unwrap(),
            }
            let named = format!("trine-backup is {state}");
            assert!(directory.cluster().unwrap_err().to_string().contains(&named));
            assert!(plan(directory, None).unwrap().warnings[0].contains(&named));
            assert!(matches!(directory.claim("other", Level::THIRD), Err(BackupError::OtherCluster { .. })));
            directory.claim("c", Level::THIRD).unwrap();
            assert_eq!(directory.cluster().unwrap(), "c");
        }
    });
}

#[test]
fn a_new_directory_inside_another_is_refused_and_an_old_one_outlasts_the_expiry() {
    in_both(|directory| {
        for inner in ["backups/new", "blocks/a/b", "log/0/new", "objects", "tails/new"] {
            let refused = directory.child(inner).unwrap().claim("other", Level::THIRD);
            assert!(matches!(refused, Err(BackupError::Nested { .. })), "{inner}: {refused:?}");
        }
        directory.child("beside").unwrap().claim("other", Level::THIRD).unwrap();
        let old = ["backups/old", "blocks/old"].map(|inner| directory.child(inner).unwrap());
        for old in &old {
            directory.read(&directory.marker(), |bytes| old.write(&old.marker(), bytes)).unwrap();
        }
        back_up_marked(directory, 2_000, (20, 2_000));
        assert_eq!(directory.expire(u64::MAX).unwrap(), 1);
        assert_eq!(old.map(|old| old.cluster().unwrap()), ["c"; 2]);
    });
}

#[test]
fn a_fork_needs_a_named_time_and_the_next_history_has_its_own_logs() {
    in_both(|first| {
        archive_stamps(first, 11, &[1_100, 1_200, 1_300, 1_400]);
        first.note_fork().unwrap();
        assert!(matches!(plan(first, None), Err(BackupError::Forked { .. })));
        assert!(plan(first, Some(1_250)).unwrap().warnings[0].contains("two clusters"));
        assert!(damage(first)[0].contains("two clusters"));

        let second = first.in_history(7);
        back_up_marked(&second, 2_000, (11, 2_000));
        archive_stamps(&second, 12, &[2_100, 2_200]);
        let kept = first.read(&first.catalogue(&id_of(2_000)), |bytes| Ok(bytes.to_vec())).unwrap();
        assert!(
            String::from_utf8(kept)
                .unwrap()
                .contains(r#""previous":null,"logs":[],"log_bytes":0,"tables":[],"history":7}"#)
        );
        assert_eq!(second.expire(0).unwrap(), 0);
        assert_eq!(last_entry(first, &plan(first, Some(1_350)).unwrap()), 13);
        assert_eq!(second.expire(u64::MAX).unwrap(), 1);
        let newest = plan(first, None).unwrap();
        assert_eq!((last_entry(first, &newest), newest.warnings.len()), (12, 0));
        assert_eq!((first.log_files(0).unwrap().len(), damage(first).len()), (0, 0));
    });
}

#[test]
fn logs_of_level_3_that_do_not_lead_to_their_backup_are_refused() {
    in_both(|directory| {
        archive_stamps(directory, 11, &[1_100, 2_200, 2_300]);
        back_up_marked(directory, 2_000, (12, 2_000));
        for at_ms in [None, Some(1_500), Some(2_100)] {
            assert!(matches!(plan(directory, at_ms), Err(BackupError::Mixed { .. })), "{at_ms:?}");
        }
        assert_eq!([1_000, 2_000].map(|at_ms| plan(directory, Some(at_ms)).unwrap().warnings.len()), [0, 1]);
    });
}
