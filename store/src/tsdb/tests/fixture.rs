//! The blocks that are kept in the tree must be readable for ever.
use std::path::PathBuf;

use super::model::{Fact, World, seen};
use super::*;
use crate::cold::{ColdFile, write_outline};
use crate::model::Signal;

fn path() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/metrics-block-v1.trnm")
}

/// What is in the fixture.
fn world() -> World {
    let mut world = World::default();
    for (tenant, scale) in [("a", 1.0), ("b", 0.01)] {
        let mut facts: Vec<Fact> = (0..600i64)
            .map(|i| Fact::Float {
                series: (i % 5) as u8,
                time_ms: 1_700_000_000_000 + i / 5 * 15_000,
                bits: ((i / 5 * (i % 5 + 1) + i * 31 % 7) as f64 * scale).to_bits(),
            })
            .collect();
        facts.push(Fact::Float { series: 5, time_ms: 1_700_000_000_000, bits: 0.1f64.to_bits() });
        facts.push(Fact::Float { series: 5, time_ms: 1_700_000_015_000, bits: crate::model::STALE_NAN_BITS });
        use SampleKind::{Exemplar, FloatHistogram, IntHistogram, StartTimestamp};
        for (kind, series) in [(IntHistogram, 1), (FloatHistogram, 2), (StartTimestamp, 3), (Exemplar, 3)] {
            let payload = format!("{kind:?} of {tenant}").into_bytes();
            facts.push(Fact::Blob { series, kind, time_ms: 1_700_000_000_001, payload });
        }
        facts.push(Fact::Metadata { family: 1, metric_type: 2 });
        world.part(tenant, &facts);
    }
    world
}

/// Digest of the fixture's content: content that no longer has it is read wrongly.
const DIGEST: u128 = 0x6143_f0a1_8db9_8e36_924c_2025_a185_6825;

#[test]
fn version_1_reads_back() {
    let path = path();
    let mut world = world();
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let summary = seal_view(&world.view(), &mut std::fs::File::create_new(&path).unwrap()).unwrap();
        println!("digest {:#034x}", summary.digest);
    }
    let block = open(std::fs::read(&path).unwrap()).unwrap();
    assert_eq!(block.summary().digest, DIGEST, "{:#034x}", block.summary().digest);
    let view = MetricsView { blocks: vec![block], ..MetricsView::default() };
    world.model.check(&view, (i64::MIN, i64::MAX));
    for tenant in ["a", "b"] {
        assert_eq!(seen(&view, tenant, 0, i64::MAX), seen(&world.view(), tenant, 0, i64::MAX));
    }
    assert_eq!(model::sealed(&view).blocks[0].summary().digest, DIGEST, "sealed anew");
}

/// The file is an object: a block of version 2, followed by its outline.
#[test]
fn rollups_and_outlines_read_back() {
    let path = path().with_file_name("metrics-block-v2.object");
    let mut world = World::default();
    let sample = |n: i64| Fact::Float { series: 0, time_ms: n * 60_000, bits: ((n % 10) as f64).to_bits() };
    world.part("a", &Vec::from_iter((1..=60).map(sample)));
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        let mut file = Vec::new();
        compact_with_rollups(
            &model::sealed(&world.view()).blocks,
            &Default::default(),
            true,
            &mut |_| Ok(()),
            &mut file,
        )
        .unwrap();
        write_outline(Signal::Metrics, &(Arc::new(Bytes::from(file.clone())) as _), &mut file).unwrap();
        std::fs::write(&path, file).unwrap();
    }
    let mut object = Bytes::from(std::fs::read(path).unwrap());
    let outline = Arc::new(object.split_off(object.windows(4).position(|bytes| bytes == b"TRNO").unwrap()));
    let view = |object| {
        let block = Block::open(Arc::new(ColdFile::open(outline.clone(), object).unwrap())).unwrap();
        MetricsView { blocks: vec![Arc::new(block)], ..MetricsView::default() }
    };
    let read = |view: &MetricsView, summary| {
        let series = view.select("a", &[], 0, i64::MAX).unwrap().next().unwrap();
        let (mut values, mut gaps) = (Vec::new(), Vec::new());
        let reader = &mut FloatReader::new(&Account::unbounded());
        series
            .read_summarized(Some(summary), reader, (&mut Vec::new(), &mut values), &mut gaps, &mut |_| Ok(()))
            .map(|()| (values, gaps))
    };
    assert!(matches!(read(&view(None), Summary::Sum), Err(Error::Read { section: "rollup page", .. })));
    let whole = view(Some(Arc::new(object)));
    world.model.check(&whole, (i64::MIN, i64::MAX));
    for (summary, value) in [(Summary::Sum, 234.0), (Summary::Min, 0.0), (Summary::Max, 9.0)] {
        let gap = Gap { after_ms: 60_000, before_ms: 55 * 60_000, count: 53, value };
        assert_eq!(read(&whole, summary).unwrap(), (vec![1.0, 5.0, 6.0, 7.0, 8.0, 9.0, 0.0], vec![gap]));
    }
    assert_eq!(read(&whole, Summary::Rising).unwrap().0.len(), 60);
}

#[test]
fn an_outline_gives_the_labels_of_a_range_that_outlasts_all_gaps() {
    let path = path().with_file_name("metrics-block-v1.trno");
    let mut world = World::default();
    world.part("a", &[0, 900, 1_000, 2_000, 2_700, 3_000].map(|time_ms| Fact::Float { series: 0, time_ms, bits: 0 }));
    let (mut block, mut written) = (Vec::new(), Vec::new());
    compact_with_rollups(&model::sealed(&world.view()).blocks, &Default::default(), false, &mut |_| Ok(()), &mut block)
        .unwrap();
    write_outline(Signal::Metrics, &(Arc::new(Bytes::from(block)) as _), &mut written).unwrap();
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        std::fs::write(&path, &written).unwrap();
    }
    let has_labels = |outline: &[u8], range| {
        let block =
            Block::open(Arc::new(ColdFile::open(Arc::new(Bytes::copy_from_slice(outline)), None).unwrap())).unwrap();
        let view = MetricsView { blocks: vec![Arc::new(block)], ..MetricsView::default() };
        let mut names = TextSet::new(&Account::unbounded());
        view.label_names("a", &[], range, &Account::unbounded(), &mut names)
            .ok()
            .map(|()| !names.sorted().unwrap().0.is_empty())
    };
    for mut outline in [std::fs::read(path).unwrap(), written] {
        assert_eq!(has_labels(&outline, (1_001, 2_025)), Some(true));
        assert_eq!(has_labels(&outline, (1_001, 1_999)), None, "only the bucket can tell");
        *outline.last_mut().unwrap() = 1;
        assert_eq!(has_labels(&outline, (1_001, 1_999)), None, "a damaged note does not count");
    }
}
