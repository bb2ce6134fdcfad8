//! A short guide to TraceQL for models. A system test runs each example.
use super::answer::Answer;

pub(super) const NAMES: [&str; 4] = ["basic", "aggregates", "structural", "metrics"];

/// Text and examples for each of [`NAMES`].
const PAGES: [(&str, &[&str]); 4] = [
    (
        "Braces hold a condition on one span, and {} takes every span. An attribute begins with its scope: span., resource., \
event., link. or instrumentation. A dot alone means span or resource. Built-in fields are name, duration, status (ok, error, \
unset), statusMessage, kind (server, client, producer, consumer, internal), span:id, event:name, trace:id, trace:duration, \
trace:rootName and trace:rootService. Compare with = != < <= > >= =~ !~, and combine with && and ||. A regular expression \
must match the whole value. Types matter, so a number never equals a string. Compare with nil to test for an attribute. \
.__logql__ and .__promql__ keep the spans for which another query finds a partner, by trace id or by on(attribute=label).",
        &[
            r#"{ resource.service.name = "cart" && status = error }"#,
            r#"{ name =~ "GET /orders.*" && duration > 750ms }"#,
            "{ span.http.response.status_code >= 500 || event.exception.type != nil }",
            r#"{ .__logql__ = `{service_name="payment"} |= "declined"` }"#,
            "{ .__promql__ = `on(resource.k8s.pod.name=pod) up == 0` }",
        ],
    ),
    (
        "Stages behind | work on the matching spans of each trace. count(), sum(), avg(), min() and max() need a comparison, \
and keep the traces that pass it. by() first divides the spans of a trace into groups, and coalesce() joins them again. \
select() adds fields to the answer. For figures over many traces, read the part metrics.",
        &[
            "{ span.db.system != nil } | count() > 25",
            "{ kind = client } | by(resource.service.name) | sum(duration) > 2s",
            "{ status = error } | select(statusMessage, resource.k8s.pod.name)",
        ],
    ),
    (
        "An operator between two pairs of braces relates spans of one trace, and returns those of the right side. In A > B, \
B is a child of A. With >> it is a descendant, with < the parent, with << an ancestor, and with ~ a sibling. A leading ! \
returns the B without such an A. A leading & returns both sides. A && B needs both anywhere in the trace, and A || B either. \
The second example finds the origins of failures: failed spans without a failed child.",
        &[
            r#"{ resource.service.name = "checkout" } >> { duration > 1s }"#,
            "{ status = error } !< { status = error }",
            "{ kind = client } &> { kind = server && status = error }",
        ],
    ),
    (
        "A last stage turns spans into series, for traceql-metrics-instant and traceql-metrics-range. rate() is spans a second, \
and count_over_time() spans a step. sum_over_time, avg_over_time, min_over_time, max_over_time, histogram_over_time and \
quantile_over_time take a field. Durations come in seconds. by() makes a series for each value, and topk() or bottomk() keeps \
a few. Quantiles are estimates between powers of two, or within 2 % with the hint precise.",
        &[
            "{ status = error } | count_over_time() by (resource.k8s.pod.name)",
            "{ kind = server } | rate() by (name) | topk(5)",
            "{ kind = server } | quantile_over_time(duration, 0.5, 0.95) with (precise=true)",
        ],
    ),
];

pub(super) fn page(name: &str) -> Answer {
    let (text, examples) = PAGES[NAMES.iter().position(|known| *known == name).unwrap_or(0)];
    let mut answer = Answer::new(&[]);
    answer.set("text", text);
    answer.set("examples", examples);
    answer
}
