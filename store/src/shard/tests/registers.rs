//! Registers through seals, restarts and the log that comes after them.
use bytes::Bytes;

use super::*;
use crate::entry::encode_register;
use crate::registers::{RegisterChange, RegisterRefusal};

fn position(index: u64) -> LogPosition {
    LogPosition { term: 1, leader: 1, index }
}

fn change(key: &'static str, replaces: u64, value: &'static str) -> Vec<u8> {
    let (key, value) = (Bytes::from_static(key.as_bytes()), Bytes::from_static(value.as_bytes()));
    encode_register(&RegisterChange { key, slot: 7, replaces, value }, 0)
}

fn apply(state: &mut ShardState, index: u64, entry: &[u8]) -> Result<u64, RegisterRefusal> {
    match state.apply(position(index), entry).unwrap() {
        Applied::Register(result) => result,
        other => panic!("{other:?}"),
    }
}

/// Writes a seal, and gives the state as a restart finds it.
fn restart(state: &mut ShardState, index: u64, dir: &Path) -> ShardState {
    let Applied::Sealed(job) = state.apply(position(index), &encode_seal(SealReason::Requested)).unwrap() else {
        panic!("a seal seals");
    };
    // A manifest has the registers at its position, whatever comes before it is written.
    let after = index + 1;
    apply(state, after, &change("late", 0, "x")).unwrap();
    job.run(dir, &Manifest::default()).unwrap();
    let manifest = read_manifest(dir).unwrap().unwrap();
    assert_eq!(manifest.registers.with_prefix(b"late").count(), 0);
    let mut restarted = ShardState::new(7, ShardConfig::default(), Some((manifest, OpenBlocks::default())));
    assert_eq!(apply(&mut restarted, after, &change("late", 0, "x")), Ok(after));
    restarted
}

#[test]
fn registers_survive_a_restart_and_the_replay_of_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = ShardState::new(7, ShardConfig::default(), None);
    state.apply(position(1), &encode_raise(Level::SECOND)).unwrap();
    assert_eq!(apply(&mut state, 2, &change("a", 0, "1")), Ok(2));
    assert_eq!(apply(&mut state, 3, &change("b", 0, "2")), Ok(3));
    assert_eq!(apply(&mut state, 4, &change("b", 3, "")), Ok(0));
    let mut restarted = restart(&mut state, 5, dir.path());
    assert_eq!(restarted.registers(), state.registers());
    for state in [&mut state, &mut restarted] {
        assert_eq!(apply(state, 7, &change("a", 0, "1")), Err(RegisterRefusal::Changed { version: 2 }));
        assert_eq!(
            apply(state, 8, &change("b", 0, "2")),
            Err(RegisterRefusal::Changed { version: 0 }),
            "it was deleted"
        );
        assert_eq!(apply(state, 9, &change("a", 2, "3")), Ok(9));
    }
    assert_eq!(restarted.registers(), state.registers());
}

/// The first release does not know the entry, and its manifest has no place for registers.
#[test]
fn a_shard_at_level_1_has_no_registers() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = ShardState::new(7, ShardConfig::default(), None);
    assert_eq!(apply(&mut state, 1, &change("a", 0, "1")), Err(RegisterRefusal::Level));
    let Applied::Sealed(job) = state.apply(position(2), &encode_seal(SealReason::Requested)).unwrap() else {
        panic!("a seal seals");
    };
    let sealed = job.run(dir.path(), &Manifest::default()).unwrap();
    assert_eq!((sealed.manifest.registers.bytes(), sealed.manifest.encode()[4]), (0, 3));
}

/// The bytes of an entry for a new register that counts 64 KiB.
fn large_entry(tag: u8, number: u16) -> Vec<u8> {
    let mut entry = vec![1, 7, 3, tag];
    entry.extend_from_slice(&number.to_le_bytes());
    entry.extend_from_slice(b"\x07\0\0\xfd\xfe\x03");
    entry.resize(entry.len() + 65_405, b'v');
    entry.push(0);
    entry
}

#[test]
fn the_room_of_each_level_is_fixed_and_fits_into_a_manifest() {
    for (level, expected) in [(Level::THIRD, [256, 0]), (Level::FOURTH, [320, 16])] {
        let dir = tempfile::tempdir().unwrap();
        let mut state = ShardState::new(7, ShardConfig::default(), None);
        state.apply(position(1), &encode_raise(level)).unwrap();
        let mut index = 2;
        for (tag, count) in [1_u8, 0x80].into_iter().zip(expected) {
            for number in 0_u16..=count {
                let result = if number < count { Ok(index) } else { Err(RegisterRefusal::Full) };
                assert_eq!(apply(&mut state, index, &large_entry(tag, number)), result, "{level:?} {tag} {number}");
                index += 1;
            }
        }
        let Applied::Sealed(job) = state.apply(position(index), &encode_seal(SealReason::Requested)).unwrap() else {
            panic!("a seal seals");
        };
        job.run(dir.path(), &Manifest::default()).unwrap();
        let manifest = read_manifest(dir.path()).unwrap().unwrap();
        assert_eq!(manifest.registers.bytes(), state.registers().bytes(), "{level:?}");
    }
}
