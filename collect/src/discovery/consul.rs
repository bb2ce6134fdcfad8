//! Targets from Consul's catalog. Blocking queries watch the list of services and the instances of each service.
mod instances;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use http::HeaderValue;
use serde::Deserialize;
use tokio::time::Instant;
use tokio_stream::StreamMap;

pub(super) use self::instances::fuzz;
use trine_store::error_chain;

use super::api::{self, Api, ApiError, MEMORY_BYTES_MAX};
use super::counters::CONSUL_FAILURES;
use super::list::memory_bytes;
use super::{Publisher, TargetGroup, interval};
use crate::config::discovery::ConsulSdConfig;

/// Time for which Consul holds a query back while nothing changes. It adds up to a sixteenth.
const WAIT: Duration = Duration::from_mins(2);
/// Max pause after a failed request.
const RETRY_MAX: Duration = Duration::from_secs(15);
/// Max services of one source. Each one takes a connection.
const SERVICES_MAX: usize = 4096;

/// The subject of a watch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Subject {
    Catalog,
    Service(String),
}

enum Answer {
    Services(BTreeSet<String>),
    Instances(TargetGroup),
}

/// Client of one source.
struct Consul {
    api: Api,
    config: ConsulSdConfig,
    datacenter: String,
}

/// The state of all watches of a source.
struct Watches {
    consul: Arc<Consul>,
    running: StreamMap<Subject, BoxStream<'static, Result<Answer, ApiError>>>,
    /// Watches whose first request is still on its way.
    unanswered: BTreeSet<Subject>,
    groups: BTreeMap<String, Arc<TargetGroup>>,
    groups_bytes: u64,
    errors: BTreeMap<Subject, String>,
}

pub(super) async fn run(config: ConsulSdConfig, publisher: Publisher) {
    let mut api = match Api::new(config.address(), &config.http) {
        Ok(api) => api,
        Err(error) => return publisher.report(Some(error_chain(&error))),
    };
    if !config.token.is_empty() {
        let Ok(mut token) = HeaderValue::from_str(config.token.expose().trim()) else {
            return publisher.report(Some("the token has a character that HTTP does not allow".to_owned()));
        };
        token.set_sensitive(true);
        api.headers.insert("x-consul-token", token);
    }
    let datacenter = datacenter(&api, &config, &publisher).await;
    let mut watches = Watches::start(Consul { api, config, datacenter });
    let mut has_answered = false;
    while let Some((subject, answer)) = watches.running.next().await {
        watches.take(subject, answer);
        // A part of the services must not pass for all of them, and neither must a server that fails from the start.
        if watches.unanswered.is_empty() && (has_answered || watches.errors.is_empty() || !watches.groups.is_empty()) {
            has_answered = true;
            publisher.publish(watches.groups.values().cloned().collect::<Vec<_>>());
        }
        publisher.report(watches.errors.values().next().cloned());
    }
}

