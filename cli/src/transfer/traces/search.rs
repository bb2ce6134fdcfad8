//! Searches for the traces of some seconds, and the checks that tell whether a page has them all.
use std::collections::BTreeSet;

use reqwest::StatusCode;
use reqwest::header::{ACCEPT, CONTENT_TYPE};

use super::PROTOBUF;
use super::listing::{Listed, Listing};
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::transfer::{Range, in_parts};

const EVERYTHING: &str = "{}";
/// Traces of a page, unless the server allows fewer or one second has more.
const LIMIT: usize = 1024;
const LIMIT_MIN: usize = 16;
/// Max traces of one second. Tempo and a node allow this limit by default.
const LIMIT_MAX: usize = 262_144;
/// Traces of a spot check.
const SAMPLE_LIMIT: usize = 10;
const PAGE_BYTES_MAX: usize = 64 << 20;
/// Max length of the condition that leaves services out, because proxies refuse long URLs.
const CONDITION_BYTES_MAX: usize = 16 << 10;

/// First and last Unix second, both included. Searches take no finer times.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seconds {
    pub(super) first: i64,
    pub(super) last: i64,
}

impl Seconds {
    pub(super) fn around(range: Range) -> Self {
        // A start of 0 means none, and the end of a search has 32 bits.
        Self { first: (range.start_ms / 1000).max(1), last: (range.end_ms / 1000).min(i64::from(u32::MAX) - 1) }
    }
}

#[derive(Default)]
pub(super) struct Page {
    pub(super) traces: Vec<Listed>,
    /// `None` if these are all traces.
    pub(super) flaw: Option<Flaw>,
}

pub(super) enum Flaw {
    Full,
    /// The server has refused the search, or has run only a part of it.
    Failed(Failure),
}

impl Page {
    fn is_full(&self) -> bool {
        matches!(self.flaw, Some(Flaw::Full))
    }
}

/// One query on one server. Its methods fail only if no smaller search would work.
pub(crate) struct Search {
    pub(crate) remote: Remote,
    query: String,
    pub(super) limit: usize,
    /// Traces of the largest page so far. The server has no hidden limit below that.
    largest: usize,
    /// Whether the server is a node, which has no hidden limit and finds the newest spans at once.
    pub(crate) is_trine: bool,
}

impl Search {
    /// Tries the query of `--match` on the first second of `range`, and finds a limit that the server allows.
    pub(crate) async fn open(remote: Remote, selectors: &[String], range: Range) -> Result<Self, Error> {
        let query = match selectors {
            [] => EVERYTHING,
            [query] => query,
            _ => return Err(Error::Usage("traces take one --match; join several filters with ||".into())),
        };
        let mut search = Self { remote, query: query.to_owned(), limit: LIMIT, largest: LIMIT_MIN, is_trine: false };
        let first = Seconds::around(range).first;
        loop {
            let Page { flaw: Some(Flaw::Failed(failure)), .. } =
                search.ask(Seconds { first, last: first }, "", search.limit).await?
            else {
                return Ok(search);
            };
            match (failure.has_status(StatusCode::BAD_REQUEST), failure) {
                (true, _) if search.limit > LIMIT_MIN => search.limit /= 2,
                (true, failure) | (_, failure @ Failure::Unreadable { .. }) => return Err(failure.into()),
                _ => return Ok(search),
            }
        }
    }

    /// Whether the search has no query of its own.
    pub(crate) fn is_for_everything(&self) -> bool {
        self.query == EVERYTHING
    }

    /// A few of the traces that overlap a range, with spans of the `service` if one is given.
    pub(crate) async fn sample(&mut self, service: Option<&str>, range: Range) -> Result<Vec<Listed>, Failure> {
        let query = match service.map(serde_json::Value::from) {
            Some(name) if self.is_for_everything() => self.query_with(&format!("resource.service.name = {name}")),
            // A condition on spans would change the meaning of the query.
            Some(name) if !self.query.starts_with('(') => self.query_with(&format!("rootServiceName = {name}")),
            _ => self.query.clone(),
        };
        let remote = self.remote.clone();
        let mut traces = Vec::new();
        in_parts(&remote, range, async |remote, part| {
            if traces.is_empty() {
                traces = self.fetch(&remote, Seconds::around(part), &query, SAMPLE_LIMIT).await?.traces;
            }
            Ok(())
        })
        .await?;
        traces.retain(Listed::has_valid_id);
        traces.truncate(SAMPLE_LIMIT);
        Ok(traces)
    }

