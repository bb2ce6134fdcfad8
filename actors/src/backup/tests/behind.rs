//! The archive behind the newest backup, which is at 3 s and at index 30: its reach, and its deletions.

use trine_store::codec::Reader;
use trine_store::entry::{Stamp, encode_delete, encode_raise};
use trine_store::index::Matcher;
use trine_store::limits::{DeleteSeries, DeleteTraces};

use super::*;
use crate::meta::{LineDelete, LineDeleteState, MetaState};

const SPLIT: TailSplit = TailSplit { child: 1, at: 9, index: 35, time_ms: 5_000 };

fn log(shard: u32, index: u64, time_ms: u64, mut entry: Vec<u8>) -> ArchivedLog {
    Stamp { time_ms, splits: 0 }.put(&mut entry);
    let mut log = ArchivedLog::new(shard, index);
    log.push(&entry);
    log
}

pub(super) fn tail(shard: u32, index: u64, time_ms: u64, splits: &[TailSplit]) -> Tail {
    Tail { splits: splits.to_vec(), log: log(shard, index, time_ms, encode_raise(Level::THIRD)) }
}

#[test]
fn the_newest_time_ends_at_a_gap_and_before_a_new_shard_without_a_log() {
    let (_root, directory) = three_backups();
    let newest = |tail: Tail| {
        NodeTails::default().add(&directory, &tail).unwrap();
        Point::find(&directory, None).unwrap().at_ms
    };
    assert_eq!(newest(tail(0, 20, 2_000, &[])), 3_000, "a tail before the mark");
    assert_eq!(newest(tail(0, 35, 4_000, &[])), 3_999);
    directory.write_log(&tail(0, 35, 5_000, &[]).log).unwrap();
    assert_eq!(newest(tail(0, 36, 7_000, &[SPLIT])), 4_999, "a new shard without a tail");
    assert_eq!(newest(tail(1, 37, 6_000, &[])), 4_999, "a new shard with a gap");
    assert_eq!(newest(tail(1, 36, 6_000, &[])), 5_999);
    assert_eq!(newest(tail(1, 36, 8_000, &[])), 6_999);
    assert!(Point::find(&directory, Some(7_000)).unwrap_err().to_string().ends_with("00:00:06.999Z"));
    assert!(Point::find(&directory, None).unwrap().check_level(Level::SECOND).is_err());
    assert_eq!(newest(tail(0, 40, 9_000, &[SPLIT])), 4_999, "a gap");
}

#[test]
fn a_tail_keeps_its_bytes_and_shows_each_changed_one() {
    let (tail, path) = (tail(0, 36, 7_000, &[SPLIT]), Path::new("tail"));
    let head = "trine-backup level 3\n{\"splits\":[{\"child\":1,\"at\":9,\"index\":35,\"time_ms\":5000}]}\nbd9c8037\n";
    let kept = [head.as_bytes(), &tail.log.encode().unwrap()].concat();
    assert_eq!(tail.encode().unwrap(), kept);
    assert_eq!(Tail::decode(path, &kept).unwrap(), tail);
    for at in 0..kept.len() {
        let mut damaged = kept.clone();
        damaged[at] ^= 0x20;
        assert!(Tail::decode(path, &damaged).is_err() && Tail::decode(path, &kept[..at]).is_err(), "{at}");
    }
}

#[test]
fn a_later_deletion_of_traces_is_repeated_unless_it_is_skipped() {
    let (_root, directory) = three_backups();
    let query = DeleteTraces { ids: [[1; 16], [2; 16]].into(), spans: 5, query_hash: None }.text();
    let (tenant, state) = ("t".to_owned(), LineDeleteState::Processed);
    let request = LineDelete { id: 1, tenant, query, start_ns: 0, end_ns: 1, made_ms: 4_000, due_ms: 0, state };
    let mut export = Export::default();
    export.state.level = Level::THIRD;
    std::sync::Arc::make_mut(&mut export.state.line_deletes).adopt(request.clone());
    directory.write(&directory.tables_at(4_000), &encode_export(&export)).unwrap();
    for (skipped, state) in [(vec![], LineDeleteState::Hiding), (vec!["all".to_owned()], LineDeleteState::Cancelled)] {
        let (point, mut tables) = (Point::find(&directory, Some(3_000)).unwrap(), MetaState::default());
        let later = point.repeat_deletions(&mut tables, &skipped).unwrap();
        assert_eq!((&*later.known[0].query, later.has_traces()), ("2 traces", skipped.is_empty()));
        assert_eq!(tables.line_deletes.requests(), [LineDelete { state, ..request.clone() }]);
    }
}

