//! A directory in a bucket: its requests, and the failure of each of them.

use trine_bucket::{Client, ObjectStoreConfig};
use trine_test_kit::mock::reply;
use trine_test_kit::{BucketMock, now_ms};

use super::behind::tail;
use super::*;

const HOUR_MS: u64 = 3_600_000;

pub(super) fn home(store: &BucketMock) -> Directory {
    let (url, endpoint) = ("s3://abc/own".to_owned(), store.server.url.clone());
    let config = ObjectStoreConfig { url, endpoint, credentials: "keys".into(), ..ObjectStoreConfig::default() };
    let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| (name.to_owned(), "a".to_owned()));
    Directory::new(&config.url, Client::new(&config, keys.into_iter().collect(), 0).unwrap().as_ref()).unwrap()
}

fn three_backups() -> (BucketMock, Directory) {
    let store = BucketMock::start();
    let directory = home(&store);
    fill(&directory);
    (store, directory)
}

fn key_of(path: &Path) -> String {
    path.to_str().unwrap().replace("s3:/", "")
}

fn requests_of(store: &BucketMock, work: impl FnOnce()) -> usize {
    let before = store.server.requests().len();
    work();
    store.server.requests().len() - before
}

/// Runs a job once for each of its requests, and lets that one fail. The job must report an outage, and keep all files that it
/// keeps without one.
fn fail_each_request<T: std::fmt::Debug>(store: &BucketMock, job: impl Fn() -> Result<T, BackupError>) -> T {
    let before = store.state().objects.clone();
    let count = requests_of(store, || drop(job().unwrap()));
    let kept = Vec::from_iter(store.state().objects.keys().filter(|key| before.contains_key(*key)).cloned());
    for number in 0..count {
        store.state().objects.clone_from(&before);
        store.fail(number..number + 1, 404, "");
        let outcome = job();
        assert!(outcome.as_ref().is_err_and(BackupError::is_outage), "request {number}: {outcome:?}");
        assert!(kept.iter().all(|key| store.state().objects.contains_key(key)), "request {number}");
    }
    store.state().objects = before;
    job().unwrap()
}

#[test]
fn no_failed_request_counts_as_damage_or_hides_a_backup() {
    let (store, directory) = three_backups();
    let found = fail_each_request(&store, || {
        let mut all = Verification::of(&directory, None)?;
        all.keep_share(1.0, 0)?;
        all.run(&Meter::new(0), u64::MAX).map(|()| all.damage.len())
    });
    assert_eq!(found, 0);
    for (at_ms, base_ms) in [(None, 3_000), (Some(1_500), 1_000)] {
        let wish = RestoreWish { at_ms, allows_missing: true, ..RestoreWish::default() };
        let chosen = fail_each_request(&store, || {
            let mut chosen = Point::choose(&directory, &wish, Level::THIRD)?;
            chosen.point.repeat_deletions(&mut chosen.tables.state, &[])?;
            Ok((chosen.point.base.time_ms, chosen.missing.len()))
        });
        assert_eq!(chosen, (base_ms, 0));
    }
    let newest = Catalogue { level: 3, ..directory.newest(1).unwrap().remove(0) };
    directory.remove(&directory.catalogue(&newest.id)).unwrap();
    assert!(fail_each_request(&store, || directory.complete(newest.clone())).1.is_empty());
}

#[test]
fn no_failed_request_lets_a_pinned_backup_or_a_needed_file_expire() {
    let (store, directory) = three_backups();
    store.state().now_s = now_ms() / 1000;
    directory.pin(&id_of(2_000)).unwrap();
    assert_eq!(fail_each_request(&store, || directory.expire(u64::MAX)), 1);
    assert_eq!(directory.names(&directory.backups()).unwrap(), [2_000, 3_000].map(id_of));
    assert_eq!(directory.names(&directory.blocks()).unwrap().len(), 3);
    assert_eq!(damage(&directory), [""; 0]);
}