/// Returns the configured datacenter, or asks the server for its own until it answers.
async fn datacenter(api: &Api, config: &ConsulSdConfig, publisher: &Publisher) -> String {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Agent {
        config: AgentConfig,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct AgentConfig {
        datacenter: String,
    }
    if !config.datacenter.is_empty() {
        return config.datacenter.clone();
    }
    loop {
        match api.get::<Agent>("/v1/agent/self").await {
            Ok(agent) => return agent.config.datacenter,
            Err(error) => publisher.report(Some(failure(api, "its datacenter", &error))),
        }
        tokio::time::sleep(interval(config.refresh_interval).min(RETRY_MAX)).await;
    }
}

/// Counts a failed request, and returns its description.
fn failure(api: &Api, wanted: &str, error: &ApiError) -> String {
    CONSUL_FAILURES.fetch_add(1, Relaxed);
    format!("ask {} for {wanted}: {}", api.address(), error_chain(error))
}

impl Watches {
    fn start(consul: Consul) -> Self {
        let ConsulSdConfig { services, tags, filter, .. } = &consul.config;
        let needs_catalog = services.is_empty() || !tags.is_empty() || !filter.is_empty();
        let subjects: Vec<Subject> = if needs_catalog {
            vec![Subject::Catalog]
        } else {
            services.iter().cloned().map(Subject::Service).collect()
        };
        let mut watches = Self {
            consul: Arc::new(consul),
            running: StreamMap::new(),
            unanswered: BTreeSet::new(),
            groups: BTreeMap::new(),
            groups_bytes: 0,
            errors: BTreeMap::new(),
        };
        subjects.into_iter().for_each(|subject| watches.add(subject));
        watches
    }

    /// Starts a watch unless it runs. It asks at most once in each `refresh_interval`.
    fn add(&mut self, subject: Subject) {
        if self.running.contains_key(&subject) {
            return;
        }
        let first = (self.consul.clone(), subject.clone(), 0, Instant::now());
        let answers = futures::stream::unfold(first, |(consul, subject, index, due)| async move {
            tokio::time::sleep_until(due).await;
            let every = interval(consul.config.refresh_interval);
            let asked = Instant::now();
            let (answer, index, due) = match consul.ask(&subject, index).await {
                Ok((answer, index)) => (Ok(answer), index, asked + every),
                // A request without an index is answered at once, so the error ends as soon as the server is back.
                Err(error) => (Err(error), 0, Instant::now() + every.min(RETRY_MAX)),
            };
            Some((answer, (consul, subject, index, due)))
        });
        self.unanswered.insert(subject.clone());
        self.running.insert(subject, answers.boxed());
    }

    fn take(&mut self, subject: Subject, answer: Result<Answer, ApiError>) {
        self.unanswered.remove(&subject);
        self.errors.remove(&subject);
        let taken = answer.and_then(|answer| match answer {
            Answer::Services(names) => self.follow(names),
            Answer::Instances(group) => self.replace(group),
        });
        if let Err(error) = taken {
            let wanted = match &subject {
                Subject::Catalog => "its services".to_owned(),
                Subject::Service(name) => format!("the service {name:?}"),
            };
            self.errors.insert(subject, failure(&self.consul.api, &wanted, &error));
        }
    }

    /// Watches exactly these services.
    fn follow(&mut self, names: BTreeSet<String>) -> Result<(), ApiError> {
        if names.len() > SERVICES_MAX {
            return Err(ApiError::Services { max: SERVICES_MAX });
        }
        let is_gone = |subject: &&Subject| matches!(subject, Subject::Service(name) if !names.contains(name));
        for subject in self.running.keys().filter(is_gone).cloned().collect::<Vec<_>>() {
            self.running.remove(&subject);
            self.unanswered.remove(&subject);
            self.errors.remove(&subject);
        }
        self.groups.retain(|name, _| names.contains(name));
        self.groups_bytes = self.groups.values().map(|group| memory_bytes(group)).sum();
        names.into_iter().for_each(|name| self.add(Subject::Service(name)));
        Ok(())
    }

    fn replace(&mut self, group: TargetGroup) -> Result<(), ApiError> {
        let before = self.groups.get(&group.source);
        // An unchanged group keeps its `Arc`, which spares the publisher a comparison.
        if before.is_some_and(|before| **before == group) {
            return Ok(());
        }
        let bytes = self.groups_bytes - before.map_or(0, |before| memory_bytes(before)) + memory_bytes(&group);
        if bytes > MEMORY_BYTES_MAX as u64 {
            return Err(ApiError::Memory);
        }
        self.groups_bytes = bytes;
        self.groups.insert(group.source.clone(), Arc::new(group));
        Ok(())
    }
}

impl Consul {
    /// Waits until the subject has changed since `index`, or for [`WAIT`]. Returns its state and the new index.
    async fn ask(&self, subject: &Subject, index: u64) -> Result<(Answer, u64), ApiError> {
        let timeout = if index == 0 { api::TIMEOUT } else { WAIT + api::TIMEOUT };
        let answer = self.api.open(&self.path(subject, index), timeout).await?;
        let index = answer.headers().get("x-consul-index").and_then(|index| index.to_str().ok()?.parse().ok());
        let answer = match subject {
            Subject::Catalog => {
                let all: Option<_> = api::read(answer).await?;
                Answer::Services(self.choose(all.unwrap_or_default()))
            }
            Subject::Service(name) => {
                let all: Option<Vec<_>> = api::read(answer).await?;
                let separator = &self.config.tag_separator;
                Answer::Instances(instances::group(name, &self.datacenter, separator, &all.unwrap_or_default()))
            }
        };
        Ok((answer, index.unwrap_or(0)))
    }

    /// Picks the wanted services from all names with their tags.
    fn choose(&self, all: BTreeMap<String, Option<Vec<String>>>) -> BTreeSet<String> {
        let ConsulSdConfig { services, tags, .. } = &self.config;
        let is_wanted = |(name, own): &(String, Option<Vec<String>>)| {
            let own = own.as_deref().unwrap_or_default();
            (services.is_empty() || services.contains(name)) && tags.iter().all(|tag| own.contains(tag))
        };
        all.into_iter().filter(is_wanted).map(|(name, _)| name).collect()
    }

    fn path(&self, subject: &Subject, index: u64) -> String {
        let config = &self.config;
        let (path, filter, tags) = match subject {
            Subject::Catalog => ("catalog/services".to_owned(), &config.filter, &[][..]),
            Subject::Service(name) => {
                let name = form_urlencoded::byte_serialize(name.as_bytes()).collect::<String>().replace('+', "%20");
                (format!("health/service/{name}"), &config.health_filter, &config.tags[..])
            }
        };
        let mut query = form_urlencoded::Serializer::new(String::new());
        let texts = [
            ("dc", &config.datacenter),
            ("ns", &config.namespace),
            ("partition", &config.partition),
            ("filter", filter),
        ];
        query.extend_pairs(texts.into_iter().filter(|(_, text)| !text.is_empty()));
        query.extend_pairs(tags.iter().map(|tag| ("tag", tag)));
        query.extend_pairs(config.node_meta.iter().map(|(name, value)| ("node-meta", format!("{name}:{value}"))));
        if config.allow_stale {
            query.append_pair("stale", "");
        }
        if index > 0 {
            query.append_pair("index", &index.to_string()).append_pair("wait", &format!("{}s", WAIT.as_secs()));
        }
        format!("/v1/{path}?{}", query.finish())
    }
}
