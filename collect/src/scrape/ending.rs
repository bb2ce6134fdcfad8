//! Selectors that find the series of a target that is gone, so that those with newer samples get no stale marker.
use std::collections::HashSet;

use trine_store::model::Labels;
use trine_store::model::labels::LabelsIter;

use super::samples::Samples;

/// Queries for the end of one target. Series beyond them get no stale marker.
const SELECTORS_MAX: usize = 64;

/// Returns the selectors, and the hashes of the series that they cover.
///
/// Series may lack labels of their target, as with `honor_labels`. One selector has the labels that they all share. If
/// they share none, as those of a Pushgateway, each job has a selector.
pub(super) fn selectors(target: &Labels, series: &Samples) -> (Vec<Labels>, HashSet<u64>) {
    let has = |key: &[u8], pair: &(&str, &str)| LabelsIter::over(key).any(|other| other == *pair);
    let mut common: Vec<(&str, &str)> = target.iter().collect();
    series.for_each(|_, key, _, _| common.retain(|pair| has(key, pair)));
    let common = Labels::from_pairs(common).ok().filter(|labels| !labels.is_empty());
    let mut selectors = vec![common.unwrap_or_else(|| target.clone())];
    let mut covered = HashSet::new();
    series.for_each(|hash, key, _, _| {
        if !selectors.iter().any(|selector| selector.iter().all(|pair| has(key, &pair))) {
            let job = LabelsIter::over(key).find(|(name, _)| *name == "job");
            let job = job.filter(|_| selectors.len() < SELECTORS_MAX).and_then(|job| Labels::from_pairs([job]).ok());
            let Some(job) = job else { return };
            selectors.push(job);
        }
        covered.insert(hash);
    });
    (selectors, covered)
}
