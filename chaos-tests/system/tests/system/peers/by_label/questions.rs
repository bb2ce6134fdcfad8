//! Questions for every filtered route, and generated queries of the three languages.
use rand::rngs::StdRng;
use regex::Regex;
use serde_json::{Value, json};
use trine_protocol::remote_read::{LabelMatcher, Query, ReadRequest};
use trine_protocol::snappy;

use crate::differential::expression::Dialect;
use crate::differential::generate::When;
use crate::{differential, differential_logs, differential_traces};

/// The fields of any request to Tempo's streaming service.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Fields {
    #[prost(string, optional, tag = "1")]
    text: Option<String>,
    #[prost(int64, tag = "2")]
    second: i64,
    #[prost(int64, tag = "3")]
    third: i64,
    #[prost(int64, tag = "4")]
    fourth: i64,
    #[prost(int64, tag = "5")]
    fifth: i64,
    #[prost(int64, tag = "6")]
    sixth: i64,
}

#[derive(Clone, Debug)]
pub(super) enum Question {
    Get(String, Vec<(String, String)>),
    Grpc(&'static str, Fields),
    Mcp(&'static str, Value),
    RemoteRead(Vec<u8>),
}

const RATE: &str = "{} | rate() by (resource.service.name, name)";
const STREAMS: &str = r#"{app=~".+"}"#;
const COUNTS: &str = r#"sum by (pod, team) (count_over_time({app=~".+"}[30m]))"#;

/// A path, and parameters with ` & ` between them. `ALL` stands for all series, and `STREAMS` for all streams.
const GETS: &str = r#"
/api/v1/query query=count by (__name__) (ALL)
/api/v1/query query=last_over_time(traced[2h]) & limit=1
/api/v1/query query=last_over_time(traced[2h]) + on() last_over_time(up[2h])
/api/v1/query query=last_over_time(traced{__logql__=`on(app) {app="traced"} |= "zq7"`}[2h])
/api/v1/query query=last_over_time(traced{__logql__=`on(pod) {app="traced"}`}[2h])
/api/v1/query_range query=sum by (team) (rate(requests_total[5m])) & step=60
/api/v1/query_range query=traced & step=60
/api/v1/query_exemplars query=traced
/api/v1/labels
/api/v1/labels match[]=up
/api/v1/label/__name__/values
/api/v1/label/team/values
/api/v1/label/pod/values match[]=traced & limit=1
/api/v1/series match[]={app="traced"}
/api/v1/search/metric_names search[]=orders & include_metadata=true
/api/v1/search/label_names
/api/v1/search/label_values label=team
/api/v1/metadata
/api/v1/metadata limit=1
/api/v1/status/tsdb limit=100
/api/v1/cardinality/label_names
/api/v1/cardinality/label_values label_names[]=team & label_names[]=pod
/api/v1/cardinality/active_series selector=traced
/api/v1/cardinality/active_native_histogram_metrics selector=ALL
/api/v1/user_stats
/api/v1/alerts
/federate match[]=traced
/loki/api/v1/query query=COUNTS
/loki/api/v1/query_range query=COUNTS & step=600
/loki/api/v1/query_range query=STREAMS & limit=50
/loki/api/v1/query_range query=STREAMS | team="shop" & limit=50 & direction=forward
/loki/api/v1/query_range query=STREAMS |= "zq7"
/loki/api/v1/query_range query=STREAMS | logfmt | team="shop" & limit=50
/loki/api/v1/query_range query=sum_over_time(STREAMS | logfmt | unwrap took [1h]) & step=600
/loki/api/v1/query_range query={app="traced"} | __traceql__=`{ status = error }`
/loki/api/v1/query_range query={app="traced"} | __traceql__=`{ .team = "shop" }`
/loki/api/v1/query_range query={app="traced", __promql__=`on(pod) traced`}
/loki/api/v1/labels
/loki/api/v1/label query=STREAMS
/loki/api/v1/label/team/values
/loki/api/v1/label/pod/values query=STREAMS
/loki/api/v1/series match[]=STREAMS
/loki/api/v1/index/stats query=STREAMS
/loki/api/v1/index/volume query=STREAMS & targetLabels=team,pod
/loki/api/v1/index/volume query=STREAMS & aggregateBy=labels
/loki/api/v1/index/volume_range query={team=~".+"} & step=600
/loki/api/v1/index/shards query=STREAMS & targetBytesPerShard=1GB
/loki/api/v1/detected_fields query=STREAMS
/loki/api/v1/detected_field/team/values query=STREAMS
/loki/api/v1/detected_labels
/loki/api/v1/patterns query={app="traced"}
/api/prom/query query=STREAMS
/api/prom/label
/api/prom/label/team/values
/api/prom/series match[]=STREAMS
/api/search q={} & limit=100 & spss=100
/api/search q={ .team = "shop" }
/api/search q={ rootServiceName =~ ".*" && traceDuration > 1s } | select(nestedSetParent) & limit=100
/api/search q={ .__logql__ = `{app="traced"}` } & limit=100
/api/search tags=service.name=shop & limit=100
/api/search/tags
/api/search/tags scope=resource
/api/search/tag/service.name/values
/api/search/tag/k8s.namespace.name/values
/api/v2/search/tags
/api/v2/search/tags q={ status = error }
/api/v2/search/tag/name/values
/api/v2/search/tag/rootName/values
/api/v2/search/tag/rootServiceName/values
/api/v2/search/tag/statusMessage/values
/api/v2/search/tag/event:name/values
/api/v2/search/tag/span.team/values
/api/v2/search/tag/resource.service.name/values q={ .b = "x" }
/api/metrics/query q=RATE
/api/metrics/query_range q=RATE & step=10m & exemplars=0
/api/metrics/query_range q={} | compare({ status = error }) & step=1h & exemplars=0
/api/metrics/query q={ resource.k8s.namespace.name = "shop" } | count_over_time() by (rootName, rootServiceName)
/api/metrics/query q={ resource.k8s.namespace.name = "shop" } | count_over_time() by (nestedSetParent)
/api/metrics/query q={ resource.k8s.namespace.name = "shop" } | sum_over_time(traceDuration) by (span:childCount)
/api/metrics/query q={ kind != server } !>> { status = error } | count_over_time()
/trine/v1/links
"#;

fn get(path: &str, parameters: &str, (start_s, end_s): (i64, i64)) -> Question {
    let names = [("ALL", r#"{__name__=~".+"}"#), ("STREAMS", STREAMS), ("COUNTS", COUNTS), ("RATE", RATE)];
    let parameters = names.iter().fold(parameters.to_owned(), |text, (name, query)| text.replace(name, query));
    let times = format!("{parameters} & start={start_s} & end={end_s} & time={}", start_s + 1800);
    let pairs = times.split(" & ").filter_map(|pair| pair.split_once('='));
    Question::Get(path.to_owned(), pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

fn of_traces(traces: &[String]) -> impl Iterator<Item = Question> {
    let by_id = |id: &String| {
        let [first, second] =
            ["/api/traces", "/api/v2/traces"].map(|at| Question::Get(format!("{at}/{id}"), Vec::new()));
        [first, second, Question::Mcp("get-trace", json!({"trace_id": id}))]
    };
    traces.iter().flat_map(by_id)
}

fn gets(start_s: i64) -> impl Iterator<Item = Question> {
    GETS.trim().lines().map(move |line| {
        let (path, parameters) = line.split_once(' ').unwrap_or((line, ""));
        get(path, parameters, (start_s, start_s + 3600))
    })
}

pub(super) fn of_routes(start_s: i64, traces: &[String]) -> Vec<Question> {
    let end_s = start_s + 3600;
    let mut all = Vec::from_iter(gets(start_s).chain(of_traces(&traces[..12])));
    for subject in ["service=shop", "promql=sum(traced)", "logql=STREAMS", "traceql={ status = error }"] {
        all.push(get("/trine/v1/explain", subject, (start_s + 200, start_s + 500)));
    }
    for kinds in [vec![0], vec![1]] {
        let matchers = vec![LabelMatcher { kind: 0, name: "app".into(), value: "traced".into() }];
        let queries = vec![Query { start_timestamp_ms: start_s * 1000, end_timestamp_ms: end_s * 1000, matchers }];
        all.push(Question::RemoteRead(snappy::body(&ReadRequest { queries, accepted_response_types: kinds })));
    }
    let with = |text: &str| Fields { text: Some(text.to_owned()), ..Fields::default() };
    let tags = Fields { third: start_s, fourth: end_s, ..Fields::default() };
    let metrics = Fields { second: start_s * 1_000_000_000, third: end_s * 1_000_000_000, ..with(RATE) };
    all.extend([
        Question::Grpc("Search", Fields { fourth: 100, fifth: start_s, sixth: end_s, ..Fields::default() }),
        Question::Grpc("SearchTags", tags.clone()),
        Question::Grpc("SearchTagsV2", tags),
        Question::Grpc("SearchTagValues", Fields { fourth: start_s, fifth: end_s, ..with("service.name") }),
        Question::Grpc("SearchTagValuesV2", Fields { fourth: start_s, fifth: end_s, ..with("name") }),
        Question::Grpc("MetricsQueryRange", metrics.clone()),
        Question::Grpc("MetricsQueryInstant", metrics),
    ]);
    let tools = [
        ("traceql-search", json!({"query": "{}"})),
        ("traceql-metrics-instant", json!({"query": RATE})),
        ("traceql-metrics-range", json!({"query": RATE})),
        ("get-attribute-names", json!({})),
        ("get-attribute-values", json!({"name": "name"})),
        ("promql", json!({"query": "traced"})),
        ("logql", json!({"query": STREAMS})),
        ("log-patterns", json!({"query": r#"{app="traced"}"#})),
        ("list-names", json!({"kind": "metrics"})),
        ("list-names", json!({"kind": "labels", "signal": "logs"})),
        ("list-names", json!({"kind": "services"})),
        ("explain", json!({"service": "shop"})),
    ];
    for (tool, mut arguments) in tools {
        let time = |time_s| Value::from(jiff::Timestamp::from_second(time_s).unwrap().to_string());
        (arguments["start"], arguments["end"]) = (time(start_s), time(end_s));
        all.push(Question::Mcp(tool, arguments));
    }
    all
}

/// The questions whose answers have kept traces and lines.
pub(super) fn of_kept(start_s: i64, traces: &[String]) -> Vec<Question> {
    let reads_kept = |question: &Question| matches!(question, Question::Get(path, _) if path.contains("search") || path.starts_with("/loki/"));
    gets(start_s).filter(reads_kept).chain(of_traces(&traces[..35])).collect()
}

/// Requests that would show much on a route of any protocol.
pub(super) fn for_any_path(path: &str, start_s: i64) -> Vec<Question> {
    let now_s = trine_test_kit::now_ms() / 1000;
    let parameters = ["", "query=STREAMS & match[]=STREAMS & selector=STREAMS & q={} & step=600"];
    let mut all = Vec::from_iter(parameters.map(|parameters| get(path, parameters, (start_s, now_s))));
    all.push(Question::Get(path.to_owned(), Vec::new()));
    all.extend(["alerts", "usage"].map(|tool| Question::Mcp(tool, json!({}))).into_iter().filter(|_| path == "/mcp"));
    all
}

pub(super) fn generated(start_s: i64, count: usize, traces: &[String], rng: &mut StdRng) -> Vec<Question> {
    let mut all = Vec::new();
    for question in differential::generate::Generator::new(start_s, rng).questions(count / 3) {
        let path = if matches!(question.when, When::Instant { .. }) { "/api/v1/query" } else { "/api/v1/query_range" };
        let form = differential::rules::form(&question, Dialect::Ours).into_iter();
        all.push(Question::Get(path.to_owned(), form.map(|(name, value)| (name.to_owned(), value)).collect()));
    }
    for question in differential_logs::generate::Generator::new(start_s * 1_000_000_000, rng).questions(count / 3) {
        let request = differential_logs::request::Request::new(&question);
        all.push(Question::Get(request.path, request.parameters));
    }
    let mut generator = differential_traces::questions::Generator::new(start_s, rng);
    let mut of_spans = generator.questions(count / 6, &traces[..traces.len().min(count / 100)]);
    while all.len() + of_spans.len() < count {
        of_spans.push(generator.metrics());
    }
    all.extend(of_spans.into_iter().map(|question| Question::Get(question.path, question.parameters)));
    all
}

#[test]
fn each_filtered_route_has_a_question() {
    let rules = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../api/src/access/rules.rs")).unwrap();
    let path = |question: Question| match question {
        Question::Get(path, _) => path,
        Question::Grpc(method, _) => format!("/tempopb.StreamingQuerier/{method}"),
        Question::Mcp(..) => "/mcp".to_owned(),
        Question::RemoteRead(_) => "/api/v1/read".to_owned(),
    };
    let mut asked = Vec::from_iter(of_routes(0, &vec![String::new(); 12]).into_iter().map(path));
    // The test of live data has the tail. The two others are second names of routes.
    asked.extend(["/loki/api/v1/tail", "/api/prom/tail", "/api/mcp"].map(str::to_owned));
    let filtered = Regex::new(r#"\("([^"*]*)(\*?)", R::\w+, Filtered"#).unwrap();
    assert!(filtered.find_iter(&rules).count() > 50);
    for row in filtered.captures_iter(&rules) {
        let fits = |path: &String| if row[2].is_empty() { *path == row[1] } else { path.starts_with(&row[1]) };
        assert!(asked.iter().any(fits), "add a question for {}", &row[1]);
    }
}
