//! A client that sends each span many times.
use std::collections::BTreeSet;
use std::net::SocketAddr;

use futures::{StreamExt, stream};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde_json::{Value, json};

use super::PATIENCE;
use crate::client::{Client, TIMEOUT};
use crate::error::Result;
use crate::fact::now_ms;
use crate::wait;

/// New spans of a stage, and those of them that wait for the next one.
const STAGE_SPANS: u64 = 240;
const HELD_SPANS: usize = 60;
/// Spans in a first request, and in one that repeats them.
const BATCH_SPANS: usize = 30;
const REPEAT_SPANS: usize = 47;
const REQUESTS_AT_ONCE: usize = 4;

/// Spans by number: each even one is a client, and the next one is its server.
pub(in crate::scenario) struct Sender {
    pub(super) client: Client,
    rng: StdRng,
    /// Start of the first span.
    pub(super) began_ms: i64,
    made: u64,
    held: Vec<u64>,
    to_repeat: Vec<u64>,
    sent: BTreeSet<u64>,
}

impl Sender {
    pub(in crate::scenario) fn new(client: Client, rng: StdRng) -> Self {
        let began_ms = now_ms() - 120_000;
        Self { client, rng, began_ms, made: 0, held: Vec::new(), to_repeat: Vec::new(), sent: BTreeSet::new() }
    }

    pub(in crate::scenario) fn spans_count(&self) -> usize {
        self.sent.len()
    }

    pub(super) fn pairs_count(&self) -> usize {
        self.sent.iter().filter(|number| number.is_multiple_of(2) && self.sent.contains(&(*number + 1))).count()
    }

    /// Sends new spans, and repeats those of the stage before. `fault` happens while requests are on their way.
    pub(in crate::scenario) async fn stage(
        &mut self,
        nodes: &[SocketAddr],
        fault: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let mut new: Vec<u64> = (self.made..self.made + STAGE_SPANS).collect();
        self.made += STAGE_SPANS;
        new.shuffle(&mut self.rng);
        let held = new.split_off(new.len() - HELD_SPANS);
        new.extend(std::mem::replace(&mut self.held, held));
        self.send(nodes, new, fault).await
    }

    /// Sends and repeats all that is left.
    pub(in crate::scenario) async fn finish(&mut self, nodes: &[SocketAddr]) -> Result<()> {
        let held = std::mem::take(&mut self.held);
        self.send(nodes, held, || Ok(())).await?;
        self.send(nodes, Vec::new(), || Ok(())).await
    }

    async fn send(&mut self, nodes: &[SocketAddr], new: Vec<u64>, fault: impl FnOnce() -> Result<()>) -> Result<()> {
        let mut again = std::mem::replace(&mut self.to_repeat, new.clone());
        again.shuffle(&mut self.rng);
        self.sent.extend(&new);
        let requests = (0..3).flat_map(|_| new.chunks(BATCH_SPANS)).chain(again.chunks(REPEAT_SPANS));
        let posts = requests.enumerate().map(|(turn, numbers)| self.post(nodes, turn, numbers));
        let mut posts = stream::iter(posts).buffer_unordered(REQUESTS_AT_ONCE);
        posts.next().await.transpose()?;
        fault()?;
        posts.collect::<Vec<_>>().await.into_iter().collect()
    }

    /// Tries the nodes in turn until one acknowledges the request.
    async fn post(&self, nodes: &[SocketAddr], mut turn: usize, numbers: &[u64]) -> Result<()> {
        let body = json!({ "resourceSpans": numbers.iter().map(|number| self.span(*number)).collect::<Vec<_>>() });
        wait::until("an acknowledgement", PATIENCE, || {
            turn += 1;
            let url = format!("http://{}/v1/traces", nodes[turn % nodes.len()]);
            let reply = self.client.http().post(url).timeout(TIMEOUT).json(&body).send();
            async { reply.await.and_then(|reply| reply.error_for_status()).map(drop).map_err(|e| e.to_string()) }
        })
        .await
    }

    fn span(&self, number: u64) -> Value {
        let (service, kind) = if number.is_multiple_of(2) { ("front", 3) } else { ("back", 2) };
        let start_ms = self.began_ms + (number % 10_000) as i64;
        let span = json!({
            "traceId": format!("{:032x}", number / 2 + 1),
            "spanId": format!("{:016x}", number + 1),
            "parentSpanId": if kind == 2 { format!("{number:016x}") } else { String::new() },
            "name": "get",
            "kind": kind,
            "startTimeUnixNano": format!("{start_ms}000000"),
            "endTimeUnixNano": format!("{}000000", start_ms + 1 + (number % 300) as i64),
        });
        let resource = json!({ "attributes": [{ "key": "service.name", "value": { "stringValue": service } }] });
        json!({ "resource": resource, "scopeSpans": [{ "scope": { "name": "chaos" }, "spans": [span] }] })
    }
}
