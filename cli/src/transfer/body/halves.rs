//! Cuts a request that this program has built into two. The facts keep their order, because receivers may demand it.
use std::collections::HashMap;

use bytes::Bytes;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, TracesData};
use prost::Message;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use trine_protocol::remote_write::v2::Metadata;
use trine_protocol::snappy;

use super::{Body, Format};
use crate::transfer::remote_write::Counts;

/// Returns `None` for a body with one fact.
pub(super) fn halves(body: &Body) -> Option<[Body; 2]> {
    match body.format {
        Format::Samples => samples(snappy::message(&body.bytes, usize::MAX)?),
        Format::Lines => lines(serde_json::from_slice(&body.bytes).ok()?),
        Format::Spans => spans(TracesData::decode(body.bytes.clone()).ok()?),
    }
}

/// Removes the later half of several items.
fn later_half<T>(items: &mut Vec<T>) -> Option<Vec<T>> {
    (items.len() > 1).then(|| items.split_off(items.len() / 2))
}

/// Removes the later half of several groups, or lets `cut` remove that of the only one.
fn later_groups<T>(groups: &mut Vec<T>, cut: impl FnOnce(&mut T) -> Option<T>) -> Option<Vec<T>> {
    later_half(groups).or_else(|| Some(vec![cut(groups.first_mut()?)?]))
}

/// A request of remote write 2.0, whose samples keep their bytes.
#[derive(Message)]
struct Write {
    #[prost(string, repeated, tag = "4")]
    symbols: Vec<String>,
    #[prost(message, repeated, tag = "5")]
    series: Vec<Series>,
}

/// It has either floats or histograms.
#[derive(Message)]
struct Series {
    #[prost(uint32, repeated, tag = "1")]
    labels: Vec<u32>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    floats: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    histograms: Vec<Bytes>,
    #[prost(message, repeated, tag = "4")]
    exemplars: Vec<Exemplar>,
    #[prost(message, optional, tag = "5")]
    metadata: Option<Metadata>,
}

#[derive(Message)]
struct Exemplar {
    #[prost(uint32, repeated, tag = "1")]
    labels: Vec<u32>,
    #[prost(double, optional, tag = "2")]
    value: Option<f64>,
    #[prost(int64, tag = "3")]
    time_ms: i64,
}

fn samples(Write { symbols, mut series }: Write) -> Option<[Body; 2]> {
    let later = later_groups(&mut series, |one| {
        let floats = later_half(&mut one.floats).unwrap_or_default();
        let histograms = later_half(&mut one.histograms).unwrap_or_default();
        if floats.is_empty() && histograms.is_empty() {
            return None;
        }
        let exemplars = one.exemplars.split_off(one.exemplars.len() / 2);
        Some(Series { labels: one.labels.clone(), floats, histograms, exemplars, metadata: one.metadata.clone() })
    })?;
    Some([series, later].map(|series| with_own_symbols(series, &symbols)))
}

/// A body with only those symbols that its series need.
fn with_own_symbols(mut series: Vec<Series>, all: &[String]) -> Body {
    let mut symbols = vec![String::new()];
    let mut numbers = HashMap::from([(0, 0)]);
    let mut counts = Counts::default();
    for one in &mut series {
        counts.samples += (one.floats.len() + one.histograms.len()) as u64;
        counts.exemplars += one.exemplars.len() as u64;
        let of_exemplars = one.exemplars.iter_mut().flat_map(|exemplar| &mut exemplar.labels);
        let of_metadata = one.metadata.iter_mut().flat_map(|metadata| [&mut metadata.help_ref, &mut metadata.unit_ref]);
        for number in one.labels.iter_mut().chain(of_exemplars).chain(of_metadata) {
            let old = *number;
            *number = *numbers.entry(old).or_insert_with(|| {
                symbols.push(all[old as usize].clone());
                symbols.len() as u32 - 1
            });
        }
    }
    Body::of_samples((snappy::body(&Write { symbols, series }), counts))
}

#[derive(Serialize, Deserialize)]
struct Push {
    streams: Vec<Stream>,
}

#[derive(Serialize, Deserialize)]
struct Stream {
    stream: Json,
    values: Vec<Json>,
}

fn lines(Push { mut streams }: Push) -> Option<[Body; 2]> {
    let later = later_groups(&mut streams, |one| {
        Some(Stream { values: later_half(&mut one.values)?, stream: one.stream.clone() })
    })?;
    Some([streams, later].map(|streams| {
        let count: usize = streams.iter().map(|stream| stream.values.len()).sum();
        let bytes = serde_json::to_vec(&Push { streams }).expect("JSON can be written to memory");
        Body::new(Format::Lines, bytes, count as u64)
    }))
}

fn spans(TracesData { resource_spans: mut groups }: TracesData) -> Option<[Body; 2]> {
    let later = later_groups(&mut groups, |group| {
        let scope_spans = later_groups(&mut group.scope_spans, |one| {
            let spans = later_half(&mut one.spans)?;
            Some(ScopeSpans { spans, scope: one.scope.clone(), schema_url: one.schema_url.clone() })
        })?;
        Some(ResourceSpans { scope_spans, resource: group.resource.clone(), schema_url: group.schema_url.clone() })
    })?;
    Some([groups, later].map(|resource_spans| {
        let count: usize = resource_spans.iter().flat_map(|group| &group.scope_spans).map(|one| one.spans.len()).sum();
        Body::new(Format::Spans, TracesData { resource_spans }.encode_to_vec(), count as u64)
    }))
}

#[cfg(test)]
mod tests {
    use trine_protocol::remote_write::v2::Request;

    use super::*;
    use crate::transfer::body::Bodies;
    use crate::transfer::remote_write::{self, WriteBatch};

    #[test]
    fn single_samples_keep_their_order_labels_exemplars_and_metadata() {
        let mut batch = WriteBatch::default();
        for name in ["a", "b"] {
            let metadata = remote_write::Metadata { help: format!("help of {name}"), ..Default::default() };
            batch.series(&[("__name__".to_owned(), name.to_owned())], &metadata);
            for time_ms in 1..=3 {
                batch.sample(time_ms, -0.0);
                batch.exemplar([(&"id".to_owned(), &format!("{name}{time_ms}"))].into_iter(), 1.0, time_ms);
            }
        }
        let mut bodies = Bodies::default();
        bodies.push(Body::of_samples(batch.take().unwrap()));
        let mut found = Vec::new();
        while let Some(body) = bodies.pop() {
            if !bodies.halve(&body) {
                let Request { symbols, timeseries } = snappy::message(&body.bytes, usize::MAX).unwrap();
                let (series, sample) = (&timeseries[0], &timeseries[0].samples[0]);
                assert_eq!((body.facts, body.exemplars, symbols.len()), (1, 1, 6));
                let help = series.metadata.as_ref().unwrap().help_ref;
                let texts = [series.labels_refs[1], series.exemplars[0].labels_refs[1], help];
                let texts = texts.map(|number| symbols[number as usize].as_str()).join(" ");
                found.push(format!("{texts}: {:?} at {}", sample.value.unwrap(), sample.timestamp));
            }
        }
        let of_series = |name| (1..=3).map(move |ms| format!("{name} {name}{ms} help of {name}: -0.0 at {ms}"));
        assert_eq!(found, ["a", "b"].into_iter().flat_map(of_series).collect::<Vec<_>>());
    }
}
