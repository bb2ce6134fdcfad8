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
    /// Whether a line without escapes must contain a value to give it. Parsers put blanks in the place of invalid bytes.
    pub(in super::super) fn is_verbatim(&self) -> bool {
        self.values.iter().all(|value| !value.contains([' ', char::REPLACEMENT_CHARACTER]))
    }
}

/// The labels of all filters up to the first stage that makes labels from anything but the stored line.
pub(in super::super) fn required_labels(stages: &[Stage]) -> Vec<Required> {
    let mut found = Vec::new();
    let (mut may_be_parsed, mut is_line_changed) = (false, false);
    for stage in stages {
        match stage {
            Stage::LabelFilter(filter) => required_by(filter, may_be_parsed, &mut found),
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

fn required_by(filter: &LabelFilter, may_be_parsed: bool, found: &mut Vec<Required>) {
    match filter {
        LabelFilter::And(a, b) => {
            required_by(a, may_be_parsed, found);
            required_by(b, may_be_parsed, found);
        }
        LabelFilter::In(filter) if !filter.keeps("") && is_plain(&filter.labels[0]) => {
            found.extend(filter.set.few().map(|values| Required {
                name: filter.labels[0].clone(),
                values,
                may_be_parsed,
            }));
        }
        LabelFilter::Match(m) if is_plain(&m.name) => {
            if let Some(values) = m.literal_set().filter(|values| values.iter().all(|v| !v.is_empty())) {
                let values = values.into_iter().map(str::to_owned).collect();
                found.push(Required { name: m.name.clone(), values, may_be_parsed });
            }
        }
        _ => {}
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
