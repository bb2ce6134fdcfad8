//! From matchers to the set of series, over anything that has postings.
use roaring::{MultiOps, RoaringBitmap};
use smallvec::SmallVec;

use super::pattern::Pattern;
use super::{MatchOp, Matcher};
use crate::model::labels::LabelBytesIter;

/// Gets a label value, and ids that have it.
pub(crate) type SeeValue<'a> = dyn FnMut(&str, &mut dyn Iterator<Item = u32>) + 'a;

/// An inverted index: which ids carry which label value.
pub trait Postings {
    type Error;

    /// Every id.
    fn all(&self) -> Result<RoaringBitmap, Self::Error>;

    /// Ids whose label `name` has `value` (not empty).
    fn with_value(&self, name: &str, value: &str) -> Result<RoaringBitmap, Self::Error>;

    /// Ids whose label `name` has any value that begins with `prefix` and that `keep` accepts; each such value is asked once.
    fn with_values(
        &self,
        name: &str,
        prefix: &str,
        keep: &mut dyn FnMut(&str) -> bool,
    ) -> Result<RoaringBitmap, Self::Error>;
}

/// Ids that satisfy all matchers; no matcher selects all. A matcher that accepts "" accepts ids without the label too, so
/// it is applied by subtracting the ids whose value it refuses.
pub fn select<P: Postings + ?Sized>(index: &P, matchers: &[Matcher]) -> Result<RoaringBitmap, P::Error> {
    select_with(index, matchers, &|_, _| None)
}

/// Selects like [`select`] for a caller that also has the labels of each id.
///
/// Before a matcher is tried on the values of its label, `by_labels` gets it and the ids that are left. It returns
/// those that match, or `None` if the index is faster.
pub(crate) fn select_with<P: Postings + ?Sized>(
    index: &P,
    matchers: &[Matcher],
    by_labels: &dyn Fn(&Matcher, &RoaringBitmap) -> Option<RoaringBitmap>,
) -> Result<RoaringBitmap, P::Error> {
    let mut ordered: SmallVec<[(bool, bool, &Matcher); 8]> =
        matchers.iter().map(|m| (m.matches_empty(), tests_values(m), m)).collect();
    // Look-ups come first, because they are cheap and leave fewer ids for the tests.
    ordered.sort_by_key(|(subtracts, tests, _)| (*subtracts, *tests));
    let mut selected: Option<RoaringBitmap> = None;
    for (subtracts, tests, matcher) in ordered {
        let tested = selected.as_ref().filter(|_| tests).and_then(|so_far| by_labels(matcher, so_far));
        let rest = match (tested, selected) {
            (Some(rest), _) => rest,
            (None, None) if subtracts => index.all()? - refused(index, matcher)?,
            (None, None) => accepted(index, matcher)?,
            (None, Some(so_far)) if subtracts => so_far - refused(index, matcher)?,
            (None, Some(so_far)) => so_far & accepted(index, matcher)?,
        };
        if rest.is_empty() {
            return Ok(rest);
        }
        selected = Some(rest);
    }
    selected.map_or_else(|| index.all(), Ok)
}

/// Whether the index tries the matcher on the values of its label, instead of looking values up.
fn tests_values(matcher: &Matcher) -> bool {
    match matcher.pattern() {
        Some(pattern) => pattern.literals().is_none() || pattern.is_match(""),
        None => matcher.value.is_empty(),
    }
}

fn accepted<P: Postings + ?Sized>(index: &P, matcher: &Matcher) -> Result<RoaringBitmap, P::Error> {
    match (matcher.op, matcher.pattern()) {
        (MatchOp::Eq, _) => index.with_value(&matcher.name, &matcher.value),
        (MatchOp::Regex, Some(pattern)) => with_pattern(index, &matcher.name, pattern),
        _ => index.with_values(&matcher.name, "", &mut |value| matcher.matches(value)),
    }
}

fn refused<P: Postings + ?Sized>(index: &P, matcher: &Matcher) -> Result<RoaringBitmap, P::Error> {
    match (matcher.op, matcher.pattern()) {
        (MatchOp::NotEq, _) => index.with_value(&matcher.name, &matcher.value),
        (MatchOp::NotRegex, Some(pattern)) => with_pattern(index, &matcher.name, pattern),
        _ => index.with_values(&matcher.name, "", &mut |value| !matcher.matches(value)),
    }
}

