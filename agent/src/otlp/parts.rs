//! The parts of one request as they go into the outbox: with the attributes of their pod, and with a time for each line.
use std::net::IpAddr;
use std::sync::Arc;

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::metrics::v1::Metric;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::resource::v1::Resource;
use prost::Message;
use trine_api::ApiError;
use trine_api::otlp::relay::Export;
use trine_api::request::relay::Received;

use crate::outbox::Protocol;
use crate::targets::{Pod, Pods};

/// An export request in protobuf. Such requests can be joined by putting one behind the other.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) protocol: Protocol,
    pub(super) protobuf: Vec<u8>,
    /// Number of its lines, data points or spans.
    pub(super) items: u64,
}

/// The parts of one request.
#[derive(Debug)]
pub(super) struct Parts {
    parts: Vec<Part>,
    from: IpAddr,
    /// Time for the next line that has none.
    now_ns: u64,
    /// Bytes that the parts have gained, and bytes of all parts. Both count parts that found no room.
    added_bytes: usize,
    bytes: usize,
    bytes_max: usize,
}

impl Parts {
    pub(super) fn new(from: IpAddr, now_ns: i64, bytes_max: usize) -> Self {
        Self {
            parts: Vec::new(),
            from,
            now_ns: u64::try_from(now_ns).unwrap_or(0),
            added_bytes: 0,
            bytes: 0,
            bytes_max,
        }
    }

    /// Resources without items are left out, so that attributes cannot blow up a request of empty resources.
    pub(super) fn add(&mut self, export: Export, pods: &Pods) {
        if self.bytes > self.bytes_max {
            return;
        }
        let mut items = 0;
        let mut keep = |parts: &mut Self, resource: &mut Option<Resource>, count: usize| {
            items += count as u64;
            if count > 0 && parts.added_bytes <= parts.bytes_max {
                parts.describe(resource, pods);
            }
            count > 0
        };
        let (protocol, protobuf) = match export {
            Export::Logs(mut request) => {
                request.resource_logs.retain_mut(|group| {
                    let records = group.scope_logs.iter_mut().flat_map(|scope| &mut scope.log_records);
                    let mut count = 0;
                    for record in records {
                        count += 1;
                        // The receiver would take its own clock, and store the line again when the outbox repeats it.
                        if record.time_unix_nano == 0 && record.observed_time_unix_nano == 0 {
                            record.observed_time_unix_nano = self.now_ns;
                            self.now_ns += 1;
                            self.added_bytes += size_of::<u64>() + 1;
                        }
                    }
                    keep(self, &mut group.resource, count)
                });
                (Protocol::OtlpLogs, request.encode_to_vec())
            }
            Export::Metrics(mut request) => {
                request.resource_metrics.retain_mut(|group| {
                    let count = group.scope_metrics.iter().flat_map(|scope| &scope.metrics).map(points).sum();
                    keep(self, &mut group.resource, count)
                });
                (Protocol::OtlpMetrics, request.encode_to_vec())
            }
            Export::Traces(mut request) => {
                request.resource_spans.retain_mut(|group| {
                    let count = group.scope_spans.iter().map(|scope| scope.spans.len()).sum();
                    keep(self, &mut group.resource, count)
                });
                (Protocol::OtlpTraces, request.encode_to_vec())
            }
        };
        self.bytes += protobuf.len();
        if items > 0 {
            self.parts.push(Part { protocol, protobuf, items });
        }
    }

    /// Charges the request for the added bytes.
    pub(super) fn finish(self, request: &mut Received) -> Result<Vec<Part>, ApiError> {
        if self.bytes.max(self.added_bytes) > self.bytes_max {
            let text =
                format!("the request takes more than {} bytes of memory: send it in smaller pieces", self.bytes_max);
            return Err(ApiError::TooLarge(text));
        }
        request.charge_copies(self.added_bytes)?;
        Ok(self.parts)
    }

    /// Adds the attributes of the pod that the resource lacks.
    fn describe(&mut self, resource: &mut Option<Resource>, pods: &Pods) {
        let own = resource.as_ref().map_or(&[][..], |resource| &resource.attributes);
        let Some(pod) = find_pod(own, self.from, pods) else { return };
        let attributes = &mut resource.get_or_insert_default().attributes;
        for (key, value) in pod.attributes() {
            if attributes.iter().all(|attribute| attribute.key != key) {
                self.added_bytes += size_of::<KeyValue>() + key.len() + value.len();
                let value = Some(AnyValue { value: Some(Value::StringValue(value.to_owned())) });
                attributes.push(KeyValue { key: key.to_owned(), value, ..KeyValue::default() });
            }
        }
    }
}

/// The first attribute that names a pod decides. The address of the connection counts only without one, because it may be
/// that of a collector which forwards the data of other pods.
fn find_pod(attributes: &[KeyValue], from: IpAddr, pods: &Pods) -> Option<Arc<Pod>> {
    let text = |key: &str| match &attributes.iter().find(|attribute| attribute.key == key)?.value.as_ref()?.value {
        Some(Value::StringValue(text)) if !text.is_empty() => Some(text.as_str()),
        _ => None,
    };
    if let Some(uid) = text("k8s.pod.uid") {
        return pods.by_uid(uid);
    }
    if let Some(ip) = text("k8s.pod.ip") {
        return pods.by_ip(ip.parse().ok()?);
    }
    match (text("k8s.namespace.name"), text("k8s.pod.name")) {
        (Some(namespace), Some(name)) => pods.by_name(namespace, name),
        (namespace, name) => pods.by_ip(from).filter(|pod| {
            namespace.is_none_or(|namespace| namespace == pod.namespace) && name.is_none_or(|name| name == pod.name)
        }),
    }
}

fn points(metric: &Metric) -> usize {
    match &metric.data {
        Some(Data::Gauge(data)) => data.data_points.len(),
        Some(Data::Sum(data)) => data.data_points.len(),
        Some(Data::Histogram(data)) => data.data_points.len(),
        Some(Data::ExponentialHistogram(data)) => data.data_points.len(),
        Some(Data::Summary(data)) => data.data_points.len(),
        None => 0,
    }
}
