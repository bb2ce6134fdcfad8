//! Tests of the notifier against Alertmanagers on this machine.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use serde_json::Value;
use tokio::net::TcpListener;
use trine_collect::config::discovery::{FileSdConfig, StaticConfig, Supported};
use trine_collect::config::{self, Discovery};
use trine_test_kit::mock::{Mock, Request, Response, reply};
use trine_test_kit::own_address;

use super::*;

/// Longest wait for what must happen.
const PATIENCE: Duration = Duration::from_secs(60);

fn alert(name: &str, time_ms: i64) -> Notification {
    let labels = BTreeMap::from([("alertname".to_owned(), name.to_owned())]);
    Notification { labels, time_ms, ends_at_ms: time_ms + 240_000, ..Notification::default() }
}

fn accepting() -> Mock {
    Mock::start(|_| Response::default())
}

fn group(addresses: &[SocketAddr]) -> AlertmanagerConfig {
    let targets = addresses.iter().map(|address| address.to_string()).collect();
    let static_configs = vec![StaticConfig { targets, ..StaticConfig::default() }];
    discovered(Supported { static_configs, ..Supported::default() })
}

fn discovered(supported: Supported) -> AlertmanagerConfig {
    AlertmanagerConfig { discovery: Discovery { supported, ..Discovery::default() }, ..AlertmanagerConfig::default() }
}

fn notifier(alertmanagers: Vec<AlertmanagerConfig>) -> Notifier {
    let notifier = Notifier::new(QueueLimits::default());
    notifier.apply(&Labels::new(), &AlertingConfig { alertmanagers, ..AlertingConfig::default() }).unwrap();
    notifier
}

/// Names of the alerts in a request.
fn names(request: &Request) -> Vec<String> {
    let alerts: Vec<Value> = serde_json::from_slice(&request.body).unwrap();
    alerts.iter().map(|alert| alert["labels"]["alertname"].as_str().unwrap().to_owned()).collect()
}

fn rules(yaml: &str) -> Vec<Rule> {
    trine_query::go::yaml::read(yaml).unwrap()
}

#[tokio::test]
async fn alerts_are_relabelled_for_all_groups_and_for_each() {
    let (mut first, mut second) = (accepting(), accepting());
    let gone = accepting();
    let notifier = Notifier::new(QueueLimits::default());
    let second_config = AlertmanagerConfig {
        path_prefix: "/am/".into(),
        relabel_configs: rules(&format!("[{{source_labels: [__address__], regex: '{}', action: drop}}]", gone.address)),
        alert_relabel_configs: rules("[{source_labels: [alertname], regex: quiet, action: drop}]"),
        ..group(&[second.address, gone.address])
    };
    let external_labels = [("site", "b"), ("team", "none")].map(|(name, value)| (name.into(), value.into()));
    let config = AlertingConfig {
        alert_relabel_configs: rules(
            "[{regex: replica, action: labeldrop}, {source_labels: [alertname], regex: none, action: drop}]",
        ),
        alertmanagers: vec![group(&[first.address]), second_config],
        ..AlertingConfig::default()
    };
    notifier.apply(&external_labels.into(), &config).unwrap();
    let mut alerts = vec![alert("loud", 1), alert("quiet", 1), alert("none", 1)];
    for (name, value) in [("team", "db"), ("replica", "2")] {
        alerts[0].labels.insert(name.into(), value.into());
    }
    assert_eq!(notifier.send(alerts).wait(PATIENCE).await, [true; 3], "a dropped alert needs no other try");

    let seen = first.next().await;
    assert_eq!((&*seen.method, &*seen.path), ("POST", "/api/v2/alerts"));
    assert_eq!(names(&seen), ["loud", "quiet"]);
    let seen = second.next().await;
    assert_eq!(seen.path, "/am/api/v2/alerts");
    let sent: Value = serde_json::from_slice(&seen.body).unwrap();
    assert_eq!(sent[0]["labels"], serde_json::json!({"alertname": "loud", "site": "b", "team": "db"}));
    assert_eq!(sent[0]["endsAt"], "1970-01-01T00:04:00.001Z");
    assert_eq!(names(&seen), ["loud"]);

    let url = |mock: &Mock, prefix: &str| format!("http://{}{prefix}/api/v2/alerts", mock.address);
    let known = notifier.alertmanagers();
    assert_eq!(known.active, [url(&first, ""), url(&second, "/am")]);
    assert_eq!(known.dropped, [url(&gone, "/am")]);
    assert!(gone.requests().is_empty());
    let counts = notifier.counts();
    assert_eq!((counts[0].sent, counts[0].errors, counts[0].requests, counts[0].queue_length), (2, 0, 1, 0));
}

