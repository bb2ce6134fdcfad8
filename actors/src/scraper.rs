//! The cluster as the ground of scraping: its leaders own the targets, and its shards store the samples.
mod states;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tracing::{debug, warn};
use trine_query::promql::{self, InstantQuery, Value};
use trine_query::scatter::{QueryContext, Scatter};
use trine_store::go_string::quote;
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, Signal, Slot, TenantDemotions};
use trine_store::part::MetricsPartBuilder;

pub(crate) use self::states::{own_targets, targets};
use crate::clock::unix_ms;
use crate::collect::scrape::{Ground, Item, Policy, Samples, Terms};
use crate::config::RulerClock;
use crate::context::NodeContext;
use crate::error::WriteError;
use crate::ledger::NodeLedger;
use crate::limits::Limits;
use crate::meta::Setting;
use crate::router::Router;
use crate::sample_parts::Parts;
use crate::shard::Room;

/// Time limit of the query for the last scrapes. The targets of a new owner wait for it.
const PAST_PATIENCE: Duration = Duration::from_secs(2);
const SERIES_PATIENCE: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// More samples are put into parts on the pool.
const INLINE_SAMPLES_MAX: u64 = 30_000;

pub(crate) struct ClusterGround {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) router: Router,
    pub(crate) scatter: Arc<dyn Scatter>,
    pub(crate) ledger: Arc<NodeLedger>,
    pub(crate) limits: Arc<Limits>,
    pub(crate) room: Arc<Room>,
}

impl Ground for ClusterGround {
    fn now_ms(&self) -> i64 {
        unix_ms() as i64
    }

    async fn reach(&self, time_ms: i64) {
        RulerClock::System.reach(time_ms).await;
    }

    fn shard_of(&self, slot: Slot) -> u32 {
        self.context.shard_of(slot)
    }

    fn led(&self) -> Terms {
        self.context.handles().keys().filter_map(|shard| Some((*shard, self.term(*shard)?))).collect()
    }

    fn term(&self, shard: u32) -> Option<u64> {
        let status = self.context.handles().get(&shard)?.group.status();
        status.is_leader.then_some(status.term)
    }

    async fn confirm(&self, shards: &[u32]) -> Terms {
        let (views, _) = self.context.confirmed_views(shards).await;
        views.iter().filter_map(|view| Some((view.shard, self.term(view.shard)?))).collect()
    }

    fn policy(&self, tenant: &str) -> Policy {
        let (config, now_ms, meta) = (&self.context.config, self.now_ms(), self.context.meta());
        let of_table = meta.settings.as_ref().map(|table| table.rows.longest_age_ms(Some(tenant), Setting::AGES[0]));
        let of_file = config.retention.tenants_ms.get(tenant).unwrap_or(&config.retention.signals_ms[0]);
        let oldest_ms = match of_table.unwrap_or(*of_file) {
            0 => i64::MIN,
            age_ms => now_ms.saturating_sub_unsigned(age_ms),
        };
        let limits = self.limits.of(tenant);
        let of_labels = [Setting::MetricsLabels, Setting::MetricsLabelNameBytes, Setting::MetricsLabelValueBytes];
        Policy {
            times_ms: (
                oldest_ms.max(self.room.from_ms(Signal::Metrics)),
                now_ms.saturating_add_unsigned(config.future_ms_max),
            ),
            series_bytes_max: config.ruler.series_bytes_max,
            labels_max: of_labels.map(|setting| limits.as_ref().map_or(0, |limits| limits.get(setting))),
            keeps_start_timestamps: config.ruler.keeps_start_timestamps,
        }
    }

