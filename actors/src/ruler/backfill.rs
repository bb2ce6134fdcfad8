//! Backfills: results of recording rules for past times. The leader of the metadata evaluates one operation at a time.
use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};
use trine_query::aside;
use trine_query::promql::{self, LOOKBACK_MS_DEFAULT, RangeQuery, Value, format_duration_ms};
use trine_query::rules::group::{Kind, Language, ReadOptions, Rule, read_file};
use trine_query::rules::past::{Past, PastGroup, Purpose, Recorded, Steps};
use trine_query::scatter::Scatter;
use trine_store::go_string::quote;
use trine_store::index::Matcher;
use trine_store::limits::DeleteSeries;

use super::past::{PastRules, advance};
use super::{LOGQL, PROMQL, Ruler, results};
use crate::deletion::series::{DeleteError, delete_series};
use crate::error::{WriteError, chain};
use crate::host::clock::unix_ms;
use crate::jobs::Job;
use crate::meta::{Backfill, Command, OperationState, Work};
use crate::rpc::proto::BackfillStatus;

/// Interval at which a node looks for backfills, and for their end.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Pause before a write is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Evaluation times that are looked at in one query.
const STEPS_MAX: i64 = 10_000;
/// Stretches without results, of all rules. They are kept in the metadata.
const OPEN_MAX: usize = 10_000;
/// Parts that are written at a time.
const PARTS_AT_ONCE: usize = 64;
/// Time for which live evaluation may still write. A backfill ends before it.
const LIVE_MS: i64 = 2 * 60 * 1000;

/// Request for a backfill.
#[derive(Clone, Debug)]
pub struct BackfillWish {
    pub rules: PastRules,
    /// The rule file that the groups come from.
    pub text: String,
    /// Delete the stored results of the rules first.
    pub replaces: bool,
}

impl PartialEq for BackfillWish {
    fn eq(&self, other: &Self) -> bool {
        let key = |wish: &Self| (wish.rules.tenant.clone(), wish.rules.start_ms, wish.rules.end_ms, wish.replaces);
        key(self) == key(other) && self.text == other.text
    }
}

impl Eq for BackfillWish {}

/// Refusal of a backfill.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackfillError {
    #[error("the file has no recording rules; alerts are not backfilled")]
    NoRules,
    #[error("the start must be at least {} before now, because live evaluation may still write later results", format_duration_ms(LIVE_MS as u64))]
    TooLate,
    #[error("the stored results have more than {OPEN_MAX} gaps; choose a shorter time, or replace the results")]
    ManyGaps,
    /// The text is for people.
    #[error("the stored results cannot be read: {0}")]
    Unreadable(String),
}

/// A file's recording rules, with the positions of their group and in their group.
fn recording(groups: &[PastGroup]) -> impl Iterator<Item = (usize, usize, &PastGroup, &Rule, &str)> {
    groups.iter().enumerate().flat_map(|(place, group)| {
        group.planned.group.rules.iter().enumerate().filter_map(move |(position, rule)| match &rule.kind {
            Kind::Record(name) => Some((place, position, group, rule, name.as_str())),
            Kind::Alert(_) => None,
        })
    })
}

/// Matchers for the series of a recording rule.
fn matchers(group: &PastGroup, rule: &Rule, name: &str) -> Vec<Matcher> {
    let mut labels = group.planned.group.labels.clone();
    labels.extend(rule.labels.clone());
    let labels = labels.iter().map(|(name, value)| Matcher::equal(name, value));
    std::iter::once(Matcher::equal("__name__", name)).chain(labels).collect()
}

impl Ruler {
    /// Finds out which results are missing.
    pub(crate) async fn plan_backfill(&self, wish: &BackfillWish) -> Result<Backfill, BackfillError> {
        let BackfillWish { rules, text, replaces } = wish;
        let groups = self.past_groups(rules);
        let (start_ms, end_ms) = (rules.start_ms, rules.end_ms.min(self.clock().now_ms() - LIVE_MS));
        if start_ms > end_ms {
            return Err(BackfillError::TooLate);
        }
        let mut open = Vec::new();
        for (_, _, group, rule, name) in recording(&groups) {
            let offset_ms = group.planned.group.query_offset_ms.unwrap_or(0) as i64;
            let steps = Steps::between(group.at_ms, group.interval_ms, start_ms, end_ms);
            let Some(steps) = steps.map(|steps| steps.earlier(offset_ms)) else {
                open.push(Vec::new());
                continue;
            };
            open.push(match replaces {
                true => vec![(steps.first_ms, steps.last_ms)],
                false => self.gaps(&rules.tenant, &matchers(group, rule, name), steps).await?,
            });
            if open.iter().map(Vec::len).sum::<usize>() > OPEN_MAX {
                return Err(BackfillError::ManyGaps);
            }
        }
        if open.is_empty() {
            return Err(BackfillError::NoRules);
        }
        Ok(Backfill {
            tenant: rules.tenant.to_string(),
            language: if rules.language == Language::PromQl { PROMQL } else { LOGQL },
            rules: text.clone(),
            start_ms,
            end_ms,
            replaces: *replaces,
            open,
            samples: 0,
            problems: Vec::new(),
        })
    }

