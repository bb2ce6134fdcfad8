//! Turns one line into a sample of a series.
use std::borrow::Cow;
use std::collections::BTreeSet;

use trine_store::model::LabelsBuilder;

use super::fields::only_unwraps;
use crate::error::{Error, Result};
use crate::go;
use crate::go::values::Unreadable;
use crate::logql::ast::{Conversion, Grouping, RangeOp, Stage};
use crate::logql::local::select::Selector;
use crate::logql::pipeline::{EntryLabels, Filter, Wanted, filter_names};
use crate::logql::plan::{RangePlan, StateKind};
use crate::logql::series_labels::{SeriesLabels, to_kept};
use crate::memory::Account;

const SAMPLE_ERROR: &str = "SampleExtractionErr";
const NS: i64 = 1_000_000_000;

/// A compiled range aggregation, which all threads share.
pub(super) struct Sampling {
    pub(super) plan: RangePlan,
    pub(super) selector: Selector,
    /// Whether the unwrapped label matters only as the value.
    pub(super) only_unwraps: bool,
    /// Filters after the unwrap.
    filters: Vec<Filter>,
    /// Whether the asking node knows labels without a value.
    keeps_empty: bool,
}

impl Sampling {
    pub(super) fn new(mut plan: RangePlan, keeps_empty: bool) -> Result<Self> {
        if plan.kind != StateKind::Bytes {
            drop_unread_formats(&mut plan.range.log.stages);
        }
        let filters = plan.range.unwrap.iter().flat_map(|unwrap| &unwrap.filters).map(Filter::compile);
        let filters = filters.collect::<Result<_>>()?;
        let selector = Selector::compile(&plan.range.log, wanted(&plan))?;
        Ok(Self { selector, only_unwraps: only_unwraps(&plan), plan, filters, keeps_empty })
    }

    /// Whether the texts of lines matter: to a stage or to the aggregation.
    pub(super) fn reads_lines(&self) -> bool {
        self.plan.kind == StateKind::Bytes || self.selector.filters_lines() || self.selector.pipeline.reads_lines()
    }

    pub(super) fn changes_lines(&self) -> bool {
        self.selector.pipeline.changes_lines()
    }
}

/// Buffers of one thread.
pub(super) struct Sampler {
    pub(super) labels: EntryLabels,
    builder: LabelsBuilder,
    key: Vec<u8>,
}

impl Sampler {
    pub(super) fn new(memory: &Account) -> Self {
        Self { labels: EntryLabels::new(memory), builder: LabelsBuilder::default(), key: Vec::new() }
    }

    /// The value of the entry that `labels` has begun; `None` if it is dropped.
    pub(super) fn sample(&mut self, sampling: &Sampling, mut line: Cow<'_, str>, time_ns: i64) -> Result<Option<f64>> {
        match sampling.selector.pipeline.process(&mut line, &mut self.labels, time_ns)? {
            true => self.value(sampling, &line),
            false => Ok(None),
        }
    }

    /// The value of the entry, or `None` when a filter after the unwrap or a missing label drops it.
    fn value(&mut self, sampling: &Sampling, line: &str) -> Result<Option<f64>> {
        let mut value = match sampling.plan.kind {
            StateKind::Bytes => line.len() as f64,
            _ => 1.0,
        };
        let mut counts_errors = sampling.plan.counts_errors() && self.labels.error_is_wanted();
        if let Some(unwrap) = &sampling.plan.range.unwrap {
            let text = self.labels.get(&unwrap.label).filter(|text| !text.is_empty());
            let Some(text) = text else { return Ok(None) };
            match convert(text, unwrap.conversion) {
                Ok(number) if sampling.plan.kind != StateKind::Count => value = number,
                Ok(_) => {}
                Err(reason) => {
                    counts_errors = false;
                    self.labels.set_error(SAMPLE_ERROR, &reason.to_string());
                }
            }
            let labels = &mut self.labels;
            if !sampling.filters.iter().all(|f| f.keeps(labels)) {
                return Ok(None);
            }
        }
        match self.labels.error() {
            Some(error) if !counts_errors => Err(pipeline_error(error, &self.labels)),
            _ => Ok(Some(value)),
        }
    }

