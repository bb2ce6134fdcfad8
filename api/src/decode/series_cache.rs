//! Series that agents have spelled out before: from the bytes of their labels, equal with each scrape, to their identity.
//!
//! Checking, sorting and encoding labels is most of the work of remote write 1.0; what was found for some bytes holds for
//! ever. Bytes are told apart by xxh3-128 under a seed of the process and the tenant, as parts are (P3). There is a young
//! and an old generation: when the young one is full the old one is dropped, so that series that are not sent any more
//! leave by themselves. With more series than fit, a full generation stays for a minute, or each scrape would replace all of them.
//! A decoder takes the read lock for many series at a time, and writes what it has learned behind its
//! request: agents that send what they always send never write.
use std::sync::{PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

use hashbrown::HashTable;
use trine_query::drop_rules::SparedBy;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

/// Memory of an entry beside its key: the entry, its part of the table, and spare capacity.
const ENTRY_BYTES: usize = 72;

/// Series that are looked for under one lock: few enough that a writer soon has its turn.
const FINDS_LOCKED: u32 = 256;
/// What one request learns at most: its bytes lie beside the cache until the end of the request. What is left is learned when it is
/// sent again.
const LEARNED_BYTES_MAX: usize = 2 << 20;

/// Min time between two changes of the generations.
const GENERATION_AGE_MIN: Duration = Duration::from_secs(60);

/// What label bytes are known by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LabelDigest(u64, u64);

/// A series that was seen.
#[derive(Debug)]
struct Known {
    digest: LabelDigest,
    hash: u64,
    /// End of its key in the generation's keys, where that of the next series begins.
    key_end: u32,
    spared_by: SparedBy,
}

/// Series in the order in which they came. Each scrape repeats that order, so lookups read the memory from front to back.
#[derive(Debug, Default)]
struct Generation {
    series: Vec<Known>,
    keys: Vec<u8>,
    /// Positions in `series`.
    positions: HashTable<u32>,
    bytes: usize,
}

impl Generation {
    fn position(&self, digest: LabelDigest) -> Option<usize> {
        self.positions.find(digest.0, |at| self.series[*at as usize].digest == digest).map(|at| *at as usize)
    }

    /// Hash, key and verdict of the series at a position.
    fn get(&self, position: usize) -> (u64, &[u8], &SparedBy) {
        let Known { hash, key_end, spared_by, .. } = &self.series[position];
        let start = position.checked_sub(1).map_or(0, |before| self.series[before].key_end);
        (*hash, &self.keys[start as usize..*key_end as usize], spared_by)
    }

    /// Adds a series, unless it is there already or the generation would exceed `bytes_max`.
    fn add(&mut self, digest: LabelDigest, hash: u64, key: &[u8], bytes_max: usize) {
        if self.bytes + key.len() + ENTRY_BYTES > bytes_max || self.position(digest).is_some() {
            return;
        }
        let Self { series, keys, positions, bytes } = self;
        *bytes += key.len() + ENTRY_BYTES;
        positions.insert_unique(digest.0, series.len() as u32, |at| series[*at as usize].digest.0);
        reserve_little(series, 1);
        series.push(Known { digest, hash, key_end: (keys.len() + key.len()) as u32, spared_by: SparedBy::default() });
        reserve_little(keys, key.len());
        keys.extend_from_slice(key);
    }
}

/// Grows a full vector by an eighth, because doubling would exceed the cache's bound.
fn reserve_little<T>(items: &mut Vec<T>, more: usize) {
    if items.capacity() - items.len() < more {
        items.reserve_exact(more + items.len() / 8);
    }
}

#[derive(Debug, Default)]
struct Generations {
    young: Generation,
    old: Generation,
    /// The generations do not change before this time.
    next_change: Option<Instant>,
    /// The young generation is full, and waits for that time.
    is_full: bool,
}

impl Generations {
    /// Whether nothing new is kept now.
    fn waits(&self) -> bool {
        self.is_full && self.next_change.is_some_and(|at| Instant::now() < at)
    }

    /// Makes room for so many bytes; the generations change when the young one has `bytes_max`. Returns whether there is room.
    fn make_room(&mut self, bytes: usize, bytes_max: usize, age_min: Duration) -> bool {
        self.is_full |= self.young.bytes + bytes > bytes_max;
        if self.is_full && !self.waits() {
            self.old = std::mem::take(&mut self.young);
            (self.next_change, self.is_full) = (Some(Instant::now() + age_min), false);
        }
        !self.is_full && bytes <= bytes_max
    }
}

/// The series that were seen last, up to a number of bytes.
#[derive(Debug)]
pub(crate) struct SeriesCache {
    seed: u64,
    series: RwLock<Generations>,
    /// Of one generation.
    bytes_max: usize,
    age_min: Duration,
}

impl SeriesCache {
    /// At most about `bytes_max` of memory; 0 keeps nothing.
    pub(crate) fn new(bytes_max: usize) -> Self {
        let bytes_max = (bytes_max / 2).min(u32::MAX as usize);
        Self { seed: rand::random(), series: RwLock::default(), bytes_max, age_min: GENERATION_AGE_MIN }
    }

    /// Whether more series arrive than fit. Most lookups would then fail, and cost more than the others save.
    pub(crate) fn is_overrun(&self) -> bool {
        self.series.read().unwrap_or_else(PoisonError::into_inner).waits()
    }

    /// Looks for the series of one request of a tenant.
    pub(crate) fn open(&self, tenant: &str) -> Lookup<'_> {
        Lookup {
            cache: self,
            seed: xxh3_64_with_seed(tenant.as_bytes(), self.seed),
            series: None,
            finds_left: 0,
            learned: Generation::default(),
            next: 0,
        }
    }
}

