//! Follows links with a tenant's live data, by the requests that Grafana would send after a click.
use std::collections::BTreeMap;

use regex::Regex;
use serde_json::Value as Json;
use trine_protocol::links::Links;

use super::link::{self, Link, VALUE, Way};
use super::starts::{self, Start, Starts, seconds, some_of};
use crate::client::{Client, Failure};

/// Time before and after a start in which a link looks for data.
pub(super) const AROUND_MINUTES: i64 = 5;
const AROUND_MS: i64 = AROUND_MINUTES * 60_000;

/// The result for one link.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) name: &'static str,
    /// Number of requests.
    pub(super) tries: usize,
    pub(super) found: Vec<Way>,
    /// The last query that the node would not run.
    pub(super) refusal: Option<Failure>,
}

/// A request after a click.
#[derive(Debug)]
enum Click {
    Logs { query: String, time_ms: i64 },
    Metrics { query: String, time_ms: i64 },
    Trace { id: String },
}

#[derive(Debug)]
pub(super) struct Trial {
    client: Client,
    range_ms: (i64, i64),
    /// Value of `$__rate_interval` for a short range.
    rate_interval: String,
}

impl Trial {
    pub(super) fn new(client: Client, range_ms: (i64, i64), scrape_s: u64) -> Self {
        Self { client, range_ms, rate_interval: format!("{}s", scrape_s.saturating_mul(4)) }
    }

    /// Tries every link. Returns `None` if the tenant has no data in the range.
    pub(super) async fn follow_links(&self) -> Result<Option<Vec<Outcome>>, Failure> {
        let (start, end) = (seconds(self.range_ms.0), seconds(self.range_ms.1));
        let links: Links = self.client.get("/trine/v1/links", &[("start", &start), ("end", &end)]).await?;
        if links == Links::default() {
            return Ok(None);
        }
        let starts = Starts::read(&self.client, &links, self.range_ms).await?;
        let mut outcomes = Vec::new();
        for link in link::all(&links) {
            outcomes.push(self.follow(link, &starts).await?);
        }
        Ok(Some(outcomes))
    }

    async fn follow(&self, link: Link, starts: &Starts) -> Result<Outcome, Failure> {
        let mut outcome = Outcome { name: link.name, tries: 0, found: Vec::new(), refusal: None };
        for way in link.ways {
            if outcome.found.iter().any(|found| !found.allows_others()) {
                break;
            }
            for click in clicks(&way, starts) {
                outcome.tries += 1;
                match self.finds(&click).await {
                    Ok(true) => {
                        outcome.found.push(way);
                        break;
                    }
                    Ok(false) => {}
                    Err(failure) if failure.is_about_query() => outcome.refusal = Some(failure),
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(outcome)
    }

    async fn finds(&self, click: &Click) -> Result<bool, Failure> {
        match click {
            Click::Logs { query, time_ms } => {
                let around = (time_ms - AROUND_MS, time_ms + AROUND_MS);
                Ok(!starts::lines(&self.client, query, around, "1").await?.is_empty())
            }
            Click::Metrics { query, time_ms } => self.has_series(query, *time_ms).await,
            Click::Trace { id } => Ok(!starts::spans_of(&self.client, id).await?.is_empty()),
        }
    }

    /// Whether a PromQL query of Grafana has a result around a time.
    pub(super) async fn has_series(&self, query: &str, time_ms: i64) -> Result<bool, Failure> {
        let query = query.replace("$__rate_interval", &self.rate_interval).replace("$__range", "1h");
        let (start, end) = (seconds(time_ms - AROUND_MS), seconds(time_ms + AROUND_MS));
        let parameters = [("query", &*query), ("start", &start), ("end", &end), ("step", "15")];
        let answer: Json = self.client.get("/api/v1/query_range", &parameters).await?;
        Ok(answer["data"]["result"].as_array().is_some_and(|series| !series.is_empty()))
    }
}

/// The requests that try a way.
fn clicks(way: &Way, starts: &Starts) -> Vec<Click> {
    let logs = |(query, time_ms)| Click::Logs { query, time_ms };
    let metrics = |(query, time_ms)| Click::Metrics { query, time_ms };
    let trace = |id| Click::Trace { id };
    match way {
        Way::SpanToTraceLogs { query } | Way::SpanToPodLogs { query } => {
            filled(query, &starts.spans).map(logs).collect()
        }
        Way::SpanToMetrics { queries } => filled(&queries[0].1, &starts.spans).map(metrics).collect(),
        Way::LineToMetrics { pattern, queries } => {
            let pattern = Regex::new(pattern).ok();
            let start = |line: &starts::Line| {
                let value = pattern.as_ref()?.captures(&line.labels.to_string())?.get(1)?.as_str().to_owned();
                Some(Start { time_ms: line.time_ms, variables: BTreeMap::from([(VALUE.to_owned(), value)]) })
            };
            filled(&queries[0].1, &starts.lines.iter().filter_map(start).collect::<Vec<_>>()).map(metrics).collect()
        }
        Way::LineToTrace { field } => starts.ids_in_lines(field.as_deref()).into_iter().map(trace).collect(),
        Way::ExemplarToTrace { label } => starts.ids_in_exemplars(label).into_iter().map(trace).collect(),
    }
}

/// Some different queries that a template gives for the starts, each with its latest time.
fn filled(template: &str, starts: &[Start]) -> impl Iterator<Item = (String, i64)> + use<> {
    let mut queries: Vec<(String, i64)> = Vec::new();
    for (query, time_ms) in starts.iter().filter_map(|start| Some((fill(template, start)?, start.time_ms))) {
        match queries.iter_mut().find(|(known, _)| *known == query) {
            Some((_, latest_ms)) => *latest_ms = time_ms.max(*latest_ms),
            None => queries.push((query, time_ms)),
        }
    }
    some_of(queries).into_iter()
}

/// Replaces each `${name}` and `${name:regex}`. Returns `None` if a value is missing, or would not stay text.
fn fill(template: &str, start: &Start) -> Option<String> {
    let mut parts = template.split("${");
    let mut query = parts.next()?.to_owned();
    for part in parts {
        let (variable, rest) = part.split_once('}')?;
        let name = variable.strip_suffix(":regex").unwrap_or(variable);
        let is_plain = |value: &&String| !value.contains(|c: char| c.is_control() || "\"\\`$".contains(c));
        let value = start.variables.get(name).filter(|value| !value.is_empty()).filter(is_plain)?;
        query.push_str(&if name == variable { value.clone() } else { regex::escape(value) });
        query.push_str(rest);
    }
    Some(query)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stay_text_or_are_not_tried() {
        let with = |template, value: &str| {
            fill(template, &Start { time_ms: 0, variables: BTreeMap::from([("a".to_owned(), value.to_owned())]) })
        };
        assert_eq!(with("{x=\"${a}\", y=~`${a:regex}`}", "b.c").unwrap(), "{x=\"b.c\", y=~`b\\.c`}");
        assert_eq!(with("{x=\"${b}\"}", "c"), None);
        for value in ["", "\"} or {x=\"", "a\\", "`", "a\nb"] {
            assert_eq!(with("{x=\"${a}\"}", value), None, "{value}");
        }
    }
}
