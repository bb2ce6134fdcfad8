//! New series and log streams at the shards' leaders: a part is stored without those for which its tenant or its shard
//! has no room.
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OnceCell, OwnedMutexGuard};
use tokio::time::Instant;
use tracing::warn;
use trine_store::memory::Account;
use trine_store::model::Signal;
use trine_store::model::signal::key_hash;
use trine_store::part::{PartHead, PartRef, Remainder};
use trine_store::rows::RowScan;
use trine_store::shard::{OverLimit, PartOutcome, ShardView};

use super::active::{ACTIVE_MINUTES, Active, NewSeries};
use super::counts::Wish;
use super::room::Unchecked;
use super::{Limits, signal_of};
use crate::host::clock::unix_ms;
use crate::rpc::proto;
use crate::shard::{ShardHandle, SubmitError};

pub(super) const MINUTE_MS: u64 = 60_000;
/// Time for which a node that gave no answer is not asked.
const SILENCE: Duration = Duration::from_secs(1);
/// Ticks between reports of all metrics, which repeat what may have been lost.
const TICKS_OF_FULL_REPORT: u64 = 300;
/// Ticks between looks for series that are not active any more.
const TICKS_OF_PRUNING: u64 = 60;

pub(super) fn minute() -> u32 {
    (unix_ms() / MINUTE_MS) as u32
}

/// Shard, tenant and signal.
type Key = (u32, Arc<str>, Signal);

/// Active series of the shards that this node leads, for tenants with a limit.
#[derive(Default)]
pub(super) struct Trackers {
    all: Mutex<HashMap<Key, Arc<Tracker>>>,
    ticks: AtomicU64,
    /// The node that gave no answer last, and when.
    silent: Mutex<Option<(u64, Instant)>>,
}

