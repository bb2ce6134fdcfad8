//! Leads from the subject of a question to the services and hosts whose data the probes read.
use trine_store::model::labels::is_label_name;

use super::ask::{Asker, TIMED_OUT};
use super::names::{SERVICE_LABELS, has_word, is_host, preference, service_named, service_of};
use super::report::{Label, Probe, Signal};
use super::rows::{Rows, SERVICE, is_reserved, matchers_of};
use super::steps::{Labels, best, get};
use super::times::Range;
use super::{breakdown, verdict, walk};
use crate::error::{Error, Result};
use crate::logql::ast::{LogExpr, Stage};
use crate::traceql::ast::{Body, MetricsExpr};
use crate::{logql, promql, traceql};

/// Services of the subject itself, and with those of their traces.
const OWN_MAX: usize = 20;
pub(super) const SERVICES_MAX: usize = 50;
/// Labels that are searched for a service if no usual one has it.
const LABELS_MAX: usize = 30;

/// The subject of a question. The labels of an alert narrow its query.
#[derive(Clone, Debug)]
pub enum Subject {
    Service(String),
    PromQl(String, Vec<Label>),
    LogQl(String, Vec<Label>),
    TraceQl(String),
}

/// Labels, each with some of its values.
pub(super) type Named = Vec<(String, Vec<String>)>;

#[derive(Default)]
pub(super) struct Scope {
    /// Those of the subject come first.
    pub(super) services: Vec<String>,
    /// Number of the subject's own services.
    own: usize,
    /// Whether the subject is a service, and no query.
    pub(super) is_service: bool,
    /// Pods and hosts that the subject's series name.
    pub(super) hosts: Vec<String>,
    pub(super) spans: Option<Rows>,
    pub(super) lines: Option<LogExpr>,
}

impl Scope {
    /// Fails if the subject is no valid query, or meets a limit.
    pub(super) async fn of(ask: &Asker<'_>, subject: &Subject) -> Result<Self> {
        let mut scope = Self::default();
        match scope.of_subject(ask, subject).await {
            Err(Error::Timeout) => {
                let all = [
                    Probe::Attributes,
                    Probe::Origin,
                    Probe::Patterns,
                    Probe::Fields,
                    Probe::Breakdown,
                    Probe::Neighbours,
                ];
                all.into_iter().for_each(|probe| ask.leave_unfinished(probe, TIMED_OUT));
            }
            ended => ended?,
        }
        scope.own = scope.services.len();
        if !scope.services.is_empty() {
            let traces = format!("{} && {{}}", Rows::of_services(&scope.services).text());
            let probes = [Probe::Attributes, Probe::Origin];
            let mut more = ask.attempt(&probes, Box::pin(services_of(ask, &traces))).await?;
            if more.is_empty() {
                more = ask.attempt(&[Probe::Origin], Box::pin(walk::services_below(ask, scope.own()))).await?;
            }
            more.iter().for_each(|service| add(&mut scope.services, service, SERVICES_MAX));
            if more.len() > SERVICES_MAX {
                ask.leave_unfinished(
                    Probe::Origin,
                    &format!("it looked at the {SERVICES_MAX} busiest of {} services", more.len()),
                );
            }
        }
        Ok(scope)
    }

    pub(super) fn own(&self) -> &[String] {
        &self.services[..self.own]
    }

    async fn of_subject(&mut self, ask: &Asker<'_>, subject: &Subject) -> Result<()> {
        match subject {
            Subject::Service(name) => (self.services, self.is_service) = (vec![name.clone()], true),
            Subject::PromQl(query, labels) => {
                let terms = breakdown::terms(&promql::parser::parse(query)?, labels)?;
                let series = breakdown::of_subject(ask, &terms).await?;
                self.name_after(&[series, vec![labels.clone()]].concat());
            }
            Subject::LogQl(query, labels) => {
                let lines = lines_of(query, labels)?;
                let rows = Rows::new(Signal::Logs, lines.to_string());
                self.of_lines(ask, lines).await?;
                ask.attempt(&[Probe::Fields], Box::pin(verdict::of_selection(ask, &rows))).await?;
            }
            Subject::TraceQl(query) => {
                let spans = spans_of(query)?;
                self.services = services_of(ask, &spans.text()).await?;
                self.services.truncate(OWN_MAX);
                ask.attempt(&[Probe::Attributes], Box::pin(verdict::of_selection(ask, &spans))).await?;
                self.spans = Some(spans);
            }
        }
        Ok(())
    }

    async fn of_lines(&mut self, ask: &Asker<'_>, lines: LogExpr) -> Result<()> {
        for range in [ask.times.now, ask.times.before] {
            let query = Rows::new(Signal::Logs, lines.to_string()).count(&SERVICE_LABELS.join(", "), range.ms());
            let busiest = best(ask.instant(Signal::Logs, &query, range).await?, OWN_MAX, |(_, count)| *count);
            if !busiest.is_empty() {
                self.name_after(&busiest.into_iter().map(|(labels, _)| labels).collect::<Vec<_>>());
                self.lines = Some(lines);
                break;
            }
        }
        Ok(())
    }

