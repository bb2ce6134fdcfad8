//! Columns of fields never change an answer: blocks of version 2 agree with those of version 1, whose lines are parsed.
use proptest::prelude::*;
use proptest::sample::select;
use trine_store::level::Level;
use trine_store::model::{Labels, Value};

use super::memory::Layout;
use super::*;

pub(super) const MS: i64 = 1_000_000;
const KEYS: [&str; 16] = [
    "level",
    "level",
    "v",
    "v",
    "v",
    "d",
    "user",
    "a",
    "a_v",
    "a.v",
    " v",
    "",
    "1x",
    "v_extracted",
    "__error__",
    r"\u0076",
];
const JSON_VALUES: [&str; 26] = [
    "1",
    "2",
    "1.50",
    "-0",
    "1e3",
    "500",
    r#""500""#,
    r#""7""#,
    r#""\u0037""#,
    r#""NaN""#,
    "1x",
    r#""1.5s""#,
    r#""2 kB""#,
    r#""error""#,
    r#""error""#,
    r#""\u0065rror""#,
    r#""a \"b\" \q""#,
    "\"\u{fffd}é\"",
    r#""""#,
    "null",
    "true",
    "{}",
    r#"[1,{"v":"]"}]"#,
    r#"{"v":3}"#,
    r#"{"level":"error","a":{"v":4}}"#,
    "x",
];
const LOGFMT_VALUES: [&str; 20] = [
    "1",
    "2",
    "1.50",
    "500",
    r#""500""#,
    "NaN",
    "1.5s",
    "2kB",
    "error",
    "error",
    r#""error""#,
    r#""err\x6fr""#,
    r#""a \"b\"""#,
    r#""\q""#,
    r#""7\n""#,
    "\u{fffd}é",
    "",
    r#""""#,
    "null",
    "a=b",
];
const PARSERS: [&str; 16] = [
    "| json",
    "| json",
    "| json",
    "| logfmt",
    "| logfmt",
    "| logfmt --strict",
    "| logfmt --keep-empty",
    "| json v, level",
    r#"| json v="d", user="d", level="a.level""#,
    r#"| json v="a[0]", d="a", level"#,
    r#"| json v="d", v="user""#,
    r#"| logfmt --strict v="d", level"#,
    r#"| logfmt v, d="v""#,
    r#"| user="ann" | drop level | json"#,
    r#"|= "v" | json"#,
    "| json | logfmt",
];
const FILTERS: [&str; 25] = [
    "",
    "",
    "",
    "",
    r#"| level="error""#,
    r#"| level!="error""#,
    r#"| level="a \"b\"""#,
    r#"|= "=err" or "rror\"""#,
    r#"|~ "(level|user).{1,3}error""#,
    r#"| level=~"error|500" |= "v""#,
    r#"| level_extracted="error""#,
    r#"| v_extracted="1""#,
    r#"| v >= 2"#,
    r#"| __error__="" | v < 500"#,
    r#"| __error__!="""#,
    r#"| d > 1s or user="ann""#,
    r#"| d >= 1kB, level="""#,
    r#"| a_v="3""#,
    r#"| _1x > 1"#,
    r#"| drop v="1" | v!="2""#,
    r#"| keep v, level | user="""#,
    r#"| label_format level=v | level="1""#,
    r#"| label_format v=d"#,
    r#"| level="error" | line_format "{{.v}}" |= "1""#,
    r#"| label_format user="{{__line__}}""#,
];
/// `LOG` stands for the selector with its stages, and `CLEAN` for the same without errors.
const QUERIES: [&str; 18] = [
    "LOG",
    "count_over_time(CLEAN [5ms])",
    "sum(count_over_time(LOG [5ms]))",
    "sum by (level, v) (count_over_time(CLEAN [5ms]))",
    "sum by (__error__) (count_over_time(LOG [5ms]))",
    "sum by (level_extracted, a_v, user) (rate(CLEAN [20ms]))",
    "sum without (d) (bytes_over_time(CLEAN [5ms]))",
    "sum by (user) (bytes_over_time(CLEAN [5ms]))",
    "sum(sum_over_time(LOG | unwrap v [5ms]))",
    r#"sum by (level) (sum_over_time(LOG | unwrap v | __error__="" [5ms]))"#,
    r#"max_over_time(CLEAN | unwrap v | __error__="" [5ms]) by (v)"#,
    r#"min_over_time(CLEAN | unwrap v | __error__="" | v > 1 [5ms]) by (s)"#,
    r#"avg_over_time(CLEAN | unwrap duration(d) | __error__="" [5ms])"#,
    r#"first_over_time(CLEAN | unwrap bytes(d) | __error__="" [5ms]) without (level)"#,
    r#"last_over_time(CLEAN | unwrap a_v | __error__="" [5ms]) by (app)"#,
    r#"quantile_over_time(0.7, CLEAN | unwrap v | __error__="" [5ms]) by (app)"#,
    r#"sum(sum_over_time(CLEAN | unwrap v_extracted | __error__="" [5ms]))"#,
    r#"absent_over_time(CLEAN | unwrap v | __error__="" [2ms])"#,
];

