//! The series that a target has had, from which each scrape gets its stale markers and its own series.
use std::sync::Arc;

use hashbrown::HashSet;
use trine_store::model::{Labels, STALE_NAN_BITS};

use super::fetch::{Body, Failure};
use super::job::{Families, Job};
use super::memory::{Held, Memory};
use super::page::{FamilyList, Page};
use super::samples::Samples;
use super::series::{Line, NAME};
use super::target::Target;
use crate::exposition::parse;
use crate::scrape::env::Policy;

/// The series that describe a scrape. The last three come with `extra_scrape_metrics`.
const REPORT: [&str; 8] = [
    "up",
    "scrape_duration_seconds",
    "scrape_samples_scraped",
    "scrape_samples_post_metric_relabeling",
    "scrape_series_added",
    "scrape_timeout_seconds",
    "scrape_sample_limit",
    "scrape_body_size_bytes",
];

pub(super) struct Known {
    lines: Arc<[Line]>,
    /// Whether the series of `lines` have their stale markers.
    are_ended: bool,
    exemplars: HashSet<u64>,
    pub(super) families: Option<Arc<Families>>,
    report: Vec<Line>,
    /// The tenant's limits on labels that `lines` have passed.
    labels_max: [u64; 3],
    held: Held,
    memory: Memory,
}

/// A scrape whose page has been read.
pub(super) struct Scrape {
    pub(super) samples: Samples,
    pub(super) failure: Option<Failure>,
    pub(super) scraped: u64,
    kept: u64,
    added: u64,
    body_bytes: f64,
}

impl Known {
    pub(super) fn new(job: &Job, target: &Target, memory: &Memory) -> Self {
        let names = &REPORT[..if job.config.extra_scrape_metrics == Some(true) { 8 } else { 5 }];
        let report = names.iter().map(|name| Line::of_name(job, target, name)).collect();
        let (lines, are_ended, exemplars, families, labels_max) = Default::default();
        Self {
            lines,
            are_ended,
            exemplars,
            families,
            report,
            labels_max,
            held: memory.nothing(),
            memory: memory.clone(),
        }
    }

    /// Goes on from the series of another owner's last scrape, unless they are those of several targets.
    pub(super) fn inherit(&mut self, job: &Job, target: &Target, series: &[Labels]) {
        if series.iter().filter(|labels| labels.get(NAME) == Some(REPORT[0])).count() == 1 {
            let lines = series.iter().map(|labels| Line::of_key(job, target, labels.as_bytes()));
            self.lines = lines.filter(|line| self.report.iter().all(|own| own.hash != line.hash)).collect();
        }
    }

    /// The series that are open in the store, before the next scrape changes them.
    pub(super) fn stored(&self) -> (Arc<[Line]>, bool) {
        (self.lines.clone(), self.are_ended)
    }

    /// Forgets a scrape that was not stored, so that the next one has its stale markers and exemplars.
    pub(super) fn go_back(&mut self, stored: &(Arc<[Line]>, bool)) {
        (self.lines, self.are_ended) = stored.clone();
        self.exemplars.clear();
    }

    /// Reads a page. After a failure the scrape has only stale markers.
    pub(super) fn read(
        &mut self,
        scope: (&Job, &Target, &Policy),
        body: Result<Body, Failure>,
        time_ms: i64,
    ) -> Scrape {
        let (_, target, policy) = scope;
        if std::mem::replace(&mut self.labels_max, policy.labels_max) != policy.labels_max {
            self.lines = self.lines.iter().map(|line| line.clone().seen_as(0, line.is_tracked)).collect();
        }
        let samples = self.no_samples(target);
        let mut scrape = Scrape { samples, failure: None, scraped: 0, kept: 0, added: 0, body_bytes: 0.0 };
        if let Err(failure) = body.and_then(|body| self.read_body(scope, &body, time_ms, &mut scrape)) {
            if !std::mem::replace(&mut self.are_ended, true) {
                scrape.samples.others.extend(ended(&self.lines, &[], time_ms));
            }
            scrape.body_bytes = if failure == Failure::BodySize { -1.0 } else { scrape.body_bytes };
            scrape.failure = Some(failure);
        }
        scrape
    }

