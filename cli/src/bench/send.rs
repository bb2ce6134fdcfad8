//! The clock: sends a load over its connections and counts what was acknowledged.
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use reqwest::{Response, StatusCode};
use serde::Serialize;

use super::load::{Load, Request};
use crate::client::Http;
use crate::client::sign_in::SignIn;
use crate::error::Error;

/// What came of a load.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Sent {
    /// From the first request to the last answer.
    pub(super) seconds: f64,
    /// Facts and raw bytes in requests that were answered with 2xx, and no others.
    pub(super) facts: u64,
    pub(super) raw_bytes: u64,
    pub(super) requests: u64,
    /// Answers 429 and 503, after which the request was sent again.
    pub(super) retries_busy: u64,
    /// Requests without an answer, sent again.
    pub(super) retries_transport: u64,
    /// Requests that were refused with another status, or given up.
    pub(super) failed: u64,
    /// The first of those answers.
    pub(super) failure: Option<String>,
    /// Of acknowledged requests, with their retries.
    pub(super) latency_ms: Latency,
}

/// Quantiles, in milliseconds.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Latency {
    pub(super) p50: f64,
    pub(super) p99: f64,
    pub(super) max: f64,
}

/// How long one request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a request is repeated before the lane gives it up.
const RETRIES_MAX: u32 = 60;
/// A lane may be so many requests ahead of the slowest: agents that scrape by the clock do not drift apart either, and
/// Prometheus refuses what is an hour older than its newest sample.
const LEAD_MAX: usize = 24;

/// Sends every lane over a connection of its own, spread over `urls`.
pub(super) async fn send(load: &Load, (urls, sign_in): (&[String], &SignIn), bar: &ProgressBar) -> Result<Sent, Error> {
    let mut pace = Pace::new(load.lanes.len());
    pace.times = load.requests_per_s.map(|rate| steady_times(&Vec::from_iter(load.lanes.iter().map(Vec::len)), rate));
    let mut clients = Vec::new();
    for (at, lane) in load.lanes.iter().enumerate() {
        let client = Http { keeps_one_connection: true, ..Http::signed_in(sign_in) }.build()?;
        let url = urls.get(at % urls.len().max(1)).ok_or_else(|| Error::Bench("no URL is given".into()))?;
        clients.push(Lane { client, url, at, requests: lane, pace: &pace, headers: load.headers, bar });
    }
    let started = Instant::now();
    let lanes = futures::future::join_all(clients.into_iter().map(Lane::run)).await;
    let mut sent = Sent { seconds: started.elapsed().as_secs_f64(), ..Sent::default() };
    let mut latencies_us = Vec::new();
    for (lane, lane_latencies_us) in lanes {
        sent.facts += lane.facts;
        sent.raw_bytes += lane.raw_bytes;
        sent.requests += lane.requests;
        sent.retries_busy += lane.retries_busy;
        sent.retries_transport += lane.retries_transport;
        sent.failed += lane.failed;
        sent.failure = sent.failure.or(lane.failure);
        latencies_us.extend(lane_latencies_us);
    }
    sent.latency_ms = quantiles(latencies_us);
    Ok(sent)
}

fn quantiles(mut latencies_us: Vec<u64>) -> Latency {
    latencies_us.sort_unstable();
    let at = |q: f64| {
        let index = (latencies_us.len().saturating_sub(1) as f64 * q).round() as usize;
        latencies_us.get(index).map_or(0.0, |us| *us as f64 / 1000.0)
    };
    Latency { p50: at(0.5), p99: at(0.99), max: at(1.0) }
}

/// The time of each request, for lanes of these lengths. A longer lane sends more often, so all lanes end together.
fn steady_times(lengths: &[usize], requests_per_s: u32) -> Vec<Vec<Duration>> {
    let mut order = Vec::new();
    for (lane, &length) in lengths.iter().enumerate() {
        let offset = lane as f64 / lengths.len() as f64;
        order.extend((0..length).map(|request| ((request as f64 + offset) / length as f64, lane)));
    }
    order.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut times = vec![Vec::new(); lengths.len()];
    for ((_, lane), nth) in order.into_iter().zip(0..) {
        times[lane].push(Duration::from_secs(nth) / requests_per_s);
    }
    times
}

/// How far each lane is, so that none runs ahead.
struct Pace {
    done: tokio::sync::watch::Sender<Vec<usize>>,
    /// At a steady rate, the time of each request of each lane.
    times: Option<Vec<Vec<Duration>>>,
    /// The time of the first request.
    began: OnceLock<tokio::time::Instant>,
}

impl Pace {
    fn new(lanes: usize) -> Self {
        Self { done: tokio::sync::watch::Sender::new(vec![0; lanes]), times: None, began: OnceLock::new() }
    }

    /// Ends when a lane may send a request. At a steady rate, a lane that is late catches up.
    async fn turn(&self, lane: usize, request: usize) {
        let Some(times) = &self.times else { return self.wait(request).await };
        let began = *self.began.get_or_init(tokio::time::Instant::now);
        tokio::time::sleep_until(began + times[lane][request]).await;
    }

