//! A tenant goes from three nodes to one, through files and by an export to a receiver. Each command is killed on its way.
use std::collections::BTreeMap;
use std::path::Path;

use trine_test_kit::{Cluster, now_ms};

use super::answers::Asked;
use super::data::{self, HOUR_MS, HOURS};
use super::gate::Gate;
use super::{assert_has, peers, run, trine};
use crate::tools::metrics::nodes_serve_what_the_page_lists;

const SETTINGS: &[&str] = &["metrics.start_timestamps=true"];
const READ: &str = "POST /api/v1/read";
const PAGE: &str = "POST /loki/api/v1/query_range";
const TRACE: &str = "GET /api/v2/traces/";

#[tokio::test]
async fn a_tenant_moves_whole_although_the_commands_are_killed() {
    let (cluster, empty) = (Cluster::three(SETTINGS).await, Cluster::one(SETTINGS).await);
    cluster.settle().await;
    let start_ms = (now_ms() / HOUR_MS - HOURS - 1) * HOUR_MS;
    data::write(&cluster.http, "team-a", start_ms).await;
    let source = Asked { http: &cluster.http, tenant: "team-a", start_ms };
    let (expected, dir) = (source.digests().await, empty.dir());
    let gate = Gate::before(&cluster.nodes[1].url).await;
    let export = format!("export --signal all --tenant team-a --start {} --url {}", start_ms / 1000 - 86_400, gate.url);

    to_files(dir, &gate, &export).await;
    from_files(dir, &Gate::before(&empty.url).await).await;
    let imported = Asked { http: &empty.http, tenant: "imported", start_ms };
    assert_eq!(imported.digests().await, expected);
    let counts = |query| [("query", query)];
    let classic = imported.json("/api/v1/query_range", &counts("sum(other_native_count)")).await;
    assert_eq!(classic, source.json("/api/v1/query_range", &counts("sum(histogram_count(other_native))")).await);

    to_receiver(dir, &gate, &format!("{export} --to {} --to-header X-Scope-OrgID:sent", empty.url)).await;
    let sent = Asked { tenant: "sent", ..imported };
    assert_eq!(sent.digests().await, expected);
    assert!(sent.stored(".+").await == source.stored(".+").await, "the receiver has other samples");
    let (path, rare) = ("/api/v1/query_exemplars", [("query", "other_rare")]);
    assert_eq!(sent.json(path, &rare).await, source.json(path, &rare).await);
    let mut start = vec![0x18];
    prost::encoding::encode_varint(start_ms as u64, &mut start);
    assert!(sent.stored("other_rare").await.ends_with(&start), "the start timestamp is lost");

    // Eight refusals lead from four metrics to one, from an hour to two minutes, and then to single series.
    gate.refuse(8);
    let flags =
        format!("--start {} --url {} --to {} --to-header X-Scope-OrgID:pieces", start_ms / 1000, gate.url, empty.url);
    let (_, reads) = gate.count(trine(dir, &format!("export --tenant team-a {flags}")), READ).await;
    assert!(reads > 10, "{reads} reads");
    assert!(
        Asked { tenant: "pieces", ..sent }.stored(".+").await == source.stored(".+").await,
        "the pieces have other samples"
    );
    assert_eq!(dir.join("state/trine").read_dir().unwrap().count(), 0, "finished commands leave no position behind");
    nodes_serve_what_the_page_lists(&cluster).await;
    peers::receive(dir, &cluster.url, source).await;
}

fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let paths = [dir.to_owned(), dir.join("traces")]
        .into_iter()
        .flat_map(|dir| dir.read_dir().unwrap())
        .map(|entry| entry.unwrap().path());
    let file = |path: &Path| (path.strip_prefix(dir).unwrap().display().to_string(), std::fs::read(path).unwrap());
    paths.filter(|path| path.is_file()).map(|path| file(&path)).collect()
}

/// An export that is killed in each signal writes the same bytes as one that is not.
async fn to_files(dir: &Path, gate: &Gate, export: &str) {
    let (summary, all) = gate.count(trine(dir, &format!("{export} --output whole")), TRACE).await;
    assert_has(
        &summary,
        &[
            "left out: 1 metric with a name",
            &format!("exported {} lines\nexported 12 traces with 180 spans\n", data::lines_count()),
        ],
    );
    let command = || trine(dir, &format!("{export} --output team-a"));
    for (count, start) in [(3, READ), (2, PAGE), (9, TRACE)] {
        gate.kill_after(command(), count, start).await;
    }
    assert_has(&run(trine(dir, "import team-a --dry-run"), 1).await, &["team-a is an unfinished export"]);
    assert_has(&run(trine(dir, &format!("{export} --output team-a --end -1m")), 1).await, &["is not empty"]);
    let (text, rest) = gate.count(command(), TRACE).await;
    assert!(text.starts_with("continuing the interrupted export") && text.ends_with(&summary), "{text}");
    assert!(rest < all, "{rest} of {all} traces were read again");
    let (killed, whole) = (files(&dir.join("team-a")), files(&dir.join("whole")));
    assert_eq!(killed.keys().collect::<Vec<_>>(), whole.keys().collect::<Vec<_>>());
    assert!(killed == whole, "the files differ");
}

async fn from_files(dir: &Path, gate: &Gate) {
    let command = || trine(dir, &format!("import team-a --tenant imported --rate 20000 --url {}", gate.url));
    for (count, start) in [(1, "POST /loki/api/v1/push"), (2, "POST /api/v1/write"), (1, "POST /v1/traces")] {
        gate.kill_after(command(), count, start).await;
    }
    let (continued, rest) = gate.count(command(), "POST /v1/traces").await;
    let (again, all) = gate.count(command(), "POST /v1/traces").await;
    assert_eq!(
        (continued, rest),
        (format!("{again}continuing the interrupted import; --restart begins anew\n"), all - 1)
    );
    assert_has(&again, &[&format!(" samples, 1 exemplar, {} lines and 180 spans\n", data::lines_count())]);
    let shown = run(trine(dir, "import team-a --dry-run"), 0).await;
    assert_has(&shown, &["team-a/metrics.om", "OpenMetrics", &again.replace("imported", "would import")]);
}

async fn to_receiver(dir: &Path, gate: &Gate, export: &str) {
    for (count, start) in [(3, READ), (2, PAGE), (9, TRACE)] {
        gate.kill_after(trine(dir, export), count, start).await;
    }
    let (text, reads) = gate.count(trine(dir, export), READ).await;
    let samples = (40 * super::scale() + 5) * 360 + 1;
    assert_has(
        &text,
        &[&format!("exported {samples} samples and 2 exemplars\nexported {} lines\n", data::lines_count())],
    );
    assert_eq!(reads, 0);
}
