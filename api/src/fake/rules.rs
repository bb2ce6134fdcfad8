//! Rules of the cluster in memory: groups are stored as in a cluster, and their states are what a test says.
use std::collections::BTreeMap;
use std::sync::Mutex;

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use trine_protocol::alerting::{Alerting, NewSilence};
use trine_protocol::views::View;
use trine_query::rules::group::{Group, Language, read_group};
use trine_query::rules::past::Client;
use trine_query::rules::past::report::{GroupReport, Report};
use trine_query::rules::status::{Alertmanagers, RuleStates};

use super::Cluster;
use crate::backend::{BacktestEvent, NotChanged, NotStored, Rules, Views};

type Namespaces = BTreeMap<String, Vec<Group>>;

#[derive(Default)]
pub struct StoredRules {
    /// By tenant and language.
    pub stored: Mutex<BTreeMap<(String, Language), Namespaces>>,
    pub states: Mutex<RuleStates>,
    pub alertmanagers: Mutex<Alertmanagers>,
    /// Answer to everything that changes groups.
    pub refuse: Mutex<Option<NotStored>>,
    pub configuration: Mutex<String>,
    /// Reason for which reloads fail.
    pub broken: Mutex<Option<String>>,
    pub reloads: Mutex<u32>,
    /// By tenant and id.
    views: Mutex<BTreeMap<String, BTreeMap<String, View>>>,
}

impl StoredRules {
    fn change<T>(
        &self,
        tenant: &str,
        language: Language,
        run: impl FnOnce(&mut Namespaces) -> T,
    ) -> Result<T, NotStored> {
        match self.refuse.lock().unwrap().clone() {
            Some(why) => Err(why),
            None => Ok(run(self.stored.lock().unwrap().entry((tenant.to_owned(), language)).or_default())),
        }
    }
}

#[async_trait]
impl Rules for Cluster {
    async fn states(&self, _tenant: &str) -> RuleStates {
        self.rules.states.lock().unwrap().clone()
    }

    fn alertmanagers(&self) -> Alertmanagers {
        self.rules.alertmanagers.lock().unwrap().clone()
    }

    async fn alerting(&self, _tenant: &str) -> Alerting {
        Alerting::default()
    }

    async fn silence(&self, _tenant: &str, _new: NewSilence, _covers_all: bool) -> Result<String, NotChanged> {
        Err(NotChanged::Conflict("no Alertmanager".to_owned()))
    }

    async fn expire_silence(&self, _tenant: &str, id: &str) -> Result<(), NotChanged> {
        Err(NotChanged::Unknown(format!("no silence {id}")))
    }

    fn stored(&self, tenant: &str, language: Language) -> Namespaces {
        self.rules.stored.lock().unwrap().get(&(tenant.to_owned(), language)).cloned().unwrap_or_default()
    }

    async fn store(&self, tenant: &str, language: Language, namespace: &str, group: Group) -> Result<(), NotStored> {
        let text = group.to_yaml().expect("a group can be written");
        read_group(&text, language).expect("a group that was written can be read");
        self.rules.change(tenant, language, |namespaces| {
            let groups = namespaces.entry(namespace.to_owned()).or_default();
            groups.retain(|other| other.name != group.name);
            groups.push(group);
            groups.sort_by(|a, b| a.name.cmp(&b.name));
        })
    }

    async fn delete(
        &self,
        tenant: &str,
        language: Language,
        namespace: &str,
        group: Option<&str>,
    ) -> Result<bool, NotStored> {
        self.rules.change(tenant, language, |namespaces| {
            let Some(name) = group else { return namespaces.remove(namespace).is_some() };
            let Some(groups) = namespaces.get_mut(namespace) else { return false };
            let before = groups.len();
            groups.retain(|group| group.name != name);
            let is_deleted = groups.len() < before;
            if groups.is_empty() {
                namespaces.remove(namespace);
            }
            is_deleted
        })
    }

    fn backtest(
        &self,
        _client: Client,
        (_, groups): (Language, Vec<Group>),
        (start_ms, end_ms): (i64, i64),
    ) -> Result<BoxStream<'static, BacktestEvent>, NotStored> {
        let rules = |group: Group| GroupReport { name: group.name, rules: Vec::new() };
        let report = Report { start_ms, end_ms, groups: groups.into_iter().map(rules).collect() };
        Ok(stream::iter([BacktestEvent::Progress(0.5), BacktestEvent::Report(report)]).boxed())
    }

    fn configuration(&self) -> String {
        self.rules.configuration.lock().unwrap().clone()
    }

    async fn reload(&self) -> Result<(), String> {
        *self.rules.reloads.lock().unwrap() += 1;
        self.rules.broken.lock().unwrap().clone().map_or(Ok(()), Err)
    }
}

#[async_trait]
impl Views for Cluster {
    fn views(&self, tenant: &str) -> Vec<View> {
        self.rules.views.lock().unwrap().get(tenant).into_iter().flat_map(BTreeMap::values).cloned().collect()
    }

    async fn set_view(&self, tenant: &str, id: &str, view: Option<View>) -> Result<bool, NotChanged> {
        let mut all = self.rules.views.lock().unwrap();
        let own = all.entry(tenant.to_owned()).or_default();
        let has_changed = own.remove(id).is_some() || view.is_some();
        own.extend(view.map(|view| (id.to_owned(), view)));
        Ok(has_changed)
    }
}