    /// Ends when no lane is more than [`LEAD_MAX`] behind `request`.
    async fn wait(&self, request: usize) {
        let mut done = self.done.subscribe();
        let near = |done: &Vec<usize>| done.iter().all(|d| d.saturating_add(LEAD_MAX) >= request);
        // The sender lives as long as `self`.
        drop(done.wait_for(near).await);
    }

    fn set(&self, lane: usize, done: usize) {
        self.done.send_modify(|all| all[lane] = done);
    }
}

/// One connection at work.
struct Lane<'a> {
    client: reqwest::Client,
    url: &'a str,
    at: usize,
    requests: &'a [Request],
    pace: &'a Pace,
    headers: &'static [(&'static str, &'static str)],
    bar: &'a ProgressBar,
}

impl Lane<'_> {
    async fn run(self) -> (Sent, Vec<u64>) {
        let mut sent = Sent::default();
        let mut latencies_us = Vec::with_capacity(self.requests.len());
        for (at, request) in self.requests.iter().enumerate() {
            self.pace.turn(self.at, at).await;
            let started = Instant::now();
            match self.deliver(request, &mut sent).await {
                Ok(()) => {
                    latencies_us.push(u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX));
                    sent.facts += request.facts;
                    sent.raw_bytes += request.raw_bytes;
                    sent.requests += 1;
                    self.bar.inc(request.facts);
                }
                Err(reason) => {
                    sent.failed += 1;
                    sent.failure.get_or_insert(reason);
                }
            }
            self.pace.set(self.at, at + 1);
        }
        self.pace.set(self.at, usize::MAX);
        (sent, latencies_us)
    }

    /// Sends one request until it is acknowledged or refused for good.
    async fn deliver(&self, request: &Request, sent: &mut Sent) -> Result<(), String> {
        let mut last = String::new();
        for _ in 0..RETRIES_MAX {
            let mut post = self.client.post(self.url).timeout(REQUEST_TIMEOUT).body(request.body.clone());
            for (name, value) in self.headers {
                post = post.header(*name, *value);
            }
            match post.send().await {
                Ok(reply) if reply.status().is_success() => {
                    // Read to the end: only then can the connection be used again.
                    return reply.bytes().await.map(drop).map_err(|e| e.to_string());
                }
                Ok(reply)
                    if [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE].contains(&reply.status()) =>
                {
                    sent.retries_busy += 1;
                    let wait = retry_after(&reply);
                    last = refusal(reply).await;
                    tokio::time::sleep(wait).await;
                }
                Ok(reply) => return Err(refusal(reply).await),
                Err(error) => {
                    sent.retries_transport += 1;
                    last = crate::error::root_cause(&error);
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
        Err(format!("failed after {RETRIES_MAX} tries: {last}"))
    }
}

/// The wait that the server asks for, else a second.
fn retry_after(reply: &Response) -> Duration {
    let value =
        reply.headers().get("retry-after").and_then(|v| v.to_str().ok()).and_then(|v| v.trim().parse::<u64>().ok());
    Duration::from_secs(value.unwrap_or(1).min(30))
}

async fn refusal(reply: Response) -> String {
    let status = reply.status();
    let text = reply.text().await.unwrap_or_default();
    format!("{status}: {}", text.chars().take(300).collect::<String>().trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_of_few_and_of_none() {
        let of = |us: &[u64]| {
            let l = quantiles(us.to_vec());
            (l.p50, l.p99, l.max)
        };
        assert_eq!(of(&[]), (0.0, 0.0, 0.0));
        assert_eq!(of(&[3_000]), (3.0, 3.0, 3.0));
        assert_eq!(of(&[5_000, 1_000, 3_000]), (3.0, 5.0, 5.0));
    }

    #[tokio::test(start_paused = true)]
    async fn at_a_steady_rate_the_lanes_take_turns() {
        let pace = Pace { times: Some(steady_times(&[3; 3], 4)), ..Pace::new(3) };
        let began = tokio::time::Instant::now();
        for (lane, request, at_ms) in [(0, 0, 0), (2, 0, 500), (0, 1, 750), (1, 0, 750), (1, 2, 1750)] {
            pace.turn(lane, request).await;
            assert_eq!(began.elapsed().as_millis(), at_ms);
        }
    }

    #[test]
    fn lanes_of_different_lengths_keep_the_rate() {
        let seconds =
            steady_times(&[4, 2, 0], 1).into_iter().map(|lane| Vec::from_iter(lane.iter().map(Duration::as_secs)));
        assert_eq!(Vec::from_iter(seconds), [vec![0, 2, 3, 5], vec![1, 4], vec![]]);
    }

    #[tokio::test]
    async fn a_lane_waits_for_the_slowest() {
        let pace = Pace::new(2);
        pace.set(0, LEAD_MAX + 1);
        let mut ahead = Box::pin(pace.wait(LEAD_MAX + 1));
        assert!(futures::poll!(&mut ahead).is_pending());
        pace.set(1, 1);
        ahead.await;
    }
}
