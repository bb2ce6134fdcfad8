//! Checks a day against Loki's index. Reading and counting use the same selectors, so both would overlook the same streams.
use std::collections::HashSet;

use trine_query::logql::ast::LogExpr;
use trine_store::index::Matcher;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::known::fingerprint;
use super::{Loki, join_shards};
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::import::live::has_listed;
use crate::transfer::logs::page::{Entry, Pairs};
use crate::transfer::logs::streams::{self, SERVICE_NAME};
use crate::transfer::logs::{PAGE_LINES_MAX, Pager, Step};
use crate::transfer::{DAY_MS, Range, day_of};

/// Max hashes of streams to remember, which take about 36 MiB.
const HASHES_MAX: usize = 2_000_000;
/// Max streams of a day that are searched for a line.
const PROBES_MAX: usize = 200;
/// Loki may list the streams of a whole day for a part of it, and the labels of chunks that only touch that day.
const STREAMS_MARGIN_MS: i64 = 1000;
const LABELS_MARGIN_MS: i64 = 3 * 3_600_000;

/// The streams that Loki lists for a day.
#[derive(Default)]
struct Listed {
    has_any: bool,
    /// Some of those that the cluster does not have with the same labels.
    unmatched: Vec<Pairs>,
}

impl Loki {
    /// Looks for a stream that the cluster lacks, and for a day whose queries are empty although the index is not.
    pub(super) async fn doubt_by_index(
        &mut self,
        day: Range,
        is_empty: bool,
        trine: &Remote,
    ) -> Result<Option<String>, Error> {
        let mut listed = Listed::default();
        if self.has_index {
            self.has_index = has_listed(self.list(day, trine, &mut listed).await, "streams", day)?;
        }
        for labels in &listed.unmatched {
            if let Some(sign) = self.probe(labels, day, trine).await? {
                return Ok(Some(sign));
            }
        }
        if is_empty && self.hides_lines(day, listed.has_any).await? {
            return Ok(Some(
                "Loki lists labels, but its queries return no line; check its delete requests and the rights of the token"
                    .to_owned(),
            ));
        }
        Ok(None)
    }

    /// The selector of `--match` without its filters.
    fn selector(&self) -> Option<String> {
        self.query.as_ref().map(|query| LogExpr { matchers: query.matchers.clone(), stages: Vec::new() }.to_string())
    }

    async fn list(&self, day: Range, trine: &Remote, listed: &mut Listed) -> Result<(), Failure> {
        let selector = self.selector();
        let mut known = HashSet::new();
        streams::list(trine, selector.as_deref(), day, |mut labels| {
            if known.len() < HASHES_MAX {
                known.insert(hash(&labels));
                // The cluster adds this label to a stream that lacks it.
                labels.remove(SERVICE_NAME);
                known.insert(hash(&labels));
            }
        })
        .await?;
        streams::list(&self.old, selector.as_deref(), day, |mut labels| {
            if self.leaves_out(&labels) {
                return;
            }
            join_shards(&mut labels);
            listed.has_any = true;
            if listed.unmatched.len() < PROBES_MAX && known.insert(hash(&labels)) {
                listed.unmatched.push(labels);
            }
        })
        .await
    }

    /// Names a line of a stream if the cluster lacks it. The stream may also have no line on this day, or other labels there.
    async fn probe(&self, labels: &Pairs, day: Range, trine: &Remote) -> Result<Option<String>, Failure> {
        let matchers = labels.iter().map(|(name, value)| Matcher::equal(name, value)).collect();
        let mut query = LogExpr { matchers, stages: Vec::new() };
        if let Some(wanted) = &self.query {
            query.matchers.extend(wanted.matchers.iter().cloned());
            query.stages.clone_from(&wanted.stages);
        }
        let query = query.to_string();
        let Some(page) = streams::any_line(&self.old, &query, day).await? else { return Ok(None) };
        let Some((labels, entry)) = page.entries().find(|(labels, _)| !self.leaves_out(labels)) else {
            return Ok(None);
        };
        let mut labels = labels.clone();
        join_shards(&mut labels);
        if has_line(trine, &labels, entry).await? {
            return Ok(None);
        }
        Ok(Some(format!("Trine lacks lines of {query:.300}; import them with this --match")))
    }

    /// Whether the index has entries for a day that no line near it explains.
    async fn hides_lines(&self, day: Range, has_streams: bool) -> Result<bool, Failure> {
        let selectors: Vec<String> = match self.selector() {
            Some(selector) if has_streams => vec![selector],
            Some(_) => return Ok(false),
            None => streams::selectors(&self.names(&self.old, day).await?).collect(),
        };
        let start_ms = day_of(day.start_ms);
        let margin_ms = if has_streams { STREAMS_MARGIN_MS } else { LABELS_MARGIN_MS };
        let near = Range { start_ms, end_ms: start_ms + DAY_MS - 1 }.widened(margin_ms);
        for selector in &selectors {
            if streams::any_line(&self.old, selector, near).await?.is_some() {
                return Ok(false);
            }
        }
        Ok(!selectors.is_empty())
    }
}

/// Whether the cluster has a line, even with other labels of its own choice.
async fn has_line(trine: &Remote, labels: &Pairs, entry: &Entry) -> Result<bool, Failure> {
    let name = labels.keys().find(|name| *name == SERVICE_NAME).or(labels.keys().next());
    let query = streams::selector(name.map_or(SERVICE_NAME, String::as_str), &[]);
    let wanted = fingerprint(labels, entry);
    let mut pager = Pager::new((entry.time_ns, entry.time_ns + 1), PAGE_LINES_MAX, i64::MAX);
    while let Some(step) = pager.next(trine, &query).await? {
        match step {
            Step::Lines(page) if page.entries().any(|(labels, entry)| fingerprint(labels, entry) == wanted) => {
                return Ok(true);
            }
            Step::Lines(_) => {}
            Step::Gap(_, failure) => return Err(failure),
        }
    }
    Ok(false)
}

fn hash(labels: &Pairs) -> u64 {
    labels.iter().fold(0, |hash, (name, value)| xxh3_64_with_seed(value.as_bytes(), hash ^ xxh3_64(name.as_bytes())))
}
