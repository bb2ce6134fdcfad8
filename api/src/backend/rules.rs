//! Rules and alerts: their states, and the groups that clients store.
use std::collections::BTreeMap;

use async_trait::async_trait;
use futures::stream::BoxStream;
use trine_protocol::alerting::{Alerting, NewSilence};
pub use trine_protocol::backtest::BacktestEvent;
use trine_query::rules::group::{Group, Language};
use trine_query::rules::past::Client;
use trine_query::rules::status::{Alertmanagers, RuleStates};
use trine_query::targets::{RelabelStep, TargetLabels, Targets, TargetsAsk};

use super::NotChanged;

/// Shows and changes rules.
#[async_trait]
pub trait Rules: Send + Sync + 'static {
    /// Returns the states of all groups of a tenant, from every node that evaluates some.
    async fn states(&self, tenant: &str) -> RuleStates;

    fn alertmanagers(&self) -> Alertmanagers;

    /// Returns the states of a tenant's alerts and silences in the Alertmanagers.
    async fn alerting(&self, tenant: &str) -> Alerting;

    /// Returns the id of the new silence. `covers_all`: the caller may act for every tenant.
    async fn silence(&self, tenant: &str, new: NewSilence, covers_all: bool) -> Result<String, NotChanged>;

    async fn expire_silence(&self, tenant: &str, id: &str) -> Result<(), NotChanged>;

    /// Returns the groups that clients stored for a tenant, by namespace and in the order of their names.
    fn stored(&self, tenant: &str, language: Language) -> BTreeMap<String, Vec<Group>>;

    /// Stores a group, or replaces the one of its name. Returns once every node that answers will evaluate it.
    async fn store(&self, tenant: &str, language: Language, namespace: &str, group: Group) -> Result<(), NotStored>;

    /// Deletes a group, or a whole namespace. `false` if there was none.
    async fn delete(
        &self,
        tenant: &str,
        language: Language,
        namespace: &str,
        group: Option<&str>,
    ) -> Result<bool, NotStored>;

    /// Evaluates groups over a past time, and stores nothing. The last event has the report or an error.
    fn backtest(
        &self,
        client: Client,
        rules: (Language, Vec<Group>),
        times_ms: (i64, i64),
    ) -> Result<BoxStream<'static, BacktestEvent>, NotStored>;

    /// Returns Prometheus' configuration that is in force, as YAML without secrets.
    fn configuration(&self) -> String;

    /// Returns the scrape jobs of Prometheus' configuration by name, as YAML without secrets.
    fn scrape_jobs(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// Returns the scrape targets of the whole cluster.
    async fn targets(&self, _ask: TargetsAsk) -> Targets {
        Targets::default()
    }

    /// Returns the effect of each rule of a job on the labels of a target. `None` if the job does not run.
    fn relabel_steps(&self, _pool: &str, _labels: &TargetLabels) -> Option<Vec<RelabelStep>> {
        None
    }

    /// Reads Prometheus' configuration and the rule files again. `Err` says why the old ones stay in force.
    async fn reload(&self) -> Result<(), String>;
}

/// Reason for not storing or deleting groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotStored {
    /// The request exceeds a limit; the text names it.
    Limit(String),
    /// The cluster's feature level is too low; the text says what to do.
    Level(String),
    /// The same request may work later.
    Unavailable(String),
}
