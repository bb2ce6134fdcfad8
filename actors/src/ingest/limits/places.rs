//! The active series of one shard, by tenant, under the rule of shared pools (ADR 0067). Pure: the time comes in.
//!
//! Known series are never evicted. So a large tenant yields only as its series end, and the reserve must last until then.
use std::sync::Arc;

use hashbrown::HashMap;
use hashbrown::hash_map::EntryRef;
use trine_store::fair::{Limit, Standing, Verdict};
use trine_store::generator::is_overflow_series;
use trine_store::model::tenant::owner_of;
use trine_store::part::DefRef;
use trine_store::tsdb::HeadStats;

use crate::shard::{active_bytes_limit, crowded_bytes, series_bytes_limit};

/// A series keeps its place for so many minutes after its latest sample.
pub(super) const KEPT_MINUTES: u32 = 10;
/// Memory of a series until a head tells it.
pub(super) const USUAL_SERIES_BYTES: u64 = 230;
/// The reserve is this part of the capacity. Samples pay for it, because their heads are sealed earlier.
const RESERVE_PART: u64 = 4;
/// This part of the free reserve is on offer. A flood then leaves three quarters of it to later tenants.
const OFFERED_PART: u64 = 3;
/// Free places wait so long for a tenant that was refused below its share.
const HELD_MINUTES: u32 = 2;
/// Overflow series of span metrics may take this part of the capacity on top, so that a refused tenant has its totals.
const OVERFLOW_PART: u64 = 16;

#[derive(Debug, Default)]
pub(super) struct Places {
    tenants: HashMap<Arc<str>, Tenant>,
    count: u64,
    /// Sum of [`HeadStats::weight_of`] over all series.
    weight: u64,
    /// A head packs the labels of all tenants together, so only the average is known.
    bytes_per_weight: f64,
    /// The used part of the reserve. An excess from unchecked parts or from a new average does not use the reserve up.
    lent_bytes: u64,
    /// Before this minute, tenants over their share get no free place.
    held_until: u32,
    /// Sum of the tenants' `overflows`.
    overflows_count: u64,
}

#[derive(Debug, Default)]
struct Tenant {
    /// By the hash of tenant and labels.
    series: HashMap<u64, Place>,
    weight: u64,
    borrowed_bytes: u64,
    /// The hashes of its series in the room for overflow series.
    overflows: Vec<u64>,
}

#[derive(Debug)]
struct Place {
    /// The minute of the latest sample.
    minute: u32,
    weight: u32,
}

fn bytes_of(weight: u64, bytes_per_weight: f64) -> u64 {
    (weight as f64 * bytes_per_weight) as u64
}

/// The places for overflow series. Clients can send such labels, so this room is a pool, too.
fn overflow_limit(bytes_max: u64) -> Limit {
    let places = bytes_max / OVERFLOW_PART / USUAL_SERIES_BYTES;
    Limit { capacity: places / 4 * 3, reserve: places / 4 }
}

fn has_overflow_place(bytes_max: u64, standing: Standing) -> bool {
    matches!(overflow_limit(bytes_max).judge(standing, 1), Verdict::Fits | Verdict::Borrows)
}

fn tenant_in<'t>(tenants: &'t mut HashMap<Arc<str>, Tenant>, name: &str) -> &'t mut Tenant {
    match tenants.entry_ref(name) {
        EntryRef::Occupied(known) => known.into_mut(),
        EntryRef::Vacant(place) => place.insert_with_key(name.into(), Tenant::default()),
    }
}

impl Places {
    /// Notes a series that the shard stores already. [`Self::take_over`] follows the last one.
    pub(super) fn add_stored(&mut self, tenant: &str, def: &DefRef<'_>, minute: u32) {
        let tenant = tenant_in(&mut self.tenants, owner_of(tenant));
        let weight = HeadStats::weight_of(def.key);
        if tenant.series.insert(def.hash, Place { minute, weight: weight as u32 }).is_none() {
            tenant.weight += weight;
            self.weight += weight;
            self.count += 1;
            if is_overflow_series(def.key) {
                tenant.overflows.push(def.hash);
            }
        }
    }

