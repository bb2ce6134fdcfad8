//! From level 4 on, the largest tenant yields.
use std::ops::Range;

use super::*;

const SUMS_BYTES: u64 = 1 << 20;

/// A shard that also keeps the sums.
fn shard_at(level: Level, bytes_max: u64) -> Shard {
    let mut shard = Shard::at(level, settings(&[]));
    shard.clock.bytes_max = bytes_max;
    shard.jump(0);
    shard
}

fn operations(ids: Range<u64>, count: u64) -> Vec<Sent> {
    ids.map(|id| span("shop", 1, id + 1, 0).field(intrinsic::NAME, text(&format!("GET /{:04}", id % count)))).collect()
}

fn named(samples: &Samples) -> usize {
    samples.series(CALLS).filter(|(labels, _)| labels.get("span_name").is_some()).count()
}

impl Shard {
    fn add_up(&mut self, bytes_max: u64) {
        self.jump(10);
        let added = self.status().shipment.id;
        self.apply(&encode_generator(&Command::Ship { time_ms: self.clock.now_ms, added }));
        let shipment = self.status().shipment;
        for (rows, number) in shipment.pieces.iter().zip(0..) {
            let piece = Piece::new(0, (shipment.id, number), rows.clone()).unwrap();
            self.apply(&encode_generator(&Command::Add { piece, bytes_max }));
        }
    }

    /// The calls of each tenant in the sums.
    fn totals(&self) -> Vec<f64> {
        let tables = self.state.generator().sums.tenants.values();
        tables.map(|(_, table)| table.rows().map(|(.., row)| row.counters[0]).sum()).collect()
    }
}

#[test]
fn a_thousand_tenants_have_their_totals() {
    let mut shard = shard_at(Level::FOURTH, 4 << 20);
    let spans = operations(0..10, 10);
    (0..1000).for_each(|tenant| shard.send_as(&format!("team-{tenant}"), &spans));
    assert!(shard.status().bytes < 9 << 20, "{}", shard.status().bytes);
    shard.add_up(16 << 20);
    assert_eq!(shard.totals(), [10.0; 1000]);
}

#[test]
fn too_many_tenants_stay_within_the_bound_and_those_with_room_have_their_totals() {
    const BYTES: u64 = 256 << 10;
    let mut shard = shard_at(Level::FOURTH, BYTES);
    let spans = operations(0..10, 10);
    // The graph comes later, so each tenant needs one more overflow row in a full pool.
    for spans in [&spans[..], &[span("shop", CLIENT, 20, 0), span("cart", SERVER, 21, 20)][..]] {
        (0..400).for_each(|tenant| shard.send_as(&format!("team-{tenant}"), spans));
    }
    assert!(shard.status().bytes <= bytes_limit(1, BYTES, 0), "{}", shard.status().bytes);
    shard.add_up(2 * BYTES);
    let (status, totals) = (shard.status(), shard.totals());
    assert!(status.bytes <= bytes_limit(1, BYTES, 2 * BYTES), "{}", status.bytes);
    assert!(totals.len() > 150 && totals == vec![13.0; totals.len()], "twelve calls and a request: {totals:?}");
    assert_eq!(status.counts.no_memory, 12 * (400 - totals.len() as u64));
}

#[test]
fn a_tidy_tenant_has_all_its_operations_beside_floods_from_level_4_on() {
    for (level, floods, expected) in [(Level::THIRD, 12usize, 0), (Level::FOURTH, 6, 40), (Level::FOURTH, 12, 40)] {
        let mut shard = shard_at(level, 1 << 20);
        (0..floods).for_each(|tenant| shard.send_as(&format!("busy-{tenant}"), &operations(0..300, 300)));
        shard.add_up(SUMS_BYTES);
        if level == Level::FOURTH {
            assert_eq!(shard.totals(), vec![300.0; floods]);
        }
        shard.collect();
        shard.send(&operations(0..80, 40));
        shard.add_up(SUMS_BYTES);
        assert_eq!(named(&shard.collect()), expected, "{level:?} {floods}");
    }
}

#[test]
fn a_lone_tenant_keeps_its_capacity() {
    for bytes_max in [1 << 20, 16 << 20] {
        let [before, now] = [Level::THIRD, Level::FOURTH].map(|level| {
            let mut shard = shard_at(level, bytes_max);
            shard.send(&operations(0..1000, 1000));
            shard.add_up(SUMS_BYTES);
            named(&shard.collect())
        });
        assert!(before <= now && now < 1000, "{bytes_max}: {before} {now}");
    }
}

#[test]
fn busy_rows_yield_with_exact_rates_also_through_restarts() {
    let [mut steady, mut restarted] = [(); 2].map(|()| shard_at(Level::FOURTH, 16 << 20));
    let mut last = BTreeMap::<String, f64>::new();
    let mut rows = Vec::new();
    for round in 0..10u64 {
        let spans = operations(round * 500..(round + 1) * 500, 500);
        let [samples, _] = [&mut steady, &mut restarted].map(|shard| {
            shard.send(&spans);
            (0..round.min(3)).for_each(|tenant| shard.send_as(&format!("busy-{tenant}"), &spans));
            shard.add_up(SUMS_BYTES);
            shard.collect()
        });
        restarted.restart();
        assert!(steady.state.generator().save() == restarted.state.generator().save(), "round {round}");
        last.extend(samples.earlier.iter().map(|(labels, zero)| (labels.to_string(), *zero)));
        let increases = samples.series(CALLS).map(|(labels, now)| now - last.insert(labels.to_string(), *now).unwrap());
        assert_eq!(increases.sum::<f64>(), 500.0, "round {round}");
        rows.push(named(&samples));
    }
    assert!(rows[0] == 500 && rows[9] < 400, "{rows:?}");
}

#[test]
fn ids_and_waiting_spans_of_floods_make_room_for_a_small_graph() {
    let mut shard = shard_at(Level::FOURTH, 256 << 10);
    let unanswered: Vec<_> = (1..=1000).map(|id| span("shop", CLIENT, id, 0)).collect();
    (0..8).for_each(|tenant| shard.send_as(&format!("busy-{tenant}"), &unanswered));
    shard.send(&unanswered[..10]);
    shard.jump(10);
    shard.send(&(1..=10).map(|id| span("cart", SERVER, 100 + id, id)).collect::<Vec<_>>());
    shard.add_up(SUMS_BYTES);
    let samples = shard.collect();
    assert_eq!((samples.sum(CALLS), samples.sum(REQUESTS)), (20.0, 10.0));
    assert!(shard.status().bytes < 256 << 10, "{}", shard.status().bytes);
}

#[test]
fn the_bytes_of_an_ending_row_are_fixed() {
    let all = SettingsByTenant::from([(Arc::from(ALL_TENANTS), Arc::new(settings(&[])))]);
    let table = b"\x01\0\0\0\x01\x01t\x01\x04\x01a\x01b\x01\x01\x02\0\0\0\0\0\0";
    let bytes = [&table[..], &b"\x01\x04\x01a\x01b\0\0\0"[..]].concat();
    let sums = Sums::decode(&bytes, &all).unwrap();
    assert_eq!((sums.tenants["t"].1.staying_bytes(), sums.encode()), (0, bytes));
    assert_eq!(Sums::decode(table, &all).unwrap().encode(), table);
}
