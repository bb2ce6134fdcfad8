//! The log line of an event, with the labels and fields of Alloy's `loki.source.kubernetes_events`.
//!
//! Labels, time and text depend only on the event, never on a clock or a node. The store keeps equal lines once, so a
//! second reader adds nothing. A change of this form would store an event twice if two releases read it.
use std::borrow::Cow;

use trine_store::go_string::quote;

use crate::kubernetes::object::CoreEvent;

const JOB: &str = "loki.source.kubernetes_events";
/// Alloy writes the id of its component here. The name of a node would begin a new stream at each failover.
const INSTANCE: &str = "loki.source.kubernetes_events.trine";

/// Max bytes of the message and of each other field. With all escapes, a line stays below the default limit of 256 KiB.
const MESSAGE_BYTES_MAX: usize = 32 << 10;
const FIELD_BYTES_MAX: usize = 1 << 10;

const MINUTE_NS: i64 = 60 * 1_000_000_000;
/// Distances from the API server's clock beyond which the clock of an event's reporter counts as wrong.
const AHEAD_NS_MAX: i64 = 5 * MINUTE_NS;
const BEHIND_NS_MAX: i64 = 24 * 60 * MINUTE_NS;

/// One version of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventLine {
    /// Namespace of the event's object. It is empty for an object without one, such as a node.
    pub namespace: String,
    /// Unix ns, above 0.
    pub time_ns: i64,
    /// Fields in logfmt.
    pub text: String,
}

impl EventLine {
    pub(super) fn new(event: &CoreEvent) -> Self {
        let namespace = cut(&event.involved_object.namespace, FIELD_BYTES_MAX).into_owned();
        Self { namespace, time_ns: time_ns(event), text: text(event) }
    }