    fn name_after(&mut self, series: &[Labels]) {
        for labels in series {
            // The job and the service are often those of an exporter for the whole cluster.
            add(&mut self.services, get(labels, "container"), OWN_MAX);
            add(&mut self.services, service_of(labels), OWN_MAX);
            let hosts = labels.iter().filter(|label| is_host(&label.name));
            add(
                &mut self.hosts,
                hosts.min_by_key(|label| preference(&label.name)).map_or("", |label| &label.value),
                OWN_MAX,
            );
        }
    }

    /// The labels of streams or series that name the services, each with its values. The best label comes first.
    pub(super) async fn labels(&self, ask: &Asker<'_>, signal: Signal) -> Result<Named> {
        let found = self.labels_in(ask, signal, ask.times.now).await?;
        if found.is_empty() { self.labels_in(ask, signal, ask.times.before).await } else { Ok(found) }
    }

    async fn labels_in(&self, ask: &Asker<'_>, signal: Signal, range: Range) -> Result<Named> {
        let mut names = ask.labels(signal, None, range).await?;
        names.retain(|name| is_label_name(name) && !is_reserved(name) && !self.services.is_empty());
        let usual = |name: &String| SERVICE_LABELS.iter().position(|known| known == name);
        names.sort_by_key(|name| {
            (usual(name).unwrap_or(usize::MAX), !has_word(name, &["service", "svc", "app", "component", "name"]))
        });
        let mut found = Vec::new();
        for name in names.into_iter().take(LABELS_MAX) {
            if usual(&name).is_none() && !found.is_empty() {
                break;
            }
            let mut values = ask.labels(signal, Some(&name), range).await?;
            values.retain(|value| service_named(&self.services, value).is_some());
            if !values.is_empty() {
                found.push((name, values));
            }
        }
        Ok(best(found, usize::MAX, |(_, values)| values.len() as f64))
    }
}

/// The labels of streams or series that name some pods or machines, the narrowest first.
pub(super) async fn host_labels(ask: &Asker<'_>, signal: Signal, hosts: &[String]) -> Result<Named> {
    let mut found = Named::new();
    if hosts.is_empty() {
        return Ok(found);
    }
    let mut names = ask.labels(signal, None, ask.times.now).await?;
    names.retain(|name| is_host(name) && !is_reserved(name));
    names.sort_by_key(|name| (preference(name), name.len()));
    for name in names {
        let mut values = ask.labels(signal, Some(&name), ask.times.now).await?;
        values.retain(|value| {
            hosts.iter().any(|host| host == value || value.rsplit_once(':').is_some_and(|(own, _)| own == host))
        });
        if !values.is_empty() {
            found.push((name, values));
        }
    }
    Ok(found)
}

fn add(names: &mut Vec<String>, name: &str, max: usize) {
    if !name.is_empty() && names.len() < max && !names.iter().any(|known| known == name) {
        names.push(name.to_owned());
    }
}

/// The services of some spans, the busiest first.
async fn services_of(ask: &Asker<'_>, spans: &str) -> Result<Vec<String>> {
    let counts =
        ask.instant(Signal::Spans, &format!("{spans} | count_over_time() by ({SERVICE})"), ask.times.now).await?;
    Ok(best(counts, usize::MAX, |(_, count)| *count)
        .iter()
        .map(|(labels, _)| get(labels, SERVICE).to_owned())
        .collect())
}

/// The lines that a query reads first.
fn lines_of(query: &str, labels: &[Label]) -> Result<LogExpr> {
    let expr = logql::parse(query)?;
    let mut lines = expr.logs().first().ok_or_else(|| selects_nothing("lines", r#"{app="shop"}"#))?.0.clone();
    let is_parser =
        |stage: &Stage| matches!(stage, Stage::Json(_) | Stage::Logfmt { .. } | Stage::Unpack | Stage::LabelFilter(_));
    // A log query shows lines that do not parse, but a count fails on them.
    let errors = ["__error__", "__error_details__"].map(|name| logql::ast::LabelPick::Name(name.to_owned()));
    let drop = lines.stages.iter().any(is_parser).then(|| Stage::Drop(errors.into()));
    let narrowing = matchers_of(labels).into_iter().filter(|matcher| is_label_name(&matcher.name));
    lines
        .stages
        .extend(narrowing.map(|matcher| Stage::LabelFilter(logql::ast::LabelFilter::Match(matcher))).chain(drop));
    Ok(lines)
}

/// The spans that a search selects, or that a metrics query counts first.
fn spans_of(query: &str) -> Result<Rows> {
    let query = traceql::parser::parse(query)?;
    traceql::validate::validate(&query)?;
    let text = match &query.body {
        Body::Spans(pipeline) => Some(pipeline.to_string()),
        Body::Metrics(expr) => counted(expr),
        Body::ScalarPipelines { .. } => None,
    };
    Ok(Rows::new(Signal::Spans, text.ok_or_else(|| selects_nothing("spans", "{ status = error }"))?))
}

fn counted(expr: &MetricsExpr) -> Option<String> {
    match expr {
        MetricsExpr::Aggregate { pipeline, .. } => Some(pipeline.to_string()),
        MetricsExpr::Rank { input, .. } | MetricsExpr::Filter { input, .. } => counted(input),
        MetricsExpr::Math { left, right, .. } => counted(left).or_else(|| counted(right)),
        MetricsExpr::Number(_) => None,
    }
}

pub(super) fn selects_nothing(rows: &str, example: &str) -> Error {
    Error::Parse { message: format!("the query selects no {rows} to explain; give one such as {example}") }
}