/// What a request looks for, and what it finds out.
#[derive(Debug)]
pub(crate) struct Lookup<'c> {
    cache: &'c SeriesCache,
    /// The tenant's.
    seed: u64,
    series: Option<RwLockReadGuard<'c, Generations>>,
    /// Series that are looked for before the lock is given back.
    finds_left: u32,
    /// New series, and those that were found in the old generation.
    learned: Generation,
    /// Position in the young generation behind the series that was found last.
    next: usize,
}

impl Lookup<'_> {
    /// The digest of a series' encoded labels.
    pub(crate) fn digest(&self, labels: &[u8]) -> LabelDigest {
        let digest = xxh3_128_with_seed(labels, self.seed);
        LabelDigest(digest as u64, (digest >> 64) as u64)
    }

    /// Hash, canonical labels and the verdict of drop rules, if the series is known.
    pub(crate) fn find(&mut self, digest: LabelDigest) -> Option<(u64, &[u8], &SparedBy)> {
        let Self { cache, series, finds_left, learned, next, .. } = self;
        if *finds_left == 0 {
            // Given back first: a lock that is taken twice by one may wait for a writer that waits for the first.
            drop(series.take());
            *finds_left = FINDS_LOCKED;
        }
        *finds_left -= 1;
        let series = series.get_or_insert_with(|| cache.series.read().unwrap_or_else(PoisonError::into_inner));
        let is_next = series.young.series.get(*next).is_some_and(|known| known.digest == digest);
        if let Some(position) = is_next.then_some(*next).or_else(|| series.young.position(digest)) {
            *next = position + 1;
            return Some(series.young.get(position));
        }
        let (hash, key, spared_by) = series.old.get(series.old.position(digest)?);
        learned.add(digest, hash, key, cache.bytes_max.min(LEARNED_BYTES_MAX));
        Some((hash, key, spared_by))
    }

    /// Notes what was found for a digest, as long as there is room for it.
    pub(crate) fn learn(&mut self, digest: LabelDigest, hash: u64, key: &[u8]) {
        self.learned.add(digest, hash, key, self.cache.bytes_max.min(LEARNED_BYTES_MAX));
    }

    /// Keeps what was learned.
    pub(crate) fn close(self) {
        let Self { cache, series, learned, .. } = self;
        drop(series);
        if learned.bytes == 0 {
            return;
        }
        let mut series = cache.series.write().unwrap_or_else(PoisonError::into_inner);
        for (position, known) in learned.series.iter().enumerate() {
            let (hash, key, _) = learned.get(position);
            if series.young.position(known.digest).is_none()
                && series.make_room(key.len() + ENTRY_BYTES, cache.bytes_max, cache.age_min)
            {
                series.young.add(known.digest, hash, key, cache.bytes_max);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(cache: &SeriesCache) -> usize {
        let series = cache.series.read().unwrap();
        series.young.bytes + series.old.bytes
    }

    fn keep(cache: &SeriesCache, tenant: &str, labels: &[u8], hash: u64, key: &[u8]) {
        let mut lookup = cache.open(tenant);
        lookup.learn(lookup.digest(labels), hash, key);
        lookup.close();
    }

    fn find(cache: &SeriesCache, tenant: &str, labels: &[u8]) -> Option<(u64, Vec<u8>)> {
        let mut lookup = cache.open(tenant);
        let found = lookup.find(lookup.digest(labels)).map(|(hash, key, _)| (hash, key.to_vec()));
        lookup.close();
        found
    }

    #[test]
    fn tenants_and_labels_are_told_apart() {
        let cache = SeriesCache::new(1 << 20);
        keep(&cache, "a", b"x", 7, b"key");
        assert_eq!(find(&cache, "a", b"x"), Some((7, b"key".to_vec())));
        assert_eq!(find(&cache, "b", b"x"), None);
        assert_eq!(find(&cache, "a", b"y"), None);
        let other = SeriesCache::new(1 << 20);
        assert_ne!(cache.open("a").digest(b"x"), other.open("a").digest(b"x"), "seeded by the process");
    }

    #[test]
    fn what_is_used_stays_and_the_bound_holds() {
        let cache = SeriesCache { age_min: Duration::ZERO, ..SeriesCache::new(16 << 10) };
        keep(&cache, "t", b"always", 0, &[b'k'; 100]);
        let mut forgotten = 0;
        for i in 1..2_000u64 {
            keep(&cache, "t", &i.to_be_bytes(), i, &[b'k'; 100]);
            assert_eq!(find(&cache, "t", b"always").map(|(hash, _)| hash), Some(0), "used all the time, after {i}");
            forgotten += u64::from(find(&cache, "t", &(i / 2 + 1).to_be_bytes()).is_none());
            assert!(bytes(&cache) <= 16 << 10);
        }
        assert!(forgotten > 1_000, "{forgotten}");
        let nothing = SeriesCache::new(0);
        keep(&nothing, "t", b"x", 1, b"key");
        assert_eq!((find(&nothing, "t", b"x"), bytes(&nothing)), (None, 0));
    }

    #[test]
    fn more_series_than_fit_do_not_push_each_other_out() {
        let cache = SeriesCache::new(16 << 10);
        let scrape = || {
            let is_found = |i: &u64| find(&cache, "t", &i.to_be_bytes()).is_some();
            let missing: Vec<u64> = (0..1_000).filter(|i| !is_found(i)).collect();
            missing.iter().for_each(|i| keep(&cache, "t", &i.to_be_bytes(), *i, &[b'k'; 100]));
            missing
        };
        scrape();
        let missing = scrape();
        assert!(missing.len() < 950, "{}", missing.len());
        assert_eq!(scrape(), missing);
        assert!(cache.is_overrun());
    }

    #[test]
    fn a_series_that_is_sent_twice_or_by_two_at_once_is_kept_once() {
        let cache = SeriesCache::new(1 << 20);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let mut lookup = cache.open("t");
                    (0..100).for_each(|_| lookup.learn(lookup.digest(b"labels"), 3, b"key"));
                    lookup.close();
                });
            }
        });
        assert_eq!(bytes(&cache), 3 + ENTRY_BYTES);
    }

    proptest::proptest! {
        #[test]
        fn series_are_found_in_any_order(order in proptest::collection::vec(0..8u8, 0..40)) {
            let cache = SeriesCache::new(1 << 20);
            let key = |i: u8| vec![i; usize::from(i)];
            (0..6).for_each(|i| keep(&cache, "t", &[i], u64::from(i), &key(i)));
            let mut lookup = cache.open("t");
            for i in order {
                let found = lookup.find(lookup.digest(&[i])).map(|(hash, key, _)| (hash, key));
                assert_eq!(found, (i < 6).then_some((u64::from(i), &key(i)[..])));
            }
        }
    }
}
