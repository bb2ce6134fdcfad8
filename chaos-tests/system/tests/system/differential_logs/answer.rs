//! Answers of Loki's query API without their statistics.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// Largest relative difference between equal values.
const RELATIVE: f64 = 1e-9;

/// Start of the refusal of a metric query over lines that cannot be parsed.
const PIPELINE_ERROR: &str = "pipeline error:";

/// One log line of an answer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Line {
    pub(crate) time_ns: i64,
    pub(crate) line: String,
    /// Labels by their origin, as JSON; empty if the request did not ask for them.
    pub(crate) labels: String,
}

impl Line {
    /// Forgets which label has which origin.
    pub(crate) fn join_origins(&mut self) {
        let (mut joined, mut rest) = (BTreeMap::new(), self.labels.as_str());
        while let Some((_, json)) = rest.split_once('=') {
            let mut objects = serde_json::Deserializer::from_str(json).into_iter::<BTreeMap<String, String>>();
            let Some(Ok(object)) = objects.next() else { break };
            joined.extend(object);
            rest = &json[objects.byte_offset()..];
        }
        self.labels = format!("{joined:?}");
    }
}

/// Points of one series: ms since 1970, and the value's text.
pub(crate) type Points = Vec<(i64, String)>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Refused {
        status: u16,
        text: String,
    },
    /// Labels and lines, in the answer's order.
    Streams(Vec<(String, Vec<Line>)>),
    /// Labels and points, in the answer's order. A scalar is a series without labels.
    Series(Vec<(String, Points)>),
}

impl Answer {
    /// Reads a reply; the error says why it is no answer.
    pub(crate) fn read(status: u16, body: &[u8]) -> Result<Self, String> {
        let text = String::from_utf8_lossy(body).into_owned();
        if (400..500).contains(&status) {
            return Ok(Self::Refused { status, text: text.trim_end().to_owned() });
        }
        let unexpected = || format!("{status}: {}", text.chars().take(500).collect::<String>());
        let json: Json = serde_json::from_slice(body).map_err(|_| unexpected())?;
        let result = &json["data"]["result"];
        let all = result.as_array().ok_or_else(unexpected)?;
        let answer = match json["data"]["resultType"].as_str() {
            Some("streams") => all.iter().map(stream).collect::<Option<_>>().map(Self::Streams),
            Some("scalar") => point(result).map(|p| Self::Series(vec![("{}".to_owned(), vec![p])])),
            Some("vector" | "matrix") => all.iter().map(series).collect::<Option<_>>().map(Self::Series),
            _ => None,
        };
        answer.filter(|_| status == 200).ok_or_else(unexpected)
    }

    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Refused { .. } => false,
            Self::Streams(streams) => streams.is_empty(),
            Self::Series(series) => series.is_empty(),
        }
    }

    fn kind(&self) -> String {
        match self {
            Self::Refused { status, text } => format!("{status} {text}"),
            Self::Streams(all) => format!("{} streams", all.len()),
            Self::Series(all) => format!("{} series", all.len()),
        }
    }

    /// Whether both say the same; the error says what differs first.
    pub(crate) fn same_as(&self, theirs: &Self) -> Result<(), String> {
        match (self, theirs) {
            (Self::Refused { status, text }, Self::Refused { status: their_status, text: their_text }) => {
                let (ours, theirs) = (gist(text), gist(their_text));
                let is_same = status == their_status && ours.starts_with(theirs);
                if is_same { Ok(()) } else { Err(format!("{status} {ours}, expected {their_status} {theirs}")) }
            }
            (Self::Streams(ours), Self::Streams(theirs)) => {
                same_keys(ours, theirs, |got, expected| match first_difference(got, expected) {
                    None => Ok(()),
                    Some((got, expected)) => Err(format!("{got:?}, expected {expected:?}")),
                })
            }
            (Self::Series(ours), Self::Series(theirs)) => same_keys(ours, theirs, same_points),
            (ours, theirs) => Err(format!("{}, expected {}", ours.kind(), theirs.kind())),
        }
    }
}

