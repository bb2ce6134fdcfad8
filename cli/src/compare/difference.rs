//! Finds the first difference between two answers. The order of series means nothing.
use std::cmp::Ordering;

use serde::Serialize;
use trine_protocol::text::plural::counted;

use super::answer::{Answer, Point, Row, Series};

/// Characters of a text that a report keeps.
const CHARS_MAX: usize = 4_000;
/// Points of each side that a plot keeps.
const PLOTTED_MAX: usize = 300;

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Difference {
    /// The extent, such as "2 of 14 series differ".
    pub(super) extent: String,
    /// The series, stream or trace.
    pub(super) subject: Option<String>,
    pub(super) time: Option<String>,
    /// `None` if this side lacks the point or row.
    pub(super) old: Option<String>,
    pub(super) trine: Option<String>,
    #[serde(skip)]
    pub(super) plot: Option<Plot>,
}

/// The points around the first difference.
#[derive(Clone, Debug)]
pub(super) struct Plot {
    pub(super) old: Vec<Point>,
    pub(super) trine: Vec<Point>,
    pub(super) time_ms: i64,
}

pub(super) fn first(old: &Answer, trine: &Answer, tolerance: f64) -> Option<Difference> {
    in_series(&old.series, &trine.series, tolerance).or_else(|| in_rows(&old.rows, &trine.rows))
}

pub(super) fn is_close(a: f64, b: f64, tolerance: f64) -> bool {
    let is_near = a.is_finite() && b.is_finite() && (a - b).abs() <= tolerance * a.abs().max(b.abs());
    is_near || a == b || a.is_nan() && b.is_nan()
}

/// Walks two sorted lists, and gives equal items together.
fn pairs<'a, T>(
    old: &'a [T],
    trine: &'a [T],
    order: impl Fn(&T, &T) -> Ordering,
) -> impl Iterator<Item = [Option<&'a T>; 2]> {
    let [mut old, mut trine] = [old, trine].map(|items| items.iter().peekable());
    std::iter::from_fn(move || {
        let order = old.peek().zip(trine.peek()).map_or(Ordering::Equal, |(a, b)| order(a, b));
        let pair = [old.next_if(|_| order.is_le()), trine.next_if(|_| order.is_ge())];
        pair.iter().any(Option::is_some).then_some(pair)
    })
}

fn points(series: Option<&Series>) -> &[Point] {
    series.map_or(&[], |series| &series.points)
}

/// The points in which two series differ. A side has `None` if it lacks the point.
fn differing([old, trine]: [Option<&Series>; 2], tolerance: f64) -> impl Iterator<Item = [Option<&Point>; 2]> {
    let both = pairs(points(old), points(trine), |a, b| a.0.cmp(&b.0));
    both.filter(move |[a, b]| a.zip(*b).is_none_or(|(a, b)| !is_close(a.1, b.1, tolerance)))
}

/// The [`differing`] points of all series.
pub(super) fn differing_points<'a>(
    old: &'a Answer,
    trine: &'a Answer,
    tolerance: f64,
) -> impl Iterator<Item = [Option<&'a Point>; 2]> {
    pairs(&old.series, &trine.series, |a, b| a.key().cmp(&b.key())).flat_map(move |series| differing(series, tolerance))
}

/// Divides two answers into pairs that have one series, or none.
pub(super) fn by_series(old: &Answer, trine: &Answer) -> Vec<[Answer; 2]> {
    let alone = |series: Option<&Series>| Answer { series: Vec::from_iter(series.cloned()), ..Answer::default() };
    pairs(&old.series, &trine.series, |a, b| a.key().cmp(&b.key())).map(|series| series.map(alone)).collect()
}

