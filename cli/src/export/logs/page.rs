//! The answer to one log query of an export.
use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

use super::super::source::Source;
use crate::error::Error;

/// Most bytes of an answer.
const BYTES_MAX: usize = 64 << 20;
/// Statuses of a query that may pass if it asks for less.
const TOO_MUCH: [u16; 2] = [400, 504];

pub(super) type Pairs = BTreeMap<String, String>;

/// A page that was not read. A smaller one may pass.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refused {
    #[error("{0}")]
    ByNode(String),
    #[error("an answer has more than {BYTES_MAX} bytes")]
    TooLarge,
}

/// The oldest lines of a range.
#[derive(Debug, Deserialize)]
pub(super) struct Page {
    #[serde(rename = "result")]
    pub(super) streams: Vec<Stream>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Stream {
    #[serde(rename = "stream")]
    pub(super) labels: Pairs,
    #[serde(rename = "values")]
    pub(super) entries: Vec<Entry>,
}

/// One line. The answer has its fields as a list.
#[derive(Debug, Deserialize)]
pub(super) struct Entry {
    #[serde(deserialize_with = "number_in_text")]
    pub(super) time_ns: i64,
    pub(super) line: String,
    pub(super) more: More,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct More {
    #[serde(rename = "structuredMetadata")]
    pub(super) metadata: Pairs,
    /// Labels that the query has made.
    pub(super) parsed: Pairs,
}

fn number_in_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}

/// A time as a parameter. Loki takes a number of up to ten digits for seconds.
pub(super) fn time_text(time_ns: i64) -> String {
    format!("{time_ns:019}")
}

impl Page {
    /// Reads up to `limit` lines from the first time to before the second.
    pub(super) async fn read(
        source: &Source,
        query: &str,
        (start_ns, end_ns): (i64, i64),
        limit: usize,
    ) -> Result<Result<Self, Refused>, Error> {
        #[derive(Deserialize)]
        struct Answer {
            data: Page,
        }
        let (start, end, limit) = (time_text(start_ns), time_text(end_ns), limit.to_string());
        let form = [("query", query), ("start", &start), ("end", &end), ("limit", &limit), ("direction", "forward")];
        let request = source.post("/loki/api/v1/query_range").form(&form);
        let mut reply = source.send(request.header("x-loki-response-encoding-flags", "categorize-labels")).await?;
        let mut body = Vec::new();
        while let Some(chunk) = reply.chunk().await.map_err(|error| source.lost(&error))? {
            if body.len() + chunk.len() > BYTES_MAX {
                return Ok(Err(Refused::TooLarge));
            }
            body.extend_from_slice(&chunk);
        }
        let status = reply.status();
        if status.is_success() {
            let answer: Answer = serde_json::from_slice(&body).map_err(|error| source.unexpected("lines", &error))?;
            return Ok(Ok(answer.data));
        }
        let refusal = format!("{} answered {status}: {}", reply.url(), String::from_utf8_lossy(&body).trim());
        if TOO_MUCH.contains(&status.as_u16()) {
            Ok(Err(Refused::ByNode(refusal)))
        } else {
            Err(Error::Export(refusal))
        }
    }

    /// The lines with the labels of their streams, stream by stream.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&Pairs, &Entry)> {
        self.streams.iter().flat_map(|stream| stream.entries.iter().map(|entry| (&stream.labels, entry)))
    }

    pub(super) fn len(&self) -> usize {
        self.entries().count()
    }

    pub(super) fn last_ns(&self) -> Option<i64> {
        self.entries().map(|(_, entry)| entry.time_ns).max()
    }

    pub(super) fn keep_before(&mut self, time_ns: i64) {
        self.streams.iter_mut().for_each(|stream| stream.entries.retain(|entry| entry.time_ns < time_ns));
    }
}
