//! The delay from the beginning of a scrape until a query shows its sample.
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Serialize;

use super::exporters::Served;
use super::page::COUNTER;
use super::run::Run;
use crate::error::Error;
use crate::moment::now_ns;

/// Scrapes in each second whose delay is measured. More queries would slow the server down.
const PROBES_PER_SECOND: f64 = 10.0;
/// Pause between two queries for the same sample.
const POLL: Duration = Duration::from_millis(3);
/// A sample that takes longer counts as lost.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Delay {
    /// Scrapes whose delay was measured.
    pub(super) probes: usize,
    /// Scrapes whose sample no query showed.
    pub(super) lost: usize,
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
}

/// Follows a random part of the scrapes for `length`.
pub(super) async fn measure(run: &Run<'_>, length: Duration) -> Result<Delay, Error> {
    let share = (PROBES_PER_SECOND * run.shape.interval.as_secs_f64() / f64::from(run.shape.targets)).min(1.0);
    let mut rng = StdRng::seed_from_u64(run.shape.seed);
    let mut served = run.exporters.subscribe();
    let mut probes = FuturesUnordered::new();
    let mut outcomes = Vec::new();
    let mut end = std::pin::pin!(run.pass("delay", length));
    loop {
        tokio::select! {
            () = &mut end => break,
            page = served.recv() => probes.extend(page.ok().filter(|_| rng.random_bool(share)).map(|page| probe(run, page))),
            Some(outcome) = probes.next() => outcomes.push(outcome?),
        }
    }
    while let Some(outcome) = probes.next().await {
        outcomes.push(outcome?);
    }
    let mut delays_ms: Vec<f64> = outcomes.iter().flatten().copied().collect();
    delays_ms.sort_by(f64::total_cmp);
    let at = |percent: usize| delays_ms.get(delays_ms.len() * percent / 100).copied().unwrap_or_default();
    Ok(Delay { probes: delays_ms.len(), lost: outcomes.len() - delays_ms.len(), p50_ms: at(50), p99_ms: at(99) })
}

/// Asks until the sample of a page is there. Returns its delay in ms; its timestamp is the beginning of its scrape.
async fn probe(run: &Run<'_>, Served { target, count }: Served) -> Result<Option<f64>, Error> {
    let series = COUNTER.replace('}', &format!(r#",instance="host-{target}"}}"#));
    let query = format!("{series}[{}ms]", (PATIENCE + run.shape.interval).as_millis());
    let (began, value) = (Instant::now(), count.to_string());
    while began.elapsed() < PATIENCE {
        let result = run.query(target, &query).await?;
        let seen_ms = now_ns() as f64 / 1e6;
        let mut samples = result[0]["values"].as_array().into_iter().flatten();
        if let Some(sample) = samples.find(|sample| sample[1] == value.as_str()) {
            return Ok(sample[0].as_f64().map(|began_s| seen_ms - began_s * 1000.0));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(None)
}
