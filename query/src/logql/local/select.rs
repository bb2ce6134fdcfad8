//! Makes the scan of a log query, and removes lines by the conditions that need no pipeline.
use trine_store::index::Matcher;
use trine_store::model::ValueType;
use trine_store::rows::{LogChunk, Mask, Needles, RowScan, StreamSelector};

use super::field_filter;
use super::pace::LinePace;
use super::sets::{RequiredSet, has_label, retain_in_set, retain_with_value};
use crate::error::Result;
use crate::logql::ast::{InSet, LogExpr};
use crate::logql::fragment::Cost;
use crate::logql::metadata_name;
use crate::logql::pipeline::{LineMatcher, Pipeline, Required, Wanted, required_labels, required_sets, stored_sets};
use crate::memory::Account;
use crate::stop::Stop;

/// A pipeline that is split into conditions on columns and the stages that see the remaining lines.
pub(super) struct Selector {
    matchers: Vec<Matcher>,
    /// Filters of the line as it is stored, cheap ones first.
    filters: Vec<LineMatcher>,
    /// Each label that must have certain values, and these values for the word filter.
    required: Vec<(Required, Needles)>,
    required_sets: Vec<RequiredSet>,
    sets: Vec<InSet>,
    /// The first parser and its label filters, for the columns of fields.
    field_filter: Option<Pipeline>,
    /// The other stages.
    pub(super) pipeline: Pipeline,
}

impl Selector {
    pub(super) fn compile(log: &LogExpr, wanted: Wanted) -> Result<Self> {
        let mut pipeline = Pipeline::compile(&log.stages, wanted)?;
        let mut filters = pipeline.take_filters_of_stored_line();
        filters.sort_by_key(|filter| !filter.is_literal());
        let required = required_labels(&log.stages).into_iter().map(with_needles).collect();
        let field_filter = Pipeline::field_filter(&log.stages)?;
        Ok(Self {
            matchers: log.matchers.clone(),
            filters,
            required,
            required_sets: required_sets(&log.stages).map(RequiredSet::new).collect(),
            sets: stored_sets(&log.stages),
            field_filter,
            pipeline,
        })
    }

    pub(super) fn scan(&self, tenant: &str, range: (i64, i64), memory: &Account) -> RowScan {
        let mut scan = scan_of(tenant, &self.matchers, range, memory);
        for set in self.filters.iter().flat_map(LineMatcher::needles) {
            scan.needles.require_any(set.iter().map(Vec::as_slice));
        }
        scan
    }

    pub(super) fn filters_lines(&self) -> bool {
        !self.filters.is_empty()
    }

    /// The texts that [`Self::rules_out`] looks up in word filters.
    pub(super) fn label_needles(&self) -> Vec<&Needles> {
        self.required
            .iter()
            .filter(|(required, _)| required.may_be_parsed && required.is_verbatim())
            .map(|(_, needles)| needles)
            .chain(self.required_sets.iter().filter_map(RequiredSet::needles))
            .collect()
    }

    /// Whether [`Self::narrow`] would remove all lines without reading one.
    pub(super) fn rules_out(&self, chunk: &LogChunk<'_>) -> Result<bool> {
        for (required, needles) in &self.required {
            let is_stored = has_label(chunk, &required.name)
                || chunk.metadata_columns().iter().any(|(key, _)| metadata_name(key) == required.name);
            if !is_stored && (!required.may_be_parsed || required.is_verbatim() && !chunk.may_have(needles)?) {
                return Ok(true);
            }
        }
        self.required_sets.iter().try_fold(false, |is_out, set| Ok(is_out || set.rules_out(chunk)?))
    }