struct Tracker {
    /// Another leader may have taken new series since.
    term: u64,
    by_metric: bool,
    /// Empty until the series that the shard stores are counted.
    active: OnceCell<Mutex<Active>>,
    /// Node that heard the last report.
    told: AtomicU64,
    /// Held while the node that counts is asked or told: it takes each message for the shard's whole count.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Series that are left out of a part.
pub(crate) struct LeftOut {
    /// Whether the part has no other facts.
    pub(crate) is_all: bool,
    positions: Vec<u32>,
    over: OverLimit,
}

impl LeftOut {
    /// Outcome of the part that the client sent, out of that of the rest.
    pub(crate) fn complete(self, mut outcome: PartOutcome) -> PartOutcome {
        for conflict in &mut outcome.conflicts {
            conflict.series = self.positions.get(conflict.series as usize).copied().unwrap_or(u32::MAX);
        }
        PartOutcome { over_limit: Some(Box::new(self.over)), ..outcome }
    }
}

fn locked(active: &Mutex<Active>) -> MutexGuard<'_, Active> {
    active.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Limits {
    /// Returns the part without the new series or streams for which there is no room, and says what was left out.
    /// Fails if this node has yet to count the stored series and cannot confirm that it leads.
    pub(crate) async fn admit_series(
        &self,
        handle: &ShardHandle,
        part: Bytes,
        unchecked: Option<&Unchecked>,
    ) -> Result<(Bytes, Option<LeftOut>), SubmitError> {
        // Nearly all clusters stop here. A node that does not lead refuses everything.
        if self.table().is_empty() && unchecked.is_some() || !handle.group.is_leader() {
            return Ok((part, None));
        }
        // The shard refuses what cannot be read.
        let Ok(head) = PartHead::decode(&part) else { return Ok((part, None)) };
        let limits = self.of(head.tenant).map_or((0, 0), |limits| limits.series(head.signal));
        let is_scarce = unchecked.is_none() && head.signal == Signal::Metrics;
        let is_limited = limits != (0, 0) || is_scarce;
        let Some(Ok(decoded)) = is_limited.then(|| PartRef::decode(&part)) else { return Ok((part, None)) };
        // The tenant's limit comes first, so that its surplus takes no memory from the other tenants.
        // Both checks are boxed, because each part of each write would carry their large futures.
        let mut refused =
            if limits == (0, 0) { None } else { Box::pin(self.over_tenant_limit(handle, &decoded, limits)).await? };
        if is_scarce {
            let (mut left_out, over) =
                refused.map_or((BTreeSet::new(), None), |(left_out, over)| (left_out, Some(over)));
            let more = Box::pin(self.without_memory(handle, &decoded, &mut left_out)).await?;
            refused = over.or(more).map(|over| (left_out, over));
        }
        let Some((left_out, over)) = refused else { return Ok((part, None)) };
        match decoded.without(&left_out) {
            Ok(Remainder { part: rest, positions }) => {
                let kept = PartHead::decode(&rest).map_or(0, |head| head.facts_count);
                let series = left_out.into_iter().collect();
                let over = OverLimit { facts: decoded.facts_count.saturating_sub(kept), series, ..over };
                Ok((rest.into(), Some(LeftOut { is_all: positions.is_empty() && kept == 0, positions, over })))
            }
            // The shard names what is wrong with it.
            Err(_) => Ok((part, None)),
        }
    }

    /// The positions of the new series or streams for which the tenant has no room, and the limit that is reached.
    async fn over_tenant_limit(
        &self,
        handle: &ShardHandle,
        part: &PartRef<'_>,
        (of_tenant, of_metric): (u64, u64),
    ) -> Result<Option<(BTreeSet<u32>, OverLimit)>, SubmitError> {
        let key = (handle.shard, Arc::from(part.tenant), part.signal);
        let tracker = self.trackers.tracker(&key, handle.group.term(), of_metric > 0);
        let count = async || {
            // An unconfirmed view may lack the newest series, which would then count as new until the term ends.
            let view = self.context.confirmed_views(&[handle.shard]).await.0.pop();
            let view = view.ok_or(SubmitError::NotLeader { leader_node: None })?;
            let _only = self.rooms.listing.lock().await;
            Ok(stored(view, key.clone(), of_metric > 0).await)
        };
        let active = tracker.active.get_or_try_init(count).await?;
        if locked(active).see(&part.defs, minute()).is_empty() {
            return Ok(None);
        }
        let _turn = tracker.turn.lock().await;
        // Parts before this one may have brought the same series.
        let new = locked(active).see(&part.defs, minute());
        if new.is_empty() {
            return Ok(None);
        }
        Ok(self.ask_for_series(&key, active, new, (of_tenant, of_metric)).await)
    }

    /// Asks for room for new series. Returns the positions of those that have none, and the limit that is reached.
    async fn ask_for_series(
        &self,
        key: &Key,
        active: &Mutex<Active>,
        new: Vec<NewSeries>,
        (of_tenant, of_metric): (u64, u64),
    ) -> Option<(BTreeSet<u32>, OverLimit)> {
        let mut wanted: HashMap<Arc<str>, u64> = [(Arc::from(""), new.len() as u64)].into();
        for series in new.iter().filter(|series| of_metric > 0 && !series.metric.is_empty()) {
            *wanted.entry(series.metric.clone()).or_default() += 1;
        }
        let names: Vec<Arc<str>> = wanted.keys().cloned().collect();
        let claim = {
            let active = locked(active);
            let counts = names.iter().map(|metric| count(&active, metric, wanted[metric])).collect();
            claim(key, counts)
        };
        let grant = self.claim_series(&claim).await;
        let mut room: HashMap<Arc<str>, u64> = names.iter().cloned().zip(grant.granted).collect();
        let total: HashMap<Arc<str>, u64> = names.into_iter().zip(grant.active).collect();
        let (mut left_out, mut over) = (BTreeSet::new(), None);
        let mut active = locked(active);
        total.iter().for_each(|(metric, count)| active.heard(metric, *count));
        for NewSeries { position, hash, metric } in new {
            let is_metric_full = room.get(&metric) == Some(&0);
            let is_tenant_full = room.get("") == Some(&0);
            if !is_metric_full && !is_tenant_full {
                let of_metric = (!metric.is_empty()).then_some(&*metric);
                for name in [Some(""), of_metric].into_iter().flatten() {
                    if let Some(room) = room.get_mut(name) {
                        *room -= 1;
                    }
                }
                active.add(hash, metric, minute());
                continue;
            }
            left_out.insert(position);
            // A metric has no room either once the tenant has none.
            let of_this = total.get(&metric).copied().unwrap_or(0);
            over.get_or_insert_with(|| match of_metric > 0 && !metric.is_empty() && of_this >= of_metric {
                true => OverLimit {
                    metric: Some(metric.to_string()),
                    limit: of_metric,
                    active: of_this,
                    ..OverLimit::default()
                },
                false => {
                    OverLimit { limit: of_tenant, active: total.get("").copied().unwrap_or(0), ..OverLimit::default() }
                }
            });
        }
        over.map(|over| (left_out, over))
    }

    async fn claim_series(&self, claim: &proto::SeriesClaim) -> proto::SeriesGrant {
        let (node, _) = self.counting_node(&claim.tenant);
        if node != self.context.node_id() && !self.trackers.is_silent(node) {
            let request = proto::LimitsRequest { series: vec![claim.clone()], ..proto::LimitsRequest::default() };
            let reply = self.context.ask(node, &request).await.ok().and_then(|reply| reply.series.into_iter().next());
            if let Some(grant) = reply.filter(|grant| grant.granted.len() == claim.counts.len()) {
                return grant;
            }
            self.trackers.note_silence(node);
        }
        // This node counts for the tenant, or the node that does is silent. Then the last known count must do.
        self.grant_series(claim, Instant::now())
    }

    /// Answers a claim to this node.
    pub(super) fn grant_series(&self, claim: &proto::SeriesClaim, now: Instant) -> proto::SeriesGrant {
        let Some(signal) = signal_of(claim.signal) else { return proto::SeriesGrant::default() };
        let limits = self.of(&claim.tenant).map_or((0, 0), |limits| limits.series(signal));
        let wishes = claim.counts.iter().map(|count| {
            let proto::SeriesCount { metric, active, wanted, known } = count;
            Wish { shard: claim.shard, metric, active: *active, wanted: *wanted, known: *known }
        });
        let wishes: Vec<Wish<'_>> = wishes.collect();
        let grants = self.counts().grant((&claim.tenant, signal), &wishes, limits, now);
        let (granted, active) = grants.into_iter().unzip();
        proto::SeriesGrant { granted, active }
    }

    /// Tells the nodes that count how many series are active in the shards that this node leads.
    pub(super) async fn report_series(&self) {
        let ticks = self.trackers.ticks.fetch_add(1, Ordering::Relaxed);
        let prunes = ticks.is_multiple_of(TICKS_OF_PRUNING);
        if prunes {
            self.prune_rooms();
        }
        let handles = self.context.handles();
        let leads = |shard: &u32, term: u64| {
            let status = handles.get(shard).map(|handle| handle.group.status());
            status.is_some_and(|status| status.is_leader && status.term == term)
        };
        let trackers: Vec<(Key, Arc<Tracker>)> = {
            let mut all = self.trackers.all.lock().unwrap_or_else(PoisonError::into_inner);
            all.retain(|(shard, tenant, signal), tracker| {
                let is_limited = self.of(tenant).is_some_and(|limits| limits.series(*signal) != (0, 0));
                let is_silent = || tracker.active.get().is_some_and(|active| locked(active).count("") == 0);
                is_limited && leads(shard, tracker.term) && !(prunes && is_silent())
            });
            all.iter().map(|(key, tracker)| (key.clone(), tracker.clone())).collect()
        };
        // With the turns, which end once the node has heard.
        let mut by_node: HashMap<u64, (Vec<proto::SeriesClaim>, Vec<OwnedMutexGuard<()>>)> = HashMap::new();
        for (key, tracker) in trackers {
            let Some(active) = tracker.active.get() else { continue };
            if prunes {
                locked(active).prune(minute());
            }
            // Whoever has its turn tells the count, too.
            let Ok(turn) = tracker.turn.clone().try_lock_owned() else { continue };
            let (node, _) = self.counting_node(&key.1);
            let is_new = tracker.told.swap(node, Ordering::Relaxed) != node;
            let mut active = locked(active);
            let mut metrics = active.due_for_report(is_new || ticks.is_multiple_of(TICKS_OF_FULL_REPORT));
            metrics.push("".into());
            let counts = metrics.iter().map(|metric| count(&active, metric, 0)).collect();
            let (claims, turns) = by_node.entry(node).or_default();
            claims.push(claim(&key, counts));
            turns.push(turn);
        }
        for (node, (series, _turns)) in by_node {
            if node == self.context.node_id() {
                let now = Instant::now();
                series.iter().for_each(|claim| drop(self.grant_series(claim, now)));
                continue;
            }
            let request = proto::LimitsRequest { series, ..proto::LimitsRequest::default() };
            if let Err(error) = self.context.ask(node, &request).await {
                tracing::debug!(node, %error, "the node that counts active series does not answer");
            }
        }
    }
}

fn claim((shard, tenant, signal): &Key, counts: Vec<proto::SeriesCount>) -> proto::SeriesClaim {
    proto::SeriesClaim { tenant: tenant.to_string(), signal: u32::from(*signal as u8), shard: *shard, counts }
}

fn count(active: &Active, metric: &str, wanted: u64) -> proto::SeriesCount {
    proto::SeriesCount { metric: metric.to_owned(), active: active.count(metric), wanted, known: active.known(metric) }
}

impl Trackers {
    /// Whether a node has just given no answer, so that others need not wait for it, too.
    fn is_silent(&self, node: u64) -> bool {
        let silent = *self.silent.lock().unwrap_or_else(PoisonError::into_inner);
        silent.is_some_and(|(who, since)| who == node && since.elapsed() < SILENCE)
    }

