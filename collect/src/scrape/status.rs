//! The targets as clients see them. Every node knows all targets, and only their owners know their last scrapes.
use std::collections::HashMap;
use std::sync::Arc;

use trine_query::targets::{ActiveTarget, DroppedTarget, RelabelStep, TargetLabels, Targets, TargetsAsk};

use super::Scraper;
use super::job::Job;
use super::listing::Listing;
use super::target::{Target, before_relabelling};
use crate::relabel::LabelPairs;
use crate::scrape::env::ScrapeEnv;

/// Bytes of the labels of the active targets in one answer, and the same for dropped ones. A small node takes less.
const LABEL_BYTES_MAX: usize = 64 << 20;
/// Bytes of a label in an answer besides its text.
const LABEL_BYTES: usize = 80;
/// Bytes of the metric families that one node sends.
const FAMILY_BYTES_MAX: usize = 32 << 20;

impl<G: ScrapeEnv> Scraper<G> {
    /// The targets that this node scrapes, without their labels.
    pub fn own_targets(&self, ask: &TargetsAsk, owner: &str) -> Vec<ActiveTarget> {
        let (pools, mut room) = (self.pools(), FAMILY_BYTES_MAX);
        let asked = pools.iter().filter(|(name, _)| ask.pool.as_ref().is_none_or(|pool| pool == *name));
        let own = asked.flat_map(|(_, pool)| pool.running.values()).map(|running| &running.owned);
        let states = own.map(|owned| {
            let shown = owned.shown().clone();
            let all = shown.families.iter().filter(|_| ask.with_families).flat_map(|families| &families.all);
            let fitting = all.take_while(|family| take(&mut room, LABEL_BYTES + family.name.len() + family.help.len()));
            let (id, owner, families) = (owned.target.id, owner.to_owned(), fitting.cloned().collect());
            ActiveTarget { id, owner, last: shown.last, families, ..ActiveTarget::default() }
        });
        states.collect()
    }

    /// All targets, with the states that their owners have given. It relabels them all, so call it on a
    /// thread that may block.
    pub fn targets(&self, ask: &TargetsAsk, mut owned: Vec<ActiveTarget>) -> Targets {
        // While a target moves, two nodes may show it.
        owned.sort_by_key(|state| state.last.as_ref().map(|last| last.time_ms));
        let mut states: HashMap<u64, ActiveTarget> = owned.into_iter().map(|state| (state.id, state)).collect();
        let room = LABEL_BYTES_MAX.min(self.memory.bytes_max() as usize / 3);
        let (mut out, mut rooms) = (Targets::default(), [room; 2]);
        for (job, listing, refused) in self.listings(ask.pool.as_deref()) {
            if ask.with_active {
                let all = active(&job, &listing, &mut states);
                out.active.extend(all.take_while(|target| take(&mut rooms[0], weight(&target.discovered))));
            }
            let name = &job.config.job_name;
            if ask.with_dropped {
                out.dropped.extend(
                    dropped(&job, &listing).take_while(|target| take(&mut rooms[1], weight(&target.discovered))),
                );
                out.dropped_counts.insert(name.clone(), listing.dropped_count());
            }
            out.warnings.extend(troubles(name, &listing, refused, self.memory.setting));
        }
        out.active.sort_by(|a, b| (&a.pool, &a.url, a.id, &b.owner).cmp(&(&b.pool, &b.url, b.id, &a.owner)));
        out.active.dedup_by_key(|target| target.id);
        if rooms.contains(&0) {
            out.warnings.push("the list of targets is cut, because it is too long; one job may fit".to_owned());
        }
        match out.active.iter().filter(|target| target.owner.is_empty()).count() {
            0 => {}
            count => out.warnings.push(format!(
                "no node scrapes {count} of the targets right now; their shard has no leader, or one with another configuration"
            )),
        }
        out
    }

    /// Reasons why jobs may lack targets on this node.
    pub fn troubles(&self) -> Vec<String> {
        let listings = self.listings(None).into_iter();
        let setting = self.memory.setting;
        listings
            .flat_map(|(job, listing, refused)| troubles(&job.config.job_name, &listing, refused, setting))
            .collect()
    }

    /// The effect of each rule of a job on the labels of a target. `None` if no such job runs.
    pub fn relabel_steps(&self, pool: &str, labels: &TargetLabels) -> Option<Vec<RelabelStep>> {
        let job = self.pools().get(pool)?.job.clone();
        let (mut pairs, mut keeps) = (labels.iter().collect::<LabelPairs<'_>>(), true);
        let steps = job.config.relabel_configs.iter().map(|rule| {
            keeps = keeps && rule.apply(&mut pairs);
            let output = if keeps { map_of(pairs.iter()) } else { TargetLabels::new() };
            RelabelStep { rule: serde_json::to_value(rule).unwrap_or_default(), output, keeps }
        });
        Some(steps.collect())
    }

    fn listings(&self, only: Option<&str>) -> Vec<(Arc<Job>, Arc<Listing>, usize)> {
        let pools = self.pools();
        let asked = pools.iter().filter(|(name, _)| only.is_none_or(|only| only == *name));
        asked.map(|(_, pool)| (pool.job.clone(), pool.settled.0.clone(), pool.refused)).collect()
    }
}

fn active(job: &Job, listing: &Listing, states: &mut HashMap<u64, ActiveTarget>) -> impl Iterator<Item = ActiveTarget> {
    listing.kept().filter_map(move |(_, found)| {
        let found = found();
        let target = Target::new(job, &found).ok()?;
        let (owner, last, families) =
            states.remove(&target.id).map(|s| (s.owner, s.last, s.families)).unwrap_or_default();
        Some(ActiveTarget {
            id: target.id,
            pool: job.config.job_name.clone(),
            url: target.url.to_string(),
            tenant: target.tenant.to_string(),
            labels: map_of(target.labels.iter()),
            discovered: map_of(before_relabelling(job, &found).iter()),
            owner,
            interval_ms: target.times.interval_ms as u64,
            timeout_ms: target.timeout_ms,
            last,
            families,
        })
    })
}

fn dropped(job: &Job, listing: &Listing) -> impl Iterator<Item = DroppedTarget> {
    let count_max = usize::try_from(job.config.keep_dropped_targets).ok().filter(|count| *count > 0);
    listing.dropped().take(count_max.unwrap_or(usize::MAX)).filter_map(|found| {
        let reason = Target::new(job, &found).err()?.to_string();
        let discovered = map_of(before_relabelling(job, &found).iter());
        Some(DroppedTarget { pool: job.config.job_name.clone(), discovered, reason })
    })
}

fn troubles(job: &str, listing: &Listing, refused: usize, setting: &str) -> Vec<String> {
    let failed =
        listing.found.errors().map(|error| format!("the discovery of job {job:?} keeps its last targets: {error}"));
    let full = format!("{refused} targets of job {job:?} are not scraped for want of memory; raise `{setting}`");
    failed.chain((refused > 0).then_some(full)).collect()
}

fn map_of<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> TargetLabels {
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn weight(labels: &TargetLabels) -> usize {
    labels.iter().map(|(name, value)| LABEL_BYTES + name.len() + value.len()).sum()
}

/// Takes bytes out of the room that is left. Returns whether there is any afterwards.
fn take(room: &mut usize, bytes: usize) -> bool {
    *room = room.saturating_sub(bytes);
    *room > 0
}