    /// Returns the names and values of the stream's labels.
    pub fn labels(&self) -> Vec<(String, String)> {
        let labels = [("instance", INSTANCE), ("job", JOB), ("namespace", self.namespace.as_str())];
        let given = labels.into_iter().filter(|(_, value)| !value.is_empty());
        given.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

fn text(event: &CoreEvent) -> String {
    let object = &event.involved_object;
    let count = if event.count == 0 { String::new() } else { event.count.to_string() };
    let fields: [(&str, &str); 13] = [
        ("name", &object.name),
        ("kind", &object.kind),
        ("action", &event.action),
        ("objectAPIversion", &object.api_version),
        ("objectRV", &object.resource_version),
        // This version tells all events and all their updates apart, also within one second.
        ("eventRV", &event.metadata.resource_version),
        ("reportinginstance", &event.reporting_instance),
        ("reportingcontroller", &event.reporting_component),
        ("sourcecomponent", &event.source.component),
        ("sourcehost", &event.source.host),
        ("reason", &event.reason),
        ("type", &event.r#type),
        ("count", &count),
    ];
    let mut text = String::new();
    for (name, value) in fields.into_iter().filter(|(_, value)| !value.is_empty()) {
        // Alloy quotes none of these, so a reason with a space could forge further fields there.
        let is_plain = !value.contains(|c: char| c.is_whitespace() || c.is_control() || matches!(c, '"' | '='));
        let value = cut(value, FIELD_BYTES_MAX);
        let value = if is_plain { value.into_owned() } else { quote(&value) };
        text.extend([name, "=", value.as_str(), " "]);
    }
    let message = quote(&cut(&event.message, MESSAGE_BYTES_MAX));
    text.extend(["msg=", message.as_str(), " "]);
    text
}

fn cut(text: &str, bytes_max: usize) -> Cow<'_, str> {
    if text.len() <= bytes_max {
        return Cow::Borrowed(text);
    }
    Cow::Owned(format!("{}…", &text[..text.floor_char_boundary(bytes_max)]))
}

/// Returns the time of the last occurrence. If that is missing or wrong, the API server's last write takes its place.
fn time_ns(event: &CoreEvent) -> i64 {
    let created_ns = parse_ns(&event.metadata.creation_timestamp);
    // Only these fields tell the time of an update. Without them, a time long after the creation may be right.
    let written_ns = event.metadata.managed_fields.iter().filter_map(|fields| parse_ns(&fields.time)).max();
    let is_plausible = |own_ns: &i64| {
        created_ns.is_none_or(|created_ns| created_ns - own_ns <= BEHIND_NS_MAX)
            && written_ns.is_none_or(|written_ns| own_ns - written_ns <= AHEAD_NS_MAX)
    };
    let own = [&event.series.last_observed_time, &event.last_timestamp, &event.event_time];
    let own_ns = own.into_iter().find_map(|text| parse_ns(text));
    // The time 0 would ask the store for its own clock, and so give each reader another line.
    own_ns.filter(is_plausible).or(written_ns.max(created_ns)).unwrap_or(1)
}

/// Returns `None` unless the text is a time after 1970 that fits.
fn parse_ns(text: &str) -> Option<i64> {
    let time: jiff::Timestamp = text.parse().ok()?;
    i64::try_from(time.as_nanosecond()).ok().filter(|time_ns| *time_ns > 0)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn line(event: Value) -> EventLine {
        EventLine::new(&serde_json::from_value(event).unwrap())
    }

    #[test]
    fn a_line_has_the_labels_and_fields_of_alloy() {
        let object =
            json!({"apiVersion": "v1", "kind": "Pod", "namespace": "shop", "name": "a", "resourceVersion": "5"});
        let full = line(json!({
            "metadata": {"resourceVersion": "7"}, "involvedObject": object, "action": "Pull", "reason": "BackOff",
            "type": "Warning", "count": 3, "message": "no \"cart\"", "source": {"component": "kubelet", "host": "h"},
            "reportingComponent": "c", "reportingInstance": "i", "eventTime": null, "series": null,
        }));
        let text = "name=a kind=Pod action=Pull objectAPIversion=v1 objectRV=5 eventRV=7 reportinginstance=i \
                    reportingcontroller=c sourcecomponent=kubelet sourcehost=h reason=BackOff type=Warning count=3 \
                    msg=\"no \\\"cart\\\"\" ";
        assert_eq!(full.text, text);
        assert_eq!(json!(full.labels()), json!([["instance", INSTANCE], ["job", JOB], ["namespace", "shop"]]));
        let bare = line(json!({"involvedObject": {"name": "n"}}));
        assert_eq!((bare.text.as_str(), bare.labels().len()), ("name=n msg=\"\" ", 2));
    }

    #[test]
    fn no_text_forges_a_field_or_exceeds_the_limit_of_a_line() {
        let forged = line(json!({"reason": "x type=Normal", "type": "\u{1b}[2J", "message": "a\nb\" count=9"}));
        assert_eq!(forged.text, r#"reason="x type=Normal" type="\x1b[2J" msg="a\nb\" count=9" "#);
        let long = "\u{1}".repeat(1 << 20);
        let object = json!({"apiVersion": long, "kind": long, "namespace": long, "name": long});
        let cut = line(json!({"involvedObject": object, "reason": "é".repeat(999), "message": long}));
        assert!(cut.text.len() < 200 << 10 && cut.text.ends_with("\\x01…\" ") && cut.text.contains("é… "));
        assert_eq!(cut.namespace.len(), FIELD_BYTES_MAX + '…'.len_utf8());
    }

    #[test]
    fn the_time_is_the_last_occurrence_unless_the_reporters_clock_is_wrong() {
        let [created, written] = ["2027-01-03T10:00:00Z", "2027-01-03T12:00:00Z"];
        let [micros, whole] = ["2027-01-03T11:00:00.000123Z", "2027-01-03T11:30:00Z"];
        for (mut event, expected) in [
            (json!({"series": {"lastObservedTime": micros}, "lastTimestamp": whole, "eventTime": created}), micros),
            (json!({"lastTimestamp": whole, "eventTime": micros}), whole),
            (json!({"lastTimestamp": null, "eventTime": micros}), micros),
            (json!({"lastTimestamp": "2027-01-02T10:00:00Z"}), "2027-01-02T10:00:00Z"),
            (json!({"lastTimestamp": "2027-01-03T12:05:00Z"}), "2027-01-03T12:05:00Z"),
            (json!({"lastTimestamp": "2027-01-02T09:59:59Z"}), written),
            (json!({"lastTimestamp": "2027-01-03T12:05:01Z"}), written),
            (json!({"lastTimestamp": "1970-01-01T00:00:00Z"}), written),
            (json!({"lastTimestamp": "9999-01-01T00:00:00Z"}), written),
            (json!({}), written),
        ] {
            let managed = json!([{"time": written}, {"time": created}]);
            event["metadata"] = json!({"creationTimestamp": created, "managedFields": managed});
            assert_eq!(Some(line(event.clone()).time_ns), parse_ns(expected), "{event}");
        }
        let metadata = json!({"creationTimestamp": created});
        assert_eq!(Some(line(json!({"metadata": metadata, "lastTimestamp": whole})).time_ns), parse_ns(whole));
        assert_eq!(Some(line(json!({"metadata": metadata})).time_ns), parse_ns(created));
    }
}
