//! Answers of all three APIs in one sorted form. An answer that says it is partial is an error.
mod prometheus;
mod tempo;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use serde::de::{self, Deserialize, Deserializer, Visitor};

pub(super) use self::prometheus::names;
use super::question::{Kind, Language, Question};

pub(super) type Labels = BTreeMap<String, String>;
/// Unix ms and value.
pub(super) type Point = (i64, f64);

#[derive(Clone, Debug, Default)]
pub(super) struct Answer {
    pub(super) series: Vec<Series>,
    /// The newest one is first.
    pub(super) rows: Vec<Row>,
    /// The labels of the streams that have the lines.
    pub(super) streams: Vec<Labels>,
    /// Whether the limit of lines or traces was reached.
    pub(super) is_full: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Series {
    pub(super) labels: Rc<Labels>,
    /// A native histogram is a series for its count, its sum and each bucket. Floats have an empty text.
    pub(super) part: String,
    pub(super) points: Vec<Point>,
}

/// A line, a trace or a span.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Row {
    pub(super) time_ns: Reverse<i64>,
    /// The labels of a line, or the id of a trace.
    pub(super) subject: Rc<str>,
    pub(super) text: String,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Flaw {
    #[error("it has an unknown form: {0}")]
    Form(#[from] serde_json::Error),
    #[error("{0}")]
    Partial(String),
}

pub(super) fn read(body: &[u8], question: &Question, ignored_labels: &[String]) -> Result<Answer, Flaw> {
    let end_ms = question.range.end_ms;
    let mut answer = match (question.language, question.kind) {
        (Language::Traces, Kind::Search) => tempo::search(body, end_ms)?,
        (Language::Traces, kind) => tempo::metrics(body, (kind == Kind::Instant).then_some(end_ms))?,
        _ => prometheus::read(body, end_ms, ignored_labels)?,
    };
    answer.series.retain(|series| !series.points.is_empty());
    answer.series.iter_mut().for_each(|series| series.points.sort_by_key(|point| point.0));
    answer.drop_labels(|name, _| ignored_labels.iter().any(|ignored| ignored == name));
    answer.rows.sort_unstable();
    Ok(answer)
}

/// Drops the rows of the time at which both pages end, because each system may keep any of them.
pub(super) fn trim_pages(old: &mut Answer, trine: &mut Answer) {
    let end = |answer: &Answer| answer.rows.last().filter(|_| answer.is_full).map(|row| row.time_ns);
    if let Some(time_ns) = end(old).filter(|time_ns| end(trine) == Some(*time_ns)) {
        [old, trine].into_iter().for_each(|answer| answer.rows.retain(|row| row.time_ns != time_ns));
    }
}

impl Answer {
    pub(super) fn is_empty(&self) -> bool {
        self.series.is_empty() && self.rows.is_empty()
    }

    pub(super) fn points(&self) -> impl Iterator<Item = Point> {
        self.series.iter().flat_map(|series| &series.points).copied()
    }

    /// The labels of each series and stream.
    pub(super) fn label_sets(&self) -> impl Iterator<Item = &Labels> {
        self.series.iter().map(|series| &*series.labels).chain(&self.streams)
    }

    /// Drops labels of series by name and value, and sorts the series. Those with equal labels stay apart.
    pub(super) fn drop_labels(&mut self, is_dropped: impl Fn(&str, &str) -> bool) {
        for Series { labels, .. } in &mut self.series {
            if labels.iter().any(|(name, value)| is_dropped(name, value)) {
                Rc::make_mut(labels).retain(|name, value| !is_dropped(name, value));
            }
        }
        let bits = |point: &Point| (point.0, point.1.to_bits());
        let by_points = |a: &Series, b: &Series| a.points.iter().map(bits).cmp(b.points.iter().map(bits));
        self.series.sort_by(|a, b| a.key().cmp(&b.key()).then_with(|| by_points(a, b)));
    }
}

impl Series {
    fn floats(labels: Labels, points: Vec<Point>) -> Self {
        Self { labels: Rc::new(labels), part: String::new(), points }
    }

    pub(super) fn key(&self) -> (&Labels, &str) {
        (&self.labels, &self.part)
    }

    /// The series as PromQL writes it, with `comma` between its labels.
    pub(super) fn name(&self, comma: &str) -> String {
        format!("{} {}", selector(&self.labels, comma), self.part).trim_end().to_owned()
    }
}

fn selector(labels: &Labels, comma: &str) -> String {
    let others = labels.iter().filter(|(name, _)| *name != "__name__");
    let others: Vec<_> = others.map(|(name, value)| format!("{name}={value:?}")).collect();
    format!("{}{{{}}}", labels.get("__name__").map_or("", String::as_str), others.join(comma))
}

/// A number of JSON, or a text with a number, such as `"+Inf"`.
#[derive(Clone, Copy, Debug, Default)]
struct Number(f64);

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::default())
    }
}

impl Visitor<'_> for Number {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a number")
    }

    fn visit_f64<E>(self, value: f64) -> Result<Self, E> {
        Ok(Self(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Self, E> {
        Ok(Self(value as f64))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Self, E> {
        Ok(Self(value as f64))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self, E> {
        text.parse().map(Self).map_err(E::custom)
    }
}

/// Reads Unix ns, which have more digits than a float.
fn time_ns(text: &str) -> serde_json::Result<Reverse<i64>> {
    text.parse().map(Reverse).map_err(de::Error::custom)
}
