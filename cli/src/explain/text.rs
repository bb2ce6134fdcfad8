//! An explanation as text for a terminal. Stored values are escaped here.
use console::style;
use trine_protocol::explain::{Explanation, Finding, Suspect};
use trine_protocol::text::columns::printable;
use trine_protocol::text::plural::counted;

use super::commands::Commands;
use crate::moment::utc;
use crate::query::plot::{Canvas, strip};

/// Width of the column with the signal.
const INDENT: usize = 10;
const SERVICES_MAX: usize = 8;

pub(super) struct Layout {
    pub(super) canvas: Canvas,
    /// Number of findings that may have a plot.
    pub(super) plots: usize,
    /// With commands, each finding lists its counts.
    pub(super) commands: Option<Commands>,
}

impl Layout {
    /// The whole answer. It `is_complete` if all probes have finished on all shards.
    pub(super) fn text(&self, explanation: &Explanation, is_complete: bool) -> String {
        let mut parts = vec![head(explanation)];
        // A node of 0.3.0 gives no verdict.
        if !explanation.verdict.text.is_empty() {
            parts.push(self.verdict(explanation));
        }
        for (rank, finding) in explanation.findings.iter().enumerate() {
            let mut suspects = explanation.suspects.iter().zip(1..);
            let begins = suspects.find(|(suspect, _)| suspect.evidence.first() == Some(&rank));
            parts.extend(begins.map(|(suspect, number)| self.suspect(suspect, number)));
            parts.push(self.finding(explanation, finding, rank));
        }
        if explanation.left_out > 0 {
            parts.push(format!("{} left out\n", counted(explanation.left_out, "weaker finding[s] [is|are]")));
        }
        let last = match (explanation.findings.is_empty(), is_complete) {
            (true, true) => "nothing stands out",
            (true, false) => "nothing stands out in the data that was read, but the answer is incomplete",
            _ if self.commands.is_some() => "These are differences, not causes. A command without a result means 0.",
            _ => "These are differences, not causes. --counts shows the numbers behind them.",
        };
        format!("{}\n{last}\n", parts.join("\n"))
    }

    /// The verdict, with the names of the suspects.
    fn verdict(&self, Explanation { verdict, suspects, .. }: &Explanation) -> String {
        let mut text = row("verdict", style(printable(&verdict.text)).bold());
        text.extend(verdict.changes.iter().map(|change| self.counts(change)));
        let names = Vec::from_iter(suspects.iter().map(|suspect| format!("{}{}", suspect.service, doubt(suspect))));
        if names.is_empty() { text } else { text + &row("suspects", style(printable(&names.join(", "))).bold()) }
    }

    fn suspect(&self, suspect: &Suspect, number: usize) -> String {
        let title = printable(&format!("{}: {}{}", suspect.service, suspect.reason, doubt(suspect)));
        let mut text = row(&format!("suspect {number}"), style(title).bold().underlined());
        if suspect.path.len() > 1 {
            text += &row("path", printable(&suspect.path.join(" → ")));
        }
        for change in &suspect.changes {
            text += &(row("changed", printable(&change.text)) + &self.counts(change));
        }
        text
    }

    fn finding(&self, explanation: &Explanation, finding: &Finding, rank: usize) -> String {
        let mut text = row(finding.signal.name(), style(printable(&finding.text)).bold());
        if let Some(plot) = finding.plot.as_ref().filter(|_| rank < self.plots) {
            text += &strip::draw(plot, explanation.start_ms..=explanation.end_ms, &self.canvas);
        }
        text + &if self.commands.is_some() { self.counts(finding) } else { quiet(printable(&finding.show.query)) }
    }

    /// The commands of a finding, if they are wanted.
    fn counts(&self, finding: &Finding) -> String {
        let Some(commands) = &self.commands else { return String::new() };
        let mut text = quiet(commands.show(finding.signal, &finding.show));
        for figure in &finding.counts {
            text += &row("", format!("{}: {}", printable(&figure.name), figure.value));
            text += &quiet(format!("  {}", commands.count(finding.signal, &figure.query)));
        }
        text
    }
}

fn doubt(suspect: &Suspect) -> &'static str {
    if suspect.weak { " (weak evidence)" } else { "" }
}

fn quiet(text: String) -> String {
    row("", style(text).dim())
}

fn row(name: &str, content: impl std::fmt::Display) -> String {
    format!("{name:INDENT$}{content}\n")
}

/// The two times, and the data that was compared.
fn head(explanation: &Explanation) -> String {
    let Explanation { signals, services, .. } = explanation;
    let times = row("range", period(explanation.start_ms, explanation.end_ms))
        + &row("baseline", period(explanation.baseline_start_ms, explanation.baseline_end_ms));
    let mut data = signals.iter().map(|signal| signal.name()).collect::<Vec<_>>().join(", ");
    if !services.is_empty() {
        data += &format!(" of {}", printable(&services[..services.len().min(SERVICES_MAX)].join(", ")));
    }
    if services.len() > SERVICES_MAX {
        data += &format!(" and {} more", services.len() - SERVICES_MAX);
    }
    if signals.is_empty() { times } else { times + &row("compared", data) }
}

/// Two times. The second has a date only on another day.
pub(super) fn period(start_ms: i64, end_ms: i64) -> String {
    let is_one_day = utc(start_ms, "%F") == utc(end_ms, "%F");
    format!("{} to {} UTC", utc(start_ms, "%F %T"), utc(end_ms, if is_one_day { "%T" } else { "%F %T" }))
}

#[cfg(test)]
mod tests {
    use trine_protocol::explain::{Figure, Plot, Probe, Query, Signal, Verdict};

    use super::super::tests::flags;
    use super::*;

    #[test]
    fn no_stored_text_steers_the_terminal() {
        let stored = || "a\u{1b}[2J\u{202e}\r".to_owned();
        let query = Query { query: stored(), start_ms: 0, end_ms: 1000 };
        let finding = Finding {
            signal: Signal::Logs,
            probe: Probe::Patterns,
            text: stored(),
            score: 1.0,
            labels: Vec::new(),
            show: query.clone(),
            counts: vec![Figure { name: stored(), value: 3.0, query }],
            plot: Some(Plot { title: stored(), start_ms: 0, step_ms: 1000, values: vec![Some(0.0), Some(3.0)] }),
        };
        let suspect = Suspect {
            service: stored(),
            reason: "it is near a limit".to_owned(),
            weak: true,
            path: vec!["web".to_owned(), stored()],
            evidence: vec![0],
            changes: vec![finding.clone()],
        };
        let explanation = Explanation {
            verdict: Verdict { text: stored(), changes: vec![finding.clone()], ..Verdict::default() },
            suspects: vec![suspect],
            services: vec![stored()],
            signals: vec![Signal::Logs],
            findings: vec![finding],
            left_out: 1,
            ..Explanation::default()
        };
        for (commands, places) in [(None, 9), (Some(Commands::new(&flags("--service a").unwrap().node)), 17)] {
            let text = Layout { canvas: Canvas::of_terminal(), plots: 1, commands }.text(&explanation, true);
            assert!(!text.contains("\u{1b}[2J") && !text.contains(['\u{202e}', '\r']), "{text:?}");
            assert!(text.contains("it is near a limit (weak evidence)"), "{text}");
            assert!(text.matches("[2J").count() == places && text.contains("1 weaker finding is left out"), "{text}");
        }
    }
}
