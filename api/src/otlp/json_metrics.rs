//! ExportMetricsServiceRequest in OTLP/JSON.
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::metrics::v1::exponential_histogram_data_point::Buckets;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Exemplar, ExponentialHistogram, ExponentialHistogramDataPoint, Gauge, Histogram,
    HistogramDataPoint, Metric, NumberDataPoint, ResourceMetrics, ScopeMetrics, Sum, Summary, SummaryDataPoint,
    exemplar, number_data_point, summary_data_point,
};
use serde_json::Value;

use super::json::{Object, Result, double_of, parse, resource, scope, unsigned_of, whole};
use crate::error::ApiError;
use crate::ingest::refusals::Refusals;

/// List of the facts of a request.
const POINTS: &str = "dataPoints";

/// Decodes a body, except for the data points that cannot be read.
pub(crate) fn decode(body: &[u8]) -> Result<(ExportMetricsServiceRequest, Refusals)> {
    let value = parse(body)?;
    let mut refusals = Refusals::default();
    // What surrounds points is read before them: if it is wrong, they are refused once.
    let resource_metrics =
        whole(&value, "resourceMetrics")?.items("resourceMetrics", POINTS, &mut refusals, |o, refusals| {
            Ok(ResourceMetrics {
                resource: o.message("resource", resource)?,
                schema_url: o.string("schemaUrl")?,
                scope_metrics: o.items("scopeMetrics", POINTS, refusals, scope_metrics)?,
            })
        })?;
    Ok((ExportMetricsServiceRequest { resource_metrics }, refusals))
}

fn scope_metrics(o: Object<'_>, refusals: &mut Refusals) -> Result<ScopeMetrics> {
    Ok(ScopeMetrics {
        scope: o.message("scope", scope)?,
        schema_url: o.string("schemaUrl")?,
        metrics: o.items("metrics", POINTS, refusals, metric)?,
    })
}

/// Points of a metric that can be read.
fn points<T>(o: Object<'_>, refusals: &mut Refusals, read: fn(Object<'_>) -> Result<T>) -> Result<Vec<T>> {
    o.items(POINTS, POINTS, refusals, |o, _| read(o))
}

fn temporality(o: Object<'_>) -> Result<i32> {
    o.enumeration("aggregationTemporality", |n| AggregationTemporality::from_str_name(n).map(|t| t as i32))
}

fn metric(o: Object<'_>, refusals: &mut Refusals) -> Result<Metric> {
    Ok(Metric {
        name: o.string("name")?,
        description: o.string("description")?,
        unit: o.string("unit")?,
        metadata: o.attributes("metadata")?,
        data: data(o, refusals)?,
    })
}

fn data(metric: Object<'_>, refusals: &mut Refusals) -> Result<Option<Data>> {
    let of = |key: &str| metric.get(key).map(|value| Object::of(value, key)).transpose();
    Ok(Some(if let Some(o) = of("gauge")? {
        Data::Gauge(Gauge { data_points: points(o, refusals, number)? })
    } else if let Some(o) = of("sum")? {
        Data::Sum(Sum {
            aggregation_temporality: temporality(o)?,
            is_monotonic: o.boolean("isMonotonic")?,
            data_points: points(o, refusals, number)?,
        })
    } else if let Some(o) = of("histogram")? {
        Data::Histogram(Histogram {
            aggregation_temporality: temporality(o)?,
            data_points: points(o, refusals, histogram_point)?,
        })
    } else if let Some(o) = of("exponentialHistogram")? {
        Data::ExponentialHistogram(ExponentialHistogram {
            aggregation_temporality: temporality(o)?,
            data_points: points(o, refusals, exponential_point)?,
        })
    } else if let Some(o) = of("summary")? {
        Data::Summary(Summary { data_points: points(o, refusals, summary_point)? })
    } else {
        return Ok(None);
    }))
}

fn signed32(o: Object<'_>, key: &str) -> Result<i32> {
    let wrong = |_| ApiError::BadRequest(format!("invalid JSON: field {key:?} is not a 32-bit number"));
    i32::try_from(o.signed(key)?).map_err(wrong)
}

