//! Pieces of lines, blocks, and their bounds.
use super::*;

fn cri(stream: &str, flag: char, text: &str) -> String {
    format!("2026-01-02T15:04:05Z {stream} {flag} {text}")
}

fn docker(text: &str) -> String {
    serde_json::json!({"log": text, "stream": "stdout", "time": "2026-01-02T15:04:06Z"}).to_string()
}

#[test]
fn pieces_are_joined_within_their_stream_before_later_stages_see_them() {
    let mut bench =
        Bench::new("[cri: {max_partial_lines: 2}, json: {expressions: {a: }, source: content}, labels: {a: }]");
    bench.feed([cri("stdout", 'P', "{\"a\""), cri("stderr", 'P', "no"), cri("stdout", 'P', ":")]);
    assert!(bench.out.is_empty() && bench.session.held_bytes() > 0 && bench.session.deadline_ns().is_none());
    bench.feed([cri("stdout", 'F', "1}")]).finish();
    assert_eq!(bench.texts(), ["{\"a\":1}", "no"]);
    assert_eq!(bench.streams(), ["a=1,job=shop,stream=stdout", "job=shop,stream=stderr"]);
    assert_eq!(bench.session.held_bytes(), 0);
}

#[test]
fn the_extracted_text_of_an_unfinished_line_has_all_its_pieces() {
    let mut bench = Bench::new("[cri: , output: {source: content}]");
    assert_eq!(bench.feed([cri("stdout", 'P', "a"), cri("stdout", 'P', "b")]).finish().texts(), ["ab"]);
}

#[test]
fn a_piece_of_one_stream_too_many_releases_the_other() {
    let mut bench = Bench::new("[cri: {max_partial_lines: 1}]");
    bench.feed([cri("stdout", 'P', "a"), cri("stdout", 'P', "b"), cri("stderr", 'P', "c")]);
    assert_eq!(bench.texts(), ["ab"]);
}

#[test]
fn a_joined_line_can_be_cut_between_characters() {
    let mut bench = Bench::new("[cri: {max_partial_line_size: 4, max_partial_line_size_truncate: true}]");
    bench.feed([cri("stdout", 'P', "abcüd"), cri("stdout", 'P', "e"), cri("stdout", 'F', "f")]);
    assert_eq!(bench.feed([cri("stdout", 'P', "123456")]).finish().texts(), ["abc", "1234"]);
}

#[test]
fn only_dockers_full_pieces_are_joined() {
    let piece = "é".repeat(8 << 10);
    let mut bench = Bench::new("[docker: ]");
    bench.feed([docker(&piece), docker(&piece), docker("end\n"), docker("prompt"), docker(&format!("{piece}\n"))]);
    assert_eq!(bench.texts(), [format!("{piece}{piece}end\n"), "prompt".to_owned(), format!("{piece}\n")]);
    assert_eq!((bench.streams()[0], bench.times()[0]), ("job=shop,stream=stdout", SECOND_NS));
}

#[test]
fn the_stage_for_an_unknown_runtime_reads_both_formats() {
    let pipeline = Pipeline::new(&[StageConfig::cri_or_docker()], "pods", &Registry::silent()).unwrap();
    let mut bench = Bench { session: pipeline.session(&Labels::new()), ..Bench::new("[]") };
    bench.feed([docker("one\n"), cri("stdout", 'F', &docker("two"))]);
    assert_eq!(bench.texts(), ["one\n".to_owned(), docker("two")]);
}

#[test]
fn a_line_without_an_end_comes_out_in_parts_and_whole() {
    let piece = cri("stdout", 'P', &"x".repeat(16 << 10));
    for (limits, parts) in [("{}", &[256 << 10, 256 << 10, 128 << 10][..]), ("max_line_size: 1mb", &[640 << 10])] {
        let mut bench = Bench::limited("[cri: ]", limits);
        for _ in 0..40 {
            assert!(bench.feed([&piece]).session.held_bytes() < 3 * parts[0]);
        }
        assert_eq!(bench.finish().out.iter().map(|line| line.text.len()).collect::<Vec<_>>(), parts);
        // The parts are equal and have one timestamp, and none may pass for a repeat.
        assert_eq!(bench.times(), [0, 1, 1][..parts.len()]);
    }
}

#[test]
fn a_block_ends_at_the_next_first_line_at_its_length_or_after_its_wait() {
    let mut bench =
        Bench::new(r"[structured_metadata: {job: }, multiline: {firstline: '^\[', max_lines: 3, max_wait_time: 2s}]");
    bench.feed(["stray", "[1] a", " b", "[2] a", " b", " c", " d"]);
    assert_eq!(bench.texts(), ["stray", "[1] a\n b", "[2] a\n b\n c"]);
    assert_eq!(bench.wait(SECOND_NS).feed([" e"]).session.deadline_ns(), Some(TIME_NS + 3 * SECOND_NS));
    assert_eq!(bench.wait(2 * SECOND_NS - 1).out.len(), 3);
    assert_eq!(bench.wait(1).texts()[3], " d\n e");
    assert_eq!((bench.session.deadline_ns(), bench.times()[3], &*bench.out[3].metadata), (None, 0, "job=shop"));
}

#[test]
fn a_clock_that_jumps_back_does_not_hold_a_block() {
    assert_eq!(Bench::new("[multiline: {firstline: a}]").feed(["a"]).wait(-3600 * SECOND_NS).texts(), ["a"]);
}

#[test]
fn the_end_of_a_source_puts_its_last_piece_into_its_block() {
    let mut bench = Bench::new(r"[cri: , multiline: {firstline: '^\S'}]");
    bench.feed([cri("stdout", 'F', "panic"), cri("stdout", 'P', " at main")]);
    assert_eq!(bench.finish().texts(), ["panic\n at main"]);
}

#[test]
fn blocks_are_bounded_in_number_and_size_without_a_loss() {
    let mut bench = Bench::new("[logfmt: {mapping: {id: }}, labels: {id: }, multiline: {firstline: id, max_lines: 0}]");
    assert_eq!(bench.feed((0..200).map(|id| format!("id={id}"))).out.len(), 200 - 128);
    assert_eq!(bench.finish().out.len(), 200);

    let mut bench = Bench::new("[multiline: {firstline: start}]");
    let lines = ["start".to_owned(), "a".repeat(200 << 10), "b".repeat(200 << 10)];
    assert_eq!(bench.feed(&lines).finish().texts(), [lines[..2].join("\n"), lines[2].clone()]);
    assert!(bench.board.status().problems[0].contains("kept in parts"));
}

#[test]
fn equal_lines_are_kept_apart_only_within_their_stream() {
    let mut bench = Bench::new("[cri: ]");
    bench.feed([cri("stdout", 'F', "a"), cri("stderr", 'F', "a"), cri("stdout", 'F', "b"), cri("stdout", 'F', "a")]);
    assert_eq!(bench.times(), [0, 0, 0, 1]);

    // A receiver sees neither hidden nor empty labels.
    let mut bench = Bench::new("[]");
    for own in [labels(&[("__port", "1")]), labels(&[("__port", "2"), ("app", "")]), labels(&[("__tenant_id__", "t")])]
    {
        bench.session.feed_with(&own, &[], b"a", TIME_NS, TIME_NS, &mut bench.out);
    }
    assert_eq!(bench.times(), [0, 1, 1]);
}