#[tokio::test]
async fn a_dead_and_a_slow_alertmanager_delay_no_other() {
    let mut good = accepting();
    let slow = Mock::start_at(own_address(), async |_| std::future::pending().await);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dead = listener.local_addr().unwrap();
    let closing = tokio::spawn(async move { while listener.accept().await.is_ok() {} });

    let one_group = notifier(vec![group(&[dead, slow.address, good.address])]);
    for i in 0..3 {
        assert_eq!(one_group.send(vec![alert("a", i)]).wait(PATIENCE).await, [true], "one member of a group is enough");
        assert_eq!(names(&good.next().await), ["a"]);
    }
    let three_groups = notifier(vec![group(&[dead]), group(&[slow.address]), group(&[good.address])]);
    let delivery = three_groups.send(vec![alert("b", 1)]);
    assert_eq!(names(&good.next().await), ["b"]);
    assert_eq!(delivery.wait(Duration::from_millis(300)).await, [false], "two groups have not accepted the alert");
    closing.abort();
}

#[tokio::test]
async fn failed_alerts_are_tried_again_with_their_newest_state() {
    let tries = AtomicUsize::new(0);
    let mut server = Mock::start_at(own_address(), move |_| {
        let is_ready = tries.fetch_add(1, Relaxed) >= 2;
        async move { if is_ready { Response::default() } else { reply(503, &[], "") } }
    });
    let notifier = notifier(vec![group(&[server.address])]);
    let first = notifier.send(vec![alert("a", 1), alert("b", 1)]);
    assert_eq!(names(&server.next().await), ["a", "b"]);
    let resolved = Notification { ends_at_ms: 2, ..alert("a", 2) };
    let second = notifier.send(vec![resolved]);
    let (first, second) = tokio::join!(first.wait(PATIENCE), second.wait(PATIENCE));
    assert_eq!((first, second), (vec![true, true], vec![true]));
    let mut ends = BTreeMap::new();
    for request in &server.requests()[1..] {
        for alert in serde_json::from_slice::<Vec<Value>>(&request.body).unwrap() {
            ends.insert(alert["labels"]["alertname"].to_string(), alert["endsAt"].to_string());
        }
    }
    assert_eq!(ends["\"a\""], "\"1970-01-01T00:00:00.002Z\"", "the older state is not sent after the newer one");
    assert_eq!(ends["\"b\""], "\"1970-01-01T00:04:00.001Z\"");
    let counts = &notifier.counts()[0];
    assert_eq!((counts.errors >= 4, counts.dropped, counts.queue_length), (true, 0, 0));
}

#[tokio::test]
async fn a_bad_alert_does_not_hold_up_the_good_ones() {
    let server = Mock::start_at(own_address(), async |request| {
        let is_bad = names(&request).iter().any(|name| name == "bad");
        if is_bad { reply(400, &[], "") } else { Response::default() }
    });
    let notifier = notifier(vec![group(&[server.address])]);
    let mut alerts: Vec<_> = (0..200).map(|i| alert(&i.to_string(), 1)).collect();
    alerts.insert(77, alert("bad", 1));
    let good = alerts.len() - 1;
    let delivery = notifier.send(alerts);
    // The first request and its parts reach the server before the first pause.
    let accepted = delivery.wait(Duration::from_secs(5)).await;
    assert_eq!((accepted[77], accepted.iter().filter(|accepted| **accepted).count()), (false, good));
}

