//! Differences that are right, by rule and never by query.
use std::collections::{BTreeMap, BTreeSet};

use super::answer::{Answer, Line, Points, same_points, same_value};
use super::request::Request;

/// Error of a line whose label is no number, duration, size or address.
const FILTER_ERROR: &str = "LabelFilterErr";

/// Outcome of a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Same,
    /// The answers differ, and this rule says that they may.
    ByRule(&'static str),
    /// The answers differ; how.
    Different(String),
}

/// Whether a difference between two answers to a request is right.
type Rule = fn(&Request, &Answer, &Answer) -> bool;

/// Compares two answers to one request.
pub(crate) fn judge(request: &Request, ours: &Answer, theirs: &Answer) -> Verdict {
    if ours.same_as(theirs).is_ok() {
        return Verdict::Same;
    }
    let (ours, theirs) = (&sorted_within_a_time(ours), &sorted_within_a_time(theirs));
    let Err(difference) = ours.same_as(theirs) else { return Verdict::Same };
    let rules: [(&str, Rule); 11] = [
        ("lines of one time at the limit", same_before_limit),
        ("equal values of topk", same_picked_values),
        ("details of one of several errors", same_without_details),
        ("time of a scalar", same_scalar),
        ("labels without a value", same_with_values),
        ("equal lines of one time", same_once),
        ("origin of labels that another line has from elsewhere", same_without_origins),
        ("error of a label that is not parsed", fails_behind_filter_on_errors),
        ("filter behind an unwrap", fails_before_filter_of_unwrap),
        ("stream of a line whose labels another line has from its stream", same_without_streams),
        ("many series below an aggregation", is_made_of_many),
    ];
    match rules.into_iter().find(|(_, holds)| holds(request, ours, theirs)) {
        Some((rule, _)) => Verdict::ByRule(rule),
        None => Verdict::Different(difference),
    }
}

/// Longest list that Loki sorts without exchanging lines of one time: Go's sort is stable that far.
const STABLE_LINES: usize = 12;

/// Puts lines of one stream and time into one order in long answers, where Loki's order among them is accidental.
fn sorted_within_a_time(answer: &Answer) -> Answer {
    let Answer::Streams(streams) = answer else { return answer.clone() };
    if streams.iter().map(|(_, lines)| lines.len()).sum::<usize>() <= STABLE_LINES {
        return answer.clone();
    }
    let mut streams = streams.clone();
    for (_, lines) in &mut streams {
        lines.chunk_by_mut(|a, b| a.time_ns == b.time_ns).for_each(<[Line]>::sort);
    }
    Answer::Streams(streams)
}

/// Several streams have lines at the time where the limit ends the answer. Loki does not define which of them it keeps.
fn same_before_limit(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let (Answer::Streams(ours), Answer::Streams(theirs)) = (ours, theirs) else { return false };
    let lines = |streams: &[(String, Vec<Line>)]| streams.iter().map(|(_, lines)| lines.len()).sum::<usize>();
    let furthest = |streams: &[(String, Vec<Line>)]| {
        let times = streams.iter().flat_map(|(_, lines)| lines).map(|line| line.time_ns);
        if request.forward { times.max() } else { times.min() }
    };
    let without = |streams: &[(String, Vec<Line>)], time_ns: Option<i64>| {
        let kept = |(labels, lines): &(String, Vec<Line>)| {
            let lines: Vec<Line> = lines.iter().filter(|line| Some(line.time_ns) != time_ns).cloned().collect();
            (labels.clone(), lines)
        };
        let kept = streams.iter().map(kept).filter(|(_, lines)| !lines.is_empty()).collect();
        Answer::Streams(kept)
    };
    let (end, their_end) = (furthest(ours), furthest(theirs));
    lines(ours) == request.limit
        && lines(theirs) == request.limit
        && end == their_end
        && without(ours, end).same_as(&without(theirs, end)).is_ok()
}

/// `topk` and `bottomk` may keep any of several series with equal values.
fn same_picked_values(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let (Answer::Series(ours), Answer::Series(theirs)) = (ours, theirs) else { return false };
    let values = |series: &[(String, Vec<(i64, String)>)]| {
        let mut by_time: BTreeMap<i64, Vec<String>> = BTreeMap::new();
        for (time_ms, value) in series.iter().flat_map(|(_, points)| points) {
            by_time.entry(*time_ms).or_default().push(value.clone());
        }
        by_time.values_mut().for_each(|values| values.sort());
        by_time
    };
    let (ours, theirs) = (values(ours), values(theirs));
    let same =
        |(a, b): (&Vec<String>, &Vec<String>)| a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_value(a, b));
    request.picks && ours.keys().eq(theirs.keys()) && ours.values().zip(theirs.values()).all(same)
}

