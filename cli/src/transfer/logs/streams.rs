//! Selectors for all streams of a range, and the number of their lines. LogQL has no selector for everything.
use std::collections::BTreeSet;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::bounds_ns;
use super::page::{Page, Pairs, data, time_text};
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::transfer::{Range, in_parts};

/// Most streams have this label, so one query for it finds nearly all lines.
pub(crate) const SERVICE_NAME: &str = "service_name";
/// Share of the work that the first of several selectors has.
const FIRST_SHARE: f64 = 0.9;

/// Names of the labels in a range. [`SERVICE_NAME`] comes first.
pub(crate) async fn label_names(server: &Remote, range: Range) -> Result<Vec<String>, Failure> {
    let mut names = BTreeSet::new();
    in_parts(server, range, async |server, part| {
        let found: Option<Vec<String>> = data(&server, server.get("/loki/api/v1/labels").query(&times(part))).await?;
        names.extend(found.unwrap_or_default());
        Ok(())
    })
    .await?;
    Ok(names.take(SERVICE_NAME).into_iter().chain(names).collect())
}

/// Hands over the labels of all streams that the index has for a range, or of those that match. A stream may come twice.
pub(crate) async fn list(
    server: &Remote,
    selector: Option<&str>,
    range: Range,
    mut take: impl FnMut(Pairs),
) -> Result<(), Failure> {
    let matching: Vec<_> = selector.iter().map(|text| ("match[]", *text)).collect();
    in_parts(server, range, async |server, part| {
        let request = server.get("/loki/api/v1/series").query(&times(part)).query(&matching);
        let found: Option<Vec<Pairs>> = data(&server, request).await?;
        found.into_iter().flatten().for_each(&mut take);
        Ok(())
    })
    .await
}

/// A page with one line of a log query, unless the range has none.
pub(crate) async fn any_line(server: &Remote, query: &str, range: Range) -> Result<Option<Page>, Failure> {
    let mut found = None;
    in_parts(server, range, async |server, part| {
        if found.is_none() {
            found = Some(Page::read(&server, query, bounds_ns(part), 1).await?).filter(|page| page.len() > 0);
        }
        Ok(())
    })
    .await?;
    Ok(found)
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
    in_parts(server, range, async |server, part| {
        let (start_ns, end_ns) = bounds_ns(part);
        // The range of a metric query includes its end, and not its start.
        let query = format!("sum(count_over_time({query} [{}ms]))", (end_ns - start_ns) / super::NS_PER_MS);
        let form = [("query", query), ("time", time_text(end_ns - 1))];
        let vector: Vector = data(&server, server.post("/loki/api/v1/query").form(&form)).await?;
        let counts = vector.result.iter().map(|sample| sample.value.1.parse::<f64>());
        lines += counts.sum::<Result<f64, _>>().map_err(|_| server.incomplete("a count is not a number"))?;
        Ok(())
    })
    .await?;
    Ok(lines as u64)
}

fn times(range: Range) -> [(&'static str, String); 2] {
    let (start_ns, end_ns) = bounds_ns(range);
    [("start", time_text(start_ns)), ("end", time_text(end_ns))]
}