#[tokio::test]
async fn fifty_thousand_alerts_at_once_arrive_within_the_bounds() {
    const ALL: usize = 50_000;
    let seen = Arc::new(Mutex::new(BTreeSet::new()));
    let largest = Arc::new(AtomicUsize::new(0));
    let (known, most) = (seen.clone(), largest.clone());
    let server = Mock::start_at(own_address(), move |request| {
        let names = names(&request);
        most.fetch_max(names.len(), Relaxed);
        known.lock().unwrap().extend(names);
        async { Response::default() }
    });
    let notifier = notifier(vec![group(&[server.address])]);
    let mut missing: Vec<String> = (0..ALL).map(|i| i.to_string()).collect();
    let mut time_ms = 0;
    while !missing.is_empty() {
        time_ms += 15_000;
        let accepted = notifier.send(missing.iter().map(|name| alert(name, time_ms)).collect()).wait(PATIENCE).await;
        let before = missing.len();
        missing = missing.into_iter().zip(accepted).filter(|(_, accepted)| !accepted).map(|(name, _)| name).collect();
        assert!(missing.len() <= before.saturating_sub(QueueLimits::default().alerts), "a full queue is delivered");
    }
    assert_eq!(seen.lock().unwrap().len(), ALL);
    assert_eq!(largest.load(Relaxed), 256);
}

#[tokio::test]
async fn a_reload_keeps_the_queues_of_unchanged_groups() {
    let (sender, opened) = tokio::sync::watch::channel(false);
    let mut kept = Mock::start_at(own_address(), move |_| {
        let mut opened = opened.clone();
        async move {
            opened.wait_for(|opened| *opened).await.unwrap();
            Response::default()
        }
    });
    let mut new = accepting();
    let notifier = notifier(vec![group(&[kept.address])]);
    let first = notifier.send(vec![alert("a", 1)]);
    assert_eq!(names(&kept.next().await), ["a"]);
    let alertmanagers = vec![group(&[new.address]), group(&[kept.address])];
    notifier.apply(&Labels::new(), &AlertingConfig { alertmanagers, ..AlertingConfig::default() }).unwrap();
    sender.send_replace(true);
    assert_eq!(first.wait(PATIENCE).await, [true]);
    assert_eq!(notifier.send(vec![alert("b", 2)]).wait(PATIENCE).await, [true]);
    assert_eq!(names(&new.next().await), ["b"]);
    assert_eq!(names(&kept.next().await), ["b"]);

    let mut bad = group(&[new.address]);
    bad.http.proxy.proxy_url = "ftp://a".into();
    let alerting = AlertingConfig { alertmanagers: vec![bad, group(&[kept.address])], ..AlertingConfig::default() };
    assert!(notifier.apply(&Labels::new(), &alerting).is_err());
    assert_eq!(notifier.alertmanagers().active.len(), 1, "the good one is used");
}

#[tokio::test]
async fn alertmanagers_come_and_go_with_discovery() {
    let (first, mut second) = (accepting(), accepting());
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("alertmanagers.yml");
    let config = FileSdConfig {
        files: vec![path.display().to_string()],
        refresh_interval: config::Duration(300_000),
        ..FileSdConfig::default()
    };
    let notifier = notifier(vec![discovered(Supported { file_sd_configs: vec![config], ..Supported::default() })]);
    assert_eq!(notifier.send(vec![alert("early", 1)]).wait(PATIENCE).await, [false], "nothing can accept the alert");

    let look = async |address: SocketAddr| {
        std::fs::write(&path, format!("- targets: ['{address}']\n")).unwrap();
        let url = format!("http://{address}/api/v2/alerts");
        trine_test_kit::until(&url, PATIENCE, || async {
            let active = notifier.alertmanagers().active;
            (active == [url.clone()]).then_some(()).ok_or_else(|| format!("{active:?}"))
        })
        .await;
    };
    look(first.address).await;
    look(second.address).await;
    assert_eq!(notifier.send(vec![alert("late", 2)]).wait(PATIENCE).await, [true]);
    assert_eq!(names(&second.next().await), ["late"]);
    assert!(first.requests().is_empty());
}

