//! The figures of one run.
use serde::Serialize;
use trine_protocol::text::columns::printable;
use trine_protocol::text::size::short;

use super::super::report::{Machine, markdown};

#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) machine: Machine,
    pub(super) server: String,
    pub(super) scrapes: Option<Scrapes>,
    pub(super) days: Option<Days>,
    pub(super) restart: Option<Restart>,
    pub(super) queries: Vec<Answered>,
    /// Memory of the largest process: at its peak, and after the queries.
    pub(super) peak_bytes: u64,
    pub(super) resident_bytes: u64,
    /// Bytes in the block caches of all nodes after the queries.
    pub(super) cache_bytes: f64,
}

#[derive(Debug, Serialize)]
pub(super) struct Scrapes {
    pub(super) series: u64,
    pub(super) samples: u64,
    /// CPU of all nodes until they are idle again.
    pub(super) cpu_s_per_million: f64,
    /// Seals of all shards that the load has caused.
    pub(super) seals: f64,
    /// In the blocks of one replica, after a flush and the compactions that are due.
    pub(super) bytes_per_sample: Option<f64>,
    /// Writes that were answered with 429 or 503.
    pub(super) repeated_writes: u64,
    /// Writes that were answered with 400, and the first of these answers.
    pub(super) refused_writes: u64,
    pub(super) first_refusal: Option<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Days {
    pub(super) streams: u64,
    /// With all compactions.
    pub(super) cpu_s: f64,
    pub(super) blocks: f64,
    pub(super) block_bytes: f64,
}

/// Times from the kill.
#[derive(Debug, Serialize)]
pub(super) struct Restart {
    pub(super) ready_s: f64,
    /// Until the first query over series has been answered three times.
    pub(super) answer_s: Option<f64>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Answered {
    pub(super) name: &'static str,
    pub(super) first_ms: f64,
    pub(super) min_ms: f64,
    pub(super) first_cpu_s: f64,
    /// Raw bytes that the first run has read from the indexes of blocks of log lines and spans.
    pub(super) first_index_bytes: f64,
    /// Number of items, or sum of values.
    pub(super) answer: Option<u64>,
    pub(super) problem: Option<String>,
}

impl Report {
    pub(super) fn table(&self) -> String {
        let mut rows = vec![vec!["figure".to_owned(), self.server.clone()]];
        let mut add = |name: &str, value: String| rows.push(vec![name.to_owned(), value]);
        if let Some(scrapes) = &self.scrapes {
            add("series; samples", format!("{}; {}", scrapes.series, scrapes.samples));
            add("CPU s per million samples", format!("{:.2}", scrapes.cpu_s_per_million));
            if let Some(bytes) = scrapes.bytes_per_sample {
                add("seals; bytes per sample", format!("{}; {bytes:.2}", scrapes.seals));
            }
            add("writes retried; refused", format!("{}; {}", scrapes.repeated_writes, scrapes.refused_writes));
        }
        if let Some(days) = &self.days {
            add("streams; CPU s of their load", format!("{}; {:.0}", days.streams, days.cpu_s));
            add("blocks; their size", format!("{}; {}", days.blocks, short(days.block_bytes as u64)));
        }
        if let Some(restart) = &self.restart {
            add("s from the kill to ready", format!("{:.1}", restart.ready_s));
            restart
                .answer_s
                .into_iter()
                .for_each(|answer_s| add("s from the kill to an answer", format!("{answer_s:.1}")));
        }
        add(
            "memory at its peak; after the queries",
            format!("{}; {}", short(self.peak_bytes), short(self.resident_bytes)),
        );
        let head = ["query", "first ms", "min ms", "index bytes read", "answer"].map(str::to_owned).to_vec();
        let queries: Vec<_> = std::iter::once(head).chain(self.queries.iter().map(Answered::row)).collect();
        let refusal = self.scrapes.iter().flat_map(|scrapes| &scrapes.first_refusal);
        let refusal: String = refusal.map(|text| format!("\nFirst refusal: {}\n", printable(text))).collect();
        format!("{}\n{}{refusal}", markdown(&rows), markdown(&queries))
    }
}

impl Answered {
    fn row(&self) -> Vec<String> {
        let answer = self.answer.map(|answer| answer.to_string());
        let problem = self.problem.iter().map(|problem| printable(problem).to_string());
        let answer = answer.into_iter().chain(problem).collect::<Vec<_>>().join(", ");
        let [first, least] = [self.first_ms, self.min_ms].map(|ms| format!("{ms:.1}"));
        vec![self.name.to_owned(), first, least, short(self.first_index_bytes as u64), answer]
    }
}
