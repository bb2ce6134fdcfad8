//! Finds the lines of a push that a 400 of Trine or Loki is about.
//!
//! Both store the good lines of such a push, and describe only the first bad ones, in words and not by position. The
//! protocol has nothing else, so this module reads the words. It takes the broken limit from each sentence, and applies
//! it to all lines. A wrong guess changes a count, and never what is stored.
use std::collections::BTreeSet;

use trine_store::model::labels::is_label_name;

use super::push::{Entry, Stream, labels_text};

/// Reason of a refusal whose words this release does not know.
pub(super) const OTHER: &str = "refused";
/// Reason of a refusal for too many series.
pub(super) const SERIES_LIMIT: &str = "series_limit";
/// Different limits that are taken from one answer.
const RULES_MAX: usize = 256;
const NS: i64 = 1_000_000_000;

/// Words of Trine, Loki and Mimir, each with the reason that it stands for.
const REASONS: [(&str, &str); 19] = [
    ("err-mimir-max-series-per-", SERIES_LIMIT),
    ("err-mimir-max-active-series", SERIES_LIMIT),
    ("no memory for new series", SERIES_LIMIT),
    ("too old", "too_old"),
    ("too-old", "too_old"),
    ("too new", "too_new"),
    ("too far in", "too_new"),
    ("too-far-in-future", "too_new"),
    ("too far behind", "too_far_behind"),
    ("out of order", "too_far_behind"),
    ("out of bounds", "out_of_bounds"),
    ("ax entry size", "line_too_long"),
    ("structured metadata", "invalid_metadata"),
    ("duplicate sample", "conflicting_sample"),
    ("label name", "invalid_labels"),
    ("label value", "invalid_labels"),
    ("labels", "invalid_labels"),
    ("label pair", "invalid_labels"),
    ("tenant ID", "invalid_tenant"),
];

/// The refused lines of one push.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Finding {
    /// For each line, in the order of the message, the reason why it was refused.
    pub(super) reasons: Vec<Option<&'static str>>,
    /// Whether the answer shows that all other lines are stored.
    pub(super) is_complete: bool,
}

/// A limit that a sentence names.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rule<'a> {
    LineBytes(usize),
    /// A line is refused if its time is below this one.
    Oldest(i64),
    /// A line is refused from this time on.
    TooNew(i64),
    MetadataBytes(usize),
    MetadataCount(usize),
    LabelsCount(usize),
    /// A name or value of a label, and whether the answer has only its start.
    LongLabel(&'a str, bool),
    /// Names with commas between them.
    RequiredLabels(&'a str),
    UnreadableLabels,
    NoLabels,
}

/// The reason that the first known words of an answer give.
pub(super) fn reason(answer: &str) -> &'static str {
    let first = answer.lines().next().unwrap_or_default();
    REASONS.iter().find(|(words, _)| first.contains(words)).map_or(OTHER, |(_, reason)| reason)
}

/// The count in Trine's last sentence, such as `2 of 7 entries rejected, the others are stored`.
pub(super) fn rejected_count(answer: &str) -> Option<u64> {
    let words: Vec<&str> = answer.trim_end().lines().next_back()?.split([' ', ',']).take(5).collect();
    let [count, "of", _, _, "rejected"] = words[..] else { return None };
    count.parse().ok()
}

/// Whether Trine has cut its answer, and the count with it.
pub(super) fn is_cut(answer: &str) -> bool {
    answer.trim_end().ends_with(" bytes more)")
}

