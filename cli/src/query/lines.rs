//! Log lines in a terminal, coloured by level.
use std::collections::{BTreeMap, BTreeSet};

use console::{Color, style};
use serde_json::Value as Json;
use trine_protocol::text::columns::printable;

use super::csv;
use crate::moment::utc;

/// Header with which answers keep stream labels apart from other labels.
pub(crate) const CATEGORIZE: (&str, &str) = ("x-loki-response-encoding-flags", "categorize-labels");

/// One line of an answer.
#[derive(Debug)]
pub(crate) struct Line<'a> {
    pub(crate) time_ns: i64,
    level: &'a str,
    labels: BTreeMap<&'a str, &'a str>,
    text: &'a str,
}

impl<'a> Line<'a> {
    /// The lines of a list of streams.
    pub(crate) fn all_of(streams: &'a Json) -> Vec<Self> {
        let mut lines = Vec::new();
        for stream in streams.as_array().into_iter().flatten() {
            let pairs = stream["stream"].as_object().into_iter().flatten();
            let labels: BTreeMap<_, _> = pairs.filter_map(|(name, value)| Some((&**name, value.as_str()?))).collect();
            lines.extend(stream["values"].as_array().into_iter().flatten().filter_map(|entry| {
                let level = entry[2]["structuredMetadata"]["detected_level"].as_str().unwrap_or("unknown");
                Some(Self {
                    time_ns: entry[0].as_str()?.parse().ok()?,
                    level,
                    labels: labels.clone(),
                    text: entry[1].as_str()?,
                })
            }));
        }
        lines
    }

    /// Time, level, the labels that are wanted, and the text.
    pub(crate) fn show(&self, is_wanted: impl Fn(&str, &str) -> bool) -> String {
        let colour = match self.level {
            "fatal" | "critical" | "error" => Color::Red,
            "warn" => Color::Yellow,
            "info" => Color::Green,
            _ => Color::Blue,
        };
        let wanted = self.labels.iter().filter(|(name, value)| is_wanted(name, value));
        let labels: String = wanted.flat_map(|(name, value)| [*name, "=", *value, " "]).collect();
        format!(
            "{} {:<8} {}{}\n",
            style(utc(self.time_ns.div_euclid(1_000_000), "%FT%T%.3fZ")).dim(),
            style(printable(self.level)).fg(colour),
            style(printable(&labels)).cyan(),
            printable(self.text),
        )
    }
}

/// The lines with those labels that tell them apart.
pub(super) fn table(lines: &[Line<'_>]) -> String {
    let mut common = lines.first().map(|line| line.labels.clone()).unwrap_or_default();
    for line in lines {
        common.retain(|name, value| line.labels.get(name) == Some(value));
    }
    lines.iter().map(|line| line.show(|name, _| !common.contains_key(name))).collect()
}

/// A column for each label of the streams, then Unix seconds and the line.
pub(super) fn csv(lines: &[Line<'_>], is_raw: bool) -> String {
    let names = Vec::from_iter(lines.iter().flat_map(|line| line.labels.keys().copied()).collect::<BTreeSet<_>>());
    let row = |line: &Line<'_>| {
        let seconds = format!("{}.{:09}", line.time_ns / 1_000_000_000, line.time_ns % 1_000_000_000);
        let labels = names.iter().map(|name| line.labels.get(name).copied().unwrap_or_default());
        csv::row(labels.chain([seconds.as_str(), line.text]), is_raw)
    };
    csv::head(&names, ["timestamp", "line"], is_raw) + &lines.iter().map(row).collect::<String>()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lines_show_what_differs_and_no_control_characters() {
        let streams = json!([
            {"stream": {"app": "a", "pod": "1"}, "values": [["1000000", "up\u{1b}[2J", {"structuredMetadata": {"detected_level": "info"}}]]},
            {"stream": {"app": "a", "pod": "2"}, "values": [["2000000", "down"]]},
        ]);
        assert_eq!(
            console::strip_ansi_codes(&table(&Line::all_of(&streams))),
            "1970-01-01T00:00:00.001Z info     pod=1 up\\u{1b}[2J\n1970-01-01T00:00:00.002Z unknown  pod=2 down\n"
        );
    }
}
