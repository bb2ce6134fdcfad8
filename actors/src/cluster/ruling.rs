//! Rules and alerts of the cluster, for the surfaces.
use trine_collect::live::Configuration;
use trine_protocol::alerting::{Alerting, NewSilence};
use trine_query::rules::past::Client;
use trine_query::rules::status::{Alertmanagers, RuleStates};

use super::Cluster;
use crate::config::RulerConfig;
use crate::ruler::notifier::AlertmanagerCounts;
use crate::ruler::{Backtest, PastRules, RuledGroup, SilenceError, TooMany};

impl Cluster {
    /// States of a tenant's rule groups, from every node that evaluates some.
    pub async fn rule_states(&self, tenant: &str) -> RuleStates {
        self.services.ruler.states(tenant).await
    }

    /// Alertmanagers to which this node sends alerts.
    pub fn alertmanagers(&self) -> Alertmanagers {
        self.services.ruler.notifier.alertmanagers()
    }

    /// URLs of the Alertmanagers that have not accepted this node's last alerts.
    pub fn failing_alertmanagers(&self) -> Vec<String> {
        self.services.ruler.notifier.failing()
    }

    /// States of a tenant's alerts and silences in the Alertmanagers.
    pub async fn alerting(&self, tenant: &str) -> Alerting {
        self.services.ruler.alerting(tenant).await
    }

    /// `Err` says why alerts reach nobody.
    pub async fn check_alertmanagers(&self) -> Result<(), SilenceError> {
        self.services.ruler.check_alertmanagers().await
    }

    /// Returns the id of the new silence. `covers_all`: the caller may act for every tenant.
    pub async fn silence(&self, tenant: &str, new: NewSilence, covers_all: bool) -> Result<String, SilenceError> {
        self.services.ruler.silence(tenant, new, covers_all).await
    }

    pub async fn expire_silence(&self, tenant: &str, id: &str) -> Result<(), SilenceError> {
        self.services.ruler.expire_silence(tenant, id).await
    }

    /// Counts of what this node sent to Alertmanagers.
    pub fn alertmanager_counts(&self) -> Vec<AlertmanagerCounts> {
        self.services.ruler.notifier.counts()
    }

    /// Prometheus' configuration on this node.
    pub fn prometheus(&self) -> &Configuration {
        &self.services.ruler.configuration
    }

    /// Names of the nodes that have had other files of Prometheus' configuration than this one for a while.
    pub fn other_files(&self) -> Vec<String> {
        self.services.ruler.other_files()
    }

    /// Groups that this node evaluates, with their counts.
    pub fn ruled_groups(&self) -> Vec<RuledGroup> {
        self.services.ruler.counts()
    }

    /// Begins to evaluate rules over a past time. Nothing is stored.
    /// Without a client, only the node's limits apply.
    pub fn backtest(&self, rules: PastRules, client: Option<Client>) -> Result<Backtest, TooMany> {
        self.services.ruler.backtest(rules, client)
    }

    pub fn ruler_config(&self) -> &RulerConfig {
        &self.context.config.ruler
    }
}
