//! Counts of data that an export leaves out, for standard error.

use trine_protocol::text::plural::counted;

use super::family::Form;

/// Names that are listed.
const LISTED: usize = 5;

/// Data that OpenMetrics 1.0 cannot express.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub(super) struct Skipped {
    /// Metrics by name.
    pub(super) names: Vec<String>,
    /// Metrics whose exemplars the node would not read, and why.
    pub(super) unread: Vec<String>,
    /// Chunks of series with labels that it cannot spell.
    pub(super) series: u64,
    pub(super) stale: u64,
    /// Native histograms of metrics that have samples of another kind.
    pub(super) mixed: u64,
    /// Floats of metrics that have native histograms.
    pub(super) floats: u64,
    /// Native histograms of metrics that are there as classic ones.
    pub(super) twice: u64,
    /// Sums and counts of native histograms with negative buckets.
    pub(super) sums: u64,
    /// Exemplars of metrics that may have none.
    pub(super) misplaced: u64,
    /// Exemplars beside another one of the same sample.
    pub(super) surplus: u64,
    /// Exemplars with labels that it cannot spell.
    pub(super) unspelled: u64,
    /// Exemplars without a sample after them.
    pub(super) lonely: u64,
}

impl Skipped {
    /// Where samples of this form are counted, if they are left out: a family that has begun has another, or the metric is
    /// there as a classic histogram.
    pub(super) fn refused(&mut self, form: Form, is_classic_too: bool, begun: Option<Form>) -> Option<&mut u64> {
        match (form, begun) {
            (Form::Histograms | Form::GaugeHistograms, _) if is_classic_too => Some(&mut self.twice),
            (Form::Floats, Some(begun)) if begun != form => Some(&mut self.floats),
            (_, Some(begun)) if begun != form => Some(&mut self.mixed),
            _ => None,
        }
    }

    /// A line for each kind of which there are some.
    pub(super) fn text(&self) -> String {
        let mut out = String::new();
        if !self.names.is_empty() {
            let (count, listed) = (self.names.len(), listed(&self.names));
            out.push_str(&format!(
                "left out: {} that OpenMetrics does not allow: {listed}\n",
                counted(count, "metric[s] with [a name|names]")
            ));
        }
        if !self.unread.is_empty() {
            let (count, listed) = (self.unread.len(), listed(&self.unread));
            out.push_str(&format!(
                "left out: exemplars of {}, because the node refused to read them: {listed}\n",
                counted(count, "metric[s]")
            ));
        }
        for (count, what) in [
            (self.series, "chunk[s] of series with labels that OpenMetrics does not allow"),
            (self.twice, "native histogram[s] of metrics that also exist as classic histograms"),
            (self.mixed, "native histogram[s] of metrics that were already written with another sample type"),
            (self.floats, "float sample[s] of metrics that were already written as native histograms"),
            (self.sums, "sum[s] and count[s] of [a |]native histogram[s] with negative buckets"),
            (self.stale, "stale marker[s]"),
            (self.misplaced, "exemplar[s] of metrics other than counters and native histograms"),
            (self.surplus, "exemplar[s] of samples that have a newer exemplar"),
            (self.unspelled, "exemplar[s] with labels that OpenMetrics does not allow"),
            (self.lonely, "exemplar[s] that [is|are] newer than the last exported sample"),
        ] {
            if count > 0 {
                out.push_str(&format!("left out: {}\n", counted(count, what)));
            }
        }
        out
    }
}

fn listed(names: &[String]) -> String {
    names.iter().take(LISTED).cloned().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_missing_is_said() {
        assert_eq!(Skipped::default().text(), "");
        let names = |count: usize| (0..count).map(|n| format!("n{n}")).collect();
        let skipped = Skipped { names: names(6), unread: names(1), stale: 2, ..Skipped::default() };
        assert_eq!(
            skipped.text(),
            concat!(
                "left out: 6 metrics with names that OpenMetrics does not allow: n0, n1, n2, n3, n4\n",
                "left out: exemplars of 1 metric, because the node refused to read them: n0\n",
                "left out: 2 stale markers\n",
            )
        );
    }
}
