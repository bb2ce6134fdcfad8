//! The number of slots that a hot log stream needs.
use trine_store::model::SPREAD_SLOTS_MAX;

use crate::meta::StreamPlaces;
use crate::shard::Hot;

/// Over how many slots a hot stream should be spread so that each takes at most half of the rate; `None` when it
/// already is, is about to be, or there are no more shards.
pub(super) fn wanted_slots(
    hot: &Hot,
    places: &StreamPlaces,
    now_ns: i64,
    shards: usize,
    bytes_per_second: u64,
) -> Option<u16> {
    let last = places.rows_of(&hot.tenant, &hot.stream).last();
    if last.is_some_and(|row| row.from_ns > now_ns) {
        return None;
    }
    let now = u64::from(last.map_or(1, |row| row.slots));
    let times = hot.bytes_per_second.saturating_mul(2).div_ceil(bytes_per_second.max(1));
    let most = (shards as u64).min(u64::from(SPREAD_SLOTS_MAX));
    let wanted = now.saturating_mul(times).checked_next_power_of_two().unwrap_or(most).min(most);
    (wanted > now).then(|| u16::try_from(wanted).unwrap_or(SPREAD_SLOTS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::SpreadRecord;

    #[test]
    fn as_many_slots_as_the_rate_needs() {
        let hot = |bytes_per_second| Hot { shard: 0, tenant: "t".into(), stream: b"s".to_vec(), bytes_per_second };
        let spread = |from_ns, slots| StreamPlaces {
            horizon_ns: 0,
            spreads: vec![SpreadRecord { tenant: "t".into(), stream: b"s".to_vec(), from_ns, slots }],
        };
        for (hot, places, shards, wanted) in [
            (hot(101), StreamPlaces::default(), 16, Some(4)),
            (hot(800), StreamPlaces::default(), 16, Some(16)),
            (hot(u64::MAX), StreamPlaces::default(), 12, Some(12)),
            (hot(101), StreamPlaces::default(), 1, None),
            (hot(101), spread(10, 4), 16, Some(16)),
            (hot(101), spread(10, 16), 16, None),
            (hot(101), spread(2_000, 4), 16, None),
        ] {
            assert_eq!(wanted_slots(&hot, &places, 1_000, shards, 100), wanted, "{hot:?} {places:?} {shards}");
        }
    }
}