fn buckets(o: Object<'_>) -> Result<Buckets> {
    Ok(Buckets { offset: signed32(o, "offset")?, bucket_counts: numbers(o, "bucketCounts", unsigned_of)? })
}

fn exponential_point(o: Object<'_>) -> Result<ExponentialHistogramDataPoint> {
    Ok(ExponentialHistogramDataPoint {
        attributes: o.attributes("attributes")?,
        start_time_unix_nano: o.unsigned("startTimeUnixNano")?,
        time_unix_nano: o.unsigned("timeUnixNano")?,
        count: o.unsigned("count")?,
        sum: o.double("sum")?,
        scale: signed32(o, "scale")?,
        zero_count: o.unsigned("zeroCount")?,
        positive: o.message("positive", buckets)?,
        negative: o.message("negative", buckets)?,
        flags: o.unsigned32("flags")?,
        exemplars: o.list("exemplars", exemplar)?,
        min: o.double("min")?,
        max: o.double("max")?,
        zero_threshold: o.double("zeroThreshold")?.unwrap_or_default(),
    })
}

fn number(o: Object<'_>) -> Result<NumberDataPoint> {
    let value = match o.double("asDouble")? {
        Some(d) => Some(number_data_point::Value::AsDouble(d)),
        None => o.integer("asInt", number_data_point::Value::AsInt, number_data_point::Value::AsDouble)?,
    };
    Ok(NumberDataPoint {
        attributes: o.attributes("attributes")?,
        start_time_unix_nano: o.unsigned("startTimeUnixNano")?,
        time_unix_nano: o.unsigned("timeUnixNano")?,
        exemplars: o.list("exemplars", exemplar)?,
        flags: o.unsigned32("flags")?,
        value,
    })
}

fn exemplar(o: Object<'_>) -> Result<Exemplar> {
    let value = match o.double("asDouble")? {
        Some(d) => Some(exemplar::Value::AsDouble(d)),
        None => o.integer("asInt", exemplar::Value::AsInt, exemplar::Value::AsDouble)?,
    };
    Ok(Exemplar {
        filtered_attributes: o.attributes("filteredAttributes")?,
        time_unix_nano: o.unsigned("timeUnixNano")?,
        span_id: o.reference("spanId", 8),
        trace_id: o.reference("traceId", 16),
        value,
    })
}

fn numbers<T>(o: Object<'_>, key: &str, read: impl Fn(&Value) -> Option<T>) -> Result<Vec<T>> {
    let wrong = || ApiError::BadRequest(format!("invalid JSON: field {key:?} is not an array of numbers"));
    o.values(key)?.iter().map(|v| read(v).ok_or_else(wrong)).collect()
}

fn histogram_point(o: Object<'_>) -> Result<HistogramDataPoint> {
    Ok(HistogramDataPoint {
        attributes: o.attributes("attributes")?,
        start_time_unix_nano: o.unsigned("startTimeUnixNano")?,
        time_unix_nano: o.unsigned("timeUnixNano")?,
        count: o.unsigned("count")?,
        sum: o.double("sum")?,
        bucket_counts: numbers(o, "bucketCounts", unsigned_of)?,
        explicit_bounds: numbers(o, "explicitBounds", double_of)?,
        exemplars: o.list("exemplars", exemplar)?,
        flags: o.unsigned32("flags")?,
        min: o.double("min")?,
        max: o.double("max")?,
    })
}

fn summary_point(o: Object<'_>) -> Result<SummaryDataPoint> {
    Ok(SummaryDataPoint {
        attributes: o.attributes("attributes")?,
        start_time_unix_nano: o.unsigned("startTimeUnixNano")?,
        time_unix_nano: o.unsigned("timeUnixNano")?,
        count: o.unsigned("count")?,
        sum: o.double("sum")?.unwrap_or_default(),
        quantile_values: o.list("quantileValues", |q| {
            Ok(summary_data_point::ValueAtQuantile {
                quantile: q.double("quantile")?.unwrap_or_default(),
                value: q.double("value")?.unwrap_or_default(),
            })
        })?,
        flags: o.unsigned32("flags")?,
    })
}
