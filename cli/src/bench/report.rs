//! The measurements as a table for a terminal and a document, and as JSON.
use std::fmt::Write;

use serde::Serialize;
use trine_protocol::text::plural::counted;

use super::fresh::Fresh;
use super::history::History;
use super::load::{Load, Signal};
use super::measure::Measured;

/// What was run, where, and what came of it.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) signal: Signal,
    /// The command as it was given.
    pub(super) command: String,
    pub(super) version: &'static str,
    pub(super) debug_build: bool,
    pub(super) machine: Machine,
    pub(super) load: LoadSize,
    pub(super) runs: Vec<Measured>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) history: Option<History>,
}

#[derive(Debug, Serialize)]
pub(super) struct Machine {
    pub(super) cpu: String,
    pub(super) cores: usize,
    pub(super) kernel: String,
}

impl Machine {
    pub(super) fn this() -> Self {
        let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let model = info.lines().find_map(|l| l.strip_prefix("model name")).and_then(|l| l.split_once(':'));
        Self {
            cpu: model.map_or("unknown", |(_, name)| name.trim()).to_owned(),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            kernel: rustix::system::uname().release().to_string_lossy().into_owned(),
        }
    }
}

/// How much was sent to each target.
#[derive(Debug, Serialize)]
pub(super) struct LoadSize {
    pub(super) connections: usize,
    pub(super) requests: u64,
    pub(super) facts: u64,
    pub(super) raw_bytes: u64,
    pub(super) body_bytes: u64,
}

impl LoadSize {
    pub(super) fn of(load: &Load) -> Self {
        Self {
            connections: load.lanes.len(),
            requests: load.requests(),
            facts: load.facts(),
            raw_bytes: load.raw_bytes(),
            body_bytes: load.body_bytes(),
        }
    }
}

impl Report {
    /// A table with a column for each target, in Markdown that a terminal shows well too.
    pub(super) fn table(&self) -> String {
        let history = self.history.as_ref().map(|history| format!("\n{}", markdown(&history_rows(history))));
        let fresh = fresh_rows(&self.runs).map(|rows| format!("\n{}", markdown(&rows)));
        [self.heading(), markdown(&self.rows()), fresh.unwrap_or_default(), history.unwrap_or_default()].concat()
    }

