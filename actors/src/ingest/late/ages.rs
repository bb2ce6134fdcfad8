//! Finds the jobs whose samples are old when a scrape first sees them, as those of CloudWatch's exporter are.
use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tracing::info;
use trine_store::model::labels::LabelsIter;
use trine_store::model::signal::key_hash;

use super::SERIES_MAX;

/// Jobs that can have a delay of their own.
pub(crate) const JOBS_MAX: usize = 32;
/// Time for which the highest age of a job applies.
pub(crate) const AGE_KEPT_MS: i64 = 3_600_000;
/// Receivers refuse samples that are an hour older than their newest one, so a longer delay would deliver nothing.
const AGE_MS_MAX: i64 = 45 * 60_000;
const PURGE_EVERY_MS: i64 = 60_000;

/// The [`job_hash`] of a job, and the age of its samples in ms.
pub(crate) type JobAge = (u64, i64);

#[derive(Default)]
pub(crate) struct Ages(Mutex<State>);

#[derive(Default)]
struct State {
    /// Time of the newest sample of each series that has had an old one.
    newest_ms: HashMap<u64, i64>,
    purged_ms: i64,
    jobs: BTreeMap<u64, Highest>,
}

struct Highest {
    age_ms: i64,
    scraped_ms: i64,
}

impl Ages {
    /// Notes a scraped sample with a time of its own. It is old if its age exceeds `young_ms`.
    ///
    /// A page may repeat a sample that was young once. So only a series that goes on with an old sample counts.
    pub(crate) fn note(&self, hash: u64, key: &[u8], time_ms: i64, scraped_ms: i64, young_ms: i64) {
        let age_ms = scraped_ms.saturating_sub(time_ms);
        if age_ms > AGE_MS_MAX {
            return;
        }
        let state = &mut *self.state();
        if scraped_ms.abs_diff(state.purged_ms) > PURGE_EVERY_MS as u64 {
            state.purged_ms = scraped_ms;
            state.newest_ms.retain(|_, newest_ms| *newest_ms >= scraped_ms - AGE_MS_MAX - AGE_KEPT_MS);
        }
        let Some(newest_ms) = state.newest_ms.get_mut(&hash) else {
            if age_ms > young_ms && state.newest_ms.len() < SERIES_MAX {
                state.newest_ms.insert(hash, time_ms);
            }
            return;
        };
        if time_ms > *newest_ms {
            *newest_ms = time_ms;
            if age_ms > young_ms {
                state.raise(key, Highest { age_ms, scraped_ms });
            }
        }
    }

    /// The highest recent age of each job with old samples.
    pub(crate) fn jobs(&self, now_ms: i64) -> Vec<JobAge> {
        let jobs = &mut self.state().jobs;
        jobs.retain(|_, highest| now_ms - highest.scraped_ms < AGE_KEPT_MS);
        jobs.iter().map(|(job, highest)| (*job, highest.age_ms)).collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn raise(&mut self, key: &[u8], seen: Highest) {
        let job = job_hash(key);
        if let Some(highest) = self.jobs.get_mut(&job) {
            if seen.age_ms >= highest.age_ms {
                *highest = seen;
            }
        } else if self.jobs.len() < JOBS_MAX {
            info!(job = job_label(key), age_s = seen.age_ms / 1000, "remote_write delays a job whose samples are old");
            self.jobs.insert(job, seen);
        }
    }
}

/// Hash of the label `job` among canonical labels. Registers keep it.
pub(crate) fn job_hash(key: &[u8]) -> u64 {
    key_hash("", job_label(key).as_bytes())
}

fn job_label(key: &[u8]) -> &str {
    LabelsIter::over(key).find(|(name, _)| *name == "job").map_or("", |(_, value)| value)
}

#[cfg(test)]
mod tests {
    use trine_store::model::Labels;

    use super::*;

    #[test]
    fn only_a_series_that_goes_on_with_old_samples_gives_its_job_an_age() {
        let ages = Ages::default();
        let start_ms = 1_000_000_000;
        let [slow, repeating, ancient] =
            ["slow", "repeating", "ancient"].map(|job| Labels::from_pairs([("a", "b"), ("job", job)]).unwrap());
        for scraped_ms in (start_ms..start_ms + 1_800_000).step_by(20_000) {
            let changed_ms = scraped_ms - scraped_ms % 300_000;
            ages.note(1, slow.as_bytes(), changed_ms - 600_000, scraped_ms, 45_000);
            ages.note(2, repeating.as_bytes(), changed_ms - 1, scraped_ms, 45_000);
            ages.note(3, ancient.as_bytes(), scraped_ms - 86_400_000, scraped_ms, 45_000);
        }
        assert_eq!(ages.jobs(start_ms + 1_800_000), [(job_hash(slow.as_bytes()), 600_000)]);
        assert!(ages.jobs(start_ms + 1_800_000 + AGE_KEPT_MS).is_empty());
    }
}
