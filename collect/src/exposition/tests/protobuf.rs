//! Protobuf, and the limits of native histograms.
use prost::Message;
use trine_store::codec::{put_bytes, put_ivarint, put_uvarint};

use super::*;

fn int(number: u64, value: u64) -> Vec<u8> {
    let mut out = Vec::new();
    put_uvarint(&mut out, number << 3);
    put_uvarint(&mut out, value);
    out
}

fn sint(number: u64, value: i64) -> Vec<u8> {
    int(number, ((value << 1) ^ (value >> 63)).cast_unsigned())
}

fn double(number: u8, value: f64) -> Vec<u8> {
    [&[number << 3 | 1][..], &value.to_le_bytes()].concat()
}

fn bytes(number: u64, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    put_uvarint(&mut out, number << 3 | 2);
    put_bytes(&mut out, content.as_ref());
    out
}

fn message(number: u64, fields: &[Vec<u8>]) -> Vec<u8> {
    bytes(number, fields.concat())
}

fn label(name: &str, value: impl AsRef<[u8]>) -> Vec<u8> {
    message(1, &[bytes(1, name), bytes(2, value)])
}

/// A delimited family with one metric.
fn family(name: &str, metric_type: u64, metric: &[Vec<u8>]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes(&mut out, &[bytes(1, name), bytes(2, "help"), int(3, metric_type), message(4, metric)].concat());
    out
}

fn span(number: u64, offset: i64, length: u64) -> Vec<u8> {
    message(number, &[sint(1, offset), int(2, length)])
}

/// A page with one integer histogram, whose positive buckets begin at index 1.
fn native(schema: i64, count: u64, deltas: &[i64], more: &[Vec<u8>]) -> Vec<u8> {
    let mut packed = Vec::new();
    deltas.iter().for_each(|delta| put_ivarint(&mut packed, *delta));
    let fields = [int(1, count), sint(5, schema), span(12, 1, deltas.len() as u64), bytes(13, packed), more.concat()];
    family("h", 4, &[message(7, &fields)])
}

fn exemplar(number: u64, seconds: u64) -> Vec<u8> {
    message(number, &[label("id", "x"), double(2, 0.5), message(3, &[int(1, seconds)])])
}

fn classic_and_native() -> Vec<u8> {
    native(0, 3, &[1, -1, 2], &[double(2, 4.0), message(3, &[int(1, 1), double(2, 1.0), exemplar(3, 7)])])
}

pub(super) fn page() -> Vec<u8> {
    let start = |number| message(number, &[int(1, 2), int(2, 5_000_000)]);
    let floats = [double(4, 2.5), span(9, -1, 2), double(11, 1.0), double(11, 1.5), exemplar(16, 9), exemplar(16, 8)];
    [
        family("c\"", 0, &[label("a.b", "\\n\"\n"), message(3, &[double(1, 1.0), exemplar(2, 1), start(3)])]),
        family("g", 1, &[message(2, &[double(1, 2.0)]), int(6, 17)]),
        family("u", 3, &[message(5, &[double(1, 3.0)])]),
        family("s", 2, &[message(4, &[int(1, 2), double(2, 3.0), message(3, &[double(1, 1.0)]), start(4)])]),
        family("f", 5, &[message(7, &floats)]),
        classic_and_native(),
    ]
    .concat()
}

#[test]
fn all_types_are_read() {
    let recorder = record(Format::Protobuf, NATIVE, page()).unwrap();
    let expected = [
        "# c\"|1|help|",
        "c\",a.b=\\n\"\n 1 from 2005 # [(\"id\", \"x\")] 0.5 Some(1000)",
        "# g|2|help|",
        "g 2 @17",
        "# u|0|help|",
        "u 3",
        "# s|5|help|",
        "s_count 2 from 2005",
        "s_sum 3 from 2005",
        "s,quantile=1.0 0 from 2005",
        "# f|4|help|",
        r#"f float s0 n2.5 sum0 [] -1:1,0:1.5 # [("id", "x")] 0.5 Some(8000) # [("id", "x")] 0.5 Some(9000)"#,
        "# h|3|help|",
        r#"h int s0 n3 sum4 [] 1:1,3:2 # [("id", "x")] 0.5 Some(7000)"#,
    ];
    assert_eq!(recorder.lines, expected);
    assert_eq!(recorder.histograms.iter().map(|h| h.reset_hint).collect::<Vec<_>>(), [3, 0]);
}

#[test]
fn options_choose_the_forms_of_a_histogram() {
    let classic = "h_count 3; h_sum 4; h_bucket,le=1.0 1; h_bucket,le=+Inf 3";
    let native = "h int s0 n3 sum4 [] 1:1,3:2";
    let custom = "h int s-53 n3 sum4 [1.0] 0:1,1:2";
    for (options, expected) in [
        (PLAIN, vec![classic]),
        (NATIVE, vec![native]),
        (CONVERT, vec![custom]),
        (options(true, false, true), vec![native]),
        (options(true, true, true), vec![native, classic]),
        (options(false, true, true), vec![classic, custom]),
    ] {
        let lines = read(Format::Protobuf, options, classic_and_native());
        let samples: Vec<_> = lines[1..].iter().map(|line| line.split(" #").next().unwrap()).collect();
        assert_eq!(samples.join("; "), expected.join("; "), "{options:?}");
    }
}

