//! A tenant's part of the Alertmanagers that all tenants share (ADR 0048).
//!
//! The author of each silence ends with the tenant's name. The silence gets a matcher for the label `tenant`, unless the
//! Alertmanagers get the tenant in a header.
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use trine_collect::discovery::Labels;
use trine_collect::http::root_cause;
use trine_protocol::alerting::{Alerting, Matcher, NewSilence, SentAlert, Silence};
use trine_query::go::template::url_encode;
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::status::{AlertState, AlertStatus};

use super::Ruler;
use super::notifier::client::{AskError, Client, HeldAlert, HeldSilence};
use super::notifier::{EXPORTED_TENANT, Origin, TENANT};

/// Stands between the author of a silence and its tenant. The name of a tenant has no space.
const OWNER_MARK: &str = ", tenant ";
/// Bytes of the texts of a tenant's silences in one group of Alertmanagers.
const TENANT_BYTES_MAX: usize = 2 << 20;
const OVERHEAD_BYTES: usize = 64;
/// Copies of an alert's labels while its state is read: ours, the Alertmanager's, and two for the answer.
const LABELS_COPIES: u64 = 4;
/// Memory of a map of labels beside their texts.
const LABELS_BYTES: u64 = 700;
/// Backoff while a group moves to another node. No node has its alerts meanwhile.
const MOVE_WAITS_MS: [u64; 5] = [50, 100, 200, 500, 1000];

/// Failure to reach the Alertmanagers, or to change a silence. The texts are for people.
#[derive(Debug, thiserror::Error)]
pub enum SilenceError {
    #[error(
        "Alerts go nowhere, because no Alertmanager is configured. Add its URL to the list prometheus.alertmanagers on every node, or start `trine dev` with --alertmanager URL."
    )]
    NotConfigured,
    #[error(
        "Alerts go nowhere, because discovery finds no Alertmanager. Check the section `alerting` of Prometheus' configuration."
    )]
    NotFound,
    #[error("Alerts go nowhere until you confirm the restore with `trine backup confirm`.")]
    Unconfirmed,
    #[error("An Alertmanager cannot be reached: {reason}. Check that it runs, and that its URL is right.")]
    Unreachable { reason: String },
    #[error("The Alertmanager refuses the request: {reason}")]
    Invalid { reason: String },
    #[error(
        "This silence could cover alerts of another tenant. Name all labels of one of your alerts. If it has a label `tenant` of its own, match `exported_tenant`. In prometheus.tenant, you need a token for all tenants instead."
    )]
    Foreign,
    #[error(
        "alert_relabel_configs changes the label `tenant`, which keeps the silences of tenants apart. Keep that label, or silence in the Alertmanager."
    )]
    Relabelled,
    #[error(
        "This silence would miss an alert that is relabelled, or has a label `tenant` of its own. Name all labels of that alert."
    )]
    Misses,
    #[error(
        "The silences of a tenant may have {TENANT_BYTES_MAX} bytes, with the expired ones that the Alertmanager still keeps. Silence in the Alertmanager."
    )]
    Full,
    #[error("The tenant has no such silence, or it has expired. `trine silence list` shows the ids.")]
    Unknown,
}

impl From<AskError> for SilenceError {
    fn from(error: AskError) -> Self {
        match error {
            AskError::Invalid { reason } => Self::Invalid { reason },
            _ => Self::Unreachable { reason: root_cause(&error) },
        }
    }
}

/// One group of Alertmanagers, as one tenant may see it.
struct Scope<'a> {
    client: Client,
    tenant: &'a str,
    /// Whether Trine adds the tenant's name to its alerts.
    is_named: bool,
}