pub(super) fn find(answer: &str, streams: &[Stream<'_>]) -> Finding {
    let rules = rules(answer);
    let mut reasons = Vec::new();
    for stream in streams {
        let of_stream = rules.iter().any(|rule| rule.refuses_stream(stream)).then_some("invalid_labels");
        let of_line = |entry| of_stream.or_else(|| rules.iter().find_map(|rule| rule.refuses_line(entry)));
        reasons.extend(stream.entries.iter().map(of_line));
    }
    find_late_lines(answer, streams, &mut reasons);
    let found = reasons.iter().flatten().count() as u64;
    let is_complete = match rejected_count(answer) {
        Some(count) if count == reasons.len() as u64 => {
            reasons.iter_mut().for_each(|found| *found = found.or(Some(reason(answer))));
            true
        }
        Some(count) if found > count => {
            reasons.fill(None);
            false
        }
        Some(count) => found == count && found > 0,
        // Loki names all that it refuses.
        None => found > 0 && !is_cut(answer),
    };
    Finding { reasons, is_complete }
}

fn rules(answer: &str) -> BTreeSet<Rule<'_>> {
    let after = |words: &'static str| answer.match_indices(words).map(move |(start, _)| &answer[start + words.len()..]);
    let limit = |rest| number(behind(rest, "limit: '")?);
    let mut rules = BTreeSet::new();
    // The times differ from line to line, but only the widest one matters.
    let oldest = after("has timestamp too old: ").filter_map(|rest| {
        let limit_ns = time_ns(behind(rest, "oldest acceptable timestamp is: ")?)?;
        // Loki cuts both times to seconds, so a refused line may seem to be just old enough.
        Some(if time_ns(rest)? >= limit_ns { limit_ns.saturating_add(NS) } else { limit_ns })
    });
    rules.extend(oldest.max().map(Rule::Oldest));
    rules.extend(after("has timestamp too new: ").filter_map(time_ns).min().map(Rule::TooNew));
    rules.extend(after("ax entry size '").filter_map(number).min().map(Rule::LineBytes));
    rules.extend(after("has structured metadata too large: ").filter_map(limit).max().map(Rule::MetadataBytes));
    rules.extend(after("has too many structured metadata labels: ").filter_map(limit).min().map(Rule::MetadataCount));
    rules.extend(after("includes structured metadata, but").next().map(|_| Rule::MetadataCount(0)));
    rules.extend(after(" label names; limit ").filter_map(number).min().map(Rule::LabelsCount));
    rules.extend(
        after("couldn't parse labels").chain(after("error parsing labels")).next().map(|_| Rule::UnreadableLabels),
    );
    rules.extend(after("at least one label pair is required").next().map(|_| Rule::NoLabels));
    let required = after("missing required labels ").filter_map(|rest| rest.split(' ').next());
    rules.extend(required.take(RULES_MAX).map(|names| Rule::RequiredLabels(names.trim_matches('\''))));
    for rest in after("has label name too long: '").chain(after("has label value too long: '")).take(RULES_MAX) {
        let text = rest.split(['\'', '\n', '…']).next().unwrap_or_default();
        let is_cut = !rest[text.len()..].starts_with('\'');
        rules.extend((!text.is_empty()).then_some(Rule::LongLabel(text, is_cut)));
    }
    rules
}

impl Rule<'_> {
    fn refuses_stream(&self, stream: &Stream<'_>) -> bool {
        let mut labels = stream.labels.iter().filter(|(_, value)| !value.is_empty());
        match *self {
            Self::LabelsCount(limit) => labels.filter(|(name, _)| name != "service_name").count() > limit,
            Self::LongLabel(text, is_cut) => labels.flat_map(|(name, value)| [name, value]).any(|own| {
                own.strip_prefix(text).is_some_and(|rest| is_cut || rest.is_empty() || rest.starts_with('\''))
            }),
            Self::RequiredLabels(names) => {
                names.split(',').any(|wanted| !labels.clone().any(|(name, _)| name == wanted))
            }
            Self::UnreadableLabels => stream.labels.iter().any(|(name, _)| !is_label_name(name)),
            Self::NoLabels => labels.next().is_none(),
            _ => false,
        }
    }

    fn refuses_line(&self, entry: &Entry<'_>) -> Option<&'static str> {
        let metadata_bytes = || entry.metadata.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        match *self {
            // Trine measures a line after it has replaced the bytes that are no UTF-8.
            Self::LineBytes(limit) if String::from_utf8_lossy(entry.line).len() > limit => Some("line_too_long"),
            Self::Oldest(limit_ns) if entry.time_ns < limit_ns => Some("too_old"),
            Self::TooNew(limit_ns) if entry.time_ns >= limit_ns => Some("too_new"),
            Self::MetadataBytes(limit) if metadata_bytes() > limit => Some("invalid_metadata"),
            Self::MetadataCount(limit) if entry.metadata.len() > limit => Some("invalid_metadata"),
            _ => None,
        }
    }
}