#[test]
fn broken_pages_are_named() {
    let check = |page: &[u8], error: &str| {
        let why = record(Format::Protobuf, options(true, false, true), page).err().unwrap();
        assert!(why.0.contains(error), "{why}");
    };
    check(&[0x80], "clientpb: invalid varint encountered");
    check(&[9, 1], "clientpb: insufficient length of buffer, expected at least 10 bytes, got 2 bytes");
    check(&[2, 0x0a, 9], "unexpected EOF");
    check(&[2, 0x08, 1], "proto: wrong wireType = 0 for field Name");
    check(&family("", 0, &[]), "invalid metric name: ");
    check(&family("a", 9, &[]), "unknown metric type for metric \"a\": 9");
    check(&family("a", 0, &[label("", "b")]), "invalid label name: ");
    check(&family("a", 0, &[label("b", b"\xff")]), "invalid label value: ");
    check(&family("a", 0, &[label("b", "1"), label("b", "2")]), "label name \"b\" is not unique");
    check(&family("a", 4, &[message(7, &[message(3, &[int(1, 1), double(2, f64::INFINITY)])])]), "count mismatch");
    check(&native(53, 1, &[1], &[]), "got schema 53");
    check(&native(0, 9, &[1], &[]), "1 observations found in buckets, but the Count field is 9");
    check(&native(0, 0, &[1, -2], &[]), "positive side: bucket number 2 has observation count of -1");
    check(&native(0, 1, &[1], &[span(9, 0, 7)]), "histogram \"h\": negative side: spans require 7 buckets, have 0");
    check(&native(0, 1, &[1], &[span(12, -1, 0)]), "span number 2 with offset -1");
    check(&native(0, 2, &[1], &[span(12, i32::MAX.into(), 1), sint(13, 0)]), "out of range");
    check(&native(0, u64::MAX - 1, &[i64::MAX, 0], &[]), "out of range");
    check(&native(0, 0, &vec![0; 200_000], &[]), "histogram bucket limit exceeded");
}

#[test]
fn long_labels_on_countless_buckets_are_refused() {
    struct Idle;
    impl Sink for Idle {
        type Error = ParseError;

        fn metadata(&mut self, _: &str, _: u8, _: &str, _: &str) -> Result<(), ParseError> {
            Ok(())
        }

        fn sample(&mut self, _: &Series<'_>, _: Sample<'_>) -> Result<(), ParseError> {
            Ok(())
        }
    }
    let page = family("h", 4, &[label("a", "x".repeat(100_000)), bytes(7, message(3, &[]).repeat(10_000))]);
    assert!(parse(Format::Protobuf, PLAIN, &page, &mut Idle).unwrap_err().0.contains("as large as the page"));
}

#[test]
fn histograms_fit_the_store() {
    assert_eq!(read(Format::Protobuf, NATIVE, native(9, 4, &[1, 0, 0, 0], &[]))[1], "h int s8 n4 sum0 [] 1:2,2:2");
    let mut deltas = vec![0; 40_000];
    deltas[0] = 1;
    let large = record(Format::Protobuf, NATIVE, native(8, 40_000, &deltas, &[])).unwrap().histograms.remove(0);
    assert_eq!(large.schema, 7);
    assert!(large.encoded_len() < 32 << 10);
}

#[test]
fn limits_lower_the_resolution() {
    let limited = |options, page: &[u8], buckets_max, factor_min| {
        let mut histogram = record(Format::Protobuf, options, page).unwrap().histograms.remove(0);
        limit_buckets(&mut histogram, buckets_max, factor_min).map_or_else(|why| why.0, |()| describe(&histogram))
    };
    let four = native(3, 10, &[1, 1, 1, 1], &[]);
    assert_eq!(limited(NATIVE, &four, 0, 0.0), " int s3 n10 sum0 [] 1:1,2:2,3:3,4:4");
    assert_eq!(limited(NATIVE, &four, 3, 0.0), " int s2 n10 sum0 [] 1:3,2:7");
    assert_eq!(limited(NATIVE, &four, 0, 1.1), " int s2 n10 sum0 [] 1:3,2:7");
    assert_eq!(limited(NATIVE, &four, 0, 1e9), " int s-4 n10 sum0 [] 1:10");
    assert_eq!(limited(NATIVE, &page(), 1, 0.0), " float s-1 n2.5 sum0 [] 0:2.5");
    assert_eq!(limited(NATIVE, &native(-4, 2, &[1, 0], &[]), 1, 0.0), "histogram bucket limit exceeded");
    assert_eq!(limited(CONVERT, &classic_and_native(), 1, 0.0), "histogram bucket limit exceeded");
    assert_eq!(limited(CONVERT, &classic_and_native(), 2, 4.0), " int s-53 n3 sum4 [1.0] 0:1,1:2");
}
