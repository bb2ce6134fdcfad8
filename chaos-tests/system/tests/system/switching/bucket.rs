//! `trine import s3://…` reads blocks of promtool from a real store. Their `meta.json` has the fields of Mimir or Thanos.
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
        block_in_place(|| {
            let mut upload = self.bucket.create(&format!("{}/{name}", id(number))).unwrap();
            upload.write_all(bytes).unwrap();
            upload.finish().unwrap();
        });
    }

    fn remove(&self, number: u64, name: &str) {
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

    /// Checks that the node has exactly the first windows of the first pods.
    async fn assert_stored(&self, windows: u64, pods: u64, site: &str) {
        let sample = |minute| json!([self.time_ms(minute) / 1000, minute.to_string()]);
        let values: Value = (0..windows * SAMPLES).map(sample).collect();
        let series =
            |pod| json!({"metric": {"__name__": "load", "pod": format!("{pod:02}"), "site": site}, "values": values});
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
        gate.kill_after(import(), 2).await;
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
    ] {
        let text = run(command, status).await;
        assert!(text.contains(part) && !text.contains("hush"), "{part}: {text}");
    }

    it.start_ms -= 240 * HOUR_MS;
    it.upload(4, (0, 0..1), &[4], json!({}));
    assert_has(&run(it.import(""), 1).await, &["the retention of metrics is 5d, so nothing was imported"]);
}
