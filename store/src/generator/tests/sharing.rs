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

    /// Collects the only tenant as a leader does, and returns the stored samples in their order.
    fn collect_refusing(&mut self, is_refused: impl Fn(&Labels) -> bool) -> Vec<(Labels, f64)> {
        self.jump(10);
        let time_ms = self.clock.now_ms;
        self.apply(&encode_generator(&Command::Collect { time_ms, interval_ms: 15_000, stored_ms: self.stored_ms }));
        self.stored_ms = time_ms;
        let mut stored = Vec::new();
        let mut write = |mut collection: Collection| {
            let mut refused = Vec::new();
            collection.write("cluster", usize::MAX, |key, _, point| {
                let labels = Labels::decode(key).unwrap();
                assert_eq!(is_overflow_series(key), labels.get("metric_overflow").is_some(), "{labels}");
                if is_refused(&labels) {
                    refused.push(row_id("t", key));
                } else if let Point::Float(value) = point {
                    stored.push((labels, value));
                }
            });
            refused
        };
        if let Some(zeros) = self.state.generator().collections(time_ms).unwrap()[0].zeros() {
            let fold = encode_generator(&Command::Fold { time_ms, rows: write(zeros) });
            self.apply(&fold);
            self.restart();
            self.apply(&fold);
        }
        let mut counts = self.state.generator().collections(time_ms).unwrap().remove(0);
        counts.skip_zeros();
        assert!(write(counts).is_empty(), "a refused row is left");
        stored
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

#[test]
fn a_row_with_one_refused_series_counts_in_the_overflow_series_until_it_is_admitted() {
    let mut shard = shard_at(Level::FOURTH, 1 << 20);
    let mut last = BTreeMap::<String, f64>::new();
    for round in 0..4u64 {
        shard.send(&operations(round * 10..(round + 1) * 10, 5));
        shard.add_up(SUMS_BYTES);
        let stored = shard.collect_refusing(|labels| {
            round < 3 && labels.get("span_name") == Some("GET /0001") && labels.get("le") == Some("1")
        });
        for (labels, value) in stored.into_iter().filter(|(labels, _)| labels.get("processor").is_none()) {
            let before = last.insert(labels.to_string(), value);
            assert!(before.map_or(value == 0.0, |before| before <= value), "{labels}: {before:?}, then {value}");
        }
    }
    let sum = |metric: &str, label: &str| -> f64 {
        last.iter().filter(|(labels, _)| labels.contains(metric) && labels.contains(label)).map(|(_, n)| *n).sum()
    };
    let sums = [sum(CALLS, ""), sum("_bucket", ""), sum(CALLS, "metric_overflow"), sum(CALLS, "GET /0001")];
    assert_eq!(sums, [40.0, 3.0 * 40.0, 6.0, 2.0], "{last:?}");
}

#[test]
fn only_new_rows_of_the_latest_collection_fold_from_level_4_on() {
    for (level, collections, late_ms, left) in
        [(Level::FOURTH, 1, 0, 0), (Level::THIRD, 1, 0, 5), (Level::FOURTH, 2, 0, 5), (Level::FOURTH, 1, 1, 5)]
    {
        let mut shard = shard_at(level, 1 << 20);
        shard.send(&operations(0..10, 5));
        shard.add_up(SUMS_BYTES);
        let mut rows = Vec::new();
        for _ in 0..collections {
            rows.extend(shard.collect().series(CALLS).map(|(labels, _)| row_id("t", labels.as_bytes())));
        }
        shard.apply(&encode_generator(&Command::Fold { time_ms: shard.clock.now_ms - late_ms, rows }));
        let samples = shard.collect();
        assert_eq!((named(&samples), samples.sum(CALLS)), (left, 10.0), "{level:?} {collections} {late_ms}");
    }
}

#[test]
fn the_bytes_of_the_command_to_fold_are_fixed() {
    let fixture: &[u8] = b"\x01\x08\x06\x09\x01\x07\0\0\0\0\0\0\0";
    let command = Command::Fold { time_ms: 9, rows: vec![7] };
    assert_eq!(encode_generator(&command), fixture);
    assert_eq!(Command::decode(&mut Reader::new(&fixture[2..])).unwrap(), command);
    assert_eq!(row_id("t", b"\x08__name__\x01m\x01a\x01b\x02le\x011"), key_hash("t", b"\x01a\x01b"));
}
