//! Tables of push bodies, good and hostile.
use proptest::prelude::*;
use trine_store::model::{Labels, Slot, Spreads, Value};
use trine_store::part::{PartRef, RowsBody};

use super::*;
use crate::config::ApiConfig;
use crate::decode::budget::Budget;
use crate::ingest::log_entries::{Entries, EntryLimits};

const NOW_NS: i64 = 1_700_000_000_000_000_000;

fn run(decode: fn(&[u8], &mut Collector<'_>) -> Result<(), ApiError>, body: &[u8]) -> Result<Entries, ApiError> {
    let limits =
        EntryLimits::new(&ApiConfig { retention_ms: 86_400_000, ..ApiConfig::default() }, NOW_NS, Spreads::none());
    let shard_of = |s: Slot| u32::from(s.0) % 2;
    let mut held = Budget::new(64 << 20).take(0).unwrap();
    let mut collector = Collector::new("t", &limits, &shard_of, &mut held);
    decode(body, &mut collector)?;
    collector.finish()
}

/// (labels, ns, line, metadata) of a row.
type Row = (String, i64, String, Vec<(String, String)>);

fn rows(entries: &Entries) -> Vec<Row> {
    let mut out = Vec::new();
    for p in &entries.parts {
        let part = PartRef::decode(&p.part).unwrap();
        let mut body = RowsBody::new(part.body, part.defs.len() as u32).unwrap();
        while let Some(row) = body.next_row().unwrap() {
            let attrs = row.attrs(&body.shapes[row.shape as usize]).unwrap();
            let metadata = attrs
                .into_iter()
                .map(|a| match a.value {
                    Value::Str(s) => (a.key, s),
                    other => panic!("{other:?}"),
                })
                .collect();
            let labels = Labels::decode(part.defs[row.stream as usize].key).unwrap().to_string();
            out.push((labels, row.time_ns, String::from_utf8(row.body.to_vec()).unwrap(), metadata));
        }
    }
    out.sort();
    out
}

fn message(out: &mut Vec<u8>, number: u8, body: &[u8]) {
    out.push(number << 3 | 2);
    trine_store::codec::put_bytes(out, body);
}

fn protobuf() -> Vec<u8> {
    let mut time = vec![8];
    trine_store::codec::put_uvarint(&mut time, 1_700_000_000);
    time.extend_from_slice(&[16, 5]);
    let (mut pair, mut entry, mut stream, mut request) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    message(&mut pair, 1, b"trace_id");
    message(&mut pair, 2, b"abc");
    message(&mut entry, 1, &time);
    message(&mut entry, 2, b"level=warn hi");
    message(&mut entry, 3, &pair);
    message(&mut stream, 2, &entry);
    message(&mut stream, 1, br#"{job="j"}"#);
    message(&mut request, 1, &stream);
    request
}

#[test]
fn json_label_names_are_those_that_can_be_selected() {
    for name in ["", "\\u0000", "a b", "a\\nb", "1a", "é", "a.b"] {
        let bad = format!(r#"{{"stream":{{"ok":"1","{name}":"x"}},"values":[["1","l"],["2","l"]]}}"#);
        let body = format!(r#"{{"streams":[{bad},{{"stream":{{"ok":"1"}},"values":[["{NOW_NS}","l"]]}}]}}"#);
        let entries = run(decode_json, body.as_bytes()).unwrap();
        assert!(entries.refused.texts[0].starts_with("couldn't parse labels: "), "{:?}", entries.refused.texts);
        assert_eq!(
            (rows(&entries).len(), entries.entries, entries.refused.facts),
            (1, 3, 2),
            "{name}: the good one is taken"
        );
        assert_eq!(entries.refused.by_reason, [("invalid_stream", 2)].into());
    }
}

#[test]
fn the_three_forms_give_the_same_rows() {
    let json = br#"{"streams":[{"stream":{"job":"j"},"values":[["1700000000000000005","level=warn hi",{"trace_id":"abc"}]],"x":1}]}"#;
    let expected = vec![(
        r#"{job="j", service_name="j"}"#.to_owned(),
        NOW_NS + 5,
        "level=warn hi".to_owned(),
        vec![("trace_id".to_owned(), "abc".to_owned()), ("detected_level".to_owned(), "warn".to_owned())],
    )];
    assert_eq!(rows(&run(decode_json, json).unwrap()), expected);
    assert_eq!(rows(&run(decode_protobuf, &protobuf()).unwrap()), expected);
    let legacy = br#"{"streams":[{"labels":"{job=\"j\"}","entries":[{"ts":"2023-11-14T22:13:20.000000005Z","line":"level=warn hi"}]}]}"#;
    let got = rows(&run(decode_legacy_json, legacy).unwrap());
    assert_eq!((&got[0].0, got[0].1), (&expected[0].0, expected[0].1));
}

#[test]
fn bad_entries_are_refused_in_lokis_words_and_good_ones_kept() {
    let long = "x".repeat((256 << 10) + 1);
    let many: Vec<String> = (0..16).map(|i| format!(r#""l{i}":"v""#)).collect();
    let json = format!(
        r#"{{"streams":[
        {{"stream":{{"app":"a"}},"values":[["{NOW_NS}","good"],["{NOW_NS}","{long}"],["{}","new"],["1","old"]]}},
        {{"stream":{{{}}},"values":[["{NOW_NS}","x"]]}},
        {{"stream":{{"a":"{}"}},"values":[["{NOW_NS}","x"]]}}]}}"#,
        NOW_NS + 601_000_000_000,
        many.join(","),
        "v".repeat(2049),
    );
    let entries = run(decode_json, json.as_bytes()).unwrap();
    assert_eq!((rows(&entries).len(), entries.refused.facts, entries.streams), (1, 5, 3));
    let by = [("invalid_stream", 2), ("line_too_long", 1), ("too_far_in_future", 1), ("too_old", 1)];
    assert_eq!(entries.refused.by_reason, by.into());
    let texts = entries.refused.texts.join("\n");
    for text in [
        r#"max entry size '262144' bytes exceeded for stream '{app="a", service_name="a"}' while adding an entry with length '262145' bytes"#,
        r#"entry for stream '{app="a", service_name="a"}' has timestamp too new: 2023-11-14T22:23:21Z"#,
        "has timestamp too old: 1970-01-01T00:00:00.000000001Z, oldest acceptable timestamp is: 2023-11-13T22:13:20Z",
        "has 16 label names; limit 15",
        "has label value too long: 'vvv",
    ] {
        assert!(texts.contains(text), "{text}\nnot in\n{texts}");
    }
}

/// Labels and lines of what is kept, and the texts of what is refused.
fn outcome(decode: fn(&[u8], &mut Collector<'_>) -> Result<(), ApiError>, streams: &str) -> (Vec<String>, Vec<String>) {
    let body = format!(r#"{{"streams":[{streams}]}}"#).replace("NOW", &NOW_NS.to_string());
    let entries = run(decode, body.as_bytes()).unwrap();
    let shown = |(labels, _, line, metadata): Row| {
        let metadata = metadata.iter().filter(|(name, _)| name != "detected_level");
        metadata.fold(format!("{labels} {line}"), |text, (name, value)| format!("{text} {name}={value}"))
    };
    assert_eq!(entries.entries, rows(&entries).len() as u64 + entries.refused.facts, "{streams}");
    (rows(&entries).into_iter().map(shown).collect(), entries.refused.texts)
}

#[test]
fn any_json_value_is_a_label_value() {
    for (stream, labels) in [
        (r#"{"a":42,"b":1.50,"c":true}"#, r#"{a="42", b="1.50", c="true", service_name="unknown_service"}"#),
        (r#"{}"#, r#"{service_name="unknown_service"}"#),
        (r#"{"app":"a","app":"b","c":null}"#, r#"{app="b", c="null", service_name="b"}"#),
        ("null", r#"{service_name="unknown_service"}"#),
        (r#"{"app":"caf\u00e9 \ud83c"}"#, "{app=\"caf\u{e9} \u{fffd}\", service_name=\"caf\u{e9} \u{fffd}\"}"),
    ] {
        let (kept, refused) = outcome(decode_json, &format!(r#"{{"stream":{stream},"values":[["NOW","x"]]}}"#));
        assert_eq!((kept, refused), (vec![format!("{labels} x")], vec![]), "{stream}");
    }
}

#[test]
fn a_bad_entry_costs_no_other_one() {
    let of = "in an entry for stream '{app=\"a\", service_name=\"a\"}'";
    for (entry, text) in [
        (r#"[1,"x"]"#, "the timestamp 1 is not a string: write \"1\""),
        (r#"["soon","x"]"#, "invalid timestamp \"soon\""),
        (r#"["NOW",5]"#, "the line is not a string"),
        ("[]", "expected an array of a timestamp string, a line and optional structured metadata"),
        ("5", "expected an array of a timestamp string, a line and optional structured metadata"),
        (r#"["NOW","x",{"a":5}]"#, "structured metadata is not an object of strings"),
        (r#"["NOW","x",["a"]]"#, "structured metadata is not an object of strings"),
    ] {
        let stream = format!(r#"{{"stream":{{"app":"a"}},"values":[["NOW","1"],{entry},["NOW","2",{{"k":"v"}}]]}}"#);
        let (kept, refused) = outcome(decode_json, &stream);
        assert_eq!(kept, [r#"{app="a", service_name="a"} 1"#, r#"{app="a", service_name="a"} 2 k=v"#], "{entry}");
        assert_eq!(refused, [format!("{text} {of}")], "{entry}");
    }
    let (kept, refused) = outcome(decode_json, r#"{"stream":{"app":"a"},"values":[null,["NOW"]]}"#);
    assert_eq!((kept, refused), (vec![r#"{app="a", service_name="a"} "#.to_owned()], vec![]), "as in Loki");
    let stream = r#"{"labels":"{app=\"a\"}","entries":[{"ts":"yesterday","line":"x"},{"ts":"2023-11-14T22:13:20Z","line":"1"}]}"#;
    let (kept, refused) = outcome(decode_legacy_json, stream);
    assert_eq!((kept.len(), refused), (1, vec![format!("invalid timestamp \"yesterday\" {of}")]));
}

#[test]
fn a_bad_stream_costs_no_other_one() {
    let good = r#"{"stream":{"app":"a"},"values":[["NOW","1"]]}"#;
    for (stream, refused) in [
        (r#"{"stream":{"app":"b"},"values":null}"#, None),
        (r#"{"stream":{"app":"b"}}"#, None),
        ("5", Some("expected a stream as an object, got 5")),
        (r#"{"stream":5,"values":[["NOW","x"]]}"#, Some("couldn't parse labels: expected an object, got 5")),
        (
            r#"{"stream":{"a b":"c"},"values":[["NOW","x"]]}"#,
            Some("couldn't parse labels: \"a b\" is not a label name"),
        ),
    ] {
        let (kept, texts) = outcome(decode_json, &format!("{stream},{good}"));
        assert_eq!(kept, [r#"{app="a", service_name="a"} 1"#], "{stream}");
        assert_eq!(texts, refused.into_iter().collect::<Vec<_>>(), "{stream}");
    }
}

#[test]
fn metadata_has_the_names_of_queries() {
    for (metadata, shown) in [
        (r#"{"trace.id":"1","b":"2"}"#, "b=2 trace_id=1"),
        (r#"{"a.b":"dot","a_b":"under"}"#, "a_b=dot"),
        (r#"{"a-b":"dash","a.b":"dot","a_b":"under"}"#, "a_b=dot"),
        (r#"{"a":"1","a":"2","b":""}"#, "a=2"),
    ] {
        let (kept, refused) = outcome(decode_json, &format!(r#"{{"stream":{{}},"values":[["NOW","x",{metadata}]]}}"#));
        assert_eq!((kept, refused), (vec![format!(r#"{{service_name="unknown_service"}} x {shown}"#)], vec![]));
    }
}

#[test]
fn the_older_path_reads_both_forms() {
    for (stream, shown) in [
        (
            r#"{"labels":"{app=\"a\"}","entries":[{"ts":"2023-11-14T22:13:20Z","line":"x"}]}"#,
            r#"{app="a", service_name="a"} x"#,
        ),
        (
            r#"{"labels":{"app":"a","pid":42},"entries":[{"ts":"2023-11-14T22:13:20Z","structuredMetadata":{"k":"v"}}]}"#,
            r#"{app="a", pid="42", service_name="a"}  k=v"#,
        ),
        (r#"{"stream":{"app":"a","pid":42},"values":[["NOW","x"]]}"#, r#"{app="a", pid="42", service_name="a"} x"#),
    ] {
        assert_eq!(outcome(decode_legacy_json, stream), (vec![shown.to_owned()], vec![]), "{stream}");
    }
}

#[test]
fn texts_that_are_not_utf8_are_mended() {
    let good = protobuf();
    let swap = |from: &[u8], to: &[u8]| {
        let at = good.windows(from.len()).position(|window| window == from).unwrap();
        [&good[..at], to, &good[at + from.len()..]].concat()
    };
    for (body, labels, line, metadata) in [
        (swap(b"hi", b"\xe9i"), "j", "level=warn \u{fffd}i", ("trace_id", "abc")),
        (swap(b"\"j\"", b"\"\xe9\""), "\u{fffd}", "level=warn hi", ("trace_id", "abc")),
        (swap(b"abc", b"ab\xe9"), "j", "level=warn hi", ("trace_id", "ab\u{fffd}")),
        (swap(b"trace_id", b"trace.id"), "j", "level=warn hi", ("trace_id", "abc")),
        (swap(b"trace_id", b"trace\xe9id"), "j", "level=warn hi", ("trace_id", "abc")),
    ] {
        let entries = run(decode_protobuf, &body).unwrap();
        let (found, _, text, pairs) = rows(&entries).remove(0);
        assert_eq!((found, text.as_str()), (format!(r#"{{job="{labels}", service_name="{labels}"}}"#), line));
        assert_eq!((pairs[0].0.as_str(), pairs[0].1.as_str()), metadata);
    }
}

#[test]
fn hostile_bodies_are_errors() {
    for bad in [&br#"{"streams":5}"#[..], b"", b"[", b"[]", b"5"] {
        assert!(run(decode_json, bad).is_err(), "{}", String::from_utf8_lossy(bad));
    }
    let good = protobuf();
    for cut in 1..good.len() {
        assert!(run(decode_protobuf, &good[..cut]).is_err(), "{cut}");
    }
}

proptest! {
    #[test]
    fn garbage_never_panics(bytes: Vec<u8>) {
        for decode in [decode_protobuf, decode_json, decode_legacy_json] {
            let _unchecked = run(decode, &bytes);
        }
    }
}
