//! Writes the scrapes of one burst and tenant into the shards.
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tracing::warn;
use trine_collect::scrape::{Item, Memory, Samples, ScrapeEnv};
use trine_query::drop_rules::{Dropped, Dropper};
use trine_store::model::signal::key_hash;
use trine_store::model::{STALE_NAN_BITS, Signal, TenantDemotions};
use trine_store::part::{MetricsPartBuilder, SampleKind};
use trine_store::shard::PartOutcome;

use super::ClusterEnv;
use crate::context::NodeContext;
use crate::error::WriteError;
use crate::ingest::late::LateSamples;
use crate::ingest::router::Haste;
use crate::ingest::sample_parts::Parts;
use crate::meta::Setting;

/// Time for the write of all parts together. After it, only the parts of slow shards keep their memory.
const TOGETHER_PATIENCE: Duration = Duration::from_secs(2);
/// The first pause before a part is sent again. Each one is twice as long.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Longest wait of a starting node for the newest drop rules, in such pauses.
const RULES_PAUSES_MAX: u32 = 4;
/// More samples are put into parts on the pool.
const INLINE_SAMPLES_MAX: u64 = 30_000;

/// Returns the number of samples whose series had another value at their time.
pub(super) async fn store(
    env: &ClusterEnv,
    tenant: &Arc<str>,
    scrapes: Vec<Samples>,
    until_ms: i64,
    memory: &Memory,
) -> u64 {
    let intake = &env.ledger.intake;
    let reject = |reason, count| intake.reject(tenant, Signal::Metrics, reason, count);
    scrapes.iter().flat_map(|scrape| &scrape.refused).for_each(|(reason, count)| reject(reason, *count));
    let count: u64 = scrapes.iter().map(Samples::count).sum();
    if env.context.meta().tenant_deletions.refuses_writes(tenant) {
        reject("tenant_deleted", count);
        return 0;
    }
    until_rules_are_known(&env.context).await;
    let (context, late, owner) = (env.context.clone(), env.router.late.clone(), tenant.clone());
    // The scrapes hold the memory of the parts.
    let split = move || (parts(&context, &late, &owner, &scrapes), scrapes);
    let split = if count > INLINE_SAMPLES_MAX { env.context.pool.run(split).await } else { Ok(split()) };
    let Ok(((parts, dropped), scrapes)) = split else { return 0 };
    intake.count_dropped(tenant, Signal::Metrics, &dropped);
    let count = count.saturating_sub(dropped.amount);
    while let Err(over) = env.limits.admit(tenant, Signal::Metrics, count).await {
        let is_late = env.now_ms().saturating_add(over.retry_after.as_millis() as i64) >= until_ms;
        if is_late || memory.hold_spare(0).is_none() {
            reject("rate_limited", count);
            return 0;
        }
        tokio::time::sleep(over.retry_after.max(RETRY_PAUSE)).await;
    }
    let on_their_way: Vec<_> = parts.iter().map(|(_, part)| intake.begin(std::iter::once(part))).collect();
    let together = tokio::time::timeout(TOGETHER_PATIENCE, env.router.write(parts.clone(), Haste::MayWait)).await;
    drop(scrapes);
    let outcomes: Vec<Result<PartOutcome, WriteError>> = match together {
        Ok(Ok(outcomes)) => outcomes.into_iter().map(Ok).collect(),
        _ => join_all(parts.into_iter().map(|part| write_alone(env, part, until_ms, memory))).await,
    };
    if let Some(Err(error)) = outcomes.iter().find(|outcome| outcome.is_err()) {
        warn!(%tenant, %error, "scraped samples may be lost, because a shard does not take them");
    }
    let mut conflicts = 0;
    for (part, outcome) in on_their_way.into_iter().zip(outcomes) {
        let Ok(outcome) = outcome else { continue };
        conflicts += u64::from(outcome.conflicts_count);
        part.acknowledge(&[outcome]);
    }
    conflicts
}

