//! Good inputs to start from.
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use trine_actors::fuzz as actors;
use trine_api::fuzz as api;
use trine_query::fragment::{Fragment, Language};
use trine_query::scatter::{Item, QueryContext, Scatter};
use trine_raft::fuzz as raft;
use trine_store::codec::{put_bytes, put_ivarint, put_uvarint};
use trine_store::entry::{
    SealReason, WriteEntryBuilder, encode_delete_tenant, encode_generator, encode_give_up, encode_objects,
    encode_register, encode_rewind, encode_seal, encode_seal_rows,
};
use trine_store::generator::Command;
use trine_store::level::Level;
use trine_store::limits::TenantStep;
use trine_store::lost::{Loss, LossReason};
use trine_store::model::{AttrsBuilder, LabelsBuilder, Scope, Signal, Value, intrinsic};
use trine_store::objects::{Object, ObjectChange, Objects};
use trine_store::part::{MetricsPartBuilder, PartRef, RowsPartBuilder, SampleKind};
use trine_store::registers::{RegisterChange, Registers};
use trine_store::shard::{BlockEntry, CompactRequest, LogPosition, Manifest, ProposerTable};
use trine_store::wal::{Mark, Wal, WalConfig};

use crate::cluster::Here;
use crate::{agent, engine, mcp, sample, split};