    /// Lists the traces that overlap `seconds`. One second cannot be halved, so it gets larger pages and is divided by service.
    pub(super) async fn list(&mut self, seconds: Seconds) -> Result<Page, Failure> {
        if seconds.first < seconds.last {
            return self.checked(seconds, "", self.limit).await;
        }
        // Each round lists the services of a full page one by one, and then asks for all other services.
        let mut all = Page::default();
        let mut known = BTreeSet::new();
        loop {
            let others: Vec<String> = known.iter().map(|service| format!("rootServiceName != {service}")).collect();
            let others = others.join(" && ");
            let mut rest = self.enlarged(seconds, &others).await?;
            let services: BTreeSet<String> = rest.traces.iter().map(Listed::quoted_service).collect();
            all.traces.append(&mut rest.traces);
            if !rest.is_full() || services.is_subset(&known) || others.len() > CONDITION_BYTES_MAX {
                return Ok(Page { flaw: all.flaw.or(rest.flaw), ..all });
            }
            for service in services.difference(&known) {
                if all.traces.len() >= LIMIT_MAX {
                    return Ok(Page { flaw: Some(Flaw::Full), ..all });
                }
                let page = self.enlarged(seconds, &format!("rootServiceName = {service}")).await?;
                all.traces.extend(page.traces);
                all.flaw = all.flaw.or(page.flaw);
            }
            known.extend(services);
        }
    }

    /// Doubles the limit while the page is full and the server allows it.
    async fn enlarged(&mut self, seconds: Seconds, condition: &str) -> Result<Page, Failure> {
        let mut limit = self.limit;
        let mut page = self.checked(seconds, condition, limit).await?;
        while page.is_full() && page.traces.len() >= limit && limit < LIMIT_MAX {
            limit *= 2;
            match self.checked(seconds, condition, limit).await? {
                Page { flaw: Some(Flaw::Failed(_)), .. } => break,
                larger => page = larger,
            }
        }
        Ok(page)
    }

    /// Asks for a page, and tests whether the server has lowered the limit without saying so.
    async fn checked(&mut self, seconds: Seconds, condition: &str, limit: usize) -> Result<Page, Failure> {
        let mut page = self.ask(seconds, condition, limit).await?;
        let count = page.traces.len();
        if page.flaw.is_none() && count >= self.largest && !self.is_trine {
            // If the page was cut, another trace takes the place of the one that is left out.
            let and = if condition.is_empty() { "" } else { " && " };
            let without_one = format!("{condition}{and}trace:id != \"{}\"", page.traces[0].id);
            let other = self.ask(seconds, &without_one, limit).await?;
            let ids: BTreeSet<&str> = page.traces.iter().map(|listed| listed.id.as_str()).collect();
            page.flaw = match other.flaw {
                // A query that joins whole pipelines takes no filter in front.
                Some(Flaw::Failed(failure)) if failure.is_about_query() && self.query.starts_with('(') => None,
                _ if other.traces.iter().any(|listed| !ids.contains(listed.id.as_str())) => Some(Flaw::Full),
                flaw => flaw,
            };
        }
        self.largest = self.largest.max(count);
        Ok(page)
    }

    fn query_with(&self, condition: &str) -> String {
        match (condition, self.query.as_str()) {
            ("", query) => query.to_owned(),
            (_, EVERYTHING) => format!("{{ {condition} }}"),
            (_, query) => format!("{{ {condition} }} | {query}"),
        }
    }

    /// Runs the query on the traces that fulfil `condition`, which is empty or is about whole traces.
    async fn ask(&mut self, seconds: Seconds, condition: &str, limit: usize) -> Result<Page, Failure> {
        let query = self.query_with(condition);
        let remote = self.remote.hasty(seconds.first < seconds.last);
        let Listing { mut traces, metrics } = match self.fetch(&remote, seconds, &query, limit).await {
            Ok(listing) => listing,
            Err(failure) if failure.wants_less() || failure.has_status(StatusCode::URI_TOO_LONG) => {
                return Ok(Page { traces: Vec::new(), flaw: Some(Flaw::Failed(failure)) });
            }
            Err(failure) => return Err(failure),
        };
        let count = traces.len();
        traces.retain(Listed::has_valid_id);
        let failed = |cause: &str| Some(Flaw::Failed(self.remote.incomplete(cause)));
        let flaw = match metrics {
            _ if count >= limit => Some(Flaw::Full),
            _ if traces.len() < count => failed("a trace id is not hexadecimal"),
            None => failed("it lacks the statistics of the search"),
            Some(jobs) if jobs.completed_jobs < jobs.total_jobs => failed("not all jobs of the search have run"),
            Some(_) => None,
        };
        Ok(Page { traces, flaw })
    }

    async fn fetch(
        &mut self,
        remote: &Remote,
        seconds: Seconds,
        query: &str,
        limit: usize,
    ) -> Result<Listing, Failure> {
        // Tempo's range ends at the start of its last second.
        let numbers = [("start", seconds.first), ("end", seconds.last + 1), ("limit", limit as i64), ("spss", 1)];
        let request = remote.get("/api/search").query(&numbers).query(&[("q", query)]).header(ACCEPT, PROTOBUF);
        let answer = remote.fetch(request, PAGE_BYTES_MAX).await?;
        self.is_trine = answer.headers.contains_key("x-trine-completeness");
        let is_protobuf =
            answer.headers.get(CONTENT_TYPE).is_some_and(|name| name.as_bytes().starts_with(PROTOBUF.as_bytes()));
        if is_protobuf { answer.protobuf() } else { answer.json() }
    }
}
