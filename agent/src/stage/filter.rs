//! The stages that drop or slow lines: `drop`, `match` with `action: drop`, `sampling` and `limit`.
use std::collections::HashMap;
use std::fmt;
use std::sync::Mutex;

use serde::Deserialize;
use serde::de::{self, Deserializer, SeqAccess, Visitor};
use trine_query::go::regex::GoRegex;
use trine_query::logql::LineSelector;
use xxhash_rust::xxh3::xxh3_64;

use super::bucket::{Bucket, Rate};
use super::entry::{Entry, as_text};
use super::error::Reason;
use super::options::{self, Size, present};
use super::registry::{DropCounter, Registry, lock};
use super::step::{Context, Stage, Verdict};

/// Bounds of `max_distinct_labels`. A value of the label takes up to about 100 bytes.
const LABEL_VALUES: std::ops::RangeInclusive<usize> = 10_000..=100_000;

/// The counter for `drop_counter_reason`.
pub(super) fn counter(registry: &Registry, reason: &Option<String>, default: &str) -> DropCounter {
    registry.drop_counter(present(reason).as_deref().unwrap_or(default))
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct DropConfig {
    source: Option<Sources>,
    separator: Option<String>,
    expression: Option<String>,
    value: Option<String>,
    older_than: Option<String>,
    longer_than: Option<Size>,
    drop_counter_reason: Option<String>,
}

/// One name, or a list of them.
#[derive(Clone, Debug, PartialEq)]
struct Sources(Vec<String>);

/// Drops the lines that meet all conditions.
#[derive(Debug)]
pub(super) struct DropStage {
    sources: Vec<String>,
    separator: String,
    regex: Option<GoRegex>,
    value: Option<String>,
    age_ns: Option<i64>,
    bytes: Option<usize>,
    dropped: DropCounter,
}

impl DropStage {
    pub(super) fn new(config: &DropConfig, registry: &Registry) -> Result<Self, Reason> {
        let sources = config.source.clone().map(|sources| sources.0).unwrap_or_default();
        let regex = config.expression.as_ref().map(|_| options::regex("expression", &config.expression)).transpose()?;
        let age_ns = options::duration_ns("older_than", &config.older_than)?;
        if sources.is_empty() && regex.is_none() && age_ns.is_none() && config.longer_than.is_none() {
            return Err(Reason::Empty { advice: "set `source`, `expression`, `older_than` or `longer_than`" });
        }
        if regex.is_some() && config.value.is_some() {
            return Err(Reason::Combination { rule: "`value` and `expression` exclude each other; remove one" });
        }
        Ok(Self {
            sources,
            separator: config.separator.clone().unwrap_or_else(|| ";".to_owned()),
            regex,
            value: config.value.clone(),
            age_ns,
            bytes: config.longer_than.map(|size| size.0),
            dropped: counter(registry, &config.drop_counter_reason, "drop_stage"),
        })
    }

    fn has_text(&self, entry: &Entry, joined: &mut String) -> bool {
        if self.regex.is_none() && self.value.is_none() {
            return self.sources.iter().all(|source| entry.extracted.get(source).is_some());
        }
        let fits = |text: &str| {
            self.regex.as_ref().is_none_or(|regex| regex.is_match(text))
                && self.value.as_ref().is_none_or(|value| value == text)
        };
        if self.sources.is_empty() {
            return fits(&as_text(&entry.text));
        }
        joined.clear();
        for (index, value) in self.sources.iter().filter_map(|source| entry.extracted.get(source)).enumerate() {
            joined.push_str(if index > 0 { &self.separator } else { "" });
            joined.push_str(value);
        }
        !self.sources.iter().any(|source| entry.extracted.is_null(source)) && fits(joined)
    }
}

impl Stage for DropStage {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        self.dropped.drop_if(
            self.bytes.is_none_or(|bytes| entry.text.len() > bytes)
                && self.age_ns.is_none_or(|age_ns| entry.time_ns < context.now_ns.saturating_sub(age_ns))
                && self.has_text(entry, &mut context.scratch.output),
        )
    }
}

#[derive(Debug)]
pub(super) struct DropMatching {
    pub(super) selector: LineSelector,
    pub(super) dropped: DropCounter,
}

