//! The JSON of a tail's frames. Each line is a stream of its own, as in Loki, so that lines stay in order.
use trine_query::logql::TailLine;

use crate::decode::time::rfc3339_text;
use crate::loki::render::{merged, push_categorized_line, push_line};
use crate::state::tails::Due;
use crate::text::json::{push_json_list, push_json_map, push_json_str};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// All labels of a line are those of its stream.
    Streams,
    /// Structured metadata and parsed labels stand beside the line.
    Categorized,
    /// The form of `/api/prom/tail`.
    Legacy,
}

pub(super) fn text(due: &Due, form: Form) -> String {
    let mut out = String::from("{\"streams\":");
    push_json_list(&mut out, &due.lines, |out, line| push_stream(out, line, form));
    if !due.dropped.is_empty() {
        out.push_str(",\"dropped_entries\":");
        push_json_list(&mut out, &due.dropped, |out, (labels, time_ns)| {
            if form == Form::Legacy {
                out.push_str(&format!("{{\"Timestamp\":\"{}\",\"Labels\":", rfc3339_text(*time_ns)));
                push_json_str(out, &labels.to_string());
            } else {
                out.push_str(&format!("{{\"timestamp\":\"{time_ns}\",\"labels\":"));
                push_json_map(out, labels.iter());
            }
            out.push('}');
        });
    }
    if form == Form::Categorized {
        out.push_str(",\"encodingFlags\":[\"categorize-labels\"]");
    }
    out.push('}');
    out
}

fn push_stream(out: &mut String, TailLine { labels, entry }: &TailLine, form: Form) {
    match form {
        Form::Streams => {
            out.push_str("{\"stream\":");
            push_json_map(out, merged(labels, entry));
            out.push_str(",\"values\":[");
            push_line(out, entry);
            out.push(']');
        }
        Form::Categorized => {
            out.push_str("{\"stream\":");
            push_json_map(out, labels.iter());
            out.push_str(",\"values\":[");
            push_categorized_line(out, entry);
        }
        Form::Legacy => {
            out.push_str("{\"labels\":");
            push_json_str(out, &labels.to_string());
            out.push_str(&format!(",\"entries\":[{{\"ts\":\"{}\",\"line\":", rfc3339_text(entry.time_ns)));
            push_json_str(out, &entry.line);
            out.push('}');
        }
    }
    out.push_str("]}");
}