#[tokio::test]
async fn an_alert_cannot_take_the_name_of_another_tenant() {
    let labels = |text: &str| -> Labels {
        text.split(' ')
            .filter_map(|pair| pair.split_once('='))
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    };
    let (sets, drops) = ("[{target_label: tenant, replacement: b}]", "[{regex: tenant, action: labeldrop}]");
    let mut server = accepting();
    for (is_named, own, for_all, for_group, expected) in [
        (true, "", "[]", "[]", "tenant=a"),
        (true, "tenant=a", "[]", "[]", "tenant=a"),
        (true, "tenant=b", "[]", "[]", "tenant=a exported_tenant=b"),
        (true, "tenant=b exported_tenant=c", "[]", "[]", "tenant=a exported_tenant=b exported_exported_tenant=c"),
        (true, "", sets, drops, "tenant=a exported_tenant=b"),
        (true, "", drops, sets, "tenant=a exported_tenant=b"),
        (false, "tenant=b", "[]", "[]", "tenant=b"),
        (false, "", "[]", "[]", "tenant=external"),
    ] {
        let alertmanagers =
            vec![AlertmanagerConfig { alert_relabel_configs: rules(for_group), ..group(&[server.address]) }];
        let config =
            AlertingConfig { alert_relabel_configs: rules(for_all), alertmanagers, ..AlertingConfig::default() };
        let notifier = Notifier::new(QueueLimits::default());
        notifier.apply(&labels("tenant=external"), &config).unwrap();
        let origin = Origin { tenant: "a".into(), is_named };
        let [own, expected] = [own, expected].map(|text| labels(&format!("job=j {text}")));
        assert_eq!(notifier.clients("a")[0].sent_labels(origin.clone(), own.clone()).as_ref(), Some(&expected));
        assert_eq!(
            notifier.send(vec![Notification { origin, labels: own, ..alert("", 1) }]).wait(PATIENCE).await,
            [true]
        );
        assert_eq!(server.next().await.json()[0]["labels"], serde_json::json!(expected));
    }
}

#[tokio::test]
async fn bad_alerts_of_one_tenant_do_not_hold_up_another() {
    let mut server = Mock::start(|request| {
        if names(request).iter().any(|name| name != "good") { reply(400, &[], "") } else { Response::default() }
    });
    let notifier = notifier(vec![group(&[server.address])]);
    let mut alerts: Vec<_> = (0..1_000).map(|i| alert(&i.to_string(), 1)).collect();
    alerts.push(Notification { origin: Origin { tenant: "quiet".into(), is_named: true }, ..alert("good", 1) });
    let _delivery = notifier.send(alerts);
    assert_eq!(names(&server.next().await).len(), BATCH_ALERTS_MAX);
    assert_eq!(names(&server.next().await), ["good"]);
}

#[tokio::test]
async fn alerts_that_wait_for_room_all_pass_a_small_queue() {
    let server = accepting();
    let notifier = Notifier::new(QueueLimits { alerts: 40, ..QueueLimits::default() });
    let config = AlertingConfig { alertmanagers: vec![group(&[server.address])], ..AlertingConfig::default() };
    notifier.apply(&Labels::new(), &config).unwrap();
    let mut deliveries = Vec::new();
    for batch in 0..30 {
        notifier.room("", Instant::now() + PATIENCE).await;
        deliveries.push(notifier.send((0..20).map(|number| alert(&format!("{batch}-{number}"), 1)).collect()));
    }
    for delivery in deliveries {
        assert_eq!(delivery.wait(PATIENCE).await, [true; 20], "{:?}", notifier.counts());
    }
}
