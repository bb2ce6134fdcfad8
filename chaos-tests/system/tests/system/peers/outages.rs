//! Trine and Debian's Prometheus are away for the same time, and Debian's Alertmanager hears no more from Trine than from Prometheus.
//!
//! `TRINE_TIME_DIVISOR=1` gives the real times, which take 21 minutes. The resend interval of a minute is never divided, so only
//! that form sees the Alertmanager end an alert by itself.
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::sleep;
use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, Mock, Program, Turn, judges_time, now_ms, own_address, until};

use super::{TIMEOUT, data, items, prometheus, text};

const DIVISOR_DEFAULT: i64 = 8;
/// Nodes, and seconds of the outage.
const CASES: [(usize, i64); 4] = [(3, 360), (3, 150), (1, 360), (1, 150)];
const SCRAPE_S: i64 = 15;
const INTERVAL_S: i64 = 30;
const FOR_S: i64 = 600;
/// Time after an outage in which the hole is within the range of a rule, with two evaluations to spare.
const AFTERMATH_S: i64 = 180;
/// Alerts that fire before an outage, and whose expressions hold all the time.
const FIRING: [&str; 2] = ["Errors", "Disk"];

#[tokio::test]
async fn an_outage_ends_and_starts_no_more_alerts_than_in_prometheus() {
    let given = std::env::var("TRINE_TIME_DIVISOR");
    let scale = Scale(given.map_or(DIVISOR_DEFAULT, |text| text.parse().expect("TRINE_TIME_DIVISOR is a number")));
    let _turn = Turn::take(3).await;
    let site = Site::start();
    let mut cases = Vec::new();
    for (nodes_count, outage_s) in CASES {
        cases.push(Case::start(&site, scale, nodes_count, outage_s).await);
    }
    join_all(cases.iter_mut().map(Case::play)).await;
}

/// The divisor of all times.
#[derive(Clone, Copy)]
struct Scale(i64);

impl Scale {
    fn ms(self, seconds: i64) -> i64 {
        seconds * 1000 / self.0
    }

    fn duration(self, seconds: i64) -> Duration {
        Duration::from_millis(self.ms(seconds) as u64)
    }
}

/// The target and the Alertmanager of all cases. The external label `sender` tells their alerts apart.
struct Site {
    target: Mock,
    alertmanager_at: SocketAddr,
    _alertmanager: Program,
    /// The receiver of the Alertmanager's notifications.
    webhook: Mock,
    /// Gets the same requests as the Alertmanager.
    witness: Mock,
    /// The alerts of these requests, each with the Unix ms of its arrival.
    sent: Arc<Mutex<Vec<(i64, Value)>>>,
    dir: TempDir,
}

