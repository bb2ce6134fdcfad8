//! The answer to one log query.
use std::collections::BTreeMap;

use reqwest::RequestBuilder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

use crate::client::Failure;
use crate::client::remote::Remote;

/// Max bytes of an answer.
const BYTES_MAX: usize = 24 << 20;
/// Memory of a line or a stream, and of a name with its value, beside their texts.
const ITEM_BYTES: usize = 700;
const PAIR_BYTES: usize = 100;

pub(crate) type Pairs = BTreeMap<String, String>;

/// The oldest lines of a range.
#[derive(Debug, Deserialize)]
pub(crate) struct Page {
    #[serde(rename = "result")]
    pub(crate) streams: Vec<Stream>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Stream {
    #[serde(rename = "stream")]
    pub(crate) labels: Pairs,
    #[serde(rename = "values")]
    pub(crate) entries: Vec<Entry>,
}

/// One line. The answer has its fields as a list.
#[derive(Debug, Deserialize)]
pub(crate) struct Entry {
    #[serde(deserialize_with = "number_in_text")]
    pub(crate) time_ns: i64,
    pub(crate) line: String,
    /// Loki before 3.0 has no such field.
    #[serde(default)]
    pub(crate) more: More,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct More {
    #[serde(rename = "structuredMetadata")]
    pub(crate) metadata: Pairs,
    /// Labels that the query has made.
    pub(crate) parsed: Pairs,
}

fn number_in_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}

/// A time as a parameter. Loki takes a number of up to ten digits for seconds.
pub(crate) fn time_text(time_ns: i64) -> String {
    format!("{time_ns:019}")
}

/// The field `data` of a complete answer.
pub(super) async fn data<T: DeserializeOwned>(server: &Remote, request: RequestBuilder) -> Result<T, Failure> {
    #[derive(Deserialize)]
    struct Envelope<T> {
        status: String,
        data: T,
        warnings: Option<Vec<String>>,
    }
    let Envelope { status, data, warnings } = server.fetch(request, BYTES_MAX).await?.json()?;
    server.check_warnings(warnings.iter().flatten())?;
    if status == "success" { Ok(data) } else { Err(server.incomplete(format_args!("it has the status {status:?}"))) }
}

impl Page {
    /// Reads up to `limit` lines from the first time to before the second.
    pub(super) async fn read(
        server: &Remote,
        query: &str,
        (start_ns, end_ns): (i64, i64),
        limit: usize,
    ) -> Result<Self, Failure> {
        let (start, end, limit) = (time_text(start_ns), time_text(end_ns), limit.to_string());
        let form = [("query", query), ("start", &start), ("end", &end), ("limit", &limit), ("direction", "forward")];
        let request = server.post("/loki/api/v1/query_range").form(&form);
        let page: Self = data(server, request.header("x-loki-response-encoding-flags", "categorize-labels")).await?;
        if page.times_ns().is_some_and(|(first_ns, last_ns)| first_ns < start_ns || last_ns >= end_ns) {
            return Err(server.incomplete("it has lines of another time than the query"));
        }
        Ok(page)
    }

    /// The lines with the labels of their streams, stream by stream.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&Pairs, &Entry)> {
        self.streams.iter().flat_map(|stream| stream.entries.iter().map(|entry| (&stream.labels, entry)))
    }

    pub(crate) fn len(&self) -> usize {
        self.entries().count()
    }

    /// Times of the oldest and the newest line.
    pub(crate) fn times_ns(&self) -> Option<(i64, i64)> {
        let times = || self.entries().map(|(_, entry)| entry.time_ns);
        times().min().zip(times().max())
    }

    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&Pairs, &Entry) -> bool) {
        for Stream { labels, entries } in &mut self.streams {
            entries.retain(|entry| keeps(labels, entry));
        }
    }

    /// Bytes of all lines, names and values.
    pub(super) fn text_bytes(&self) -> usize {
        let pairs = self.maps().flatten().map(|(name, value)| name.len() + value.len());
        self.entries().map(|(_, entry)| entry.line.len()).chain(pairs).sum()
    }

    /// An estimate of its memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        let items: usize = self.streams.iter().map(|stream| 1 + stream.entries.capacity()).sum();
        self.text_bytes() + items * ITEM_BYTES + self.maps().map(Pairs::len).sum::<usize>() * PAIR_BYTES
    }

    fn maps(&self) -> impl Iterator<Item = &Pairs> {
        let of_lines = self.entries().flat_map(|(_, entry)| [&entry.more.metadata, &entry.more.parsed]);
        self.streams.iter().map(|stream| &stream.labels).chain(of_lines)
    }
}
