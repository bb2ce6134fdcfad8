//! The report for a terminal: the causes, examples of each, the reasons for skipped queries, and a row for each source.
use std::collections::BTreeMap;

use trine_protocol::text::columns::{aligned, printable};
use trine_protocol::text::plural::counted;

use super::{Entry, Report, Source, Verdict, latencies_ms, ms_text};

/// Causes, differences of one verdict, or reasons that a terminal shows.
const SHOWN_MAX: usize = 50;
/// Differences with the same causes that a terminal shows.
const EXAMPLES_MAX: usize = 3;

impl Report {
    pub(in crate::compare) fn table(&self) -> String {
        let mut lines = Vec::new();
        for group in self.causes.iter().take(SHOWN_MAX) {
            lines.push(format!("{} ({})", group.cause.text, counted(group.queries, "quer[y|ies]")));
            lines.extend(group.cause.flag.iter().map(|flag| format!("  {flag} removes this difference")));
        }
        lines.extend(more(self.causes.len().saturating_sub(SHOWN_MAX)));
        lines.extend((!self.causes.is_empty()).then(String::new));
        for verdict in [Verdict::Different, Verdict::DifferentOnPurpose] {
            let examples = self.examples(verdict);
            lines.extend(examples.iter().flat_map(|(source, entry)| paragraph(source, entry)));
            lines.extend(more(self.counts[&verdict] - examples.len()));
        }
        let skips = self.skips();
        for (reason, count, place) in skips.iter().take(SHOWN_MAX) {
            let others = if *count > 1 { format!(", and {} more", count - 1) } else { String::new() };
            lines.extend([format!("skipped: {place}{others}"), format!("  {reason}"), String::new()]);
        }
        lines.extend(more(skips.len().saturating_sub(SHOWN_MAX)));
        lines.extend(self.problems.iter().flat_map(|problem| problem.lines()).map(|line| format!("not read: {line}")));
        let equal_count: usize = self.sources.iter().map(|source| source.equal_variables.len()).sum();
        lines.extend(
            (equal_count > 0).then(|| counted(equal_count, "variable[s] ha[s|ve] the same values in both systems")),
        );
        lines.push(format!("compared {} to {}; latencies are medians", self.start, self.end));
        let details: String = lines.iter().map(|line| printable(line) + "\n").collect();
        let counts = Verdict::ALL.map(|verdict| format!("{} {}", self.counts[&verdict], verdict.text()));
        format!("{details}{}\n{}\n", aligned(&self.rows()), counts.join(", "))
    }

    /// Some differences for each list of causes, so that a common cause hides no rare one.
    fn examples(&self, verdict: Verdict) -> Vec<(&Source, &Entry)> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (source, entry) in self.with_verdict(verdict) {
            groups.entry((&entry.outcome.causes, &entry.outcome.note)).or_default().push((source, entry));
        }
        groups.into_values().flat_map(|group| group.into_iter().take(EXAMPLES_MAX)).take(SHOWN_MAX).collect()
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let row = |title: &str, counts: [usize; 5], latencies: [Option<f64>; 2]| {
            [&[title.to_owned()][..], &counts.map(|count| count.to_string()), &latencies.map(ms_text)].concat()
        };
        let head = [&["source"][..], &Verdict::ALL.map(Verdict::head), &["old ms", "Trine ms"]].concat();
        let mut rows = vec![head.into_iter().map(str::to_uppercase).collect()];
        for source in &self.sources {
            let counts = Verdict::ALL.map(|verdict| source.count(verdict));
            rows.push(row(&source.title, counts, latencies_ms(&source.queries, 0.5)));
        }
        let latencies = latencies_ms(self.entries().map(|(_, entry)| entry), 0.5);
        rows.push(row("total", Verdict::ALL.map(|verdict| self.counts[&verdict]), latencies));
        rows
    }
}

fn more(count: usize) -> Option<String> {
    (count > 0).then(|| format!("and {count} more, which --html and --json show"))
}

fn paragraph(source: &Source, Entry { name, query, outcome, .. }: &Entry) -> Vec<String> {
    let mut lines = vec![format!("{}: {} > {name}", outcome.verdict.text(), source.title)];
    let mut add = |key: &str, text: &str| lines.push(format!("  {key:<6} {text}"));
    add("query", &query.lines().map(str::trim).collect::<Vec<_>>().join(" "));
    if let Some(difference) = &outcome.difference {
        add("extent", &difference.extent);
        if let (Some(subject), Some(time)) = (&difference.subject, &difference.time) {
            add("first", &format!("{subject} at {time}"));
        }
        add("old", difference.old.as_deref().unwrap_or("(missing)"));
        add("Trine", difference.trine.as_deref().unwrap_or("(missing)"));
    }
    if let (Some(old_ms), Some(trine_ms)) = (outcome.old_ms, outcome.trine_ms) {
        add("took", &format!("{old_ms:.1} ms in the old system, {trine_ms:.1} ms in Trine"));
    }
    outcome.causes.iter().take(EXAMPLES_MAX).for_each(|cause| add("cause", &cause.worded().text));
    outcome.note.iter().for_each(|note| add("note", note));
    lines.push(String::new());
    lines
}
