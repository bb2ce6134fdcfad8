//! Scrapes obey drop rules.
use trine_test_kit::Mock;

use super::{GLOBAL, config_file, page, query, until_series, write};
use crate::backup::{document, trine};
use crate::peers::{protocol_cluster, until_settings};

#[tokio::test]
async fn scraped_series_end_where_their_rule_begins() {
    let dir = tempfile::tempdir().unwrap();
    let target = Mock::start(|_| page("noise 1\nsignal 1\n"));
    let file = dir.path().join("prometheus.yml");
    let job = format!("{{job_name: a, static_configs: [{{targets: ['{}']}}]}}", target.address);
    write(&file, &format!("{GLOBAL}scrape_configs: [{job}]\n"));
    let cluster = protocol_cluster(&[&config_file(&file)]).await;
    until_settings(&cluster).await;
    until_series(&cluster.http, "noise", 1).await;
    let from_ms = document(&cluster, "drop add quiet --metrics noise --force").await["from_ms"].as_i64().unwrap();
    until_series(&cluster.http, &format!("timestamp(signal) > {from_ms} / 1000 + 1"), 1).await;
    assert_eq!(query(&cluster.http, &format!("timestamp(noise) < {from_ms} / 1000")).await.unwrap().len(), 1);
    trine(&cluster, "admin ledger --verify", 0, &["dropped by rule quiet"]).await;
}
