//! Selectors for all streams of a range, and the number of their lines. LogQL has no selector for everything.
use std::collections::BTreeSet;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::bounds_ns;
use super::page::{data, time_text};
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::transfer::Range;

/// Most streams have this label, so one query for it finds nearly all lines.
pub(crate) const SERVICE_NAME: &str = "service_name";
/// Share of the work that the first of several selectors has.
const FIRST_SHARE: f64 = 0.9;

/// Names of the labels in a range. [`SERVICE_NAME`] comes first.
pub(crate) async fn label_names(server: &Remote, range: Range) -> Result<Vec<String>, Failure> {
    let mut names = BTreeSet::new();
    in_parts(range, async |(start_ns, end_ns)| {
        let times = [("start", time_text(start_ns)), ("end", time_text(end_ns))];
        let found: Option<Vec<String>> = data(server, server.get("/loki/api/v1/labels").query(&times)).await?;
        names.extend(found.unwrap_or_default());
        Ok(())
    })
    .await?;
    Ok(names.take(SERVICE_NAME).into_iter().chain(names).collect())
}

/// The selector for the streams that have the label `name`, and none of the labels in `without`.
pub(crate) fn selector(name: &str, without: &[String]) -> String {
    let others: String = without.iter().map(|other| format!(", {other}=\"\"")).collect();
    format!("{{{name}!=\"\"{others}}}")
}

/// Selectors that have each stream with one of these labels once.
pub(crate) fn selectors(names: &[String]) -> impl Iterator<Item = String> {
    names.iter().enumerate().map(|(number, name)| selector(name, &names[..number]))
}

/// Share of the work that is done after `done` of `all` selectors, and the share `within` of the next one.
pub(crate) fn share(done: usize, all: usize, within: f64) -> f64 {
    match (done, all) {
        (_, 0 | 1) => within,
        (0, _) => within * FIRST_SHARE,
        _ => FIRST_SHARE + (1.0 - FIRST_SHARE) * ((done - 1) as f64 + within) / (all - 1) as f64,
    }
}

/// Counts the lines of a log query.
pub(crate) async fn count(server: &Remote, query: &str, range: Range) -> Result<u64, Failure> {
    #[derive(Deserialize)]
    struct Vector {
        result: Vec<Sample>,
    }
    #[derive(Deserialize)]
    struct Sample {
        value: (IgnoredAny, String),
    }
    let mut lines = 0.0;
    in_parts(range, async |(start_ns, end_ns)| {
        // The range of a metric query includes its end, and not its start.
        let query = format!("sum(count_over_time({query} [{}ms]))", (end_ns - start_ns) / super::NS_PER_MS);
        let form = [("query", query), ("time", time_text(end_ns - 1))];
        let vector: Vector = data(server, server.post("/loki/api/v1/query").form(&form)).await?;
        let counts = vector.result.iter().map(|sample| sample.value.1.parse::<f64>());
        lines += counts.sum::<Result<f64, _>>().map_err(|_| server.incomplete("a count is not a number"))?;
        Ok(())
    })
    .await?;
    Ok(lines as u64)
}

/// Asks for a range, or for its halves if the server refuses that.
async fn in_parts(range: Range, mut ask: impl AsyncFnMut((i64, i64)) -> Result<(), Failure>) -> Result<(), Failure> {
    let mut left = vec![range];
    while let Some(part) = left.pop() {
        if let Err(failure) = ask(bounds_ns(part)).await {
            left.extend(part.halves().filter(|_| failure.wants_less()).ok_or(failure)?);
        }
    }
    Ok(())
}
