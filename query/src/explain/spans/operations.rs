//! The spans of the subject's services by name, duration and step. One query reads them for all probes.
use std::collections::BTreeMap;
use std::fmt;

use crate::error::{Error, Result};
use crate::explain::ask::Asker;
use crate::explain::counts::Share;
use crate::explain::report::{Label, Probe, Signal};
use crate::explain::rows::{Rows, SERVICE, equals};
use crate::explain::steps::{Labels, Steps, get, label, sum};
use crate::explain::words;

/// The spans of a service with one name, or with any.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::explain) struct Operation {
    pub(in crate::explain) service: String,
    pub(in crate::explain) name: Option<String>,
}

impl Operation {
    pub(super) fn whole(service: &str) -> Self {
        Self { service: service.to_owned(), name: None }
    }

    /// The operations that a series counts for: the service, then its name.
    pub(super) fn of(labels: &[Label]) -> impl Iterator<Item = Self> {
        let name = labels.iter().find(|label| label.name == "name").map(|label| Some(label.value.clone()));
        [None].into_iter().chain(name).map(|name| Self { service: get(labels, SERVICE).to_owned(), name })
    }

    pub(in crate::explain) fn labels(&self) -> Labels {
        let name = self.name.iter().map(|name| label("name", name));
        [label("service.name", &self.service)].into_iter().chain(name).collect()
    }

    pub(in crate::explain) fn rows(&self) -> Rows {
        let name = self.name.as_ref().map(|name| equals("name", name));
        Rows::of_services(std::slice::from_ref(&self.service)).and(&name.unwrap_or_default())
    }

    /// Tells which share of its traces `verb` describes, now and before.
    pub(in crate::explain) fn share_text(&self, verb: &str, now: Share, before: Share) -> String {
        let (percent, percent_before) = (words::percent(now), words::percent(before));
        format!("{percent} of the {} traces of {self} {verb}, against {percent_before} in the baseline", now.whole)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&words::name(&self.service))?;
        self.name.iter().try_for_each(|name| write!(f, " {}", words::quoted(name)))
    }
}

pub(super) struct Operations {
    pub(super) rows: Rows,
    /// The fields that tell operations apart.
    pub(super) by: String,
    pub(super) total: Steps,
    /// Spans by the power of two that their duration in ns is at most.
    pub(super) durations: BTreeMap<Operation, BTreeMap<i32, Steps>>,
    spans: BTreeMap<Operation, Steps>,
}

impl Operations {
    /// Returns `None` without spans.
    pub(super) async fn read(ask: &Asker<'_>, services: &[String]) -> Result<Option<Self>> {
        if services.is_empty() {
            return Ok(None);
        }
        let (rows, mut by, times) = (Rows::of_services(services), format!("{SERVICE}, name"), ask.times);
        let query = |by: &str| format!("{} | histogram_over_time(duration) by ({by})", rows.text());
        let mut table = ask.table(Signal::Spans, &query(&by)).await;
        if matches!(table, Err(Error::Limit { .. } | Error::Memory(_))) {
            SERVICE.clone_into(&mut by);
            table = Ok(ask.table(Signal::Spans, &query(&by)).await?);
            ask.leave_unfinished(Probe::Origin, "the spans have too many names, so it compared whole services");
        }
        let table = table?;
        let mut durations: BTreeMap<Operation, BTreeMap<i32, Steps>> = BTreeMap::new();
        for (labels, steps) in &table {
            let power = (get(labels, "__bucket").parse().unwrap_or(1e-9f64) * 1e9).log2().round() as i32;
            for operation in Operation::of(labels) {
                let known = durations.entry(operation).or_default().entry(power).or_default();
                *known = Steps::total(times, [known, steps]);
            }
        }
        let spans =
            durations.iter().map(|(operation, all)| (operation.clone(), Steps::total(times, all.values()))).collect();
        Ok((!table.is_empty()).then(|| Self { rows, by, total: Steps::total(times, table.values()), durations, spans }))
    }

    /// The number of an operation's spans. An operation that is new takes that of its service, or of all.
    pub(super) fn spans(&self, operation: &Operation) -> &Steps {
        let known = |operation: &Operation| {
            self.spans.get(operation).filter(|steps| steps.before.iter().any(|count| *count > 0.0))
        };
        known(operation).or_else(|| known(&Operation::whole(&operation.service))).unwrap_or(&self.total)
    }

    /// A quantile of the durations above `above_ns`, rounded up to a power of two. 0 without spans.
    pub(super) fn typical_ns(
        &self,
        operation: &Operation,
        above_ns: f64,
        share: f64,
        range: fn(&Steps) -> &Vec<f64>,
    ) -> f64 {
        let buckets = self.durations.get(operation).into_iter().flatten();
        let buckets = buckets.map(|(power, steps)| (f64::from(*power).exp2(), sum(range(steps))));
        let buckets: Vec<_> = buckets.filter(|(ns, spans)| *ns > above_ns && *spans > 0.0).collect();
        let mut left = share * buckets.iter().map(|(_, spans)| spans).sum::<f64>();
        let mut from_quantile = buckets.iter().skip_while(|(_, spans)| {
            left -= spans;
            left > 0.0
        });
        from_quantile.next().map_or(0.0, |(ns, _)| *ns)
    }

    /// Counts the traces of each operation. A whole service gets the sum of its names, which may have a trace several times.
    pub(super) async fn count(&self, ask: &Asker<'_>, rows: &Rows) -> Result<BTreeMap<Operation, Steps>> {
        let mut counts: BTreeMap<Operation, Steps> = BTreeMap::new();
        for (labels, steps) in &ask.steps_by(rows, &self.by).await? {
            for operation in Operation::of(labels) {
                let known = counts.entry(operation).or_default();
                *known = Steps::total(ask.times, [known, steps]);
            }
        }
        Ok(counts)
    }
}
