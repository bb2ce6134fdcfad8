//! Log records of an OTLP request in Loki's model: some resource attributes are labels, all else structured metadata.
//! Rules of the tenant give attributes other places.
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::common::v1::{InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::logs::v1::LogRecord;
use trine_query::logql::metadata_name;

use super::ids;
use super::value::text_of;
use crate::backend::{OtlpRules, Place};
use crate::decode::budget::Held;
use crate::decode::parts::ShardOf;
use crate::error::ApiError;
use crate::ingest::log_entries::streams::{Pairs, Streams};
use crate::ingest::log_entries::{Collector, Entries, EntryLimits, bytes_of};
use crate::ingest::refusals::Refusals;

/// Resource attributes that become stream labels.
const INDEXED: [&str; 18] = [
    "service.name",
    "service.namespace",
    "service.instance.id",
    "deployment.environment",
    "deployment.environment.name",
    "cloud.region",
    "cloud.availability_zone",
    "k8s.cluster.name",
    "k8s.namespace.name",
    "k8s.pod.name",
    "k8s.container.name",
    "container.name",
    "k8s.replicaset.name",
    "k8s.deployment.name",
    "k8s.statefulset.name",
    "k8s.daemonset.name",
    "k8s.cronjob.name",
    "k8s.job.name",
];

/// Turns a request into parts and refusals. `unread` are its records that could not be read.
pub(crate) fn decode(
    tenant: &str,
    request: ExportLogsServiceRequest,
    unread: Refusals,
    limits: &EntryLimits,
    shard_of: ShardOf<'_>,
    held: &mut Held,
) -> Result<Entries, ApiError> {
    let mut collector = Collector::new(tenant, limits, shard_of, held).without(unread);
    let rules = &limits.policy.otlp;
    for resource_logs in request.resource_logs {
        if resource_logs.scope_logs.iter().all(|scope| scope.log_records.is_empty()) {
            continue;
        }
        let attributes = resource_logs.resource.unwrap_or_default().attributes;
        let (labels, shared) = sort(attributes, |key| match !rules.ignores_defaults && INDEXED.contains(&key) {
            true => Place::Label,
            false => Place::Metadata.unless_ruled(&rules.resource, key),
        });
        collector.received(0, bytes_of(&shared));
        let mut of_resource = Streams::new(labels, limits);
        for scope_logs in resource_logs.scope_logs {
            let (labels, metadata) = sort_scope(scope_logs.scope.unwrap_or_default(), rules);
            collector.received(0, bytes_of(&metadata));
            let common = Common::new(shared.iter().chain(&metadata), limits);
            let mut of_scope = of_resource.narrowed(labels, limits);
            let streams = of_scope.as_mut().unwrap_or(&mut of_resource);
            for record in scope_logs.log_records {
                add_record(&mut collector, streams, record, &common, rules);
            }
        }
    }
    collector.finish()
}

/// Sorts attributes into labels and metadata, by their keys as they were sent.
fn sort(attributes: Vec<KeyValue>, place_of: impl Fn(&str) -> Place) -> (Pairs, Pairs) {
    let (mut labels, mut metadata) = (Vec::new(), Vec::new());
    for kv in attributes {
        match place_of(&kv.key) {
            Place::Label => flatten(kv, "", &mut labels),
            Place::Metadata => flatten(kv, "", &mut metadata),
            Place::Nowhere => {}
        }
    }
    (labels, metadata)
}

fn flatten(kv: KeyValue, prefix: &str, out: &mut Vec<(String, String)>) {
    let own = metadata_name(&kv.key);
    let name = if prefix.is_empty() { own.into_owned() } else { format!("{prefix}_{own}") };
    let Some(value) = kv.value else { return };
    match value.value {
        Some(Any::KvlistValue(map)) => {
            for inner in map.values {
                flatten(inner, &name, out);
            }
        }
        _ => out.push((name, text_of(&value))),
    }
}

fn sort_scope(scope: InstrumentationScope, rules: &OtlpRules) -> (Pairs, Pairs) {
    let (labels, mut metadata) = sort(scope.attributes, |key| Place::Metadata.unless_ruled(&rules.scope, key));
    push_text("scope_name", scope.name, &mut metadata);
    push_text("scope_version", scope.version, &mut metadata);
    push_count("scope_dropped_attributes_count", scope.dropped_attributes_count, &mut metadata);
    (labels, metadata)
}

fn push_text(name: &str, text: String, out: &mut Vec<(String, String)>) {
    if !text.is_empty() {
        out.push((name.to_owned(), text));
    }
}

fn push_count(name: &str, count: u32, out: &mut Vec<(String, String)>) {
    if count != 0 {
        out.push((name.to_owned(), count.to_string()));
    }
}

/// Metadata that all records of a scope share.
struct Common<'a> {
    pairs: Vec<(&'a str, &'a str)>,
    /// By itself more than a record may have: what a record adds does not matter any more.
    over: bool,
}

