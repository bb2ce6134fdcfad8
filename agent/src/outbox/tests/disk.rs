//! Restarts, torn writes, damage and a full disk.
use std::fs;
use std::sync::atomic::Ordering;

use super::*;
use crate::outbox::positions::{NAMES, Positions};

impl World {
    /// Leaves these lines in the folder without an acknowledgement, and with the positions from before them.
    fn crash_with(&self, texts: &[&str]) {
        drop(self.open());
        let paths = NAMES.map(|name| self.dir.path().join(name));
        let before = fs::read(&paths[0]).unwrap();
        // A request that is still on its way must not reach the test's receiver when that takes requests again.
        let away = Mock::start();
        away.answer(503);
        let outbox = self.open_with(&away.client(), BOUNDS);
        texts.iter().for_each(|text| drop(append_line(&outbox, text)));
        drop(outbox);
        paths.iter().for_each(|path| fs::write(path, &before).unwrap());
    }

    /// Opens the folder, and waits until the receiver has all that it holds.
    fn drain(&self) -> Outbox {
        self.mock.answer(204);
        let outbox = self.open();
        acknowledged(&append(&outbox, |_| {}));
        outbox
    }

    fn positions(&self) -> Option<Positions> {
        Positions::decode(&fs::read(self.dir.path().join(NAMES[0])).ok()?).unwrap()
    }
}

fn change(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

/// Changes the last place of a text, which is in the body of its request.
fn spoil(path: &Path, text: &str) {
    let offset = memchr::memmem::rfind(&fs::read(path).unwrap(), text.as_bytes()).unwrap();
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"?", offset as u64).unwrap();
}

#[test]
fn after_a_crash_the_same_bytes_are_sent_although_the_labels_have_changed() {
    let world = World::new();
    world.mock.answer(503);
    let outbox = world.open();
    append_line(&outbox, "one");
    world.mock.wait_for(|requests| !requests.is_empty());
    drop(outbox);
    world.mock.answer(204);
    let external_labels = [("zone".into(), "new".into())].into();
    let outbox = world.open_with(&ClientConfig { external_labels, ..world.mock.client() }, BOUNDS);
    assert_eq!((outbox.history(), checkpoint(&outbox)), (History::Whole, Some("one".into())));
    acknowledged(&append(&outbox, |_| {}));
    let requests = world.mock.requests();
    assert!(requests.iter().all(|request| request.body == requests[0].body));
    assert_eq!(world.mock.texts(), ["one"]);
}

#[test]
fn checkpoints_are_listed_by_prefix_and_can_be_forgotten() {
    let world = World::new();
    assert_eq!(world.open().history(), History::New);
    let outbox = world.open();
    assert_eq!(outbox.history(), History::New);
    append(&outbox, |batch| ["a/1", "a/2", "a/3", "b/1"].iter().for_each(|key| batch.mark(key, b"old")));
    append(&outbox, |batch| {
        batch.forget("a/1");
        batch.mark("a/2", b"");
    });
    let expected = [("a/2".to_owned(), vec![]), ("a/3".to_owned(), b"old".to_vec())];
    assert_eq!(outbox.checkpoints("a/"), expected);
    drop(outbox);
    assert_eq!(world.open().checkpoints("a/"), expected);
}

#[test]
fn a_position_advances_only_with_the_acknowledgement() {
    let world = World::new();
    let outbox = world.open();
    acknowledged(&append_line(&outbox, "one"));
    world.mock.answer(503);
    append_line(&outbox, "two");
    drop(outbox);
    let position = || world.positions().unwrap().checkpoints["file"].to_vec();
    assert_eq!(position(), b"one");

    // Without the segments, the source reads the second line again.
    world.segments().iter().for_each(|path| fs::remove_file(path).unwrap());
    let outbox = world.drain();
    assert_eq!((checkpoint(&outbox), world.losses()), (Some("one".into()), vec![("outbox_damaged".into(), None)]));
    acknowledged(&append_line(&outbox, "two"));
    drop(outbox);
    assert_eq!((position(), world.mock.texts()), (b"two".to_vec(), vec!["one".into(), "two".into()]));
}

#[test]
fn a_torn_last_record_takes_its_checkpoint_with_it_and_is_no_loss() {
    let tears: [fn(&mut Vec<u8>); 3] = [
        |bytes| bytes.truncate(bytes.len() - 1),
        |bytes| bytes.truncate(memchr::memmem::rfind(bytes, b"TRAR").unwrap() + 9),
        |bytes| bytes.iter_mut().rev().take(20).for_each(|byte| *byte = 0),
    ];
    for tear in tears {
        let world = World::new();
        world.crash_with(&["one", "two"]);
        change(&world.segments()[0], tear);
        let outbox = world.drain();
        assert_eq!((outbox.history(), checkpoint(&outbox)), (History::Whole, Some("one".into())));
        acknowledged(&append_line(&outbox, "two again"));
        drop(outbox);
        let outbox = world.drain();
        assert_eq!(world.mock.texts(), ["one", "two again"]);
        assert_eq!((checkpoint(&outbox), world.losses()), (Some("two again".into()), vec![]));
    }
}

