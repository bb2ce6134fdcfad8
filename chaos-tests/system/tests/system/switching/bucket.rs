//! `trine import s3://…` reads blocks of promtool from a real store. Their `meta.json` has the fields of Mimir or Thanos.
//!
//! The folder `copy` has the same files as the bucket, and must give the same results.
use std::fmt::Write as _;
use std::io::Write as _;
use std::ops::Range;
use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::task::block_in_place;
use trine_bucket::{Bucket, Client, Variables};
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_test_kit::Cluster;

use super::prometheus::{midnight_ms, write};
use super::source::{Fault, Source, assert_has, counts_by_day, run, trine};
use crate::buckets::proxy::Proxy;
use crate::buckets::store::{SECRET, Store, USER};
use crate::harness::start_nginx;
use crate::moving::blocks::make_blocks;
use crate::moving::data::HOUR_MS;

/// Samples of a series in a block: one a minute, whose value is the number of that minute.
const SAMPLES: u64 = 120;

/// An empty bucket behind a proxy, and an empty node.
struct Move {
    node: Cluster,
    store: Store,
    proxy: Proxy,
    bucket: Bucket,
    /// Start of the window 0, which has the two hours before a midnight.
    start_ms: i64,
}

impl Move {
    async fn new(settings: &[&str]) -> Self {
        let store = Store::start();
        let client = Client::new(&store.config, Variables::default(), 0).unwrap().unwrap();
        let bucket = Bucket::new(&client, client.home().clone()).unwrap();
        let proxy = Proxy::start(store.address);
        Self { node: Cluster::one(settings).await, store, proxy, bucket, start_ms: midnight_ms() - 2 * HOUR_MS }
    }

    /// Uploads a block with one window of some pods.
    fn upload(&self, number: u64, (window, pods): (u64, Range<u64>), sources: &[u64], thanos: Value) {
        let mut text = String::new();
        for pod in pods {
            for minute in window * SAMPLES..(window + 1) * SAMPLES {
                writeln!(text, "load{{pod=\"{pod:02}\",site=\"own\"}} {minute} {}", self.time_ms(minute) / 1000)
                    .unwrap();
            }
        }
        self.upload_lines(number, text, sources, thanos);
    }

    /// Uploads a block with a counter for each of some labels. It rises by 1 a minute for an hour, from the `start` on.
    fn upload_counters(&self, number: u64, counters: &[&str], (start_ms, start): (i64, i64), thanos: Value) {
        let mut text = String::new();
        for counter in counters {
            for minute in 0..60 {
                writeln!(text, "{counter} {} {}", start + minute, start_ms / 1000 + minute * 60).unwrap();
            }
        }
        self.upload_lines(number, text, &[number], thanos);
    }

    fn upload_lines(&self, number: u64, text: String, sources: &[u64], thanos: Value) {
        make_blocks(self.node.dir(), text, &id(number));
        let mut made = self.node.dir().join(id(number)).read_dir().unwrap().map(|entry| entry.unwrap().path());
        let dir = made.find(|dir| dir.join("index").exists()).unwrap();
        let read = |name| std::fs::read(dir.join(name)).unwrap();
        let mut meta: Value = serde_json::from_slice(&read("meta.json")).unwrap();
        meta["ulid"] = id(number).into();
        meta["compaction"]["sources"] = sources.iter().map(|source| id(*source)).collect();
        meta["thanos"] = thanos;
        ["chunks/000001", "index"].into_iter().for_each(|name| self.put(number, name, &read(name)));
        self.put(number, "meta.json", meta.to_string().as_bytes());
    }

    fn time_ms(&self, minute: u64) -> i64 {
        self.start_ms + minute as i64 * 60_000
    }