/// An error without the line that it is about: any of several can be the first.
fn gist(text: &str) -> &str {
    if text.starts_with(PIPELINE_ERROR) { PIPELINE_ERROR } else { text }
}

/// Compares lists by their keys, then their order.
fn same_keys<T>(
    ours: &[(String, T)],
    theirs: &[(String, T)],
    same: impl Fn(&T, &T) -> Result<(), String>,
) -> Result<(), String> {
    let by_key = |all: &[(String, T)]| all.iter().enumerate().map(|(n, (key, _))| (key.clone(), n)).collect();
    let (our_places, their_places): (BTreeMap<String, usize>, BTreeMap<String, usize>) = (by_key(ours), by_key(theirs));
    if our_places.len() != ours.len() {
        return Err("the same labels are there twice".to_owned());
    }
    if let Some(key) = our_places.keys().find(|key| !their_places.contains_key(*key)) {
        let missing = their_places.keys().find(|key| !our_places.contains_key(*key));
        return Err(format!("{key} is too much, {missing:?} is missing"));
    }
    for (key, expected) in theirs {
        let Some(place) = our_places.get(key) else { return Err(format!("{key} is missing")) };
        same(&ours[*place].1, expected).map_err(|how| format!("{key}: {how}"))?;
    }
    Ok(())
}

/// The first entries that differ; `None` stands for the end of a list.
fn first_difference<'a, T: PartialEq>(ours: &'a [T], theirs: &'a [T]) -> Option<(Option<&'a T>, Option<&'a T>)> {
    let place = (0..ours.len().max(theirs.len())).find(|n| ours.get(*n) != theirs.get(*n))?;
    Some((ours.get(place), theirs.get(place)))
}

/// Whether two series have the same points; the error says what differs first.
pub(crate) fn same_points(ours: &Points, theirs: &Points) -> Result<(), String> {
    let times = |points: &Points| points.iter().map(|p| p.0).collect::<Vec<_>>();
    if let Some((got, expected)) = first_difference(&times(ours), &times(theirs)) {
        return Err(format!("a point at {got:?} ms, expected {expected:?}"));
    }
    match ours.iter().zip(theirs).find(|(a, b)| !same_value(&a.1, &b.1)) {
        Some((got, expected)) => Err(format!("{} at {} ms, expected {}", got.1, got.0, expected.1)),
        None => Ok(()),
    }
}

/// Whether two values are equal but for rounding.
pub(crate) fn same_value(a: &str, b: &str) -> bool {
    match (a.parse::<f64>(), b.parse::<f64>()) {
        _ if a == b => true,
        (Ok(a), Ok(b)) => (a.is_nan() && b.is_nan()) || (a - b).abs() <= RELATIVE * a.abs().max(b.abs()).min(f64::MAX),
        _ => false,
    }
}

/// Labels as JSON with sorted names.
fn labels(json: &Json) -> Option<String> {
    let sorted: BTreeMap<&String, &Json> = json.as_object()?.iter().collect();
    serde_json::to_string(&sorted).ok()
}

fn stream(json: &Json) -> Option<(String, Vec<Line>)> {
    let line = |value: &Json| {
        let origins = value.get(2).and_then(Json::as_object);
        let origin = |(name, of): (&String, &Json)| Some(format!("{name}={}", labels(of)?));
        let mut labels: Vec<String> = origins.into_iter().flatten().map(origin).collect::<Option<_>>()?;
        labels.sort();
        Some(Line {
            time_ns: value[0].as_str()?.parse().ok()?,
            line: value[1].as_str()?.to_owned(),
            labels: labels.join(" "),
        })
    };
    let lines = json["values"].as_array()?.iter().map(line).collect::<Option<_>>()?;
    Some((labels(&json["stream"])?, lines))
}

fn series(json: &Json) -> Option<(String, Points)> {
    let points = match &json["values"] {
        Json::Array(all) => all.iter().map(point).collect::<Option<_>>()?,
        _ => vec![point(&json["value"])?],
    };
    Some((labels(&json["metric"])?, points))
}

fn point(pair: &Json) -> Option<(i64, String)> {
    Some(((pair[0].as_f64()? * 1000.0).round() as i64, pair[1].as_str()?.to_owned()))
}