impl<'a> Common<'a> {
    fn new(metadata: impl Iterator<Item = &'a (String, String)>, limits: &EntryLimits) -> Self {
        let pairs = unique(metadata.map(|(n, v)| (n.as_str(), v.as_str())));
        let over = limits.metadata_is_over(&pairs);
        Self { pairs, over }
    }
}

/// One value a name, the last. Two would become two columns.
fn unique<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<(&'a str, &'a str)> {
    let mut out: Vec<(&str, &str)> = Vec::new();
    let mut positions: HashMap<&str, usize> = HashMap::new();
    for (name, value) in pairs {
        match positions.entry(name) {
            Entry::Occupied(at) => out[*at.get()].1 = value,
            Entry::Vacant(slot) => {
                slot.insert(out.len());
                out.push((name, value));
            }
        }
    }
    out
}

/// Adds a record to its stream, or only counts it if the stream was refused.
fn add_record(
    collector: &mut Collector<'_>,
    streams: &mut Streams,
    record: LogRecord,
    common: &Common<'_>,
    rules: &OtlpRules,
) {
    let (mut labels, mut metadata) = sort(record.attributes, |key| match key {
        "event_name" if !record.event_name.is_empty() => Place::Nowhere,
        _ => Place::Metadata.unless_ruled(&rules.record, key),
    });
    if rules.severity_is_label {
        push_text("severity_text", record.severity_text.clone(), &mut labels);
    }
    let (time, observed) = (record.time_unix_nano, record.observed_time_unix_nano);
    if time != 0 && observed != 0 {
        metadata.push(("observed_timestamp".to_owned(), observed.to_string()));
    }
    push_count("severity_number", record.severity_number.max(0).unsigned_abs(), &mut metadata);
    push_text("severity_text", record.severity_text, &mut metadata);
    push_count("dropped_attributes_count", record.dropped_attributes_count, &mut metadata);
    push_count("flags", record.flags, &mut metadata);
    // Without a valid id, the record belongs to no trace.
    push_text("trace_id", ids::read::<16>(&record.trace_id).map(hex::encode).unwrap_or_default(), &mut metadata);
    push_text("span_id", ids::read::<8>(&record.span_id).map(hex::encode).unwrap_or_default(), &mut metadata);
    push_text("event_name", record.event_name, &mut metadata);
    let line = record.body.as_ref().map(text_of).unwrap_or_default();
    collector.received(1, line.len() + bytes_of(&metadata));
    let Some(stream) = streams.of_entry(collector, labels) else { return };
    let own = metadata.iter().map(|(n, v)| (n.as_str(), v.as_str()));
    // The scope's value of a name comes before the resource's, and that before the record's, as in Loki.
    let merged = if common.over { Vec::new() } else { unique(own.chain(common.pairs.iter().copied())) };
    let metadata = if common.over { &common.pairs } else { &merged };
    let time_ns = entry_time_ns(time, observed);
    collector.entry(stream, time_ns, &line, metadata);
}

fn entry_time_ns(time: u64, observed: u64) -> i64 {
    i64::try_from(if time != 0 { time } else { observed }).unwrap_or(i64::MAX)
}

