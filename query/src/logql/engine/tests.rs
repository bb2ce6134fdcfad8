//! Whole queries over shards in memory: several nodes, several shards a node.
mod agreement;
mod columns;
mod deleted;
mod fields;
mod memory;
mod sets;
mod slices;
mod templates;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::executor::block_on;
use futures::stream::BoxStream;
use trine_store::shard::ShardView;

use self::memory::{MemoryRow, MemorySource};
use crate::error::{Error, Result};
use crate::fragment::{Fragment, FragmentLimits};
use crate::helpers::Helpers;
use crate::logql::local::run;
use crate::logql::{
    Direction, LogAnswer, LogInstant, LogQuery, LogValue, SeriesLimit, VolumeBy, VolumeQuery, index_stats,
    index_volume, instant, label_values, labels, query_range, query_range_within, series,
};
use crate::memory::Account;
use crate::scatter::{Item, QueryContext, Restrictions, Scatter, ShardAnswer};

const S: i64 = 1_000_000_000;
/// Start of the data in seconds.
const T0: i64 = 1_700_000_000;

/// Nodes of shards; runs every fragment on each node.
struct Nodes(Vec<Vec<Arc<ShardView>>>);

impl Nodes {
    fn of(nodes: Vec<Vec<MemorySource>>) -> Self {
        Self(nodes.iter().map(|shards| shards.iter().map(MemorySource::view).collect()).collect())
    }

    fn run(&self, ctx: &QueryContext, fragment: &Fragment) -> Vec<Result<Item>> {
        let mut items = Vec::new();
        let limits = FragmentLimits::new(64 << 20, ctx.deadline, ctx.memory.clone()).with_helpers(Helpers::new(2));
        let mut shard = 0;
        for node in &self.0 {
            let mut frames = Vec::new();
            let ran = run(&fragment.payload, &ctx.tenant, node, &limits, &mut |frame| {
                assert!(frame.len() < 4 << 20);
                frames.push(frame);
                Ok(())
            });
            items.extend(frames.into_iter().map(|f| Ok(Item::Frame(f))));
            if let Err(error) = ran {
                items.push(Err(error));
            }
            for _ in node {
                items.push(Ok(Item::ShardDone(ShardAnswer {
                    shard,
                    node: "n".into(),
                    replica: 1,
                    position: 1,
                    error: None,
                    fetched: Default::default(),
                })));
                shard += 1;
            }
        }
        items
    }
}

impl Scatter for Nodes {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        futures::stream::iter(self.run(ctx, &fragment)).boxed()
    }
}

fn ctx() -> QueryContext {
    QueryContext::new(
        Arc::from("t"),
        Restrictions::NONE,
        Instant::now() + Duration::from_secs(60),
        Account::unbounded(),
    )
}

