//! Compare-and-swap, deletions and their late repetitions, bounds, and the encoding.
use std::collections::HashMap;

use proptest::prelude::*;

use super::*;

fn change(key: &str, replaces: u64, value: &str) -> RegisterChange {
    let (key, value) = (Bytes::copy_from_slice(key.as_bytes()), Bytes::copy_from_slice(value.as_bytes()));
    RegisterChange { key, slot: 1, replaces, value }
}

fn changed(version: u64) -> Result<u64, RegisterRefusal> {
    Err(RegisterRefusal::Changed { version })
}

#[test]
fn a_change_names_the_version_that_it_replaces() {
    let mut registers = Registers::default();
    let mut apply = |index, replaces, value| registers.change(index, change("k", replaces, value), index - 1);
    assert_eq!(apply(10, 1, "a"), changed(0), "there is none");
    assert_eq!(apply(11, 0, "a"), Ok(11));
    assert_eq!(apply(12, 0, "b"), changed(11));
    assert_eq!(apply(13, 11, "b"), Ok(13));
    assert_eq!(apply(14, 11, "c"), changed(13));
    assert_eq!(apply(15, 13, ""), Ok(0));
    assert_eq!(apply(16, 13, ""), changed(0), "deleted already");
    assert_eq!(apply(17, 0, ""), Ok(0), "nothing to delete");
}

#[test]
fn a_late_repetition_does_not_bring_a_deleted_register_back() {
    let mut registers = Registers::default();
    registers.change(5, change("k", 0, "old"), 4).unwrap();
    registers.change(6, change("k", 5, "newer"), 5).unwrap();
    registers.change(7, change("k", 6, ""), 6).unwrap();
    assert_eq!(registers.change(8, change("k", 0, "old"), 4), changed(0), "the first change again");
    assert_eq!(registers.change(9, change("k", 5, "newer"), 5), changed(0), "the second change again");
    assert_eq!(registers.change(10, change("other", 0, "x"), 4), Ok(10), "another register is not concerned");
    assert_eq!(registers.change(11, change("k", 0, "new"), 7), Ok(11), "its writer has seen the deletion");
    assert_eq!(registers.change(12, change("k", 5, "newer"), 5), changed(11), "no version comes again");
    for index in (20..).step_by(2).take(DELETIONS_MAX + 1) {
        registers.change(index, change("many", 0, "x"), index - 1).unwrap();
        registers.change(index + 1, change("many", index, ""), index).unwrap();
    }
    assert_eq!(registers.change(9000, change("other 2", 0, "x"), 8), changed(0), "who knows so little may be wrong");
    assert_eq!(registers.change(9001, change("other 2", 0, "x"), 8999), Ok(9001));
}

#[test]
fn only_a_change_that_grows_is_refused_when_the_registers_are_full() {
    let mut registers = Registers::default();
    let long = "v".repeat(VALUE_BYTES_MAX);
    let mut index = 0;
    let refused = loop {
        index += 1;
        match registers.change(index, change(&format!("{index:04}"), 0, &long), 0) {
            Ok(version) => assert_eq!(version, index),
            Err(refusal) => break refusal,
        }
    };
    assert_eq!(refused, RegisterRefusal::Full);
    assert!(registers.bytes() <= SHARD_BYTES_MAX && registers.bytes() + 2 * VALUE_BYTES_MAX as u64 > SHARD_BYTES_MAX);
    assert_eq!(registers.change(1000, change("0001", 1, &long[1..]), 0), Ok(1000));
    assert_eq!(registers.change(1001, change("0002", 2, &long), 0), Ok(1001), "it does not grow");
    assert_eq!(registers.change(1002, change("0001", 1000, ""), 0), Ok(0));
    assert_eq!(registers.change(1003, change("new", 0, &long), 1002), Ok(1003));
}

#[test]
fn registers_are_found_by_the_beginning_of_their_key() {
    let mut registers = Registers::default();
    for (index, key) in (1..).zip(["a", "a/1", "a/2", "a0", "b", "a/\u{ff}"]) {
        registers.change(index, change(key, 0, "x"), 0).unwrap();
    }
    let found = |prefix: &[u8]| registers.with_prefix(prefix).map(|r| r.version).collect::<Vec<_>>();
    assert_eq!((found(b"a/"), found(b"c"), found(b"").len()), (vec![2, 3, 6], vec![], 6));
}

#[test]
fn a_clone_keeps_what_it_had() {
    let mut registers = Registers::default();
    registers.change(1, change("k", 0, "a"), 0).unwrap();
    let before = registers.clone();
    registers.change(2, change("k", 1, "b"), 0).unwrap();
    let value = |registers: &Registers| registers.with_prefix(b"k").next().unwrap().value.clone();
    assert_eq!((&value(&before)[..], &value(&registers)[..]), (&b"a"[..], &b"b"[..]));
}

proptest! {
    /// Against a map of versions and values. Whatever happened, the encoding comes back.
    #[test]
    fn registers_are_a_map_that_changes_by_compare_and_swap(
        changes in prop::collection::vec((0u8..4, any::<bool>(), 0u8..3), 0..60),
    ) {
        let (mut registers, mut model) = (Registers::default(), HashMap::<String, (u64, String)>::new());
        for (index, (key, is_right, value)) in (1..).zip(changes) {
            let (key, value) = (format!("k{key}"), "v".repeat(usize::from(value)));
            let version = model.get(&key).map_or(0, |(version, _)| *version);
            let replaces = if is_right { version } else { version + 1 };
            let expected = match (is_right, value.is_empty()) {
                (false, _) => changed(version),
                (true, true) => {
                    model.remove(&key);
                    Ok(0)
                }
                (true, false) => {
                    model.insert(key.clone(), (index, value.clone()));
                    Ok(index)
                }
            };
            prop_assert_eq!(registers.change(index, change(&key, replaces, &value), index - 1), expected);
        }
        prop_assert_eq!(registers.with_prefix(b"").count(), model.len());
        for register in registers.with_prefix(b"") {
            let (version, value) = &model[std::str::from_utf8(&register.key).unwrap()];
            prop_assert_eq!((register.version, &register.value[..]), (*version, value.as_bytes()));
        }
        prop_assert_eq!(registers.bytes(), registers.with_prefix(b"").map(Register::bytes).sum::<u64>());
        let mut out = Vec::new();
        registers.encode(&mut out);
        let mut r = Reader::new(&out);
        prop_assert_eq!(Registers::decode(&mut r).unwrap(), registers);
        prop_assert!(r.is_empty());
    }

    #[test]
    fn garbage_never_panics(bytes: Vec<u8>) {
        let _unchecked = Registers::decode(&mut Reader::new(&bytes));
        let _unchecked = RegisterChange::decode(&mut Reader::new(&bytes));
    }
}

#[test]
fn full_registers_have_room_for_the_cursor_of_a_job_from_level_4_on() {
    let long = "v".repeat(VALUE_BYTES_MAX);
    for (level, mebibytes, has_room) in [(Level::THIRD, 16, false), (Level::FOURTH, 20, true)] {
        let mut registers = Registers::default();
        let mut index = 1;
        while registers.change_at(level, index, change(&format!("{index:04}"), 0, &long), 0).is_ok() {
            index += 1;
        }
        assert_eq!(registers.bytes().div_ceil(1 << 20), mebibytes);
        let cursor = RegisterChange { key: Bytes::from_static(&[PROGRESS_TAG; 4]), ..change("", 0, &long) };
        assert_eq!(registers.change_at(level, index, cursor, 0).is_ok(), has_room);
    }
}