    async fn store(&self, tenant: &Arc<str>, scrapes: Vec<Samples>, until_ms: i64) -> u64 {
        let reject = |reason, count| self.ledger.intake.reject(tenant, Signal::Metrics, reason, count);
        scrapes.iter().flat_map(|scrape| &scrape.refused).for_each(|(reason, count)| reject(reason, *count));
        let count = scrapes.iter().map(Samples::count).sum();
        while let Err(over) = self.limits.admit(tenant, Signal::Metrics, count).await {
            if self.now_ms().saturating_add(over.retry_after.as_millis() as i64) >= until_ms {
                reject("rate_limited", count);
                return 0;
            }
            tokio::time::sleep(over.retry_after.max(RETRY_PAUSE)).await;
        }
        let (context, owner) = (self.context.clone(), tenant.clone());
        // The scrapes hold the memory of the parts until they are stored.
        let split = move || (parts(&context, &owner, &scrapes), scrapes);
        let split = if count > INLINE_SAMPLES_MAX { self.context.pool.run(split).await } else { Ok(split()) };
        let Ok((parts, _scrapes)) = split else { return 0 };
        let on_their_way = self.ledger.intake.begin(parts.iter().map(|(_, part)| part));
        loop {
            match self.router.write(parts.clone()).await {
                Ok(outcomes) => {
                    on_their_way.acknowledge(&outcomes);
                    return outcomes.iter().map(|outcome| u64::from(outcome.conflicts_count)).sum();
                }
                Err(error) if self.now_ms() >= until_ms || matches!(error, WriteError::Invalid { .. }) => {
                    warn!(%tenant, samples = count, %error, "scraped samples may be lost, because a shard does not take them");
                    return 0;
                }
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn last_scrapes(&self, tenant: &Arc<str>, (from_ms, to_ms): (i64, i64)) -> HashMap<Labels, i64> {
        let query =
            InstantQuery { query: "timestamp(up)".to_owned(), time_ms: to_ms, lookback_ms: to_ms - from_ms, limit: 0 };
        let Some(Value::Vector(samples)) = self.query(tenant, &query, (PAST_PATIENCE, false)).await else {
            return HashMap::new();
        };
        samples.into_iter().map(|sample| (sample.labels, (sample.value * 1000.0).round() as i64)).collect()
    }

    async fn series(&self, tenant: &Arc<str>, labels: &Labels, (from_ms, to_ms): (i64, i64)) -> Option<Vec<Labels>> {
        let matchers: Vec<String> =
            labels.iter().map(|(name, value)| format!("{}={}", quote(name), quote(value))).collect();
        let query = format!("last_over_time({{{}}}[{}ms])", matchers.join(","), to_ms - from_ms);
        let query = InstantQuery { query, time_ms: to_ms, lookback_ms: promql::LOOKBACK_MS_DEFAULT, limit: 0 };
        let Value::Vector(samples) = self.query(tenant, &query, (SERIES_PATIENCE, true)).await? else { return None };
        Some(samples.into_iter().map(|sample| sample.labels).collect())
    }
}

impl ClusterGround {
    async fn query(
        &self,
        tenant: &Arc<str>,
        query: &InstantQuery,
        (patience, strict): (Duration, bool),
    ) -> Option<Value> {
        let (deadline, memory) = (Instant::now() + patience, self.context.budget.queries.account());
        let ctx = QueryContext { tenant: tenant.clone(), deadline, strict, no_cache: true, count_steps: false, memory };
        let answer = promql::instant(&self.scatter, &ctx, query).await;
        answer.inspect_err(|error| debug!(%error, "the past of a target is unknown")).ok().map(|answer| answer.value)
    }
}

/// Splits the scrapes of a tenant by shard.
fn parts(context: &NodeContext, tenant: &str, scrapes: &[Samples]) -> Vec<(u32, Bytes)> {
    let demotions = context.meta.get().and_then(|meta| meta.demotions.borrow().of(tenant));
    let (mut parts, mut demoted) = (Parts::new(tenant, 0, |slot| context.shard_of(slot)), Vec::new());
    for scrape in scrapes {
        scrape.for_each(|hash, key, time_ms, item| {
            let write = |part: &mut MetricsPartBuilder, series| match item {
                Item::Float(bits) => part.floats(series, std::iter::once((time_ms, bits))),
                Item::Blob(kind, payload) => part.blob(series, kind, time_ms, payload),
            };
            match demotions.as_ref().is_some_and(|demotions| demote(demotions, key, time_ms, &mut demoted)) {
                true => parts.write_hashed(key_hash(tenant, &demoted), &demoted, write),
                false => parts.write_hashed(hash, key, write),
            }
        });
        scrape.families().iter().for_each(|family| parts.metadata(family));
    }
    parts.finish()
}

/// Returns whether a sample loses labels. `out` then has the others.
fn demote(demotions: &TenantDemotions, key: &[u8], time_ms: i64, out: &mut Vec<u8>) -> bool {
    let of_series = demotions.of_series(key).filter(|rules| rules.at(time_ms).any());
    of_series.inspect(|rules| rules.rewrite(key, rules.at(time_ms), out)).is_some()
}
