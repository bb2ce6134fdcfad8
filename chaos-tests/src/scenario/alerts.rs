//! Debian's Alertmanager notifies once when an alert fires and once when it ends, whichever Trine node dies meanwhile.
mod queues;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::Deserialize;

use crate::alertmanager::{self, Alertmanager, Webhook};
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result, io};
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use queues::Queues;

const NODES: usize = 3;
/// Few shards, because the machine has to evaluate rules each second besides.
const SHARDS: &str = "cluster.shards=4";
/// Time limit for a notification. Generous, because this scenario judges the number of notifications and not their delay.
const PATIENCE: Duration = Duration::from_secs(300);
/// Alerts that fire together.
const TOGETHER: u32 = 3;
/// Moments at which the ruling node is killed, in turn: the alerts are pending, their samples arrive, the alerts fire.
const MOMENTS: &[Option<State>] = &[Some(State::Pending), None, Some(State::Firing)];
const RULES: &str = "groups:
- name: queues
  interval: 1s
  rules:
  - alert: QueueFull
    expr: queue_fill_ratio > 0.9
    for: 2s
";

/// State of an alert in the answers of the API.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
enum State {
    Pending,
    Firing,
}

/// Statuses of the notifications about each queue, in the order of their arrival.
type Notified = BTreeMap<String, Vec<String>>;

/// Alerts fire and end while the node that rules them is killed, again and again. Then they do so while Alertmanager is away.
///
/// The long form kills a node each minute for ten minutes, and Alertmanager is away for five.
pub async fn alerts(settings: Settings) -> Result<Report> {
    let mut report = Report::new("alerts", settings);
    if !Alertmanager::is_installed() {
        report.skip("every notification", alertmanager::PROGRAM);
        return Ok(report);
    }
    let dir = tempfile::Builder::new().prefix("trine-alerts-").tempdir().map_err(io("create a directory"))?;
    let webhook = Webhook::start();
    let mut alertmanager = Alertmanager::start(dir.path(), webhook.at).await?;
    let config = format!("prometheus.config_file={:?}", configure(dir.path(), &alertmanager)?);
    let cluster = Cluster::start(Options::nodes(NODES).with(&["--set", &config, "--set", SHARDS])).await?;
    cluster.wait_settled().await?;
    let queues = Queues::start(cluster.https(&[0, 1, 2]));
    let mut stage = Stage { cluster, http: crate::client::http(), queues, webhook, due: Notified::new(), round: 0 };
    let outcome = stage.play(&mut alertmanager, settings, &mut report).await;
    if outcome.is_err() {
        let log = std::fs::read_to_string(alertmanager.log_path()).unwrap_or_else(|error| error.to_string());
        eprintln!("--- log of Alertmanager\n{log}");
    }
    outcome?;
    stage.cluster.end()?;
    Ok(report)
}

/// Writes Prometheus' configuration and its rules.
fn configure(dir: &Path, alertmanager: &Alertmanager) -> Result<PathBuf> {
    let config = format!(
        "rule_files: [rules.yml]
alerting:
  alertmanagers:
  - static_configs:
    - targets: ['{}']
",
        alertmanager.at
    );
    let path = dir.join("prometheus.yml");
    let written = std::fs::write(dir.join("rules.yml"), RULES).and_then(|()| std::fs::write(&path, config));
    written.map_err(io(format!("write {}", path.display())))?;
    Ok(path)
}

/// Answer of `/api/v1/alerts`.
#[derive(Deserialize)]
struct Answer {
    data: Alerts,
}

#[derive(Deserialize)]
struct Alerts {
    alerts: Vec<Alert>,
}

#[derive(Deserialize)]
struct Alert {
    labels: AlertLabels,
    state: State,
}

#[derive(Deserialize)]
struct AlertLabels {
    queue: String,
}

/// The cluster, its alerts and the notifications about them.
struct Stage {
    cluster: Cluster,
    http: reqwest::Client,
    queues: Queues,
    webhook: Webhook,
    /// Notifications that the webhook must get.
    due: Notified,
    /// Number of the newest queues.
    round: u32,
}

impl Stage {
    async fn play(&mut self, alertmanager: &mut Alertmanager, settings: Settings, report: &mut Report) -> Result<()> {
        let mut starts = tokio::time::interval(settings.pick(Duration::from_millis(1), Duration::from_secs(60)));
        let mut delays = Vec::new();
        for round in 0..settings.pick(MOMENTS.len(), 10) {
            starts.tick().await;
            let changed = self.change();
            let killed = self.kill_ruler(MOMENTS[round % MOMENTS.len()]).await?;
            self.wait_notified().await?;
            delays.push(changed.elapsed());
            report.note_ms(format!("{} killed, all notified after", self.cluster.name(killed)), changed.elapsed());
            self.bring_back(killed).await?;
        }
        report.note_spread("all notified after", &delays);

        alertmanager.stop().await?;
        let left = Instant::now();
        self.change();
        let killed = self.kill_ruler(Some(State::Firing)).await?;
        self.bring_back(killed).await?;
        // The next owner knows only from the registers that Alertmanager has not accepted these states.
        self.wait_state(State::Firing).await?;
        // The length of the absence is part of the fault.
        let away = settings.pick(Duration::from_secs(5), Duration::from_secs(5 * 60));
        tokio::time::sleep(away.saturating_sub(left.elapsed())).await;
        report.note_ms("Alertmanager away for", left.elapsed());
        let back = Instant::now();
        alertmanager.restart().await?;
        self.wait_notified().await?;
        report.note_ms("all notified after its return", back.elapsed());

        // A late repetition of an earlier notification would arrive before these.
        self.change();
        self.wait_notified().await?;
        report.note("alerts", self.due.len());
        Ok(())
    }

