//! The stages of a job, checked and compiled into one flat list.
use std::sync::Arc;

use trine_query::go::regex::GoRegex;
use trine_query::logql::LineSelector;

use super::config::{MatchConfig, MultilineConfig, Settings, StageConfig};
use super::container::{Container, Format};
use super::error::{Error, Reason};
use super::limits::{Limiter, Limits};
use super::registry::{Registry, Reporter};
use super::step::Stage;
use super::{extract, filter, geoip, json, labels, metrics, options, rewrite, timestamp};

/// The stages of one job. It is cheap to clone; clones share their rate limits and metrics.
#[derive(Clone, Debug)]
pub struct Pipeline {
    pub(super) steps: Arc<[Step]>,
    pub(super) limiter: Option<Arc<Limiter>>,
    pub(super) reporter: Arc<Reporter>,
    registry: Registry,
}

#[derive(Debug)]
pub(super) struct Step {
    pub(super) name: &'static str,
    /// Line in the file, or 0.
    pub(super) line: u64,
    pub(super) action: Action,
}

#[derive(Debug)]
pub(super) enum Action {
    Plain(Box<dyn Stage>),
    /// The steps of a `match` follow it. A line that does not match goes on at `end`.
    Match {
        selector: LineSelector,
        end: usize,
    },
    Container(Container),
    Multiline(Multiline),
}

#[derive(Debug)]
pub(super) struct Multiline {
    pub(super) first_line: GoRegex,
    pub(super) wait_ns: i64,
    pub(super) lines_max: u32,
}

impl Pipeline {
    /// Checks and compiles stages. A `geoip` stage reads its database here.
    pub fn new(stages: &[StageConfig], job: &str, registry: &Registry) -> Result<Self, Error> {
        let mut compiler = Compiler { registry, steps: Vec::new(), warnings: Vec::new() };
        compiler.add_all(stages)?;
        let reporter = Reporter::new(job, compiler.warnings, registry);
        Ok(Self { steps: compiler.steps.into(), limiter: None, reporter, registry: registry.clone() })
    }

    /// The same stages under `limits_config`. All pipelines of one registry share one rate.
    #[must_use]
    pub fn with_limits(&self, limits: &Limits) -> Self {
        let limiter = (*limits != Limits::default()).then(|| Limiter::shared(limits, &self.registry));
        Self { limiter, ..self.clone() }
    }
}

struct Compiler<'c> {
    registry: &'c Registry,
    steps: Vec<Step>,
    warnings: Vec<String>,
}

impl Compiler<'_> {
    fn add_all(&mut self, stages: &[StageConfig]) -> Result<(), Error> {
        for StageConfig { name, settings, ignored, place } in stages {
            let line = place.line;
            self.warnings.extend(ignored.iter().map(|key| format!("line {line}: stage {name} ignores an {key}")));
            let action = self.compile(settings).map_err(|reason| Error { line, stage: name, reason })?;
            let index = self.steps.len();
            self.steps.push(Step { name, line, action });
            if let Settings::Match(config) = settings {
                self.add_all(&config.stages)?;
                let count = self.steps.len();
                if let Action::Match { end, .. } = &mut self.steps[index].action {
                    *end = count;
                }
            }
        }
        Ok(())
    }

    fn compile(&self, settings: &Settings) -> Result<Action, Reason> {
        fn plain(stage: impl Stage + 'static) -> Action {
            Action::Plain(Box::new(stage))
        }
        let registry = self.registry;
        Ok(match settings {
            Settings::Cri(config) => Action::Container(Container::new(Format::Cri, config)),
            Settings::Docker => Action::Container(Container::new(Format::Docker, &Default::default())),
            Settings::CriOrDocker => Action::Container(Container::new(Format::Either, &Default::default())),
            Settings::Multiline(config) => Action::Multiline(Multiline::new(config)?),
            Settings::Match(config) => compile_match(config, registry)?,
            Settings::Regex(config) => plain(extract::RegexStage::new(config)?),
            Settings::Logfmt(config) => plain(extract::Logfmt::new(config)?),
            Settings::EventLog(config) => plain(extract::EventLog::new(config)?),
            Settings::Json(config) => plain(json::Json::new(config, registry)?),
            Settings::Geoip(config) => plain(geoip::Geoip::new(config)?),
            Settings::Replace(config) => plain(rewrite::Replace::new(config)?),
            Settings::Template(config) => plain(rewrite::Template::new(config)?),
            Settings::Pack(config) => plain(rewrite::Pack::new(config)),
            Settings::Output(config) => plain(rewrite::Output::new(config)?),
            Settings::Decolorize => plain(rewrite::Decolorize::new()?),
            Settings::Timestamp(config) => plain(timestamp::Timestamp::new(config, super::local_zone::get())?),
            Settings::Labels(mapping) => plain(labels::Labelling::extracted(mapping)?),
            Settings::LabelAllow(names) => plain(labels::Labelling::Allow(labels::names(names)?)),
            Settings::LabelDrop(names) => plain(labels::Labelling::Drop(labels::names(names)?)),
            Settings::StaticLabels(config) => plain(labels::Labelling::fixed(config)?),
            Settings::Metadata(mapping) => plain(labels::Labelling::metadata(mapping)?),
            Settings::Tenant(config) => plain(labels::Labelling::tenant(config)?),
            Settings::Metrics(config) => plain(metrics::Metrics::new(config, registry)?),
            Settings::Limit(config) => plain(filter::Limit::new(config, registry)?),
            Settings::Sampling(config) => plain(filter::Sampling::new(config, registry)?),
            Settings::Drop(config) => plain(filter::DropStage::new(config, registry)?),
        })
    }
}

fn compile_match(config: &MatchConfig, registry: &Registry) -> Result<Action, Reason> {
    let selector = options::required("selector", &config.selector)?;
    let selector = LineSelector::parse(&selector).map_err(|error| Reason::Selector(Box::new(error)))?;
    match (config.action.as_deref().unwrap_or_default(), config.stages.is_empty()) {
        ("" | "keep", false) => Ok(Action::Match { selector, end: 0 }),
        ("" | "keep", true) => Err(Reason::Missing { key: "stages" }),
        ("drop", true) => {
            let dropped = filter::counter(registry, &config.drop_counter_reason, "match_stage");
            Ok(Action::Plain(Box::new(filter::DropMatching { selector, dropped })))
        }
        ("drop", false) => Err(Reason::Combination { rule: "`action: drop` runs no `stages`; remove one of them" }),
        (other, _) => Err(Reason::invalid("action", other, "keep or drop")),
    }
}

impl Multiline {
    fn new(config: &MultilineConfig) -> Result<Self, Reason> {
        Ok(Self {
            first_line: options::regex("firstline", &config.firstline)?,
            wait_ns: options::duration_ns("max_wait_time", &config.max_wait_time)?.unwrap_or(3_000_000_000),
            lines_max: config.max_lines.map_or(128, |count| if count == 0 { u32::MAX } else { count }),
        })
    }
}
