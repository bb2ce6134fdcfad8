//! Columns never change an answer: every layout of the lines agrees with a pipeline that sees each line in turn.
use std::borrow::Cow;
use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::select;
use trine_store::level::Level;
use trine_store::model::{Labels, Value};

use super::memory::Layout;
use super::*;
use crate::logql::metadata_name;
use crate::logql::parser::parse_log;
use crate::logql::pipeline::{EntryLabels, Pipeline, Wanted};

const MS: i64 = 1_000_000;
const LINES: [&[u8]; 14] = [
    br#"{"level":"error","v":3,"msg":"connection refused"}"#,
    br#"{"level":"\u0065rror","v":"4"}"#,
    br#"{"level":"info","level":"error","v":0.1}"#,
    br#"{"a":{"level":"error"},"v":0.2,"user":"ann"}"#,
    br#"{"level":"error","v":7,"msg":"cut in the mid"#,
    br#"{"_entry":"level=error v=5 packed","user":"bob"}"#,
    br#"level=error v=0.7 msg="connection timeout""#,
    br#"level="err\x6fr" v=1e3 user=ann"#,
    b"level=info level=error v=x",
    b"level=\xffwarn v=2 connection\xfe refused",
    b"\x1b[31mlevel=\x1b[0merror v=6",
    b"GET /cart from 10.0.0.7 took 15ms",
    b"connection",
    b"",
];
const PIPELINES: [&str; 26] = [
    "",
    r#"|= "connection""#,
    r#"|= "connection" != "refused""#,
    r#"|= "connection refused" or " timeout""#,
    "|= \"connection\u{fffd} refused\"",
    r#"|~ "connection (refused|timeout)""#,
    r#"|> "GET <_> from <_> took <_>""#,
    r#"|= ip("10.0.0.0/8")"#,
    "| json",
    r#"| json | level="error""#,
    r#"| json | level=~"error|info" |= "v""#,
    r#"| json level="a.level" | level="error""#,
    r#"| logfmt | level="error""#,
    r#"| logfmt | level=" warn""#,
    r#"| logfmt | v > 1"#,
    r#"| logfmt | user="ann""#,
    r#"| logfmt | user_extracted="ann""#,
    r#"| user="ann""#,
    r#"| user!="ann" | drop user"#,
    r#"| host_name="h""#,
    r#"| attempt="2""#,
    r#"| level="warn" | keep s"#,
    r#"| unpack |= "packed" | logfmt | level="error""#,
    r#"| decolorize |= "level=error""#,
    r#"| line_format "{{.user}}" |= "ann""#,
    r#"| label_format level=user | level="ann""#,
];

fn rows() -> impl Strategy<Value = Vec<MemoryRow>> {
    let text = |key: &str, value: &str| (key.to_owned(), Value::Str(value.to_owned()));
    let metadata = vec![
        vec![],
        vec![text("user", "ann")],
        vec![text("user", "bob"), text("host.name", "h")],
        vec![text("host_name", "g"), ("attempt".to_owned(), Value::Int(2))],
        vec![text("attempt", "2"), text("level", "error")],
    ];
    let streams =
        vec![vec![("app", "x"), ("s", "0")], vec![("app", "x"), ("s", "1"), ("level", "warn")], vec![("app", "y")]];
    let row =
        (select(streams), 0i64..12, select(&LINES[..]), select(metadata)).prop_map(|(labels, ms, line, metadata)| {
            MemoryRow {
                labels: Labels::from_pairs(labels).unwrap(),
                time_ns: T0 * S + ms * MS,
                line: line.into(),
                metadata,
            }
        });
    // The end repeats the beginning, as after a retry.
    (proptest::collection::vec(row, 0..60), 0usize..20)
        .prop_map(|(rows, again)| [&rows[..], &rows[..again.min(rows.len())]].concat())
}

fn layouts() -> impl Strategy<Value = Layout> {
    let parts = select(vec![1, 3, 1000]);
    let levels = select(vec![Level::FIRST, Level::SECOND, Level::THIRD]);
    (1usize..20, 1usize..40, parts.clone(), parts, levels).prop_map(
        |(part_rows, granule_rows, freeze_parts, seal_parts, level)| Layout {
            part_rows,
            granule_rows,
            freeze_parts,
            seal_parts,
            level,
        },
    )
}

