//! The generator as a shard's log drives it.
mod graph;
mod once;
mod sharing;
mod span_metrics;
mod sums;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::entry::{SealReason, WriteEntryBuilder, encode_generator, encode_raise, encode_seal};
use crate::level::Level;
use crate::model::signal::key_hash;
use crate::model::{AttrsBuilder, Labels, Scope, Signal, Value, intrinsic};
use crate::part::{PartRef, RowsPartBuilder};
use crate::shard::{Applied, LogPosition, Manifest, OpenBlocks, ProposerTable, ShardConfig, ShardState};

const NOW_MS: i64 = 1_700_000_000_000;
const MS: i64 = 1_000_000;
const SERVER: i64 = 2;
const CLIENT: i64 = 3;
const CALLS: &str = "traces_spanmetrics_calls_total";
const REQUESTS: &str = "traces_service_graph_request_total";

fn settings(more: &[Feature]) -> Settings {
    use Feature as F;
    let usual = [F::Calls, F::Latency, F::Size, F::Requests, F::RequestLatency, F::ClassicHistograms];
    Settings {
        features: usual.iter().chain(more).copied().collect(),
        slack_ms: 30_000,
        wait_ms: 10_000,
        peer_attributes: names(&["peer.service"]),
        trace_id_label: "traceID".to_owned(),
        span_buckets: vec![0.25, 1.0],
        graph_buckets: vec![1.0],
        ..Settings::default()
    }
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn text(text: &str) -> Value {
    Value::Str(text.to_owned())
}

#[derive(Clone, Debug)]
struct Sent {
    start_ns: i64,
    values: BTreeMap<(Scope, &'static str), Value>,
}

/// A span of 250 ms. A `parent` of 0 makes it a root.
fn span(service: &str, kind: i64, id: u64, parent: u64) -> Sent {
    let id_of = |id: u64| if id == 0 { Value::Empty } else { Value::Bytes(id.to_be_bytes().to_vec()) };
    Sent { start_ns: NOW_MS * MS, values: BTreeMap::new() }
        .with(Scope::Resource, "service.name", text(service))
        .field(intrinsic::SCOPE_NAME, text("library"))
        .field(intrinsic::TRACE_ID, Value::Bytes(vec![7; 16]))
        .field(intrinsic::SPAN_ID, id_of(id))
        .field(intrinsic::PARENT_SPAN_ID, id_of(parent))
        .field(intrinsic::NAME, text("get"))
        .field(intrinsic::KIND, Value::Int(kind))
        .field(intrinsic::DURATION_NS, Value::Int(250 * MS))
}

impl Sent {
    fn with(mut self, scope: Scope, key: &'static str, value: Value) -> Self {
        self.values.insert((scope, key), value);
        self
    }

    fn field(self, key: &'static str, value: Value) -> Self {
        self.with(Scope::Intrinsic, key, value)
    }

    fn attribute(self, key: &'static str, value: &str) -> Self {
        self.with(Scope::Record, key, text(value))
    }

    fn at(self, start_ms: i64) -> Self {
        Self { start_ns: start_ms * MS, ..self }
    }
}

struct Shard {
    state: ShardState,
    clock: Clock,
    stored_ms: i64,
}

impl Shard {
    fn new(settings: Settings) -> Self {
        Self::at(Level::SECOND, settings)
    }

    fn at(level: Level, settings: Settings) -> Self {
        let clock = Clock { now_ms: NOW_MS, bytes_max: 4 << 20, shards_count: 2 };
        let mut shard = Self { state: ShardState::new(0, ShardConfig::default(), None), clock, stored_ms: 0 };
        shard.apply(&encode_raise(level));
        shard.configure(settings);
        shard.jump(0);
        shard
    }

    fn apply(&mut self, entry: &[u8]) -> Applied {
        let index = self.state.position().index + 1;
        self.state.apply(LogPosition { term: 1, leader: 1, index }, entry).unwrap()
    }

    fn configure(&mut self, settings: Settings) {
        let rows = vec![(ALL_TENANTS.into(), Some(Arc::new(settings)))];
        self.apply(&encode_generator(&Command::Configure { version: 1, rows }));
    }

    fn jump(&mut self, by_ms: i64) {
        self.clock.now_ms += by_ms;
        self.apply(&encode_generator(&Command::Clock(self.clock)));
    }

    fn wait(&mut self, seconds: usize) {
        (0..seconds).for_each(|_| self.jump(1000));
    }

    fn send(&mut self, spans: &[Sent]) {
        self.send_as("t", spans);
    }

    fn send_as(&mut self, tenant: &str, spans: &[Sent]) {
        let mut part = RowsPartBuilder::new(Signal::Traces, tenant);
        for span in spans {
            let all = span.values.iter().map(|((scope, key), value)| (*scope, *key, value));
            let (stream, own): (Vec<_>, Vec<_>) = all
                .filter(|(.., value)| **value != Value::Empty)
                .partition(|(scope, key, _)| *scope == Scope::Resource || *key == intrinsic::SCOPE_NAME);
            let mut key = AttrsBuilder::default();
            for (scope, name, value) in stream {
                key.push(scope, name, value);
            }
            let key = key.build();
            let stream = part.stream(key_hash(tenant, key.as_bytes()), key.as_bytes());
            part.row(stream, span.start_ns, b"", own.into_iter());
        }
        let part = part.finish();
        let index = self.state.position().index;
        // Each part has a digest of its own, so that only the generator can recognise a repetition.
        let part = PartRef { digest: u128::from(index), ..PartRef::decode(&part).unwrap() };
        let mut entry = WriteEntryBuilder::new(index, 0);
        ProposerTable::new(index).add(&mut entry, &part).unwrap();
        assert!(matches!(self.apply(&entry.finish()), Applied::Parts(_)));
    }

    /// Seals, and continues with nothing but the manifest's bytes.
    fn restart(&mut self) {
        let Applied::Sealed(job) = self.apply(&encode_seal(SealReason::Requested)) else { panic!("a seal seals") };
        let manifest = Manifest {
            level: job.level,
            position: job.position,
            generator: job.generator.save(),
            ..Manifest::default()
        };
        let manifest = Manifest::decode(&manifest.encode()).unwrap();
        self.state = ShardState::new(0, ShardConfig::default(), Some((manifest, OpenBlocks::default())));
    }

    fn status(&self) -> Status {
        self.state.generator().status()
    }

    /// Collects the samples of the tenant `t`, a moment later.
    fn collect(&mut self) -> Samples {
        self.jump(10);
        let time_ms = self.clock.now_ms;
        self.apply(&encode_generator(&Command::Collect { time_ms, interval_ms: 15_000, stored_ms: self.stored_ms }));
        self.stored_ms = time_ms;
        let mut samples = Samples::default();
        let collections = self.state.generator().collections(time_ms).unwrap();
        for mut collection in collections.into_iter().filter(|collection| &*collection.tenant == "t") {
            while !collection.is_done() {
                collection.write("shard-0", 1, |key, at_ms, point| {
                    let (list, value) = match point {
                        Point::Exemplar { seconds, .. } => (&mut samples.exemplars, seconds),
                        Point::Float(value) | Point::Histogram { count: value, .. } => {
                            (if at_ms == time_ms { &mut samples.now } else { &mut samples.earlier }, value)
                        }
                    };
                    list.push((Labels::decode(key).unwrap(), value));
                });
            }
        }
        samples
    }
}

#[derive(Debug, Default)]
struct Samples {
    now: Vec<(Labels, f64)>,
    earlier: Vec<(Labels, f64)>,
    exemplars: Vec<(Labels, f64)>,
}

impl Samples {
    fn series(&self, metric: &str) -> impl Iterator<Item = &(Labels, f64)> {
        self.now.iter().filter(move |(labels, _)| labels.get("__name__") == Some(metric))
    }

    fn sum(&self, metric: &str) -> f64 {
        self.series(metric).map(|(_, value)| value).sum()
    }

    /// Own labels and value of each series, sorted.
    fn lines(&self, metric: &str) -> Vec<String> {
        let line = |(labels, value): &(Labels, f64)| {
            assert_eq!(labels.get("__metrics_gen_instance"), Some("shard-0"));
            let own = labels.iter().filter(|(name, _)| !["__name__", "__metrics_gen_instance"].contains(name));
            own.map(|(name, value)| format!("{name}={value} ")).chain([value.to_string()]).collect::<String>()
        };
        let mut lines: Vec<String> = self.series(metric).map(line).collect();
        lines.sort();
        lines
    }
}

#[test]
fn the_settings_of_all_tenants_leave_companions_out() {
    let all = SettingsByTenant::from([(Arc::from(ALL_TENANTS), Arc::new(settings(&[])))]);
    assert!(settings_for(&all, "a").is_some() && settings_for(&all, "a~kept").is_none());
}