    fn note_silence(&self, node: u64) {
        *self.silent.lock().unwrap_or_else(PoisonError::into_inner) = Some((node, Instant::now()));
    }

    fn tracker(&self, key: &Key, term: u64, by_metric: bool) -> Arc<Tracker> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let known = all.get(key).filter(|tracker| tracker.term == term && tracker.by_metric == by_metric);
        if let Some(tracker) = known {
            return tracker.clone();
        }
        let tracker = Arc::new(Tracker {
            term,
            by_metric,
            active: OnceCell::new(),
            told: AtomicU64::new(0),
            turn: Arc::default(),
        });
        all.insert(key.clone(), tracker.clone());
        tracker
    }
}

/// Series that are active already when a node begins to lead a shard, or when the tenant gets a limit.
async fn stored(view: Arc<ShardView>, (shard, tenant, signal): Key, by_metric: bool) -> Mutex<Active> {
    let counting = tokio::task::spawn_blocking(move || {
        let mut active = Active::new(by_metric);
        let from_ms = unix_ms().saturating_sub(u64::from(ACTIVE_MINUTES) * MINUTE_MS) as i64;
        if let Err(error) = add_stored(&mut active, &view, &tenant, signal, from_ms) {
            warn!(shard, tenant = &*tenant, %error, "active series of a tenant cannot be counted, beginning with none");
        }
        active
    });
    Mutex::new(counting.await.unwrap_or_else(|_| Active::new(by_metric)))
}

fn add_stored(
    active: &mut Active,
    view: &ShardView,
    tenant: &str,
    signal: Signal,
    from_ms: i64,
) -> Result<(), Box<dyn std::error::Error>> {
    // Writes never wait for a bucket.
    let view = view.without_cold();
    let (memory, minute) = (Account::unbounded(), minute());
    match signal {
        Signal::Metrics => {
            view.metrics.for_each_labels(tenant, &[], (from_ms, i64::MAX), &memory, &mut |labels| {
                active.add_stored(key_hash(tenant, labels.as_bytes()), labels.as_bytes(), minute);
            })?;
        }
        Signal::Logs => {
            for slice in view.logs.slices(&RowScan::new(tenant, from_ms.saturating_mul(1_000_000), i64::MAX))? {
                for stream in view.logs.streams(&slice.scan)? {
                    active.add_stored(stream.hash(), stream.key(), minute);
                }
            }
        }
        Signal::Traces => {}
    }
    Ok(())
}