/// Time, line and labels of each distinct entry of `{app="x"}` that passes.
fn by_hand(rows: &[MemoryRow], stages: &str) -> Vec<(i64, String, BTreeMap<String, String>)> {
    let pipeline =
        Pipeline::compile(&parse_log(&format!("{{app=\"x\"}} {stages}")).unwrap().stages, Wanted::All).unwrap();
    let mut labels = EntryLabels::new(&Account::unbounded());
    let mut passed = Vec::new();
    for (at, row) in rows.iter().enumerate() {
        if row.labels.get("app") != Some("x") || rows[..at].contains(row) {
            continue;
        }
        labels.begin_stream(&row.labels);
        labels.begin_entry();
        for (key, value) in &row.metadata {
            labels.push_metadata(&metadata_name(key), if let Value::Str(text) = value { text } else { "2" });
        }
        let mut line: Cow<'_, str> = String::from_utf8_lossy(&row.line);
        if pipeline.process(&mut line, &mut labels, row.time_ns).unwrap() {
            let mut all = BTreeMap::new();
            labels.for_each(&mut |name, value| drop(all.insert(name.to_owned(), value.to_owned())));
            passed.push((row.time_ns, line.into_owned(), all));
        }
    }
    passed
}

fn node(rows: &[MemoryRow], layout: Layout) -> Arc<dyn Scatter> {
    Arc::new(Nodes(vec![vec![MemorySource { rows: rows.to_vec() }.stored(layout)]]))
}

proptest! {
    #[test]
    fn lines_agree_with_the_pipeline(rows in rows(), layout in layouts(), stages in select(&PIPELINES[..])) {
        let query = log_query(&format!("{{app=\"x\"}} {stages}"), T0 * S + MS, T0 * S + 11 * MS, 0, 999, Direction::Forward);
        let LogValue::Streams(streams) = block_on(query_range(&node(&rows, layout), &ctx(), &query)).unwrap().value else { panic!() };
        let mut found: Vec<_> = streams.iter().flat_map(|s| &s.entries).map(|e| (e.time_ns, e.line.clone())).collect();
        let inside = by_hand(&rows, stages).into_iter().filter(|e| (query.start_ns..query.end_ns).contains(&e.0));
        let mut expected: Vec<_> = inside.map(|(time_ns, line, _)| (time_ns, line)).collect();
        found.sort();
        expected.sort();
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn counts_agree_with_the_pipeline(rows in rows(), layout in layouts(), stages in select(&PIPELINES[..]), range in 1i64..6, step in 1i64..5) {
        let (node, passed) = (node(&rows, layout), by_hand(&rows, stages));
        // The second query may find tallies of the first one.
        for start_ns in [T0 * S, T0 * S + step * MS] {
            let text = format!("sum by (s) (count_over_time({{app=\"x\"}} {stages} | drop __error__, __error_details__ [{range}ms]))");
            let query = log_query(&text, start_ns, start_ns + 12 * MS, step, 1, Direction::Forward);
            let LogValue::Matrix(series) = block_on(query_range(&node, &ctx(), &query)).unwrap().value else { panic!() };
            let found = series.iter().flat_map(|one| one.points.iter().map(|(ms, count)| ((one.labels.get("s").unwrap(), *ms), *count)));
            let mut expected = BTreeMap::new();
            for end_ns in (start_ns..=query.end_ns).step_by((step * MS) as usize) {
                for (_, _, labels) in passed.iter().filter(|e| end_ns - range * MS < e.0 && e.0 <= end_ns) {
                    *expected.entry((labels["s"].as_str(), end_ns / MS)).or_default() += 1.0;
                }
            }
            prop_assert_eq!(found.collect::<BTreeMap<_, _>>(), expected);
        }
    }

    #[test]
    fn every_layout_gives_one_answer(rows in rows(), layout in layouts(), stages in select(&PIPELINES[..]), limit in 1usize..9) {
        let fresh = Layout { part_rows: 1000, granule_rows: 1, freeze_parts: 1000, seal_parts: 1000, level: Level::FIRST };
        let nodes = [node(&rows, fresh), node(&rows, layout)];
        let log = format!("{{app=\"x\"}} {stages}");
        let (clean, unwrapped) = (format!("{log} | drop __error__, __error_details__"), format!("{log} | logfmt | unwrap v | __error__=\"\""));
        let mut queries = vec![log.clone(), format!("count_over_time({clean} [5ms])"), format!("sum by (user) (bytes_over_time({clean} [20ms]))")];
        queries.extend(["sum", "avg", "min", "max", "first", "last"].map(|op| format!("{op}_over_time({unwrapped} [5ms])")));
        queries.push(format!("last_over_time({unwrapped} [5ms]) by (app)"));
        queries.push(format!("quantile_over_time(0.7, {unwrapped} [5ms]) by (app)"));
        for text in queries {
            let query = log_query(&text, T0 * S, T0 * S + 12 * MS, 4, limit, Direction::Backward);
            let [a, b] = nodes.each_ref().map(|node| format!("{:?}", block_on(query_range(node, &ctx(), &query)).map(|a| a.value)));
            prop_assert!(a.starts_with("Ok"), "{}: {}", text, a);
            prop_assert_eq!(a, b, "{}", text);
        }
    }
}