    fn heading(&self) -> String {
        let (l, m) = (&self.load, &self.machine);
        format!(
            "{} {} in {} over {}. One item has {:.1} bytes raw and {:.1} bytes on the wire.\n{} x {}, Linux {}, trine {}{}\n\n",
            l.facts,
            self.signal.facts(),
            counted(l.requests, "request[s]"),
            counted(l.connections, "connection[s]"),
            l.raw_bytes as f64 / l.facts.max(1) as f64,
            l.body_bytes as f64 / l.facts.max(1) as f64,
            m.cores,
            m.cpu,
            m.kernel,
            self.version,
            if self.debug_build { " (DEBUG BUILD: these are not performance figures)" } else { "" }
        )
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let signal = self.signal;
        let row = |name: String, cell: &dyn Fn(&Measured) -> String| -> Vec<String> {
            std::iter::once(name).chain(self.runs.iter().map(cell)).collect()
        };
        let facts = signal.facts();
        let mut rows = vec![
            row("acknowledged".into(), &|m| m.target.clone()),
            row(format!("{facts}/s"), &|m| number(m.facts_per_second())),
            row("requests/s".into(), &|m| number(m.sent.requests as f64 / m.sent.seconds)),
            row("MB/s raw".into(), &|m| format!("{:.1}", m.raw_bytes_per_second() / 1e6)),
            row("duration of the writes in s".into(), &|m| format!("{:.2}", m.sent.seconds)),
            row("response time in ms, p50 / p99 / max".into(), &|m| {
                let l = &m.sent.latency_ms;
                format!("{:.1} / {:.1} / {:.0}", l.p50, l.p99, l.max)
            }),
            row("retries (after 429 or 503 / no answer)".into(), &|m| {
                format!("{} / {}", m.sent.retries_busy, m.sent.retries_transport)
            }),
            row("elections".into(), &|m| m.elections.map_or("-".into(), |e| e.to_string())),
            row("planned moves of leaders".into(), &|m| m.leader_moves.map_or("-".into(), |n| n.to_string())),
        ];
        let per = |v: Option<f64>, digits: usize| v.map_or("-".to_owned(), |v| format!("{v:.digits$}"));
        rows.push(row("log syncs/s, busiest node".into(), &|m| per(m.syncs.map(|syncs| syncs / m.sent.seconds), 0)));
        rows.push(row("MB written by compactions, one node".into(), &|m| per(m.compacted_bytes.map(|b| b / 1e6), 1)));
        if self.runs.iter().any(|m| m.nodes > 1 && m.replication.is_some()) {
            rows.push(row("applied entries per request, all nodes".into(), &|m| {
                per(m.replication.map(|r| r.applied_entries / m.sent.requests as f64), 1)
            }));
            let (unit, count): (_, fn(&Measured) -> u64) = match signal {
                Signal::Logs => ("byte of lines", |m| m.sent.raw_bytes),
                _ => (facts.trim_end_matches('s'), |m| m.sent.facts),
            };
            rows.push(row(format!("bytes between nodes per {unit}"), &|m| {
                per(m.replication.map(|r| r.sent_bytes / count(m) as f64), 2)
            }));
            rows.push(row(format!("bytes between zones per {unit}"), &|m| {
                per(m.replication.map(|r| r.zone_bytes / count(m) as f64), 2)
            }));
        }
        rows.push(row(format!("CPU s per million {facts}, until sealed"), &|m| per(m.cpu_s_per_million(), 3)));
        if signal == Signal::Logs {
            rows.push(row("CPU s per GB of lines, until sealed".into(), &|m| per(m.cpu_s_per_gb(), 2)));
        }
        rows.push(row("CPU s until acknowledged / sealed".into(), &|m| {
            m.cpu.map_or("-".into(), |c| format!("{:.2} / {:.2}", c.acknowledged_s, c.sealed_s))
        }));
        rows.push(row("peak memory in MiB, per process".into(), &|m| {
            let each: Vec<String> = m.peak_memory_bytes.iter().map(|b| (b >> 20).to_string()).collect();
            if each.is_empty() { "-".into() } else { each.join(", ") }
        }));
        rows.push(row(format!("bytes on disk per {}, one replica", facts.trim_end_matches('s')), &|m| {
            per(m.rest_bytes_per_fact(), 2)
        }));
        if signal == Signal::Logs {
            rows.push(row("MB at rest with index and write-ahead log, one node".into(), &|m| {
                per(m.directory_bytes.map(|bytes| bytes as f64 / m.nodes as f64 / 1e6), 1)
            }));
        }
        if self.runs.iter().any(|m| m.series.is_some()) {
            rows.push(row("peak memory in bytes per series".into(), &|m| per(m.memory_bytes_per_series(), 0)));
        }
        rows.push(row("compression (raw bytes / bytes on disk)".into(), &|m| per(m.compression_ratio(), 1)));
        for query in self.runs.iter().map(|m| &m.queries).max_by_key(|queries| queries.len()).into_iter().flatten() {
            rows.push(row(format!("ms: {}", query.name), &|m| {
                per(m.queries.iter().find(|q| q.name == query.name).map(|q| q.p50_ms), 3)
            }));
        }
        if let [first, _, ..] = &self.runs[..] {
            rows.push(row(format!("{facts}/s against the first column"), &|m| {
                format!("{:.2}x", m.facts_per_second() / first.facts_per_second())
            }));
        }
        rows
    }
}

/// Returns the table of queries over fresh lines, if they were timed.
fn fresh_rows(runs: &[Measured]) -> Option<Vec<Vec<String>>> {
    let first = runs.iter().find_map(|m| m.fresh.as_ref())?;
    let row = |name: String, cell: &dyn Fn(&Fresh) -> Option<f64>| -> Vec<String> {
        let values = runs.iter().map(|m| m.fresh.as_ref().and_then(cell));
        std::iter::once(name).chain(values.map(|v| v.map_or("-".into(), |v| format!("{v:.2}")))).collect()
    };
    let title = format!("{} fresh lines, {:.1} MB", number(first.sent.facts as f64), first.sent.raw_bytes as f64 / 1e6);
    let mut rows = vec![
        std::iter::once(title).chain(runs.iter().map(|m| m.target.clone())).collect(),
        row("MB sealed without a flush".into(), &|fresh| fresh.sealed_bytes.map(|bytes| bytes as f64 / 1e6)),
    ];
    rows.extend(first.queries.iter().map(|query| {
        row(format!("ms: {}", query.name), &|fresh| {
            fresh.queries.iter().find(|q| q.name == query.name).map(|q| q.p50_ms)
        })
    }));
    Some(rows)
}

