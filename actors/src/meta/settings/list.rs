//! Settings whose values are lists of names or numbers.
use trine_store::generator::{Feature, ITEMS_MAX};

/// Stands for the empty list.
pub(super) const NONE: &str = "none";
/// Longest list. Each shard has a copy for each tenant with settings of its own.
const BYTES_MAX: usize = 768;
/// Longest name of the exemplars' label. With a trace id it must keep to Prometheus' 128 characters.
const LABEL_BYTES_MAX: usize = 64;

/// Longest mark at the end of a line that was cut.
const MARK_BYTES_MAX: usize = 64;

/// Tempo's processors, and the metrics of each.
pub(super) const PROCESSORS: [(&str, &[Feature]); 10] = [
    ("span-metrics", &[Feature::Calls, Feature::Latency, Feature::Size]),
    ("span-metrics-count", &[Feature::Calls]),
    ("span-metrics-latency", &[Feature::Latency]),
    ("span-metrics-size", &[Feature::Size]),
    ("service-graphs", &[Feature::Requests, Feature::RequestLatency]),
    ("service-graphs-request", &[Feature::Requests]),
    ("service-graphs-latency", &[Feature::RequestLatency]),
    ("service-graphs-connection-info", &[Feature::ConnectionInfo]),
    ("host-info", &[Feature::HostInfo]),
    // Tempo 2 needs it for TraceQL metrics, which Trine always answers.
    ("local-blocks", &[]),
];

/// Items that a list takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListForm {
    Processors,
    Attributes,
    /// One attribute, or none.
    Attribute,
    /// One name of a label.
    Label,
    /// Names of labels.
    Labels,
    /// One short text. Blanks and commas belong to it.
    Mark,
    /// Rising numbers of seconds.
    Buckets,
}

/// Items of a list.
pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    let listed = if [NONE, "off"].contains(&text) { "" } else { text };
    listed.split(',').map(str::trim).filter(|item| !item.is_empty())
}

impl ListForm {
    pub(super) fn expected(self) -> String {
        match self {
            Self::Processors => format!("a list of {}, nor `{NONE}`", PROCESSORS.map(|(name, _)| name).join(", ")),
            Self::Attributes => format!(
                "a list of up to {ITEMS_MAX} attributes in {BYTES_MAX} bytes, such as http.route,k8s.pod.name, nor `{NONE}`"
            ),
            Self::Attribute => format!("one attribute, nor `{NONE}`"),
            Self::Label => format!("a label name of up to {LABEL_BYTES_MAX} letters, digits and underscores"),
            Self::Labels => {
                format!(
                    "a list of up to {ITEMS_MAX} label names in {BYTES_MAX} bytes, such as app,namespace, nor `{NONE}`"
                )
            }
            Self::Mark => format!("a text of up to {MARK_BYTES_MAX} bytes, nor `{NONE}`"),
            Self::Buckets => format!("a list of 1 to {ITEMS_MAX} rising numbers of seconds, such as 0.1,0.5,2"),
        }
    }

    /// Checks a list, and returns it without spaces.
    pub(super) fn parse(self, text: &str) -> Option<String> {
        let (whole, text) = (text, text.trim());
        let items: Vec<&str> = items(text).collect();
        let is_word = |item: &&str| item.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        // Brackets and quotes come from a list in the syntax of YAML or JSON.
        let are_names = !text.contains(|c: char| c.is_control() || "[]\"".contains(c));
        let is_sound = match self {
            Self::Processors => items.iter().all(|item| PROCESSORS.iter().any(|(name, _)| name == item)),
            Self::Attributes => are_names,
            Self::Attribute => are_names && items.len() <= 1,
            Self::Label => items.len() == 1 && is_word(&text) && text.len() <= LABEL_BYTES_MAX,
            Self::Labels => items.iter().all(is_word),
            Self::Mark if text.is_empty() => true,
            Self::Mark => return (whole.len() <= MARK_BYTES_MAX).then(|| whole.to_owned()),
            Self::Buckets => {
                let bound = |item: &&str| item.parse().ok().filter(|s: &f64| *s == 0.0 || (1e-9..=1e9).contains(s));
                let bounds: Vec<f64> = items.iter().map(bound).collect::<Option<_>>()?;
                !bounds.is_empty() && bounds.is_sorted_by(|a, b| a < b)
            }
        };
        let text = if items.is_empty() { NONE.to_owned() } else { items.join(",") };
        (is_sound && items.len() <= ITEMS_MAX && text.len() <= BYTES_MAX).then_some(text)
    }
}
