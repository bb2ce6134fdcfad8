//! The node that is asked: names, metadata, series, and samples as a stream of frames.
use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use reqwest::Method;
use serde_json::Value as Json;
use trine_protocol::chunk::{Split, split};
use trine_protocol::remote_read::ChunkedReadResponse;
use trine_store::index::Matcher;

use super::Range;
use super::exemplar::{Exemplar, Pending};
use super::series::Labels;
use super::wire::ReadResponse;
use crate::client::sign_in::SignIn;
use crate::client::{Client, Http};
use crate::error::{Error, root_cause};
use crate::transfer::remote_read::{self, Form, external_labels, selector, times};
use crate::transfer::remote_write::Metadata;

/// A node, over HTTP.
#[derive(Debug)]
pub(super) struct Source {
    node: Client,
}

impl Source {
    pub(super) fn new(url: &str, tenant: Option<&str>, sign_in: &SignIn) -> Result<Self, Error> {
        // An export with holes looks like one without.
        Ok(Self { node: Client::with(url, Http::signed_in(sign_in))?.strict(true).ignoring_usage().for_tenant(tenant) })
    }

    /// Names of metrics with samples in the range, in order.
    pub(super) async fn names(&self, selectors: &[String], range: Range) -> Result<BTreeSet<String>, Error> {
        let mut query = times(range);
        query.extend(selectors.iter().map(|s| ("match[]", s.clone())));
        let names = self.data("/api/v1/label/__name__/values", &query).await?;
        let names: Result<_, _> = serde_json::from_value(names);
        names.map_err(|e| self.unexpected("names of metrics", &e))
    }

    /// By name of the family.
    pub(super) async fn metadata(&self) -> Result<BTreeMap<String, Metadata>, Error> {
        let all = self.data("/api/v1/metadata", &[]).await?;
        let all: Result<BTreeMap<String, Vec<Metadata>>, _> = serde_json::from_value(all);
        let all = all.map_err(|e| self.unexpected("metadata", &e))?;
        Ok(all.into_iter().filter_map(|(name, mut kept)| Some((name, kept.pop()?))).collect())
    }

    /// Series that match, in order.
    pub(super) async fn series(&self, matchers: &[Matcher], range: Range) -> Result<BTreeSet<Labels>, Error> {
        let mut query = times(range);
        query.push(("match[]", selector(matchers)));
        let series: Result<_, _> = serde_json::from_value(self.data("/api/v1/series", &query).await?);
        series.map_err(|e| self.unexpected("series", &e))
    }

