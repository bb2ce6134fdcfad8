//! Malformed lines are kept, and the board names them.
use proptest::prelude::*;

use super::*;

#[test]
fn a_bad_line_is_kept_and_named() {
    const GOOD: &[u8] = b"2026-01-02T15:04:06Z stdout F good";
    let cases: [(&[u8], &[u8], i64, &str); 7] = [
        (b"2026-01-02T15:04:07Z stdout F a\0b", b"a\0b", 2 * SECOND_NS, "nul_byte"),
        (b"2026-01-02T15:04:07Z stdout F {\"a\":\"\xff\"}", b"{\"a\":\"\xff\"}", 2 * SECOND_NS, "invalid_utf8"),
        (b"2026-01-02T15:04:07Z stdout F dos\r", b"dos\r", 2 * SECOND_NS, "crlf"),
        (b"2026-01-02T15:04:07Z stdout Fine words", b"Fine words", 2 * SECOND_NS, "cri_without_flag"),
        (b"2026-01-02T15:04:07Z stdout", b"2026-01-02T15:04:07Z stdout", 0, "cri_without_flag"),
        (b"2026-02-30T15:04:07Z stdout F late", b"late", SECOND_NS + 1, "impossible_date"),
        (b"9999-01-02T15:04:07Z stdout F far", b"far", SECOND_NS + 1, "impossible_date"),
    ];
    for (line, text, time_ns, kind) in cases {
        let mut bench = Bench::new("[cri: , json: {expressions: {a: }}, labels: {a: }]");
        bench.session = bench.pipeline.session(&labels(&[("filename", "/logs/0.log")]));
        bench.feed([GOOD, line, GOOD]);
        assert_eq!((bench.out.len(), &bench.out[1].text[..], bench.times()[1]), (3, text, time_ns), "{kind}");
        assert_eq!(bench.samples(), [format!("trine_agent_stage_troubles_total{{job=shop,kind={kind}}} 1")]);
        let problems = bench.board.status().problems;
        assert!(problems.len() == 1 && problems[0].starts_with("job shop: "), "{problems:?}");
        assert!(problems[0].contains("/logs/0.log"), "{problems:?}");
    }
}

#[test]
fn a_stage_that_fails_leaves_the_line_and_says_why() {
    for (stage, why) in [
        ("template: {source: a, template: '{{ ToUpper .gone }}'}", "expected string"),
        ("replace: {expression: '(x)', replace: '{{ div 1 0 }}'}", "divide by zero"),
        ("timestamp: {source: job, format: Unix}", "fits no `format` of `timestamp`, kept: 1, for example shop"),
    ] {
        let mut bench = Bench::new(&format!("[{stage}]"));
        assert_eq!(bench.feed(["x"]).texts(), ["x"]);
        let problems = bench.board.status().problems;
        assert!(problems[0].contains(why), "{problems:?}");
    }
}

#[test]
fn good_lines_make_no_problem() {
    let mut bench = Bench::new("[cri: ]");
    bench.feed([
        &b"2026-01-02T15:04:05Z stdout P gr\xc3"[..],
        b"2026-01-02T15:04:05Z stdout F \xbc\x7f",
        b"to stdout it goes",
    ]);
    assert_eq!(bench.texts(), ["grü\x7f", "to stdout it goes"]);
    assert_eq!(bench.board.status().problems, [""; 0]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_bytes_cause_a_panic(
        text in r#"(2026-01-02T15:04:05Z|stdout| P | F |\{"|log|a|t|b|":|"|\}|\[|,|\\u|d83d|k=|x|é|\n| |1|\.){0,40}"#,
        bytes in prop::collection::vec(any::<u8>(), 0..40),
    ) {
        fuzz(text.as_bytes());
        fuzz(&[&[1], &bytes[..]].concat());
    }
}

#[test]
fn a_block_that_invalid_bytes_make_too_long_is_sent_in_parts() {
    let lines = [b"a".to_vec(), vec![0xfc; 100_000], vec![0xf6; 100_000]];
    let mut bench = Bench::new("[multiline: {firstline: a}]");
    let texts = bench.feed(&lines).finish().texts();
    assert!(texts.len() == 3 && texts.iter().all(|text| text.len() <= 256 << 10));
    assert!(bench.out.iter().flat_map(|line| &line.text).eq(&lines.join(&b'\n')));
    assert!(bench.samples().contains(&"trine_agent_stage_troubles_total{job=shop,kind=grown} 1".to_owned()));
    let mut rewritten = Bench::new("[regex: {expression: '(?P<all>.*)'}, output: {source: all}]");
    assert_eq!(
        rewritten.feed([&lines[1], &vec![b'x'; 300_000]]).texts().iter().map(String::len).collect::<Vec<_>>(),
        [262_143, 37_857, 300_000]
    );
    // A higher `max_line_size` stands for a receiver with a higher limit.
    assert_eq!(Bench::limited("[]", "{max_line_size: 1MB}").feed([&lines[1]]).out.len(), 1);
}