impl Scope<'_> {
    /// The matcher that keeps a silence within the tenant. `None` if a header does that.
    fn guard(&self) -> Option<Matcher> {
        let value = if self.is_named { self.tenant } else { self.client.external_label(TENANT) };
        (!self.client.has_tenant_header()).then(|| Matcher::equal(TENANT, value))
    }

    fn sent_labels(&self, labels: &Labels) -> Option<Labels> {
        self.client.sent_labels(Origin { tenant: self.tenant.into(), is_named: self.is_named }, labels.clone())
    }

    /// Follows an alert's own label `tenant` to its new name. Without such an alert, the matcher may mean another tenant.
    fn exported(&self, matcher: &Matcher, alerts: &[Labels]) -> Matcher {
        let mut own = alerts.iter().filter_map(|labels| labels.get(TENANT)).filter(|own| own.as_str() != self.tenant);
        let is_own = self.is_named
            && matcher.name == TENANT
            && own.any(|own| matcher.operator() != "=" || *own == matcher.value);
        if is_own { Matcher { name: EXPORTED_TENANT.to_owned(), ..matcher.clone() } } else { matcher.clone() }
    }

    /// A rule of `prometheus.tenant` can set any label, but not the end of its alerts' link.
    fn owns(&self, alert: &HeldAlert) -> bool {
        match alert.link.rsplit_once("&tenant=") {
            Some((_, tenant)) => tenant == url_encode(self.tenant),
            // The alert is of the tenant `default`, or of another sender.
            None if self.tenant == "default" => !self.is_named || fit(self.guard().as_slice(), &alert.labels),
            None => !self.is_named && fit(self.guard().as_slice(), &alert.labels),
        }
    }

    /// A silence from another tool belongs to `prometheus.tenant`, unless it names another one, or a header tells its tenant.
    async fn held_silences(&self) -> Result<Vec<HeldSilence>, AskError> {
        let guard = self.guard();
        let own = |mut held: HeldSilence| {
            held.matchers.retain(|matcher| Some(matcher) != guard.as_ref());
            let (author, is_own) = match held.created_by.rsplit_once(OWNER_MARK) {
                Some((author, tenant)) => (author, tenant == self.tenant),
                None if guard.is_none() => (&*held.created_by, true),
                None => {
                    (&*held.created_by, !self.is_named && held.matchers.iter().all(|matcher| matcher.name != TENANT))
                }
            };
            held.created_by = author.to_owned();
            is_own.then_some(held)
        };
        Ok(self.client.silences().await?.into_iter().filter_map(own).collect())
    }

    async fn silences(&self) -> Result<Vec<Silence>, AskError> {
        let document = |HeldSilence { id, status, matchers, starts_at, ends_at, created_by, comment }| {
            (status.state != "expired").then_some(Silence {
                id,
                matchers,
                starts_ms: starts_at,
                ends_ms: ends_at,
                created_by,
                comment,
            })
        };
        Ok(self.held_silences().await?.into_iter().filter_map(document).collect())
    }

    async fn read(&self, firing: &[Labels]) -> Result<(Vec<SentAlert>, Vec<Silence>), AskError> {
        // The storm of another tenant would not fit into the answer.
        let own = if self.is_named { Vec::from_iter(self.guard()) } else { Vec::new() };
        let held = if firing.is_empty() { Vec::new() } else { self.client.alerts(&own).await? };
        let held: HashMap<_, _> = held.into_iter().map(|alert| (alert.labels, alert.status)).collect();
        let sent = |labels: &Labels| {
            let status = held.get(&self.sent_labels(labels)?)?.clone();
            let inhibited = status.inhibited_by.is_some_and(|alerts| !alerts.is_empty());
            Some(SentAlert { labels: labels.clone(), silenced_by: status.silenced_by.unwrap_or_default(), inhibited })
        };
        let alerts = in_bulk(firing.len(), || firing.iter().filter_map(sent).collect());
        Ok((alerts, self.silences().await?))
    }

    /// Matchers that are the labels of an alert follow its relabelling. `None` if this group does not get the alert.
    fn relabelled(&self, matchers: &[Matcher], alerts: &[Labels]) -> Option<Vec<Matcher>> {
        let labels: Labels = matchers.iter().map(|matcher| (matcher.name.clone(), matcher.value.clone())).collect();
        if matchers.iter().any(|matcher| matcher.operator() != "=") || !alerts.contains(&labels) {
            return Some(matchers.iter().map(|matcher| self.exported(matcher, alerts)).collect());
        }
        Some(self.sent_labels(&labels)?.iter().map(|(name, value)| Matcher::equal(name, value)).collect())
    }

    /// Adds the guard. Refuses matchers that miss the tenant's `alerts`, or fit an alert of another tenant.
    async fn confined(
        &self,
        asked: &[Matcher],
        alerts: &[Labels],
        covers_all: bool,
    ) -> Result<Option<Vec<Matcher>>, SilenceError> {
        let Some(mut matchers) = self.relabelled(asked, alerts) else { return Ok(None) };
        let (guard, empty) = (self.guard(), Labels::new());
        let probes = alerts.iter().chain([&empty]).filter(|labels| !labels.contains_key(TENANT));
        if in_bulk(alerts.len(), || {
            probes.filter_map(|labels| self.sent_labels(labels)).any(|sent| !fit(guard.as_slice(), &sent))
        }) {
            return Err(SilenceError::Relabelled);
        }
        matchers.retain(|matcher| Some(matcher) != guard.as_ref());
        let names_other = guard.is_some() && matchers.iter().any(|matcher| matcher.name == TENANT);
        if !names_other {
            matchers.extend(guard);
        } else if !covers_all {
            return Err(SilenceError::Foreign);
        }
        let meant = alerts.iter().filter(|labels| fit(asked, labels));
        if in_bulk(alerts.len(), || {
            meant.filter_map(|labels| self.sent_labels(labels)).any(|sent| !fit(&matchers, &sent))
        }) {
            return Err(SilenceError::Misses);
        }
        let matched = self.client.alerts(&matchers).await?;
        if (names_other && matched.is_empty()) || !matched.iter().all(|alert| self.owns(alert)) {
            return Err(SilenceError::Foreign);
        }
        if self.held_silences().await?.iter().map(bytes_of).sum::<usize>() >= TENANT_BYTES_MAX {
            return Err(SilenceError::Full);
        }
        Ok(Some(matchers))
    }
}