    /// Stretches of times for which no result is stored.
    async fn gaps(
        &self,
        tenant: &Arc<str>,
        matchers: &[Matcher],
        steps: Steps,
    ) -> Result<Vec<(i64, i64)>, BackfillError> {
        let unreadable = |why: String| BackfillError::Unreadable(why);
        let selector: Vec<String> =
            matchers.iter().map(|m| format!("{}={}", quote(&m.name), quote(&m.value))).collect();
        let query = format!("count(last_over_time({{{}}}[{}ms]))", selector.join(","), steps.step_ms);
        let around = self.past_surroundings(tenant);
        let scatter: Arc<dyn Scatter> = around.overlay.clone();
        let mut out: Vec<(i64, i64)> = Vec::new();
        let mut first_ms = steps.first_ms;
        while first_ms <= steps.last_ms {
            let last_ms = steps.last_ms.min(first_ms + (STEPS_MAX - 1) * steps.step_ms);
            let part = Steps { first_ms, last_ms, ..steps };
            let range = RangeQuery {
                query: query.clone(),
                start_ms: first_ms,
                end_ms: last_ms,
                step_ms: steps.step_ms,
                lookback_ms: LOOKBACK_MS_DEFAULT,
                limit: 0,
            };
            let answer = promql::range(&scatter, &around.query(), &range).await;
            let Value::Matrix(series) = answer.map_err(|error| unreadable(error.to_string()))?.value else {
                return Err(unreadable("a count is no matrix".to_owned()));
            };
            let mut stored = series.iter().flat_map(|series| &series.points).map(|(time_ms, _)| *time_ms).peekable();
            for time_ms in part.times().filter(|time_ms| stored.next_if_eq(time_ms).is_none()) {
                match out.last_mut() {
                    Some((_, end_ms)) if *end_ms + steps.step_ms == time_ms => *end_ms = time_ms,
                    _ => out.push((time_ms, time_ms)),
                }
            }
            first_ms = last_ms + steps.step_ms;
        }
        Ok(out)
    }