/// Ids with a value that the pattern accepts.
fn with_pattern<P: Postings + ?Sized>(index: &P, name: &str, pattern: &Pattern) -> Result<RoaringBitmap, P::Error> {
    let Some(literals) = pattern.literals() else {
        return index.with_values(name, pattern.prefix(), &mut |value| pattern.is_match(value));
    };
    literals.iter().filter(|v| !v.is_empty()).map(|value| index.with_value(name, value)).union()
}

/// Whether a label set in its canonical encoding satisfies all matchers: the scan where there is no index.
pub fn matches_labels(labels: &[u8], matchers: &[Matcher]) -> bool {
    let is_exact = |m: &&Matcher| m.op == MatchOp::Eq;
    let equals = |m: &Matcher| value_of(labels, &m.name) == m.value.as_bytes();
    let matches = |m: &Matcher| m.matches(std::str::from_utf8(value_of(labels, &m.name)).unwrap_or_default());
    // Comparing a text is cheap, and the metric's name rules out most series.
    matchers.iter().filter(is_exact).all(equals) && matchers.iter().filter(|m| !is_exact(m)).all(matches)
}

/// Value of a label in a canonical encoding; empty without the label.
fn value_of<'l>(labels: &'l [u8], name: &str) -> &'l [u8] {
    LabelBytesIter::over(labels).find(|(other, _)| *other == name.as_bytes()).unwrap_or_default().1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::LabelIndex;
    use crate::model::Labels;

    fn matcher(op: MatchOp, value: &str) -> Matcher {
        Matcher::new("a", op, value).unwrap()
    }

    /// ids: 0 a="", 1 a="x", 2 a="y", 3 a="xy"
    #[test]
    fn matchers_select_as_in_prometheus() {
        let series: Vec<Labels> = ["", "x", "y", "xy"]
            .iter()
            .enumerate()
            .map(|(i, v)| Labels::from_pairs([("a", *v), ("n", &i.to_string())]).unwrap())
            .collect();
        let mut index = LabelIndex::default();
        for (id, labels) in series.iter().enumerate() {
            index.insert(id as u32, labels.as_bytes());
        }
        use MatchOp::{Eq, NotEq, NotRegex, Regex};
        type Case = (&'static [(MatchOp, &'static str)], &'static [u32]);
        let cases: &[Case] = &[
            (&[], &[0, 1, 2, 3]),
            (&[(Eq, "x")], &[1]),
            (&[(Eq, "none")], &[]),
            (&[(Eq, "")], &[0]),
            (&[(NotEq, "")], &[1, 2, 3]),
            (&[(NotEq, "x")], &[0, 2, 3]),
            (&[(Regex, "x|y")], &[1, 2]),
            (&[(Regex, "x|")], &[0, 1]),
            (&[(Regex, "x.*")], &[1, 3]),
            (&[(Regex, ".*")], &[0, 1, 2, 3]),
            (&[(Regex, ".+")], &[1, 2, 3]),
            (&[(NotRegex, "x.*")], &[0, 2]),
            (&[(NotRegex, ".*")], &[]),
            (&[(NotRegex, ".+")], &[0]),
            (&[(NotRegex, "x|y|")], &[3]),
            (&[(Regex, "x.*"), (NotEq, "xy")], &[1]),
            (&[(NotEq, "x"), (NotEq, "y")], &[0, 3]),
        ];
        for (given, expected) in cases {
            let matchers: Vec<Matcher> = given.iter().map(|(op, v)| matcher(*op, v)).collect();
            let got: Vec<u32> = select(&index, &matchers).unwrap().iter().collect();
            assert_eq!(&got, expected, "{given:?}");
            let by_labels = |matcher: &Matcher, ids: &RoaringBitmap| {
                let matches = |id: &u32| matcher.matches(series[*id as usize].get("a").unwrap_or_default());
                Some(ids.iter().filter(matches).collect())
            };
            let narrowed = [&matchers[..], &[Matcher::any_of("n", ["0", "1", "2", "3"])]].concat();
            let tested: Vec<u32> = select_with(&index, &narrowed, &by_labels).unwrap().iter().collect();
            assert_eq!(&tested, expected, "labels of {given:?}");
            let scanned: Vec<u32> =
                (0..4).filter(|id| matches_labels(series[*id as usize].as_bytes(), &matchers)).collect();
            assert_eq!(&scanned, expected, "scan of {given:?}");
        }
    }
}
