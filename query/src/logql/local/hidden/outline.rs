//! The query of a deletion, split into the stages that other deletions may share and its own filters.
use std::collections::BTreeSet;

use crate::error::Result;
use crate::logql::ast::{LabelFilter, Stage};
use crate::logql::pipeline::{
    ERROR_DETAILS_LABEL, ERROR_LABEL, Filter, LineMatcher, Pipeline, Wanted, filter_names, required_labels,
};

/// Every deleted line passes `texts`, and then `filters` with the labels that `shared` makes.
pub(super) struct Outline {
    pub(super) texts: Vec<LineMatcher>,
    pub(super) shared: Vec<Stage>,
    pub(super) filters: Vec<Filter>,
    /// Every deleted line has all of them.
    pub(super) clues: Vec<Clue>,
    /// Whether only deleted lines pass.
    pub(super) is_exact: bool,
}

/// A condition that one lookup tests for many deletions.
#[derive(PartialEq, Eq, Hash)]
pub(super) enum Clue {
    /// The stored line contains one of these literals.
    Text(Vec<Vec<u8>>),
    /// The label has one of these values behind the shared stages.
    Label { name: String, values: Vec<String> },
}

impl Outline {
    pub(super) fn new(stages: &[Stage]) -> Result<Self> {
        let texts = Pipeline::compile(stages, Wanted::All)?.take_filters_of_stored_line();
        // These filters change no label, so leaving them out only lets more lines pass.
        let is_left_out =
            |stage: &Stage| matches!(stage, Stage::LineFilter(_)) || is_match(stage) && reads_errors(stage);
        let mut shared: Vec<Stage> = stages.iter().filter(|stage| !is_left_out(stage)).cloned().collect();
        shared.truncate(shared.iter().rposition(|stage| label_filter(stage).is_some()).map_or(0, |at| at + 1));
        let first_own = shared.iter().rposition(|stage| label_filter(stage).is_none()).map_or(0, |at| at + 1);
        // The filters of another deletion may have left an error in the labels.
        let own: Vec<Stage> = shared.drain(first_own..).take_while(|stage| !reads_errors(stage)).collect();
        shared.retain(|stage| !is_match(stage));

        let is_telling = |set: &Vec<Vec<u8>>| !set.is_empty() && !set.iter().any(Vec::is_empty);
        let mut clues: Vec<Clue> =
            texts.iter().flat_map(LineMatcher::needles).filter(is_telling).map(Clue::Text).collect();
        clues.extend(
            required_labels(&own).into_iter().map(|label| Clue::Label { name: label.name, values: label.values }),
        );
        let is_exact = texts.len() + shared.len() + own.len() == stages.len() && own.iter().all(is_match);
        let filters = own.iter().filter_map(label_filter).map(Filter::compile).collect::<Result<_>>()?;
        Ok(Self { texts, shared, filters, clues, is_exact })
    }
}

fn label_filter(stage: &Stage) -> Option<&LabelFilter> {
    if let Stage::LabelFilter(filter) = stage { Some(filter) } else { None }
}

fn is_match(stage: &Stage) -> bool {
    matches!(stage, Stage::LabelFilter(LabelFilter::Match(_)))
}

fn reads_errors(stage: &Stage) -> bool {
    let Some(filter) = label_filter(stage) else { return false };
    let mut names = BTreeSet::new();
    filter_names(filter, &mut names);
    names.contains(ERROR_LABEL) || names.contains(ERROR_DETAILS_LABEL)
}