#[test]
fn damage_in_the_middle_is_named_and_the_rest_is_kept() {
    let world = World::new();
    world.crash_with(&["first", "second", "third"]);
    let path = world.segments().remove(0);
    spoil(&path, "second");
    let outbox = world.drain();
    assert_eq!((world.mock.texts(), checkpoint(&outbox)), (vec!["first".into(), "third".into()], Some("third".into())));
    let [loss] = &world.status().losses[..] else { panic!("{:?}", world.losses()) };
    assert!(loss.reason == "outbox_damaged" && loss.bytes > 32, "{loss:?}");
    assert!(loss.detail.as_ref().unwrap().contains(path.to_str().unwrap()));
    acknowledged(&append_line(&outbox, "fourth"));
    eventually(|| !path.exists());
}

#[test]
fn a_request_that_rots_while_it_waits_is_counted_and_never_sent() {
    let world = World::new();
    world.mock.answer(503);
    let outbox = world.open();
    let receipts = ["first", "second", "third"].map(|text| append_line(&outbox, text));
    spoil(&world.segments()[0], "second");
    world.mock.answer(204);
    acknowledged(&receipts[2]);
    assert_eq!(world.mock.texts(), ["first", "third"]);
    assert_eq!(world.losses(), [("outbox_damaged".to_owned(), None)]);
}

#[test]
fn torn_or_zeroed_positions_lose_no_checkpoint() {
    let harms: [fn(&mut Vec<u8>); 3] = [|bytes| bytes.fill(0), |bytes| bytes.truncate(30), Vec::clear];
    for (names, harm) in
        [&NAMES[..1], &NAMES[1..], &NAMES].into_iter().zip(harms.repeat(3)).chain([(&NAMES[..], harms[0])])
    {
        let world = World::new();
        let outbox = world.open_with(&world.mock.client(), Bounds { disk_bytes: 1, ..BOUNDS });
        append(&outbox, |batch| batch.mark("idle", b"long ago"));
        acknowledged(&append_line(&outbox, "one"));
        // The records are gone now, so only positions and snapshot know the checkpoints.
        assert!(outbox.wait_for_room(PATIENCE));
        drop(outbox);
        names.iter().for_each(|name| change(&world.dir.path().join(name), harm));
        for problems in [names.len(), 0] {
            let outbox = world.drain();
            assert_eq!((outbox.history(), outbox.checkpoints("").len()), (History::Whole, 2));
            assert_eq!((checkpoint(&outbox), world.status().problems.len()), (Some("one".into()), problems));
        }
        assert_eq!((world.mock.requests().len(), world.losses()), (1, vec![]));
    }
}

#[test]
fn the_loss_of_all_checkpoints_is_told_until_there_are_new_ones() {
    let world = World::new();
    world.crash_with(&["one"]);
    let paths = NAMES.map(|name| world.dir.path().join(name));
    paths.iter().chain(&world.segments()).for_each(|path| change(path, |bytes| bytes.fill(0)));
    assert_eq!(world.open().history(), History::Damaged);
    let outbox = world.drain();
    assert_eq!((outbox.history(), checkpoint(&outbox)), (History::Damaged, None));
    append_line(&outbox, "two");
    drop(outbox);
    assert_eq!(world.open().history(), History::Whole);
}

#[test]
fn a_full_disk_makes_sources_wait_and_loses_nothing() {
    let world = World::new();
    let outbox = world.open();
    acknowledged(&append_line(&outbox, "one"));
    outbox.shared.folder.free_bytes.store(10, Ordering::SeqCst);
    let mut batch = outbox.batch();
    batch.push(line(b"two"));
    let receipt = outbox.try_append(&mut batch).unwrap();
    eventually(|| !outbox.has_room());
    assert!(world.status().clients[0].last_error.as_ref().unwrap().contains(".segment"));
    // The outbox gives back all that it can.
    eventually(|| world.segments().is_empty());
    assert!(!receipt.is_durable() && world.mock.texts() == ["one"]);

    outbox.shared.folder.free_bytes.store(u64::MAX, Ordering::SeqCst);
    acknowledged(&receipt);
    assert!(outbox.wait_for_room(PATIENCE));
    drop(outbox);
    let outbox = world.drain();
    assert_eq!((world.mock.texts(), world.losses()), (vec!["one".into(), "two".into()], vec![]));
    assert_eq!(checkpoint(&outbox), Some("one".into()));
}