    /// Removes lines that cannot pass. The pipeline may drop more.
    pub(super) fn narrow(&self, chunk: &LogChunk<'_>, mask: &mut Mask, stop: &Stop) -> Result<()> {
        self.required_sets.iter().try_for_each(|set| set.narrow(chunk, mask))?;
        let columns = if self.required.is_empty() { Vec::new() } else { chunk.metadata_columns() };
        let mut in_lines = Vec::new();
        for (required, needles) in &self.required {
            if mask.is_empty() || has_label(chunk, &required.name) {
                continue;
            }
            let mut keys = columns.iter().filter(|(key, _)| metadata_name(key) == required.name);
            match (keys.next(), keys.next(), required.may_be_parsed) {
                (None, _, false) => mask.clear(),
                (None, _, true) if required.is_verbatim() => match chunk.may_have(needles)? {
                    true => in_lines.push(required),
                    false => mask.clear(),
                },
                (Some((key, ValueType::Str)), None, false) => chunk.retain_metadata(mask, key, &required.values)?,
                // Either of two keys may have the value, or a value of another type, or the line.
                _ => {}
            }
        }
        self.sets.iter().try_for_each(|filter| retain_in_set(filter, chunk, mask))?;
        self.filters.iter().try_for_each(|filter| retain_passing(filter, chunk, mask, stop))?;
        let passed = self
            .field_filter
            .as_ref()
            .map(|filter| field_filter::narrow(filter, chunk, mask, stop))
            .transpose()?
            .flatten();
        // Lines that have passed by their columns need not be read.
        passed.iter().for_each(|passed| mask.subtract(passed));
        in_lines.into_iter().try_for_each(|required| retain_with_value(chunk, mask, &required.values))?;
        self.required_sets.iter().try_for_each(|set| set.search_lines(chunk, mask))?;
        passed.iter().for_each(|passed| mask.add(passed));
        Ok(())
    }
}

/// A scan of the lines of some streams in a half-open range.
pub(super) fn scan_of(tenant: &str, matchers: &[Matcher], range: (i64, i64), memory: &Account) -> RowScan {
    RowScan { streams: StreamSelector::Matching(matchers.to_vec()), ..RowScan::charged(tenant, range, memory) }
}

/// Keeps the lines that pass a filter. Lines are read only if their template does not decide.
fn retain_passing(filter: &LineMatcher, chunk: &LogChunk<'_>, mask: &mut Mask, stop: &Stop) -> Result<()> {
    if mask.is_empty() {
        return Ok(());
    }
    stop.check()?;
    let mut pace = LinePace::new(stop);
    let mut open = mask.clone();
    if let Some(templates) = chunk.templates()? {
        let mut answers = vec![None; templates.count() as usize];
        for number in mask.ids(templates.lines(), templates.count()).iter() {
            let template = templates.get(number);
            pace.line(template.text.len())?;
            answers[number as usize] = filter.keeps_all(template);
        }
        let answer = |position: u32| answers[templates.lines()[position as usize] as usize];
        mask.retain(|position| answer(position) != Some(false));
        open.intersect(mask);
        open.retain(|position| answer(position).is_none());
        if !open.is_empty() {
            // Later stages may read the lines that have passed by their template, too.
            chunk.load_lines(mask)?;
        }
        mask.subtract(&open);
    } else {
        mask.clear();
    }
    if filter.is_fast() {
        chunk.retain_lines(&mut open, |line| filter.keeps_bytes(line))?;
    } else {
        let mut checked: Result<()> = Ok(());
        chunk.retain_lines(&mut open, |line| {
            if checked.is_ok() {
                checked = pace.line(line.len());
            }
            checked.is_ok() && filter.keeps_bytes(line)
        })?;
        checked?;
    }
    mask.add(&open);
    Ok(())
}

fn with_needles(required: Required) -> (Required, Needles) {
    let mut needles = Needles::default();
    needles.require_any_unescaped(required.values.iter().map(String::as_bytes));
    (required, needles)
}

/// The cost of looking at some lines. Their bytes are the stretches' averages.
pub(super) fn cost_of(chunk: &LogChunk<'_>, mask: &Mask, reads_lines: bool) -> Cost {
    let mut cost = Cost::default();
    for stretch in chunk.stretches() {
        let count = u64::from(mask.count_in(stretch.positions.clone()));
        cost.lines += count;
        cost.bytes += if reads_lines { stretch.line_bytes * count / stretch.positions.len().max(1) as u64 } else { 0 };
    }
    cost
}
