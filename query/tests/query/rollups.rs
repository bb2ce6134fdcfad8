//! Answers from rollups equal those from raw samples. `TRINE_ROLLUP_SEEDS` sets the number of seeds.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use rand::prelude::*;
use trine_query::promql::{Answer, SegmentCache, Value};
use trine_store::index::{MatchOp, Matcher};
use trine_store::limits::{Cutoffs, DeleteSeries, Limits, Tombstone};
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, STALE_NAN_BITS};
use trine_store::part::MetricsPartBuilder;
use trine_store::tsdb::{Block, MetricsView, compact_with_rollups, seal, verify};

use crate::segments::{TENANT, ask, head, node};

const HOUR_MS: i64 = 3_600_000;
const ODD_VALUES: [f64; 7] =
    [f64::from_bits(STALE_NAN_BITS), f64::from_bits(STALE_NAN_BITS), f64::NAN, f64::INFINITY, -0.0, 0.0, f64::MAX];
const FUNCTIONS: &str = "rate increase delta irate resets count_over_time min_over_time max_over_time first_over_time \
    last_over_time present_over_time sum_over_time avg_over_time";

/// Counters and gauges. Some have jitter, pauses, resets and odd values.
fn part(rng: &mut StdRng, series: Range<u32>, times_ms: Range<i64>) -> Vec<u8> {
    let mut part = MetricsPartBuilder::new(TENANT);
    for series in series {
        let labels = Labels::from_pairs([("__name__", "m_total"), ("series", &series.to_string())]).unwrap();
        let at = part.series(key_hash(TENANT, labels.as_bytes()), labels.as_bytes());
        let trouble = [0.0, 0.002, 0.01][series as usize % 3];
        let mut samples = Vec::new();
        let mut time_ms = times_ms.start;
        let mut value = 0.0;
        while time_ms < times_ms.end {
            let falls = series == 4 || rng.random_bool(trouble);
            value = if falls { 0.0 } else { value } + rng.random_range(0.0..9.0);
            let sample = if rng.random_bool(trouble / 2.0) { *ODD_VALUES.choose(rng).unwrap() } else { value };
            samples.push((time_ms, sample.to_bits()));
            time_ms += 30_000 * if rng.random_bool(trouble / 4.0) { rng.random_range(2..200) } else { 1 };
            time_ms += if series > 4 { rng.random_range(-3..4) } else { 0 };
        }
        part.floats(at, samples.into_iter());
    }
    part.finish()
}

/// The same samples without and with rollups.
fn blocks(part: Vec<u8>) -> (Arc<Block>, Arc<Block>) {
    let open = |file: Vec<u8>| Arc::new(Block::open(Arc::new(Bytes::from(file))).unwrap());
    let (mut raw, mut rolled) = (Vec::new(), Vec::new());
    seal(&head(&[part]).view(), &mut raw).unwrap();
    let raw = open(raw);
    compact_with_rollups(std::slice::from_ref(&raw), &Limits::default(), true, &mut |_| Ok(()), &mut rolled).unwrap();
    let rolled = open(rolled);
    verify(&rolled).unwrap();
    assert_eq!(raw.summary().digest, rolled.summary().digest);
    (raw, rolled)
}

/// Blocks in any order, with late samples, a deletion and a cut-off at any time.
fn views(rng: &mut StdRng) -> [MetricsView; 2] {
    let [split_ms, late_ms, deleted_ms, cutoff_ms] = [0; 4].map(|_| rng.random_range(0..2400) * 30_000 - 10 * HOUR_MS);
    let mut parts = [
        part(rng, 0..9, -11 * HOUR_MS..split_ms),
        part(rng, 0..9, split_ms..20 * HOUR_MS),
        part(rng, 3..7, late_ms..late_ms + 70_000),
    ];
    parts.shuffle(rng);
    let (raw, rolled): (Vec<_>, Vec<_>) = parts.into_iter().map(blocks).unzip();
    let matchers = vec![Matcher::new("series", MatchOp::Eq, "7").unwrap()];
    let delete =
        DeleteSeries { id: 0, tenant: TENANT.into(), matchers, min_ms: deleted_ms, max_ms: deleted_ms + 99_000 };
    let limits = Limits {
        cutoffs: Arc::new(Cutoffs::new(i64::MIN, [(TENANT, cutoff_ms - 15 * HOUR_MS)])),
        tombstones: vec![Arc::new(Tombstone { index: 9, delete })],
        ..Limits::default()
    };
    let heads = vec![head(&[part(rng, 0..9, 20 * HOUR_MS..21 * HOUR_MS)]).view()];
    [raw, rolled].map(|blocks| MetricsView {
        blocks,
        heads: heads.clone(),
        limits: Arc::new(limits.clone()),
        restriction: None,
    })
}

fn points(answer: &Answer) -> Vec<(i64, f64)> {
    let Value::Matrix(all) = &answer.value else { panic!("a range query gives a matrix") };
    all.iter().flat_map(|series| series.points.iter().copied()).collect()
}

#[test]
fn all_functions_and_windows_give_the_answers_of_raw_samples() {
    for seed in 0..std::env::var("TRINE_ROLLUP_SEEDS").map_or(6, |count| count.parse().unwrap()) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let nodes = views(rng).map(|view| node(view, &SegmentCache::new(1 << 20)));
        let start_ms = -12 * HOUR_MS + [0, 0, -15_000, -300_000, -300_001, 1][seed as usize % 6];
        let grid = (start_ms, 23 * HOUR_MS, [2, 4, 2, 2, 2, 2, 3][seed as usize % 7] * HOUR_MS / 2);
        let calls = FUNCTIONS
            .split(' ')
            .flat_map(|name| ["5m", "6m", "1h", "2h15s", "1d"].map(|range| format!("{name}(m_total[{range}])")));
        for query in calls.chain(
            ["m_total", "timestamp(m_total)", "sum(rate(m_total[1h] offset 2h))", "increase(m_total[9h] @ 7200)"]
                .map(String::from),
        ) {
            let [raw, rolled] = nodes.each_ref().map(|node| points(&ask(node, &query, grid, false)));
            let is_sum = query.starts_with("sum_") || query.starts_with("avg_");
            assert_eq!(raw.len(), rolled.len(), "seed {seed}: {query}");
            for (a, b) in raw.into_iter().zip(rolled) {
                let is_same = a.1.to_bits() == b.1.to_bits()
                    || a.1.is_nan() && b.1.is_nan()
                    || is_sum && (a.1 - b.1).abs() <= 1e-12 * a.1.abs();
                assert!(a.0 == b.0 && is_same, "seed {seed}: {query}: {a:?} against {b:?}");
            }
        }
    }
}

#[test]
fn steps_of_whole_hours_read_few_samples() {
    let (_, block) = blocks(part(&mut StdRng::seed_from_u64(0), 0..1, 30_000..24 * HOUR_MS + 1));
    let node = node(MetricsView { blocks: vec![block], ..MetricsView::default() }, &SegmentCache::new(0));
    let read = |query| ask(&node, query, (HOUR_MS, 24 * HOUR_MS, HOUR_MS), true).stats.samples_read;
    assert_eq!(
        ["rate(m_total[1h15s])", "avg_over_time(m_total[1d])", "rate(m_total[70m])"].map(read),
        [24 * 12, 24 * 12, 24 * 120]
    );
}
