//! The causes by which a report groups its differences, and the flag that removes each.
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Serialize, Serializer};

use super::answer::{Answer, Labels, Point};
use super::difference::{clipped, differing_points};
use super::question::{Kind, Question};
use crate::share;
use crate::transfer::time_text;

/// Values of `--tolerance` that a report proposes. A larger one would let most errors pass.
const TOLERANCES: [f64; 8] = [0.000_001, 0.001, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5];

/// A report lists the causes in this order. Of those with the same text, the greatest has the flag that fits all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    AddedLabel {
        name: String,
        is_external: bool,
    },
    LostLabel {
        name: String,
    },
    LostMetric {
        name: String,
    },
    /// Trine finds no line or trace at all.
    NoRows,
    /// The answers agree from this time on.
    LateStart {
        start_ms: i64,
    },
    /// The answers agree until this time.
    EarlyEnd {
        end_ms: Reverse<i64>,
    },
    LostSeries {
        name: String,
    },
    AddedSeries {
        name: String,
    },
    /// `shared` is a value that both systems offer.
    Variable {
        name: String,
        shared: Option<String>,
    },
    Refusal,
    Series,
    Rows,
    /// `tolerance` is an index of [`TOLERANCES`].
    Numbers {
        tolerance: Option<usize>,
    },
}

/// A cause as the report has it.
#[derive(Debug, Serialize)]
pub(super) struct Worded {
    kind: &'static str,
    pub(super) text: String,
    pub(super) flag: Option<String>,
}

impl Cause {
    /// The cause that two different answers show by themselves, apart from labels.
    pub(super) fn from_answers(old: &Answer, trine: &Answer, question: &Question, tolerance: f64) -> Self {
        let points: Vec<_> = differing_points(old, trine, tolerance).collect();
        if points.is_empty() {
            return if trine.is_empty() { Self::NoRows } else { Self::Rows };
        }
        if let Some(edge) = edge(old, trine, &points, question) {
            return edge;
        }
        let share = |[a, b]: &[Option<&Point>; 2]| a.zip(*b).map(|(a, b)| (a.1 - b.1).abs() / a.1.abs().max(b.1.abs()));
        let Some(shares) = points.iter().map(share).collect::<Option<Vec<_>>>() else { return Self::Series };
        Self::Numbers { tolerance: TOLERANCES.iter().position(|max| shares.iter().all(|share| share <= max)) }
    }

    /// The labels that only one side has on all its series or streams. `external` are those of the old Prometheus.
    pub(super) fn from_labels(old: &Answer, trine: &Answer, external: &[String]) -> Vec<Self> {
        let [of_old, of_trine] = [old, trine].map(|answer| answer.label_sets().collect::<Vec<_>>());
        let [old_counts, trine_counts] = [&of_old, &of_trine].map(|sets| name_counts(sets));
        let mut causes = Vec::new();
        for (&name, &count) in &trine_counts {
            let is_external = external.iter().any(|other| other == name);
            // Prometheus adds an external label only to the series that lack it.
            let is_added = match old_counts.get(name) {
                Some(&old_count) => is_external && old_count < count.min(of_old.len()),
                None => is_external || count == of_trine.len(),
            };
            causes.extend(is_added.then(|| Self::AddedLabel { name: name.to_owned(), is_external }));
        }
        let lost =
            old_counts.iter().filter(|(name, count)| **count == of_old.len() && !trine_counts.contains_key(*name));
        causes.extend(lost.map(|(name, _)| Self::LostLabel { name: (*name).to_owned() }));
        // Unrelated series also have different labels.
        let names: Vec<_> = causes.iter().filter_map(Self::label).collect();
        let [old_rests, trine_rests] = [&of_old, &of_trine].map(|sets| rests(sets, &names));
        if old_rests.is_disjoint(&trine_rests) { Vec::new() } else { causes }
    }

    /// The label that `--ignore-label` would take.
    pub(super) fn label(&self) -> Option<&str> {
        match self {
            Self::AddedLabel { name, .. } | Self::LostLabel { name } => Some(name),
            _ => None,
        }
    }

    pub(super) fn is_edge(&self) -> bool {
        matches!(self, Self::LateStart { .. } | Self::EarlyEnd { .. })
    }

    pub(super) fn worded(&self) -> Worded {
        let (kind, text) = match self {
            Self::AddedLabel { name, is_external } => {
                let origin = if *is_external { ", an external label of the old Prometheus" } else { "" };
                ("added_label", format!("Trine's series also have `{name}`{origin}"))
            }
            Self::LostLabel { name } => ("lost_label", format!("Trine's series lack the label `{name}`")),
            Self::LostMetric { name } => ("lost_metric", format!("Trine lacks the metric `{name}`")),
            Self::NoRows => ("no_rows", "Trine finds no lines or traces".into()),
            Self::LateStart { .. } => ("late_start", "Trine's data begins later".into()),
            Self::EarlyEnd { .. } => ("early_end", "Trine's data ends earlier".into()),
            Self::LostSeries { name } => ("lost_series", format!("Trine has fewer series of `{name}`")),
            Self::AddedSeries { name } => ("added_series", format!("Trine has more series of `{name}`")),
            Self::Variable { name, .. } => ("variable", format!("The variable ${name} has other values in Trine")),
            Self::Refusal => ("refusal", "Only one system refuses the query".into()),
            Self::Series => ("series", "Series or points are missing on one side".into()),
            Self::Rows => ("rows", "Lines or traces differ".into()),
            Self::Numbers { tolerance: Some(_) } => ("numbers", "Numbers differ".into()),
            Self::Numbers { tolerance: None } => ("numbers", "Numbers differ by more than half".into()),
        };
        Worded { kind, text: clipped(&text), flag: self.flag().as_deref().map(clipped) }
    }