/// Waits while a starting node has only the metadata from before its stop.
async fn until_rules_are_known(context: &NodeContext) {
    for _ in 0..RULES_PAUSES_MAX {
        if context.has_served() || context.meta.get().is_none_or(|meta| meta.group.has_caught_up()) {
            return;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Tries until `until_ms`, but only once if the scrapes need the memory.
async fn write_alone(
    env: &ClusterEnv,
    part: (u32, Bytes),
    until_ms: i64,
    memory: &Memory,
) -> Result<PartOutcome, WriteError> {
    let (held, mut pause) = (memory.hold_spare(part.1.len() as u64), RETRY_PAUSE);
    loop {
        let is_last = held.is_none() || env.now_ms() + pause.as_millis() as i64 >= until_ms;
        match env.router.write(vec![part.clone()], Haste::AtOnce).await {
            Ok(mut outcomes) => return Ok(outcomes.pop().unwrap_or_default()),
            Err(error) if is_last || matches!(error, WriteError::Invalid { .. }) => return Err(error),
            Err(_) => tokio::time::sleep(pause).await,
        }
        pause *= 2;
    }
}

/// Splits the scrapes of a tenant by shard, without the facts that its rules drop.
fn parts(context: &NodeContext, late: &LateSamples, tenant: &str, scrapes: &[Samples]) -> (Vec<(u32, Bytes)>, Dropped) {
    let rules = context.drops(tenant);
    let mut dropper = rules.as_deref().and_then(|rules| rules.dropper(Signal::Metrics));
    let mut drops = |key: &[u8], time_ms: i64, item: Item<'_>| {
        dropper.as_mut().is_some_and(|dropper| dropper.select(key) && dropper.drops_at(time_ms, is_sample(item)))
    };
    let demotions = context.meta.get().and_then(|meta| meta.demotions.borrow().of(tenant));
    let mut parts = Parts::new(tenant, 0, |slot| context.shard_of(slot));
    let is_forwarded = tenant == context.config.ruler.tenant && late.is_counting();
    // A job gets its own delay before its samples are late.
    let young_ms = context.meta().setting(Setting::RemoteWriteDelay) as i64 * 3 / 4;
    for scrape in scrapes {
        let scraped_ms = if is_forwarded { scrape.scraped_ms() } else { None };
        let mut write = |hash, key: &[u8], time_ms: i64, item: Item<'_>| {
            if let Some(scraped_ms) = scraped_ms.filter(|scraped_ms| *scraped_ms != time_ms && is_sample(item)) {
                late.ages.note(hash, key, time_ms, scraped_ms, young_ms);
            }
            parts.write_hashed(hash, key, |part: &mut MetricsPartBuilder, series| match item {
                Item::Float(bits) => part.floats(series, std::iter::once((time_ms, bits))),
                Item::Blob(kind, payload) => part.blob(series, kind, time_ms, payload),
            });
        };
        match &demotions {
            Some(demotions) => for_each_demoted(scrape, tenant, demotions, &mut drops, write),
            None => scrape.for_each(|hash, key, time_ms, item| {
                if !drops(key, time_ms, item) {
                    write(hash, key, time_ms, item);
                }
            }),
        }
        scrape.families().iter().for_each(|family| parts.metadata(family));
    }
    (parts.finish(), dropper.map(Dropper::finish).unwrap_or_default())
}

fn is_sample(item: Item<'_>) -> bool {
    matches!(item, Item::Float(_) | Item::Blob(SampleKind::IntHistogram | SampleKind::FloatHistogram, _))
}

/// Gives the samples of a scrape without their demoted labels. Several lines may then have one series, so the end of one
/// line gives it no stale marker.
fn for_each_demoted(
    scrape: &Samples,
    tenant: &str,
    demotions: &TenantDemotions,
    mut drops: impl FnMut(&[u8], i64, Item<'_>) -> bool,
    mut each: impl FnMut(u64, &[u8], i64, Item<'_>),
) {
    let (mut without, mut demoted) = (Vec::new(), HashSet::new());
    let rules = |key: &[u8], time_ms| demotions.of_series(key).filter(|rules| rules.at(time_ms).any());
    scrape.for_each(|hash, key, time_ms, item| match rules(key, time_ms) {
        _ if item == Item::Float(STALE_NAN_BITS) || drops(key, time_ms, item) => {}
        Some(rules) => {
            rules.rewrite(key, rules.at(time_ms), &mut without);
            demoted.insert(key_hash(tenant, &without));
            each(key_hash(tenant, &without), &without, time_ms, item);
        }
        None => each(hash, key, time_ms, item),
    });
    scrape.for_each(|hash, key, time_ms, item| {
        if item == Item::Float(STALE_NAN_BITS)
            && !demoted.contains(&hash)
            && rules(key, time_ms).is_none()
            && !drops(key, time_ms, item)
        {
            each(hash, key, time_ms, item);
        }
    });
}
