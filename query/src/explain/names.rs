//! Recognises services, places, outcomes and ids by the usual names of their labels.
use super::report::Label;
use super::steps::get;

/// Labels of logs and metrics that name a service, the likeliest first.
pub const SERVICE_LABELS: &[&str] =
    &["service_name", "job", "app", "service", "app_kubernetes_io_name", "application", "container"];

/// Words for where a request ran, the narrowest first.
const PLACES: [&str; 10] =
    ["pod", "instance", "host", "hostname", "node", "version", "release", "build", "revision", "zone"];
/// Words for how a request ended. That failed requests have the status 500 is no news.
const OUTCOMES: [&str; 22] = [
    "status",
    "statuscode",
    "error",
    "errors",
    "err",
    "exception",
    "outcome",
    "result",
    "success",
    "failed",
    "failures",
    "level",
    "lvl",
    "severity",
    "msg",
    "message",
    "stack",
    "stacktrace",
    "duration",
    "latency",
    "elapsed",
    "took",
];

/// Words for failures in the names of metrics. The last two count only as values.
pub(super) const ERROR_WORDS: [&str; 9] =
    ["error", "errors", "failed", "failure", "failures", "timeout", "timeouts", "unavailable", "internal"];

/// Whether a name has one of some words. Capitals and punctuation divide words.
pub(super) fn has_word(name: &str, words: &[&str]) -> bool {
    let is_joined = |a: &u8, b: &u8| {
        a.is_ascii_alphabetic() && b.is_ascii_alphabetic() && !(a.is_ascii_lowercase() && b.is_ascii_uppercase())
    };
    name.as_bytes().chunk_by(is_joined).any(|own| words.iter().any(|word| own.eq_ignore_ascii_case(word.as_bytes())))
}

pub(super) fn is_place(name: &str) -> bool {
    has_word(name, &PLACES)
}

/// Whether a value is a pod or a machine.
pub(super) fn is_host(name: &str) -> bool {
    has_word(name, &PLACES[..5])
}

pub(super) fn is_outcome(name: &str) -> bool {
    let is_code = name == "code" || has_word(name, &["code"]) && has_word(name, &["response", "http", "grpc", "exit"]);
    is_code || has_word(name, &OUTCOMES)
}

/// Whether a label of a counter marks the requests that failed.
pub(super) fn is_failure(name: &str, value: &str) -> bool {
    (value.len() == 3 && value.starts_with('5') || has_word(value, &ERROR_WORDS)) && is_outcome(name)
}

/// Whether a value is a UUID or a long hash, which people do not recognise.
pub(super) fn is_opaque(value: &str) -> bool {
    value.len() >= 32 && value.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

/// The service in a `job`, which OpenTelemetry writes as `namespace/service`.
pub(super) fn without_namespace(job: &str) -> &str {
    job.rsplit('/').next().unwrap_or(job)
}

/// The service of a series or stream, or "".
pub(super) fn service_of(labels: &[Label]) -> &str {
    let names = SERVICE_LABELS.iter().filter(|name| **name != "job").chain(&["job"]);
    let service = names.map(|name| get(labels, name)).find(|value| !matches!(*value, "" | "unknown_service"));
    service.map_or("", without_namespace)
}

/// The one of some services that the value of a label names.
pub(super) fn service_named<'a>(services: &'a [String], value: &str) -> Option<&'a String> {
    [value, without_namespace(value)].iter().find_map(|name| services.iter().find(|service| service == name))
}

/// Whether a value belongs to one request or one moment.
pub(super) fn is_id(name: &str) -> bool {
    let is_of_request = has_word(name, &["id"]) && has_word(name, &["trace", "span", "request", "req", "correlation"]);
    is_of_request || has_word(name, &["traceid", "spanid", "traceparent", "ts", "time", "timestamp", "date"])
}

/// Orders labels that select the same rows: the one that people would look for comes first.
pub(super) fn preference(name: &str) -> (bool, usize) {
    let is_technical = has_word(
        name,
        &["ip", "uid", "uuid", "pid", "port", "root", "kind", "method", "instrumentation", "telemetry", "filename"],
    );
    (is_technical, PLACES.iter().position(|place| has_word(name, &[place])).unwrap_or(PLACES.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_count_by_whole_words() {
        assert!(["http.response.status_code", "statusMessage", "grpc_code", "code"].into_iter().all(is_outcome));
        assert!(!["country_code", "territory", "code.function"].into_iter().any(is_outcome));
        assert!(is_id("traceID") && is_id("x-request-id") && !is_id("customer.id"));
        assert!(
            preference("k8s.pod.name") < preference("k8s.node.name") && preference("tenant") < preference("k8s.pod.ip")
        );
    }
}