#[test]
fn an_object_is_damaged_only_if_two_reads_agree_and_the_marker_is_there() {
    let (store, directory) = three_backups();
    let entry = directory.read_manifest(&id_of(1_000), 0).unwrap().blocks.remove(0);
    let key = key_of(&directory.block(&entry));
    let local = tempfile::tempdir().unwrap();
    let fetch = || directory.fetch_block(&entry, &local.path().join("block"));
    let mut wrong = Some(reply(206, &[("content-range", "bytes 0-15/16")], vec![7; 16]));
    store.state().fault = Some(Box::new(move |_| wrong.take()));
    assert_eq!(requests_of(&store, || fetch().unwrap()), 2);
    for bytes in [vec![7; 16], Vec::new()] {
        store.state().objects.get_mut(&key).unwrap().0 = bytes.into();
        assert!(matches!(fetch(), Err(BackupError::Damaged { .. })));
    }
    let archived = || reply(403, &[], "<Error><Code>InvalidObjectState</Code></Error>");
    store.state().fault = Some(Box::new(move |request| request.path.contains("/blocks/").then(archived)));
    assert!(matches!(fetch(), Err(BackupError::Damaged { reason, .. }) if reason.contains("restore the object")));
    store.fail(0..2, 403, "AccessDenied");
    assert!(fetch().unwrap_err().is_outage());
    store.state().objects.remove(&key);
    assert_eq!(damage(&directory), [format!("s3:/{key} is damaged: the file is missing")]);
    store.state().objects.clear();
    assert!(fetch().unwrap_err().is_outage());
}

#[test]
fn a_block_with_a_wrong_checksum_never_reaches_the_bucket() {
    let (store, directory) = three_backups();
    let entry = directory.read_manifest(&id_of(1_000), 0).unwrap().blocks.remove(0);
    let local = tempfile::NamedTempFile::new().unwrap();
    fs::write(&local, [7; 16]).unwrap();
    let copy = || {
        assert_eq!(directory.store_block(local.path(), &entry, &Meter::new(0)).unwrap_err().file(), Some(local.path()))
    };
    assert_eq!(requests_of(&store, copy), 0);
}

#[test]
fn the_requests_of_a_backup_do_not_grow_with_the_older_ones() {
    let (store, directory) = three_backups();
    let is_due_after = |number: u64| {
        archive(&directory, number..number + 1);
        back_up(&directory, number * HOUR_MS, number);
        directory.upkeep_due().unwrap().is_some()
    };
    let early = requests_of(&store, || assert!(is_due_after(31)));
    let older = (0..300).map(|time_ms| (key_of(&directory.catalogue(&id_of(time_ms))), Default::default()));
    store.state().objects.extend(older);
    assert_eq!(requests_of(&store, || assert!(!is_due_after(32))), early);
    assert_eq!(Vec::from_iter((33..45).filter(|number| is_due_after(*number))), [36, 42]);
}

#[test]
fn clusters_share_the_configured_folder_and_a_reader_finds_the_only_one() {
    let store = BucketMock::start();
    let home = home(&store);
    let found = || home.clone().or_only_child(None, None).map(|found| found.name()).map_err(|error| error.to_string());
    fill(&home.clone().for_cluster("a", Some(&home)).unwrap());
    assert_eq!(found().unwrap(), "s3://abc/own/a");
    fill(&home.clone().for_cluster("b", Some(&home)).unwrap());
    assert!(found().unwrap_err().ends_with("s3://abc/own/b (newest backup 19700101T000003.000Z)"));
}

#[test]
fn a_bucket_has_the_same_files_as_a_directory() {
    let ((store, _), (root, _)) = (three_backups(), super::three_backups());
    let object =
        |path: PathBuf| (format!("/abc/own/{}", path.strip_prefix(&root).unwrap().display()), fs::read(&path).unwrap());
    let mut on_disk = Vec::from_iter(files(root.path()).into_iter().map(object));
    on_disk.sort();
    assert_eq!(
        Vec::from_iter(store.state().objects.iter().map(|(key, (bytes, _))| (key.clone(), bytes.to_vec()))),
        on_disk
    );
}

