//! Counts, bounds and the observed time of tables.
use super::*;

const BYTES_MAX: usize = 32 << 20;

fn read(notes: &Notes, tenants: &str, query: &str) {
    notes.note(tenants, Who::rule("r"), Language::PromQl, query, 7);
}

fn counts(notes: &Notes, tenant: &str) -> Vec<u64> {
    notes.sheet(tenant, 9, false).notes.iter().map(|note| note.count).collect()
}

#[test]
fn reads_during_a_write_stay_for_the_next_table() {
    let notes = Notes::new(BYTES_MAX);
    notes.begin(1);
    ["a", "a", "sum(a)", "b{__tenant_id__=`t`}"].iter().for_each(|query| read(&notes, "t|u", query));
    assert_eq!((counts(&notes, "t"), counts(&notes, "u")), (vec![3, 1], vec![3]));
    let stored = notes.sheet("t", 8, true);
    ["b", "b", "c"].iter().for_each(|query| read(&notes, "t", query));
    notes.forget("t", &stored, 8);
    read(&notes, "t", "a");
    assert_eq!(counts(&notes, "t"), [2, 1, 1]);
    assert_eq!(notes.new_tenants(), ["u"]);
    // An idle tenant gets one more table, which closes its run.
    for tenants in [2, 1] {
        notes.forget("t", &notes.sheet("t", 9, true), 9);
        assert_eq!(notes.tenants().len(), tenants);
    }
}

#[test]
fn a_full_queue_loses_no_read_and_a_sheet_empties_it() {
    let notes = Notes::new(BYTES_MAX);
    (0..1000).for_each(|number| read(&notes, "tü", &format!("a #{number:1000}")));
    assert!((QUEUE_BYTES_MAX - 1100..=QUEUE_BYTES_MAX).contains(&notes.lock().queue.bytes()));
    assert_eq!(counts(&notes, "tü"), [1000]);
    assert_eq!(notes.lock().queue.bytes(), 0);
}

#[test]
fn a_sheet_has_the_batch_that_another_thread_parses() {
    let notes = Notes::new(BYTES_MAX);
    (0..4000).for_each(|number| read(&notes, "t", &format!("a + {number}")));
    std::thread::scope(|scope| {
        scope.spawn(|| notes.parse_queue());
        while !notes.lock().queue.is_empty() {
            std::thread::yield_now();
        }
        assert_eq!(counts(&notes, "t"), [4000]);
    });
}

#[test]
fn values_of_labels_never_fill_a_table_but_names_do() {
    let notes = Notes::new(BYTES_MAX);
    for number in 0..=TENANT.notes {
        read(&notes, "values", &format!("a{{pod=`{number}`}}"));
        read(&notes, "names", &format!("a{number}"));
    }
    let sheets = ["values", "names"].map(|tenant| notes.sheet(tenant, 9, false));
    assert_eq!(sheets.map(|sheet| (sheet.notes.len(), sheet.overflow_ms)), [(5001, 0), (10_000, 7)]);
}

#[test]
fn all_tenants_together_have_a_bound() {
    let notes = Notes::new(BYTES_MAX);
    let large = Who::rule("r").notes("t", Language::PromQl, &"a".repeat(8000), 7);
    (0..=TENANTS_MAX).for_each(|tenant| notes.lock().learn(&tenant.to_string(), 1, large.clone(), 7));
    assert!((BYTES_MAX - 9000..=BYTES_MAX).contains(&notes.lock().bytes));
    assert_eq!(notes.tenants().len(), TENANTS_MAX);
    assert_eq!(notes.sheet(&TENANTS_MAX.to_string(), 9, false).overflow_ms, 7);
}

#[test]
fn a_stopped_cluster_and_the_hour_before_a_kill_are_not_observed() {
    let run = |(from, to, is_open): (i64, i64, bool)| Run { from_ms: from * HOUR_MS, to_ms: to * HOUR_MS, is_open };
    let runs = [(0, 10, false), (0, 9, true), (1, 4, true), (20, 25, false)].map(run).to_vec();
    let mut table = Table::default();
    table.merge(Sheet { runs, ..Sheet::default() }, 0, TENANT);
    assert_eq!([0, 8].map(|since| table.observed_ms(since * HOUR_MS, 25 * HOUR_MS) / HOUR_MS), [14, 7]);
}