    fn read_body(
        &mut self,
        scope: (&Job, &Target, &Policy),
        body: &Body,
        time_ms: i64,
        scrape: &mut Scrape,
    ) -> Result<(), Failure> {
        let (job, target, _) = scope;
        let mut page = Page::new(scope, (&self.lines, &self.exemplars), time_ms, self.no_samples(target));
        let parsed = parse(body.format, target.options, &body.bytes, &mut page);
        (scrape.scraped, scrape.kept, scrape.body_bytes) = (page.scraped, page.kept, body.bytes.len() as f64);
        parsed?;
        if job.config.sample_limit > 0 && page.kept > job.config.sample_limit {
            return Err(Failure::SampleLimit);
        }
        let lines = page.take_lines();
        let Page { mut samples, exemplars, families_digest, .. } = page;
        if !Arc::ptr_eq(&lines, &self.lines) {
            self.held.set(lines.iter().map(|line| size_of::<Line>() as u64 + u64::from(line.own_bytes)).sum())?;
            let mut hashes: HashSet<u64> = self.lines.iter().map(|line| line.hash).collect();
            scrape.added = lines.iter().filter(|line| line.is_kept() && hashes.insert(line.hash)).count() as u64;
            samples.others.extend(ended(if self.are_ended { &[] } else { &self.lines }, &lines, time_ms));
        }
        let known = self.families.take().filter(|families| families.digest == families_digest);
        let families = known.or_else(|| job.families.get(&families_digest)).unwrap_or_else(|| {
            let mut list = FamilyList::default();
            // The page has been read once without an error.
            drop(parse(body.format, target.options, &body.bytes, &mut list));
            job.families.insert(families_digest, Arc::new(Families::new(families_digest, list.0)))
        });
        samples.families = families.take_turn(time_ms).then(|| families.clone());
        samples.lines = lines.clone();
        (self.lines, self.are_ended, self.exemplars, self.families) = (lines, false, exemplars, Some(families));
        scrape.samples = samples;
        Ok(())
    }

    /// Adds `up` and the other series that describe a scrape.
    pub(super) fn report(&self, (job, target): (&Job, &Target), scrape: &mut Scrape, time_ms: i64, seconds: f64) {
        let values = [
            f64::from(scrape.failure.is_none()),
            seconds,
            scrape.scraped as f64,
            scrape.kept as f64,
            scrape.added as f64,
            target.timeout_ms as f64 / 1000.0,
            job.config.sample_limit as f64,
            scrape.body_bytes,
        ];
        let samples = self.report.iter().zip(values).map(|(line, value)| (line.clone(), time_ms, value.to_bits()));
        scrape.samples.others.extend(samples);
    }

    /// Stale markers for all series of a target that is gone.
    pub(super) fn markers(&self, target: &Target, time_ms: i64) -> Samples {
        let mut samples = self.no_samples(target);
        samples.others = ended(if self.are_ended { &[] } else { &self.lines }, &[], time_ms);
        samples.others.extend(ended(&self.report, &[], time_ms));
        samples
    }

    fn no_samples(&self, target: &Target) -> Samples {
        Samples::new(target.labels.clone(), self.memory.nothing())
    }
}

/// Stale markers for the series that only `before` has.
fn ended(before: &[Line], now: &[Line], time_ms: i64) -> Vec<(Line, i64, u64)> {
    let mut hashes: HashSet<u64> = now.iter().map(|line| line.hash).collect();
    let gone = before.iter().filter(|line| line.is_kept() && line.is_tracked && hashes.insert(line.hash));
    gone.map(|line| (line.clone(), time_ms, STALE_NAN_BITS)).collect()
}

#[cfg(test)]
mod tests;
