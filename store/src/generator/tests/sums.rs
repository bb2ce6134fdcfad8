//! Shards of level 3 ship their counts to one shard.
use super::*;
use crate::entry::{encode_delete, encode_delete_tenant};
use crate::index::Matcher;
use crate::limits::TenantStep;

const LATENCY_COUNT: &str = "traces_spanmetrics_latency_count";

fn third(more: &[Feature]) -> Shard {
    Shard::at(Level::THIRD, settings(more))
}

impl Shard {
    /// Makes the next shipment, if the one with the id `added` was the last.
    fn ship(&mut self, added: u64) -> Arc<Shipment> {
        self.jump(10);
        self.apply(&encode_generator(&Command::Ship { time_ms: self.clock.now_ms, added }));
        self.status().shipment
    }

    fn add(&mut self, from: u32, shipment: &Shipment) {
        for (rows, number) in shipment.pieces.iter().zip(0..) {
            let piece = Piece::new(from, (shipment.id, number), rows.clone()).unwrap();
            self.apply(&encode_generator(&Command::Add { piece, bytes_max: 16 << 20 }));
        }
    }
}

fn spans(ids: std::ops::Range<u64>) -> Vec<Sent> {
    ids.map(|id| span("shop", SERVER, id, 0)).collect()
}

#[test]
fn the_counts_of_all_shards_become_one_series() {
    let [mut owner, mut a, mut b] = [(); 3].map(|()| third(&[Feature::NativeHistograms]));
    a.send(&spans(1..4));
    b.send(&spans(4..6));
    assert!(a.collect().now.is_empty(), "a shard writes no series of its own");
    let (of_a, of_b) = (a.ship(0), b.ship(0));
    owner.add(1, &of_a);
    owner.add(2, &of_b);
    let samples = owner.collect();
    assert_eq!(samples.series(CALLS).count(), 1);
    assert_eq!([CALLS, LATENCY_COUNT, "traces_spanmetrics_latency"].map(|name| samples.sum(name)), [5.0; 3]);
    assert!(samples.earlier.iter().all(|(_, value)| *value == 0.0) && !samples.earlier.is_empty());
    assert!(!samples.exemplars.is_empty());

    // The sum stays when a shard falls silent.
    a.send(&spans(6..7));
    owner.add(1, &a.ship(of_a.id));
    assert!(b.ship(of_b.id).pieces.is_empty());
    assert_eq!(owner.collect().sum(CALLS), 6.0);
}

#[test]
fn a_shipment_counts_once_through_restarts_of_both_shards() {
    let [mut owner, mut shard] = [(); 2].map(|()| third(&[]));
    shard.send(&spans(1..3));
    let first = shard.ship(0);
    owner.add(1, &first);
    shard.send(&spans(3..4));
    owner.restart();
    shard.restart();
    // The new leader does not know that the shipment was added.
    assert_eq!(shard.ship(0), first);
    owner.add(1, &first);
    assert_eq!(owner.collect().sum(CALLS), 2.0);
    let second = shard.ship(first.id);
    owner.add(1, &second);
    owner.add(1, &first);
    owner.add(1, &second);
    assert_eq!(owner.collect().sum(CALLS), 3.0);
}

#[test]
fn many_rows_travel_in_pieces_and_keep_the_bound_of_their_tenant() {
    let bounded = || Shard::at(Level::THIRD, Settings { series_max: 2000, ..settings(&[]) });
    let [mut owner, mut a, mut b] = [(); 3].map(|()| bounded());
    let named = |id: u64| span(&format!("{id:0400}"), SERVER, id, 0);
    a.send(&(1..=150).map(named).collect::<Vec<_>>());
    b.send(&(151..=300).map(named).collect::<Vec<_>>());
    let of_a = a.ship(0);
    assert!(of_a.pieces.len() > 1);
    owner.add(1, &Shipment { id: of_a.id, pieces: of_a.pieces[..1].to_vec() });
    owner.add(1, &of_a);
    owner.add(2, &b.ship(0));
    let samples = owner.collect();
    assert_eq!(samples.sum(CALLS), 300.0);
    assert!(samples.series(CALLS).any(|(labels, _)| labels.get("metric_overflow").is_some()));
    assert!((1500..=2000).contains(&samples.now.len()), "{}", samples.now.len());
}