fn history_rows(history: &History) -> Vec<Vec<String>> {
    let after = format!("with {} times the data before the range", history.times);
    let head = ["ms: search over recent spans", "alone", &after, "ratio"].map(str::to_owned).to_vec();
    let rows = history.alone.iter().zip(&history.after_load).map(|(alone, after)| {
        let ratio = format!("{:.2}x", after.p50_ms / alone.p50_ms);
        vec![alone.name.to_owned(), format!("{:.2}", alone.p50_ms), format!("{:.2}", after.p50_ms), ratio]
    });
    std::iter::once(head).chain(rows).collect()
}

/// Aligns rows as a table whose head is the first row.
pub(super) fn markdown(rows: &[Vec<String>]) -> String {
    let width = |column: usize| rows.iter().filter_map(|r| r.get(column)).map(|c| c.chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..rows.first().map_or(0, Vec::len)).map(width).collect();
    let mut out = String::new();
    for (at, row) in rows.iter().enumerate() {
        for (column, (cell, width)) in row.iter().zip(&widths).enumerate() {
            let written = if column == 0 { write!(out, "| {cell:<width$} ") } else { write!(out, "| {cell:>width$} ") };
            written.expect("writing to a string does not fail");
        }
        out.push_str("|\n");
        if at == 0 {
            for (column, width) in widths.iter().enumerate() {
                out.push_str(if column == 0 { "|-" } else { "|--" });
                out.push_str(&"-".repeat(if column == 0 { *width } else { width.saturating_sub(1) }));
                out.push_str(if column == 0 { "-" } else { ":" });
            }
            out.push_str("|\n");
        }
    }
    out
}

/// A whole number in groups of three.
fn number(value: f64) -> String {
    let digits = format!("{value:.0}");
    let mut out = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at) % 3 == 0 {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::super::measure::Cpu;
    use super::super::send::Sent;
    use super::*;

    #[test]
    fn numbers_are_grouped() {
        assert_eq!(["1".to_owned(), number(999.6), number(1_234_567.0)], ["1", "1,000", "1,234,567"]);
    }

    fn measured() -> Measured {
        Measured {
            replication: None,
            target: "trine x3".into(),
            nodes: 3,
            sent: Sent { seconds: 2.0, facts: 4_000_000, raw_bytes: 800_000_000, ..Sent::default() },
            elections: Some(0),
            leader_moves: Some(2),
            syncs: Some(914.0),
            compacted_bytes: Some(23_400_000.0),
            cpu: Some(Cpu { acknowledged_s: 3.0, sealed_s: 6.0 }),
            peak_memory_bytes: vec![100 << 20; 3],
            rest_bytes: Some(24_000_000),
            directory_bytes: Some(30_000_000),
            came_to_rest: true,
            series: None,
            queries: Vec::new(),
            fresh: None,
        }
    }

    #[test]
    fn figures_are_per_fact_and_replica() {
        let machine = Machine { cpu: "x".into(), cores: 2, kernel: "6".into() };
        let load = LoadSize { connections: 8, requests: 800, facts: 4_000_000, raw_bytes: 800_000_000, body_bytes: 1 };
        let report = Report {
            signal: Signal::Metrics,
            command: "trine bench".into(),
            version: "0",
            debug_build: false,
            machine,
            load,
            runs: vec![measured()],
            history: None,
        };
        let table = report.table();
        for cell in ["2,000,000", "400.0", "1.500", "2.00 |", "100.0", "100, 100, 100", " 457 |", " 23.4 |"] {
            assert!(table.contains(cell), "{cell} is not in\n{table}");
        }
    }

    #[test]
    fn flaws_are_named() {
        assert_eq!(measured().flaw(), None);
        let elected = Measured { elections: Some(2), ..measured() }.flaw().unwrap();
        assert!(elected.contains("2 elections"), "{elected}");
        let sent = Sent { failed: 1, failure: Some("400 Bad Request".into()), ..Sent::default() };
        assert!(Measured { sent, ..measured() }.flaw().unwrap().contains("400"));
    }
}
