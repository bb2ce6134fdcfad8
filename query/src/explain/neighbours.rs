//! The probe `neighbours`: reads the metrics of the subject's services and of suspected pods, and finds those that shifted.
mod metric;

use std::collections::BTreeMap;

use trine_store::index::{MatchOp, Matcher};

use self::metric::Metric;
use super::ask::{Asker, SERIES_MAX};
use super::breakdown;
use super::names::service_named;
use super::report::{Probe, Signal};
use super::rows::{alternatives, matcher, one_of, selector};
use super::scope::{Named, Scope, host_labels};
use super::shift::{SHORT_BASELINE, has_baseline};
use super::steps::{best, get};
use super::times::{Range, Times};
use crate::error::Result;
use crate::promql::parser::parse;

/// Metrics that repeat what another probe or another metric says.
const REPEATING: &str = "ALERTS.*|traces_spanmetrics_.*|traces_service_graph_.*|scrape_.*|.*_bucket|.*_created";
/// Series that stay free for the suspected pods.
const SUSPECT_SERIES: usize = SERIES_MAX / 5;
const SUSPECTS_MAX: usize = 3;
const FINDINGS_MAX: usize = 8;
/// Counters of errors that are broken down.
const ERRORS_MAX: usize = 2;

pub(super) struct Neighbours<'a> {
    scope: &'a Scope,
    /// Matchers that leave out all that has been read.
    unread: Vec<Matcher>,
    series: usize,
}

impl<'a> Neighbours<'a> {
    pub(super) fn new(scope: &'a Scope) -> Self {
        Self { scope, unread: Vec::new(), series: 0 }
    }

    /// `labels` name the scope's services.
    pub(super) async fn of_scope(&mut self, ask: &Asker<'_>, labels: &Named) -> Result<()> {
        for (name, values) in labels {
            self.read(ask, name, values, SERIES_MAX - SUSPECT_SERIES).await?;
        }
        let scope = self.scope;
        self.of_hosts(ask, &scope.hosts).await
    }

    /// Reads the pods and nodes that the best findings name. Their exporters may not know the service.
    pub(super) async fn of_suspects(&mut self, ask: &Asker<'_>) -> Result<()> {
        let hosts: Vec<String> = {
            let notes = ask.notes();
            let suspects = notes.candidates.iter().filter(|candidate| !candidate.needs_support);
            best(suspects, SUSPECTS_MAX, |candidate| candidate.finding.score)
                .iter()
                .flat_map(|c| c.places())
                .map(str::to_owned)
                .collect()
        };
        self.of_hosts(ask, &hosts).await
    }

    async fn of_hosts(&mut self, ask: &Asker<'_>, hosts: &[String]) -> Result<()> {
        for (name, values) in host_labels(ask, Signal::Metrics, hosts).await? {
            self.read(ask, &name, &values, SERIES_MAX).await?;
        }
        Ok(())
    }

    /// Looks at the series that have one of some values, until `series_max` have been read in all.
    async fn read(&mut self, ask: &Asker<'_>, name: &str, values: &[String], series_max: usize) -> Result<()> {
        let (own, is_first) = (one_of(name, values)?, self.series == 0);
        let mut matchers =
            [self.unread.clone(), vec![own.clone(), matcher("__name__", MatchOp::NotRegex, REPEATING)?]].concat();
        let Times { now, before, step_ms } = ask.times;
        let (mut by_metric, names) = (BTreeMap::<String, u64>::new(), ["__name__".to_owned()]);
        for range in [now, before] {
            for (metric, series) in ask.census(&matchers, range, &names).await?.labels.into_values().flatten() {
                let known = by_metric.entry(metric).or_default();
                *known = series.max(*known);
            }
        }
        let mut sizes: Vec<(u64, &String)> = by_metric.iter().map(|(metric, series)| (*series, metric)).collect();
        sizes.sort_unstable();
        let mut fitting = Vec::new();
        for (series, metric) in &sizes {
            if self.series + *series as usize <= series_max {
                self.series += *series as usize;
                fitting.push((*metric).clone());
            }
        }
        if fitting.len() < sizes.len() {
            let left = sizes.len() - fitting.len();
            ask.leave_unfinished(
                Probe::Neighbours,
                &format!("it reads max {SERIES_MAX} series, and left out the {left} largest metrics"),
            );
            matchers.push(one_of("__name__", &fitting)?);
        } else {
            self.unread.push(matcher(name, MatchOp::NotRegex, &alternatives(values))?);
        }
        if fitting.is_empty() {
            return Ok(());
        }
        ask.notes().signals.insert(Signal::Metrics);
        // The rate of a counter in the first step needs the value before it.
        let [now, before] = [now, before].map(|range| Range { start_ms: range.start_ms - step_ms, ..range });
        let table = ask.table_over(Signal::Metrics, &selector(&matchers), Times { now, before, step_ms }).await?;
        if is_first && !table.values().any(has_baseline) {
            ask.lack_baseline(Probe::Neighbours, SHORT_BASELINE);
        }
        report(ask, self.scope, &Metric::all(table), &own).await
    }
}

async fn report(ask: &Asker<'_>, scope: &Scope, metrics: &[Metric], own: &Matcher) -> Result<()> {
    let shifted: Vec<_> = metrics.iter().filter_map(Metric::shifted).collect();
    for shifted in best(shifted, FINDINGS_MAX, |shifted| shifted.strength) {
        let service = service_named(&scope.services, get(shifted.own, &own.name)).map_or("", String::as_str);
        ask.report(shifted.finding(ask).await?.map(|found| found.against(service)));
    }
    let errors: Vec<_> = metrics.iter().filter_map(|metric| metric.risen_errors(ask.times)).collect();
    for (mut matchers, _) in best(errors, ERRORS_MAX, |(_, rise)| rise.z) {
        matchers.push(own.clone());
        let query = format!("rate({}[{}])", selector(&matchers), ask.times.window());
        for term in breakdown::terms(&parse(&query)?, &[])? {
            breakdown::probe(ask, &term, true).await?;
        }
    }
    Ok(())
}
