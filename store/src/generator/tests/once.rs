//! Each span counts once, on every replica alike and in bounded memory.
use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::entry::Entry;

/// Even numbers are clients, and the next odd one is each client's server.
fn numbered(number: u64) -> Sent {
    let kind = if number.is_multiple_of(2) { CLIENT } else { SERVER };
    span(&format!("s{}", number % 5), kind, number + 2, number + 1).at(NOW_MS - number as i64 % 9 * 700)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn batches_and_restarts_change_no_count(
        batches in prop::collection::vec((prop::collection::vec(0..60u64, 1..20), any::<bool>()), 1..12),
    ) {
        let [mut restarting, mut steady] = [(); 2].map(|()| Shard::new(settings(&[Feature::NativeHistograms])));
        let mut sent = BTreeSet::new();
        for (numbers, restarts) in batches {
            let spans: Vec<Sent> = numbers.iter().copied().map(numbered).collect();
            sent.extend(numbers);
            let pairs = sent.iter().filter(|number| *number % 2 == 0 && sent.contains(&(*number + 1))).count();
            for shard in [&mut restarting, &mut steady] {
                shard.send_as("other", &spans[..1]);
                shard.send(&spans);
                let samples = shard.collect();
                prop_assert_eq!((samples.sum(CALLS), samples.sum(REQUESTS)), (sent.len() as f64, pairs as f64));
            }
            if restarts {
                restarting.restart();
            }
            prop_assert_eq!(restarting.state.generator().save(), steady.state.generator().save());
            prop_assert_eq!(restarting.status().bytes, steady.status().bytes);
        }
    }
}

#[test]
fn a_forgotten_span_does_not_count_again_under_a_wider_bound() {
    for silence_ms in [60_000, 20 * 60_000] {
        let mut shard = Shard::new(settings(&[]));
        shard.send(&[span("a", 1, 1, 0)]);
        shard.collect();
        shard.jump(silence_ms);
        shard.collect();
        shard.configure(Settings { slack_ms: 3_600_000, ..settings(&[]) });
        shard.send(&[span("a", 1, 1, 0), span("a", 1, 2, 0).at(NOW_MS + 1000)]);
        assert_eq!(shard.status().counts, Counts { counted: 2, no_memory: 1, ..Counts::default() });
    }
}

#[test]
fn floods_keep_to_the_memory_and_count_nothing_twice() {
    let mut shard = Shard::new(settings(&[]));
    shard.clock.bytes_max = 128 << 10;
    shard.jump(0);
    let flood: Vec<Sent> = (1..=5000).map(|id| span("a", CLIENT, id, 0).at(NOW_MS + id as i64 * 2)).collect();
    for batch in flood.chunks(100).chain(flood.chunks(70)) {
        shard.send_as("flood", batch);
        assert!(shard.status().bytes <= shard.clock.bytes_max);
    }
    let counts = shard.status().counts;
    assert_eq!((counts.counted, counts.repeated + counts.no_memory), (5000, 5000));
    assert!(counts.no_memory > 0 && counts.evicted > 0, "{counts:?}");
    shard.send(&[numbered(0)]);
    shard.send(&[numbered(1)]);
    assert_eq!(shard.collect().lines(REQUESTS), ["client=s0 server=s1 1"], "another tenant finds room");
    (0..200).for_each(|tenant| shard.send_as(&tenant.to_string(), &[numbered(0)]));
    assert!(shard.status().bytes <= shard.clock.bytes_max);
}

#[test]
fn samples_never_go_back_in_time_unless_a_wrong_clock_is_corrected() {
    let mut shard = Shard::new(settings(&[]));
    shard.jump(86_400_000);
    shard.send(&[span("a", 1, 1, 0).at(shard.clock.now_ms)]);
    shard.jump(60_000);
    shard.collect();
    let time_ms = shard.clock.now_ms - 5_000;
    shard.apply(&encode_generator(&Command::Collect { time_ms, interval_ms: 1000, stored_ms: 0 }));
    assert!(shard.state.generator().collections(time_ms).is_none());
    shard.jump(NOW_MS - shard.clock.now_ms);
    assert!(shard.status().is_due(NOW_MS, 15_000, 0));
    shard.collect();
    shard.send(&[span("a", 1, 2, 0)]);
    assert_eq!(shard.collect().sum(CALLS), 1.0);
}

#[test]
fn a_shard_at_level_1_keeps_nothing() {
    let mut shard = Shard::at(Level::FIRST, settings(&[]));
    shard.send(&[numbered(0)]);
    assert_eq!(shard.state.generator().save(), Saved::default());
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn the_entries_are_fixed() {
    let rows = vec![("a".into(), None), ("b".into(), Some(Arc::new(Settings { slack_ms: 5, ..Settings::default() })))];
    for (command, bytes) in [
        (Command::Configure { version: 7, rows }, "0108010702016100016201000005000000000000000000000000"),
        (Command::Clock(Clock { now_ms: 300, bytes_max: 2, shards_count: 3 }), "010802ac020203"),
        (Command::Collect { time_ms: 300, interval_ms: 2, stored_ms: 3 }, "010803ac020203"),
    ] {
        let entry = encode_generator(&command);
        assert_eq!((hex(&entry).as_str(), Entry::decode(&entry)), (bytes, Ok(Entry::Generator(command))));
    }
}

fn saved() -> Saved {
    let mut shard = Shard::new(settings(&[Feature::NativeHistograms]));
    shard.send(&[numbered(0), numbered(1), span("s1", SERVER, 9, 2).field(intrinsic::SCOPE_NAME, Value::Empty)]);
    shard.collect();
    shard.state.generator().save()
}

/// The state as it is in manifests. A change here needs a new feature level.
#[test]
fn the_saved_state_is_fixed() {
    assert_eq!(hex(saved().as_bytes()), include_str!("state.hex").replace('\n', ""));
}

#[test]
fn a_damaged_state_is_refused_or_works() {
    let saved = saved();
    for (at, byte) in (0..saved.as_bytes().len()).flat_map(|at| [(at, 0), (at, 0x7f), (at, 0xff)]) {
        let mut bytes = saved.as_bytes().to_vec();
        bytes[at] = byte;
        let Ok(damaged) = Saved::decode(&mut Reader::new(&bytes), &[]) else { continue };
        let mut generator = damaged.restore();
        generator.apply(Command::Clock(Clock { now_ms: NOW_MS, bytes_max: 0, shards_count: 0 }));
        for mut collection in generator.collections(generator.collected_ms).unwrap() {
            collection.write("shard-0", usize::MAX, |key, _, _| drop(Labels::decode(key).unwrap()));
        }
        assert_eq!(generator.save().restore().save(), generator.save());
    }
}
