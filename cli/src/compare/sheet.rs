//! The queries of one dashboard or file, before their variables are filled.
use super::interval::{Intervals, POINTS, STEPS_MAX, Timing, parse_ms};
use super::question::{Language, Question, Skip};
use super::template::Values;

#[derive(Debug, Default)]
pub(super) struct Sheet {
    pub(super) file: String,
    pub(super) title: String,
    pub(super) variables: Vec<Variable>,
    pub(super) targets: Vec<Target>,
}

/// The kind of system that a query goes to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Datasource {
    /// The file names no type, so the query's syntax decides.
    #[default]
    Unknown,
    Known(Language),
    /// The query cannot be asked, for this reason.
    Unfit(String),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Target {
    /// Panel, rule or line.
    pub(super) name: String,
    pub(super) text: String,
    pub(super) datasource: Datasource,
    pub(super) is_instant: bool,
    pub(super) is_alert: bool,
    /// Variables by which the panel or its row is repeated.
    pub(super) repeats: Vec<String>,
    /// The panel's "Max data points".
    pub(super) points: Option<i64>,
    /// The panel's "Min interval".
    pub(super) interval_min: String,
    /// The query's "Min step" in PromQL, or its "Step" in the other languages.
    pub(super) step: String,
    /// The query's "Resolution", which multiplies the step.
    pub(super) factor: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct Variable {
    pub(super) name: String,
    pub(super) options: Options,
    pub(super) datasource: Datasource,
    /// The selection with which the dashboard was saved.
    pub(super) saved: Vec<String>,
    /// Filter of the options, which may also take a part of each.
    pub(super) regex: String,
    pub(super) is_descending: bool,
    pub(super) is_multi: bool,
    pub(super) has_all: bool,
    pub(super) all: Option<String>,
}

/// The origin of the values that a variable offers.
#[derive(Debug, Default)]
pub(super) enum Options {
    #[default]
    Saved,
    Listed(Vec<String>),
    /// A query such as `label_values(up, job)`.
    Query(String),
    /// An interval that divides the range into so many parts.
    Auto {
        count: i64,
        min_ms: i64,
    },
}

impl Target {
    /// The request that Grafana would make.
    pub(super) fn question(&self, values: &Values, timing: Timing) -> Result<Question, Skip> {
        let language = match &self.datasource {
            Datasource::Known(language) => *language,
            Datasource::Unknown => Language::guess(&values.fill(&self.text, Language::Metrics, &timing.intervals())?),
            Datasource::Unfit(reason) => return Err(Skip::Unfit(reason.clone())),
        };
        let intervals = self.intervals(language, values, timing);
        let mut text = values.fill(&self.text, language, &intervals)?.trim().to_owned();
        if text.is_empty() {
            return Err(Skip::Unfit("the query is an empty variable; give it a value with --var".into()));
        }
        if language == Language::Traces && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            text = format!("{{ trace:id = \"{text}\" }}");
        }
        Ok(Question::new(language, text, timing.range, intervals.step_ms))
    }

    fn intervals(&self, language: Language, values: &Values, mut timing: Timing) -> Intervals {
        let length_ms = |text: &String| parse_ms(&values.fill(text, language, &timing.intervals()).ok()?);
        let [min_ms, own_ms] = [&self.interval_min, &self.step].map(length_ms);
        let round_ms = timing.interval_ms(self.points.unwrap_or(POINTS));
        let factor = self.factor.unwrap_or(1).clamp(1, 10);
        let panel_ms = round_ms.max(min_ms.unwrap_or(timing.scrape_ms));
        let (interval_ms, step_ms) = if language == Language::Metrics {
            let step_ms = own_ms.map_or(panel_ms, |own_ms| round_ms.max(own_ms)) * factor;
            // Grafana takes "Min step" for the scrape interval of `$__rate_interval`.
            timing.scrape_ms = own_ms.filter(|_| !self.step.contains("__")).unwrap_or(timing.scrape_ms);
            (step_ms, step_ms)
        } else {
            let interval_ms = round_ms.max(min_ms.unwrap_or(0));
            (interval_ms, own_ms.unwrap_or(interval_ms) * factor)
        };
        let step_ms_min = (timing.range_ms() / STEPS_MAX / 1000 + 1) * 1000;
        Intervals { timing, interval_ms, panel_ms, step_ms: (!self.is_instant).then_some(step_ms.max(step_ms_min)) }
    }
}
