//! A trace in a terminal: one row for each span, below its parent, with a bar for its time.
use std::collections::{HashMap, HashSet};

use console::{Alignment, pad_str, style};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span, TracesData};
use trine_protocol::text::columns::printable;
use trine_protocol::text::plural::counted;

use crate::moment::utc;

/// Deeper spans are not indented any further.
const INDENT_MAX: usize = 12;
/// Columns for the duration and the gaps around the bar.
const DURATION_COLUMNS: usize = 14;

struct Row<'a> {
    service: &'a str,
    span: &'a Span,
    depth: usize,
}

impl Row<'_> {
    fn label(&self) -> String {
        format!("{}{}: {}", " ".repeat(self.depth.min(INDENT_MAX)), printable(self.service), printable(&self.span.name))
    }

    /// The status message, if the span has failed.
    fn error(&self) -> Option<&str> {
        self.span.status.as_ref().filter(|status| status.code() == StatusCode::Error).map(|status| &*status.message)
    }

    /// Failures of the span, and faults of the trace at this span.
    fn marks(&self) -> Vec<String> {
        let mut marks = Vec::new();
        match self.error() {
            Some("") => marks.push("failed".to_owned()),
            Some(message) => marks.push(format!("failed: {}", printable(message))),
            None => {}
        }
        if self.depth == 0 && !self.span.parent_span_id.is_empty() {
            marks.push("its parent is missing".to_owned());
        }
        if self.span.end_time_unix_nano < self.span.start_time_unix_nano {
            marks.push("ends before it starts".to_owned());
        }
        marks
    }
}

/// Draws the first `spans_max` spans of a trace in `width` columns.
pub(super) fn draw(id: &str, trace: &TracesData, width: usize, spans_max: usize) -> String {
    let rows = rows(trace);
    let start_ns = rows.iter().map(|row| row.span.start_time_unix_nano).min().unwrap_or(0);
    let end_ns = rows.iter().map(|row| row.span.end_time_unix_nano.max(row.span.start_time_unix_nano)).max();
    let length_ns = end_ns.unwrap_or(0) - start_ns;
    let start = utc((start_ns / 1_000_000) as i64, "%FT%T%.3fZ");
    let mut text =
        format!("Trace {}: {}, {}, from {start}\n", printable(id), counted(rows.len(), "span[s]"), duration(length_ns));
    let shown = &rows[..rows.len().min(spans_max)];
    let widest = shown.iter().map(|row| console::measure_text_width(&row.label())).max().unwrap_or(0);
    let label_width = widest.min(width * 2 / 5).max(8);
    let bar_width = width.saturating_sub(label_width + DURATION_COLUMNS).max(10);
    let column = |ns: u64| (u128::from(ns - start_ns) * bar_width as u128 / u128::from(length_ns.max(1))) as usize;
    for row in shown {
        let (from_ns, to_ns) = (row.span.start_time_unix_nano, row.span.end_time_unix_nano);
        let first = column(from_ns).min(bar_width - 1);
        let end = column(to_ns.max(from_ns)).max(first + 1);
        let bar = style("█".repeat(end - first));
        text.push_str(&format!(
            "{} {:>9}  {}{}\n",
            // One column is spare, because a label that fills its width would be cut.
            pad_str(&row.label(), label_width + 1, Alignment::Left, Some("…")),
            duration(to_ns.saturating_sub(from_ns)),
            " ".repeat(first),
            if row.error().is_some() { bar.red() } else { bar.cyan() },
        ));
        for mark in row.marks() {
            let line = format!("{}! {mark}", " ".repeat(row.depth.min(INDENT_MAX) + 1));
            text.push_str(&format!("{}\n", style(console::truncate_str(&line, width.max(40), "…")).red()));
        }
    }
    if shown.len() < rows.len() {
        text.push_str(&format!(
            "{} not drawn; raise --spans\n",
            counted(rows.len() - shown.len(), "more span[s] [is|are]")
        ));
    }
    text
}

