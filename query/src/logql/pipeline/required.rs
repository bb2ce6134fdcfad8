//! Labels that every entry which passes a pipeline has. Columns test them before the pipeline runs.
use super::super::ast::{InSet, LabelFilter, Stage};
use super::{ERROR_DETAILS_LABEL, ERROR_LABEL, EXTRACTED};

/// A label with its possible values, none of which is empty.
#[derive(Debug)]
pub(in super::super) struct Required {
    pub(in super::super) name: String,
    pub(in super::super) values: Vec<String>,
    /// Whether a parser before the filter may have found the label in the stored line.
    pub(in super::super) may_be_parsed: bool,
}

impl Required {
    pub(in super::super) fn is_verbatim(&self) -> bool {
        are_verbatim(&self.values)
    }
}

/// Whether a line without escapes must contain a value to give it. Parsers put blanks in the place of invalid bytes.
pub(in super::super) fn are_verbatim(values: &[String]) -> bool {
    values.iter().all(|value| !value.contains([' ', char::REPLACEMENT_CHARACTER]))
}

/// The labels that filters restrict to a few values.
pub(in super::super) fn required_labels(stages: &[Stage]) -> Vec<Required> {
    let required = |(filter, may_be_parsed): (&LabelFilter, bool)| {
        let (name, values) = match filter {
            // A trace id has several names and spellings, so `required_sets` serves it.
            LabelFilter::In(filter) if !filter.keeps("") && !filter.set.filter.has_ids() => {
                (&filter.labels[0], filter.set.few()?)
            }
            LabelFilter::Match(m) => (&m.name, Vec::from_iter(m.literal_set()?.into_iter().map(str::to_owned))),
            _ => return None,
        };
        (is_plain(name) && !values.iter().any(String::is_empty)).then(|| Required {
            name: name.clone(),
            values,
            may_be_parsed,
        })
    };
    conditions(stages).into_iter().filter_map(required).collect()
}

/// The filters across signals that keep only lines with a value of their set, and whether a parser comes before each.
pub(in super::super) fn required_sets(stages: &[Stage]) -> impl Iterator<Item = (&InSet, bool)> {
    conditions(stages).into_iter().filter_map(|(filter, may_be_parsed)| match filter {
        LabelFilter::In(filter) if !filter.keeps("") && is_plain(&filter.labels[0]) => Some((filter, may_be_parsed)),
        _ => None,
    })
}

/// All filters up to the first stage that makes labels from anything but the stored line, and whether a parser comes before each.
fn conditions(stages: &[Stage]) -> Vec<(&LabelFilter, bool)> {
    let mut found = Vec::new();
    let (mut may_be_parsed, mut is_line_changed) = (false, false);
    for stage in stages {
        match stage {
            Stage::LabelFilter(filter) => add_operands(filter, may_be_parsed, &mut found),
            Stage::LineFilter(_) | Stage::Drop(_) | Stage::Keep(_) => {}
            Stage::LineFormat(_) | Stage::Decolorize => is_line_changed = true,
            Stage::Json(_) | Stage::Logfmt { .. } | Stage::Regexp(_) | Stage::Pattern(_) if !is_line_changed => {
                may_be_parsed = true;
            }
            _ => break,
        }
    }
    found
}

fn add_operands<'s>(filter: &'s LabelFilter, may_be_parsed: bool, found: &mut Vec<(&'s LabelFilter, bool)>) {
    match filter {
        LabelFilter::And(terms) => terms.iter().for_each(|term| add_operands(term, may_be_parsed, found)),
        _ => found.push((filter, may_be_parsed)),
    }
}

/// The filters across signals that see only the labels of the stream and the metadata.
pub(in super::super) fn stored_sets(stages: &[Stage]) -> Vec<InSet> {
    let first = stages.iter().take_while(|stage| matches!(stage, Stage::LineFilter(_) | Stage::LabelFilter(_)));
    let in_set = |stage: &Stage| match stage {
        Stage::LabelFilter(LabelFilter::In(filter)) if is_plain(&filter.labels[0]) => Some(filter.clone()),
        _ => None,
    };
    first.filter_map(in_set).collect()
}

/// Whether a label is stored under its name. One with the suffix may stand for another that clashes with a label of the stream.
fn is_plain(name: &str) -> bool {
    name != ERROR_LABEL && name != ERROR_DETAILS_LABEL && !name.ends_with(EXTRACTED)
}