    fn put(&self, number: u64, name: &str, bytes: &[u8]) {
        let file = self.node.dir().join("copy").join(id(number)).join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, bytes).unwrap();
        block_in_place(|| {
            let mut upload = self.bucket.create(&format!("{}/{name}", id(number))).unwrap();
            upload.write_all(bytes).unwrap();
            upload.finish().unwrap();
        });
    }

    fn remove(&self, number: u64, name: &str) {
        std::fs::remove_file(self.node.dir().join("copy").join(id(number)).join(name)).unwrap();
        block_in_place(|| self.bucket.remove(&format!("{}/{name}", id(number))).unwrap());
    }

    fn import_from(&self, url: &str, flags: &str) -> Command {
        let config = &self.store.config;
        let endpoint = config.endpoint.replace(&self.store.address.to_string(), &self.proxy.server.address.to_string());
        let line = format!(
            "import {url} --object-store endpoint={endpoint} --object-store account={} {flags}",
            config.account
        );
        let mut command = trine(self.node.dir(), line.trim_end());
        command.envs([("AWS_ACCESS_KEY_ID", USER), ("AWS_SECRET_ACCESS_KEY", SECRET), ("AZURE_STORAGE_KEY", SECRET)]);
        command.env("TRINE_URL", &self.node.url);
        command
    }

    fn import(&self, flags: &str) -> Command {
        self.import_from(&self.store.config.url, flags)
    }

    fn import_path(&self, path: &str, flags: &str) -> Command {
        trine(self.node.dir(), format!("import {path} --url {} {flags}", self.node.url).trim_end())
    }

    /// The imports of the bucket and of its copy, each with its tenant.
    fn both(&self, flags: &str) -> [(&'static str, Command); 2] {
        [
            ("bucket", self.import(&format!("--tenant bucket {flags}"))),
            ("copy", self.import_path("./copy", &format!("--tenant copy {flags}"))),
        ]
    }

    /// Labels and value of each series of an answer.
    async fn ask(&self, tenant: &str, query: &str, time_ms: i64) -> Vec<(Value, f64)> {
        let query = [("query", query), ("time", &(time_ms / 1000).to_string())];
        let answer = self.node.http.get_with("/api/v1/query", &query, &[("x-scope-orgid", tenant)]).await.json();
        let pair = |it: &Value| (it["metric"].clone(), it["value"][1].as_str().unwrap().parse().unwrap());
        let mut all: Vec<(Value, f64)> = answer["data"]["result"].as_array().unwrap().iter().map(pair).collect();
        all.sort_by_key(|(labels, _)| labels.to_string());
        all
    }

    /// Checks that the node has exactly the first windows of the first pods.
    async fn assert_stored(&self, windows: u64, pods: u64, site: &str) {
        let sample = |minute| json!([self.time_ms(minute) / 1000, minute.to_string()]);
        let values: Value = (0..windows * SAMPLES).map(sample).collect();
        let series = |pod: u64| {
            let mut labels = json!({"__name__": "load", "pod": format!("{pod:02}"), "site": site});
            if site != "own" {
                labels["exported_site"] = "own".into();
            }
            json!({"metric": labels, "values": values})
        };
        let answer = self.node.http.json("/api/v1/query", &[("query", "load[5d]")]).await;
        assert_eq!(answer["data"]["result"], (0..pods).map(series).collect::<Value>());
    }
}