impl Site {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let page = || format!("errors_total {}\ndisk_full 1\n", now_ms());
        let target = Mock::start(move |_| reply(200, &[("content-type", "text/plain; version=0.0.4")], page()));
        let webhook = Mock::start(|_| reply(200, &[], ""));
        let sent = Arc::<Mutex<Vec<(i64, Value)>>>::default();
        let noted = sent.clone();
        let witness = Mock::start(move |request| {
            noted.lock().unwrap().extend(items(&request.json()).iter().map(|alert| (now_ms(), alert.clone())));
            reply(200, &[], "")
        });
        let alertmanager_at = own_address();
        let _alertmanager = prometheus::start_alertmanager(alertmanager_at, &webhook, dir.path());
        Self { target, alertmanager_at, _alertmanager, webhook, witness, sent, dir }
    }

    /// Writes the configuration and the rules of a sender into a directory of its own.
    fn configure(&self, sender: &str, scale: Scale) -> PathBuf {
        let [scrape, interval, range, short, long] = [SCRAPE_S, INTERVAL_S, 60, FOR_S, 7200].map(|s| scale.ms(s));
        let rules = format!(
            "groups:
- name: g
  rules:
  - {{record: tick, expr: vector(time())}}
  - {{alert: Errors, expr: 'rate(errors_total[{range}ms]) > 0', for: {short}ms}}
  - {{alert: Disk, expr: disk_full > 0, for: {short}ms}}
  - {{alert: Long, expr: disk_full > 0, for: {long}ms}}
  - {{alert: Missing, expr: 'absent_over_time(disk_full[{range}ms])'}}
"
        );
        let config = format!(
            "global: {{scrape_interval: {scrape}ms, evaluation_interval: {interval}ms, external_labels: {{sender: {sender}}}}}
rule_files: [rules.yml]
alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{}', '{}']}}]}}]}}
scrape_configs: [{{job_name: target, static_configs: [{{targets: ['{}']}}]}}]
",
            self.alertmanager_at, self.witness.address, self.target.address
        );
        let dir = self.dir.path().join(sender);
        std::fs::create_dir(&dir).unwrap();
        std::fs::write(dir.join("rules.yml"), rules).unwrap();
        std::fs::write(dir.join("prometheus.yml"), config).unwrap();
        dir.join("prometheus.yml")
    }

    /// The arrival and the end of each state of an alert that a sender has sent, in Unix ms.
    fn sent(&self, sender: &str, name: &str) -> Vec<(i64, i64)> {
        let sent = self.sent.lock().unwrap();
        let named = sent.iter().filter(|(_, alert)| is_named(alert, sender, name));
        named.map(|(arrived_ms, alert)| (*arrived_ms, time_ms(&alert["endsAt"]))).collect()
    }

    /// The status of each notification about an alert.
    fn notified(&self, sender: &str, name: &str) -> Vec<String> {
        let bodies: Vec<Value> = self.webhook.requests().iter().map(|request| request.json()).collect();
        let named = bodies.iter().flat_map(|body| items(&body["alerts"])).filter(|a| is_named(a, sender, name));
        named.map(|alert| text(&alert["status"]).to_owned()).collect()
    }

    /// Waits until a sender has sent an alert after `from_ms`, and the Alertmanager has it firing. Returns the ms to its arrival.
    async fn until_firing(&self, sender: &str, name: &str, from_ms: i64, timeout: Duration) -> i64 {
        let arrived_ms = || self.sent(sender, name).into_iter().map(|sent| sent.0).find(|at_ms| *at_ms >= from_ms);
        let is_firing = || self.notified(sender, name).last().is_some_and(|status| status == "firing");
        until(&format!("{name} of {sender}"), timeout, || async {
            let found = arrived_ms().filter(|_| is_firing());
            found.map(|at_ms| at_ms - from_ms).ok_or_else(|| format!("{:?}", self.sent(sender, name)))
        })
        .await
    }
}

fn is_named(alert: &Value, sender: &str, name: &str) -> bool {
    alert["labels"]["sender"] == sender && alert["labels"]["alertname"] == name
}

fn time_ms(time: &Value) -> i64 {
    text(time).parse::<jiff::Timestamp>().unwrap().as_millisecond()
}

/// A cluster and a Prometheus with the same configuration.
struct Case<'s> {
    site: &'s Site,
    scale: Scale,
    outage_s: i64,
    /// The senders' names: Trine's, and that of Prometheus.
    ours: String,
    theirs: String,
    cluster: Cluster,
    prometheus_file: PathBuf,
    prometheus: Program,
}

impl<'s> Case<'s> {
    async fn start(site: &'s Site, scale: Scale, nodes_count: usize, outage_s: i64) -> Self {
        let [ours, theirs] = ["trine", "prometheus"].map(|name| format!("{name}-{nodes_count}-{outage_s}"));
        let setting = format!("prometheus.config_file={:?}", site.configure(&ours, scale));
        let prometheus_file = site.configure(&theirs, scale);
        let prometheus = start_prometheus(&prometheus_file, scale);
        let cluster = Cluster::builder(nodes_count).settings(&[&setting]).start().await;
        Self { site, scale, outage_s, ours, theirs, cluster, prometheus_file, prometheus }
    }

