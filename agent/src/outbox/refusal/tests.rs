//! Answers of Trine and Loki, and the lines that they stand for.
use super::*;

const DAY: i64 = 86_400 * NS;

fn stream<'a>(labels: &[(&str, &str)], lines: &[(i64, &'a str)]) -> Stream<'a> {
    let labels = labels.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let entries = lines.iter().map(|&(time_ns, line)| Entry { time_ns, line: line.as_bytes(), ..Entry::default() });
    Stream { text: b"", labels, entries: entries.collect() }
}

/// The reasons with `-` for a line that is not refused, and a last `?` if there may be more.
fn found(answer: &str) -> String {
    let mut streams = [
        stream(&[("app", "a")], &[(DAY, "old"), (2 * DAY, "a long line"), (9 * DAY, "new")]),
        stream(&[("app", "a"), ("pod", "verbose")], &[(2 * DAY, "x"), (2 * DAY + 500_000_000, "y")]),
    ];
    streams[1].entries[1].metadata = vec![(b"a", b"12"), (b"b", b"34")];
    let Finding { reasons, is_complete } = find(answer, &streams);
    let words = reasons.iter().map(|reason| reason.unwrap_or("-")).chain((!is_complete).then_some("?"));
    words.collect::<Vec<_>>().join(" ")
}

const OLD: &str = "entry for stream '{app=\"a\"}' has timestamp too old: 1970-01-02T00:00:00Z, oldest acceptable \
                   timestamp is: 1970-01-02T12:00:00.5Z";

#[test]
fn each_limit_of_trine_finds_its_lines() {
    let with = |text: &str, count| found(&format!("{text}\n{count} of 5 entries rejected, the others are stored\n"));
    assert_eq!(with(OLD, 1), "too_old - - - -");
    assert_eq!(with(&format!("{OLD}. It may be in seconds"), 1), "too_old - - - -");
    assert_eq!(with("entry for stream '{}' has timestamp too new: 1970-01-10T00:00:00Z", 1), "- - too_new - -");
    let long = "max entry size '5' bytes exceeded for stream '{}' while adding an entry with length '11' bytes";
    assert_eq!(with(&format!("{long}\n{OLD}"), 2), "too_old line_too_long - - -");
    for text in [
        "stream '{}' has structured metadata too large: '6' bytes, limit: '5' bytes. Please see",
        "stream '{}' has too many structured metadata labels: '2', limit: '1'. Please see",
        "stream '{}' includes structured metadata, but this feature is disallowed; the limit",
    ] {
        assert_eq!(with(text, 1), "- - - - invalid_metadata", "{text}");
    }
    for text in [
        "entry for stream '{}' has 2 label names; limit 1",
        "stream '{}' has label value too long: 'verbose'",
        "stream '{}' has label value too long: 'verb…",
    ] {
        assert_eq!(with(text, 2), "- - - invalid_labels invalid_labels", "{text}");
    }
    let missing = "missing required labels 'pod' for user 'u' for stream '{app=\"a\"}'";
    assert_eq!(with(missing, 3), "invalid_labels invalid_labels invalid_labels - -");
}

#[test]
fn the_count_of_trine_shows_whether_all_are_found() {
    assert_eq!(found(&format!("{OLD}\n2 of 5 entries rejected, the others are stored")), "too_old - - - - ?");
    assert_eq!(found(&format!("{OLD}\nentry for… (812 bytes more)\n")), "too_old - - - - ?");
    assert_eq!(found("a new limit\n5 of 5 entries rejected"), "refused refused refused refused refused");
    assert_eq!(found("a new limit\n1 of 5 entries rejected, the others are stored"), "- - - - - ?");
    assert_eq!(found("has 2 label names; limit 1\n1 of 5 entries rejected, the others are stored"), "- - - - - ?");
    assert_eq!(found("Bad Request"), "- - - - - ?");
}

#[test]
fn loki_groups_its_sentences_and_has_no_count() {
    let answer = format!("2 errors like: {OLD}; 1 errors like: Max entry size '5' bytes exceeded for stream '{{}}'");
    assert_eq!(found(&answer), "too_old line_too_long - - -");
}

#[test]
fn lines_that_are_too_far_behind_are_found_in_their_own_stream() {
    let answer = |time: &str, count| {
        format!(
            "entry with timestamp {time} +0000 UTC ignored, reason: 'entry too far behind, entry timestamp is: \
             1970-01-03T00:00:00Z, oldest acceptable timestamp is: 1970-01-04T00:00:00Z',\n\
             user 'u', total ignored: {count} out of 2 for stream: {{app=\"a\", pod=\"verbose\", service_name=\"a\"}}\n"
        )
    };
    assert_eq!(found(&answer("1970-01-03 00:00:00.5", 1)), "- - - - too_far_behind");
    assert_eq!(found(&answer("1970-01-03 00:00:00", 2)), "- - - too_far_behind too_far_behind");
}

#[test]
fn unreadable_and_missing_labels_refuse_their_streams() {
    let streams = [&[("a.b", "c")][..], &[("a", "")], &[("a", "b")]].map(|labels| stream(labels, &[(1, "x")]));
    let refused = |answer| find(answer, &streams).reasons.iter().map(Option::is_some).collect::<Vec<_>>();
    assert_eq!(refused("couldn't parse labels: parse error at line 1"), [true, false, false]);
    assert_eq!(refused("error at least one label pair is required per stream"), [false, true, false]);
}