fn line() -> impl Strategy<Value = Vec<u8>> {
    let pairs = |values: &'static [&'static str]| prop::collection::vec((select(&KEYS[..]), select(values)), 0..5);
    let json = (pairs(&JSON_VALUES), select(&[",", " , "][..])).prop_map(|(pairs, comma)| {
        format!("{{{}}}", pairs.iter().map(|(key, value)| format!("\"{key}\":{value}")).collect::<Vec<_>>().join(comma))
    });
    let logfmt = pairs(&LOGFMT_VALUES).prop_map(|pairs| pairs.iter().map(|(k, v)| format!("{k}={v} ")).collect());
    // Some lines are cut, which may be inside a character.
    (prop_oneof![json, logfmt], 0usize..300).prop_map(|(line, cut)| line.as_bytes()[..cut.min(line.len())].to_vec())
}

fn rows() -> impl Strategy<Value = Vec<MemoryRow>> {
    let pair = |key: &str, value: &str| vec![(key.to_owned(), Value::Str(value.to_owned()))];
    let metadata = [vec![], vec![], pair("user", "ann"), pair("v", "9"), pair("level", "error")];
    let streams = [("s", "0"), ("s", "1"), ("level", "warn"), ("v", "8")];
    // Most sets of rows lack the last streams and metadata, because one clash turns some shortcuts off for a whole chunk.
    (1..=streams.len(), 1..=metadata.len()).prop_flat_map(move |(stream_count, metadata_count)| {
        let (stream, metadata) =
            (select(streams[..stream_count].to_vec()), select(metadata[..metadata_count].to_vec()));
        let row = (stream, 0i64..12, line(), metadata).prop_map(|(label, ms, line, metadata)| MemoryRow {
            labels: Labels::from_pairs([("app", "x"), label]).unwrap(),
            time_ns: T0 * S + ms * MS,
            line,
            metadata,
        });
        prop::collection::vec(row, 0..80)
    })
}

fn node(rows: &[MemoryRow], granule_rows: usize, seal_parts: usize, level: Level) -> Arc<dyn Scatter> {
    let layout = Layout { part_rows: 50, granule_rows, freeze_parts: 1, seal_parts, level };
    Arc::new(Alone(MemorySource { rows: rows.to_vec() }.stored(layout)))
}

/// One shard on one thread, so that both versions meet the same error first.
pub(super) struct Alone(pub(super) Arc<ShardView>);

impl Scatter for Alone {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        let limits = FragmentLimits::new(64 << 20, ctx.deadline, ctx.memory.clone());
        futures::stream::iter(crate::fragment_items(&fragment, &ctx.tenant, std::slice::from_ref(&self.0), &limits))
            .boxed()
    }
}

pub(super) fn answer(node: &Arc<dyn Scatter>, text: &str) -> Result<LogValue> {
    let query = log_query(text, T0 * S, T0 * S + 12 * MS, 4, 30, Direction::Backward);
    block_on(query_range(node, &ctx(), &query)).map(|answer| answer.value)
}

