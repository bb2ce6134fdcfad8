//! The fixed bytes of entries, and refused ones.
use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::index::{MatchOp, Matcher};
use crate::model::SLOTS;
use crate::part::{MetricsPartBuilder, PartRef};
use crate::registers::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

#[test]
fn a_write_comes_back() {
    let mut b = MetricsPartBuilder::new("acme");
    let s = b.series(9, b"\x01a\x011");
    b.floats(s, [(10, 1)].into_iter());
    let part = b.finish();
    let part = PartRef::decode(&part).unwrap();
    let mut entry = WriteEntryBuilder::new(77, 3);
    entry.define(Signal::Metrics, "acme", 9, b"\x01a\x011");
    entry.part(&part, &[3]);
    let bytes = entry.finish();
    let Entry::Write { table: 77, first_ref: 3, defs, parts } = Entry::decode(&bytes).unwrap() else { panic!() };
    assert_eq!(defs, [NewDef { signal: Signal::Metrics, tenant: "acme", hash: 9, key: b"\x01a\x011" }]);
    assert_eq!((parts[0].refs.as_slice(), parts[0].body, parts[0].digest), (&[3][..], part.body, part.digest));
}

/// Version 1 as it is in logs on disk. A change here needs a new version.
#[test]
fn version_1_is_fixed() {
    let mut b = MetricsPartBuilder::new("t");
    let s = b.series(0x0102, b"\x01a\x011");
    b.floats(s, [(1000, 0x3ff0_0000_0000_0000)].into_iter());
    let part = b.finish();
    let part = PartRef::decode(&part).unwrap();
    let mut entry = WriteEntryBuilder::new(7, 0);
    entry.define(Signal::Metrics, "t", 0x0102, b"\x01a\x011");
    entry.part(&part, &[0]);
    let digest: String = part.digest.to_le_bytes().iter().map(|b| format!("{b:02x}")).collect();
    let hex: String = entry.finish().iter().map(|b| format!("{b:02x}")).collect();
    let before = "010107000000000000000001017401010002010000000000000401610131010100";
    let after = "0000000000000000010000000100";
    assert_eq!(hex, format!("{before}{digest}{after}0d000101d00f000000000000f03f"));
    assert_eq!(digest, "e01c47499e21d23d4f859b62040ccc12");
}

#[test]
fn a_seal_comes_back() {
    let bytes = encode_seal(SealReason::HeadAge);
    assert_eq!(Entry::decode(&bytes).unwrap(), Entry::Seal { reason: SealReason::HeadAge });
    assert!(Entry::decode(&[1, 2, 99]).is_err());
    assert!(Entry::decode(&[9, 2, 1]).is_err());
}

/// Kinds 3 to 5 as they are in logs on disk. A change here needs a new version.
#[test]
fn the_entries_about_blocks_are_fixed() {
    let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
    let request = CompactRequest { signal: Signal::Logs, window_ms: 300, inputs: vec!["a".into(), "b".into()] };
    let bytes = encode_compact(&request);
    assert_eq!(hex(&bytes), "010302ac020201610162");
    assert_eq!(Entry::decode(&bytes).unwrap(), Entry::Compact(request));
    let cutoffs = Cutoffs::new(258, [("t", -1)]);
    let bytes = encode_expire(Signal::Metrics, &cutoffs);
    assert_eq!(hex(&bytes), "0104010201000000000000010174ffffffffffffffff");
    assert_eq!(Entry::decode(&bytes).unwrap(), Entry::Expire { signal: Signal::Metrics, cutoffs });
    let matchers = vec![Matcher::new("a", MatchOp::Regex, "b").unwrap()];
    let delete = DeleteSeries { id: 7, tenant: "t".into(), matchers, min_ms: 1, max_ms: 2 };
    let bytes = encode_delete(&delete);
    assert_eq!(hex(&bytes), "0105070174010000000000000002000000000000000102016101".to_owned() + "62");
    assert_eq!(Entry::decode(&bytes).unwrap(), Entry::Delete(delete));
    let bytes = encode_raise(Level::SECOND);
    assert_eq!((hex(&bytes).as_str(), Entry::decode(&bytes)), ("010602", Ok(Entry::Raise { level: Level::SECOND })));
    assert_eq!(Entry::decode(&[1, 6, 3]), Ok(Entry::Raise { level: Level::THIRD }));
    assert!(Entry::decode(&[1, 6, 0]).is_err() && Entry::decode(&[1, 6, 5]).is_err());
}

/// Kind 7, which the next release writes for the first time.
#[test]
fn the_entry_about_a_register_is_fixed() {
    let (key, value) = (Bytes::from_static(b"ab"), Bytes::from_static(b"c"));
    let change = RegisterChange { key, slot: 258, replaces: 300, value };
    let bytes = encode_register(&change, 5);
    let hex: String = bytes.iter().map(|b| format!("{b:02x}")).collect();
    assert_eq!(hex, "01070261620201ac02016305");
    assert_eq!(Entry::decode(&bytes).unwrap(), Entry::Register { change, seen: 5 });
    let of = |key: usize, slot, value: usize| {
        let (key, value) = (vec![b'k'; key].into(), vec![b'v'; value].into());
        encode_register(&RegisterChange { key, slot, replaces: 0, value }, 5)
    };
    let longest = of(KEY_BYTES_MAX, SLOTS - 1, VALUE_BYTES_MAX);
    assert!(longest.len() <= ENTRY_BYTES_MAX && Entry::decode(&longest).is_ok());
    for (name, bytes) in [
        ("no key", of(0, 0, 1)),
        ("a long key", of(KEY_BYTES_MAX + 1, 0, 1)),
        ("a long value", of(1, 0, VALUE_BYTES_MAX + 1)),
        ("an unknown slot", of(1, SLOTS, 1)),
        ("bytes behind the end", [of(1, 0, 1), vec![0]].concat()),
    ] {
        assert!(Entry::decode(&bytes).is_err(), "{name}");
    }
}

#[test]
fn entries_about_blocks_that_nobody_makes_are_refused() {
    let cases: [(&str, &[u8]); 6] = [
        ("no inputs", b"\x01\x03\x01\x05\x00"),
        ("a file outside the directory", b"\x01\x03\x01\x05\x01\x02/x"),
        ("an unknown signal", b"\x01\x03\x09\x05\x01\x01a"),
        ("bytes behind the end", b"\x01\x03\x01\x05\x01\x01ab"),
        ("a pattern that does not compile", b"\x01\x05\x01\x01t12345678123456781\x02\x01a\x01("),
        ("an unknown matcher", b"\x01\x05\x01\x01t1234567812345678\x01\x09\x01a\x01b"),
    ];
    for (name, bytes) in cases {
        assert!(Entry::decode(bytes).is_err(), "{name}");
    }
}

proptest! {
    #[test]
    fn garbage_never_panics(mut bytes: Vec<u8>, kind in 0u8..18) {
        if kind > 0 { bytes.splice(0..0, [1, kind]); }
        let _unchecked = Entry::decode(&bytes);
    }
}