/// Whether all matchers are equalities that the labels meet.
fn fit(matchers: &[Matcher], labels: &Labels) -> bool {
    matchers.iter().all(|matcher| {
        matcher.operator() == "=" && labels.get(&matcher.name).map_or("", String::as_str) == matcher.value
    })
}

fn bytes_of(silence: &HeldSilence) -> usize {
    let matchers = silence.matchers.iter().map(|matcher| matcher.name.len() + matcher.value.len() + OVERHEAD_BYTES);
    matchers.sum::<usize>() + silence.comment.len() + silence.created_by.len() + OVERHEAD_BYTES
}

impl Ruler {
    /// Returns the number of Alertmanagers that this node sends to.
    fn alertmanagers_count(&self) -> Result<usize, SilenceError> {
        match self.notifier.alertmanagers().active.len() {
            0 if self.notifier.clients(&self.config.tenant).is_empty() => Err(SilenceError::NotConfigured),
            0 => Err(SilenceError::NotFound),
            _ if self.context.meta().is_unconfirmed() => Err(SilenceError::Unconfirmed),
            count => Ok(count),
        }
    }

    /// Asks each group of Alertmanagers whether it is there.
    pub(crate) async fn check_alertmanagers(&self) -> Result<(), SilenceError> {
        self.alertmanagers_count()?;
        try_join_all(self.notifier.clients(&self.config.tenant).iter().map(Client::check)).await?;
        Ok(())
    }

