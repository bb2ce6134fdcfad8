//! Text format 0.0.4 of Prometheus.
use std::fmt::Write;

use super::MetricFamily;
use crate::text::number::push_float;

/// Writes families as `/metrics` answers them.
pub(crate) fn render(families: &[MetricFamily]) -> String {
    let mut out = String::new();
    for f in families {
        let written = writeln!(out, "# HELP {} {}\n# TYPE {} {}", f.name, f.help, f.name, f.kind.as_str());
        debug_assert!(written.is_ok(), "writing to a string cannot fail");
        for s in &f.samples {
            out.push_str(f.name);
            push_labels(&mut out, &s.labels);
            out.push(' ');
            push_float(&mut out, s.value);
            out.push('\n');
        }
    }
    out
}

fn push_labels(out: &mut String, labels: &[(&'static str, String)]) {
    if labels.is_empty() {
        return;
    }
    for (i, (name, value)) in labels.iter().enumerate() {
        out.push(if i == 0 { '{' } else { ',' });
        out.push_str(name);
        out.push('=');
        push_quoted(out, value);
    }
    out.push('}');
}

/// Appends a label value, or a name that needs quotes.
pub fn push_quoted(out: &mut String, text: &str) {
    out.push('"');
    for c in text.chars() {
        match c {
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '"' => out.push_str("\\\""),
            c => out.push(c),
        }
    }
    out.push('"');
}
