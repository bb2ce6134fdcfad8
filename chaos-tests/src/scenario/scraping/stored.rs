//! The samples of the targets, as queries show them.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::Deserialize;

use super::targets::COUNTER;
use crate::client::Client;
use crate::fact::now_ms;

const SELECTOR: &str = r#"{job="chaos"}"#;
/// Series of each target: its counter, `up`, and the four others that describe a scrape.
pub(super) const SERIES_PER_TARGET: usize = 6;

/// Unix ms and value of each sample.
pub(super) type Samples = Vec<(i64, f64)>;
/// The series of one target, by their names.
pub(super) type Series = BTreeMap<String, Samples>;

/// The series of each target, by its number.
#[derive(Debug, Default)]
pub(super) struct Stored(pub(super) BTreeMap<usize, Series>);

#[derive(Deserialize)]
struct Row {
    metric: BTreeMap<String, String>,
    values: Vec<(f64, String)>,
}

impl Row {
    fn samples(&self) -> Samples {
        let sample = |(s, value): &(f64, String)| ((s * 1000.0).round() as i64, value.parse().unwrap_or(f64::NAN));
        self.values.iter().map(sample).collect()
    }
}

impl Stored {
    /// Reads all samples after `from_ms`.
    pub(super) async fn read(client: &Client, at: SocketAddr, from_ms: i64) -> Result<Self, String> {
        let to_ms = now_ms();
        let pairs = vec![("query", format!("{SELECTOR}[{}ms]", to_ms - from_ms)), ("time", seconds(to_ms))];
        let mut stored = Self::default();
        for row in ask(client, at, "/api/v1/query", pairs).await? {
            let target = row.metric.get("instance").and_then(|number| number.parse().ok());
            let (Some(target), Some(name)) = (target, row.metric.get("__name__")) else {
                return Err(format!("a series of no target: {:?}", row.metric));
            };
            stored.0.entry(target).or_default().insert(name.clone(), row.samples());
        }
        Ok(stored)
    }

    /// Targets whose last answer is not stored with all its series. `counts` has their numbers of answers.
    pub(super) fn behind(&self, counts: &[u64]) -> BTreeSet<usize> {
        let is_stored = |target: usize| {
            let series = self.0.get(&target)?;
            let &(time_ms, count) = series.get(COUNTER)?.last()?;
            let complete = series.values().filter(|samples| samples.last().is_some_and(|last| last.0 == time_ms));
            Some(count == counts[target] as f64 && complete.count() == SERIES_PER_TARGET)
        };
        (0..counts.len()).filter(|target| is_stored(*target) != Some(true)).collect()
    }
}

/// The number of series that a graph shows at each of its steps. Steps without a series have 0.
pub(super) async fn series_counts(
    client: &Client,
    at: SocketAddr,
    (from_ms, to_ms): (i64, i64),
) -> Result<Samples, String> {
    const STEPS: i64 = 1000;
    let query = format!("count({SELECTOR}) or vector(0)");
    let step = seconds((to_ms - from_ms) / STEPS + 1);
    let pairs = vec![("query", query), ("start", seconds(from_ms)), ("end", seconds(to_ms)), ("step", step)];
    let rows = ask(client, at, "/api/v1/query_range", pairs).await?;
    rows.first().map(Row::samples).ok_or_else(|| "an empty graph".to_owned())
}

async fn ask(
    client: &Client,
    at: SocketAddr,
    path: &str,
    pairs: Vec<(&'static str, String)>,
) -> Result<Vec<Row>, String> {
    let answer = client.get(at, path, pairs).await.map_err(|error| error.to_string())?;
    Vec::deserialize(&answer["data"]["result"]).map_err(|error| error.to_string())
}

fn seconds(ms: i64) -> String {
    format!("{}.{:03}", ms / 1000, ms % 1000)
}
