//! The measurements of scraping, as a table and as JSON.
use serde::Serialize;
use trine_protocol::text::plural::counted;

use super::super::report::{Machine, markdown};
use super::delay::Delay;

#[derive(Debug, Serialize)]
pub(super) struct Report {
    /// The command as it was given.
    pub(super) command: String,
    pub(super) version: &'static str,
    pub(super) debug_build: bool,
    pub(super) machine: Machine,
    pub(super) targets: u32,
    pub(super) samples_per_page: u64,
    pub(super) interval_s: f64,
    pub(super) duration_s: f64,
    pub(super) servers: Vec<Measured>,
}

/// The figures of one server. Those of a cluster are sums over its nodes.
#[derive(Debug, Serialize)]
pub(super) struct Measured {
    pub(super) server: String,
    #[serde(skip)]
    pub(super) is_prometheus: bool,
    /// Stored samples of the pages, without the series that describe a scrape.
    pub(super) samples: u64,
    /// CPU time until all samples were in blocks and the processes were idle.
    pub(super) cpu_s: f64,
    pub(super) cpu_s_per_million: f64,
    pub(super) peak_memory_bytes: u64,
    /// `None` without the run with fewer targets.
    pub(super) bytes_per_further_series: Option<f64>,
    pub(super) delay: Delay,
    /// Reasons why these figures must not be used.
    pub(super) flaws: Vec<String>,
}

/// Name, number of decimals and value of a row.
type Figure = (&'static str, usize, fn(&Measured) -> Option<f64>);

const FIGURES: [Figure; 7] = [
    ("million samples stored", 2, |m| Some(m.samples as f64 / 1e6)),
    ("CPU s", 1, |m| Some(m.cpu_s)),
    ("CPU s per million samples, stored and settled", 2, |m| Some(m.cpu_s_per_million)),
    ("peak memory in MiB", 0, |m| Some(m.peak_memory_bytes as f64 / f64::from(1 << 20))),
    ("KiB of each further series", 2, |m| m.bytes_per_further_series.map(|bytes| bytes / 1024.0)),
    ("ms from scrape begun to sample seen, p50", 1, |m| Some(m.delay.p50_ms)),
    ("ms from scrape begun to sample seen, p99", 1, |m| Some(m.delay.p99_ms)),
];

impl Report {
    /// A table in Markdown with a column for each server. Trine's figures have their ratio to those of one Prometheus.
    pub(super) fn table(&self) -> String {
        let prometheus = self.servers.iter().find(|server| server.is_prometheus);
        let row = |name: &str, cell: &dyn Fn(&Measured) -> String| -> Vec<String> {
            std::iter::once(name.to_owned()).chain(self.servers.iter().map(cell)).collect()
        };
        let mut rows = vec![row("all nodes together", &|server| server.server.clone())];
        for (name, decimals, figure) in FIGURES {
            rows.push(row(name, &|server| match (
                figure(server),
                prometheus.filter(|_| !server.is_prometheus).and_then(figure),
            ) {
                (None, _) => "-".to_owned(),
                (Some(value), None) => format!("{value:.decimals$}"),
                (Some(value), Some(other)) => format!("{value:.decimals$} ({:.2}x)", value / other),
            }));
        }
        rows.push(row("scrapes whose delay was measured", &|server| server.delay.probes.to_string()));
        let Self { targets, samples_per_page, interval_s, duration_s, version, .. } = self;
        let Machine { cpu, cores, kernel } = &self.machine;
        let warning = if self.debug_build { " (DEBUG BUILD: these are not performance figures)" } else { "" };
        format!(
            "{} of {samples_per_page} samples, every {interval_s} s, for {duration_s} s.\n\
             {cores} x {cpu}, Linux {kernel}, trine {version}{warning}\n\n{}",
            counted(targets, "target[s]"),
            markdown(&rows)
        )
    }
}
