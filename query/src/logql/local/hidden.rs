//! Lines that are still stored and must not be seen: deleted ones, and those that a rule for their stream has expired.
mod outline;
mod sieve;

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashMap;
use trine_store::limits::StreamCutoffs;
use trine_store::rows::{LogChunk, Mask, RowScan, StreamStats, Stretch};
use trine_store::shard::ShardView;

use self::sieve::{Sieve, Sifting};
use crate::cold;
use crate::error::Result;
use crate::fragment::FragmentLimits;

/// The hidden lines of one tenant and time range, for each shard of a fragment.
pub(super) struct Hidden {
    shards: Vec<InShard>,
    sieve: Sieve,
    limits: FragmentLimits,
}

struct InShard {
    /// The first and last time of each request, and its number in the sieve.
    deletions: Vec<(i64, i64, usize)>,
    cutoffs: Option<StreamCutoffs>,
    /// Blocks have lines of other shards. Chunks leave them out, but the sizes in directories count them.
    is_shared: bool,
}

impl Hidden {
    pub(super) fn of(
        tenant: &str,
        shards: &[Arc<ShardView>],
        range: (i64, i64),
        limits: &FragmentLimits,
    ) -> Result<Self> {
        let mut numbers: HashMap<u64, usize> = HashMap::new();
        let mut queries: Vec<&str> = Vec::new();
        let mut in_shards = Vec::with_capacity(shards.len());
        for view in shards {
            let mut deletions = Vec::new();
            let all = view.logs.tombstones(tenant).map(|tombstone| &tombstone.delete);
            for delete in all.filter(|delete| delete.overlaps(range)) {
                let number = *numbers.entry(delete.id).or_insert(queries.len());
                if number == queries.len() {
                    queries.push(&delete.query);
                }
                deletions.push((delete.min_ns, delete.max_ns, number));
            }
            in_shards.push(InShard {
                deletions,
                cutoffs: view.logs.hidden.ages.of(tenant, range.0),
                is_shared: view.logs.shared().is_some(),
            });
        }
        Ok(Self { shards: in_shards, sieve: Sieve::new(&queries, &limits.stop)?, limits: limits.clone() })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.shards.iter().all(|shard| shard.deletions.is_empty() && shard.cutoffs.is_none() && !shard.is_shared)
    }

    /// Removes the hidden lines of a chunk of the shard at this position.
    pub(super) fn drop(&self, shard: usize, chunk: &LogChunk<'_>, mask: &mut Mask) -> Result<()> {
        let InShard { deletions, cutoffs, .. } = &self.shards[shard];
        if deletions.is_empty() && cutoffs.is_none() {
            return Ok(());
        }
        let mut sifting = Sifting::new(&self.sieve, &self.limits);
        for stretch in chunk.stretches() {
            let Some(labels) = chunk.stream(stretch).labels() else { continue };
            if let Some(cutoffs) = cutoffs.as_ref().filter(|all| stretch.first_ns < all.greatest_ns()) {
                let last_ns = cutoffs.of(labels).saturating_sub(1);
                between(chunk, stretch, (i64::MIN, last_ns))?.for_each(|position| mask.remove(position));
            }
            for (min_ns, max_ns, number) in deletions {
                let deletion = &self.sieve.deletions[*number];
                if *max_ns < stretch.first_ns || stretch.last_ns < *min_ns || !deletion.has_stream(labels) {
                    continue;
                }
                let positions = between(chunk, stretch, (*min_ns, *max_ns))?;
                if deletion.reads_lines() {
                    sifting.reach[*number] = positions;
                } else {
                    positions.for_each(|position| mask.remove(position));
                }
            }
            sifting.sift(chunk, stretch, mask)?;
        }
        Ok(())
    }

    /// Sizes of the streams that keep lines of a scan, and the number of chunks with such lines.
    pub(super) fn measure(
        &self,
        (number, shard): (usize, &ShardView),
        scan: &RowScan,
    ) -> Result<(Vec<StreamStats>, u64)> {
        let chunks = shard.logs.log_chunks(scan)?;
        let (mut streams, mut chunks_count) = (BTreeMap::new(), 0);
        for chunk in cold::in_turn(&chunks, |_| Ok(true)) {
            self.limits.stop.check()?;
            let chunk = chunk?;
            let mut mask = chunk.positions_in(i64::MIN, i64::MAX)?;
            chunk.drop_repeats(&mut mask)?;
            self.drop(number, &chunk, &mut mask)?;
            chunks_count += u64::from(!mask.is_empty());
            for stretch in chunk.stretches() {
                let rows = mask.count_in(stretch.positions.clone());
                if rows > 0 {
                    let new = || StreamStats { stream: chunk.stream(stretch).clone(), rows: 0, body_bytes: 0 };
                    let stats = streams.entry(stretch.stream).or_insert_with(new);
                    stats.rows += u64::from(rows);
                    stats.body_bytes += line_bytes(&chunk, stretch, &mask, rows)?;
                }
            }
        }
        Ok((streams.into_values().collect(), chunks_count))
    }
}

/// Positions of a stretch between two times, both inclusive. Reads times only if they cut the stretch.
fn between(chunk: &LogChunk<'_>, stretch: &Stretch, (min_ns, max_ns): (i64, i64)) -> Result<std::ops::Range<u32>> {
    if max_ns < stretch.first_ns {
        return Ok(0..0);
    }
    if min_ns <= stretch.first_ns && stretch.last_ns <= max_ns {
        return Ok(stretch.positions.clone());
    }
    let (times, start) = (chunk.times_of(stretch)?, stretch.positions.start);
    Ok(start + times.partition_point(|t| *t < min_ns) as u32..start + times.partition_point(|t| *t <= max_ns) as u32)
}

/// Bytes of the lines of a stretch that the mask has; these are `rows` lines.
fn line_bytes(chunk: &LogChunk<'_>, stretch: &Stretch, mask: &Mask, rows: u32) -> Result<u64> {
    if rows as usize == stretch.positions.len() {
        return Ok(stretch.line_bytes);
    }
    mask.iter_in(stretch.positions.clone()).map(|position| Ok(chunk.row(position)?.body()?.len() as u64)).sum()
}