    /// Estimates the loans, which only the last leader knew. Each tenant keeps half of an offer at least.
    pub(super) fn take_over(&mut self, head: &HeadStats, bytes_max: u64) {
        let usual = (self.count * USUAL_SERIES_BYTES) as f64 / self.weight as f64;
        self.bytes_per_weight = if self.count == 0 { 1.0 } else { usual };
        self.measure(head);
        let reserve = bytes_max / RESERVE_PART;
        self.lent_bytes = self.excess_bytes(head, bytes_max).min(reserve / 4 * 3);
        let borrowed_max = self.lent_bytes.min((reserve - self.lent_bytes) / OFFERED_PART / 2);
        // Overflow series beyond an equal share count as usual ones, or one tenant could close their room.
        let overflows_max = overflow_limit(bytes_max).equal_share(self.tenants.len() as u64);
        for tenant in self.tenants.values_mut() {
            tenant.overflows.truncate(overflows_max as usize);
            self.overflows_count += tenant.overflows.len() as u64;
            tenant.borrowed_bytes = bytes_of(tenant.weight, self.bytes_per_weight).min(borrowed_max);
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn bytes(&self) -> u64 {
        bytes_of(self.weight, self.bytes_per_weight)
    }

    pub(super) fn bytes_by_tenant(&self) -> Vec<(Arc<str>, u64)> {
        self.tenants.iter().map(|(name, own)| (name.clone(), bytes_of(own.weight, self.bytes_per_weight))).collect()
    }

    /// Notes the series of a part, with their positions. Returns the positions of the new ones that get no place.
    pub(super) fn admit<'p>(
        &mut self,
        name: &str,
        series: impl Iterator<Item = (u32, &'p DefRef<'p>)>,
        head: &HeadStats,
        bytes_max: u64,
        minute: u32,
    ) -> Vec<u32> {
        self.measure(head);
        // The head also has series that have ended, until a seal drops them.
        let is_head_full = head.series_bytes >= series_bytes_limit(bytes_max);
        let may_lend = head.series_bytes < series_bytes_limit(active_bytes_limit(bytes_max));
        let reserve = if may_lend { bytes_max / RESERVE_PART } else { 0 };
        let name = owner_of(name);
        let tenants = self.tenants.len() as u64 + u64::from(!self.tenants.contains_key(name));
        let tenant = tenant_in(&mut self.tenants, name);
        let mut refused = Vec::new();
        for (position, def) in series {
            if let Some(place) = tenant.series.get_mut(&def.hash) {
                place.minute = minute;
                continue;
            }
            let weight = HeadStats::weight_of(def.key);
            let [active, used, usual] =
                [self.weight, tenant.weight, weight].map(|w| bytes_of(w, self.bytes_per_weight));
            // New labels may pack worse than the known ones.
            let bytes = usual.max(def.key.len() as u64).max(1);
            let offered = reserve.saturating_sub(self.lent_bytes) / OFFERED_PART;
            let limit = Limit { capacity: bytes_max, reserve: self.lent_bytes + offered };
            let is_held = minute < self.held_until && used + bytes > limit.equal_share(tenants);
            let is_full = is_head_full || is_held || active + bytes > bytes_max;
            let total = if is_full { bytes_max + self.lent_bytes } else { active };
            let own = tenant.overflows.len() as u64;
            let overflows = Standing { total: self.overflows_count, tenants, used: own, borrowed: own };
            let lent = match limit.judge(Standing { total, tenants, used, borrowed: tenant.borrowed_bytes }, bytes) {
                Verdict::Fits => 0,
                Verdict::Borrows => bytes,
                _ if may_lend && is_overflow_series(def.key) && has_overflow_place(bytes_max, overflows) => {
                    tenant.overflows.push(def.hash);
                    self.overflows_count += 1;
                    0
                }
                refusal => {
                    if refusal == Verdict::NoReserve {
                        self.held_until = minute + HELD_MINUTES;
                    }
                    refused.push(position);
                    continue;
                }
            };
            tenant.series.insert(def.hash, Place { minute, weight: weight as u32 });
            tenant.weight += weight;
            tenant.borrowed_bytes += lent;
            self.lent_bytes += lent;
            self.weight += weight;
            self.count += 1;
        }
        if tenant.series.is_empty() {
            self.tenants.remove(name);
        }
        refused
    }

    /// Forgets the series that have ended. Their places pay the loans back first.
    pub(super) fn prune(&mut self, head: &HeadStats, bytes_max: u64, minute: u32) {
        // Ended series stay in the head until a seal. Floods would otherwise borrow again and again, up to the bound for all.
        let may_repay = head.series_bytes < crowded_bytes(bytes_max);
        for tenant in self.tenants.values_mut() {
            tenant.series.retain(|_, place| place.minute + KEPT_MINUTES > minute);
            tenant.series.shrink_to(tenant.series.len() * 3 / 2);
            tenant.overflows.retain(|hash| tenant.series.contains_key(hash));
            let weight: u64 = tenant.series.values().map(|place| u64::from(place.weight)).sum();
            let freed = if may_repay { tenant.weight - weight } else { 0 };
            let repaid = bytes_of(freed, self.bytes_per_weight).min(tenant.borrowed_bytes);
            tenant.weight = weight;
            tenant.borrowed_bytes -= repaid;
            self.lent_bytes = self.lent_bytes.saturating_sub(repaid);
        }
        self.tenants.retain(|_, tenant| !tenant.series.is_empty());
        self.count = self.tenants.values().map(|tenant| tenant.series.len() as u64).sum();
        self.weight = self.tenants.values().map(|tenant| tenant.weight).sum();
        self.overflows_count = self.tenants.values().map(|tenant| tenant.overflows.len() as u64).sum();
        let owed = self.lent_bytes.min(self.excess_bytes(head, bytes_max));
        let owed_part = owed as f64 / self.lent_bytes.max(1) as f64;
        for tenant in self.tenants.values_mut() {
            tenant.borrowed_bytes = (tenant.borrowed_bytes as f64 * owed_part) as u64;
        }
        self.lent_bytes = owed;
    }

    fn measure(&mut self, head: &HeadStats) {
        // After a seal or a restart, the head has not met most series yet.
        if head.defined > self.count / 2 {
            self.bytes_per_weight = head.bytes_per_weight();
        }
    }

    fn excess_bytes(&self, head: &HeadStats, bytes_max: u64) -> u64 {
        self.bytes().saturating_sub(bytes_max).max(head.series_bytes.saturating_sub(series_bytes_limit(bytes_max)))
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use trine_store::tsdb::{HeadConfig, MetricsHead};

    use super::*;

    const SERIES_BYTES: u64 = 300;
    const KEY_BYTES: usize = 50;
    const PLACES: u64 = 10_000;
    const BYTES_MAX: u64 = PLACES * SERIES_BYTES;
    const FLOODS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

    /// A shard whose series take as many bytes as they weigh.
    #[derive(Default)]
    struct Shard {
        places: Places,
        ended_bytes: u64,
        minute: u32,
    }

    impl Shard {
        fn head(&self) -> HeadStats {
            let bytes = (self.places.weight + self.ended_bytes).max(1);
            let empty = MetricsHead::new(HeadConfig::default()).stats();
            HeadStats { defined: self.places.count + 1, series_bytes: bytes, seal_bytes: bytes, ..empty }
        }

        /// Returns the number of admitted series.
        fn send_keys(&mut self, tenant: &str, hashes: Range<u64>, key: &[u8]) -> u64 {
            let defs: Vec<_> = hashes.map(|hash| DefRef { hash, key }).collect();
            let head = self.head();
            (defs.len() - self.places.admit(tenant, (0..).zip(&defs), &head, BYTES_MAX, self.minute).len()) as u64
        }

        fn send(&mut self, tenant: &str, hashes: Range<u64>) -> u64 {
            self.send_keys(tenant, hashes, &[0; KEY_BYTES])
        }

        fn change_leader(&mut self) {
            let head = self.head();
            for (name, tenant) in std::mem::take(&mut self.places).tenants {
                for hash in tenant.series.into_keys() {
                    self.places.add_stored(&name, &DefRef { hash, key: &[0; KEY_BYTES] }, self.minute);
                }
            }
            self.places.take_over(&head, BYTES_MAX);
        }
    }

    #[test]
    fn a_lone_tenant_has_the_capacity_and_keeps_its_known_series() {
        let mut shard = Shard::default();
        assert_eq!(shard.send("a", 0..2 * PLACES), PLACES);
        assert_eq!(shard.send("a~kept", PLACES..PLACES + 1), 0);
        assert_eq!(shard.send("quiet", 0..500), 500);
        assert_eq!(shard.send("a", 0..2 * PLACES), PLACES);
    }

    #[test]
    fn a_small_tenant_is_admitted_beside_six_floods() {
        for (step, key_bytes) in [(100, KEY_BYTES), (PLACES, KEY_BYTES), (100, 30_000), (PLACES, 30_000)] {
            let (mut shard, key) = (Shard::default(), vec![0; key_bytes]);
            for first in (0..PLACES).step_by(step as usize) {
                for flood in FLOODS {
                    shard.send_keys(flood, first..first + step, &key);
                }
            }
            assert_eq!(shard.send("quiet", 0..100), 100, "{step} {key_bytes} {:?}", shard.places.bytes_by_tenant());
            assert!(shard.places.bytes() <= BYTES_MAX + BYTES_MAX / RESERVE_PART, "{step} {key_bytes}");
        }
    }

    #[test]
    fn floods_do_not_use_the_reserve_up_through_changes_of_the_leader() {
        let mut shard = Shard::default();
        for term in 1..=6 {
            for flood in FLOODS {
                shard.send(flood, 0..PLACES);
            }
            assert_eq!(shard.send("quiet", 0..10 * term), 10 * term, "{:?}", shard.places.bytes_by_tenant());
            shard.change_leader();
        }
        assert!(shard.places.bytes() <= active_bytes_limit(BYTES_MAX), "{:?}", shard.places.bytes_by_tenant());
    }

    #[test]
    fn a_head_that_is_full_of_ended_series_admits_only_small_tenants() {
        let mut shard = Shard::default();
        shard.send("a", 0..6000);
        shard.ended_bytes = 6000 * SERIES_BYTES;
        assert_eq!((shard.send("quiet", 0..100), shard.send("a", 6000..6100)), (100, 0));
        shard.ended_bytes = 2 * BYTES_MAX;
        assert_eq!(shard.send("quiet", 0..200), 100, "the memory has a bound for all tenants");
        (shard.ended_bytes, shard.minute) = (0, HELD_MINUTES);
        assert_eq!(shard.send("a", 6000..6100), 100);
    }

    #[test]
    fn a_small_tenant_loses_no_series_in_an_hour_of_floods_with_late_seals() {
        for per_minute in [150, 200, 300, 2000] {
            let (mut shard, mut full_minutes) = (Shard::default(), 0);
            for minute in 0..60u64 {
                shard.minute = minute as u32;
                let (head, weight) = (shard.head(), shard.places.weight);
                shard.places.prune(&head, BYTES_MAX, shard.minute);
                shard.ended_bytes += weight - shard.places.weight;
                full_minutes += u32::from(head.series_bytes >= series_bytes_limit(BYTES_MAX));
                if full_minutes > 6 {
                    (shard.ended_bytes, full_minutes) = (0, 0);
                }
                for flood in FLOODS {
                    shard.send(flood, minute * per_minute..(minute + 1) * per_minute);
                }
                let admitted = shard.send("quiet", minute * 10..(minute + 1) * 10);
                assert_eq!(admitted, 10, "{per_minute} {minute} {head:?} {:?}", shard.places.bytes_by_tenant());
            }
        }
    }

    #[test]
    fn refused_tenants_get_a_bounded_number_of_overflow_series() {
        const KEY: &[u8] = b"\x16__metrics_gen_instance\x07cluster\x08__name__\x01m\x0fmetric_overflow\x04true";
        let mut shard = Shard::default();
        for flood in FLOODS {
            shard.send(flood, 0..PLACES);
        }
        let copied = shard.send_keys("a", PLACES..2 * PLACES, KEY);
        assert!((19..PLACES / OVERFLOW_PART).contains(&copied), "{copied}");
        for flood in FLOODS {
            assert_eq!(shard.send(flood, 2 * PLACES..3 * PLACES), 0, "{flood}");
            assert_eq!(shard.send_keys(flood, PLACES..PLACES + 19, KEY), 19, "{flood}");
        }
        assert_eq!(shard.send("quiet", 0..100), 100, "{:?}", shard.places.bytes_by_tenant());
        let head = shard.head();
        shard.places.prune(&head, BYTES_MAX, KEPT_MINUTES);
        assert_eq!(shard.places.overflows_count, 0);
    }

    #[test]
    fn free_places_go_to_the_tenant_below_its_share() {
        let mut shard = Shard::default();
        shard.send("a", 0..PLACES);
        shard.minute = KEPT_MINUTES;
        shard.send("a", 0..6000);
        assert!(shard.send("b", 0..3000) < 3000);
        let head = shard.head();
        shard.places.prune(&head, BYTES_MAX, shard.minute);
        assert_eq!((shard.send("a", 6000..PLACES), shard.send("b", 0..3000)), (0, 3000));
        shard.minute += HELD_MINUTES;
        assert_eq!(shard.send("a", 6000..PLACES), 1000);
    }
}