    fn flag(&self) -> Option<String> {
        let (flag, value) = match self {
            Self::AddedLabel { name, .. } | Self::LostLabel { name } => ("--ignore-label", name.clone()),
            Self::LateStart { start_ms } => ("--start", time_text(*start_ms)),
            Self::EarlyEnd { end_ms } => ("--end", time_text(end_ms.0)),
            Self::Variable { name, shared: Some(value) } => ("--var", format!("{name}={value}")),
            Self::Numbers { tolerance: Some(index) } => {
                ("--tolerance", share::percent(TOLERANCES[*index], 4).replace(' ', ""))
            }
            _ => return None,
        };
        // Users paste the flag into a shell, and the value may be stored data.
        let is_plain = value.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:=/%".contains(c));
        Some(if is_plain { format!("{flag} {value}") } else { format!("{flag} '{}'", value.replace('\'', r"'\''")) })
    }
}

impl Serialize for Cause {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.worded().serialize(serializer)
    }
}

/// Recognises that Trine lacks the start or the end of the range, and agrees in the rest.
fn edge(old: &Answer, trine: &Answer, points: &[[Option<&Point>; 2]], question: &Question) -> Option<Cause> {
    fn bounds(points: impl Iterator<Item = Point>) -> Option<(i64, i64)> {
        points.map(|point| (point.0, point.0)).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
    }
    let Kind::Steps { step_ms } = question.kind else { return None };
    let (old_first_ms, old_last_ms) = bounds(old.points())?;
    let (trine_first_ms, trine_last_ms) = bounds(trine.points())?;
    let (first_ms, last_ms) = bounds(points.iter().flatten().flatten().map(|point| **point))?;
    let (end_ms, start_ms) = (first_ms.saturating_sub(step_ms), last_ms.saturating_add(step_ms));
    if trine_first_ms > old_first_ms && start_ms < old_last_ms {
        Some(Cause::LateStart { start_ms })
    } else if trine_last_ms < old_last_ms && end_ms > old_first_ms {
        Some(Cause::EarlyEnd { end_ms: Reverse(end_ms) })
    } else {
        None
    }
}

/// The number of sets that have each label.
fn name_counts<'a>(sets: &[&'a Labels]) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    for name in sets.iter().copied().flat_map(Labels::keys).filter(|name| *name != "__name__") {
        *counts.entry(name.as_str()).or_insert(0) += 1;
    }
    counts
}

/// The sets without some labels.
fn rests<'a>(sets: &[&'a Labels], names: &[&str]) -> BTreeSet<Vec<(&'a String, &'a String)>> {
    let rest = |set: &'a Labels| set.iter().filter(|(name, _)| !names.contains(&name.as_str())).collect::<Vec<_>>();
    sets.iter().copied().map(rest).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::compare::answer;
    use crate::compare::question::Language;
    use crate::transfer::Range;

    fn question() -> Question {
        Question::new(Language::Metrics, "a".into(), Range { start_ms: 0, end_ms: 4000 }, Some(1000))
    }

    /// `values` has one word for each step, and `-` for a step without a point.
    fn answer(sets: &[Value], values: &str) -> Answer {
        let points: Vec<_> = values.split(' ').enumerate().filter(|(_, value)| *value != "-").collect();
        let series: Vec<_> = sets.iter().map(|labels| json!({"metric": labels, "values": points})).collect();
        let body = json!({"data": {"resultType": "matrix", "result": series}});
        answer::read(body.to_string().as_bytes(), &question(), &[]).unwrap()
    }

    #[test]
    fn points_show_their_cause_and_its_flag() {
        for (trine, kind, flag) in [
            ("1 1 0.97 1 1", "numbers", Some("--tolerance 5%")),
            ("1 1 NaN 1 1", "numbers", None),
            ("- 0.5 1 1 1", "late_start", Some("--start 1970-01-01T00:00:02Z")),
            ("1 1 1 - -", "early_end", Some("--end 1970-01-01T00:00:02Z")),
            ("1 1 - 1 1", "series", None),
            ("- 2 2 2 2", "series", None),
        ] {
            let [old, trine] = ["1 1 1 1 1", trine].map(|values| answer(&[json!({})], values));
            let worded = Cause::from_answers(&old, &trine, &question(), 0.0).worded();
            assert_eq!((worded.kind, worded.flag.as_deref()), (kind, flag));
        }
        let variable = Cause::Variable { name: "h".into(), shared: Some("it's $(a)".into()) };
        assert_eq!(variable.flag().unwrap(), r"--var 'h=it'\''s $(a)'");
    }

    #[test]
    fn only_labels_of_related_series_are_a_cause() {
        let [plain, with_zone, with_site] =
            [json!({"a": "1"}), json!({"a": "1", "zone": "z"}), json!({"a": "1", "site": "s"})];
        for (old, trine, expected) in [
            (vec![plain.clone()], vec![with_zone.clone()], "zone"),
            (vec![with_zone.clone()], vec![with_site.clone()], "site zone"),
            (vec![plain.clone()], vec![plain.clone(), with_site], "site"),
            (vec![plain.clone()], vec![plain.clone(), with_zone], ""),
            (vec![plain.clone()], vec![json!({"a": "2", "zone": "z"})], ""),
            (vec![plain], Vec::new(), ""),
        ] {
            let causes = Cause::from_labels(&answer(&old, "1"), &answer(&trine, "1"), &["site".into()]);
            assert_eq!(causes.iter().filter_map(Cause::label).collect::<Vec<_>>().join(" "), expected);
        }
    }
}
