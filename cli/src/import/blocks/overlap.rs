//! Blocks that share samples: a compactor's sources and results, and the uploads of replicas.
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::meta::{Block, Shard};

/// Removes the blocks whose samples are all in later blocks.
///
/// All shards of a split name the same sources, so a source is needed until the last shard is uploaded.
pub(super) fn remove_sources(blocks: &mut Vec<Block>) {
    let mut holders: HashMap<u64, Vec<&Block>> = blocks.iter().map(|block| (block.sources[0], Vec::new())).collect();
    for block in blocks.iter() {
        for source in &block.sources {
            holders.entry(*source).and_modify(|holders| holders.push(block));
        }
    }
    let is_needed = |block: &Block| {
        let results = holders[&block.sources[0]].iter().filter(|other| is_made_from(other, block));
        let shards = Vec::from_iter(results.map(|other| other.shard).collect::<BTreeSet<_>>());
        let is_whole = |split: &[Shard]| split.len() as u64 == split[0].count / gcd(split[0].count, block.shard.count);
        !shards.chunk_by(|a, b| a.count == b.count).any(is_whole)
    };
    let mut needed = blocks.iter().map(is_needed).collect::<Vec<_>>().into_iter();
    blocks.retain(|_| needed.next() == Some(true));
}

/// Chooses blocks that cannot share a sample, the largest first. Their samples are the min that the cluster must have.
pub(super) fn choose_counted(blocks: &mut [Block]) {
    let mut by_size: Vec<&mut Block> = blocks.iter_mut().collect();
    by_size.sort_by_key(|block| Reverse(block.samples.saturating_mul(block.shard.count)));
    // The last time of each chosen block, by its labels, shard and first time.
    let mut chosen: HashMap<_, BTreeMap<Shard, BTreeMap<i64, i64>>> = HashMap::new();
    for Block { labels, shard, times, is_counted, .. } in by_size {
        let shards = chosen.entry(&*labels).or_default();
        let rivals = shards.iter().filter(|(other, _)| share_series(**other, *shard));
        let mut before = rivals.filter_map(|(_, ends)| ends.range(..=times.end_ms).next_back());
        *is_counted = before.all(|(_, end_ms)| *end_ms < times.start_ms);
        if *is_counted {
            shards.entry(*shard).or_default().insert(times.start_ms, times.end_ms);
        }
    }
}

/// A compactor may drop labels. A copy with other labels has other series.
fn is_made_from(result: &Block, source: &Block) -> bool {
    result.id > source.id
        && share_series(result.shard, source.shard)
        && result.times.overlap(source.times) == Some(source.times)
        && result.labels.iter().all(|label| source.labels.contains(label))
        && source.sources.iter().all(|id| result.sources.binary_search(id).is_ok())
}

fn share_series(a: Shard, b: Shard) -> bool {
    let common = gcd(a.count, b.count);
    a.index % common == b.index % common
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::transfer::Range;

    /// The sources 0 and 1 are replicas with the time 0, the sources 2 and 3 have the time 1, and so on.
    fn block(id: usize, (first, last): (u64, u64), (index, count): (u64, u64)) -> Block {
        Block {
            id: id.to_string(),
            times: Range { start_ms: first as i64 / 2, end_ms: last as i64 / 2 },
            samples: last - first,
            labels: Vec::new(),
            shard: Shard { count, index },
            sources: (first..=last).collect(),
            is_downsampled: false,
            is_uploaded: true,
            is_counted: false,
        }
    }

    /// Series and source of each sample.
    fn samples(block: &Block) -> Vec<(u64, u64)> {
        let series = (0..12).filter(|hash| hash % block.shard.count == block.shard.index);
        series.flat_map(|hash| block.sources.iter().map(move |source| (hash, *source))).collect()
    }

    #[test]
    fn a_source_is_needed_until_all_its_shards_exist() {
        for (shards, needed) in [
            (&[(0, 1), (0, 1)][..], "1"),
            (&[(0, 1), (0, 2)], "01"),
            (&[(0, 1), (0, 2), (0, 2)], "02"),
            (&[(0, 1), (0, 2), (1, 2)], "12"),
            (&[(0, 2), (1, 2), (1, 4), (3, 4)], "023"),
        ] {
            let mut blocks = shards.iter().enumerate().map(|(id, shard)| block(id, (0, 1), *shard)).collect();
            remove_sources(&mut blocks);
            assert_eq!(blocks.iter().map(|block| block.id.as_str()).collect::<String>(), needed);
        }
    }

    #[test]
    fn no_sample_is_lost_or_counted_twice() {
        for seed in 0..2_000 {
            let mut rng = StdRng::seed_from_u64(seed);
            let random = |id| {
                let first = rng.random_range(0..6);
                let count = rng.random_range(1..=4);
                block(id, (first, rng.random_range(first..6)), (rng.random_range(0..count), count))
            };
            let mut blocks: Vec<_> = (0..10).map(random).collect();
            let all: BTreeSet<_> = blocks.iter().flat_map(samples).collect();
            remove_sources(&mut blocks);
            assert_eq!(blocks.iter().flat_map(samples).collect::<BTreeSet<_>>(), all, "seed {seed}");
            choose_counted(&mut blocks);
            let stored =
                |block| BTreeSet::from_iter(samples(block).into_iter().map(|(hash, source)| (hash, source / 2)));
            let counted: Vec<_> = blocks.iter().filter(|block| block.is_counted).flat_map(stored).collect();
            assert_eq!(BTreeSet::from_iter(&counted).len(), counted.len().max(1), "seed {seed}");
        }
    }
}
