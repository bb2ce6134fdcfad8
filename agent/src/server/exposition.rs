//! Samples in Prometheus' text format 0.0.4.
use std::collections::BTreeMap;
use std::collections::hash_map::{Entry, HashMap};

use trine_api::metrics::{push_float, push_quoted};

use crate::status::{Kind, Sample};

/// Writes the families by name, and adds up samples with equal names and labels. The samples of a family keep their
/// order, because the buckets of a histogram must rise.
pub(super) fn render(samples: &[Sample]) -> String {
    let mut families: BTreeMap<&str, Vec<(&Sample, f64)>> = BTreeMap::new();
    let mut places = HashMap::new();
    for sample in samples {
        let family = families.entry(&sample.family).or_default();
        match places.entry((&sample.family, sample.suffix, &sample.labels)) {
            Entry::Vacant(place) => {
                place.insert(family.len());
                family.push((sample, sample.value));
            }
            Entry::Occupied(place) => family[*place.get()].1 += sample.value,
        }
    }
    let mut out = String::new();
    for (name, family) in families {
        let Some((first, _)) = family.first() else { continue };
        let help = first.help.replace('\\', "\\\\").replace('\n', "\\n");
        out.extend(["# HELP ", name, " ", &help, "\n# TYPE ", name, " ", kind_name(first.kind), "\n"]);
        for (sample, value) in family {
            push_sample(&mut out, sample, value);
        }
    }
    out
}

/// Name of a kind in the text format and in documents.
pub(crate) fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Counter => "counter",
        Kind::Gauge => "gauge",
        Kind::Histogram => "histogram",
    }
}

fn push_sample(out: &mut String, sample: &Sample, value: f64) {
    out.extend([&sample.family, sample.suffix]);
    for (place, (name, value)) in sample.labels.iter().enumerate() {
        out.extend([if place == 0 { "{" } else { "," }, name, "="]);
        push_quoted(out, value);
    }
    out.push_str(if sample.labels.is_empty() { " " } else { "} " });
    push_float(out, value);
    out.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{Metric, Status};

    #[test]
    fn equal_samples_are_added_up_and_texts_are_escaped() {
        let lines = Metric { name: "lines_total", kind: Kind::Counter, help: "One\ntwo." };
        let age = Metric { name: "age", kind: Kind::Gauge, help: "Age." };
        let mut status = Status::default();
        status.measure(&lines, &[("job", "b\"\n"), ("kind", "file")], 1.0);
        status.measure(&age, &[], f64::INFINITY);
        status.measure(&lines, &[("job", "a")], 5.0);
        status.measure(&lines, &[("job", "b\"\n"), ("kind", "file")], 2.0);
        let expected = r#"# HELP age Age.
# TYPE age gauge
age +Inf
# HELP lines_total One\ntwo.
# TYPE lines_total counter
lines_total{job="b\"\n",kind="file"} 3
lines_total{job="a"} 5
"#;
        assert_eq!(render(&status.samples), expected);
    }
}