/// The seeds of a target.
pub fn of(target: &str) -> Vec<Vec<u8>> {
    match target {
        "labels" => vec![labels(&LABELS)],
        "part" | "part_apply" => vec![metrics_part(), rows_part(Signal::Logs), rows_part(Signal::Traces)],
        "entry" => entries(),
        "entry_apply" => vec![split::join(entries().iter().map(Vec::as_slice))],
        "http_answer" => vec![
            b"HTTP/1.0  200 OK\r\nTransfer-Encoding: chunked\r\n\r\nup 1\n".to_vec(),
            b"https://user:word@host:1/a/../b?c#d".to_vec(),
            include_bytes!("../inputs/server.der").to_vec(),
        ],
        "manifest" => manifests(),
        "metrics_block" => vec![include_bytes!("../inputs/metrics-block-v1.trnm").to_vec()],
        "rows_block" => vec![
            include_bytes!("../inputs/rows-block-v1.trnr").to_vec(),
            include_bytes!("../inputs/rows-block-v2.trnr").to_vec(),
            include_bytes!("../inputs/rows-block-v2-logs.trnr").to_vec(),
            include_bytes!("../inputs/rows-block-v2-templates.trnr").to_vec(),
            include_bytes!("../inputs/rows-block-v3.trnr").to_vec(),
            include_bytes!("../inputs/rows-block-v3-logs.trnr").to_vec(),
        ],
        "wal_segment" => wal_segment().into_iter().collect(),
        "promql" | "promql_eval" => texts(&PROMQL),
        "promql_selector" => texts(&["up", r#"{__name__=~"a|b", job!="x", i!~"y.*"}"#]),
        "remote_read_chunks" => read_chunks(),
        "logql" | "logql_eval" => texts(&LOGQL),
        "alert_template" => texts(&ALERT_TEMPLATES),
        "log_line" => [texts(&sample::LINES), lines_with_queries()].concat(),
        "log_forms" => lines_with_stages(),
        "traceql" => texts(&TRACEQL),
        "traceql_eval" => TRACEQL.iter().map(|q| format!("{q}\0.http.method").into_bytes()).collect(),
        "traceql_field" => texts(&["resource.service.name", "name", "span:duration", r#"."quoted key""#, "1h30m"]),
        "promql_ask" => {
            let mut seeds = asked(Language::PromQl);
            let bucket_bytes: &[u8] = b"\x38\x05";
            seeds.push([&seeds[0][..], bucket_bytes].concat());
            seeds
        }
        "logql_ask" => asked(Language::LogQl),
        "traceql_ask" => [asked(Language::TraceQl), vec![some_series()]].concat(),
        "promql_frame" => {
            let subtotals: &[u8] = include_bytes!("../../../query/tests/fixtures/subtotals-level-4.bin");
            let mut seeds = framed(Language::PromQl, 8);
            // Choice 1 asks for a sum.
            seeds.push([&[1][..], &split::join([subtotals])].concat());
            seeds
        }
        "logql_frame" => framed(Language::LogQl, 12),
        "traceql_frame" => {
            let skipped: &[u8] = b"\x08\x01\x4a\x0b\x0a\x01\x07\x10\x03\x18\x02\x20\x04\x28\x01";
            let large = [0_u8, 1].map(|choice| [&[choice][..], &split::join([skipped])].concat());
            [framed(Language::TraceQl, 2), large.to_vec()].concat()
        }
        "remote_write_v1" => vec![sample::metrics(sample::NOW_S), exemplar_and_histogram()],
        "remote_write_v2" => vec![write_request_v2()],
        "snappy" => vec![sample::snappy(b"some text, some text"), b"\x14\x10hello\x3d\x05\x00".to_vec()],
        "loki_json" => texts(&[LOKI_JSON]),
        "loki_legacy_json" => texts(&[LOKI_LEGACY_JSON]),
        "loki_protobuf" => vec![loki_protobuf()],
        "otlp_traces_json" => texts(&[OTLP_TRACES]),
        "otlp_logs_json" => texts(&[OTLP_LOGS]),
        "otlp_metrics_json" => texts(&[OTLP_METRICS]),
        "form" => texts(&[
            "query=up&start=1700000000.5&end=2023-11-14T22:13:20Z&match[]=%7Ba%3D%22b%22%7D&limit=10",
            "search[]=htp&search[]=%C3%BCber&fuzz_threshold=60&case_sensitive=0&sort_by=score&x=http_%C3%9Cber_total",
            "search[]=martha&fuzz_alg=jarowinkler&fuzz_threshold=90&sort_by=alpha&sort_dir=dsc&batch_size=2&x=marhta",
        ]),
        "http_request" => requests(),
        "mcp_message" => mcp::seeds(),
        "otlp_traces" => api::otlp_protobuf(target, OTLP_TRACES.as_bytes()).into_iter().collect(),
        "otlp_logs" => api::otlp_protobuf(target, OTLP_LOGS.as_bytes()).into_iter().collect(),
        "otlp_metrics" => api::otlp_protobuf(target, OTLP_METRICS.as_bytes()).into_iter().collect(),
        other => [actors::seeds(other), agent::seeds(other), raft::seeds(other), api::seeds(other)].concat(),
    }
}

pub(crate) fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|t| t.as_bytes().to_vec()).collect()
}

const PROMQL: [&str; 6] = [
    r#"sum by (job) (rate(http_requests_total{code=~"5..", job!="x"}[5m] offset -1h @ 1700000000)) / on (job) group_left (a) up"#,
    "histogram_quantile(0.9, sum without (le) (rate(x_bucket[1m:10s])))",
    r#"label_replace(topk(5, -x ^ 2 % 3), "a", "$1", "b", "(.*)") unless bool 1 == bool 2"#,
    r#"count_values("v", {"utf8.name", 'quoted'="x"}) > 0x1F or vector(Inf) and NaN"#,
    "avg_over_time((a + b)[1h:1m] @ end()) < 1e-3",
    "absent(nonexistent{}) # comment",
];
const LOGQL: [&str; 5] = [
    r#"sum by (app) (rate({app="a", env=~"p.*"} |= "x" != `y` |~ "z" | json a="b.c[0]" | d > 5ms and e != "f" [5m] offset 1h))"#,
    r#"{a="b"} | logfmt | line_format "{{.x | ToUpper}}" | label_format y=z, w="{{.v}}" | drop a, b="c" | keep d"#,
    r#"quantile_over_time(0.9, {a="b"} | unwrap duration(x) | __error__="" [1m]) by (c)"#,
    r#"topk(3, count_over_time({a="b"} | pattern "<_> <x>" | regexp "(?P<y>.*)" [1h])) > 1"#,
    r#"{a="b"} | ip("10.0.0.0/8") | decolorize | unpack"#,
];
const ALERT_TEMPLATES: [&str; 6] = [
    r#"{{ $labels.a | toUpper }} {{ $value | humanize }} {{ printf "%.2f%% %q %v" .Value "x" $externalLabels }}"#,
    r#"{{ range $i, $s := query "up" | sortByLabel "a" }}{{ if gt $i 3 }}{{ break }}{{ end }}{{ .Labels.a }}{{ end }}"#,
    r#"{{ define "x" }}{{ .arg0 }}{{ end }}{{ template "x" (args 1 $labels) }}{{ block "y" . }}{{ len "a" }}{{ end }}"#,
    r#"{{ (toTime 1e9).Format "2006-01-02T15:04:05.999Z07:00 MST" }} {{ ((toTime now).Sub (toTime 5)).Minutes }}"#,
    r#"{{- with first (query "x") -}} {{ reReplaceAll "(.*)b" "$1" (label "a" .) }} {{- else }}{{ stripDomain "a.b:1" }}{{ end }}"#,
    r#"{{ $x := 0x1f }}{{ if and $x (not (eq 'a' 1)) }}{{ $x = slice "abc" 1 2 }}{{ else if $x }}{{ end }}{{/* c */}}"#,
];
const TRACEQL: [&str; 4] = [
    r#"{ resource.service.name = "shop" && (span.http.status_code >= 500 || duration > 1.5s) } >> { kind = server } | count() > 2"#,
    r#"{ .a =~ "x.*" && span."quoted key" != nil } | by(resource.b) | avg(duration) | select(span.c)"#,
    "{ status = error } !< { rootName = `x` } &~ { traceDuration < 1m }",
    "{ nestedSetParent = -1 && event:name = \"e\" && link:traceID != \"\" }",
];
const LOKI_JSON: &str = r#"{"streams":[{"stream":{"app":"a"},"values":[["1700000000000000000","line",{"k":"v"}]]}]}"#;
const LOKI_LEGACY_JSON: &str =
    r#"{"streams":[{"labels":"{app=\"a\",b=\"c\"}","entries":[{"ts":"2023-11-14T22:13:20.5Z","line":"a line"}]}]}"#;
const OTLP_METRICS: &str = r#"{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"s"}}]},"scopeMetrics":[{"scope":{"name":"x"},"metrics":[{"name":"g","unit":"By","gauge":{"dataPoints":[{"timeUnixNano":"1700000000000000000","asDouble":1.5,"attributes":[{"key":"a","value":{"stringValue":"b"}}]}]}},{"name":"c","sum":{"aggregationTemporality":2,"isMonotonic":true,"dataPoints":[{"startTimeUnixNano":"1","timeUnixNano":"1700000000000000000","asInt":"7","exemplars":[{"timeUnixNano":"1700000000000000000","asDouble":1,"traceId":"5bc8fbbcbde5c0994164d8399f767c45","spanId":"a62332553fc1ea36"}]}]}},{"name":"h","histogram":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"1700000000000000000","count":"3","sum":4,"bucketCounts":["1","2"],"explicitBounds":[0.5]}]}},{"name":"e","exponentialHistogram":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"1700000000000000000","count":"3","sum":4,"scale":1,"zeroCount":"1","positive":{"offset":1,"bucketCounts":["1","1"]}}]}},{"name":"s","summary":{"dataPoints":[{"timeUnixNano":"1700000000000000000","count":"3","sum":4,"quantileValues":[{"quantile":0.5,"value":1}]}]}}]}]}]}"#;
const OTLP_TRACES: &str = r#"{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"s"}}]},"scopeSpans":[{"scope":{"name":"x"},"spans":[{"traceId":"5bc8fbbcbde5c0994164d8399f767c45","spanId":"a62332553fc1ea36","name":"n","kind":2,"startTimeUnixNano":"10","endTimeUnixNano":"20","attributes":[{"key":"a","value":{"arrayValue":{"values":[{"intValue":"1"},{"doubleValue":0.5},{"boolValue":true}]}}}],"events":[{"name":"e","timeUnixNano":"11"}],"links":[{"traceId":"5bc8fbbcbde5c0994164d8399f767c45","spanId":"a62332553fc1ea36"}],"status":{"code":2,"message":"m"}}]}]}]}"#;
const OTLP_LOGS: &str = r#"{"resourceLogs":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"s"}}]},"scopeLogs":[{"logRecords":[{"timeUnixNano":"10","severityNumber":9,"severityText":"INFO","body":{"kvlistValue":{"values":[{"key":"a","value":{"stringValue":"b"}}]}},"attributes":[{"key":"k","value":{"bytesValue":"AAE="}}],"traceId":"5bc8fbbcbde5c0994164d8399f767c45"}]}]}]}"#;

const LABELS: [(&str, &str); 2] = [("__name__", "up"), ("job", "node")];

/// The canonical encoding of a label set.
pub(crate) fn labels(pairs: &[(&str, &str)]) -> Vec<u8> {
    let (mut builder, mut out) = (LabelsBuilder::default(), Vec::new());
    pairs.iter().for_each(|(n, v)| builder.push(n, v));
    builder.encode_into(&mut out).expect("different names");
    out
}

fn metrics_part() -> Vec<u8> {
    let mut part = MetricsPartBuilder::new("t");
    let series = part.series(1, &labels(&LABELS));
    part.floats(series, [(1_700_000_000_000, 1f64.to_bits()), (1_700_000_015_000, 2f64.to_bits())].into_iter());
    part.blob(series, SampleKind::Exemplar, 1_700_000_000_000, b"exemplar");
    part.metadata("up", 2, "help", "");
    part.finish()
}

fn rows_part(signal: Signal) -> Vec<u8> {
    let mut part = RowsPartBuilder::new(signal, "t");
    let key = match signal {
        Signal::Traces => {
            AttrsBuilder::default().push_str(Scope::Resource, "service.name", "s").build().as_bytes().to_vec()
        }
        Signal::Metrics | Signal::Logs => labels(&LABELS),
    };
    let stream = part.stream(1, &key);
    let (text, number, id) = (Value::Str("v".to_owned()), Value::Int(-5), Value::Bytes(vec![7; 16]));
    let attrs = [
        (Scope::Record, "k", &text),
        (Scope::Intrinsic, intrinsic::DURATION_NS, &number),
        (Scope::Intrinsic, intrinsic::TRACE_ID, &id),
    ];
    part.row(stream, 1_700_000_000_000_000_000, b"a line", attrs.into_iter());
    part.finish()
}

fn entries() -> Vec<Vec<u8>> {
    let mut table = ProposerTable::new(7);
    let mut entries: Vec<Vec<u8>> = [metrics_part(), rows_part(Signal::Logs), rows_part(Signal::Traces)]
        .iter()
        .map(|part| {
            let part = PartRef::decode(part).expect("a part that was just built");
            let mut entry = WriteEntryBuilder::new(table.id(), table.len());
            table.add(&mut entry, &part).expect("a part of good keys");
            entry.finish()
        })
        .collect();
    entries.push(encode_seal(SealReason::HeadAge));
    entries.extend(crate::apply::generator_entries());
    entries.push(encode_register(&register_change(0, b"v"), 4));
    entries.extend(crate::apply::Log::counting().add_up(&rows_part(Signal::Traces)));
    entries.extend([encode_seal(SealReason::HeadAge), encode_seal_rows(Signal::Logs)]);
    entries.push(encode_rewind(Signal::Logs, 9, &Default::default()));
    entries.extend([true, false].map(|closes| encode_delete_tenant(&TenantStep { closes, id: 7, tenant: "a".into() })));
    entries.extend([ObjectChange::Stored(object()), ObjectChange::Round(1)].iter().map(encode_objects));
    let request = CompactRequest { signal: Signal::Logs, window_ms: 0, inputs: vec![object().block.file.clone()] };
    entries.push(encode_give_up(&request, &Loss { reason: LossReason::Requested, facts: [("t".into(), 2)].into() }));
    entries.push(encode_generator(&Command::Fold { time_ms: 9, rows: vec![7] }));
    entries
}

fn register_change(replaces: u64, value: &'static [u8]) -> RegisterChange {
    RegisterChange { key: Bytes::from_static(b"k"), slot: 1, replaces, value: Bytes::from_static(value) }
}

/// A manifest of each version.
fn manifests() -> Vec<Vec<u8>> {
    let mut registers = Registers::default();
    for (index, change) in [(1, register_change(0, b"v")), (2, register_change(1, b"")), (3, register_change(0, b"w"))]
    {
        registers.change(index, change, index).expect("a register of the right version");
    }
    let mut log = crate::apply::Log::counting();
    log.write(&rows_part(Signal::Traces)).expect("a part that was just built");
    let second = Manifest { level: Level::SECOND, registers, generator: log.generator(), ..manifest() };
    let mut log = crate::apply::Log::counting();
    log.add_up(&rows_part(Signal::Traces));
    let third = Manifest { level: Level::THIRD, ahead: [0, 5, 7], generator: log.generator(), ..manifest() };
    log.end_sums();
    let blocks = vec![object().evicted()];
    let tiered = Manifest { level: Level::THIRD, objects: Objects::from_blocks(&blocks).into(), blocks, ..manifest() };
    vec![
        manifest().encode(),
        second.encode(),
        third.encode(),
        tiered.encode(),
        Manifest { level: Level::FOURTH, ..manifest() }.encode(),
        Manifest { level: Level::FOURTH, generator: log.generator(), ..manifest() }.encode(),
    ]
}

fn object() -> std::sync::Arc<Object> {
    let block = manifest().blocks.remove(0);
    Object { block, folder: "/f".to_owned(), shard: 1, round: 2, nonce: 3, outline_bytes: 4, outline_crc: 5 }.into()
}

fn manifest() -> Manifest {
    let position = LogPosition { term: 1, leader: 2, index: 3 };
    let block = BlockEntry {
        signal: Signal::Logs,
        file: "0000000001-logs.trnb".to_owned(),
        bytes: 100,
        crc: 1,
        facts: 2,
        series: 1,
        min_time: 1,
        max_time: 2,
        digest: 3,
        made_at: 3,
        window_ms: 0,
        cold: None,
    };
    Manifest { position, membership: Some((position, vec![1, 2])), blocks: vec![block], ..Manifest::default() }
}

/// A segment of two streams with a truncation and marks; none where there is no room for a file.
fn wal_segment() -> Option<Vec<u8>> {
    let dir = tempfile::tempdir().ok()?;
    let config = WalConfig { segment_bytes: 64 << 10, spare_segments_max: 0, ..WalConfig::default() };
    let (wal, _) = Wal::open(dir.path(), config).ok()?;
    let record = |n: u8| Bytes::from(vec![n; 20]);
    wal.append(1, 1, (1..5).map(record).collect(), Box::new(drop));
    wal.append(2, 1, vec![record(9)], Box::new(drop));
    wal.truncate_from(1, 4, Box::new(drop));
    wal.purge_through(1, 1, Bytes::from_static(b"purged"), Box::new(drop));
    let (done, synced) = std::sync::mpsc::channel();
    let tell = Box::new(move |result| drop(done.send(result)));
    wal.set_mark(1, Mark::Vote, Bytes::from_static(b"vote"), Some(tell));
    synced.recv().ok()?.ok()?;
    drop(wal);
    let mut files: Vec<_> = std::fs::read_dir(dir.path()).ok()?.flatten().map(|f| f.path()).collect();
    files.retain(|f| f.extension().is_some_and(|e| e == "seg"));
    let bytes = std::fs::read(files.first()?).ok()?;
    let used = bytes.iter().rposition(|b| *b != 0).map_or(0, |at| at + 1);
    Some(bytes[..used.next_multiple_of(8)].to_vec())
}

fn lines_with_queries() -> Vec<Vec<u8>> {
    let stages = ["json", "logfmt --strict", "pattern \"<a> <_> <b>\"", "unpack", "line_format \"{{ .app }}\""];
    let queries = stages.iter().zip(&sample::LINES);
    queries.map(|(stage, line)| format!("{line}\0{{app=\"a\"}} | {stage}").into_bytes()).collect()
}

fn lines_with_stages() -> Vec<Vec<u8>> {
    let json = r#"{"a":1,"level":"warn","b":{"c":"x y"}}"#;
    let logfmt = r#"a=1 level=warn b_c="x y" d=5s"#;
    let stages = [
        r#"|= "warn" != "x z""#,
        r#"|~ "(?i)LEVEL.+(warn|error)""#,
        r#"|> "<_>level<_>""#,
        r#"| json | level="warn""#,
        r#"| json | a >= 1 or b_c =~ "x.*" | __error__="""#,
        r#"| json a="b.c" | a != """#,
        r#"| logfmt | level != "warn" | drop a"#,
        "| logfmt --strict --keep-empty | d > 1s",
        r#"| logfmt a="b_c", level | keep a"#,
    ];
    let varied = |line: &str| [line, line, &line.replace("warn", "error")].join("\n");
    let all = [varied(json), varied(logfmt), sample::LINES.join("\n")];
    all.iter().flat_map(|lines| stages.map(|stages| format!("{lines}\0{stages}").into_bytes())).collect()
}

fn exemplar_and_histogram() -> Vec<u8> {
    let label = |n: &[u8], v: &[u8]| sample::field(1, &[sample::field(1, n), sample::field(2, v)].concat());
    let mut exemplar = label(b"trace_id", b"5bc8fbbcbde5c0994164d8399f767c45");
    exemplar.extend_from_slice(&[17, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f, 24]);
    put_uvarint(&mut exemplar, TIME_MS as u64);
    let series = [label(b"__name__", b"h"), sample::field(3, &exemplar), sample::field(4, &histogram())].concat();
    let metadata = [vec![8, 4], sample::field(2, b"h"), sample::field(4, b"help"), sample::field(5, b"s")].concat();
    [sample::field(1, &series), sample::field(3, &metadata)].concat()
}

/// A native histogram of two buckets.
fn histogram() -> Vec<u8> {
    let mut out = vec![8, 3, 25, 0, 0, 0, 0, 0, 0, 0x10, 0x40, 32, 0];
    out.extend(sample::field(11, &[8, 0, 16, 2]));
    out.extend(sample::field(12, &[2, 2]));
    out.push(15 << 3);
    put_uvarint(&mut out, TIME_MS as u64);
    out
}

fn write_request_v2() -> Vec<u8> {
    let symbols = ["", "__name__", "up", "job", "node", "help", "s"];
    let mut value = vec![9, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f, 16];
    put_uvarint(&mut value, TIME_MS as u64);
    let mut exemplar = sample::field(1, &[3, 4]);
    exemplar.extend_from_slice(&[17, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f]);
    let series = [
        sample::field(1, &[1, 2, 3, 4]),
        sample::field(2, &value),
        sample::field(3, &histogram()),
        sample::field(4, &exemplar),
        sample::field(5, &[8, 1, 24, 5, 32, 6]),
    ];
    let symbols = symbols.iter().flat_map(|s| sample::field(4, s.as_bytes()));
    symbols.chain(sample::field(5, &series.concat())).collect()
}

fn loki_protobuf() -> Vec<u8> {
    let mut time = vec![8];
    put_uvarint(&mut time, sample::NOW_S as u64);
    time.extend_from_slice(&[16, 5]);
    let pair = [sample::field(1, b"k"), sample::field(2, b"v")].concat();
    let entry = [sample::field(1, &time), sample::field(2, b"a line"), sample::field(3, &pair)].concat();
    sample::field(1, &[sample::field(1, br#"{app="a", b="c"}"#), sample::field(2, &entry)].concat())
}

/// Two floats; a histogram of integers and one of floats, both of nothing; a frame.
fn read_chunks() -> Vec<Vec<u8>> {
    let floats = [&[0, 0, 2, 0xd0, 0x0f][..], &1f64.to_bits().to_be_bytes(), &[0xe8, 0x07, 0]].concat();
    let histogram = |kind: u8, zeros: usize| [&[kind, 0, 1][..], &vec![0; zeros]].concat();
    vec![floats, histogram(1, 11), histogram(2, 28), vec![3, 3, 0, 0, 0, 0, 7, 8, 9]]
}

const TIME_MS: i64 = sample::NOW_S * 1000;

/// Writes down what is asked and answered.
#[derive(Debug, Default)]
struct Recorder {
    asked: Mutex<Vec<Fragment>>,
    frames: Mutex<Vec<Bytes>>,
}

/// A recorder that queries can be sent to.
#[derive(Debug)]
struct Recording(Arc<Recorder>);

impl Scatter for Recording {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, trine_query::Result<Item>> {
        self.0.asked.lock().unwrap_or_else(PoisonError::into_inner).push(fragment.clone());
        let recorder = self.0.clone();
        let write = move |item: &trine_query::Result<Item>| {
            if let Ok(Item::Frame(frame)) = item {
                recorder.frames.lock().unwrap_or_else(PoisonError::into_inner).push(Bytes::copy_from_slice(frame));
            }
        };
        Here(sample::view()).scatter(ctx, fragment).inspect(write).boxed()
    }
}

fn record(language: Language) -> Arc<Recorder> {
    let recorder = Arc::new(Recorder::default());
    engine::ask_everything(language, &(Arc::new(Recording(recorder.clone())) as Arc<dyn Scatter>));
    recorder
}

/// What engines ask of shards.
fn asked(language: Language) -> Vec<Vec<u8>> {
    let recorder = record(language);
    let asked = recorder.asked.lock().unwrap_or_else(PoisonError::into_inner);
    // The field with which a deletion asks for hidden data.
    let reveal: &[u8] = b"\xb2\x06\x0c\x0a\x08\x07\0\0\0\0\0\0\0\x10\x01";
    let revealing = asked.first().map(|fragment| [&fragment.payload[..], reveal].concat());
    asked.iter().map(|fragment| fragment.payload.to_vec()).chain(revealing).collect()
}

/// A TraceQL request for series in two steps of an hour, with a `series_max` of 1.
fn some_series() -> Vec<u8> {
    let mut series = vec![0x0a];
    put_bytes(&mut series, b"{} | rate() by (name)");
    for (key, seconds) in [(0x10, sample::NOW_S - 3600), (0x18, 3600)] {
        series.push(key);
        put_ivarint(&mut series, seconds * 1_000_000_000);
    }
    series.extend_from_slice(b"\x20\x02\x40\x01");
    let mut request = b"\x08\x01\x3a".to_vec();
    put_bytes(&mut request, &series);
    request
}

/// What shards answer, behind each choice of what was asked.
fn framed(language: Language, choices: u8) -> Vec<Vec<u8>> {
    let recorder = record(language);
    let frames = recorder.frames.lock().unwrap_or_else(PoisonError::into_inner);
    let short: Vec<&[u8]> = frames.iter().map(|f| &f[..]).filter(|f| f.len() < 2000).collect();
    (0..choices)
        .flat_map(|choice| short.iter().map(move |frame| [&[choice][..], &split::join([*frame])].concat()))
        .step_by(1 + short.len() * usize::from(choices) / 64)
        .collect()
}

/// Requests to every kind of path.
fn requests() -> Vec<Vec<u8>> {
    let mut all = texts(&REQUESTS);
    let push = |path: &str, media: &str, body: &[u8]| {
        [format!("POST {path}\ncontent-type: {media}\n\n").as_bytes(), body].concat()
    };
    all.push(push("/api/v1/write", "application/x-protobuf", &sample::snappy(&exemplar_and_histogram())));
    let v2 = "application/x-protobuf;proto=io.prometheus.write.v2.Request";
    all.push(push("/api/v1/write", v2, &sample::snappy(&write_request_v2())));
    all.push(push("/loki/api/v1/push", "application/json", LOKI_JSON.as_bytes()));
    all.push(push("/loki/api/v1/push", "application/x-protobuf", &sample::snappy(&loki_protobuf())));
    all.push(push("/otlp/v1/traces", "application/json", OTLP_TRACES.as_bytes()));
    all.push(push("/otlp/v1/logs", "application/json", OTLP_LOGS.as_bytes()));
    all.push(push("/otlp/v1/metrics", "application/json", OTLP_METRICS.as_bytes()));
    all
}

const REQUESTS: [&str; 45] = [
    "GET /api/v1/query?query=up&time=1700000000",
    "GET /api/v1/query?query=sum(rate(http_requests_total%5B5m%5D))&lookback_delta=5m&limit=2",
    "GET /api/v1/query_range?query=up&start=1699999000&end=1700000000&step=30s",
    "POST /api/v1/query_range\ncontent-type: application/x-www-form-urlencoded\n\nquery=up&start=1699999000&end=1700000000&step=15",
    "GET /api/v1/query_exemplars?query=up&start=1699999000&end=1700000000",
    "GET /api/v1/format_query?query=up%2Bup",
    "GET /api/v1/parse_query?query=up%2Bup",
    "GET /api/v1/labels?match[]=up&start=1699999000&limit=3",
    "GET /api/v1/label/job/values?match[]=up",
    "GET /api/v1/label/U__a_2e_b/values",
    "GET /api/v1/series?match[]=up&match[]=%7Bjob%3D%22api%22%7D",
    "GET /api/v1/search/metric_names?search[]=p&start=1699999000&include_metadata=1&include_score=1&batch_size=1",
    "GET /api/v1/search/label_values?label=job&search[]=aip&fuzz_alg=jarowinkler&fuzz_threshold=50&sort_by=score",
    "GET /api/v1/metadata?metric=up&limit=1&limit_per_metric=1",
    "GET /api/v1/status/buildinfo",
    "GET /api/v1/rules?type=alert&file[]=a&rule_group=b&match[]=up&exclude_alerts=true&group_limit=1",
    "POST /config/v1/rules/a%2Fb\n\nname: g\ninterval: 1m\nrules:\n- alert: A\n  expr: up == 0\n  for: 5m\n  labels: {a: b}\n",
    "POST /api/prom/rules/a\n\nname: g\nrules:\n- record: a:b\n  expr: rate({app=\"a\"}[1m])\n",
    "GET /loki/api/v1/query?query=sum(rate(%7Bapp%3D%22a%22%7D%5B5m%5D))&time=1700000000",
    "GET /loki/api/v1/query_range?query=%7Bapp%3D%22a%22%7D%7Cjson&start=1699999000&end=1700000000&limit=5&direction=forward",
    "GET /loki/api/v1/query_range?query=%7Bapp%3D%22a%22%7D&since=1h&interval=10s\nx-loki-response-encoding-flags: categorize-labels",
    "GET /loki/api/v1/query_range?query=count_over_time(%7Bapp%3D%22a%22%7D%5B1m%5D)&start=1699999000&end=1700000000&step=60",
    "GET /loki/api/v1/format_query?query=%7Bapp%3D%22a%22%7D",
    "GET /loki/api/v1/labels?start=1699999000000000000&query=%7Bapp%3D%22a%22%7D",
    "GET /loki/api/v1/label/app/values",
    "GET /loki/api/v1/series?match[]=%7Bapp%3D%22a%22%7D",
    "GET /loki/api/v1/index/stats?query=%7Bapp%3D%22a%22%7D",
    "GET /loki/api/v1/index/volume?query=%7B%7D&limit=5&targetLabels=app&aggregateBy=labels",
    "GET /loki/api/v1/index/volume_range?query=%7Bapp%3D~%22.%2B%22%7D&step=1m",
    "GET /loki/api/v1/detected_fields?query=%7Bapp%3D%22a%22%7D&line_limit=100&limit=10",
    "GET /loki/api/v1/detected_field/level/values?query=%7Bapp%3D%22a%22%7D",
    "GET /loki/api/v1/detected_labels?start=1699999000",
    "GET /api/prom/query?query=%7Bapp%3D%22a%22%7D",
    "GET /api/traces/5b5b5b5b5b5b5b5b5b5b5b5b5b5b5b5b",
    "GET /api/traces/5b5b5b5b5b5b5b5b5b5b5b5b5b5b5b5b\naccept: application/protobuf",
    "GET /api/v2/traces/5b5b5b5b5b5b5b5b5b5b5b5b5b5b5b5b?start=1699999000&end=1700000000",
    "GET /api/search?q=%7Bresource.service.name%3D%22front%22%7D&start=1699990000&end=1700000000&limit=5&spss=2",
    "GET /api/search?tags=service.name%3Dfront%20http.method%3D%22GET%22&minDuration=1ms&maxDuration=1h",
    "GET /api/search/tags?scope=span",
    "GET /api/v2/search/tags?scope=resource&q=%7Bspan.a%3D%22b%22%7D",
    "GET /api/search/tag/service.name/values",
    "GET /api/v2/search/tag/span.http.method/values?q=%7B%7D&since=1h",
    "GET /metrics",
    "GET /admin/v1/cluster\nx-scope-orgid: a",
    "GET /api/echo\naccept-encoding: gzip",
];