    /// Exemplars of series that satisfy one of the sets of matchers, by the series' labels. The inner error is the node's
    /// refusal.
    pub(super) async fn exemplars(
        &self,
        sets: &[Vec<Matcher>],
        range: Range,
    ) -> Result<Result<BTreeMap<Labels, Pending>, String>, Error> {
        let mut query = times(range);
        query.push(("query", sets.iter().map(|s| selector(s)).collect::<Vec<_>>().join(" or ")));
        let found = match self.ask("/api/v1/query_exemplars", &query).await? {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let found: Result<Vec<FoundExemplars>, _> = serde_json::from_value(found);
        let found = found.map_err(|e| self.unexpected("exemplars", &e))?;
        let one = |of: FoundExemplars| {
            let all: Option<Vec<Exemplar>> = of.exemplars.into_iter().map(FoundExemplar::read).collect();
            Some((of.series_labels, Pending::new(all?)))
        };
        let all: Option<BTreeMap<Labels, Pending>> = found.into_iter().map(one).collect();
        let all = all.ok_or_else(|| {
            Error::Export(format!("{} returned an exemplar whose value is not a number", self.node.url))
        })?;
        Ok(Ok(all))
    }

    /// Labels that the node adds to the series of a read, and to nothing else.
    pub(super) async fn external_labels(&self) -> Result<Vec<(String, String)>, Error> {
        // A tenant's token may not read this. Only the exemplars of a cluster with such labels are lost then, and are counted.
        let config = self.ask("/api/v1/status/config", &[]).await?.unwrap_or_default();
        Ok(external_labels(config["yaml"].as_str().unwrap_or_default()))
    }

    /// The samples that match. The inner error is the node's refusal.
    pub(super) async fn read(&self, matchers: &[Matcher], range: Range) -> Result<Result<Stream, String>, Error> {
        let reply = self.remote_read(&[matchers.to_vec()], range, Form::StreamedChunks).await?;
        Ok(reply.map(|reply| Stream { reply, url: self.node.url.clone(), buffer: Vec::new() }))
    }

    /// The samples of each set of matchers as they are stored, and their size. The inner error is the node's refusal, or says that
    /// they have more than `bytes_max` bytes.
    pub(super) async fn samples(
        &self,
        sets: &[Vec<Matcher>],
        range: Range,
        bytes_max: usize,
    ) -> Result<Result<(ReadResponse, usize), String>, Error> {
        let mut reply = match self.remote_read(sets, range, Form::Samples).await? {
            Ok(reply) => reply,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let damaged =
            |error: &dyn std::error::Error| Error::Export(format!("{} sent damaged samples: {error}", self.node.url));
        let mut body = Vec::new();
        while let Some(chunk) = reply.chunk().await.map_err(|e| self.lost(&e))? {
            body.extend_from_slice(&chunk);
            // The first bytes announce the whole size.
            if body.len().max(snap::raw::decompress_len(&body).unwrap_or(0)) > bytes_max {
                return Ok(Err(format!("an answer of {} has more than {bytes_max} bytes", self.node.url)));
            }
        }
        let message = snap::raw::Decoder::new().decompress_vec(&body).map_err(|e| damaged(&e))?;
        let size = message.len();
        Ok(Ok((ReadResponse::decode(bytes::Bytes::from(message)).map_err(|e| damaged(&e))?, size)))
    }

    async fn remote_read(
        &self,
        sets: &[Vec<Matcher>],
        range: Range,
        form: Form,
    ) -> Result<Result<reqwest::Response, String>, Error> {
        let request = remote_read::request(self.node.request(Method::POST, "/api/v1/read"), sets, range, form);
        let reply = self.send(request).await?;
        if !reply.status().is_success() {
            let (status, text) = (reply.status(), reply.text().await.map_err(|e| self.lost(&e))?);
            return Ok(Err(format!("{} answered {status}: {}", self.node.url, text.trim())));
        }
        Ok(Ok(reply))
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> Result<reqwest::Response, Error> {
        request.send().await.map_err(|e| self.lost(&e))
    }

    async fn data(&self, path: &str, query: &[(&'static str, String)]) -> Result<Json, Error> {
        self.ask(path, query).await?.map_err(Error::Export)
    }

    /// The inner error is the node's refusal.
    async fn ask(&self, path: &str, query: &[(&'static str, String)]) -> Result<Result<Json, String>, Error> {
        let reply = self.send(self.node.request(Method::GET, path).query(query)).await?;
        let (status, text) = (reply.status(), reply.text().await.map_err(|e| self.lost(&e))?);
        let mut json: Json = serde_json::from_str(&text).unwrap_or(Json::Null);
        if status.is_success() && json["status"] == "success" {
            return Ok(Ok(json["data"].take()));
        }
        let said = json["error"].as_str().unwrap_or(text.trim());
        Ok(Err(format!("{}{path} answered {status}: {said}", self.node.url)))
    }

    fn lost(&self, error: &reqwest::Error) -> Error {
        Error::Export(self.node.unreachable(error))
    }

    fn unexpected(&self, what: &str, error: &serde_json::Error) -> Error {
        Error::Export(format!("{} returned {what} in an unexpected form: {error}", self.node.url))
    }
}

/// The exemplars of a series as the node has them.
#[derive(Debug, serde::Deserialize)]
struct FoundExemplars {
    #[serde(rename = "seriesLabels")]
    series_labels: Labels,
    exemplars: Vec<FoundExemplar>,
}

#[derive(Debug, serde::Deserialize)]
struct FoundExemplar {
    labels: Labels,
    value: String,
    /// Unix seconds.
    timestamp: f64,
}

impl FoundExemplar {
    /// None when its value is no number.
    fn read(self) -> Option<Exemplar> {
        let time_ms = (self.timestamp * 1000.0).round() as i64;
        Some(Exemplar { labels: self.labels, value: self.value.parse().ok()?, time_ms })
    }
}

/// Frames as they come.
#[derive(Debug)]
pub(super) struct Stream {
    reply: reqwest::Response,
    url: String,
    buffer: Vec<u8>,
}

impl Stream {
    /// The next frame; None at the end.
    pub(super) async fn next(&mut self) -> Result<Option<ChunkedReadResponse>, Error> {
        loop {
            match split(&self.buffer) {
                Split::Frame { from, to } => {
                    let frame = ChunkedReadResponse::decode(&self.buffer[from..to]);
                    self.buffer.drain(..to);
                    return frame
                        .map(Some)
                        .map_err(|e| Error::Export(format!("{} sent a damaged frame: {e}", self.url)));
                }
                Split::Damaged => {
                    return Err(Error::Export(format!("{} sent data that is not a stream of chunks", self.url)));
                }
                Split::More => {}
            }
            let more = self.reply.chunk().await;
            let more =
                more.map_err(|e| Error::Export(format!("the connection to {} broke: {}", self.url, root_cause(&e))))?;
            match more {
                Some(bytes) => self.buffer.extend_from_slice(&bytes),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(Error::Export(format!("the answer of {} ended too early", self.url))),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exemplars_are_read_as_the_node_writes_them() {
        let json = r#"{"labels":{"trace_id":"a"},"value":"+Inf","timestamp":1600096945.479}"#;
        let exemplar = serde_json::from_str::<FoundExemplar>(json).unwrap().read().unwrap();
        assert_eq!((exemplar.value, exemplar.time_ms), (f64::INFINITY, 1_600_096_945_479));
        let json = json.replace("+Inf", "x");
        assert_eq!(serde_json::from_str::<FoundExemplar>(&json).unwrap().read(), None);
    }
}
