//! ExportLogsServiceRequest in OTLP/JSON.
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs, SeverityNumber};

use super::json::{Object, Result, any_value, parse, resource, scope, whole};
use crate::ingest::refusals::Refusals;

/// List of the facts of a request.
const RECORDS: &str = "logRecords";

/// Decodes a body, except for the records that cannot be read.
pub(crate) fn decode(body: &[u8]) -> Result<(ExportLogsServiceRequest, Refusals)> {
    let value = parse(body)?;
    let mut refusals = Refusals::default();
    // What surrounds records is read before them: if it is wrong, they are refused once.
    let resource_logs =
        whole(&value, "resourceLogs")?.items("resourceLogs", RECORDS, &mut refusals, |o, refusals| {
            Ok(ResourceLogs {
                resource: o.message("resource", resource)?,
                schema_url: o.string("schemaUrl")?,
                scope_logs: o.items("scopeLogs", RECORDS, refusals, scope_logs)?,
            })
        })?;
    Ok((ExportLogsServiceRequest { resource_logs }, refusals))
}

fn scope_logs(o: Object<'_>, refusals: &mut Refusals) -> Result<ScopeLogs> {
    Ok(ScopeLogs {
        scope: o.message("scope", scope)?,
        schema_url: o.string("schemaUrl")?,
        log_records: o.items(RECORDS, RECORDS, refusals, |o, _| record(o))?,
    })
}

fn record(o: Object<'_>) -> Result<LogRecord> {
    Ok(LogRecord {
        time_unix_nano: o.unsigned("timeUnixNano")?,
        observed_time_unix_nano: o.unsigned("observedTimeUnixNano")?,
        severity_number: o.enumeration("severityNumber", |n| SeverityNumber::from_str_name(n).map(|s| s as i32))?,
        severity_text: o.string("severityText")?,
        body: o.message("body", any_value)?,
        attributes: o.attributes("attributes")?,
        dropped_attributes_count: o.unsigned32("droppedAttributesCount")?,
        flags: o.unsigned32("flags")?,
        trace_id: o.reference("traceId", 16),
        span_id: o.reference("spanId", 8),
        event_name: o.string("eventName")?,
    })
}