    /// Fills new queues and empties the last ones.
    fn change(&mut self) -> Instant {
        for queue in self.newest() {
            self.queues.set(&queue, 0.0);
            self.due.entry(queue).or_default().push("resolved".into());
        }
        self.round += 1;
        for queue in self.newest() {
            self.queues.set(&queue, 1.0);
            self.due.entry(queue).or_default().push("firing".into());
        }
        Instant::now()
    }

    /// Names of the newest queues.
    fn newest(&self) -> Vec<String> {
        if self.round == 0 {
            return Vec::new();
        }
        (1..=TOGETHER).map(|queue| format!("{}-{queue}", self.round)).collect()
    }

    /// Waits until the alerts have a state, and kills the node that evaluates their rule.
    async fn kill_ruler(&mut self, state: Option<State>) -> Result<usize> {
        if let Some(state) = state {
            self.wait_state(state).await?;
        }
        let ruler = wait::until("one node that rules the group", PATIENCE, || async {
            let mut rulers = Vec::new();
            for n in 0..NODES {
                let page = self.get(n, "/metrics").await?;
                if page.lines().any(|line| line.starts_with("prometheus_rule_group_iterations_total{")) {
                    rulers.push(n);
                }
            }
            if let [ruler] = rulers[..] { Ok(ruler) } else { Err(format!("{rulers:?}")) }
        })
        .await?;
        self.cluster.kill(ruler)?;
        Ok(ruler)
    }

    async fn bring_back(&mut self, killed: usize) -> Result<()> {
        self.cluster.restart(killed)?;
        self.cluster.wait_ready(killed).await
    }

    /// Waits until exactly the newest queues have alerts, all of them in this state or a later one.
    async fn wait_state(&self, state: State) -> Result<()> {
        let newest = self.newest();
        wait::until(&format!("alerts that are {state:?}"), PATIENCE, || async {
            let answer = self.get(0, "/api/v1/alerts").await?;
            let seen: Answer = serde_json::from_str(&answer).map_err(|error| format!("{error} in {answer}"))?;
            let mut queues: Vec<&str> = seen.data.alerts.iter().map(|alert| alert.labels.queue.as_str()).collect();
            queues.sort_unstable();
            let is_reached = queues == newest && seen.data.alerts.iter().all(|alert| alert.state >= state);
            if is_reached { Ok(()) } else { Err(answer) }
        })
        .await
    }

    async fn get(&self, n: usize, path: &str) -> std::result::Result<String, String> {
        let request = self.http.get(format!("http://{}{path}", self.cluster.http(n))).timeout(PATIENCE);
        let reply = request.send().await.and_then(reqwest::Response::error_for_status);
        reply.map_err(|error| format!("{error:?}"))?.text().await.map_err(|error| format!("{error:?}"))
    }

    /// Waits until the webhook has every notification that is due. Fails at once if the webhook has another one.
    async fn wait_notified(&self) -> Result<()> {
        wait::until("all notifications", PATIENCE, || async {
            let mut notified = Notified::new();
            for mut notification in self.webhook.received() {
                let queue = notification.labels.remove("queue").unwrap_or_default();
                notified.entry(queue).or_default().push(notification.status);
            }
            match excess(&notified, &self.due) {
                Some(evidence) => Ok(Err(evidence)),
                None if notified == self.due => Ok(Ok(())),
                None => Err(format!("{notified:?}")),
            }
        })
        .await?
        .map_err(|evidence| Error::Promise {
            promise: "each alert notifies once when it fires and once when it ends",
            evidence,
        })
    }
}

/// The first queue with a notification that is not due, or not yet.
fn excess(notified: &Notified, due: &Notified) -> Option<String> {
    notified.iter().find_map(|(queue, statuses)| {
        let due = due.get(queue).map(Vec::as_slice).unwrap_or_default();
        (!due.starts_with(statuses)).then(|| format!("queue {queue} notified {statuses:?} instead of {due:?}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_or_early_notification_is_found() {
        let of = |statuses: &[&str]| Notified::from([("a".into(), statuses.iter().map(ToString::to_string).collect())]);
        let due = of(&["firing", "resolved"]);
        assert_eq!(excess(&of(&["firing"]), &due), None);
        assert_eq!(excess(&due, &due), None);
        for wrong in [&["firing", "firing"][..], &["resolved"], &["firing", "resolved", "resolved"]] {
            assert!(excess(&of(wrong), &due).is_some(), "{wrong:?}");
        }
        assert!(excess(&due, &Notified::new()).is_some());
    }
}