/// A line can have several errors. Both servers name the kind of one of them, but Loki may give the details of another.
fn same_without_details(_: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let (Answer::Streams(ours), Answer::Streams(theirs)) = (ours, theirs) else { return false };
    let lines = |streams: &[(String, Vec<Line>)]| {
        let mut all: Vec<(String, Line)> = Vec::new();
        for (labels, lines) in streams {
            let without = |line: &Line| {
                let mut line = line.clone();
                line.labels = without_details(&line.labels);
                line
            };
            all.extend(lines.iter().map(|line| (without_details(labels), without(line))));
        }
        all.sort();
        all
    };
    lines(ours) == lines(theirs)
}

fn without_details(labels: &str) -> String {
    let Some((before, rest)) = labels.split_once("\"__error_details__\":\"") else { return labels.to_owned() };
    let mut escaped = false;
    let end = rest.find(|c| {
        let is_end = c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        is_end
    });
    format!("{before}{}", end.map_or("", |end| &rest[end + 1..]))
}

/// Loki writes the time of a scalar in ms. Its documentation says seconds, as for all other values.
fn same_scalar(_: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let (Answer::Series(ours), Answer::Series(theirs)) = (ours, theirs) else { return false };
    let [(our_labels, our_points)] = ours.as_slice() else { return false };
    let [(their_labels, their_points)] = theirs.as_slice() else { return false };
    let ([ours], [theirs]) = (our_points.as_slice(), their_points.as_slice()) else { return false };
    our_labels == "{}" && their_labels == "{}" && ours.0 * 1000 == theirs.0 && same_value(&ours.1, &theirs.1)
}

/// A metric query that renames, drops or keeps labels loses some of those without a value in Loki, and joins their series.
/// A joined series must have the times of its parts, and all others must have their values.
fn same_with_values(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let (Answer::Series(ours), Answer::Series(theirs)) = (ours, theirs) else { return false };
    let groups = |series: &[(String, Points)]| {
        let mut groups: BTreeMap<_, BTreeMap<String, Points>> = BTreeMap::new();
        for (labels, points) in series {
            let mut pairs: BTreeMap<String, String> = serde_json::from_str(labels).unwrap_or_default();
            pairs.retain(|_, value| !value.is_empty());
            groups.entry(pairs).or_default().insert(labels.clone(), points.clone());
        }
        groups
    };
    let times = |group: &BTreeMap<String, Points>| group.values().flatten().map(|p| p.0).collect::<BTreeSet<_>>();
    let is_same = |(ours, theirs): (&BTreeMap<String, Points>, &BTreeMap<String, Points>)| {
        if ours.len() == theirs.len() {
            ours.values().zip(theirs.values()).all(|(a, b)| same_points(a, b).is_ok())
        } else {
            ours.len() > theirs.len() && times(ours) == times(theirs)
        }
    };
    let (ours, theirs) = (groups(ours), groups(theirs));
    request.changes_labels && ours.keys().eq(theirs.keys()) && ours.values().zip(theirs.values()).all(is_same)
}

/// Lines that have become equal, such as by `line_format`, are one in Loki if they have one time. Trine drops no line.
fn same_once(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let once = |answer: &Answer| {
        let Answer::Streams(mut streams) = answer.clone() else { return None };
        streams.iter_mut().for_each(|(_, lines)| lines.dedup());
        Some(Answer::Streams(streams))
    };
    let (Some(ours), Some(theirs)) = (once(ours), once(theirs)) else { return false };
    ours.same_as(&theirs).is_ok() || same_before_limit(request, &ours, &theirs)
}

/// Lines with equal labels get one grouping of them by origin in Loki: that of the first such line that it reads. Trine
/// gives each line its own.
fn same_without_origins(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let without = |answer: &Answer| {
        let Answer::Streams(mut streams) = answer.clone() else { return None };
        streams.iter_mut().flat_map(|(_, lines)| lines).for_each(Line::join_origins);
        Some(Answer::Streams(streams))
    };
    let (Some(ours), Some(theirs)) = (without(ours), without(theirs)) else { return false };
    // The same answer may also have equal lines of one time.
    same_before_limit(request, &ours, &theirs) || same_once(request, &ours, &theirs)
}

/// In `| logfmt | __error__="" | status > 1`, Loki tests a parsed `status` while it parses, so the filter on errors sees the
/// failure. A `status` from metadata or from the stream fails behind that filter. Trine treats both like the parsed one.
/// All lines without such a failure must agree.
fn fails_behind_filter_on_errors(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let has_failed = |answer: &Answer| format!("{answer:?}").contains(FILTER_ERROR);
    let goes_on = |filter: &str| request.describe().contains(&format!("| {filter} | "));
    let (failed, other) = if goes_on(r#"__error__="""#) && has_failed(theirs) && !has_failed(ours) {
        (theirs, ours)
    } else if goes_on(r#"__error__!="""#) && has_failed(ours) {
        (ours, theirs)
    } else {
        return false;
    };
    match (failed, other) {
        // One failed line ends a metric query.
        (Answer::Refused { .. }, Answer::Series(_)) => true,
        (Answer::Streams(failed), Answer::Streams(other)) => same_without_failures(request, [failed, other]),
        _ => false,
    }
}

