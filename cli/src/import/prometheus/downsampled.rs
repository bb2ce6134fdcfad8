//! Finds the times for which Thanos Query has series only downsampled. The import reads raw samples, and would not miss them.
use std::collections::BTreeSet;

use trine_store::index::Matcher;

use super::api::{Api, Resolution};
use super::count::{Batches, Total};
use super::walk::{WINDOW_MS, windows};
use crate::client::Failure;
use crate::transfer::Range;

/// Returns the parts of a day that lack raw data, each with the reason.
pub(super) async fn gaps(api: &Api, sets: &[Vec<Matcher>], day: Range) -> Result<Vec<(Range, String)>, Failure> {
    let external = api.labels_of_stores().await;
    let mut gaps = Vec::new();
    for part in windows(day) {
        // Downsampling moves a sample towards the end of its hour, so only whole windows can be compared.
        let start_ms = part.start_ms - part.start_ms.rem_euclid(WINDOW_MS);
        let window = Range { start_ms, end_ms: start_ms + WINDOW_MS - 1 };
        let mut lacking = BTreeSet::new();
        for base in sets {
            // A refused metric is left out, because the other metrics of its blocks show the same.
            let mut batches = Batches::new(api, base, window).await?;
            let ask = async |metrics: &[Vec<Matcher>]| with_fewer_raw_series(api, metrics, &external, window).await;
            while let Some(labels) = batches.next(&ask).await? {
                lacking.extend(labels);
            }
        }
        if !lacking.is_empty() {
            let labels = Vec::from_iter(lacking).join(", ");
            gaps.push((
                part,
                format!("the data exists only downsampled, and is not imported (first for {labels:.500})"),
            ));
        }
    }
    Ok(gaps)
}

/// Lists the sets of external labels that have more series if downsampled blocks may answer.
async fn with_fewer_raw_series(
    api: &Api,
    metrics: &[Vec<Matcher>],
    by: &[String],
    window: Range,
) -> Result<Vec<String>, Failure> {
    let series =
        |resolution, length_ms| Total { aggregation: "count", by, resolution, end_ms: window.end_ms, length_ms };
    // The raw count is later and one ms longer, so neither a new series nor the edge of a range looks like a loss.
    let any = series(Resolution::Any, WINDOW_MS - 1).ask(api, metrics).await?;
    let raw = series(Resolution::Raw, WINDOW_MS).ask(api, metrics).await?;
    let lacking = any.into_iter().filter(|(labels, count)| raw.get(labels).is_none_or(|raw| raw < count));
    Ok(lacking.map(|(labels, _)| labels).collect())
}
