//! Filters across signals in LogQL: finds them on the asking node, and gives them their values beside the data.
use std::sync::Arc;

use trine_store::index::MatchOp;

use super::ast::{Expr, InSet, LabelFilter, LabelPick, LogExpr, RangeExpr, Stage};
use super::parser::parse_selector;
use super::pipeline::{Pipeline, Wanted};
use crate::error::Result;
use crate::fragment::Language;
use crate::fragment::filter::{Filter, ONLY_EQUALITY, not_allowed, refuse_in};
use crate::fragment::set::Sets;
use crate::scatter::{QueryContext, Scatter, filtered};

/// The scatter for several calls with one selector and one half-open range. Its inner queries run once.
pub async fn scatter_of_selector(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    selector: &str,
    (start_ns, end_ns): (i64, i64),
) -> Result<Arc<dyn Scatter>> {
    filtered(scatter, ctx, Filter::of_selector(&parse_selector(selector)?), (start_ns, end_ns.saturating_sub(1))).await
}

impl Expr {
    pub(crate) fn filters(&self) -> Result<Vec<Filter>> {
        match self {
            Self::Log(log) => log.filters(),
            Self::Metric(metric) => {
                Ok(metric.ranges().into_iter().map(RangeExpr::filters).collect::<Result<Vec<_>>>()?.concat())
            }
        }
    }

    /// Fails if a regex, pattern or template of a stage is wrong.
    pub(crate) fn check_pipelines(&self) -> Result<()> {
        self.logs().iter().try_for_each(|(log, _)| Pipeline::compile(&log.stages, Wanted::All).map(drop))
    }
}

impl LogExpr {
    pub(super) fn filters(&self) -> Result<Vec<Filter>> {
        let mut found = Filter::of_selector(&self.matchers)?;
        for stage in &self.stages {
            match stage {
                Stage::LabelFilter(filter) => filter.add_filters(&mut found)?,
                Stage::Drop(picks) | Stage::Keep(picks) => picks.iter().try_for_each(|pick| match pick {
                    LabelPick::Match(matcher) => refuse_in(std::slice::from_ref(matcher), "drop or keep"),
                    LabelPick::Name(_) => Ok(()),
                })?,
                _ => {}
            }
        }
        Ok(found)
    }

    pub(super) fn refuse_filters(&self, place: &str) -> Result<()> {
        refuse_in(&self.matchers, place)?;
        self.filters()?.first().map_or(Ok(()), |filter| Err(not_allowed(filter.language, place)))
    }

    pub(super) fn bound(mut self, sets: &Sets) -> Result<Self> {
        for stage in &mut self.stages {
            if let Stage::LabelFilter(filter) = stage {
                filter.bind(sets)?;
            }
        }
        Ok(Self { matchers: sets.bind(self.matchers)?, ..self })
    }
}

impl RangeExpr {
    pub(super) fn filters(&self) -> Result<Vec<Filter>> {
        let mut found = self.log.filters()?;
        self.unwrap.iter().flat_map(|unwrap| &unwrap.filters).try_for_each(|filter| filter.add_filters(&mut found))?;
        Ok(found)
    }

    pub(super) fn bound(mut self, sets: &Sets) -> Result<Self> {
        self.unwrap.iter_mut().flat_map(|unwrap| &mut unwrap.filters).try_for_each(|filter| filter.bind(sets))?;
        Ok(Self { log: self.log.bound(sets)?, ..self })
    }
}

impl LabelFilter {
    fn add_filters(&self, found: &mut Vec<Filter>) -> Result<()> {
        match self {
            Self::And(terms) | Self::Or(terms) => terms.iter().try_for_each(|term| term.add_filters(found)),
            Self::Match(matcher) | Self::In(InSet { written: matcher, .. }) => match Filter::of_matcher(matcher)? {
                Some(filter) => filter.line_labels(&filter.outer).map(|_| found.push(filter)),
                None => Ok(()),
            },
            Self::Number { label, .. }
            | Self::Duration { label, .. }
            | Self::Bytes { label, .. }
            | Self::Ip { label, .. } => {
                Language::of_label(label).map_or(Ok(()), |language| Err(language.misuse(ONLY_EQUALITY)))
            }
        }
    }

    fn bind(&mut self, sets: &Sets) -> Result<()> {
        match self {
            _ if sets.is_empty() => {}
            Self::And(terms) | Self::Or(terms) => terms.iter_mut().try_for_each(|term| term.bind(sets))?,
            Self::Match(matcher) => {
                if let Some(filter) = Filter::of_matcher(matcher)? {
                    let labels = filter.line_labels(&filter.outer)?;
                    *self = Self::In(InSet { written: matcher.clone(), labels, set: sets.get(&filter)? });
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl InSet {
    /// Whether a line with this value stays. A line without the key has an empty one.
    pub(super) fn keeps(&self, value: &str) -> bool {
        self.set.contains(value) == (self.written.op == MatchOp::Eq)
    }
}
