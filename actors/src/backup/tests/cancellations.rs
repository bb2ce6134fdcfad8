//! A request that is open at the restored time, which is 3 s. Its cancel window ends at 5 s.

use std::sync::Arc;

use trine_store::entry::{Stamp, encode_delete_lines};
use trine_store::limits::{DeleteStep, LinesStep};
use trine_store::model::tenant::Companion;

use super::*;
use crate::meta::LineDeleteState::{self, Cancelled, Hiding, Processed};
use crate::meta::{Command, LineDelete, LineDeleteChange, MetaState};

const ID: &str = "0000000000000001";

fn request(id: u64, state: LineDeleteState) -> LineDelete {
    let (tenant, query) = ("t".to_owned(), "q".to_owned());
    LineDelete { id, tenant, query, start_ns: 0, end_ns: 1, made_ms: 2_500, due_ms: 5_000, state }
}

fn table(changes: u64, requests: Vec<LineDelete>) -> MetaState {
    let mut state = MetaState { level: Level::THIRD, ..MetaState::default() };
    for _ in 0..changes {
        state.apply(Command::ChangeLineDeletes(LineDeleteChange::Forget { id: 0 }));
    }
    requests.into_iter().for_each(|request| Arc::make_mut(&mut state.line_deletes).adopt(request));
    state
}

fn full() -> Vec<LineDelete> {
    vec![LineDelete { query: "q".repeat(500 << 10), ..request(9, Processed) }]
}

#[test]
fn an_open_request_is_listed_and_ends_only_if_it_was_cancelled_or_is_named() {
    for (case, time_ms, later, skipped, expected) in [
        ("cancelled", 4_000, table(2, vec![request(1, Cancelled)]), "all", Cancelled),
        ("gone", 6_000, table(3, vec![]), "all", Cancelled),
        ("gone and named", 6_000, table(3, vec![]), ID, Cancelled),
        ("gone during the cut", 2_999, table(3, vec![]), "all", Cancelled),
        ("gone from a full table within its window", 4_000, table(3, full()), "all", Cancelled),
        ("perhaps processed and forgotten", 6_000, table(3, full()), "all", Hiding),
        ("missing in an older table", 3_001, table(0, vec![]), "all", Hiding),
        ("processed", 6_000, table(3, vec![request(1, Processed)]), "all", Hiding),
        ("processed and named", 6_000, table(3, vec![request(1, Processed)]), ID, Cancelled),
    ] {
        let (_root, directory) = three_backups();
        let export = Export { state: later, ..Export::default() };
        directory.write(&directory.tables_at(time_ms), &encode_export(&export)).unwrap();
        let repeat = LineDelete { tenant: Companion::Kept.of("t"), ..request(2, Hiding) };
        let mut tables = table(1, vec![request(1, Hiding), repeat]);
        let point = Point::find(&directory, Some(3_000)).unwrap();
        let listed = point.repeat_deletions(&mut tables, &[skipped.to_owned()]).unwrap().known.remove(0);
        assert_eq!((&*listed.id, listed.is_open, listed.is_skipped), (ID, true, expected == Cancelled), "{case}");
        assert_eq!([1, 2].map(|id| &tables.line_deletes.get(id).unwrap().state), [&expected; 2], "{case}");
    }
}

#[test]
fn the_steps_in_the_logs_settle_a_request_that_the_tables_miss() {
    use DeleteStep::{Cancel, Hide};
    let open = || vec![request(1, LineDeleteState::Hidden)];
    for (case, restored, steps, later, expected) in [
        ("made and cancelled between two tables", vec![], vec![Hide, Cancel], Some(vec![]), Some(Cancelled)),
        ("cancelled in a gap of the logs", vec![], vec![Hide], Some(vec![]), Some(Cancelled)),
        ("made after the last table", vec![], vec![Hide], None, Some(Hiding)),
        ("made and cancelled after the last table", vec![], vec![Hide, Cancel], None, Some(Cancelled)),
        ("cancelled after the last table", open(), vec![Cancel], None, Some(Cancelled)),
        ("cancelled in a full table", open(), vec![Cancel], Some(full()), Some(Cancelled)),
        ("processed and forgotten", open(), vec![Hide], Some(full()), Some(Hiding)),
        ("perhaps processed long ago", vec![], vec![Hide], Some(full()), None),
    ] {
        let (_root, directory) = three_backups();
        for (index, step) in (40_u64..).zip(steps) {
            let mut entry = encode_delete_lines(&LinesStep { step, delete: request(1, Hiding).lines() });
            Stamp { time_ms: 3_000 + index, splits: 0 }.put(&mut entry);
            directory.note_deletion(0, index, &entry, Level::FOURTH).unwrap();
        }
        if let Some(later) = later {
            let export = Export { state: table(3, later), ..Export::default() };
            directory.write(&directory.tables_at(6_000), &encode_export(&export)).unwrap();
        }
        let mut tables = table(1, restored);
        Point::find(&directory, Some(3_000)).unwrap().repeat_deletions(&mut tables, &[]).unwrap();
        assert_eq!(tables.line_deletes.get(1).map(|request| request.state.clone()), expected, "{case}");
    }
}