impl Stage for DropMatching {
    fn apply(&self, entry: &mut Entry, _: &mut Context<'_>) -> Verdict {
        self.dropped.drop_if(self.selector.matches(|name| entry.labels.get(name), &entry.text))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct SamplingConfig {
    rate: Option<f64>,
    drop_counter_reason: Option<String>,
}

#[derive(Debug)]
pub(super) struct Sampling {
    /// Share of the lines that are kept.
    rate: f64,
    dropped: DropCounter,
}

impl Sampling {
    pub(super) fn new(config: &SamplingConfig, registry: &Registry) -> Result<Self, Reason> {
        let rate = config.rate.ok_or(Reason::Missing { key: "rate" })?;
        if !(0.0..=1.0).contains(&rate) {
            return Err(Reason::invalid("rate", rate, "between 0 and 1"));
        }
        Ok(Self { rate, dropped: counter(registry, &config.drop_counter_reason, "sampling_stage") })
    }
}

impl Stage for Sampling {
    fn apply(&self, _: &mut Entry, _: &mut Context<'_>) -> Verdict {
        self.dropped.drop_if(rand::random::<f64>() >= self.rate)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct LimitConfig {
    rate: f64,
    burst: u32,
    drop: bool,
    by_label_name: Option<String>,
    max_distinct_labels: usize,
}

/// One rate for all sources of the job, or one for each value of a label.
#[derive(Debug)]
pub(super) struct Limit {
    rate: Rate,
    label: Option<String>,
    values_max: usize,
    /// Buckets by the hash of the value, the recent ones and the older ones. The older go when the recent are full.
    buckets: Mutex<[HashMap<u64, Bucket>; 2]>,
    /// `None` if lines wait.
    dropped: Option<DropCounter>,
}

impl Limit {
    pub(super) fn new(config: &LimitConfig, registry: &Registry) -> Result<Self, Reason> {
        if config.rate.is_nan() || config.rate <= 0.0 || config.burst == 0 {
            return Err(Reason::Combination { rule: "set both `rate` and `burst` to numbers above 0" });
        }
        let label = present(&config.by_label_name);
        if label.is_some() && !config.drop {
            return Err(Reason::Combination { rule: "`by_label_name` needs `drop: true`" });
        }
        Ok(Self {
            rate: Rate { per_second: config.rate, burst: f64::from(config.burst) },
            label,
            values_max: config.max_distinct_labels.clamp(*LABEL_VALUES.start(), *LABEL_VALUES.end()),
            buckets: Mutex::default(),
            dropped: config.drop.then(|| registry.drop_counter("ratelimit_drop_stage")),
        })
    }
}

impl Stage for Limit {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        let key = match self.label.as_ref().map(|name| entry.labels.get(name)) {
            None => 0,
            Some(Some(value)) => xxh3_64(value.as_bytes()),
            Some(None) => return Verdict::Keep,
        };
        let [recent, older] = &mut *lock(&self.buckets);
        if recent.len() >= self.values_max && !recent.contains_key(&key) {
            *older = std::mem::take(recent);
        }
        let bucket = recent.entry(key).or_insert_with(|| older.remove(&key).unwrap_or_default());
        match &self.dropped {
            Some(dropped) => dropped.drop_if(!bucket.try_take(self.rate, context.now_ns)),
            None => {
                *context.pause_until_ns = bucket.borrow(self.rate, context.now_ns).max(*context.pause_until_ns);
                Verdict::Keep
            }
        }
    }
}

impl<'de> Deserialize<'de> for Sources {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct SourcesVisitor;

        impl<'de> Visitor<'de> for SourcesVisitor {
            type Value = Sources;

            fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                out.write_str("a name or a list of names")
            }

            fn visit_str<E: de::Error>(self, name: &str) -> Result<Sources, E> {
                Ok(Sources(vec![name.to_owned()]))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, names: A) -> Result<Sources, A::Error> {
                Vec::deserialize(de::value::SeqAccessDeserializer::new(names)).map(Sources)
            }
        }

        deserializer.deserialize_any(SourcesVisitor)
    }
}
