//! Commands that replace rules or delete data say so.
use serde_json::json;
use trine_test_kit::{Cluster, now_ns, until};

use crate::backup::trine;
use crate::peers::{TIMEOUT, until_settings};

async fn start() -> Cluster {
    let cluster = Cluster::one(&["cluster.shards=1"]).await;
    until_settings(&cluster).await;
    cluster
}

/// Loads a file `alerts.yml` with one group, and returns both outputs.
fn load(cluster: &Cluster, rules: &str, flags: &[&str]) -> (String, String) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("alerts.yml");
    std::fs::write(&file, format!("groups: [{{name: default, interval: 1s, rules: [{rules}]}}]")).unwrap();
    let output = crate::peers::trine(cluster.first(), &["rules", "load"]).arg(file).args(flags).output().unwrap();
    let [out, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{out}{errors}");
    (out, errors)
}

#[tokio::test]
async fn a_load_names_the_rules_that_it_replaces() {
    let cluster = start().await;
    let first =
        "{alert: Full, expr: a > 8}, {alert: Full, expr: a > 9, for: 5m}, {alert: Slow, expr: b}, {record: c, expr: a}";
    let second = "{alert: Down, expr: up == 0}, {alert: Full, expr: a > 9, for: 5m}, {alert: Slow, expr: b > 1}";
    let group = r#"group "default" of namespace "alerts""#;
    assert_eq!(
        load(&cluster, first, &["--dry-run"]),
        (format!("would load {group}: 4 rules (PromQL)\n"), String::new())
    );
    trine(&cluster, "rules get", 0, &["no stored rules"]).await;
    assert_eq!(load(&cluster, first, &[]).0, format!("loaded {group}: 4 rules (PromQL)\n"));
    assert_eq!(load(&cluster, first, &[]).0, format!("loaded {group}: 4 rules (PromQL), unchanged\n"));
    let change = r#"3 rules (PromQL)
  removed: alert "Full"
  removed: recording rule "c"
  changed: alert "Slow"
  added: alert "Down"
"#;
    assert_eq!(load(&cluster, second, &["--dry-run"]).0, format!("would replace {group}: {change}"));
    assert_eq!(load(&cluster, second, &[]).0, format!("replaced {group}: {change}"));
    trine(&cluster, "rules get", 0, &["Down"]).await;
}

#[tokio::test]
async fn a_load_warns_of_doubled_metrics_and_alerts() {
    let cluster = start().await;
    let point = json!({"timeUnixNano": now_ns().to_string(), "asDouble": 2});
    let gauge = json!({"name": "job:up:sum", "gauge": {"dataPoints": [point]}});
    let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [gauge]}]}]}).to_string();
    cluster.http.post("/v1/metrics", &[("content-type", "application/json")], body.into()).await.success().unwrap();
    let own = "{record: 'own:one', expr: vector(1)}";
    assert_eq!(load(&cluster, own, &[]).1, "");
    until("a result of the rule", TIMEOUT, || async {
        let answer = cluster.http.try_json("/api/v1/query", &[("query", "own:one")]).await?;
        answer["data"]["result"].get(0).map(drop).ok_or(answer.to_string())
    })
    .await;
    let both = format!("{own}, {{record: 'job:up:sum', expr: sum(up)}}, {{record: 'job:up', expr: sum(up)}}");
    assert_eq!(load(&cluster, &both, &["--tenant", "other"]).1, "");
    for flags in [&["--dry-run"][..], &[]] {
        let warning = load(&cluster, &both, flags).1;
        assert!(warning.contains(r#"from outside, with samples of the last minutes: "job:up:sum". "#), "{warning}");
    }

    let alert = "{alert: Full, expr: a}";
    assert_eq!(load(&cluster, alert, &[]).1, "");
    let warning = load(&cluster, alert, &["--tenant", "team-a"]).1;
    assert!(warning.contains(r#"tenant="team-a": "Full". "#) && warning.contains("notifies twice"), "{warning}");
    assert_eq!(load(&cluster, alert, &["--tenant", "team-a"]).1, "", "only a new alert gets the warning");
    for (tenant, effect) in [("team-a", "exported_tenant"), ("default", "a token for all tenants")] {
        let warning = load(&cluster, "{alert: Full, expr: a, labels: {tenant: acme}}", &["--tenant", tenant]).1;
        assert!(warning.contains(effect), "{warning}");
    }
}

#[tokio::test]
async fn a_new_retention_is_spelt_out() {
    let cluster = start().await;
    let streams = r#"logs.retention_stream=[{"selector":"{app=`a`}","period":"6m"}]"#;
    for (values, sentence) in [
        ("retention.metrics=13m", "deletes metrics older than 13 minutes. The unit m is minutes"),
        ("retention.logs=14d --tenant a", "For tenant a, Trine deletes logs older than 14 days.\n"),
        ("retention.traces=1d12h", "deletes traces older than 36 hours.\n"),
        ("retention.kept=1y", "deletes kept traces older than 365 days.\n"),
        (&format!("{streams} --tenant b"), "deletes logs of {app=`a`} older than 6 minutes."),
    ] {
        trine(&cluster, &format!("admin settings set {values}"), 0, &[sentence]).await;
    }
}
