//! `limit`, `sampling` and `limits_config`.
use super::*;

#[test]
fn a_limit_drops_the_lines_above_its_rate() {
    let mut bench = Bench::new("[limit: {rate: 2, burst: 3, drop: true}]");
    bench.feed(["1", "2", "3", "4"]).wait(SECOND_NS).feed(["5", "6", "7"]);
    // A clock that jumps back neither gives tokens nor stops them.
    bench.wait(-3600 * SECOND_NS).feed(["8"]).wait(SECOND_NS / 2).feed(["9"]);
    assert_eq!(bench.texts(), ["1", "2", "3", "5", "6", "9"]);
    assert_eq!(bench.samples(), ["logentry_dropped_lines_total{reason=ratelimit_drop_stage} 3"]);
}

#[test]
fn a_limit_by_label_counts_each_value_alone() {
    let limit = "limit: {rate: 1, burst: 1, drop: true, by_label_name: app}";
    let mut bench = Bench::new(&format!("[logfmt: {{mapping: {{app: }}}}, labels: {{app: }}, {limit}]"));
    assert_eq!(bench.feed(["app=a", "app=b", "app=a x", "y", "z"]).texts(), ["app=a", "app=b", "y", "z"]);
}

#[test]
fn a_limit_that_waits_asks_for_a_pause_and_loses_nothing() {
    let rate = "{readline_rate_enabled: true, readline_rate: 2, readline_burst: 1, readline_rate_drop: false}";
    for mut bench in [Bench::new("[limit: {rate: 2, burst: 1}]"), Bench::limited("[]", rate)] {
        assert_eq!(bench.feed(["1"]).session.pause_until_ns(), None);
        assert_eq!(bench.feed(["2"]).session.pause_until_ns(), Some(TIME_NS + SECOND_NS / 2));
        assert_eq!(bench.wait(SECOND_NS / 2).session.pause_until_ns(), None);
        assert_eq!(bench.feed(["3"]).session.pause_until_ns(), Some(TIME_NS + SECOND_NS));
        assert_eq!(bench.out.len(), 3);
    }
}

#[test]
fn all_jobs_of_a_lane_share_the_rate_of_limits_config() {
    let limits = Limits { readline_rate_enabled: true, readline_burst: 2, ..Limits::default() };
    let registry = Registry::silent();
    let mut out: Vec<Out> = Vec::new();
    for job in ["a", "b", "c"].map(|job| Pipeline::new(&[], job, &registry).unwrap().with_limits(&limits)).iter() {
        job.session(&Labels::new()).feed(b"x", TIME_NS, TIME_NS, &mut out);
    }
    assert_eq!(out.len(), 2);
}

#[test]
fn long_lines_are_dropped_or_cut_between_characters() {
    let mut bench = Bench::limited("[]", "max_line_size: 4");
    assert_eq!(bench.feed(["abcd", "abcde"]).texts(), ["abcd"]);
    assert_eq!(bench.samples(), ["logentry_dropped_lines_total{reason=line_too_long} 1"]);
    let mut bench = Bench::limited("[]", "{max_line_size: 4, max_line_size_truncate: true}");
    assert_eq!(bench.feed(["abcü1", "abcü2"]).texts(), ["abc", "abc"]);
    assert_eq!(bench.times(), [0, 1]);
}

#[test]
fn max_streams_counts_the_streams_of_one_second() {
    let mut bench = Bench::limited("[logfmt: {mapping: {app: }}, labels: {app: }]", "max_streams: 1");
    bench.feed(["app=a", "app=a 2", "app=b", "app=a 3"]).wait(SECOND_NS).feed(["app=b 2"]);
    assert_eq!(bench.texts(), ["app=a", "app=a 2", "app=b 2"]);
}

#[test]
fn sampling_keeps_its_share_and_counts_the_rest() {
    let mut bench = Bench::new("[sampling: {rate: 0.25, drop_counter_reason: thinned}]");
    let kept = bench.feed(std::iter::repeat_n("x", 4000)).out.len();
    // The margin is more than ten standard deviations.
    assert!((700..1300).contains(&kept), "{kept}");
    assert_eq!(bench.samples(), [format!("logentry_dropped_lines_total{{reason=thinned}} {}", 4000 - kept)]);
}