fn in_series(old: &[Series], trine: &[Series], tolerance: f64) -> Option<Difference> {
    let all = || pairs(old, trine, |a, b| a.key().cmp(&b.key()));
    let mut unequal = all().filter_map(|series| Some((series, differing(series, tolerance).next()?)));
    let (series, values) = unequal.next()?;
    let time_ms = values[0].or(values[1])?.0;
    let count = 1 + unequal.count();
    let mut extent = format!("{count} of {} series {}", all().count(), if count == 1 { "differs" } else { "differ" });
    for (side, name) in ["the old system", "Trine"].into_iter().enumerate() {
        let count = all().filter(|pair| pair[1 - side].is_none()).count();
        extent.extend((count > 0).then(|| format!(", {count} only in {name}")));
    }
    let [old, trine] = values.map(|point| point.map(|point| number(point.1)));
    Some(Difference {
        extent,
        subject: Some(clipped(&series[0].or(series[1])?.name(", "))),
        time: Some(time_text(i128::from(time_ms) * 1_000_000)),
        old,
        trine,
        plot: plot(series.map(points), time_ms),
    })
}

fn plot([old, trine]: [&[Point]; 2], time_ms: i64) -> Option<Plot> {
    let both: Vec<_> = pairs(old, trine, |a, b| a.0.cmp(&b.0)).collect();
    let index = both.iter().position(|pair| pair.iter().flatten().any(|point| point.0 == time_ms))?;
    let start = index.saturating_sub(PLOTTED_MAX / 2).min(both.len().saturating_sub(PLOTTED_MAX));
    let side = |side: usize| both.iter().skip(start).take(PLOTTED_MAX).filter_map(|pair| pair[side].copied()).collect();
    (both.len() > 1).then(|| Plot { old: side(0), trine: side(1), time_ms })
}

/// The rows that only the old system has, and those that only Trine has.
pub(super) fn unmatched<'a>(old: &'a [Row], trine: &'a [Row]) -> [Vec<&'a Row>; 2] {
    [0, 1].map(|side| {
        pairs(old, trine, Row::cmp).filter_map(|pair| pair[side].filter(|_| pair[1 - side].is_none())).collect()
    })
}

fn in_rows(old: &[Row], trine: &[Row]) -> Option<Difference> {
    let only = unmatched(old, trine);
    let first = *only.iter().filter_map(|rows| rows.first()).min()?;
    // The other side may have the same row with another text, or with other labels.
    let is_related =
        |row: &&Row| row.time_ns == first.time_ns && (row.subject == first.subject || row.text == first.text);
    let rows = only.each_ref().map(|rows| rows.iter().copied().find(is_related));
    let is_in_labels = rows.iter().flatten().any(|row| row.subject != first.subject);
    let texts = rows.map(|row| row.map(|row| if is_in_labels { &*row.subject } else { &row.text }));
    let shared =
        texts[0].zip(texts[1]).map_or(0, |(a, b)| a.chars().zip(b.chars()).take_while(|(a, b)| a == b).count());
    let skipped = if shared < CHARS_MAX { 0 } else { shared - 100 };
    let all = counted(old.len(), "result[s]");
    let extent = match only.each_ref().map(Vec::len) {
        [0, more] => format!("Trine has {}", counted(more, "further result[s]")),
        [lost, 0] => format!("Trine lacks {lost} of {all}"),
        [lost, more] => format!("Trine lacks {lost} of {all}, and has {}", counted(more, "other[s]")),
    };
    let [old, trine] = texts.map(|text| text.map(|text| excerpt(text, skipped)));
    let subject = Some(clipped(if is_in_labels { &first.text } else { &first.subject }));
    Some(Difference { extent, subject, time: Some(time_text(first.time_ns.0.into())), old, trine, plot: None })
}

/// The start of a text, short enough for a report.
pub(super) fn clipped(text: &str) -> String {
    excerpt(text, 0)
}

fn excerpt(text: &str, skipped: usize) -> String {
    let mut chars = text.chars().skip(skipped);
    let mut kept: String = (skipped > 0).then_some('…').into_iter().chain(chars.by_ref().take(CHARS_MAX)).collect();
    kept.extend(chars.next().map(|_| '…'));
    kept
}

fn number(value: f64) -> String {
    if value == 0.0 || (1e-6..1e21).contains(&value.abs()) { value.to_string() } else { format!("{value:e}") }
}

fn time_text(time_ns: i128) -> String {
    let time = i64::try_from(time_ns).ok().and_then(|time_ns| jiff::Timestamp::from_nanosecond(time_ns.into()).ok());
    time.map_or_else(|| format!("{time_ns} ns"), |time| time.to_string())
}
