//! The number of the spans that start in a range.
use std::collections::BTreeMap;

use serde::Deserialize;

use crate::client::Failure;
use crate::client::remote::Remote;
use crate::transfer::{Range, in_parts};

const MINUTE_MS: i64 = 60_000;
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// The spans that this run has read, by the start of their minute. They give the count of a day that has partly expired.
#[derive(Default)]
pub(super) struct Minutes(BTreeMap<i64, u64>);

impl Minutes {
    /// Counts a span if it starts in the range of the import.
    pub(super) fn add(&mut self, time_ms: i64, range: Range) {
        if (range.start_ms..=range.end_ms).contains(&time_ms) {
            *self.0.entry(time_ms - time_ms % MINUTE_MS).or_default() += 1;
        }
    }

    /// The spans of the minutes that start in `day`.
    pub(super) fn within(&self, day: Range) -> u64 {
        self.0.range(day.start_ms..=day.end_ms).map(|(_, count)| count).sum()
    }
}

/// `tempopb.QueryInstantResponse`.
#[derive(Deserialize)]
struct Counted {
    #[serde(default)]
    series: Vec<Series>,
}

#[derive(Deserialize)]
struct Series {
    #[serde(default)]
    value: f64,
}

/// Counts in the cluster. A range that it refuses is halved.
pub(super) async fn in_cluster(trine: &Remote, range: Range) -> Result<u64, Failure> {
    let mut count = 0;
    in_parts(trine, range, async |trine, range| {
        // The range of a query has its end, and lacks its start.
        let times = [("start", range.start_ms), ("end", range.end_ms + 1)].map(|(name, ms)| (name, ms * 1_000_000 - 1));
        let request = trine.get("/api/metrics/query").query(&[("q", "{} | count_over_time()")]).query(&times);
        let counted: Counted = trine.fetch(request, ANSWER_BYTES_MAX).await?.json()?;
        count += counted.series.iter().map(|series| series.value as u64).sum::<u64>();
        Ok(())
    })
    .await?;
    Ok(count)
}