/// Writes the tails of some shards as a node. Each has one entry, whose time is a hundred times its index.
fn write_tails(directory: &Directory, node: u64, shards: &[u32], index: u64) -> Result<(), BackupError> {
    let mut tails = NodeTails::default();
    shards.iter().try_for_each(|shard| tails.add(directory, &tail(*shard, index, 100 * index, &[])))?;
    directory.write_node_tails(node, &tails)
}

#[test]
fn a_node_writes_one_object_for_its_tails_and_a_change_of_leaders_loses_none() {
    let (store, directory) = three_backups();
    let newest_ms = || Point::find(&directory, None).unwrap().at_ms;
    write_tails(&directory, 1, &[0, 1, 2], 32).unwrap();
    assert_eq!(requests_of(&store, || write_tails(&directory, 1, &[0, 1, 2], 33).unwrap()), 2, "a read and a write");
    assert_eq!(newest_ms(), 3_299);
    fail_each_request(&store, || write_tails(&directory, 1, &[1, 2], 34));
    assert_eq!(newest_ms(), 3_299, "the next leader has yet to write");
    for (node, shards, index) in [(2, &[0][..], 35), (3, &[0], 34), (2, &[], 0), (3, &[], 0)] {
        write_tails(&directory, node, shards, index).unwrap();
        assert_eq!(newest_ms(), 3_499, "node 3 is a former leader");
    }
}

#[test]
fn the_tails_of_a_node_keep_their_bytes_and_the_next_write_mends_them() {
    let (_store, directory) = three_backups();
    let path = directory.tails().join("node-1");
    let own = tail(0, 35, 3_500, &[]).encode().unwrap();
    let mut kept = [b"TRNT\x01\x00\x24", &[own.len() as u8][..], &own].concat();
    kept.extend(crc32fast::hash(&kept).to_le_bytes());
    directory.write(&path, &kept[..kept.len() - 1]).unwrap();
    let mut all = Verification::of(&directory, None).unwrap();
    all.run(&Meter::new(0), u64::MAX).unwrap();
    assert_eq!(Vec::from_iter(all.damage.iter().filter_map(BackupError::file)), [&path]);
    write_tails(&directory, 1, &[0], 35).unwrap();
    assert_eq!(directory.read(&path, |bytes| Ok(bytes.to_vec())).unwrap(), kept);
}

#[test]
fn a_folder_is_forgotten_only_without_a_pin_after_a_quiet_week_and_its_neighbour_stays() {
    let store = BucketMock::start();
    store.state().now_s = now_ms() / 1000;
    let [old, neighbour] = ["a", "ab"].map(|name| home(&store).child(name).unwrap());
    fill(&neighbour);
    let keys = || Vec::from_iter(store.state().objects.keys().cloned());
    let kept = keys();
    fill(&old);
    old.write(&old.root().join("objects/0/1-logs-0-0"), b"block").unwrap();
    write_tails(&old, 1, &[0], 35).unwrap();
    assert!(old.forget(now_ms() as u64).unwrap_err().to_string().contains("in the last week"));
    old.write_pin("drill", Default::default()).unwrap();
    store.state().objects.values_mut().for_each(|(_, time_s)| *time_s -= 8 * 24 * 3600);
    assert!(old.forget(now_ms() as u64).unwrap_err().to_string().contains("cluster drill has a pin"));
    old.remove(&old.pin_path("drill")).unwrap();
    old.forget(now_ms() as u64).unwrap();
    assert_eq!(keys(), kept);
}

#[test]
fn pins_and_notes_of_level_3_stay_readable() {
    let (_store, directory) = three_backups();
    for (name, json) in
        [("pins/new", r#"{"keys":["objects/0/a"]}"#), ("unused", r#"{"unused":{"b":{"round":1,"time_ms":2}}}"#)]
    {
        let body = format!("trine-backup level 3\n{json}\n");
        let document = format!("{body}{:08x}\n", crc32fast::hash(body.as_bytes()));
        directory.write(&directory.root().join(name), document.as_bytes()).unwrap();
    }
    assert_eq!(Vec::from_iter(directory.pinned_objects().unwrap()), ["s3://abc/own/objects/0/a"]);
    let noted = directory.notes().unwrap().unused["b"];
    assert_eq!((noted.round, noted.time_ms), (1, 2));
}