/// Two nodes, three shards: api and db streams, one entry each ten seconds for two minutes.
fn shop() -> Arc<dyn Scatter> {
    let mut shards = vec![MemorySource::default(); 3];
    for i in 0..12 {
        let time = (T0 + 10 * i) * S;
        let json =
            format!(r#"{{"status":{},"took":"{}ms","size":"{}KB"}}"#, if i % 3 == 0 { 500 } else { 200 }, i * 10, i);
        shards[0].push(&[("app", "api"), ("pod", "a")], time, &json, &[("trace_id", "t1")]);
        shards[1].push(&[("app", "api"), ("pod", "b")], time, "status=200 v=3", &[]);
        shards[2].push(&[("app", "db")], time, &format!("v={i}"), &[]);
    }
    let second = shards.split_off(2);
    Arc::new(Nodes::of(vec![shards, second]))
}

fn at(scatter: &Arc<dyn Scatter>, query: &str, seconds: i64) -> Result<LogAnswer> {
    let query =
        LogInstant { query: query.to_owned(), time_ns: seconds * S, limit: 100, direction: Direction::Backward };
    block_on(instant(scatter, &ctx(), &query))
}

fn over(scatter: &Arc<dyn Scatter>, query: &str, start: i64, end: i64, step: i64) -> Result<LogAnswer> {
    block_on(query_range(scatter, &ctx(), &log_query(query, start * S, end * S, step * 1000, 1000, Direction::Forward)))
}

fn log_query(query: &str, start_ns: i64, end_ns: i64, step_ms: i64, limit: usize, direction: Direction) -> LogQuery {
    LogQuery { query: query.to_owned(), start_ns, end_ns, step_ms, interval_ns: 0, limit, direction }
}

fn show(answer: Result<LogAnswer>) -> String {
    match answer.map(|a| a.value) {
        Err(error) => error.to_string().lines().next().unwrap_or("").to_owned(),
        Ok(LogValue::Scalar(_, value)) => value.to_string(),
        Ok(LogValue::Vector(samples)) => {
            samples.iter().map(|s| format!("{} {}", s.labels, s.value)).collect::<Vec<_>>().join("; ")
        }
        Ok(LogValue::Matrix(series)) => series
            .iter()
            .map(|s| {
                let points: Vec<_> = s.points.iter().map(|(t, v)| format!("{}:{v}", t / 1000 - T0)).collect();
                format!("{} {}", s.labels, points.join(" "))
            })
            .collect::<Vec<_>>()
            .join("; "),
        Ok(LogValue::Streams(streams)) => streams
            .iter()
            .map(|s| {
                let lines: Vec<_> = s.entries.iter().map(|e| format!("{}:{}", e.time_ns / S - T0, e.line)).collect();
                format!("{} {}", s.labels, lines.join(" "))
            })
            .collect::<Vec<_>>()
            .join("; "),
    }
}

#[test]
fn grafanas_health_query_answers_at_any_time() {
    for seconds in [0, T0, 4_000_000_000] {
        let answer = at(&shop(), "vector(1)+vector(1)", seconds).unwrap();
        let LogValue::Vector(samples) = answer.value else { panic!("no vector") };
        assert_eq!(samples.len(), 1);
        assert_eq!((samples[0].labels.is_empty(), samples[0].time_ms, samples[0].value), (true, seconds * 1000, 2.0));
    }
}

#[test]
fn instant_queries() {
    let shop = shop();
    let end = T0 + 60;
    for (query, expected) in [
        // Windows exclude their start: entries at 10, 20, … 60 but not at 0.
        ("count_over_time({app=\"db\"}[1m])", r#"{app="db"} 6"#),
        ("count_over_time({app=\"db\"}[1m] offset 10s)", r#"{app="db"} 6"#),
        ("count_over_time({app=\"db\"}[1m] offset -1h)", ""),
        ("rate({app=\"db\"}[1m])", r#"{app="db"} 0.1"#),
        ("sum(count_over_time({app=~\".+\"}[1m]))", "{} 18"),
        ("sum by (app) (count_over_time({app=~\".+\"}[1m]))", r#"{app="api"} 12; {app="db"} 6"#),
        ("sum without (app, trace_id) (count_over_time({app=\"api\"}[1m]))", r#"{pod="a"} 6; {pod="b"} 6"#),
        ("count_over_time({app=\"api\", pod=\"a\"}[1m])", r#"{app="api", pod="a", trace_id="t1"} 6"#),
        ("count by (app) (rate({app=~\".+\"}[1m]))", r#"{app="api"} 2; {app="db"} 1"#),
        ("bytes_over_time({app=\"db\"}[20s])", r#"{app="db"} 6"#),
        ("bytes_rate({app=\"db\"}[20s])", r#"{app="db"} 0.3"#),
        ("sum by (status) (count_over_time({pod=\"a\"} | json [1m]))", r#"{status="200"} 4; {status="500"} 2"#),
        ("sum(count_over_time({pod=\"a\"} | json | took >= 50ms [1m]))", "{} 2"),
        ("sum(count_over_time({pod=\"a\"} | json | size < 2KB [1m]))", "{} 1"),
        ("avg_over_time({app=\"db\"} | logfmt | unwrap v [1m])", r#"{app="db"} 3.5"#),
        ("sum_over_time({app=\"db\"} | logfmt | unwrap v [1m])", r#"{app="db"} 21"#),
        ("rate({app=\"db\"} | logfmt | unwrap v [1m])", r#"{app="db"} 0.35"#),
        ("min_over_time({app=\"db\"} | logfmt | unwrap v [1m])", r#"{app="db"} 1"#),
        ("max_over_time({app=\"db\"} | logfmt | unwrap v [1m]) by ()", "{} 6"),
        ("first_over_time({app=\"db\"} | logfmt | unwrap v [1m])", r#"{app="db"} 1"#),
        ("last_over_time({app=\"db\"} | logfmt | unwrap v [1m])", r#"{app="db"} 6"#),
        ("stdvar_over_time({app=\"db\"} | logfmt | unwrap v [20s])", r#"{app="db"} 0.25"#),
        ("quantile_over_time(0.5, {app=\"db\"} | logfmt | unwrap v [1m])", r#"{app="db"} 3.5"#),
        ("max(max_over_time({pod=\"a\"} | json | unwrap duration(took) [1m]))", "{} 0.06"),
        ("sum(sum_over_time({pod=\"a\"} | json | unwrap bytes(size) [20s]))", "{} 11000"),
        ("sum(sum_over_time({app=~\"db|api\"} | logfmt | unwrap v [20s]))", "{} 17"),
        ("absent_over_time({app=\"none\", pod=~\".+\"}[1m])", r#"{app="none"} 1"#),
        ("absent_over_time({app=\"db\"}[1m])", ""),
        ("topk(1, sum by (app) (count_over_time({app=~\".+\"}[1m])))", r#"{app="api"} 12"#),
        ("bottomk(1, sum by (app) (count_over_time({app=~\".+\"}[1m])))", r#"{app="db"} 6"#),
        ("sort(sum by (app) (count_over_time({app=~\".+\"}[1m])))", r#"{app="db"} 6; {app="api"} 12"#),
        (
            "sort_desc(count_over_time({app=~\".+\"}[1m])) / 2",
            "{app=\"api\", pod=\"a\", trace_id=\"t1\"} 3; {app=\"api\", pod=\"b\"} 3; {app=\"db\"} 3",
        ),
        ("sort_desc(sum by (app) (count_over_time({app=~\".+\"}[1m]))) / 2", r#"{app="api"} 6; {app="db"} 3"#),
        ("sort_desc(sum by (app) (count_over_time({app=~\".+\"}[1m])))", r#"{app="api"} 12; {app="db"} 6"#),
        ("stddev(sum by (app) (count_over_time({app=~\".+\"}[1m])))", "{} 3"),
        ("2 * count_over_time({app=\"db\"}[1m]) + 1", r#"{app="db"} 13"#),
        ("count_over_time({app=\"db\"}[1m]) > 6", ""),
        ("count_over_time({app=\"db\"}[1m]) >= bool 6", r#"{app="db"} 1"#),
        ("5 < count_over_time({app=\"db\"}[1m])", r#"{app="db"} 6"#),
        (
            "sum by (app) (count_over_time({app=~\".+\"}[1m])) / sum by (app) (count_over_time({app=~\".+\"}[20s]))",
            r#"{app="api"} 3; {app="db"} 3"#,
        ),
        (
            "sum by (app, pod) (count_over_time({app=~\".+\"}[1m])) / on (app) group_left () sum by (app) (count_over_time({app=~\".+\"}[1m]))",
            r#"{app="api", pod="a"} 0.5; {app="api", pod="b"} 0.5; {app="db"} 1"#,
        ),
        (
            "sum by (app) (count_over_time({app=\"db\"}[1m])) + on (app) sum by (app, pod) (count_over_time({app=~\".+\"}[1m]))",
            r#"{app="db"} 12"#,
        ),
        (
            "sum by (app) (count_over_time({app=\"api\"}[1m])) + on (app) sum by (app, pod) (count_over_time({app=~\".+\"}[1m]))",
            "found duplicate series on the right hand-side for the match group {app=\"api\"};many-to-many matching not allowed: matching labels must be unique on one side",
        ),
        ("sum(count_over_time({app=\"none\"}[1m])) or vector(0)", "{} 0"),
        ("count_over_time({app=\"db\"}[1m]) and on (app) sum by (app) (rate({app=\"api\"}[1m]))", ""),
        ("count_over_time({app=\"db\"}[1m]) unless vector(1)", r#"{app="db"} 6"#),
        (
            "label_replace(sum by (app) (count_over_time({app=\"db\"}[1m])), \"x\", \"<$1>\", \"app\", \"(.).*\")",
            r#"{app="db", x="<d>"} 6"#,
        ),
        (
            r#"label_replace(count_over_time({app=~"(?P<n>x)|(?P<n>db)"}[1m]), "x", "$n", "app", "(?P<n>a).*|(?P<n>d).*")"#,
            r#"{app="db", x="d"} 6"#,
        ),
        ("1 + 2 * 3", "7"),
        ("vector(2) > 1", "{} 2"),
        ("sum(count_over_time({app=~\".+\"} | drop pod, app [1m]))", "{} 18"),
        (
            "max_over_time({app=~\".+\"} | logfmt | unwrap v | __error__=\"\" [20s]) by (app)",
            r#"{app="api"} 3; {app="db"} 6"#,
        ),
        ("sum(count_over_time({pod=\"b\"} | json [1m]))", "{} 6"),
        (
            "count_over_time({pod=\"b\"} | json [1m])",
            "pipeline error: 'JSONParserErr' for series: '{__error__=\"JSONParserErr\", __error_details__=\"Value looks like object, but can't find closing '}' symbol\", app=\"api\", pod=\"b\"}'.",
        ),
        ("sum(count_over_time({pod=\"b\"} | json | __error__=\"\" [1m])) or vector(0)", "{} 0"),
        ("sum(count_over_time({pod=\"b\"} | json | __error__!=\"\" [1m]))", "{} 6"),
        (
            "sum by (__error__) (count_over_time({pod=\"b\"} | json | __error__!=\"\" [1m]))",
            r#"{__error__="JSONParserErr"} 6"#,
        ),
        ("sum(count_over_time({pod=\"b\"} | json | drop __error__, __error_details__ [1m]))", "{} 6"),
        (
            "sum_over_time({app=\"db\"} | unwrap app [1m])",
            "pipeline error: 'SampleExtractionErr' for series: '{__error__=\"SampleExtractionErr\", __error_details__=\"strconv.ParseFloat: parsing \\\"db\\\": invalid syntax\", app=\"db\"}'.",
        ),
        ("sum_over_time({app=\"db\"} | unwrap app | __error__=\"\" [1m])", ""),
        ("rate_counter({app=\"db\"} | logfmt | unwrap v [1m])", r#"{app="db"} 0.1"#),
        ("approx_topk(2, count_over_time({app=\"db\"}[1m]))", r#"{app="db"} 6"#),
        (
            "{app=\"db\"}",
            "log queries are not supported as an instant query type, please change your query to a range query type",
        ),
    ] {
        assert_eq!(show(at(&shop, query, end)), expected, "{query}");
    }
}

#[test]
fn range_queries() {
    let shop = shop();
    for (query, expected) in [
        ("count_over_time({app=\"db\"}[30s])", r#"{app="db"} 0:1 30:3 60:3 90:3 120:2"#),
        ("sum(count_over_time({app=\"db\"} |= \"1\" [30s]))", "{} 30:1 120:2"),
        ("quantile_over_time(1, {app=\"db\"} | logfmt | unwrap v [30s])", r#"{app="db"} 0:0 30:3 60:6 90:9 120:11"#),
        ("absent_over_time({app=\"db\"} |= \"11\" [30s])", r#"{app="db"} 0:1 30:1 60:1 90:1"#),
        ("1 + 1", "{} 0:2 30:2 60:2 90:2 120:2"),
        (
            "topk(1, sum by (app) (sum_over_time({app=~\".+\"} | logfmt | unwrap v [30s])))",
            r#"{app="api"} 0:3 30:9; {app="db"} 60:15 90:24 120:21"#,
        ),
    ] {
        assert_eq!(show(over(&shop, query, T0, T0 + 120, 30)), expected, "{query}");
    }
}

#[test]
fn log_queries() {
    let shop = shop();
    for (query, expected) in [
        ("{app=\"db\"} |= \"1\"", r#"{app="db"} 10:v=1 100:v=10"#),
        ("{app=\"db\"} | logfmt | v > 8 | line_format \"<{{.v}}>\"", r#"{app="db"} 90:<9> 100:<10>"#),
        ("{app=\"nobody\"}", ""),
    ] {
        // The end is exclusive: nothing of second 110.
        assert_eq!(show(over(&shop, query, T0, T0 + 110, 1)), expected, "{query}");
    }
    let backward = log_query("{app=~\".+\"}", T0 * S, (T0 + 110) * S, 0, 4, Direction::Backward);
    let answer = block_on(query_range(&shop, &ctx(), &backward)).unwrap();
    assert_eq!(answer.stats.entries_returned, 4);
    assert_eq!(answer.stats.shards, 3);
    assert_eq!(answer.completeness.shards.len(), 3);
    assert!(answer.stats.lines_processed >= 4 && answer.stats.bytes_processed > 0);
    let LogValue::Streams(streams) = answer.value else { panic!("no streams") };
    let newest: Vec<_> = streams.iter().flat_map(|s| &s.entries).map(|e| e.time_ns / S - T0).collect();
    assert_eq!(newest.iter().filter(|t| **t == 100).count(), 3);
    assert_eq!(newest.iter().filter(|t| **t == 90).count(), 1);

    let thinned = LogQuery {
        interval_ns: 30 * S,
        limit: 10,
        ..log_query("{app=\"db\"}", T0 * S, (T0 + 110) * S, 0, 0, Direction::Forward)
    };
    assert_eq!(show(block_on(query_range(&shop, &ctx(), &thinned))), r#"{app="db"} 0:v=0 30:v=3 60:v=6 90:v=9"#);
}

/// Lines that share a timestamp, in streams of several shards.
#[test]
fn backward_is_forward_turned_round_also_among_equal_times() {
    let mut shards = vec![MemorySource::default(); 2];
    for (shard, app, time, line) in [
        (0, "a", 0, "a1"),
        (1, "b", 0, "b1"),
        (0, "a", 0, "a2"),
        (1, "b", 0, "b2"),
        (0, "a", 0, "a3"),
        (1, "b", 5, "b3"),
    ] {
        shards[shard].push(&[("app", app)], (T0 + time) * S, line, &[]);
    }
    let scatter: Arc<dyn Scatter> = Arc::new(Nodes::of(vec![shards.split_off(1), shards]));
    for (direction, limit, interval_s, expected) in [
        // Among streams, the hash of their labels decides, in both directions.
        (Direction::Forward, 1, 0, "b1"),
        (Direction::Forward, 3, 0, "a1 b1 b2"),
        (Direction::Forward, 9, 0, "a1 a2 a3 b1 b2 b3"),
        (Direction::Forward, 9, 5, "b1 b3"),
        (Direction::Backward, 1, 0, "b3"),
        (Direction::Backward, 2, 0, "b3 b2"),
        (Direction::Backward, 4, 0, "a3 b3 b2 b1"),
        (Direction::Backward, 9, 0, "a3 a2 a1 b3 b2 b1"),
        (Direction::Backward, 9, 5, "b3 b2"),
        // The limit counts lines before the interval takes some away.
        (Direction::Backward, 1, 5, "b3"),
    ] {
        let query = LogQuery {
            interval_ns: interval_s * S,
            ..log_query("{app=~\".+\"}", T0 * S, (T0 + 10) * S, 0, limit, direction)
        };
        let LogValue::Streams(streams) = block_on(query_range(&scatter, &ctx(), &query)).unwrap().value else {
            panic!("no streams")
        };
        let lines: Vec<&str> = streams.iter().flat_map(|s| &s.entries).map(|e| e.line.as_str()).collect();
        assert_eq!(lines.join(" "), expected, "{direction:?}, limit {limit}, interval {interval_s}");
    }
}

#[test]
fn entries_of_one_time_with_other_labels_come_in_the_order_of_the_labels() {
    let mut shard = MemorySource::default();
    for (line, metadata) in
        [("1", &[][..]), ("2", &[("m", "a")]), ("3", &[]), ("4", &[("m", "b")]), ("5", &[("m", "a")])]
    {
        shard.push(&[("app", "x")], T0 * S, line, metadata);
    }
    let scatter: Arc<dyn Scatter> = Arc::new(Nodes::of(vec![vec![shard]]));
    for (direction, expected) in [(Direction::Forward, "2 5 4 1 3"), (Direction::Backward, "5 2 4 3 1")] {
        let query = log_query("{app=\"x\"}", T0 * S, (T0 + 1) * S, 0, 5, direction);
        let LogValue::Streams(streams) = block_on(query_range(&scatter, &ctx(), &query)).unwrap().value else {
            panic!("no streams")
        };
        let lines: Vec<&str> = streams[0].entries.iter().map(|e| e.line.as_str()).collect();
        assert_eq!(lines.join(" "), expected, "{direction:?}");
    }
}

#[test]
fn entries_carry_metadata_and_parsed_labels_apart() {
    let answer = over(&shop(), "{pod=\"a\"} | json | status=500", T0, T0 + 10, 1).unwrap();
    let LogValue::Streams(streams) = answer.value else { panic!("no streams") };
    let entry = &streams[0].entries[0];
    assert_eq!(streams[0].labels.to_string(), r#"{app="api", pod="a"}"#);
    assert_eq!(entry.structured_metadata, [("trace_id".to_owned(), "t1".to_owned())]);
    let parsed: Vec<_> = entry.parsed.iter().map(|(n, v)| format!("{n}={v}")).collect();
    assert_eq!(parsed, ["size=0KB", "status=500", "took=0ms"]);
}

#[test]
fn calls_about_streams() {
    let (shop, ctx) = (shop(), ctx());
    let (start, end) = (T0 * S, (T0 + 120) * S);
    assert_eq!(block_on(labels(&shop, &ctx, None, start, end)).unwrap().value, ["app", "pod"]);
    assert_eq!(block_on(labels(&shop, &ctx, Some("{app=\"db\"}"), start, end)).unwrap().value, ["app"]);
    assert!(block_on(labels(&shop, &ctx, None, 0, 1)).unwrap().value.is_empty());
    assert_eq!(block_on(label_values(&shop, &ctx, "app", None, start, end)).unwrap().value, ["api", "db"]);
    let sets =
        [crate::logql::parse_selector("{pod=\"a\"}").unwrap(), crate::logql::parse_selector("{app=\"db\"}").unwrap()];
    let found = block_on(series(&shop, &ctx, &sets, start, end)).unwrap().value;
    assert_eq!(found.iter().map(|l| l.to_string()).collect::<Vec<_>>(), [r#"{app="api", pod="a"}"#, r#"{app="db"}"#]);
    assert_eq!(block_on(series(&shop, &ctx, &[], start, end)).unwrap().value.len(), 3);
    let stats = block_on(index_stats(&shop, &ctx, "{app=\"db\"}", start, end)).unwrap().value;
    assert_eq!((stats.streams, stats.entries, stats.bytes), (1, 12, 38));

    let volume = |query: &str, by, targets: &[&str], step_ms| {
        let query = VolumeQuery {
            query: query.to_owned(),
            start_ns: start,
            end_ns: end,
            limit: 10,
            target_labels: targets.iter().map(|t| (*t).to_owned()).collect(),
            by,
            step_ms,
        };
        let volumes = block_on(index_volume(&shop, &ctx, &query)).unwrap().value;
        volumes.iter().map(|v| format!("{:?}={}x{}", v.labels, v.bytes(), v.points.len())).collect::<Vec<_>>().join(" ")
    };
    let fixed = r#"{"status":500,"took":"ms","size":"KB"}"#.len() + "status=200 v=3".len();
    let api: usize = (0..12).map(|i| fixed + (i * 10).to_string().len() + i.to_string().len()).sum();
    let expected = format!("[(\"app\", \"api\")]={api}x1 [(\"app\", \"db\")]=38x1");
    assert_eq!(volume("{app=~\".+\"}", VolumeBy::Series, &[], None), expected);
    assert_eq!(volume("{}", VolumeBy::Labels, &["pod"], None), format!("[(\"pod\", \"\")]={api}x1"));
    assert_eq!(volume("{app=\"db\"}", VolumeBy::Series, &[], Some(30_000)), "[(\"app\", \"db\")]=38x5");

    let of_all_times = VolumeQuery {
        query: "{app=\"db\"}".to_owned(),
        start_ns: i64::MIN,
        end_ns: i64::MAX,
        limit: 10,
        target_labels: Vec::new(),
        by: VolumeBy::Series,
        step_ms: Some(i64::MAX / 4_000_000),
    };
    let volumes = block_on(index_volume(&shop, &ctx, &of_all_times)).unwrap().value;
    assert_eq!(volumes.iter().map(|v| v.bytes()).collect::<Vec<_>>(), [38]);
}

#[test]
fn bounds() {
    let mut shard = MemorySource::default();
    for i in 0..501 {
        shard.push(&[("app", "x"), ("id", &i.to_string())], T0 * S, "l", &[]);
    }
    let scatter: Arc<dyn Scatter> = Arc::new(Nodes::of(vec![vec![shard]]));
    let answer = at(&scatter, "count_over_time({app=\"x\"}[1m])", T0);
    assert!(
        matches!(&answer, Err(Error::Limit { message }) if message.starts_with("maximum number of series (500) reached for a single query; "))
    );
    assert_eq!(show(at(&scatter, "count(count_over_time({app=\"x\"}[1m]))", T0)), "{} 501");
    let query = log_query("count_over_time({app=\"x\"}[1m])", T0 * S, T0 * S, 1000, 10, Direction::Forward);
    let first = SeriesLimit { max: 500, truncates: true };
    let answer = block_on(query_range_within(&scatter, &ctx(), &query, first)).unwrap();
    let warning = "maximum number of series (500) reached for a single query; returning partial results";
    assert_eq!(answer.warnings, [warning]);
    assert!(matches!(answer.value, LogValue::Matrix(series) if series.len() == 500));
    assert!(matches!(over(&scatter, "vector(1)", T0, T0 + 11_003, 1), Err(Error::Limit { .. })));
    assert!(matches!(over(&scatter, "vector(1)", T0, T0 + 10, 0), Err(Error::Execution { .. })));
    let late = QueryContext { deadline: Instant::now(), ..ctx() };
    let query = log_query("{app=\"x\"}", T0 * S, (T0 + 1) * S, 0, 10, Direction::Forward);
    assert!(matches!(block_on(query_range(&scatter, &late, &query)), Err(Error::Timeout)));
}

#[test]
fn broken_frames_are_errors() {
    use crate::logql::fragment::{decode_frame, decode_request};
    for bytes in [&b""[..], b"\x08\x01", b"\x08\x02\x12\x00", b"\xff\xff\xff", b"\x12\x05\x0a"] {
        assert!(decode_frame(bytes::Bytes::from_static(bytes)).is_err());
        assert!(decode_request(&bytes::Bytes::from_static(bytes)).is_err());
    }
}
