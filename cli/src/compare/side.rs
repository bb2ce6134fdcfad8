//! The systems that are asked.
use std::cell::{Cell, RefCell};
use std::time::Duration;

use serde_json::Value as Json;
use tokio::sync::OnceCell;

use super::answer::{self, Answer, Flaw};
use super::cause::Cause;
use super::question::{Language, Parameters, Question, Skip};
use super::report::System;
use crate::client::remote::Remote;
use crate::client::url::segment;
use crate::client::{Answer as Reply, Failure};
use crate::transfer::{Range, remote_read};

const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Longer parameters go into a form, because proxies refuse long URLs.
const URL_BYTES_MAX: usize = 2_000;
/// Requests in a row that may find a system down or closed before it is given up.
const OUTAGES_MAX: u32 = 5;

pub(super) struct Sides {
    pub(super) old: Vec<(Language, Side)>,
    pub(super) trine: Side,
}

impl Sides {
    pub(super) fn old(&self, language: Language) -> Result<&Side, Skip> {
        let found = self.old.iter().find(|(other, _)| *other == language).map(|(_, side)| side);
        found.ok_or_else(|| Skip::Unfit(format!("{} needs {}", language.name(), language.flag())))
    }

    /// The external labels of the old Prometheus that Trine has stored. Prometheus sends them, but does not show them in queries.
    ///
    /// They only explain differences, so a system that hides its configuration has none.
    pub(super) async fn external_labels(&self, range: Range) -> Vec<String> {
        let mut stored = Vec::new();
        let Ok(old) = self.old(Language::Metrics) else { return stored };
        let reply = old.fetch("/api/v1/status/config", &Vec::new(), false).await;
        let config: Json = reply.and_then(|reply| reply.json()).unwrap_or_default();
        for (name, value) in remote_read::external_labels(config["data"]["yaml"].as_str().unwrap_or_default()) {
            let values = self.trine.labels(Language::Metrics, Some(&name), "", range).await;
            stored.extend(values.is_ok_and(|values| values.contains(&value)).then_some(name));
        }
        stored
    }

    pub(super) async fn systems(&self) -> Vec<System> {
        let mut systems = Vec::new();
        for (language, side) in &self.old {
            let version = side.version(*language).await.map(str::to_owned);
            systems.push(System { name: language.system(), url: side.remote.url().to_owned(), version });
        }
        systems.push(System { name: "Trine", url: self.trine.remote.url().to_owned(), version: None });
        systems
    }
}

/// The two systems that get one question.
#[derive(Clone, Copy)]
pub(super) struct Pair<'a> {
    pub(super) old: &'a Side,
    pub(super) trine: &'a Side,
    pub(super) ignored_labels: &'a [String],
    /// See [`Sides::external_labels`].
    pub(super) external_labels: &'a [String],
    pub(super) tolerance: f64,
}

/// A complete answer with its latency.
pub(super) type Answered = Result<(Answer, Duration), Failure>;

impl Pair<'_> {
    /// Asks both at once. It decodes afterwards, so that one answer's size does not add to the other's latency.
    pub(super) async fn ask(&self, of_old: &Question, of_trine: &Question) -> [Answered; 2] {
        let (old, trine) = futures::future::join(self.old.ask(of_old), self.trine.ask(of_trine)).await;
        let mut both = [(self.old, old), (self.trine, trine)].map(|(side, reply)| {
            let reply = reply?;
            let answer =
                answer::read(&reply.body, of_trine, self.ignored_labels).map_err(|flaw| side.failure(&flaw))?;
            Ok((answer, reply.took))
        });
        if let [Ok((old, _)), Ok((trine, _))] = &mut both {
            answer::trim_pages(old, trine);
        }
        both
    }

    /// The external labels whose absence the query demands, so that it finds no forwarded series in Trine.
    pub(super) fn demanded_labels(&self, question: &Question) -> Vec<Cause> {
        let asked = question.ignoring(self.ignored_labels);
        let names = self.external_labels.iter().filter(|name| asked.ignoring(std::slice::from_ref(*name)) != asked);
        names.map(|name| Cause::AddedLabel { name: name.clone(), is_external: true }).collect()
    }
}

pub(super) struct Side {
    pub(super) remote: Remote,
    version: OnceCell<Option<String>>,
    outages: Cell<u32>,
    last_outage: RefCell<Option<Failure>>,
}

impl Side {
    pub(super) fn new(remote: Remote) -> Self {
        Self { remote, version: OnceCell::new(), outages: Cell::new(0), last_outage: RefCell::new(None) }
    }

    pub(super) async fn ask(&self, question: &Question) -> Result<Reply, Failure> {
        let (path, parameters) = question.request();
        let is_form = question.language != Language::Traces && question.text.len() > URL_BYTES_MAX;
        self.fetch(&format!("{}{path}", question.language.api()), &parameters, is_form).await
    }

    /// The values of a label, or else the names of all labels.
    pub(super) async fn labels(
        &self,
        language: Language,
        label: Option<&str>,
        selector: &str,
        range: Range,
    ) -> Result<Vec<String>, Failure> {
        let Ok(label) = label.map(segment).transpose() else { return Ok(Vec::new()) };
        // Loki matches its routes before it decodes the path.
        let label = label.map(|label| label.replace("%2E", "."));
        let noun = if language == Language::Traces { "search/tag" } else { "label" };
        let path = label.map_or_else(|| format!("{noun}s"), |label| format!("{noun}{label}/values"));
        let mut parameters = vec![("start", language.time(range.start_ms)), ("end", language.time(range.end_ms))];
        if !selector.is_empty() {
            parameters.push((if language == Language::Metrics { "match[]" } else { "query" }, selector.to_owned()));
        }
        let reply = self.fetch(&format!("{}/{path}", language.api()), &parameters, false).await?;
        answer::names(&reply.body).map_err(|flaw| self.failure(&flaw))
    }

    /// The release that the system reports, if it has such a page.
    pub(super) async fn version(&self, language: Language) -> Option<&str> {
        let ask = async || {
            let reply = self.fetch(&format!("{}/status/buildinfo", language.api()), &Vec::new(), false).await.ok()?;
            let json: Json = reply.json().ok()?;
            let version = json.get("data").unwrap_or(&json)["version"].as_str()?;
            (1..100).contains(&version.len()).then(|| version.to_owned())
        };
        self.version.get_or_init(ask).await.as_deref()
    }

    pub(super) fn failure(&self, flaw: &Flaw) -> Failure {
        self.remote.incomplete(flaw)
    }

    async fn fetch(&self, path: &str, parameters: &Parameters, is_form: bool) -> Result<Reply, Failure> {
        // The retries for each of a thousand queries would take hours.
        if let Some(outage) = self.last_outage.borrow().clone().filter(|_| self.outages.get() >= OUTAGES_MAX) {
            return Err(outage);
        }
        let request =
            if is_form { self.remote.post(path).form(parameters) } else { self.remote.get(path).query(parameters) };
        let reply = self.remote.fetch(request, ANSWER_BYTES_MAX).await;
        let outage = reply.as_ref().err().filter(|failure| !failure.wants_less()).cloned();
        self.outages.set(if outage.is_some() { self.outages.get() + 1 } else { 0 });
        self.last_outage.replace(outage);
        let reply = reply?;
        match &reply.partial {
            Some(shards) => Err(self.remote.incomplete(format_args!("only {shards} shards answered"))),
            None => Ok(reply),
        }
    }
}