    /// Evaluates backfills while this node leads the metadata. Runs until it is aborted.
    pub(super) async fn backfills(self: Arc<Self>, job: Job) {
        loop {
            if let Some((id, backfill)) = self.next_backfill() {
                info!(id, tenant = backfill.tenant, "evaluating recording rules over a past time");
                let (ruler, own_id) = (self.clone(), id.clone());
                let work = aside::run(Box::pin(async move { ruler.backfill(&own_id, &backfill).await }));
                let end = trine_query::panics::contain_async(work).await;
                let end = end
                    .inspect_err(|_| job.count_panic())
                    .unwrap_or_else(|panicked| Some((0, vec![panicked.to_string()])));
                self.context.backfill.store(None);
                if let Some((samples, problems)) = end {
                    info!(id, samples, ?problems, "recording rules are evaluated over a past time");
                    let command = Command::EndBackfill { id, at_ms: unix_ms(), samples, problems };
                    if let Err(error) = self.context.meta_command(&command).await {
                        warn!(%error, "the end of a backfill could not be written to the metadata, evaluating it again");
                    }
                }
            }
            job.succeed();
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn leads_metadata(&self) -> bool {
        self.context.meta.get().is_some_and(|meta| meta.group.status().is_leader)
    }

    fn next_backfill(&self) -> Option<(String, Backfill)> {
        let meta = self.context.meta();
        let mut running = meta.balance.open.iter().filter(|operation| operation.state == OperationState::Running);
        let found = running.find_map(|operation| match &operation.work {
            Work::Backfill(backfill) => Some((operation.id.clone(), Backfill::clone(backfill))),
            _ => None,
        });
        if self.leads_metadata() && !self.config.no_rules { found } else { None }
    }

    /// Waits while an operation is paused. Returns whether it goes on here.
    async fn goes_on(&self, id: &str) -> bool {
        loop {
            let meta = self.context.meta();
            let open = meta.balance.open.iter().find(|operation| operation.id == id).map(|operation| operation.state);
            match open {
                Some(OperationState::Running) if self.leads_metadata() => return true,
                Some(OperationState::Paused) if self.leads_metadata() => tokio::time::sleep(LOOK_EVERY).await,
                _ => return false,
            }
        }
    }

    /// Writes the missing results. Returns the number of samples and what went wrong; `None` if the operation does not go on here.
    async fn backfill(self: &Arc<Self>, id: &str, backfill: &Backfill) -> Option<(u64, Vec<String>)> {
        let tenant: Arc<str> = backfill.tenant.as_str().into();
        // It would delete results that it cannot write anew, and a cancellation of the deletion would lack them.
        if self.context.meta().tenant_deletions.refuses_writes(&tenant) {
            return Some((0, vec![format!("the tenant {tenant:?} is deleted; see `trine delete tenants`")]));
        }
        let language = if backfill.language == LOGQL { Language::LogQl } else { Language::PromQl };
        // The request was checked by the setting of its time.
        let options = ReadOptions { ignore_filters: true, ..ReadOptions::default() };
        let groups = match read_file(&backfill.rules, language, options) {
            Ok(groups) => groups,
            Err(errors) => return Some((0, errors.iter().map(ToString::to_string).collect())),
        };
        let Backfill { start_ms, end_ms, .. } = *backfill;
        let groups = self.past_groups(&PastRules { tenant: tenant.clone(), language, groups, start_ms, end_ms });
        if backfill.replaces {
            match self.delete_results(&groups, backfill).await {
                Ok(()) => {}
                Err(problem @ DeleteError::TooLong { .. }) => return Some((0, vec![chain(&problem)])),
                // The next look begins again.
                Err(problem) => {
                    warn!(id, error = chain(&problem), "stored results are not deleted yet");
                    return None;
                }
            }
            // A shard that deletes later would delete the new results.
            while !self.context.meta().deletes.is_empty() {
                if !self.goes_on(id).await {
                    return None;
                }
                tokio::time::sleep(LOOK_EVERY).await;
            }
        }
        let places: Vec<(usize, usize)> = recording(&groups).map(|(group, rule, ..)| (group, rule)).collect();
        let mut own_place = self.past_place(&tenant);
        let around = self.past_surroundings(&tenant);
        let mut past = Past::new(
            groups.clone(),
            Arc::new(self.scatter.clone()),
            None,
            around,
            Purpose::Backfill,
            (start_ms, end_ms),
        );
        let (mut samples, mut problems) = (0, Vec::new());
        // Another one for each try, because a new leader deletes and writes the same results again.
        let origin = rand::random();
        while self.goes_on(id).await {
            let recorded = match advance(&mut past, &mut own_place).await {
                Ok(Some(recorded)) => recorded,
                Ok(None) => {
                    let report = past.report(start_ms);
                    let rules = report.groups.iter().flat_map(|group| &group.rules);
                    problems.extend(rules.filter_map(|rule| {
                        let error = rule.error.as_ref()?;
                        Some(format!("{} failed at {} evaluation times: {error}", rule.name, rule.failures))
                    }));
                    return Some((samples, problems));
                }
                Err(error) if error.is_passing() => {
                    warn!(id, %error, "a past time is evaluated again");
                    continue;
                }
                Err(error) => {
                    problems.push(error.to_string());
                    return Some((samples, problems));
                }
            };
            for Recorded { group, rule, mut series } in recorded {
                let place = places.iter().position(|place| *place == (group, rule));
                let open = place.and_then(|place| backfill.open.get(place)).map_or(&[][..], Vec::as_slice);
                let is_open = |time_ms: &i64| {
                    let next = open.partition_point(|(_, last_ms)| last_ms < time_ms);
                    open.get(next).is_some_and(|(first_ms, _)| first_ms <= time_ms)
                };
                for series in &mut series {
                    series.points.retain(|(time_ms, _)| is_open(time_ms));
                    series.histograms.retain(|(time_ms, _)| is_open(time_ms));
                    samples += (series.points.len() + series.histograms.len()) as u64;
                }
                let parts = results::parts_of_series((&tenant, origin), &series, |slot| self.context.shard_of(slot));
                for parts in parts.chunks(PARTS_AT_ONCE) {
                    self.write_past(id, parts, &mut problems).await?;
                }
            }
            let done = (past.progress() * 1000.0) as u32;
            self.context.backfill.store(Some(Arc::new(BackfillStatus { id: id.to_owned(), done, samples })));
        }
        None
    }

    /// Stores results. Returns `None` if the operation does not go on here.
    async fn write_past(&self, id: &str, parts: &[(u32, bytes::Bytes)], problems: &mut Vec<String>) -> Option<()> {
        loop {
            match self.write(parts.to_vec()).await {
                Ok(()) => return Some(()),
                Err(error @ WriteError::Invalid { .. }) => {
                    problems.push(error.to_string());
                    problems.dedup();
                    return Some(());
                }
                Err(error) => {
                    warn!(id, %error, "results for past times are written again");
                    tokio::time::sleep(RETRY_PAUSE).await;
                    if !self.goes_on(id).await {
                        return None;
                    }
                }
            }
        }
    }

    /// Deletes the stored results of the rules within the time.
    async fn delete_results(&self, groups: &[PastGroup], backfill: &Backfill) -> Result<(), DeleteError> {
        for ((_, _, group, rule, name), open) in recording(groups).zip(&backfill.open) {
            let Some((min_ms, max_ms)) = open.first().copied() else { continue };
            let (tenant, matchers) = (backfill.tenant.as_str().into(), matchers(group, rule, name));
            let delete = DeleteSeries { id: crate::backup::BACKFILL_ID, tenant, matchers, min_ms, max_ms };
            match delete_series(&self.context, delete).await {
                // The metadata's leader goes on with a deletion that is recorded.
                Ok(()) | Err(DeleteError::NotYet(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