/// Times of a request's entries, in ns; 0 for those that the server gives one.
pub(crate) fn times_ns(request: &ExportLogsServiceRequest) -> impl Iterator<Item = i64> {
    let scopes = request.resource_logs.iter().flat_map(|r| &r.scope_logs);
    scopes.flat_map(|s| &s.log_records).map(|r| entry_time_ns(r.time_unix_nano, r.observed_time_unix_nano))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trine_store::model::{Labels, Slot, Spreads, Value};
    use trine_store::part::{PartRef, RowsBody};

    use super::*;
    use crate::config::ApiConfig;
    use crate::otlp::json_logs;

    #[test]
    fn records_in_lokis_model() {
        let json = r#"{"resourceLogs":[{"resource":{"attributes":[
            {"key":"service.name","value":{"stringValue":"shop"}},{"key":"host.id","value":{"intValue":"7"}}]},
            "scopeLogs":[{"scope":{"name":"lib"},"logRecords":[
              {"timeUnixNano":"5","observedTimeUnixNano":"6","severityNumber":17,"severityText":"ERROR","body":{"kvlistValue":{"values":[{"key":"a","value":{"intValue":1}}]}},
               "attributes":[{"key":"http","value":{"kvlistValue":{"values":[{"key":"status.code","value":{"intValue":"200"}}]}}}],
               "traceId":"5bc8fbbcbde5c0994164d8399f767c45"},
              {"body":{"stringValue":"no time"}}]}]}]}"#;
        let limits = EntryLimits::new(&ApiConfig::default(), 1_000, Spreads::none());
        let (request, unread) = json_logs::decode(json.as_bytes()).unwrap();
        let entries = decode(
            "t",
            request,
            unread,
            &limits,
            &|_: Slot| 0,
            &mut crate::decode::budget::Budget::new(64 << 20).take(0).unwrap(),
        )
        .unwrap();
        assert_eq!((entries.refused.facts, entries.parts.len()), (0, 1));
        let part = PartRef::decode(&entries.parts[0].part).unwrap();
        assert_eq!(Labels::decode(part.defs[0].key).unwrap().to_string(), r#"{service_name="shop"}"#);
        assert_eq!(part.assigned_ns, 1_000);
        let mut body = RowsBody::new(part.body, 1).unwrap();
        let row = body.next_row().unwrap().unwrap();
        assert_eq!((row.time_ns, row.body), (5, &br#"{"a":1}"#[..]));
        let names: Vec<String> = body.shapes[row.shape as usize].iter().map(|c| c.key.clone()).collect();
        assert_eq!(
            names,
            [
                "http_status_code",
                "observed_timestamp",
                "severity_number",
                "severity_text",
                "trace_id",
                "host_id",
                "scope_name",
                "detected_level"
            ]
        );
    }

    #[test]
    fn of_a_name_that_comes_twice_lokis_value_counts() {
        let attribute = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
        for (resource, scope, record, value) in [
            (None, None, Some("record"), "record"),
            (Some("resource"), None, Some("record"), "resource"),
            (Some("resource"), Some("scope"), Some("record"), "scope"),
        ] {
            let of = |value: Option<&str>| value.map(|value| attribute("a", value)).into_iter();
            let names = ["old", "shop"].map(|name| attribute("service.name", name));
            let json = json!({"resourceLogs": [{
                "resource": {"attributes": names.into_iter().chain(of(resource)).collect::<Vec<_>>()},
                "scopeLogs": [{
                    "scope": {"attributes": of(scope).collect::<Vec<_>>()},
                    "logRecords": [{"attributes": of(record).collect::<Vec<_>>()}],
                }],
            }]});
            let (request, unread) = json_logs::decode(json.to_string().as_bytes()).unwrap();
            let limits = EntryLimits::new(&ApiConfig::default(), 1, Spreads::none());
            let mut held = crate::decode::budget::Budget::new(64 << 20).take(0).unwrap();
            let entries = decode("t", request, unread, &limits, &|_: Slot| 0, &mut held).unwrap();
            let part = PartRef::decode(&entries.parts[0].part).unwrap();
            assert_eq!(Labels::decode(part.defs[0].key).unwrap().to_string(), r#"{service_name="shop"}"#);
            let mut body = RowsBody::new(part.body, 1).unwrap();
            let row = body.next_row().unwrap().unwrap();
            let attrs = row.attrs(&body.shapes[row.shape as usize]).unwrap();
            assert_eq!((attrs[0].key.as_str(), &attrs[0].value), ("a", &Value::Str(value.to_owned())), "{json}");
        }
    }

    #[test]
    fn attributes_of_a_resource_beyond_the_limit_refuse_each_record() {
        let attribute = |i: usize| format!(r#"{{"key":"k{}","value":{{"stringValue":"v"}}}}"#, i % 4000);
        let attributes: Vec<String> = (0..5000).map(attribute).collect();
        let json = format!(
            r#"{{"resourceLogs":[{{"resource":{{"attributes":[{}]}},"scopeLogs":[{{"logRecords":[{}]}}]}}]}}"#,
            attributes.join(","),
            vec!["{}"; 2000].join(",")
        );
        let limits = EntryLimits::new(&ApiConfig::default(), 1, Spreads::none());
        let mut held = crate::decode::budget::Budget::new(64 << 20).take(0).unwrap();
        let (request, unread) = json_logs::decode(json.as_bytes()).unwrap();
        let entries = decode("t", request, unread, &limits, &|_: Slot| 0, &mut held).unwrap();
        assert_eq!((entries.entries, entries.refused.facts, entries.parts.len()), (2000, 2000, 0));
        assert!(
            entries.refused.texts[0].contains("structured metadata labels: '4000', limit: '128'"),
            "{}",
            entries.refused.texts[0]
        );
    }
}
