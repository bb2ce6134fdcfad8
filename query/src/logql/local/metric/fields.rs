//! Groups the lines of a chunk by the columns of their fields, for a range aggregation behind a parser.
//!
//! An unwrapped field has many values, which would make the groups small. So all its readable numbers count as equal, and
//! each line takes its number from the column.
use std::sync::Arc;

use trine_store::rows::{LogChunk, Mask, Values};

use super::sample::{Sampling, convert};
use crate::error::Result;
use crate::logql::ast::{Conversion, LabelPick, Stage, Unwrap};
use crate::logql::local::excerpts::{Excerpts, text};
use crate::logql::local::metadata::{Groups, Metadata};
use crate::logql::pipeline::{Parser, filter_names};
use crate::logql::plan::{RangePlan, StateKind};

/// The excerpts of a chunk, and the numbers of its unwrapped field.
pub(super) struct FieldSamples {
    pub(super) excerpts: Excerpts,
    numbers: Option<Numbers>,
}

struct Numbers {
    /// Position of the column among those of the excerpts.
    column: usize,
    values: Arc<Values>,
    /// The number of each value id. NaN leaves the value to the pipeline.
    by_id: Vec<f64>,
    /// The class of each value id. All numbers have class 0.
    classes: Groups,
}

impl FieldSamples {
    /// The fields and the groups of the lines of `mask`. `None` if all lines must be parsed.
    pub(super) fn of(
        sampling: &Sampling,
        chunk: &LogChunk<'_>,
        metadata: &Metadata<'_>,
        mask: &Mask,
    ) -> Result<Option<(Self, Groups)>> {
        let Some(parser) = sampling.selector.pipeline.sole_parser() else { return Ok(None) };
        let Some(excerpts) = Excerpts::of(chunk, parser, mask)? else { return Ok(None) };
        let Some(groups) = metadata.groups(chunk)? else { return Ok(None) };
        let clashes = |label: &str| {
            let in_stream = |stretch| chunk.stream(stretch).labels().is_some_and(|labels| labels.get(label).is_some());
            metadata.has(label) || chunk.stretches().iter().any(in_stream)
        };
        let unwrap =
            sampling.plan.range.unwrap.as_ref().filter(|unwrap| sampling.only_unwraps && !clashes(&unwrap.label));
        let numbers = unwrap.and_then(|unwrap| Numbers::of(&excerpts, parser, unwrap));
        let groups = excerpts.split(groups, numbers.as_ref().map(|numbers| (numbers.column, &numbers.classes)));
        Ok(Some((Self { excerpts, numbers }, groups)))
    }

    /// The value of a covered line, if it is not that of its group.
    #[inline]
    pub(super) fn number(&self, position: u32) -> Option<f64> {
        let numbers = self.numbers.as_ref()?;
        Some(numbers.by_id[numbers.values.ids()[position as usize] as usize]).filter(|number| !number.is_nan())
    }
}

impl Numbers {
    fn of(excerpts: &Excerpts, parser: Parser<'_>, unwrap: &Unwrap) -> Option<Self> {
        let (column, values) = excerpts.column_of(parser, &unwrap.label)?;
        let mut by_id = vec![f64::NAN; values.count() as usize];
        let mut classes = Groups { ids: vec![0; by_id.len()], count: 1 };
        for id in excerpts.covered.ids(values.ids(), values.count()).iter() {
            match number(text(values, id), unwrap.conversion) {
                Some(number) => by_id[id as usize] = number,
                None => {
                    classes.ids[id as usize] = classes.count;
                    classes.count += 1;
                }
            }
        }
        Some(Self { column, values: values.clone(), by_id, classes })
    }
}

/// The number of a value as its line spells it, if no parser would change the text between its quotes.
fn number(spelled: &str, conversion: Option<Conversion>) -> Option<f64> {
    let text = spelled.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(spelled);
    let is_plain = !text.is_empty() && !text.contains(['\\', char::REPLACEMENT_CHARACTER]);
    is_plain.then(|| convert(text, conversion).ok()).flatten().filter(|number| !number.is_nan())
}

/// Whether the unwrapped label gives the value of a sample and has no other effect.
pub(super) fn only_unwraps(plan: &RangePlan) -> bool {
    let Some(unwrap) = plan.range.unwrap.as_ref().filter(|_| plan.kind != StateKind::Count) else { return false };
    let mut read = plan.range.grouping.iter().filter(|g| !g.without).flat_map(|g| g.labels.clone()).collect();
    unwrap.filters.iter().for_each(|filter| filter_names(filter, &mut read));
    for stage in &plan.range.log.stages {
        match stage {
            Stage::LabelFilter(filter) => filter_names(filter, &mut read),
            Stage::Drop(picks) | Stage::Keep(picks) => {
                let tested =
                    |pick: &LabelPick| if let LabelPick::Match(m) = pick { Some(m.name.clone()) } else { None };
                read.extend(picks.iter().filter_map(tested));
            }
            Stage::LineFilter(_) | Stage::Json(_) | Stage::Logfmt { .. } => {}
            _ => return false,
        }
    }
    !read.contains(&unwrap.label)
}
