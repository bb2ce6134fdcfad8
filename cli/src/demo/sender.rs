//! Requests that take the shop's data to a node, by the protocols of real agents.
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message;
use reqwest::{Method, RequestBuilder};
use serde_json::Value as Json;
use trine_protocol::remote_write::WriteRequest;

use super::map::NAMESPACE;
use super::shop::{Batch, MEMORY};
use super::{metadata, otlp};
use crate::client::sign_in::SignIn;
use crate::client::{Client, Failure};
use crate::error::Error;
use crate::out;

/// Time for which a request is repeated while the cluster starts or is busy.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const PROTOBUF: &str = "application/x-protobuf";
const ALERT_RULE: &str = r#"name: shop
interval: 15s
rules:
  - alert: PaymentsFail
    expr: >-
      sum by (pod) (rate(http_server_request_duration_seconds_count{job="payment", http_response_status_code=~"5.."}[1m]))
      / sum by (pod) (rate(http_server_request_duration_seconds_count{job="payment"}[1m])) > 0.2
    labels:
      severity: critical
    annotations:
      summary: "{{ $value | humanizePercentage }} of the payments in {{ $labels.pod }} fail"
"#;

#[derive(Debug)]
pub(super) struct Sender {
    client: Client,
}

impl Sender {
    pub(super) fn new(url: &str, sign_in: &SignIn, tenant: &str) -> Result<Self, Error> {
        trine_protocol::tenant::check_name(tenant).map_err(|error| Error::Query(format!("--tenant: {error}")))?;
        Ok(Self { client: Client::new(url, sign_in, PATIENCE)?.for_tenant(Some(tenant)) })
    }

    pub(super) async fn wait_ready(&self) -> Result<(), Failure> {
        let ready = || self.client.request(Method::GET, "/ready");
        match self.client.send(ready()).await {
            Err(failure) if failure.is_temporary() => {
                drop(out::note(format_args!("waiting up to {} s for the cluster: {failure}", PATIENCE.as_secs())));
                self.insist(ready).await
            }
            answer => answer.map(drop),
        }
    }

    /// Time of the last samples of an earlier run. `None` also if the token may not read.
    pub(super) async fn last_scrape_ms(&self) -> Option<i64> {
        let query = format!("max(max_over_time(timestamp({MEMORY}{{namespace=\"{NAMESPACE}\"}})[37m:15s]))");
        let answer: Json = self.client.get("/api/v1/query", &[("query", &query)]).await.ok()?;
        let seconds: f64 = answer["data"]["result"][0]["value"][1].as_str()?.parse().ok()?;
        Some((seconds * 1000.0) as i64)
    }

    pub(super) async fn store_alert_rule(&self) -> Result<(), Failure> {
        self.post(&format!("/prometheus/config/v1/rules/{NAMESPACE}"), "application/yaml", None, ALERT_RULE.into())
            .await
    }

    pub(super) async fn send(&self, batch: &Batch) -> Result<(), Failure> {
        let spans = self.post("/v1/traces", PROTOBUF, None, otlp::traces(&batch.spans).encode_to_vec());
        let lines = self.post("/v1/logs", PROTOBUF, None, otlp::logs(&batch.lines).encode_to_vec());
        let samples = async {
            let message = WriteRequest { timeseries: batch.series.clone(), metadata: metadata::all() }.encode_to_vec();
            // Snappy refuses only input of more than 4 GiB.
            match snap::raw::Encoder::new().compress_vec(&message) {
                Ok(body) if !batch.series.is_empty() => {
                    self.post("/api/v1/write", PROTOBUF, Some("snappy"), body).await
                }
                _ => Ok(()),
            }
        };
        tokio::try_join!(spans, lines, samples).map(drop)
    }

    async fn post(&self, path: &str, media: &str, encoding: Option<&str>, body: Vec<u8>) -> Result<(), Failure> {
        if body.is_empty() {
            return Ok(());
        }
        let body = Bytes::from(body);
        let request = || {
            let request = self.client.request(Method::POST, path).header("content-type", media).body(body.clone());
            encoding.into_iter().fold(request, |request, encoding| request.header("content-encoding", encoding))
        };
        self.insist(request).await
    }

    /// Repeats a request while it may still work. The cluster stores repeated data once.
    async fn insist(&self, request: impl Fn() -> RequestBuilder) -> Result<(), Failure> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match self.client.send(request()).await {
                Err(failure) if failure.is_temporary() && Instant::now() < deadline => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                answer => return answer.map(drop),
            }
        }
    }
}
