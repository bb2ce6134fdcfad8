//! Test files as users write them.
use std::collections::BTreeMap;

use serde::Deserialize;
use trine_store::model::Labels;

use super::{Annotated, Shown};
use crate::go::yaml;
use crate::promql::notation;
use crate::rules::group::Duration;

const INTERVAL_MS_DEFAULT: i64 = 60_000;

/// A file of tests.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TestFile {
    /// Paths relative to the file; each may be a pattern.
    pub rule_files: Vec<String>,
    pub evaluation_interval: Option<Duration>,
    pub group_eval_order: Vec<String>,
    pub fuzzy_compare: bool,
    pub tests: Vec<TestGroup>,
}

impl TestFile {
    /// Reads a file. Errors name the line.
    pub fn read(text: &str, ignore_unknown_fields: bool) -> Result<Self, yaml::Error> {
        if ignore_unknown_fields { yaml::read_lenient(text) } else { yaml::read(text) }
    }

    pub(super) fn interval_ms(&self) -> i64 {
        self.evaluation_interval.map(|d| d.0 as i64).filter(|ms| *ms > 0).unwrap_or(INTERVAL_MS_DEFAULT)
    }
}

/// Tests over the same series.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TestGroup {
    pub name: String,
    pub interval: Option<Duration>,
    /// RFC 3339, or seconds since 1970.
    pub start_timestamp: Option<StartTime>,
    pub input_series: Vec<InputSeries>,
    pub alert_rule_test: Vec<AlertTest>,
    pub promql_expr_test: Vec<ExpressionTest>,
    pub external_labels: BTreeMap<String, String>,
    pub external_url: String,
}

impl TestGroup {
    pub(super) fn start_ms(&self) -> i64 {
        self.start_timestamp.map_or(0, |start| start.0)
    }
}

/// Begin of a test's time, Unix ms.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct StartTime(i64);

impl TryFrom<String> for StartTime {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if let Ok(seconds) = text.parse::<f64>() {
            return Ok(Self((seconds * 1000.0) as i64));
        }
        let time: jiff::Timestamp = text.parse().map_err(|error| format!("start_timestamp {text:?}: {error}"))?;
        Ok(Self(time.as_millisecond()))
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InputSeries {
    pub series: String,
    pub values: String,
}

/// Expects alerts of one name to fire at a time.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AlertTest {
    pub eval_time: Duration,
    pub alertname: String,
    pub exp_alerts: Vec<ExpectedAlert>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ExpectedAlert {
    pub exp_labels: BTreeMap<String, String>,
    pub exp_annotations: BTreeMap<String, String>,
}

impl ExpectedAlert {
    /// Labels and annotations, with the label that every alert has.
    pub(super) fn with_name(&self, name: &str) -> Annotated {
        let mut labels = self.exp_labels.clone();
        labels.insert("alertname".to_owned(), name.to_owned());
        labels.retain(|_, value| !value.is_empty());
        (labels, self.exp_annotations.clone())
    }
}

/// Expects an expression to have a result at a time.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ExpressionTest {
    pub expr: String,
    pub eval_time: Duration,
    pub exp_samples: Vec<ExpectedSample>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ExpectedSample {
    pub labels: String,
    pub value: Option<String>,
    pub histogram: Option<String>,
}

impl ExpectedSample {
    pub(super) fn read(&self) -> Result<(Labels, Shown), String> {
        let labels = notation::metric(&self.labels).map_err(|why| format!("labels {:?}: {why}", self.labels))?;
        let shown = match (&self.histogram, &self.value) {
            (Some(histogram), _) => Shown::Histogram(Box::new(notation::histogram(histogram)?.compacted())),
            (None, None) => Shown::Float(0.0),
            (None, Some(value)) => {
                let number = notation::number(value.trim_start_matches('.')).or_else(|| notation::number(value));
                Shown::Float(number.ok_or_else(|| format!("value {value:?} is no number"))?)
            }
        };
        Ok((labels, shown))
    }
}
