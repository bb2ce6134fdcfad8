//! Sums and averages in which histograms take part.
use std::sync::Arc;

use hashbrown::HashMap;
use trine_store::model::Labels;

use super::{Column, Evaluator, Series, execution};
use crate::error::Result;
use crate::promql::aggregate::Cells;
use crate::promql::ast::Span;
use crate::promql::fragment::Partial;
use crate::promql::functions::native::{Notes, Running};
use crate::promql::functions::{ABSENT, is_absent};
use crate::promql::histogram::{Histogram, HistogramColumn};
use crate::promql::labels;
use crate::promql::parser::METRIC_NAME;
use crate::promql::plan::SelectKind;
use crate::promql::subtotals::{ByStep, Subtotal};

/// A histogram that stands for `count` series, of which `first` is the first.
struct Term<'a> {
    first: &'a Labels,
    histogram: &'a Histogram,
    count: f64,
}

impl Evaluator {
    /// Joins the floats and the subtotals that the shards made of each group.
    pub(super) fn finish_groups(
        &mut self,
        select: usize,
        cells: Vec<(Labels, Cells)>,
        subtotals: Vec<(Labels, ByStep)>,
        drop_name: bool,
    ) -> Result<Vec<Series>> {
        let Some((SelectKind::Groups { partial, .. }, span)) =
            self.selects.get(select).map(|s| (s.kind.clone(), s.expr_span))
        else {
            return execution("groups came back for a selector that has none");
        };
        let mut cells: HashMap<Labels, Cells> = cells.into_iter().collect();
        let mut out = Vec::with_capacity(cells.len() + subtotals.len());
        for (key, steps) in subtotals {
            let values = cells.remove(&key).map_or_else(|| vec![ABSENT; steps.len()], Cells::finish);
            let mut column = Column { values, histograms: HistogramColumn::default() };
            for (step, mut list) in steps.into_iter().enumerate() {
                list.sort_by(|a, b| labels::compare(&a.first, &b.first));
                let remainders: Vec<Option<Histogram>> =
                    list.iter().map(|one| (one.count > 1).then(|| one.sum.remainder())).collect();
                let mut terms = Vec::with_capacity(2 * list.len());
                for (Subtotal { first, count, sum, .. }, remainder) in list.iter().zip(&remainders) {
                    terms.push(Term { first, histogram: &sum.total, count: *count as f64 });
                    terms.extend(remainder.as_ref().map(|histogram| Term { first, histogram, count: 0.0 }));
                }
                self.add_up(partial, &terms, &mut column, step, span)?;
                self.held.sub(list.iter().map(Subtotal::bytes).sum());
            }
            out.push(Series::from_column(key, drop_name, column));
        }
        out.extend(cells.into_iter().map(|(key, cells)| Series::of(key, drop_name, cells.finish())));
        super::retain_present(&mut out);
        out.sort_by(|a, b| labels::compare(&a.labels, &b.labels));
        Ok(out)
    }

    /// A sum or an average of one group: `cells` are of floats so far, `members` the series to add.
    pub(super) fn sum_or_avg(
        &mut self,
        partial: Partial,
        mut cells: Cells,
        members: &[&Series],
        span: Span,
    ) -> Result<Column> {
        self.each(members, |s| {
            cells.add(&s.values);
            s.values.len()
        })?;
        let mut column = Column { values: cells.finish(), histograms: HistogramColumn::default() };
        let native: Vec<&Series> = members.iter().copied().filter(|s| !s.histograms.is_empty()).collect();
        if native.is_empty() {
            return Ok(column);
        }
        let mut terms = Vec::new();
        for step in 0..column.values.len() {
            terms.clear();
            for s in &native {
                if let Some(histogram) = s.histograms.get(step) {
                    terms.push(Term { first: &s.labels, histogram, count: 1.0 });
                }
            }
            self.add_up(partial, &terms, &mut column, step, span)?;
        }
        Ok(column)
    }

    /// Sets one step of a group, whose floats are in `column`. A group that has both floats and histograms at a step, or both
    /// kinds of buckets, has nothing there.
    fn add_up(
        &mut self,
        partial: Partial,
        terms: &[Term<'_>],
        column: &mut Column,
        step: usize,
        span: Span,
    ) -> Result<()> {
        let Some((first, others)) = terms.split_first() else { return Ok(()) };
        self.stop.check()?;
        if !is_absent(column.values[step]) {
            // Prometheus names no other fault of such a step.
            self.annotations.mixed_in_aggregation(span);
            column.values[step] = ABSENT;
            return Ok(());
        }
        let is_mean = partial == Partial::Avg;
        let mut running = Running::new(first.histogram, first.count);
        for term in others {
            let added = if is_mean {
                running.add_to_mean(term.histogram, term.count)
            } else {
                running.add_to_sum(term.histogram)
            };
            if added.is_err() {
                self.annotations.mixed_buckets(term.first.get(METRIC_NAME).unwrap_or_default(), span);
                return Ok(());
            }
        }
        let mut notes = Notes::default();
        running.tell(&mut notes);
        self.annotations.notes(&mut notes, "", span);
        let result = if is_mean { running.mean() } else { running.sum() };
        self.hold(result.bytes())?;
        column.histograms.set(column.values.len(), step, Arc::new(result.compacted()));
        Ok(())
    }
}