#[test]
fn an_archive_of_level_2_gives_its_later_deletions_without_the_cancelled_ones() {
    use LineDeleteState::{Cancelled, Hidden, Hiding, Processed};
    let (_root, directory) = three_backups();
    let series =
        DeleteSeries { id: 9, tenant: "t".into(), matchers: vec![Matcher::equal("a", "b")], min_ms: 0, max_ms: 1 };
    directory.write_log(&log(0, 35, 6_000, encode_delete(&series))).unwrap();
    for (time_ms, requests) in [(4_000, [(1, Processed), (2, Hidden)]), (5_000, [(3, Cancelled), (4, Hidden)])] {
        let mut export = Export::default();
        export.state.level = Level::SECOND;
        for (id, state) in requests {
            let (tenant, query) = ("t".to_owned(), format!("q{id}"));
            let request = LineDelete { id, tenant, query, start_ns: 0, end_ns: 1, made_ms: time_ms, due_ms: 0, state };
            std::sync::Arc::make_mut(&mut export.state.line_deletes).adopt(request);
        }
        directory.write(&directory.tables_at(time_ms), &encode_export(&export)).unwrap();
    }
    let repeat = |at_ms, skipped: &str| {
        let (point, mut tables) = (Point::find(&directory, Some(at_ms)).unwrap(), MetaState::default());
        point.repeat_deletions(&mut tables, &[skipped.to_owned()]).map(|later| (later, tables))
    };
    let (later, tables) = repeat(3_000, "0000000000000004").unwrap();
    assert_eq!(later.known.iter().map(|known| &*known.query).collect::<Vec<_>>(), ["q1", "q4", r#"{a="b"}"#]);
    assert_eq!(
        tables.line_deletes.requests().iter().map(|r| r.state.clone()).collect::<Vec<_>>(),
        [Hiding, Cancelled, Cancelled, Cancelled]
    );
    assert_eq!((tables.deletes.len(), later.warnings.len()), (1, 0));
    let (later, tables) = repeat(2_000, "all").unwrap();
    assert!(tables.deletes.is_empty() && later.warnings[0].contains("gap"), "{later:?}");
    assert!(matches!(repeat(3_000, "7"), Err(BackupError::UnknownDeletion { .. })));
}

#[test]
fn a_repeated_deletion_ends_at_its_time_and_that_of_a_backfill_is_left_out() {
    let (_root, directory) = three_backups();
    for (index, given) in [(35, 0), (36, BACKFILL_ID)] {
        let (id, tenant) = (draw_deletion_id(given), "t".into());
        let series = DeleteSeries { id, tenant, matchers: Vec::new(), min_ms: 0, max_ms: i64::MAX };
        directory.write_log(&log(0, index, 6_000, encode_delete(&series))).unwrap();
    }
    let mut tables = MetaState::default();
    Point::find(&directory, None).unwrap().repeat_deletions(&mut tables, &[]).unwrap();
    let repeated = tables.deletes.values().map(|bytes| DeleteSeries::decode(&mut Reader::new(bytes)).unwrap().max_ms);
    assert_eq!(repeated.collect::<Vec<_>>(), [6_000]);
}

#[test]
fn damage_behind_the_newest_backup_leads_to_that_backup_unless_a_time_is_named() {
    for kind in 0..3 {
        let (_root, directory) = three_backups();
        NodeTails::default().add(&directory, &tail(0, 35, 4_000, &[])).unwrap();
        let file = LogFile { shard: 0, first: 25, end: 35 };
        let paths = [directory.tail(0), directory.log(file), directory.tables_at(3_500)];
        directory.write(&paths[kind], b"damage").unwrap();
        let choose = |at_ms| Point::choose(&directory, &RestoreWish { at_ms, ..RestoreWish::default() }, Level::THIRD);
        let chosen = choose(None).unwrap();
        assert_eq!(chosen.point.at_ms, 3_000);
        assert!(chosen.warnings[0].contains(paths[kind].to_str().unwrap()));
        assert!(choose(Some(3_900)).is_err());
    }
}