fn id(number: u64) -> String {
    format!("01J{number:023}")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_blocks_of_mimir_arrive_once_through_ten_kills() {
    let it = Move::new(&[]).await;
    let ingester = || json!({"labels": {"__org_id__": "team-a"}});
    let shard = |name: &str| json!({"labels": {"__compactor_shard_id__": name}});
    // The first window is split, the second one is being split, and the third one has two replicas.
    it.upload(1, (0, 0..20), &[1], ingester());
    it.upload(2, (0, 0..10), &[1], shard("1_of_2"));
    it.upload(3, (0, 10..20), &[1], shard("2_of_2"));
    it.upload(4, (1, 0..20), &[4], ingester());
    it.upload(5, (1, 0..10), &[4], shard("1_of_2"));
    it.upload(6, (1, 10..30), &[4], shard("2_of_2"));
    it.remove(6, "meta.json");
    it.upload(7, (2, 0..20), &[7], ingester());
    it.upload(8, (2, 5..15), &[8], ingester());
    it.upload(9, (2, 30..40), &[7, 8], ingester());
    it.put(9, "deletion-mark.json", b"{}");
    let labels = [("__name__", "load"), ("pod", "03"), ("site", "own")];
    let hour = (90..150).map(|minute| TimeSeries::of(&labels, minute as f64, it.time_ms(minute)));
    write(&it.node.http, &WriteRequest::of(hour.collect())).await;

    let gate = Source::before(&it.node.url).await;
    let temporary = tempfile::tempdir().unwrap();
    let import = || {
        let mut command = it.import(&format!("--url {} --rate 3300", gate.url));
        command.env("TMPDIR", temporary.path()).env("TRINE_TOKEN", "only-for-trine");
        command
    };
    for _ in 0..10 {
        // Three requests ask about the cluster, and each write comes after a read of its series.
        gate.kill_after(import(), 5).await;
    }
    let text = run(import(), 0).await;
    assert_has(
        &text,
        &[
            "found 6 blocks to read",
            "skipped: 1 block that is compacted into others",
            "skipped: 1 block with a deletion mark",
            "skipped: 1 block without meta.json",
            "imported 9600 samples",
            "counts leave out 2 blocks",
        ],
    );
    assert_eq!(counts_by_day(&text), [[20 * SAMPLES; 2], [40 * SAMPLES; 2]]);
    it.assert_stored(3, 20, "own").await;
    assert_eq!(temporary.path().read_dir().unwrap().count(), 0);
    let of_copy = run(it.import_path("copy", "--tenant copy"), 0).await;
    assert!(of_copy.lines().take(6).eq(text.lines().take(6)), "{of_copy}");
    assert_eq!(counts_by_day(&of_copy), counts_by_day(&text));

    let requests = gate.requests();
    // A write has seven series, and no run repeats one.
    assert_eq!(requests.iter().filter(|request| request.target == "/api/v1/write").count(), 14);
    assert!(requests.iter().all(|request| request.header("authorization") == Some("Bearer only-for-trine")));
    for request in it.proxy.server.requests() {
        assert!(request.method == "GET" && !format!("{request:?}").contains("only-for-trine"), "{request:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_blocks_of_thanos_get_their_external_labels() {
    let it = Move::new(&[]).await;
    let thanos = |replica: &str, step_ms: u64| json!({"labels": {"site": "east", "replica": replica}, "downsample": {"resolution": step_ms}});
    it.upload(1, (0, 0..3), &[1], thanos("a", 0));
    it.upload(2, (0, 2..4), &[2], thanos("b", 0));
    it.upload(3, (0, 8..9), &[1], thanos("a", 300_000));
    let text = run(it.import("--dry-run"), 0).await;
    assert_has(
        &text,
        &[
            "skipped: 1 downsampled block",
            "replica=\"b\",site=\"east\"",
            "would import 600 samples",
            "--drop-label replica merges",
        ],
    );
    assert_has(&run(it.import("--drop-label replika"), 2).await, &["\"replika\" is no external label"]);
    assert_has(&run(it.import("--match load"), 2).await, &["\"__name__\" is no external label"]);
    for (flags, series) in
        [("--tenant both", [5, 5]), ("--tenant one --match {replica!=\"a\"}", [2, 2]), ("--drop-label replica", [3, 4])]
    {
        assert_eq!(counts_by_day(&run(it.import(flags), 0).await), [series.map(|count| count * SAMPLES)], "{flags}");
    }
    it.assert_stored(1, 4, "east").await;

    let gate = Source::before(&it.node.url).await;
    gate.fault(|request| (request.target == "/api/v1/read").then_some(Fault::Edit(|answer| answer.body.clear())));
    assert_has(
        &run(it.import(&format!("--url {}", gate.url)), 1).await,
        &["Trine has fewer samples than the bucket on 1 day"],
    );
}

fn of_cluster(name: &str, step_ms: u64) -> Value {
    json!({"labels": {"cluster": name}, "downsample": {"resolution": step_ms}})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_bucket_gives_the_series_of_the_bucket() {
    let it = Move::new(&[]).await;
    let orders = "orders_total{job=\"shop\"}";
    let databases = ["pg_up{cluster=\"db1\"}", "pg_up{cluster=\"db2\"}"];
    it.upload_counters(1, &[orders, databases[0], databases[1]], (it.start_ms, 0), of_cluster("eu", 0));
    it.upload_counters(2, &[orders], (it.start_ms + 7_000, 5_000), of_cluster("us", 0));
    it.upload_counters(3, &[orders], (it.start_ms, 0), of_cluster("marked", 0));
    it.put(3, "deletion-mark.json", b"{}");
    it.put(4, "chunks/000001", b"an upload has broken off");
    let copy = it.node.dir().join("copy");
    std::fs::create_dir(copy.join("markers")).unwrap();
    for name in ["bucket-index.json", "markers/3-deletion-mark.json", "README"] {
        std::fs::write(copy.join(name), "{\"version\": 2}").unwrap();
    }

    let end_ms = it.start_ms + HOUR_MS - 1_000;
    for (tenant, import) in it.both("") {
        let text = run(import, 0).await;
        assert_has(&text, &["1 block with a deletion mark", "1 block without meta.json", "to exported_cluster"]);
        assert_eq!(counts_by_day(&text), [[240; 2]]);
        let increases = it.ask(tenant, "round(sum by (cluster) (increase(orders_total[1h])))", end_ms).await;
        assert_eq!(increases, [(json!({"cluster": "eu"}), 60.0), (json!({"cluster": "us"}), 60.0)]);
        let of_database = |name: &str| (json!({"cluster": "eu", "exported_cluster": name}), 60.0);
        assert_eq!(it.ask(tenant, "count_over_time(pg_up[2h])", end_ms).await, ["db1", "db2"].map(of_database));
    }
    for path in [format!("file://{}", copy.display()), "file://copy".to_owned()] {
        let text = run(it.import_path(&path, "--tenant us --match {cluster=\"us\"}"), 0).await;
        assert_eq!(counts_by_day(&text), [[60; 2]]);
    }
    let mut without_tmp = it.import("--dry-run --temp-dir .");
    without_tmp.env("TMPDIR", "absent");
    assert_has(&run(without_tmp, 0).await, &["would import 240 samples"]);

    // Files beside blocks are imported, too, and a block must have the samples that it counts.
    std::fs::write(copy.join("more.om"), format!("more 1 {}\n# EOF\n", end_ms / 1000)).unwrap();
    assert_has(&run(it.import_path("copy", ""), 0).await, &["imported 1 sample,", "imported 240 samples"]);
    assert_has(&run(it.import_path("copy", "--drop-label cluster"), 2).await, &["do not apply to files"]);
    let mut meta: Value = serde_json::from_slice(&std::fs::read(copy.join(id(2)).join("meta.json")).unwrap()).unwrap();
    meta["stats"]["numSamples"] = 61.into();
    it.put(2, "meta.json", meta.to_string().as_bytes());
    for (_, import) in it.both("") {
        assert_has(&run(import, 1).await, &["meta.json counts 61 samples, but the chunks have 60"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_that_exists_only_downsampled_is_missing_for_its_labels() {
    let it = Move::new(&[]).await;
    let day = |number: i64| (it.start_ms - (5 - number) * 24 * HOUR_MS, 0);
    let blocks = [
        ("eu", 0, 0),
        ("eu", 0, 300_000),
        ("eu", 2, 0),
        ("us", 1, 0),
        ("us", 2, 300_000),
        ("us", 3, 0),
        ("us", 4, 3_600_000),
    ];
    for (number, (cluster, start, step_ms)) in (1..).zip(blocks) {
        it.upload_counters(number, &["up"], day(start), of_cluster(cluster, step_ms));
    }
    let warning = |number: i64| {
        let start = jiff::Timestamp::from_millisecond(day(number).0).unwrap();
        format!("the data of {{cluster=\"us\"}} from {start} to ")
    };
    for flags in ["", "--dry-run", "--drop-label cluster"] {
        for (_, import) in it.both(flags) {
            let text = run(import, 1).await;
            assert_has(&text, &[&warning(2), &warning(4), " 240 samples", "2 ranges that exist only downsampled"]);
        }
    }
    run(it.import("--match {cluster=\"eu\"}"), 0).await;
    run(it.import(&format!("--end {}", day(2).0 / 1000 - 1)), 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn folders_that_would_merge_tenants_or_hide_a_block_are_named() {
    let it = Move::new(&[]).await;
    (1..=2).for_each(|number| it.upload(number, (0, 0..1), &[number], json!({})));
    (3..=4).for_each(|number| it.upload(number, (number, 0..1), &[number], Value::Null));
    it.remove(4, "meta.json");
    for (number, folder) in [(1, "mimir/team-a"), (2, "mimir/team-b"), (3, "snapshot"), (4, "snapshot")] {
        let (dir, block) = (it.node.dir(), id(number));
        std::fs::create_dir_all(dir.join(folder)).unwrap();
        std::fs::rename(dir.join("copy").join(&block), dir.join(folder).join(&block)).unwrap();
    }
    assert_has(&run(it.import_path("mimir", ""), 1).await, &["mimir/team-a", "mimir/team-b", "its own --tenant"]);
    run(it.import_path("mimir/team-a", ""), 0).await;
    assert_has(&run(it.import_path("snapshot", ""), 1).await, &["imported 120 samples", "4/meta.json does not exist"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_may_only_write_imports_a_folder_with_a_warning() {
    let it = Move::new(&[]).await;
    it.upload(1, (0, 0..1), &[1], Value::Null);
    let directives = format!("location = /api/v1/write {{ proxy_pass {}; }} location / {{ return 403; }}", it.node.url);
    let (proxy, _nginx) = start_nginx(&directives, it.node.dir()).await;
    let shown = run(trine(it.node.dir(), &format!("import copy --url {}", proxy.base())), 0).await;
    assert_has(&shown, &["imported 120 samples", "not counted, because this client may not read"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_and_a_compaction_during_the_import_lose_nothing() {
    let it = Move::new(&[]).await;
    it.upload(1, (0, 0..3), &[1], json!({}));
    it.upload(2, (0, 2..4), &[2], json!({}));
    it.proxy.faults().outage = Some("2/chunks/");
    let mut child =
        it.import("--object-store timeout_s=1").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    while !notes.next_line().await.unwrap().unwrap().contains("503 SlowDown") {}
    it.upload(3, (0, 0..4), &[1, 2], json!({}));
    ["meta.json", "index", "chunks/000001"].into_iter().for_each(|name| it.remove(2, name));
    it.proxy.faults().outage = None;
    let done = child.wait_with_output().await.unwrap();
    assert_has(&notes.next_line().await.unwrap().unwrap(), &["2 was deleted meanwhile"]);
    assert!(done.status.success(), "{done:?}");
    assert_eq!(counts_by_day(&String::from_utf8_lossy(&done.stdout)), [[3 * SAMPLES, 4 * SAMPLES]]);
    it.assert_stored(1, 4, "own").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_and_mistakes_are_named() {
    let mut it = Move::new(&["storage.retention_s=432000"]).await;
    (0..4).for_each(|number| it.upload(number, (number, 0..2), &[number], json!({})));
    it.put(1, "meta.json", b"{\"minTime\":");
    it.remove(2, "index");
    it.remove(3, "chunks/000001");
    assert_has(
        &run(it.import(""), 1).await,
        &[
            "1/meta.json: EOF",
            "2: index: the object does not exist",
            "3: chunks/000001, byte 8",
            "missing: 2 blocks that cannot be read",
            "missing: 2 damaged chunks",
        ],
    );
    it.assert_stored(1, 2, "own").await;

    let with = |variables: &[&str], value: &str| {
        let mut command = it.import("");
        command.envs(variables.iter().map(|name| (name, value)));
        command
    };
    for (command, status, part) in [
        (
            it.import_from(it.store.config.url.trim_end_matches("/trine"), ""),
            1,
            "no blocks, but folders such as [\"trine\"]",
        ),
        (it.import_from("s3://id:hush@telemetry", ""), 2, "keys and options belong in --object-store"),
        (it.import("--object-store secret=hush"), 2, "secret_access_key_file"),
        (it.import("--start -1h --match {a=\"b\""), 2, "--match {a="),
        (it.import("more.om"), 2, "the only PATH"),
        (it.import_from("more.om", ""), 2, "do not apply to files"),
        (with(&["AWS_SECRET_ACCESS_KEY", "AZURE_STORAGE_KEY"], "hush"), 1, "answered 403"),
        (with(&["TMPDIR"], "absent"), 1, "set TMPDIR"),
        (it.import("--temp-dir absent"), 1, "in \"absent\": No such file"),
    ] {
        let text = run(command, status).await;
        assert!(text.contains(part) && !text.contains("hush"), "{part}: {text}");
    }

    it.start_ms -= 240 * HOUR_MS;
    it.upload(4, (0, 0..1), &[4], json!({}));
    assert_has(&run(it.import(""), 1).await, &["the retention of metrics is 5d, so nothing was imported"]);
}