    async fn play(&mut self) {
        self.cluster.settle().await;
        self.until_firing(0).await;
        let long_ms = self.long_active_ms().await;

        self.prometheus.stop().await;
        if let [_] = self.cluster.nodes[..] {
            self.cluster.program(0).stop().await;
            self.cluster.kill(0);
        } else {
            // A node that is asked to stop would wait for its turn.
            (1..self.cluster.nodes.len()).for_each(|n| self.cluster.kill(n));
        }
        // The length of the outage is the fault.
        sleep(self.scale.duration(self.outage_s)).await;
        let back_ms = now_ms();
        self.prometheus = start_prometheus(&self.prometheus_file, self.scale);
        self.cluster.start_missing().await;

        let ready_ms = now_ms();
        let delays_ms = self.until_firing(back_ms).await;
        let ticks_ms = self.until_evaluated(ready_ms + self.scale.ms(AFTERMATH_S)).await;
        self.compare(delays_ms);
        let ours = &self.ours;
        let interval_ms = self.scale.ms(INTERVAL_S);
        let is_whole = ticks_ms.windows(2).all(|pair| pair[1] - pair[0] == interval_ms);
        assert!(is_whole || !self.judges_time(), "{ours} has missed evaluations: {ticks_ms:?}");
        let active_ms = self.long_active_ms().await;
        let kept = long_ms + self.scale.ms(self.outage_s)..back_ms - self.scale.ms(FOR_S / 2);
        assert!(kept.contains(&active_ms), "{ours}: Long pends since {active_ms}, which is not in {kept:?}");
    }

    fn judges_time(&self) -> bool {
        self.scale.0 == 1 || judges_time()
    }

    /// Waits for the alerts of both senders. Returns the ms from `from_ms` to each alert of Trine and of Prometheus.
    async fn until_firing(&self, from_ms: i64) -> Vec<[i64; 2]> {
        // Prometheus pends anew if its second evaluation comes before its second scrape.
        let timeout = self.scale.duration(FOR_S + 4 * INTERVAL_S) + TIMEOUT;
        let mut delays_ms = Vec::new();
        for name in FIRING {
            let ours_ms = self.site.until_firing(&self.ours, name, from_ms, timeout).await;
            delays_ms.push([ours_ms, self.site.until_firing(&self.theirs, name, from_ms, timeout).await]);
        }
        delays_ms
    }

    /// Waits until Trine has evaluated the group at `time_ms` or later. Returns the times of all its evaluations.
    async fn until_evaluated(&self, time_ms: i64) -> Vec<i64> {
        sleep(Duration::from_millis((time_ms - now_ms()).max(0) as u64)).await;
        until(&format!("an evaluation of {}", self.ours), TIMEOUT, || async {
            let answer = data(&self.cluster.http, "/api/v1/query", &[("query", "tick[1h]")]).await?;
            let times_s = items(&answer["result"][0]["values"]).iter().filter_map(|pair| pair[0].as_f64());
            let times_ms: Vec<i64> = times_s.map(|time_s| (time_s * 1000.0).round() as i64).collect();
            if times_ms.last() >= Some(&time_ms) { Ok(times_ms) } else { Err(answer.to_string()) }
        })
        .await
    }

    /// The Unix ms since which `Long` pends in Trine.
    async fn long_active_ms(&self) -> i64 {
        until(&format!("Long of {}", self.ours), TIMEOUT, || async {
            let answer = data(&self.cluster.http, "/api/v1/alerts", &[]).await?;
            let long = items(&answer["alerts"]).iter().find(|alert| alert["labels"]["alertname"] == "Long");
            long.map(|alert| time_ms(&alert["activeAt"])).ok_or_else(|| answer.to_string())
        })
        .await
    }

    fn compare(&self, delays_ms: Vec<[i64; 2]>) {
        let Self { site, ours, theirs, .. } = self;
        for (name, [ours_ms, theirs_ms]) in FIRING.into_iter().zip(delays_ms) {
            let [our_notes, their_notes] = [ours, theirs].map(|sender| site.notified(sender, name));
            println!("{ours}: {name} after {ours_ms} ms, {our_notes:?}. Prometheus: {theirs_ms} ms, {their_notes:?}");
            assert!(their_notes.starts_with(&our_notes), "{ours}: {name} notifies more than in Prometheus");
            let sent = site.sent(ours, name);
            assert!(sent.iter().all(|(at_ms, end_ms)| end_ms > at_ms), "{ours} has ended {name}: {sent:?}");
            let is_in_time = ours_ms <= theirs_ms + self.scale.ms(INTERVAL_S);
            assert!(is_in_time || !self.judges_time(), "{ours}: {name} comes later than in Prometheus");
        }
        for name in ["Long", "Missing"] {
            assert_eq!(site.sent(ours, name), [], "{ours} has sent {name}");
        }
    }
}

fn start_prometheus(file: &Path, scale: Scale) -> Program {
    let grace = format!("--rules.alert.for-grace-period={}ms", scale.ms(FOR_S));
    prometheus::start(file, own_address(), file.parent().unwrap(), &[&grace])
}