#[test]
fn a_batch_that_never_reaches_the_disk_gets_no_receipt_of_it() {
    let world = World::new();
    let outbox = world.open();
    outbox.shared.folder.free_bytes.store(0, Ordering::SeqCst);
    let mut batch = outbox.batch();
    batch.mark("file", b"unwritten");
    let receipt = outbox.try_append(&mut batch).unwrap();
    world.mock.runtime().block_on(outbox.stop(Duration::ZERO));
    assert!(matches!(world.mock.runtime().block_on(receipt.durable()), Err(Error::Stopped)));
    assert_eq!(checkpoint(&world.open()), None);
}

#[test]
fn a_full_outbox_with_a_damaged_last_segment_gets_room_again() {
    let world = World::new();
    world.crash_with(&["first", "second"]);
    spoil(&world.segments()[0], "first");
    world.mock.answer(204);
    let outbox = world.open_with(&world.mock.client(), Bounds { disk_bytes: 1, ..BOUNDS });
    acknowledged(&append_line(&outbox, "third"));
    assert_eq!(world.mock.texts(), ["second", "third"]);
}

#[test]
fn a_folder_has_one_agent_and_files_of_a_later_release_are_refused() {
    let world = World::new();
    let outbox = world.open();
    assert!(matches!(world.try_open(&world.mock.client(), BOUNDS), Err(Error::Locked { .. })));
    drop(outbox);
    fs::write(world.dir.path().join(segment::name(7)), segment::file_header(b"TRAO", 2)).unwrap();
    assert!(matches!(world.try_open(&world.mock.client(), BOUNDS), Err(Error::Version { version: 2, .. })));
}

/// Later releases must read these bytes, too.
#[test]
fn files_of_version_1_are_read() {
    const SEGMENT: &str = "\
        5452414f01000000ffab1fa6545241520100000000000000000000009406306b010000008def02d22423375100545241520001000000\
        000000000000009406306b36000000012f01db7b943b2c010466696c6501036f6e65230000002bc038ee01ffffffff01001a640a180a\
        097b6170703d2261227d120b0a040800100112036f6e65545241520001000001000000000000009406306b3600000012d151f3f773f8\
        fc010466696c65010374776f23000000bccc9e8501ffffffff01001a640a180a097b6170703d2261227d120b0a040800100112037477\
        6f";
    const POSITIONS: &str = "\
        5452415001000000acabaf442d00000036635cf502000000000000000200000000000000010000000000000001010001000000000000\
        00010466696c65036f6e65";
    let world = World::new();
    fs::write(world.dir.path().join(segment::name(0)), hex::decode(SEGMENT).unwrap()).unwrap();
    fs::write(world.dir.path().join(NAMES[0]), hex::decode(POSITIONS).unwrap()).unwrap();
    assert_eq!(&*world.positions().unwrap().checkpoints["file"], b"one");
    let outbox = world.drain();
    assert_eq!((world.mock.texts(), checkpoint(&outbox)), (vec!["two".into()], Some("two".into())));
    assert_eq!((world.losses(), world.status().problems), (vec![], vec![]));
}

/// Later releases must read these bytes, too. The last case of the loss is in the year 2100.
#[test]
fn positions_with_losses_are_read_and_a_start_forgets_old_losses() {
    const POSITIONS: &str = "\
        5452415001000000acabaf443d000000d6771bca0200000000000000000000000000000000000000000000000000010107746f6f5f6f\
        6c6405280000a656cfcfee3805776f726473010900000000000000";
    let world = World::new();
    fs::write(world.dir.path().join(NAMES[0]), hex::decode(POSITIONS).unwrap()).unwrap();
    let mut positions = world.positions().unwrap();
    assert_eq!((hex::encode(positions.encode()), &positions.damages[..]), (POSITIONS.to_owned(), &[9][..]));
    let outbox = world.open();
    let [loss] = &world.status().losses[..] else { panic!("{:?}", world.losses()) };
    assert_eq!(
        (&*loss.reason, loss.lines, loss.bytes, loss.detail.as_deref()),
        ("too_old", Some(5), 40, Some("words"))
    );
    drop(outbox);
    positions.losses.values_mut().for_each(|lost| lost.time_ns = 0);
    NAMES.iter().for_each(|name| fs::write(world.dir.path().join(name), positions.encode()).unwrap());
    let _outbox = world.open();
    assert_eq!(world.losses(), []);
}

#[test]
fn damage_stays_in_the_status_and_is_counted_once() {
    let world = World::new();
    world.crash_with(&["first", "second", "third"]);
    spoil(&world.segments()[0], "second");
    world.mock.answer(503);
    let outbox = world.open();
    let losses = world.status().losses;
    drop(outbox);
    for _ in 0..2 {
        let _outbox = world.drain();
        assert!(losses.len() == 1 && world.status().losses == losses, "{:?}", world.status().losses);
    }
}
