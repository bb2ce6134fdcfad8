//! Requests to a server with Prometheus' API. An answer is whole, or it is a failure.
use std::collections::{BTreeMap, BTreeSet};

use reqwest::RequestBuilder;
use reqwest::header::CONTENT_TYPE;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use trine_protocol::tenant::TENANT_HEADER;
use trine_store::index::{MatchOp, Matcher};

use super::piece::Piece;
use crate::client::remote::Remote;
use crate::client::{Answer, Failure};
use crate::error::Error;
use crate::out;
use crate::transfer::Range;
use crate::transfer::remote_read::{self, Form, is_plain, seconds, selector, times};

pub(super) const NAME: &str = "__name__";
/// Max size of an answer.
pub(super) const BYTES_MAX: usize = 8 << 20;
/// Max size of Prometheus' configuration.
const CONFIGURATION_BYTES_MAX: usize = 32 << 20;
/// A metric that does not exist.
const PROBE: &str = "trine_import_probe";
const URLS: &str = "the URL of a VictoriaMetrics cluster is that of vmselect, and ends in /select/TENANT/prometheus";

pub(super) struct Api {
    pub(super) remote: Remote,
    pub(super) dialect: Dialect,
}

/// The way in which a server returns its samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Remote read with streamed chunks.
    Chunks,
    /// Queries without stale markers. Thanos Query has no remote read, and that of Cortex has no chunks.
    Queries,
    /// Queries with stale markers.
    VictoriaMetrics,
}

/// The blocks from which Thanos may answer. Other servers ignore it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Resolution {
    Raw,
    Any,
}

/// The result of a query for one time.
#[derive(Deserialize)]
struct Vector {
    result: Vec<Element>,
}