/// Failed lines count towards the limit, so the comparison ends where a limit ends one of the answers.
fn same_without_failures(request: &Request, both: [&[(String, Vec<Line>)]; 2]) -> bool {
    let place = |line: &Line| if request.forward { line.time_ns } else { -line.time_ns };
    let end = |streams: &[(String, Vec<Line>)]| {
        let places: Vec<i64> = streams.iter().flat_map(|(_, lines)| lines).map(place).collect();
        places.iter().copied().max().filter(|_| places.len() == request.limit)
    };
    let end = both.into_iter().filter_map(end).min().unwrap_or(i64::MAX);
    let [one, other] = both.map(|streams| {
        let mut streams = streams.to_vec();
        streams.retain_mut(|(labels, lines)| {
            lines.retain(|line| place(line) < end && !line.labels.contains(FILTER_ERROR));
            !lines.is_empty() && !labels.contains(FILTER_ERROR)
        });
        Answer::Streams(streams)
    });
    one.same_as(&other).is_ok()
}

/// In `| json | __error__="" | unwrap status | status > 1`, Loki tests the last filter while it parses, and so drops a line
/// whose `status` is no number. Trine runs the stages in their order, and refuses the query for that line.
fn fails_before_filter_of_unwrap(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let (Answer::Refused { text, .. }, Answer::Series(_)) = (ours, theirs) else { return false };
    let described = request.describe();
    let unwrapped = described.split_once(r#"| __error__="""#).and_then(|(_, rest)| rest.split_once("| unwrap "));
    let is_filtered = |(name, rest): (&str, &str)| rest.contains(&format!("| {name} "));
    text.contains("SampleExtractionErr")
        && unwrapped.and_then(|(_, rest)| rest.split_once(' ')).is_some_and(is_filtered)
}

/// The same cause as in [`same_without_origins`] can make metadata a label of the stream, and so move the line there.
fn same_without_streams(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let lines = |answer: &Answer| {
        let Answer::Streams(streams) = answer else { return None };
        let mut all = Vec::new();
        for (stream, lines) in streams {
            for mut line in lines.iter().cloned() {
                line.labels = format!("stream={stream} {}", line.labels);
                line.join_origins();
                all.push(line);
            }
        }
        all.sort();
        Some(all)
    };
    request.changes_labels && lines(ours).is_some() && lines(ours) == lines(theirs)
}

/// Loki counts the series below some aggregations against the limit of an answer. Trine counts those of the answer.
fn is_made_of_many(request: &Request, ours: &Answer, theirs: &Answer) -> bool {
    let Answer::Refused { text, .. } = theirs else { return false };
    request.aggregates && matches!(ours, Answer::Series(_)) && text.starts_with("maximum number of series")
}

#[test]
fn no_rule_excuses_other_lines_or_values() {
    let query = r#"{a="b"} | drop __error__ | __error__="" | status > 1 | drop a"#;
    let mut request = Request::plain("/", &[("query", query)]);
    request.changes_labels = true;
    let stream = |labels: &str, text: &str| {
        (labels.to_owned(), vec![Line { time_ns: 1, line: text.to_owned(), labels: String::new() }])
    };
    let lines = |text| Answer::Streams(vec![stream("{}", text)]);
    let with_failure = Answer::Streams(vec![stream("{}", "a"), stream(r#"{"__error__":"LabelFilterErr"}"#, "c")]);
    let series = |labels: &str, value: &str| Answer::Series(vec![(labels.to_owned(), vec![(1, value.to_owned())])]);
    for (ours, theirs, is_excused) in [
        (lines("b"), lines("a"), false),
        (lines("a"), with_failure.clone(), true),
        (lines("b"), with_failure, false),
        (series(r#"{"a":""}"#, "1"), series("{}", "1"), true),
        (series(r#"{"a":""}"#, "2"), series("{}", "1"), false),
        (series("{}", "2"), series("{}", "1"), false),
    ] {
        assert_eq!(matches!(judge(&request, &ours, &theirs), Verdict::ByRule(_)), is_excused, "{ours:?} {theirs:?}");
    }
}

#[test]
fn an_answer_may_have_other_origins_and_equal_lines_at_once() {
    let answer = |texts: &[&str], origin: &str| {
        let line =
            |text: &&str| Line { time_ns: 1, line: (*text).to_owned(), labels: format!(r#"{origin}={{"a":"b"}}"#) };
        Answer::Streams(vec![("{}".to_owned(), texts.iter().map(line).collect())])
    };
    let (request, theirs) = (Request::plain("/", &[]), answer(&["x"], "parsed"));
    for (texts, is_excused) in [(["x", "x"], true), (["x", "y"], false)] {
        let verdict = judge(&request, &answer(&texts, "structuredMetadata"), &theirs);
        assert_eq!(matches!(verdict, Verdict::ByRule(_)), is_excused, "{texts:?}");
    }
}
