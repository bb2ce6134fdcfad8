//! The cluster as the environment of scraping: its leaders own the targets, and its shards store the samples.
mod states;
mod store;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;
use trine_query::promql::{self, InstantQuery, Value, VectorSample};
use trine_query::scatter::{QueryContext, Restrictions, Scatter};
use trine_store::go_string::quote;
use trine_store::model::{Labels, Signal, Slot};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use self::states::{own_targets, targets};
use trine_collect::live::Configuration;
use trine_collect::panics::COLLECTING;
use trine_collect::scrape::{Memory, Policy, Samples, ScrapeEnv, Scraper, Terms};
use trine_store::shard::ShardView;

use crate::config::RulerClock;
use crate::context::NodeContext;
use crate::host::clock::unix_ms;
use crate::ingest::limits::Limits;
use crate::ingest::router::Router;
use crate::integrity::ledger::NodeLedger;
use crate::jobs::{Job, JobSpec, Jobs};
use crate::meta::Setting;
use crate::shard::Room;

/// Time limit of the query for the last scrapes. The targets of a new owner wait for it.
const PAST_PATIENCE: Duration = Duration::from_secs(2);
const SERIES_PATIENCE: Duration = Duration::from_secs(10);

/// Starts the job that scrapes.
pub(crate) fn start(jobs: &Jobs, scraper: Arc<Scraper<ClusterEnv>>, configuration: &Configuration) {
    let (spec, configured) = (JobSpec::always("scraper"), configuration.subscribe());
    jobs.job(spec).adopt(&COLLECTING);
    jobs.supervise_with(spec, scraper, move |scraper: Arc<Scraper<ClusterEnv>>, job: Job| {
        scraper.run(configured.clone(), move || job.succeed())
    });
}

pub(crate) struct ClusterEnv {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) router: Router,
    pub(crate) scatter: Arc<dyn Scatter>,
    pub(crate) ledger: Arc<NodeLedger>,
    pub(crate) limits: Arc<Limits>,
    pub(crate) room: Arc<Room>,
}

impl ScrapeEnv for ClusterEnv {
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
        // A split or a new replica begins a new term here, because the shard's targets may be others from then on.
        let handles = self.context.handles();
        let handle = handles.get(&shard)?;
        let (status, view) = (handle.group.status(), handle.view());
        let term = term_of(handle.replica, status.term, splits_count(&view));
        (status.is_leader && self.context.knows_splits_of(&view)).then_some(term)
    }

    fn has_only_split(&self, shard: u32, term: u64) -> bool {
        self.context.handles().get(&shard).is_some_and(|handle| {
            let (status, count) = (handle.group.status(), splits_count(&handle.view()));
            status.is_leader && (0..count).any(|splits| term_of(handle.replica, status.term, splits) == term)
        })
    }

    fn is_first_leader(&self, shard: u32) -> bool {
        let status = self.context.handles().get(&shard).map(|handle| handle.group.status());
        status.is_some_and(|status| status.is_leader && status.term == 1)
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

    async fn store(&self, tenant: &Arc<str>, scrapes: Vec<Samples>, until_ms: i64, memory: &Memory) -> u64 {
        store::store(self, tenant, scrapes, until_ms, memory).await
    }

    async fn last_scrapes(&self, tenant: &Arc<str>, (from_ms, to_ms): (i64, i64)) -> Option<HashMap<Labels, i64>> {
        let query =
            InstantQuery { query: "timestamp(up)".to_owned(), time_ms: to_ms, lookback_ms: to_ms - from_ms, limit: 0 };
        let samples = self.query(tenant, &query, PAST_PATIENCE).await?;
        Some(samples.into_iter().map(|sample| (sample.labels, (sample.value * 1000.0).round() as i64)).collect())
    }

    async fn series(&self, tenant: &Arc<str>, labels: &Labels, (from_ms, to_ms): (i64, i64)) -> Option<Vec<Labels>> {
        let matchers: Vec<String> =
            labels.iter().map(|(name, value)| format!("{}={}", quote(name), quote(value))).collect();
        let query = format!("last_over_time({{{}}}[{}ms])", matchers.join(","), to_ms - from_ms);
        let query = InstantQuery { query, time_ms: to_ms, lookback_ms: promql::LOOKBACK_MS_DEFAULT, limit: 0 };
        let samples = self.query(tenant, &query, SERIES_PATIENCE).await?;
        Some(samples.into_iter().map(|sample| sample.labels).collect())
    }
}

impl ClusterEnv {
    async fn query(&self, tenant: &Arc<str>, query: &InstantQuery, patience: Duration) -> Option<Vec<VectorSample>> {
        let (deadline, memory) = (Instant::now().into_std() + patience, self.context.budget.queries.account());
        let ctx = QueryContext {
            tenant: tenant.clone(),
            restrictions: Restrictions::NONE,
            deadline,
            strict: true,
            no_cache: true,
            count_steps: false,
            slots: self.context.query_slots.clone(),
            memory,
        };
        let answer = promql::instant(&self.scatter, &ctx, query).await;
        let answer = answer.inspect_err(|error| debug!(%error, "the past of a target is unknown")).ok()?;
        if let Value::Vector(samples) = answer.value { Some(samples) } else { None }
    }
}

fn splits_count(view: &ShardView) -> u64 {
    view.share().map_or(0, |share| share.splits().len() as u64)
}

fn term_of(replica: u64, raft_term: u64, splits_count: u64) -> u64 {
    xxh3_64([replica, raft_term, splits_count].map(u64::to_le_bytes).as_flattened())
}
