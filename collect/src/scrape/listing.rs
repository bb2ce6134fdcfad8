//! The targets of a job on all nodes. Each is kept as 16 bytes, and is relabelled again when this node comes to own it.
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::warn;
use trine_query::targets::TargetLabels;
use trine_store::model::Slot;

use super::job::Job;
use super::target::{NoTarget, Target};
use crate::discovery::{Discoverer, Found, TargetGroup};
use crate::panics::{COLLECTING, pass_on};

/// Shortest time between two listings of a job.
const PAUSE: Duration = Duration::from_millis(500);
/// Time that a job waits for all sources of its discovery before it scrapes the targets of the others.
const SOURCES_PATIENCE: Duration = Duration::from_secs(5);

/// A target that is to be scraped.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) id: u64,
    /// Position in its group.
    number: u32,
    pub(super) slot: Slot,
}

/// The outcome of relabelling for one group.
#[derive(Debug, Default)]
struct Sorted {
    kept: Vec<Place>,
    /// Targets whose labels lead nowhere.
    invalid: u64,
}

#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) found: Found,
    /// For each group of `found`.
    groups: Vec<Arc<Sorted>>,
    /// Listings of the job so far, their seconds, and the invalid targets that they have found.
    pub(super) totals: (u64, f64, u64),
}

impl Listing {
    /// Relabels the groups that `before` does not have.
    fn new(job: &Job, found: Found, before: &Self) -> Self {
        let (began, mut invalid) = (Instant::now(), 0);
        // A group that has not changed keeps its address.
        let known: HashMap<_, _> = before.found.groups().map(std::ptr::from_ref).zip(&before.groups).collect();
        let sorted = |group: &TargetGroup| {
            known.get(&std::ptr::from_ref(group)).map(|same| Arc::clone(same)).unwrap_or_else(|| {
                let sorted = sort(job, group);
                invalid += sorted.invalid;
                Arc::new(sorted)
            })
        };
        let groups = found.groups().map(sorted).collect();
        let (count, seconds, invalid_before) = before.totals;
        let totals = (count + 1, seconds + began.elapsed().as_secs_f64(), invalid_before + invalid);
        Self { found, groups, totals }
    }

    /// Each target that is to be scraped, and a way to its labels from discovery. A target may come twice.
    pub(super) fn kept(&self) -> impl Iterator<Item = (Place, impl Fn() -> TargetLabels)> {
        self.found.groups().zip(&self.groups).flat_map(|(group, sorted)| {
            sorted.kept.iter().map(move |place| (*place, move || labels_of(group, place.number)))
        })
    }

    /// The labels from discovery of all other targets.
    pub(super) fn dropped(&self) -> impl Iterator<Item = TargetLabels> {
        self.found.groups().zip(&self.groups).flat_map(|(group, sorted)| {
            let is_dropped = |number: &u32| sorted.kept.binary_search_by_key(number, |place| place.number).is_err();
            (0..group.targets.len() as u32).filter(is_dropped).map(|number| labels_of(group, number))
        })
    }

    pub(super) fn found_count(&self) -> u64 {
        self.found.groups().map(|group| group.targets.len() as u64).sum()
    }

    pub(super) fn dropped_count(&self) -> u64 {
        self.found_count() - self.groups.iter().map(|group| group.kept.len() as u64).sum::<u64>()
    }

    fn distinct_count(&self) -> u64 {
        let mut ids: Vec<u64> = self.kept().map(|(place, _)| place.id).collect();
        ids.sort_unstable();
        ids.dedup();
        ids.len() as u64
    }
}

fn labels_of(group: &TargetGroup, number: u32) -> TargetLabels {
    let mut labels = group.labels.clone();
    labels.extend(group.targets[number as usize].clone());
    labels
}

fn sort(job: &Job, group: &TargetGroup) -> Sorted {
    let mut sorted = Sorted::default();
    for (labels, number) in group.targets().zip(0..) {
        match Target::new(job, &labels) {
            Ok(target) => sorted.kept.push(Place { id: target.id, number, slot: target.slot }),
            Err(NoTarget::Dropped { .. }) => {}
            Err(error) => {
                if sorted.invalid == 0 {
                    warn!(job = job.config.job_name, source = group.source, %error, "a target cannot be scraped");
                }
                sorted.invalid += 1;
            }
        }
    }
    sorted
}

/// Follows the discovery of a job. It ends when it is dropped.
pub(super) struct Lister {
    job: Arc<Job>,
    discoverer: Discoverer,
    listing: watch::Receiver<Option<Arc<Listing>>>,
    _task: JoinSet<()>,
}

impl Lister {
    /// Goes on with the discovery of the job's earlier version, if it is the same.
    pub(super) fn start(job: Arc<Job>, before: Option<Self>) -> Self {
        let discoverer = match before.filter(|before| before.job.config.discovery == job.config.discovery) {
            Some(before) => before.discoverer,
            None => Discoverer::start_for(&job.config.job_name, &job.config.discovery),
        };
        let (sender, listing) = watch::channel(None);
        let mut task = JoinSet::new();
        let (listed, found) = (job.clone(), discoverer.found());
        task.spawn(COLLECTING.restart(move || follow(listed.clone(), found.clone(), sender.clone())));
        Self { job, discoverer, listing, _task: task }
    }

    /// `None` until discovery has answered.
    pub(super) fn listing(&self) -> Option<Arc<Listing>> {
        self.listing.borrow().clone()
    }
}

async fn follow(job: Arc<Job>, mut found: watch::Receiver<Found>, sender: watch::Sender<Option<Arc<Listing>>>) {
    drop(tokio::time::timeout(SOURCES_PATIENCE, found.wait_for(Found::is_complete)).await);
    let mut before = Arc::new(Listing::default());
    loop {
        let (job, now) = (job.clone(), found.borrow_and_update().clone());
        let listed = tokio::task::spawn_blocking(move || {
            let listing = Listing::new(&job, now, &before);
            job.target_count.store(listing.distinct_count(), Ordering::Relaxed);
            Arc::new(listing)
        });
        let Some(listing) = pass_on(listed.await) else { return };
        before = listing.clone();
        sender.send_replace(Some(listing));
        tokio::time::sleep(PAUSE).await;
        if found.changed().await.is_err() {
            return;
        }
    }
}