#[derive(Deserialize)]
struct Element {
    metric: BTreeMap<String, String>,
    value: (f64, String),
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
        Self { remote, dialect: Dialect::Chunks }
    }

    /// The same API, which does not wait for a busy server if the request `can_shrink`.
    pub(super) fn hasty(&self, can_shrink: bool) -> Self {
        Self { remote: self.remote.hasty(can_shrink), dialect: self.dialect }
    }

    /// Finds the way to a server's samples, by asking for a metric that does not exist.
    pub(super) async fn probe(remote: Remote, time_ms: i64) -> Result<Self, Error> {
        let mut api = Self::with_chunks(remote);
        let nothing = [Matcher::equal(NAME, PROBE)];
        let range = Range { start_ms: time_ms, end_ms: time_ms };
        match api.remote_read(&nothing, range).await {
            Ok(answer) if is_streamed(&answer) => return Ok(api),
            Ok(_) => {}
            Err(Failure::Refused { status, .. }) if [400, 404, 405, 501].contains(&status.as_u16()) => {}
            Err(failure) => return Err(failure.into()),
        }
        api.dialect = Dialect::Queries;
        match api.read(&nothing, range).await {
            // VictoriaMetrics answers an unknown path with 400.
            Err(failure) if failure.is_about_query() => return Err(Error::Import(format!("{failure}; {URLS}"))),
            read => drop(read?),
        }
        // Only MetricsQL has this function. A proxy may hide any other sign.
        match api.counts(format!("default_rollup({PROBE})"), time_ms, Resolution::Raw).await {
            Ok(_) => api.dialect = Dialect::VictoriaMetrics,
            Err(failure) if failure.is_about_query() => {}
            Err(failure) => return Err(failure.into()),
        }
        api.describe().map(|()| api)
    }

    fn describe(&self) -> Result<(), Error> {
        let url = self.remote.url();
        let has_tenant = self.remote.get("").build().is_ok_and(|request| request.headers().contains_key(TENANT_HEADER));
        match self.dialect {
            Dialect::Chunks => Ok(()),
            Dialect::Queries => out::note(format_args!(
                "warning: {url} has no remote read with chunks, so the import uses queries, which lack stale markers"
            )),
            Dialect::VictoriaMetrics if has_tenant => {
                out::note(format_args!("warning: {url} is a VictoriaMetrics, which ignores --from-tenant; {URLS}"))
            }
            Dialect::VictoriaMetrics => out::note(format_args!("{url} is a VictoriaMetrics")),
        }
    }

    /// Reads the samples of the series that match.
    pub(super) async fn read(&self, matchers: &[Matcher], range: Range) -> Result<Piece, Failure> {
        let piece = if self.dialect == Dialect::Chunks {
            let answer = self.remote_read(matchers, range).await?;
            if !is_streamed(&answer) {
                return Err(self.remote.incomplete("it is no stream of chunks"));
            }
            Piece::of_stream(answer.body, range)
        } else {
            let query = format!("{}[{}s]", selector(matchers), (range.end_ms - range.start_ms) / 1000 + 1);
            let matrix = self.query(query, range.end_ms, Resolution::Raw).await?;
            let piece = matrix.and_then(|matrix| Piece::of_matrix(matrix, range, self.dialect));
            piece.ok_or_else(|| "its samples cannot be read".into())
        };
        piece.map_err(|cause| self.remote.incomplete(cause))
    }

    /// Runs a query whose values are counts. Returns them by the selector of their labels.
    pub(super) async fn counts(
        &self,
        query: String,
        time_ms: i64,
        resolution: Resolution,
    ) -> Result<BTreeMap<String, u64>, Failure> {
        let count = |Element { metric, value }: Element| {
            let labels: Vec<_> = metric.iter().map(|(name, value)| Matcher::equal(name, value)).collect();
            Some((selector(&labels), value.1.parse::<f64>().ok()? as u64))
        };
        let vector: Option<Vector> = self.query(query, time_ms, resolution).await?;
        let counts = vector.and_then(|vector| vector.result.into_iter().map(count).collect());
        counts.ok_or_else(|| self.remote.incomplete("its counts cannot be read"))
    }

    /// Lists the plain names of the external labels of Thanos' stores. They only improve a message, so a failure gives none.
    pub(super) async fn labels_of_stores(&self) -> Vec<String> {
        let kinds = self.data::<BTreeMap<String, Vec<Json>>>(self.remote.get("/api/v1/stores"), BYTES_MAX).await;
        let kinds = kinds.ok().flatten().unwrap_or_default();
        let sets = kinds.values().flatten().filter_map(|store| store["labelSets"].as_array()).flatten();
        let names: BTreeSet<&String> = sets.filter_map(Json::as_object).flat_map(|labels| labels.keys()).collect();
        names.into_iter().filter(|name| is_plain(name)).cloned().collect()
    }

    /// Size of a piece whose answer is well below the max. JSON takes about 16 times the room of chunks.
    pub(super) fn piece_bytes(&self) -> usize {
        if self.dialect == Dialect::Chunks { BYTES_MAX / 4 } else { BYTES_MAX / 64 }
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
        if self.dialect != Dialect::Chunks {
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

    async fn query<T: DeserializeOwned>(
        &self,
        query: String,
        time_ms: i64,
        resolution: Resolution,
    ) -> Result<Option<T>, Failure> {
        // VictoriaMetrics multiplies the seconds as a float and cuts the rest off, which can lose one ms.
        let time = seconds(time_ms) + if self.dialect == Dialect::VictoriaMetrics { "4" } else { "" };
        let step = match resolution {
            Resolution::Raw => "0s",
            Resolution::Any => "1h",
        };
        let request = self.remote.post("/api/v1/query").query(&[("max_source_resolution", step)]);
        self.data(request.form(&[("query", query), ("time", time)]), BYTES_MAX).await
    }

    async fn list(&self, path: &str, matchers: &[Matcher], range: Range) -> Result<Vec<String>, Failure> {
        let all = || self.remote.get(path).query(&times(range));
        // Servers refuse a selector that matches a series without labels. The list may have more than is needed.
        let list = if matchers.iter().all(Matcher::matches_empty) {
            self.data(all(), BYTES_MAX).await
        } else {
            match self.data(all().query(&[("match[]", selector(matchers))]), BYTES_MAX).await {
                // Its `-search.maxUniqueTimeseries` applies only to a list with a selector.
                Err(failure) if self.dialect == Dialect::VictoriaMetrics && failure.is_about_query() => {
                    self.data(all(), BYTES_MAX).await
                }
                list => list,
            }
        };
        let mut list: Vec<String> = list?.unwrap_or_default();
        list.retain(|text| !text.is_empty());
        list.sort_unstable();
        list.dedup();
        Ok(list)
    }

    async fn data<T: DeserializeOwned>(&self, request: RequestBuilder, bytes_max: usize) -> Result<Option<T>, Failure> {
        // Thanos and VictoriaMetrics are to fail if one of their stores does. The latter also hides the newest 30 s
        // unless it may not use its cache.
        let whole: &[(&str, &str)] = match self.dialect {
            Dialect::VictoriaMetrics => &[("deny_partial_response", "1"), ("nocache", "1")],
            Dialect::Chunks | Dialect::Queries => &[("partial_response", "false")],
        };
        let answer: Envelope<T> = self.remote.fetch(request.query(whole), bytes_max).await?.json()?;
        self.remote.check_warnings(answer.warnings.iter().flatten())?;
        if answer.is_partial || answer.status != "success" {
            return Err(self.remote.incomplete("the server says so"));
        }
        Ok(answer.data)
    }
}

/// A proxy may drop the type of an empty answer.
fn is_streamed(answer: &Answer) -> bool {
    let kind = answer.headers.get(CONTENT_TYPE);
    kind.map_or(answer.body.is_empty(), |kind| kind.as_bytes().starts_with(b"application/x-streamed-protobuf"))
}