    /// Encoded labels of the series that the entry belongs to.
    pub(super) fn series(&mut self, sampling: &Sampling) -> Result<&[u8]> {
        self.builder.clear();
        let (range, builder, keeps_empty) = (&sampling.plan.range, &mut self.builder, sampling.keeps_empty);
        let unwrapped = range.unwrap.as_ref().map(|u| u.label.as_str());
        let keep = |grouping: Option<&Grouping>, name: &str, value: &str| match grouping {
            None => true,
            // `without` drops empty labels, too.
            Some(g) if g.without => !value.is_empty() && !g.labels.iter().any(|l| l == name),
            Some(g) => g.labels.iter().any(|l| l == name),
        };
        let inner = range.grouping.as_ref();
        // The unwrapped label is the value, not a part of the series, unless it is asked for.
        let drops_unwrapped = inner.is_none_or(|g| g.without);
        let absent = range.op == RangeOp::Absent;
        self.labels.for_each(&mut |name, value| {
            let dropped = absent || (drops_unwrapped && unwrapped == Some(name));
            if !dropped && keep(inner, name, value) && keep(sampling.plan.outer.as_ref(), name, value) {
                builder.push(name, &if keeps_empty { to_kept(value) } else { Cow::Borrowed(value) });
            }
        });
        self.key.clear();
        self.builder.encode_into(&mut self.key).map_err(|e| Error::Execution { message: e.to_string() })?;
        Ok(&self.key)
    }
}

/// Removes each `line_format` whose line no later stage reads. So it cannot fail, as in Loki.
fn drop_unread_formats(stages: &mut Vec<Stage>) {
    let ignores_line = |stage: &Stage| {
        matches!(
            stage,
            Stage::LineFormat(_) | Stage::Decolorize | Stage::LabelFilter(_) | Stage::Drop(_) | Stage::Keep(_)
        )
    };
    let unread = stages.split_off(stages.iter().rposition(|stage| !ignores_line(stage)).map_or(0, |at| at + 1));
    stages.extend(unread.into_iter().filter(|stage| !matches!(stage, Stage::LineFormat(_))));
}

/// The labels that the series and the filters after the unwrap need.
fn wanted(plan: &RangePlan) -> Wanted {
    let by = |g: &Option<Grouping>| g.as_ref().filter(|g| !g.without).map(|g| g.labels.clone());
    let absent = (plan.range.op == RangeOp::Absent).then(Vec::new);
    let Some(labels) = absent.or_else(|| by(&plan.outer)).or_else(|| by(&plan.range.grouping)) else {
        return Wanted::All;
    };
    let mut names: BTreeSet<String> = labels.into_iter().collect();
    if let Some(unwrap) = &plan.range.unwrap {
        names.insert(unwrap.label.clone());
        unwrap.filters.iter().for_each(|f| filter_names(f, &mut names));
    }
    Wanted::Names { names, line: plan.kind == StateKind::Bytes }
}

pub(super) fn convert(text: &str, conversion: Option<Conversion>) -> std::result::Result<f64, Unreadable> {
    match conversion {
        None => go::values::number(text),
        Some(Conversion::Bytes) => go::values::size_bytes(text).map(|bytes| bytes as f64),
        Some(Conversion::Duration | Conversion::DurationSeconds) => {
            go::duration::value_ns(text).map(|ns| (ns / NS) as f64 + (ns % NS) as f64 / 1e9)
        }
    }
}

fn pipeline_error(error: &str, labels: &EntryLabels) -> Error {
    let mut pairs = Vec::new();
    labels.for_each(&mut |name, value| pairs.push((name.to_owned(), value.to_owned())));
    let series = SeriesLabels::from_pairs(pairs).unwrap_or_else(|_| SeriesLabels::empty());
    Error::Execution {
        message: format!(
            "pipeline error: '{error}' for series: '{series}'.\nUse a label filter to intentionally skip this error. (e.g \
             | __error__!=\"{error}\").\nTo skip all potential errors you can match empty errors.(e.g \
             __error__=\"\")\nThe label filter can also be specified after unwrap. (e.g | unwrap latency | \
             __error__=\"\" )\n"
        ),
    }
}