/// All spans, each below its parent and in the order of their starts.
fn rows(trace: &TracesData) -> Vec<Row<'_>> {
    let mut spans: Vec<(&str, &Span)> = Vec::new();
    for resource in &trace.resource_spans {
        spans.extend(resource.scope_spans.iter().flat_map(|scope| &scope.spans).map(|span| (service(resource), span)));
    }
    spans.sort_by_key(|(_, span)| span.start_time_unix_nano);
    let ids: HashSet<&[u8]> = spans.iter().map(|(_, span)| &*span.span_id).collect();
    let mut children: HashMap<&[u8], Vec<usize>> = HashMap::new();
    for (index, (_, span)) in spans.iter().enumerate() {
        children.entry(&span.parent_span_id).or_default().push(index);
    }
    let roots = (0..spans.len()).filter(|index| !ids.contains(&*spans[*index].1.parent_span_id));
    let mut is_drawn = vec![false; spans.len()];
    let mut rows = Vec::with_capacity(spans.len());
    // Spans whose parents form a circle lie below no root, so every span gets a turn after the roots.
    for root in roots.chain(0..spans.len()) {
        let mut stack = vec![(root, 0)];
        while let Some((index, depth)) = stack.pop() {
            if std::mem::replace(&mut is_drawn[index], true) {
                continue;
            }
            let (service, span) = spans[index];
            rows.push(Row { service, span, depth });
            let below = children.remove(&*span.span_id).unwrap_or_default();
            stack.extend(below.into_iter().rev().map(|child| (child, depth + 1)));
        }
    }
    rows
}

fn service(resource: &ResourceSpans) -> &str {
    let mut attributes = resource.resource.iter().flat_map(|resource| &resource.attributes);
    match attributes.find(|attribute| attribute.key == "service.name").and_then(|a| a.value.as_ref()?.value.as_ref()) {
        Some(Value::StringValue(name)) => name,
        _ => "unknown",
    }
}

/// A duration in the unit that suits it.
pub(super) fn duration(ns: u64) -> String {
    match ns {
        0..1_000_000 => format!("{} µs", ns / 1000),
        1_000_000..1_000_000_000 => format!("{:.1} ms", ns as f64 / 1e6),
        _ => format!("{:.2} s", ns as f64 / 1e9),
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::trace::v1::{ScopeSpans, Status};

    use super::*;

    fn span(id: u32, parent: u32, name: &str, start_ms: u64, end_ms: u64) -> Span {
        Span {
            span_id: id.to_be_bytes().to_vec(),
            parent_span_id: if parent == 0 { Vec::new() } else { parent.to_be_bytes().to_vec() },
            name: name.into(),
            start_time_unix_nano: start_ms * 1_000_000,
            end_time_unix_nano: end_ms * 1_000_000,
            ..Span::default()
        }
    }

    fn drawn(spans: Vec<Span>, spans_max: usize) -> String {
        let scope_spans = vec![ScopeSpans { spans, ..ScopeSpans::default() }];
        let trace = TracesData { resource_spans: vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }] };
        console::strip_ansi_codes(&draw("ab", &trace, 46, spans_max)).into_owned()
    }

    #[test]
    fn spans_lie_below_their_parents_at_their_times() {
        let status = Some(Status { code: StatusCode::Error.into(), message: "no\u{1b}[2J".into() });
        let failed = Span { status, ..span(3, 1, "c", 50, 100) };
        let text = drawn(vec![failed, span(4, 2, "d", 25, 25), span(2, 1, "b", 0, 50), span(1, 0, "a", 0, 100)], 9);
        let expected = [
            "Trace ab: 4 spans, 100.0 ms, from 1970-01-01T00:00:00.000Z",
            "unknown: a     100.0 ms  ████████████████████",
            " unknown: b     50.0 ms  ██████████",
            "  unknown: d       0 µs       █",
            " unknown: c     50.0 ms            ██████████",
            "  ! failed: no\\u{1b}[2J",
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn faults_are_marked_and_no_span_is_lost() {
        let text = drawn(vec![span(1, 9, "lost", 5, 2), span(2, 3, "p", 0, 1), span(3, 2, "q", 0, 1)], 9);
        for part in ["lost", "its parent is missing", "ends before it starts", ": p", ": q"] {
            assert!(text.contains(part), "{text}");
        }
        let deep = drawn((1..=20_000).map(|id| span(id, id - 1, "a long name of a span", 0, 1)).collect(), 50);
        assert!(deep.ends_with("19950 more spans are not drawn; raise --spans\n"), "{deep}");
        assert!(deep.lines().skip(1).all(|line| line.chars().count() <= 46), "{deep}");
    }
}
