//! The lines that the cluster has, compared with those that the pods wrote.
use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::PATIENCE;
use super::pod::{self, NAMESPACE, Pod};
use crate::client::{Client, ReadError};
use crate::error::{Error, Result};
use crate::fact::now_ms;
use crate::wait;

/// Lines of one answer.
const PAGE_LINES: usize = 5000;
/// Labels that the cluster adds.
const ADDED_LABELS: [&str; 2] = ["service_name", "detected_level"];
/// Age of the oldest line that a query covers.
const RANGE_S: i64 = 6 * 3600;

type Labels = BTreeMap<String, String>;

/// A stored line.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    labels: Labels,
    time_ns: i64,
    text: String,
}

/// Differences between the lines of one pod and the stored ones.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) missing: Vec<u64>,
    pub(super) twice: Vec<u64>,
    /// Lines that have only their first piece.
    pub(super) cut: Vec<u64>,
    /// Lines with a wrong text, time or label, and lines that were never written.
    pub(super) altered: Vec<String>,
}

/// Counts the stored lines of each pod, by its name.
pub(super) async fn counts(client: &Client, at: SocketAddr) -> std::result::Result<BTreeMap<String, u64>, ReadError> {
    #[derive(Deserialize)]
    struct Sample {
        metric: Labels,
        value: (f64, String),
    }
    let query = format!("sum by (pod) (count_over_time({{namespace=\"{NAMESPACE}\"}}[{RANGE_S}s]))");
    let samples: Vec<Sample> = ask(client, at, "query", vec![("query", query)]).await?;
    let count = |mut sample: Sample| Some((sample.metric.remove("pod")?, sample.value.1.parse().ok()?));
    samples
        .into_iter()
        .map(count)
        .collect::<Option<_>>()
        .ok_or_else(|| ReadError::Shape("a count without a pod".into()))
}

/// Reads all lines of the pods whose names match a regular expression, by the name of their pod.
pub(super) async fn read(client: &Client, at: SocketAddr, pods: &str) -> Result<BTreeMap<String, Vec<Entry>>> {
    let mut by_pod: BTreeMap<String, Vec<Entry>> = BTreeMap::new();
    let mut start_ns = Some((now_ms() - RANGE_S * 1000) * 1_000_000);
    while let Some(from_ns) = start_ns {
        let look = || async { page(client, at, pods, from_ns).await.map_err(|error| error.to_string()) };
        let mut entries = wait::until("an answer with lines", PATIENCE, look).await?;
        // A full page may have only some of the lines of its last time. The next page has all of them.
        start_ns = entries.iter().map(|entry| entry.time_ns).max().filter(|_| entries.len() == PAGE_LINES);
        entries.retain(|entry| Some(entry.time_ns) != start_ns);
        if start_ns == Some(from_ns) {
            return Err(Error::Request { url: at.to_string(), reason: format!("a whole page has the time {from_ns}") });
        }
        for entry in entries {
            by_pod.entry(entry.labels.get("pod").cloned().unwrap_or_default()).or_default().push(entry);
        }
    }
    Ok(by_pod)
}

async fn page(
    client: &Client,
    at: SocketAddr,
    pods: &str,
    start_ns: i64,
) -> std::result::Result<Vec<Entry>, ReadError> {
    #[derive(Deserialize)]
    struct Stream {
        stream: Labels,
        values: Vec<(String, String)>,
    }
    let pairs = vec![
        ("query", format!("{{pod=~\"{pods}\"}}")),
        ("start", start_ns.to_string()),
        ("end", ((now_ms() + 60_000) * 1_000_000).to_string()),
        ("limit", PAGE_LINES.to_string()),
        ("direction", "forward".to_owned()),
    ];
    let mut entries = Vec::new();
    for Stream { stream: mut labels, values } in ask(client, at, "query_range", pairs).await? {
        labels.retain(|name, _| !ADDED_LABELS.contains(&name.as_str()));
        for (time, text) in values {
            let time_ns = time.parse().map_err(|_| ReadError::Shape(format!("the time {time}")))?;
            entries.push(Entry { labels: labels.clone(), time_ns, text });
        }
    }
    Ok(entries)
}

async fn ask<T: DeserializeOwned>(
    client: &Client,
    at: SocketAddr,
    page: &str,
    pairs: Vec<(&'static str, String)>,
) -> std::result::Result<Vec<T>, ReadError> {
    let mut reply = client.get(at, &format!("/loki/api/v1/{page}"), pairs).await?;
    serde_json::from_value(reply["data"]["result"].take()).map_err(|error| ReadError::Shape(error.to_string()))
}

impl Verdict {
    /// Compares the first `lines` of a pod with its stored entries.
    pub(super) fn new(pod: &Pod, lines: u64, entries: &[Entry]) -> Self {
        let mut verdict = Self::default();
        let mut copies = vec![0_u32; lines as usize];
        for entry in entries {
            let number = pod::number(&entry.text).filter(|number| *number < lines);
            let cut = number.filter(|number| pod.first_piece(*number).as_ref() == Some(&entry.text));
            verdict.cut.extend(cut);
            let is_right = |number: u64| {
                // A line without a time gets that of its reading.
                let is_in_time = pod.time_ns(number).map_or(entry.time_ns > pod.first_ns, |ns| ns == entry.time_ns);
                is_in_time && (cut.is_some() || entry.text == pod.text(number)) && entry.labels == pod.labels(number)
            };
            if !number.is_some_and(is_right) {
                verdict.altered.push(format!("{entry:?}"));
            }
            if let Some(number) = number {
                copies[number as usize] += 1;
            }
        }
        verdict.missing = (0..lines).filter(|number| copies[*number as usize] == 0).collect();
        verdict.twice = (0..lines).filter(|number| copies[*number as usize] > 1).collect();
        verdict
    }

    /// Fails unless every line is there once, with its time and labels.
    pub(super) fn require_sound(&self, pod: &Pod) -> Result<()> {
        if *self == Self::default() {
            return Ok(());
        }
        let span = |numbers: &[u64]| format!("{} ({:?} to {:?})", numbers.len(), numbers.first(), numbers.last());
        let [missing, twice, cut] = [&self.missing, &self.twice, &self.cut].map(|numbers| span(numbers));
        let altered = format!("{} ({:?})", self.altered.len(), self.altered.first());
        let evidence = format!("{}: missing {missing}, twice {twice}, cut {cut}, altered {altered}", pod.name);
        Err(Error::Promise { promise: "0 lost, 0 twice", evidence })
    }
}

#[cfg(test)]
mod tests {
    use super::super::pod::Format;
    use super::*;

    #[test]
    fn missing_doubled_and_altered_lines_are_found() {
        let pod = Pod::new("pods".as_ref(), 0, Format::Cri, 40);
        let entry = |n| Entry { labels: pod.labels(n), time_ns: pod.time_ns(n).unwrap(), text: pod.text(n) };
        Verdict::new(&pod, 2, &[entry(1), entry(0)]).require_sound(&pod).unwrap();

        let late = Entry { time_ns: entry(3).time_ns + 1, ..entry(3) };
        let other_stream = Entry { labels: pod.labels(2), ..entry(4) };
        let cut = Entry { text: pod.text(5)[..30].to_owned(), ..entry(5) };
        let verdict = Verdict::new(&pod, 6, &[entry(0), entry(2), entry(2), late, other_stream, cut, entry(6)]);
        assert_eq!((&verdict.missing[..], &verdict.twice[..], verdict.altered.len()), (&[1][..], &[2][..], 4));
        assert!(verdict.require_sound(&pod).is_err());
    }
}
