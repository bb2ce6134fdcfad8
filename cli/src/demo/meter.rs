//! Counters, gauges and classic histograms, as a client library keeps them between scrapes.
use std::collections::BTreeMap;

use trine_protocol::remote_write::{Exemplar, Label, Sample, TimeSeries};

use super::visit::Span;

/// Name and labels of a metric.
type Key = (&'static str, Vec<(&'static str, String)>);

#[derive(Debug, Default)]
struct Instrument {
    /// Upper bounds of a histogram, without `+Inf`. Empty for counters and gauges.
    bounds: &'static [f64],
    /// Observations at or below each bound, and then all of them.
    counts: Vec<f64>,
    /// Value of a counter or gauge, or sum of a histogram.
    value: f64,
    /// Whether the series still needs the 0 from which it has counted.
    is_new: bool,
    /// Slowest observation since the last scrape.
    slowest: Option<Exemplar>,
    /// Time and [`Self::values`] of the scrapes that have not been taken yet.
    scrapes: Vec<(i64, Vec<f64>)>,
    exemplars: Vec<Exemplar>,
}

impl Instrument {
    /// One value for each series: buckets, count and sum, or the only value.
    fn values(&self) -> Vec<f64> {
        self.counts.iter().chain(self.counts.last()).chain([&self.value]).copied().collect()
    }

    fn bucket_of(&self, value: f64) -> usize {
        self.bounds.partition_point(|bound| *bound < value)
    }

    /// Suffix and `le` of the series that has the value at `index`.
    fn series_at(&self, index: usize) -> (&'static str, Option<String>) {
        match index.checked_sub(self.bounds.len()) {
            _ if self.bounds.is_empty() => ("", None),
            None => ("_bucket", Some(self.bounds[index].to_string())),
            Some(0) => ("_bucket", Some("+Inf".to_owned())),
            Some(1) => ("_count", None),
            Some(_) => ("_sum", None),
        }
    }
}

/// A set of metrics.
#[derive(Debug, Default)]
pub(super) struct Meter {
    instruments: BTreeMap<Key, Instrument>,
}

impl Meter {
    fn instrument(&mut self, name: &'static str, labels: &[(&'static str, &str)]) -> &mut Instrument {
        let labels = labels.iter().map(|(label, value)| (*label, (*value).to_owned())).collect();
        self.instruments.entry((name, labels)).or_insert_with(|| Instrument { is_new: true, ..Instrument::default() })
    }

    pub(super) fn add(&mut self, name: &'static str, labels: &[(&'static str, &str)], amount: f64) {
        self.instrument(name, labels).value += amount;
    }

    pub(super) fn set(&mut self, name: &'static str, labels: &[(&'static str, &str)], value: f64) {
        let gauge = self.instrument(name, labels);
        (gauge.value, gauge.is_new) = (value, false);
    }

    /// Counts the duration of a span. With `id_label`, the slowest span between two scrapes becomes an exemplar.
    pub(super) fn observe(
        &mut self,
        name: &'static str,
        labels: &[(&'static str, &str)],
        bounds: &'static [f64],
        span: &Span,
        id_label: Option<&str>,
    ) {
        let histogram = self.instrument(name, labels);
        let seconds = span.seconds();
        histogram.bounds = bounds;
        histogram.counts.resize(bounds.len() + 1, 0.0);
        let bucket = histogram.bucket_of(seconds);
        histogram.counts[bucket..].iter_mut().for_each(|count| *count += 1.0);
        histogram.value += seconds;
        if let Some(label) = id_label
            && histogram.slowest.as_ref().is_none_or(|slowest| slowest.value < seconds)
        {
            let labels = vec![Label::new(label, &format!("{:032x}", span.trace_id))];
            histogram.slowest = Some(Exemplar { labels, value: seconds, timestamp: span.end_ns / 1_000_000 });
        }
    }

    /// Notes the value of each series. A new counter gets a 0 at the scrape before, so that `rate` sees its first rise.
    pub(super) fn scrape(&mut self, time_ms: i64, interval_ms: i64) {
        for instrument in self.instruments.values_mut() {
            let values = instrument.values();
            if std::mem::take(&mut instrument.is_new) {
                instrument.scrapes.push((time_ms - interval_ms, vec![0.0; values.len()]));
            }
            instrument.scrapes.push((time_ms, values));
            instrument.exemplars.extend(instrument.slowest.take());
        }
    }

    /// The samples and exemplars of the scrapes since the last call.
    pub(super) fn take(&mut self) -> Vec<TimeSeries> {
        let mut all = Vec::new();
        for ((name, labels), instrument) in &mut self.instruments {
            let scrapes = std::mem::take(&mut instrument.scrapes);
            let exemplars = std::mem::take(&mut instrument.exemplars);
            for index in 0..scrapes.first().map_or(0, |(_, values)| values.len()) {
                let (suffix, le) = instrument.series_at(index);
                let mut labels: Vec<Label> = labels.iter().map(|(label, value)| Label::new(label, value)).collect();
                labels.push(Label::new("__name__", &format!("{name}{suffix}")));
                labels.extend(le.map(|le| Label::new("le", &le)));
                labels.sort_by(|a, b| a.name.cmp(&b.name));
                let samples =
                    scrapes.iter().map(|(time_ms, values)| Sample { value: values[index], timestamp: *time_ms });
                let exemplars = exemplars.iter().filter(|exemplar| instrument.bucket_of(exemplar.value) == index);
                let (samples, exemplars) = (samples.collect(), exemplars.cloned().collect());
                all.push(TimeSeries { labels, samples, exemplars, histograms: Vec::new() });
            }
        }
        all
    }
}
