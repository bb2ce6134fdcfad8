//! Requests to a server with Prometheus' API. An answer is whole, or it is a failure.
use reqwest::RequestBuilder;
use reqwest::header::CONTENT_TYPE;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use trine_store::index::{MatchOp, Matcher};

use super::piece::Piece;
use crate::client::remote::Remote;
use crate::client::{Answer, Failure};
use crate::error::Error;
use crate::out;
use crate::transfer::Range;
use crate::transfer::remote_read::{self, Form, seconds, selector, times};

pub(super) const NAME: &str = "__name__";
/// Max size of an answer.
pub(super) const BYTES_MAX: usize = 8 << 20;
/// Max size of Prometheus' configuration.
const CONFIGURATION_BYTES_MAX: usize = 32 << 20;
/// Makes Thanos fail if one of its stores does, and read no downsampled data. Other servers ignore it.
const WHOLE_AND_RAW: [(&str, &str); 2] = [("partial_response", "false"), ("max_source_resolution", "0s")];

pub(super) struct Api {
    pub(super) remote: Remote,
    /// Whether remote read streams chunks. Thanos Query has no remote read, and that of Cortex has no chunks.
    has_chunks: bool,
}

#[derive(Deserialize)]
struct Envelope<T> {
    status: String,
    /// An empty list may be `null`.
    data: Option<T>,
    warnings: Option<Vec<String>>,
    /// VictoriaMetrics' mark of an answer that lacks a node.
    #[serde(default, rename = "isPartial")]
    is_partial: bool,
}

impl Api {
    pub(super) fn with_chunks(remote: Remote) -> Self {
        Self { remote, has_chunks: true }
    }

    /// Finds the way to a server's samples, by asking for a metric that does not exist.
    pub(super) async fn probe(remote: Remote, time_ms: i64) -> Result<Self, Error> {
        let mut api = Self::with_chunks(remote);
        let nothing = [Matcher::equal(NAME, "trine_import_probe")];
        let range = Range { start_ms: time_ms, end_ms: time_ms };
        api.has_chunks = match api.remote_read(&nothing, range).await {
            Ok(answer) => is_streamed(&answer),
            Err(Failure::Refused { status, .. }) if [400, 404, 405, 501].contains(&status.as_u16()) => false,
            Err(failure) => return Err(failure.into()),
        };
        if !api.has_chunks {
            api.read(&nothing, range).await?;
            out::note(format_args!(
                "warning: {} has no remote read with chunks, so the import uses queries, which lack stale markers",
                api.remote.url()
            ))?;
        }
        Ok(api)
    }

    /// Reads the samples of the series that match.
    pub(super) async fn read(&self, matchers: &[Matcher], range: Range) -> Result<Piece, Failure> {
        let piece = if self.has_chunks {
            let answer = self.remote_read(matchers, range).await?;
            if !is_streamed(&answer) {
                return Err(self.remote.incomplete("it is no stream of chunks"));
            }
            Piece::of_stream(answer.body, range)
        } else {
            let query = format!("{}[{}s]", selector(matchers), (range.end_ms - range.start_ms) / 1000 + 1);
            let request = self.remote.post("/api/v1/query").form(&[("query", query), ("time", seconds(range.end_ms))]);
            let matrix = self.data(request, BYTES_MAX).await?;
            matrix.and_then(|matrix| Piece::of_matrix(matrix, range)).ok_or_else(|| "its samples cannot be read".into())
        };
        piece.map_err(|cause| self.remote.incomplete(cause))
    }

    /// Size of a piece whose answer is well below the max. JSON takes about 16 times the room of chunks.
    pub(super) fn piece_bytes(&self) -> usize {
        if self.has_chunks { BYTES_MAX / 4 } else { BYTES_MAX / 64 }
    }

    /// Lists the names of the labels of the series that match.
    pub(super) async fn labels(&self, matchers: &[Matcher], range: Range) -> Result<Vec<String>, Failure> {
        self.list("/api/v1/labels", matchers, range).await
    }

    /// Lists the values of a label with a plain name, in order.
    pub(super) async fn values(&self, label: &str, matchers: &[Matcher], range: Range) -> Result<Vec<String>, Failure> {
        self.list(&format!("/api/v1/label/{label}/values"), matchers, range).await
    }

    /// Asks for the labels that [`Self::read`] adds to the stored ones.
    pub(super) async fn external_labels(&self) -> Result<Vec<(String, String)>, Error> {
        if !self.has_chunks {
            return Ok(Vec::new());
        }
        match self.data::<Json>(self.remote.get("/api/v1/status/config"), CONFIGURATION_BYTES_MAX).await {
            Ok(data) => Ok(remote_read::external_labels(data.unwrap_or_default()["yaml"].as_str().unwrap_or_default())),
            // Mimir has no such labels.
            Err(Failure::Refused { status, .. }) if [404, 405, 501].contains(&status.as_u16()) => Ok(Vec::new()),
            Err(Failure::Refused { status, .. }) if [401, 403].contains(&status.as_u16()) => {
                out::note("warning: /api/v1/status/config may not be read, so series keep any external labels")?;
                Ok(Vec::new())
            }
            Err(failure) => Err(failure.into()),
        }
    }

    async fn remote_read(&self, matchers: &[Matcher], range: Range) -> Result<Answer, Failure> {
        // Remote read takes an equality with an external label for the absence of that label. A pattern keeps its meaning.
        let as_in_queries = |matcher: &Matcher| match matcher.op {
            MatchOp::Eq => Matcher::any_of(&matcher.name, [matcher.value.as_str()]),
            _ => matcher.clone(),
        };
        let sets = [matchers.iter().map(as_in_queries).collect()];
        let request = remote_read::request(self.remote.post("/api/v1/read"), &sets, range, Form::StreamedChunks);
        self.remote.fetch(request, BYTES_MAX).await
    }

    async fn list(&self, path: &str, matchers: &[Matcher], range: Range) -> Result<Vec<String>, Failure> {
        let mut query = times(range);
        // Servers refuse a selector that matches a series without labels. The list may have more than is needed.
        if !matchers.iter().all(Matcher::matches_empty) {
            query.push(("match[]", selector(matchers)));
        }
        let mut list: Vec<String> =
            self.data(self.remote.get(path).query(&query), BYTES_MAX).await?.unwrap_or_default();
        list.retain(|text| !text.is_empty());
        list.sort_unstable();
        list.dedup();
        Ok(list)
    }

    async fn data<T: DeserializeOwned>(&self, request: RequestBuilder, bytes_max: usize) -> Result<Option<T>, Failure> {
        let answer: Envelope<T> = self.remote.fetch(request.query(&WHOLE_AND_RAW), bytes_max).await?.json()?;
        match answer.warnings.iter().flatten().next().filter(|_| !self.remote.is_cluster()) {
            Some(warning) => Err(self.remote.incomplete(warning)),
            None if answer.is_partial || answer.status != "success" => {
                Err(self.remote.incomplete("the server says so"))
            }
            None => Ok(answer.data),
        }
    }
}

/// A proxy may drop the type of an empty answer.
fn is_streamed(answer: &Answer) -> bool {
    let kind = answer.headers.get(CONTENT_TYPE);
    kind.map_or(answer.body.is_empty(), |kind| kind.as_bytes().starts_with(b"application/x-streamed-protobuf"))
}