/// Reads Loki's list of lines that are too far behind their stream. It names the first ones, and counts all.
fn find_late_lines(answer: &str, streams: &[Stream<'_>], reasons: &mut [Option<&'static str>]) {
    let mut named = BTreeSet::new();
    let mut oldest_ns = i64::MIN;
    for sentence in answer.lines() {
        if let Some(rest) = behind(sentence, "entry with timestamp ") {
            named.extend(rest.split(" +0000").next().and_then(|time| time_ns(&(time.replace(' ', "T") + "Z"))));
            let limit_ns = behind(rest, "oldest acceptable timestamp is: ").and_then(time_ns);
            oldest_ns = oldest_ns.max(limit_ns.map_or(i64::MIN, |limit_ns| limit_ns.saturating_add(NS)));
        }
        let Some(rest) = behind(sentence, "total ignored: ") else { continue };
        let named = std::mem::take(&mut named);
        let oldest_ns = std::mem::replace(&mut oldest_ns, i64::MIN);
        let (Some(count), Some(index)) = (number(rest), named_stream(rest, streams)) else { continue };
        let first: usize = streams[..index].iter().map(|stream| stream.entries.len()).sum();
        let lines = (first..).zip(&streams[index].entries).filter(|(line, _)| reasons[*line].is_none());
        let lines = lines.filter(|(_, entry)| named.contains(&entry.time_ns) || entry.time_ns < oldest_ns);
        let mut late: Vec<_> =
            lines.map(|(line, entry)| (!named.contains(&entry.time_ns), entry.time_ns, line)).collect();
        late.sort_unstable();
        late.iter().take(count).for_each(|(_, _, line)| reasons[*line] = Some("too_far_behind"));
    }
}

/// The stream with the most labels that are all in the text. Loki adds labels of its own.
pub(super) fn named_stream(text: &str, streams: &[Stream<'_>]) -> Option<usize> {
    let is_named = |(name, value): &(String, String)| {
        let pair = labels_text([(name.as_str(), value.as_str())]);
        let pair = &pair[1..pair.len() - 1];
        value.is_empty() || text.match_indices(pair).any(|(start, _)| text[..start].ends_with(['{', ' ']))
    };
    let candidates = streams.iter().enumerate().filter(|(_, stream)| stream.labels.iter().all(is_named));
    candidates.max_by_key(|(_, stream)| stream.labels.len()).map(|(index, _)| index)
}

/// The text behind the first `words`, which must stand near the start.
fn behind<'a>(text: &'a str, words: &str) -> Option<&'a str> {
    let start = text[..text.floor_char_boundary(512)].find(words)?;
    Some(&text[start + words.len()..])
}

/// The number at the start of a text.
fn number(text: &str) -> Option<usize> {
    text.split(|digit: char| !digit.is_ascii_digit()).next()?.parse().ok()
}

/// The time in RFC 3339 at the start of a text.
fn time_ns(text: &str) -> Option<i64> {
    let time = text.split(|sign: char| !sign.is_ascii_digit() && !"TZ-+:.".contains(sign)).next()?;
    i64::try_from(time.trim_end_matches(['.', ':']).parse::<jiff::Timestamp>().ok()?.as_nanosecond()).ok()
}

#[cfg(test)]
mod tests;
