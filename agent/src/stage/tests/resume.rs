//! Sessions that are saved and resumed.
use super::*;

const STAGES: &str = r"
- cri:
- logfmt: {mapping: {user: }}
- structured_metadata: {job: }
- multiline: {firstline: '^\S'}
- labels: {user: }
";

const LINES: [&str; 9] = [
    "2026-01-02T15:04:05Z stdout F user=ann fails",
    "2026-01-02T15:04:06Z stdout P  at ",
    "2026-01-02T15:04:07Z stderr F same",
    "2026-01-02T15:04:07Z stderr F other",
    "2026-01-02T15:04:07Z stderr F same",
    "2026-01-02T15:04:08Z stdout F main",
    "2026-13-02T15:04:08Z stdout F undated",
    "2026-01-02T15:04:07Z stderr F same",
    "2026-01-02T15:04:09Z stdout P cut",
];

#[test]
fn a_restart_after_any_line_changes_nothing() {
    let mut whole = Bench::new(STAGES);
    whole.feed(LINES).finish();
    assert_eq!(whole.texts(), ["same", "other", "user=ann fails\n at main", "same", "undated", "same", "cut"]);
    assert_eq!(whole.out[2].labels, "stream=stdout,user=ann");
    for count in 0..=LINES.len() {
        let mut bench = Bench::new(STAGES);
        let saved = bench.feed(&LINES[..count]).saved();
        assert_eq!(bench.resume(&saved).feed(&LINES[count..]).finish().out, whole.out, "after {count} lines");
    }
}

#[test]
fn a_repeat_is_kept_apart_across_a_restart() {
    let mut bench = Bench::new("[]");
    let saved = bench.feed(["a"]).wait(10).feed(["a", "b"]).saved();
    bench.resume(&saved).feed(["c", "a"]).wait(-10).feed(["a"]);
    assert_eq!(bench.times(), [0, 10, 10, 10, 11, 1]);
}

#[test]
fn the_state_is_small_while_nothing_is_held() {
    let mut bench = Bench::new("[cri: ]");
    assert!(bench.saved().is_empty());
    bench.feed((0..60).map(|second| format!("2026-01-02T15:04:{second:02}Z stdout F tick")));
    assert!(bench.saved().len() < 200, "{}", bench.saved().len());
}

#[test]
fn a_block_keeps_its_deadline() {
    let mut bench = Bench::new("[multiline: {firstline: a}]");
    let saved = bench.feed(["a", "b"]).saved();
    assert_eq!(bench.resume(&saved).session.deadline_ns(), Some(TIME_NS + 3 * SECOND_NS));
    assert_eq!(bench.wait(3 * SECOND_NS).texts(), ["a\nb"]);
}

#[test]
fn held_lines_find_their_stages_in_a_changed_pipeline_with_changed_labels() {
    let saved = Bench::new(STAGES).feed(&LINES[..2]).saved();
    let mut bench = Bench::new(r"[decolorize: , cri: , labeldrop: [gone], multiline: {firstline: '^\S'}]");
    bench.session = bench.pipeline.resume(&labels(&[("job", "till")]), &saved);
    let mut texts = bench.feed([LINES[5]]).finish().texts();
    texts.sort();
    // The block was in a stream without `job`, which the new stages do not make.
    assert_eq!(texts, [" at main", "user=ann fails"]);
}

#[test]
fn held_lines_whose_stages_are_gone_pass_the_new_stages_at_once() {
    let saved = Bench::new(STAGES).feed(&LINES[..2]).saved();
    let mut bench = Bench::new("[replace: {expression: '(ann)', replace: '***'}]");
    assert!(bench.resume(&saved).session.deadline_ns().is_some_and(|deadline_ns| deadline_ns <= TIME_NS));
    // They survive a second restart, too.
    let saved = bench.saved();
    assert_eq!(bench.resume(&saved).feed(["next"]).texts(), ["user=*** fails", " at ", "next"]);
}

#[test]
fn a_state_that_cannot_be_read_is_named_and_the_source_goes_on() {
    let saved = Bench::new(STAGES).feed(&LINES[..2]).saved();
    for (bytes, why) in [(&saved[..20], "cannot be read"), (&[9, 0], "version 9 is unknown")] {
        let mut bench = Bench::new(STAGES);
        assert_eq!(bench.resume(bytes).feed([LINES[2]]).finish().texts(), ["same"]);
        assert!(bench.board.status().problems[0].contains(why));
    }
    for length in 0..saved.len() {
        fuzz(&saved[..length]);
    }
}

#[test]
fn bytes_of_version_1_stay_readable() {
    // One block "a" with the label `job="shop"`, and one run at 5 ns.
    let saved = b"\x01\x0a\x1b\x08\x00\x18\x01\x29\x07\0\0\0\0\0\0\0\x32\x01a\x3a\x03job\x3a\x04shop\x1a\x02\x0a\x00";
    let mut bench = Bench::new("[multiline: {firstline: a}]");
    bench.resume(saved).feed(["b"]).finish();
    bench.session.feed(b"x", 5, TIME_NS, &mut bench.out);
    assert_eq!((bench.finish().texts(), bench.streams()[0]), (vec!["a\nb".to_owned(), "x".to_owned()], "job=shop"));
    assert_eq!((bench.out[0].time_ns, bench.out[1].time_ns), (7, 6));
}
