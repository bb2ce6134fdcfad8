//! Rules and alerts of the cluster, as the surfaces see them.
use std::collections::BTreeMap;

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tracing::warn;
use trine_actors::cluster::RuleGroupError;
use trine_actors::ruler::{Backtest, LOGQL, PROMQL, PastRules, SilenceError};
use trine_api::backend::{BacktestEvent, NotChanged, NotStored, Rules};
use trine_collect::config::ScrapeConfig;
use trine_protocol::alerting::{Alerting, NewSilence};
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, read_stored_group};
use trine_query::rules::past::Client;
use trine_query::rules::status::{Alertmanagers, RuleStates};
use trine_query::targets::{RelabelStep, TargetLabels, Targets, TargetsAsk};

use super::ClusterBackend;

fn number(language: Language) -> u8 {
    match language {
        Language::PromQl => PROMQL,
        Language::LogQl => LOGQL,
    }
}

fn not_stored(error: RuleGroupError) -> NotStored {
    match error {
        RuleGroupError::Limit(why) => NotStored::Limit(why),
        RuleGroupError::Level(why) => NotStored::Level(why),
        RuleGroupError::Unavailable(why) => NotStored::Unavailable(why),
    }
}

fn not_changed(error: SilenceError) -> NotChanged {
    let text = error.to_string();
    match error {
        SilenceError::Invalid { .. } | SilenceError::Foreign => NotChanged::Invalid(text),
        SilenceError::Unknown => NotChanged::Unknown(text),
        SilenceError::Unreachable { .. } => NotChanged::Unavailable(text),
        _ => NotChanged::Conflict(text),
    }
}

#[async_trait]
impl Rules for ClusterBackend {
    async fn states(&self, tenant: &str) -> RuleStates {
        self.cluster.rule_states(tenant).await
    }

    fn alertmanagers(&self) -> Alertmanagers {
        self.cluster.alertmanagers()
    }

    async fn alerting(&self, tenant: &str) -> Alerting {
        self.cluster.alerting(tenant).await
    }

    async fn silence(&self, tenant: &str, new: NewSilence, covers_all: bool) -> Result<String, NotChanged> {
        self.cluster.silence(tenant, new, covers_all).await.map_err(not_changed)
    }

    async fn expire_silence(&self, tenant: &str, id: &str) -> Result<(), NotChanged> {
        self.cluster.expire_silence(tenant, id).await.map_err(not_changed)
    }

    fn stored(&self, tenant: &str, language: Language) -> BTreeMap<String, Vec<Group>> {
        let mut out: BTreeMap<String, Vec<Group>> = BTreeMap::new();
        let stored = self.cluster.rule_groups();
        for group in stored.iter().filter(|group| group.tenant == tenant && group.language == number(language)) {
            match read_stored_group(&group.text, language) {
                Ok(read) => out.entry(group.namespace.clone()).or_default().push(read),
                Err(error) => warn!(group = group.name, ?error, "a stored rule group cannot be read"),
            }
        }
        out
    }

    async fn store(&self, tenant: &str, language: Language, namespace: &str, group: Group) -> Result<(), NotStored> {
        self.check_chains_of_group(language, &group).map_err(|error| NotStored::Limit(error.to_string()))?;
        let text = group.to_yaml().map_err(|error| NotStored::Limit(error.to_string()))?;
        let stored = self.cluster.store_rule_group(tenant, number(language), namespace, &group.name, &text).await;
        stored.map_err(not_stored)
    }

    async fn delete(
        &self,
        tenant: &str,
        language: Language,
        namespace: &str,
        group: Option<&str>,
    ) -> Result<bool, NotStored> {
        let deleted = self.cluster.delete_rule_groups(tenant, number(language), namespace, group).await;
        deleted.map_err(not_stored)
    }

    fn backtest(
        &self,
        client: Client,
        (language, groups): (Language, Vec<Group>),
        (start_ms, end_ms): (i64, i64),
    ) -> Result<BoxStream<'static, BacktestEvent>, NotStored> {
        let rules = PastRules { tenant: client.ctx.tenant.clone(), language, groups, start_ms, end_ms };
        let backtest =
            self.cluster.backtest(rules, Some(client)).map_err(|error| NotStored::Unavailable(error.to_string()))?;
        let next = |backtest: Option<Backtest>| async {
            let mut backtest = backtest?;
            Some(match backtest.advance().await {
                Ok(Some(share)) => (BacktestEvent::Progress(share), Some(backtest)),
                Ok(None) => (BacktestEvent::Report(backtest.report()), None),
                Err(error) => (BacktestEvent::Error(error.to_string()), None),
            })
        };
        Ok(stream::unfold(Some(backtest), next).boxed())
    }

    /// `trine export` reads the external labels from this text.
    fn configuration(&self) -> String {
        let sources = self.cluster.ruler_config();
        if sources.config_file.is_some() || sources.operator.is_some() {
            let loaded = self.cluster.prometheus().subscribe().borrow().clone();
            let mut config = loaded.config.clone();
            // Remote read and federation add these.
            let own = self.external_labels.iter().map(|(name, value)| (name.clone(), value.clone()));
            config.global.external_labels.extend(own);
            return config.to_yaml().unwrap_or_else(|error| format!("# {error}\n"));
        }
        let mut yaml =
            String::from("global:\n  scrape_interval: 1m\n  scrape_timeout: 10s\n  evaluation_interval: 1m\n");
        if !self.external_labels.is_empty() {
            yaml.push_str("  external_labels:\n");
            for (name, value) in &self.external_labels {
                let (name, value) = (serde_json::Value::from(name.as_str()), serde_json::Value::from(value.as_str()));
                yaml.push_str(&format!("    {name}: {value}\n"));
            }
        }
        yaml
    }

    fn scrape_jobs(&self) -> BTreeMap<String, String> {
        let loaded = self.cluster.prometheus().subscribe().borrow().clone();
        let yaml = |job: &ScrapeConfig| yaml::write(job).unwrap_or_else(|error| format!("# {error}\n"));
        loaded.config.scrape_configs.iter().map(|job| (job.job_name.clone(), yaml(job))).collect()
    }

    async fn targets(&self, ask: TargetsAsk) -> Targets {
        self.cluster.targets(ask).await
    }

    fn relabel_steps(&self, pool: &str, labels: &TargetLabels) -> Option<Vec<RelabelStep>> {
        self.cluster.relabel_steps(pool, labels)
    }

    async fn reload(&self) -> Result<(), String> {
        self.cluster.prometheus().reload().await.map_err(|error| error.to_string())
    }
}