proptest! {
    #[test]
    fn columns_answer_as_parsers_do(
        rows in rows(),
        granule_rows in select(&[3, 12, 50][..]),
        seal_parts in select(&[1, 9][..]),
        pipelines in prop::collection::vec((select(&PARSERS[..]), select(&FILTERS[..])), 2),
    ) {
        let nodes = [node(&rows, granule_rows, 1, Level::FIRST), node(&rows, granule_rows, seal_parts, Level::SECOND)];
        for ((parser, filter), query) in pipelines.iter().flat_map(|pipeline| QUERIES.map(|query| (*pipeline, query))) {
            let text = query.replace("CLEAN", "LOG | drop __error__, __error_details__");
            let text = text.replace("LOG", &format!("{{app=\"x\"}} {parser} {filter}"));
            let [parsed, by_column] = nodes.each_ref().map(|node| answer(node, &text));
            prop_assert!(matches!(parsed, Ok(_) | Err(Error::Execution { .. })), "{}: {:?}", text, parsed);
            prop_assert_eq!(format!("{parsed:?}"), format!("{by_column:?}"), "{}", text);
        }
    }
}

#[test]
fn the_first_of_two_keys_with_one_name_gives_the_label() {
    let mut source = MemorySource::default();
    for line in ["a_v=1 a.v=2", "a.v=2 a_v=1", "a.v=2 a_v=1 x=0"] {
        source.push(&[("app", "x")], T0 * S + MS, line, &[]);
    }
    let query = r#"sum by (a_v) (count_over_time({app="x"} | logfmt [4ms]))"#;
    let Ok(LogValue::Matrix(series)) = answer(&node(&source.rows, 50, 1, Level::SECOND), query) else { panic!() };
    let counts: Vec<_> = series.iter().map(|one| (one.labels.get("a_v"), one.points[0].1)).collect();
    assert_eq!(counts, [(Some("1"), 1.0), (Some("2"), 2.0)]);
}

/// The queries have no room for the lines, so they pass only if they read columns.
#[test]
fn filters_groups_and_unwraps_do_not_read_the_lines() {
    let mut source = MemorySource::default();
    let padding = "x".repeat(900);
    for n in 0..1000 {
        let (time_ns, status) = (T0 * S + n, 200 + n % 4 * 100);
        let json = format!(r#"{{"id":"{n}{padding}","http":{{"status":{status}}},"took":"{n}ms"}}"#);
        source.push(&[("app", "json")], time_ns, &json, &[]);
        source.push(&[("app", "logfmt")], time_ns, &format!("id={n}{padding} status={status} size={n}"), &[]);
    }
    let at = |level| {
        let layout = Layout { part_rows: 100, granule_rows: 1000, freeze_parts: 99, seal_parts: 20, level };
        Arc::new(Alone(source.stored(layout))) as Arc<dyn Scatter>
    };
    let nodes = [at(Level::FIRST), at(Level::SECOND)];
    for (text, expected) in [
        (r#"sum(count_over_time({app="json"} | json | http_status >= 500 [1s]))"#, "{} 250"),
        (r#"max(max_over_time({app="json"} | json | http_status="200" | unwrap duration(took) [1s]))"#, "{} 0.996"),
        (
            r#"topk(1, sum by (status) (sum_over_time({app="logfmt"} | logfmt | unwrap size [1s])))"#,
            r#"{status="500"} 125250"#,
        ),
        (r#"count_over_time({app="logfmt"} | logfmt | status > 500 | line_format "{{.id}}" [1s])"#, ""),
    ] {
        let query =
            LogInstant { query: text.to_owned(), time_ns: T0 * S + MS, limit: 1, direction: Direction::Forward };
        let [parsed, by_column] = nodes.each_ref().map(|node| {
            let bytes_max = crate::memory::FRAGMENT_BYTES + (500 << 10);
            let memory = crate::memory::QueryMemory::new(bytes_max, bytes_max).account();
            block_on(instant(node, &QueryContext { memory, ..ctx() }, &query))
        });
        assert!(parsed.is_err(), "{text}");
        assert_eq!(show(by_column), expected, "{text}");
    }
}