#[test]
fn histograms_of_other_buckets_are_left_out_and_their_counters_are_kept() {
    let mut owner = third(&[]);
    let mut shard = Shard::at(Level::THIRD, Settings { span_buckets: vec![0.1, 0.2, 0.3], ..settings(&[]) });
    shard.send(&spans(1..3));
    owner.add(1, &shard.ship(0));
    let samples = owner.collect();
    assert_eq!((samples.sum(CALLS), samples.sum(LATENCY_COUNT)), (2.0, 0.0));
}

#[test]
fn counts_that_a_shard_has_written_itself_are_not_shipped() {
    let (mut owner, mut shard) = (third(&[]), Shard::new(settings(&[])));
    shard.send(&spans(1..4));
    assert_eq!(shard.collect().sum(CALLS), 3.0);
    shard.apply(&encode_raise(Level::THIRD));
    shard.send(&spans(1..6));
    owner.add(1, &shard.ship(0));
    assert_eq!(owner.collect().sum(CALLS), 2.0);
}

#[test]
fn the_new_shard_of_a_split_has_neither_the_shipment_nor_the_sums() {
    let mut shard = third(&[]);
    shard.send(&spans(1..3));
    let shipment = shard.ship(0);
    shard.add(0, &shipment);
    let child = shard.state.generator().clone().split_off(SlotRange { first: 2048, end: 4096 }).status();
    assert_eq!((child.series_count, child.shipment.pieces.len()), (0, 0));
    assert_eq!(shard.collect().sum(CALLS), 2.0);
}

#[test]
fn a_deletion_of_series_takes_their_labels_out_of_the_state() {
    let mut shard = third(&[]);
    shard.send(&[span("shop", 1, 1, 0), span("shop", 1, 2, 0).field(intrinsic::NAME, text("hunter2"))]);
    let shipment = shard.ship(0);
    shard.add(0, &shipment);
    shard.ship(shipment.id);
    for (id, tenant, name, max_ms, stays) in [
        (1, "u", None, i64::MAX, true),
        (2, "t", Some(CALLS), i64::MAX, true),
        (3, "t", None, NOW_MS - 1, true),
        (4, "t", None, i64::MAX, false),
    ] {
        let mut matchers = vec![Matcher::equal("span_name", "hunter2")];
        matchers.extend(name.map(|name| Matcher::equal("__name__", name)));
        shard.apply(&encode_delete(&DeleteSeries { id, tenant: tenant.into(), matchers, min_ms: 0, max_ms }));
        let saved = shard.state.generator().save();
        assert_eq!(
            [saved.own, saved.sums].map(|bytes| String::from_utf8_lossy(&bytes).contains("hunter2")),
            [stays; 2]
        );
        assert_eq!(shard.collect().sum(CALLS), if stays { 2.0 } else { 1.0 });
    }
}

#[test]
fn a_closed_tenant_leaves_sums_and_shipments() {
    let [mut owner, mut shard] = [(); 2].map(|()| Shard::at(Level::FOURTH, settings(&[])));
    let close = encode_delete_tenant(&TenantStep { closes: true, id: 1, tenant: "closed".into() });
    let has_name = |bytes: &[u8]| bytes.windows(6).any(|word| word == b"closed");
    shard.send_as("closed", &spans(1..4));
    shard.send(&spans(4..6));
    let shipped = shard.ship(0);
    assert!(has_name(&shipped.pieces[0]));
    owner.add(1, &shipped);
    owner.apply(&close);
    owner.add(2, &shipped);
    shard.apply(&close);
    let rest = shard.status().shipment;
    assert!(!has_name(&rest.pieces[0]));
    owner.add(3, &rest);
    assert!(!has_name(&owner.state.generator().save().sums));
    assert_eq!(owner.collect().sum(CALLS), 6.0);
}
