//! Memory and identity of the series of a head.
use super::*;
use crate::model::signal::key_hash;

/// One of 12 series that a pod has in one shard, with the labels of kube-prometheus.
fn series(number: u32) -> Labels {
    let pod = number / 12;
    Labels::from_pairs([
        ("__name__", "http_request_duration_seconds_bucket".to_owned()),
        ("cluster", "prod-eu-west-1".to_owned()),
        ("container", "main".to_owned()),
        ("endpoint", "http-metrics".to_owned()),
        ("handler", format!("/api/v1/h{}", number % 3)),
        ("instance", format!("10.000.{:03}.{:03}:8080", pod / 256, pod % 256)),
        ("job", format!("app-{:03}", pod % 200)),
        ("le", format!("0.0{}", number % 4)),
        ("namespace", format!("team-{:02}", pod % 40)),
        ("node", format!("ip-10-0-{:04}.eu-west-1.compute.internal", pod % 500)),
        ("pod", format!("app-{:03}-{pod:08x}-{pod:05x}", pod % 200)),
        ("prometheus", "monitoring/k8s".to_owned()),
        ("service", format!("app-{:03}", pod % 200)),
    ])
    .unwrap()
}

fn resolve(head: &mut MetricsHead, tenant: &str, number: u32) -> u32 {
    let labels = series(number);
    // Tenants get equal hashes here, so that only the head tells them apart.
    head.resolve(&Arc::from(tenant), key_hash("", labels.as_bytes()), labels.as_bytes()).unwrap().0
}

/// A head whose definitions are indexed as they come.
fn head_with(level: Level, count: u32) -> MetricsHead {
    let mut head = MetricsHead::new(HeadConfig::default()).at(level);
    for number in 0..count {
        assert_eq!(resolve(&mut head, "t", number), number);
        if number % 100 == 0 {
            head.view();
        }
        if let Some(job) = head.freeze_job() {
            head.install(job.run().unwrap());
        }
    }
    head
}

#[test]
fn a_series_of_kubernetes_takes_a_third_of_what_earlier_releases_need() {
    const COUNT: u32 = 30_000;
    let bytes = |level| head_with(level, COUNT).stats().series_bytes / u64::from(COUNT);
    let (earlier, now) = (bytes(Level::SECOND), bytes(Level::THIRD));
    assert!(earlier > 850, "{earlier}");
    assert!((STATE_BYTES + 13..earlier / 3).contains(&now), "{now} of {earlier}");
}

#[test]
fn a_series_keeps_its_reference_and_labels_with_or_without_an_index() {
    const COUNT: u32 = 3 * DEFS_UNINDEXED_MAX as u32 + 1050;
    let mut head = head_with(Level::THIRD, COUNT);
    assert!(head.defs[0].is_indexed() && !head.defs[head.defs.len() - 1].is_indexed() && head.defs_open.len() > 0);
    (0..COUNT).for_each(|number| assert_eq!(resolve(&mut head, "t", number), number));
    assert_eq!(resolve(&mut head, "other", 0), COUNT);
    let (view, mut buffer) = (head.view(), Vec::new());
    (0..COUNT).for_each(|number| assert_eq!(view.labels(number, &mut buffer), Some(series(number))));
    assert_eq!(view.labels(COUNT + 1, &mut buffer), None);
}

#[test]
fn long_labels_fill_a_head_before_its_seal_gets_large() {
    let (mut head, tenant) = (MetricsHead::new(HeadConfig::default()).at(Level::THIRD), Arc::from("t"));
    let shared = "x".repeat(4000);
    for number in 0..DEFS_UNINDEXED_MAX as u64 {
        let labels = Labels::from_pairs([("n", &number.to_string()), ("shared", &shared)]).unwrap();
        head.resolve(&tenant, key_hash("t", labels.as_bytes()), labels.as_bytes()).unwrap();
    }
    head.view();
    let indexed = head.freeze_job().unwrap().run().unwrap();
    head.install(indexed);
    let stats = head.stats();
    assert!(stats.seal_bytes > 4000 * stats.series && stats.seal_bytes < 3 * stats.bytes, "{stats:?}");
}