    fn scopes<'a>(&self, tenant: &'a str) -> Vec<Scope<'a>> {
        let scope = |client: Client| {
            let is_named = tenant != self.config.tenant && !client.has_tenant_header();
            Scope { client, tenant, is_named }
        };
        self.notifier.clients(tenant).into_iter().map(scope).collect()
    }

    /// The value for [`Alerting::tenant_label`]. Without Alertmanagers, it is the one that the first of them would get.
    fn tenant_label(&self, tenant: &str) -> Option<String> {
        let clients = self.notifier.clients(tenant);
        if !clients.is_empty() && clients.iter().all(Client::has_tenant_header) {
            return None;
        }
        Some(if tenant == self.config.tenant { String::new() } else { tenant.to_owned() })
    }

    fn changing_scopes<'a>(&self, tenant: &'a str) -> Vec<Scope<'a>> {
        let mut scopes = self.scopes(tenant);
        scopes.iter_mut().for_each(|scope| scope.client.is_changing = true);
        scopes
    }

    /// Returns the alerts that have reached a state.
    async fn alerts(&self, tenant: &str, state: AlertState) -> Vec<AlertStatus> {
        let mut groups = self.states(tenant).await.groups;
        for wait_ms in MOVE_WAITS_MS {
            if groups.iter().all(|group| group.last_evaluation_ms != 0) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(wait_ms)).await;
            groups = self.states(tenant).await.groups;
        }
        let rules = groups.into_iter().flat_map(|group| group.rules);
        let alerts = rules.filter_map(|rule| rule.alerting).flat_map(|rule| rule.alerts);
        alerts.filter(|alert| alert.state >= state).collect()
    }

    pub(crate) async fn alerting(&self, tenant: &str) -> Alerting {
        let mut out = Alerting { tenant_label: self.tenant_label(tenant), ..Alerting::default() };
        match self.alertmanagers_count() {
            Ok(count) => out.alertmanagers = count,
            Err(error) => return Alerting { problem: Some(error.to_string()), ..out },
        }
        let (scopes, mut firing) = (self.scopes(tenant), self.alerts(tenant, AlertState::Firing).await);
        let bytes: u64 = firing.iter().map(|alert| LABELS_BYTES + alert.labels.as_bytes().len() as u64).sum();
        let held = self.context.budget.queries.account_for(&tenant.into()).charge(LABELS_COPIES * bytes);
        // The silences are still shown, because a storm is the time for them.
        if held.is_err() {
            out.problem = Some(format!(
                "The memory for queries has no room for the states of {} alerts. They are still sent: see the Alertmanager.",
                firing.len()
            ));
            firing.clear();
        }
        let firing: Vec<Labels> = firing.into_iter().map(|alert| alert.label_map()).collect();
        let (mut by_labels, mut ids) = (BTreeMap::new(), HashSet::new());
        for answer in join_all(scopes.iter().map(|scope| scope.read(&firing))).await {
            let (alerts, silences) = answer.unwrap_or_else(|error| {
                out.problem = Some(SilenceError::from(error).to_string());
                Default::default()
            });
            for alert in alerts {
                // One group that notifies is enough to wake someone.
                if (alert.silenced_by.is_empty() && !alert.inhibited) || !by_labels.contains_key(&alert.labels) {
                    by_labels.insert(alert.labels.clone(), alert);
                }
            }
            out.silences.extend(silences.into_iter().filter(|silence| ids.insert(silence.id.clone())));
        }
        Alerting { alerts: by_labels.into_values().collect(), ..out }
    }

    /// Adds a silence to each group of Alertmanagers that answers. Returns its id in the first one.
    pub(crate) async fn silence(
        &self,
        tenant: &str,
        new: NewSilence,
        covers_all: bool,
    ) -> Result<String, SilenceError> {
        self.alertmanagers_count()?;
        let (alerts, starts_at) = (self.alerts(tenant, AlertState::Pending).await, self.clock().now_ms());
        let alerts: Vec<Labels> = alerts.into_iter().map(|alert| alert.label_map()).collect();
        let silence = HeldSilence {
            starts_at,
            ends_at: starts_at.saturating_add_unsigned(new.duration_ms),
            created_by: format!("{}{OWNER_MARK}{tenant}", new.created_by.unwrap_or_default()),
            comment: new.comment,
            ..HeldSilence::default()
        };
        let mut outcome =
            Err(SilenceError::Invalid { reason: "relabelling drops this alert, so it needs no silence".into() });
        let mut planned = Vec::new();
        for scope in self.changing_scopes(tenant) {
            match scope.confined(&new.matchers, &alerts, covers_all).await {
                Err(error @ SilenceError::Unreachable { .. }) => outcome = Err(error),
                confined => planned.extend(confined?.map(|matchers| (scope.client, matchers))),
            }
        }
        for (client, matchers) in planned {
            outcome = outcome.or(client.add(&HeldSilence { matchers, ..silence.clone() }).await.map_err(Into::into));
        }
        outcome
    }

    /// Also expires the copies of the silence in the other groups.
    pub(crate) async fn expire_silence(&self, tenant: &str, id: &str) -> Result<(), SilenceError> {
        let (scopes, mut all, mut failure) = (self.changing_scopes(tenant), BTreeMap::new(), SilenceError::Unknown);
        for scope in &scopes {
            match scope.silences().await {
                Ok(own) => all.extend(own.into_iter().map(|silence| (silence.id.clone(), (&scope.client, silence)))),
                Err(error) => failure = error.into(),
            }
        }
        let (_, named) = all.get(id).ok_or(failure)?;
        for (client, other) in all.values() {
            let is_copy =
                (other.ends_ms, &other.comment, &other.matchers) == (named.ends_ms, &named.comment, &named.matchers);
            if is_copy {
                client.expire(&other.id).await?;
            }
        }
        Ok(())
    }
}
