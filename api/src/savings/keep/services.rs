//! Finds the services whose lines a keep rule would miss. Their lack would otherwise show only after the expiry.
use std::collections::BTreeSet;
use std::sync::Arc;

use trine_query::fragment::filter::TRACE_ID_LABELS;
use trine_query::keep::ids_in;
use trine_query::logql::ast::{Expr, LogExpr};
use trine_query::logql::{self, Direction, LogQuery, LogValue};
use trine_query::scatter::{QueryContext, Scatter};
use trine_query::traceql::count_trace;
use trine_store::index::Matcher;

use crate::ingest::log_entries::SERVICE_NAME;
use crate::request::call::Call;

/// Time for the whole survey, which decides nothing.
const TIMEOUT_MS: i64 = 10_000;
/// The newest lines of a service that are read.
const LINES_MAX: usize = 1000;
/// Numbers in these lines that are looked up among the stored traces.
const LOOKUPS_MAX: usize = 32;
/// Services that a warning names.
const NAMES_MAX: usize = 50;

/// Returns the warnings about a rule's query for logs.
pub(super) async fn warnings(call: &Call, query: &str, range_ns: (i64, i64)) -> Vec<String> {
    let listed = call.list("logql", query);
    let ctx = call.strict_context(&listed, Some(TIMEOUT_MS));
    let mut survey = Survey { scatter: call.scatter(), ctx, range_ns, with_ids: 0, without_ids: Vec::new() };
    let outcome = listed.run(survey.run(query)).await;
    let mut warnings = Vec::from_iter(survey.missed());
    match outcome {
        Ok(()) if survey.with_ids == 0 && warnings.is_empty() => {
            warnings.push("the query for logs matches no line of the last day; check its labels and filters".into());
        }
        Ok(()) => {}
        Err(error) => warnings.push(format!("not all services could be checked for trace ids: {error}")),
    }
    warnings
}

struct Survey {
    scatter: Arc<dyn Scatter>,
    ctx: QueryContext,
    range_ns: (i64, i64),
    /// Number of the services whose lines have trace ids.
    with_ids: usize,
    without_ids: Vec<String>,
}

impl Survey {
    async fn run(&mut self, query: &str) -> trine_query::Result<()> {
        let Expr::Log(log) = logql::parse(query)? else { return Ok(()) };
        let selector = LogExpr { matchers: log.matchers.clone(), stages: Vec::new() }.to_string();
        let (start_ns, end_ns) = self.range_ns;
        let services =
            logql::label_values(&self.scatter, &self.ctx, SERVICE_NAME, Some(&selector), start_ns, end_ns).await?;
        // The empty name selects the streams without the label.
        for service in services.value.into_iter().chain([String::new()]) {
            let mut of_service = log.clone();
            of_service.matchers.push(Matcher::equal(SERVICE_NAME, service.as_str()));
            match self.has_ids(of_service.to_string()).await? {
                Some(true) => self.with_ids += 1,
                Some(false) => self.without_ids.push(service),
                None => {}
            }
        }
        Ok(())
    }

    /// Whether one of the newest lines of a query has a trace id. `None` if the query has no line.
    async fn has_ids(&self, query: String) -> trine_query::Result<Option<bool>> {
        let (start_ns, end_ns) = self.range_ns;
        let direction = Direction::Backward;
        let search =
            LogQuery { query, start_ns, end_ns, step_ms: 3_600_000, interval_ns: 0, limit: LINES_MAX, direction };
        let answer = logql::query_range(&self.scatter, &self.ctx, &search).await?;
        let streams = match &answer.value {
            LogValue::Streams(streams) if !streams.is_empty() => streams,
            _ => return Ok(None),
        };
        let mut sample = Sample::default();
        for stream in streams {
            stream.labels.iter().for_each(|(name, value)| sample.add(name, value));
            for entry in &stream.entries {
                sample.add("", &entry.line);
                entry.structured_metadata.iter().chain(&entry.parsed).for_each(|(name, value)| sample.add(name, value));
            }
        }
        if sample.has_named_id {
            return Ok(Some(true));
        }
        // Ids of requests and users have the same form, so only a stored trace proves a trace id.
        for id in sample.numbers {
            if count_trace(&self.scatter, &self.ctx, id.to_be_bytes()).await?.spans > 0 {
                return Ok(Some(true));
            }
        }
        Ok(Some(false))
    }

    fn missed(&self) -> Option<String> {
        if self.without_ids.is_empty() {
            return None;
        }
        let mut names = Vec::new();
        for service in self.without_ids.iter().take(NAMES_MAX) {
            names.push(if service.is_empty() {
                format!("streams without {SERVICE_NAME}")
            } else {
                format!("{service:?}")
            });
        }
        if self.without_ids.len() > NAMES_MAX {
            names.push(format!("and {} more", self.without_ids.len() - NAMES_MAX));
        }
        Some(format!(
            "the query for logs finds no line with a trace id among the newest {LINES_MAX} of these services, so their \
             lines would not be kept: {}. Let them log the id; one of an unusual form needs a parser such as `| json`, \
             and the name trace_id",
            names.join(", ")
        ))
    }
}

/// The signs of trace ids in some lines.
#[derive(Default)]
struct Sample {
    /// Whether the name of a field says that it has a trace id. That trace need not be stored.
    has_named_id: bool,
    /// The largest numbers that may be ids. Times and counts are smaller.
    numbers: BTreeSet<u128>,
}

impl Sample {
    fn add(&mut self, name: &str, value: &str) {
        self.has_named_id |= TRACE_ID_LABELS.contains(&name) && u128::from_str_radix(value, 16).is_ok_and(|id| id != 0);
        // Datadog's ids are decimal, and a stack trace has addresses.
        let is_named = || {
            let name = name.to_ascii_lowercase();
            name.contains("trace") && !name.contains("stack") && value.contains(|c: char| c.is_ascii_alphabetic())
        };
        for id in ids_in(value.as_bytes()) {
            self.has_named_id = self.has_named_id || is_named();
            self.numbers.insert(id);
            if self.numbers.len() > LOOKUPS_MAX {
                self.numbers.pop_first();
            }
        }
    }
}
