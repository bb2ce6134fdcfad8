//! A node and Debian's Prometheus scrape the Pushgateway and a federation with `honor_labels`.
use std::collections::BTreeSet;
use std::process::Command;

use reqwest::Method;
use trine_test_kit::{Http, Program, installed, own_address, until};

use super::{GLOBAL, config_file, query, start_prometheus, until_series, write};
use crate::peers::{TIMEOUT, protocol_cluster, request};

#[tokio::test]
async fn pushed_and_federated_series_have_the_labels_that_prometheus_gives_them() {
    let dir = tempfile::tempdir().unwrap();
    let [gateway_at, prometheus_at] = [(); 2].map(|()| own_address());
    let mut command = Command::new(installed("prometheus-pushgateway", "prometheus-pushgateway"));
    // Debian's build would keep the pushes in a file of the machine.
    command.arg(format!("--web.listen-address={gateway_at}")).arg("--persistence.file=");
    let _gateway = Program::start("pushgateway", &mut command, dir.path());
    let gateway = Http::new(&format!("http://{gateway_at}"));
    for path in ["/metrics/job/backup", "/metrics/job/dump/instance/db1"] {
        until("the Pushgateway takes a push", TIMEOUT, || async {
            let answer = request(&gateway, Method::PUT, path).body("backup_ok 1\n").send().await;
            answer.and_then(reqwest::Response::error_for_status).map(drop).map_err(|error| error.to_string())
        })
        .await;
    }
    let file = dir.path().join("prometheus.yml");
    let jobs = format!(
        "scrape_configs:
- {{job_name: gateway, honor_labels: true, static_configs: [{{targets: ['{gateway_at}']}}]}}
- job_name: federation
  honor_labels: true
  metrics_path: /federate
  params: {{'match[]': [backup_ok]}}
  static_configs: [{{targets: ['{prometheus_at}']}}]
  metric_relabel_configs: [{{target_label: __name__, replacement: federated_ok}}]
"
    );
    write(&file, &format!("{GLOBAL}{jobs}"));
    let _prometheus = start_prometheus(&file, prometheus_at, dir.path());
    let cluster = protocol_cluster(&[&config_file(&file)]).await;
    let expected = ["backup_ok", "federated_ok"].map(|name| {
        [r#""job":"backup""#, r#""instance":"db1","job":"dump""#]
            .map(|rest| format!(r#"{{"__name__":"{name}",{rest}}}"#))
    });
    let expected: BTreeSet<String> = expected.into_iter().flatten().collect();
    for server in [&Http::new(&format!("http://{prometheus_at}")), &cluster.http] {
        until("the series of the pushes", TIMEOUT, || async {
            let found = query(server, "{__name__=~'backup_ok|federated_ok'}").await?;
            let found: BTreeSet<String> = found.iter().map(|series| series["metric"].to_string()).collect();
            if found == expected { Ok(()) } else { Err(format!("{}: {found:?}", server.base())) }
        })
        .await;
    }
    // The wait is shorter than the lookback of a query, so only stale markers can end the series.
    write(&file, GLOBAL);
    until_series(&cluster.http, "backup_ok", 0).await;
}
