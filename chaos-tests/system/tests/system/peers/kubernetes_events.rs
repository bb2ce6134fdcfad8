//! Events of Kubernetes become log lines, each version of an event once, whatever happens to the job's owner.
use std::cell::RefCell;
use std::collections::BTreeSet;

use futures::StreamExt;
use jiff::{SignedDuration, Timestamp};
use rustix::process::Signal;
use serde_json::{Value, json};
use trine_test_kit::{ApiServer, Cluster, Http, ScriptedApi, now_ns, until};

use super::{TIMEOUT, data, items, set, settled_cluster, text};
use crate::backup::trine;

const ENABLED: &str = "kubernetes_events.enabled=true";
const JOB: &str = "loki.source.kubernetes_events";
const SHOP: &str = "{job=`loki.source.kubernetes_events`, namespace=`shop`}";
const EVENTS: &str = "/api/v1/namespaces/shop/events";
/// More than two pages of a list.
const FIRST_COUNT: usize = 1100;

/// The events of the namespace `shop`, and each version that the API server has given them.
struct Shop<'a> {
    api: &'a ApiServer,
    versions: RefCell<BTreeSet<u64>>,
}

impl Shop<'_> {
    fn note(&self, stored: Value) -> Value {
        let version = text(&stored["metadata"]["resourceVersion"]).parse().unwrap();
        assert!(self.versions.borrow_mut().insert(version), "{stored}");
        stored
    }

    async fn create(&self, name: &str, fields: Value) -> Value {
        self.note(self.api.post(EVENTS, &event(name, fields)).await)
    }

    async fn create_many(&self, prefix: &str, count: usize) {
        let create = |n: usize| async move {
            self.create(&format!("{prefix}-{n}"), json!({"lastTimestamp": time(0)})).await;
        };
        futures::stream::iter(0..count).for_each_concurrent(8, create).await;
    }

    /// Creates events and updates them within the same second, by `count` and by `series`.
    async fn repeat(&self, prefix: &str) {
        for n in 0..4 {
            let first = micros(0);
            for count in 1..=3 {
                let counted = json!({"count": count, "lastTimestamp": time(0)});
                self.note(self.api.apply(event(&format!("{prefix}-count-{n}"), counted)).await);
                let mut series = reported_at(&first);
                if count > 1 {
                    series["series"] = json!({"count": count, "lastObservedTime": micros(0)});
                }
                self.note(self.api.apply(event(&format!("{prefix}-series-{n}"), series)).await);
            }
        }
    }

    /// Waits until a node has a line for each version. No version may ever have two.
    async fn is_stored_once(&self, node: &Http) {
        let expected = self.versions.borrow().clone();
        until("a line for each version", TIMEOUT, || async {
            let version = |line: &str| line.split_once("eventRV=")?.1.split(' ').next()?.parse::<u64>().ok();
            let lines = lines(node, SHOP).await?;
            let found: BTreeSet<u64> = lines.iter().map(|(_, _, line)| version(line).unwrap()).collect();
            assert_eq!(found.len(), lines.len(), "a version is stored twice");
            let wrong: Vec<_> = expected.symmetric_difference(&found).take(20).collect();
            if wrong.is_empty() { Ok(()) } else { Err(format!("{} lines, differing in {wrong:?}", lines.len())) }
        })
        .await;
    }
}

/// An event about the pod of the same name.
fn event(name: &str, fields: Value) -> Value {
    let mut event = json!({
        "apiVersion": "v1", "kind": "Event", "metadata": {"namespace": "shop", "name": name},
        "involvedObject": {"apiVersion": "v1", "kind": "Pod", "namespace": "shop", "name": name},
        "reason": "BackOff", "type": "Warning", "message": "Back-off restarting failed container",
    });
    for (key, value) in fields.as_object().unwrap() {
        event[key] = value.clone();
    }
    event
}

/// The fields of an event that has only an `eventTime`.
fn reported_at(time: &str) -> Value {
    json!({"eventTime": time, "action": "Pull", "reportingComponent": "kubelet", "reportingInstance": "worker-1"})
}

fn moment(ahead_s: i64) -> Timestamp {
    Timestamp::from_nanosecond(now_ns().into()).unwrap() + SignedDuration::from_secs(ahead_s)
}

fn time(ahead_s: i64) -> String {
    format!("{:.0}", moment(ahead_s))
}

fn micros(ahead_s: i64) -> String {
    format!("{:.6}", moment(ahead_s))
}

/// Returns labels, time and text of the lines of the last two hours.
async fn lines(node: &Http, query: &str) -> Result<Vec<(Value, Timestamp, String)>, String> {
    let (start, end) = (time(-7200), time(60));
    let query = [("query", query), ("start", start.as_str()), ("end", end.as_str()), ("limit", "5000")];
    let answer = data(node, "/loki/api/v1/query_range", &query).await?;
    let mut lines = Vec::new();
    for stream in items(&answer["result"]) {
        for value in items(&stream["values"]) {
            let time = Timestamp::from_nanosecond(text(&value[0]).parse().unwrap()).unwrap();
            lines.push((stream["stream"].clone(), time, text(&value[1]).to_owned()));
        }
    }
    Ok(lines)
}

/// Waits until exactly one node has the job's task, in this state. Returns that node's number and the job's problem.
async fn owner(cluster: &Cluster, state: &str) -> (usize, String) {
    until(&format!("one job that is {state}"), TIMEOUT, || async {
        let all = cluster.http.try_json("/admin/v1/jobs", &[]).await?;
        let is_task = |job: &&Value| job["name"] == "kubernetes_events" && job["tasks"] == 1;
        let nodes = items(&all["nodes"]).iter().enumerate();
        let owners: Vec<_> =
            nodes.filter_map(|(n, node)| Some((n, items(&node["jobs"]).iter().find(is_task)?))).collect();
        match owners[..] {
            [(n, job)] if job["state"] == state => Ok((n, text(&job["problem"]).to_owned())),
            _ => Err(format!("{owners:?}")),
        }
    })
    .await
}

/// Returns the lines that the running nodes have acknowledged for a tenant since their start.
async fn acknowledged(cluster: &Cluster, tenant: &str) -> u64 {
    let ledger = cluster.http.json("/admin/v1/ledger", &[]).await;
    let row = items(&ledger["facts"]).iter().find(|row| row["tenant"] == tenant && row["signal"] == "logs");
    row.and_then(|row| row["acknowledged"].as_u64()).unwrap_or_default()
}

fn lists_count(api: &ApiServer) -> usize {
    api.requests().iter().filter(|request| request.target.ends_with("limit=500") && request.status == 200).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn each_version_of_an_event_is_stored_once_through_failovers() {
    let Some(api) = ApiServer::around_test() else { return };
    api.install_roles("monitoring", &["rbac.monitors=true"]).await;
    api.mount_account("monitoring", "trine").await;
    api.add_namespace("shop").await;
    let shop = Shop { api: &api, versions: RefCell::default() };
    shop.create_many("first", FIRST_COUNT).await;
    let mut cluster = settled_cluster(&[ENABLED, "cluster.shards=2"]).await;

    the_job_fails_until_the_chart_gives_it_the_right(&shop, &cluster).await;
    lines_have_the_form_of_alloy_and_text_stays_text(&shop, &cluster.http).await;
    a_successor_continues_without_a_list(&shop, &mut cluster).await;
    an_old_owner_that_runs_on_adds_nothing(&shop, &mut cluster).await;
    a_refused_write_is_repeated(&shop, &cluster).await;
    a_forgotten_version_leads_to_a_list_of_the_newer_events(&shop, &mut cluster).await;
    a_second_list_adds_nothing_to_sealed_and_split_shards(&shop, &mut cluster).await;
    trine(&cluster, "admin ledger --verify", 0, &[]).await;
}

async fn the_job_fails_until_the_chart_gives_it_the_right(shop: &Shop<'_>, cluster: &Cluster) {
    let (_, problem) = owner(cluster, "failing").await;
    assert!(problem.contains("answered 403") && problem.contains("kubernetesEvents.enabled"), "{problem}");
    shop.api.install_roles("monitoring", &["kubernetesEvents.enabled=true"]).await;
    shop.is_stored_once(&cluster.http).await;
    owner(cluster, "running").await;
}

async fn lines_have_the_form_of_alloy_and_text_stays_text(shop: &Shop<'_>, node: &Http) {
    let (message, reason) = ("<img src=x onerror=a()> \"\\\n\u{1b}[2J\u{202e} type=Normal {{.}}", "A b=\"c\" count=9");
    let source = json!({"component": "kubelet", "host": "worker-1"});
    let plain = shop.create("plain", json!({"count": 2, "lastTimestamp": time(-600), "source": source})).await;
    shop.create("hostile", json!({"message": message, "reason": reason})).await;
    shop.create("long", json!({"message": "\u{1}".repeat(200_000)})).await;
    let ahead = shop.create("ahead", json!({"lastTimestamp": time(86_400)})).await;
    let behind = shop.create("behind", json!({"lastTimestamp": "2001-01-01T00:00:00Z"})).await;
    let regarding = json!({"kind": "Pod", "namespace": "shop", "name": "new"});
    let new = json!({
        "metadata": {"name": "new"}, "regarding": regarding, "eventTime": micros(-5), "note": "assigned", "action": "Binding",
        "reason": "Scheduled", "type": "Normal", "reportingController": "default-scheduler", "reportingInstance": "a",
    });
    let new = shop.note(shop.api.post("/apis/events.k8s.io/v1/namespaces/shop/events", &new).await);
    let of_node = json!({"metadata": {"name": "node"}, "involvedObject": {"kind": "Node", "name": "worker-1"}});
    shop.api.post("/api/v1/namespaces/default/events", &of_node).await;
    shop.is_stored_once(node).await;

    let line = async |name: &str| {
        let query = format!("{{job=`{JOB}`}} | logfmt | name=`{name}`");
        until(name, TIMEOUT, || async { lines(node, &query).await?.pop().ok_or_else(String::new) }).await
    };
    let (labels, _, found) = line("plain").await;
    let version = text(&plain["metadata"]["resourceVersion"]);
    let expected = format!(
        "name=plain kind=Pod objectAPIversion=v1 eventRV={version} sourcecomponent=kubelet sourcehost=worker-1 \
         reason=BackOff type=Warning count=2 msg=\"Back-off restarting failed container\" "
    );
    assert_eq!((found, text(&labels["instance"])), (expected, "loki.source.kubernetes_events.trine"));
    let (labels, ..) = line("hostile").await;
    assert_eq!(["msg", "reason", "type", "count"].map(|name| text(&labels[name])), [message, reason, "Warning", ""]);
    assert!(line("worker-1").await.0["namespace"].is_null());
    for (name, time) in [
        ("plain", &plain["lastTimestamp"]),
        ("new", &new["eventTime"]),
        ("ahead", &ahead["metadata"]["creationTimestamp"]),
        ("behind", &behind["metadata"]["creationTimestamp"]),
    ] {
        assert_eq!(line(name).await.1, text(time).parse::<Timestamp>().unwrap(), "{name}");
    }
}

/// A list would have only the last version of each event.
async fn a_successor_continues_without_a_list(shop: &Shop<'_>, cluster: &mut Cluster) {
    let lists_before = lists_count(shop.api);
    for round in 0..2 {
        let (killed, _) = owner(cluster, "running").await;
        shop.repeat(&format!("before-{round}")).await;
        cluster.kill(killed);
        shop.repeat(&format!("between-{round}")).await;
        shop.is_stored_once(&cluster.nodes[(killed + 1) % 3].http).await;
        tokio::join!(cluster.start_missing(), async { shop.repeat(&format!("after-{round}")).await });
        shop.is_stored_once(&cluster.nodes[killed].http).await;
    }
    assert_eq!(lists_count(shop.api), lists_before);
}

/// The paused node still has its watch, with all events that its successor stores meanwhile.
async fn an_old_owner_that_runs_on_adds_nothing(shop: &Shop<'_>, cluster: &mut Cluster) {
    let (paused, _) = owner(cluster, "running").await;
    shop.repeat("awake").await;
    cluster.program(paused).signal(Signal::STOP);
    shop.repeat("paused").await;
    shop.is_stored_once(&cluster.nodes[(paused + 1) % 3].http).await;
    cluster.program(paused).signal(Signal::CONT);
    shop.repeat("resumed").await;
    owner(cluster, "running").await;
    shop.is_stored_once(&cluster.nodes[paused].http).await;
}

async fn a_refused_write_is_repeated(shop: &Shop<'_>, cluster: &Cluster) {
    set(cluster, "default", json!({"logs.ingestion_rate_mb": "0.001", "logs.ingestion_burst_size_mb": "0.001"})).await;
    let failures_count = async || {
        let all = cluster.http.json("/admin/v1/jobs", &[]).await;
        let jobs = items(&all["nodes"]).iter().flat_map(|node| items(&node["jobs"]));
        jobs.filter(|job| job["name"] == "kubernetes_events").filter_map(|job| job["failures"].as_u64()).sum::<u64>()
    };
    let (failures, round) = (failures_count().await, RefCell::new(0));
    until("a refused write", TIMEOUT, || async {
        shop.create_many(&format!("limited-{}", round.replace_with(|round| *round + 1)), 4).await;
        if failures_count().await > failures { Ok(()) } else { Err(String::new()) }
    })
    .await;
    set(cluster, "default", json!({"logs.ingestion_rate_mb": "4", "logs.ingestion_burst_size_mb": "6"})).await;
    shop.is_stored_once(&cluster.http).await;
}

async fn a_forgotten_version_leads_to_a_list_of_the_newer_events(shop: &Shop<'_>, cluster: &mut Cluster) {
    let lists_before = lists_count(shop.api);
    (0..3).for_each(|n| cluster.kill(n));
    shop.create_many("unwatched", 10).await;
    // The API server compacts the history of its etcd like this, every five minutes.
    let body = json!({"revision": shop.versions.borrow().last(), "physical": true}).to_string();
    Http::new("http://127.0.0.1:2379").post("/v3/kv/compaction", &[], body.into()).await.success().unwrap();
    cluster.start_missing().await;
    shop.is_stored_once(&cluster.http).await;
    assert!(lists_count(shop.api) > lists_before);
    let count = acknowledged(cluster, "default").await;
    assert!(count < FIRST_COUNT as u64, "{count} lines were written again");
}

/// Another tenant takes the position, so the first one gets all events again afterwards.
async fn a_second_list_adds_nothing_to_sealed_and_split_shards(shop: &Shop<'_>, cluster: &mut Cluster) {
    cluster.settle().await;
    cluster.flush().await;
    for shard in 0..2 {
        trine(cluster, &format!("admin split {shard}"), 0, &[]).await;
    }
    shop.repeat("split").await;
    shop.is_stored_once(&cluster.http).await;
    for tenant in ["other", "default"] {
        cluster.set(&[&format!("kubernetes_events.tenant={tenant}")]);
        let before = shop.api.requests().len();
        cluster.crash().await;
        // The position is saved between the last page of the list and the watch.
        until("a list and a watch", TIMEOUT, || async {
            let requests = shop.api.requests().split_off(before);
            let mut later = requests.iter().skip_while(|request| !request.target.contains("continue="));
            if later.any(|request| request.verb == "watch") { Ok(()) } else { Err(format!("{requests:?}")) }
        })
        .await;
        assert!(acknowledged(cluster, tenant).await > FIRST_COUNT as u64, "{tenant}");
    }
    shop.is_stored_once(&cluster.http).await;
}

/// A page is stored before the next one is requested, so the job never holds more than one.
#[tokio::test]
async fn a_hundred_thousand_events_are_stored_page_by_page() {
    const PAGES: u64 = 200;
    let api = ScriptedApi::start().await;
    let cluster = Cluster::one(&[ENABLED, &format!("kubernetes_events.kubeconfig_file={:?}", api.kubeconfig)]).await;
    let count = async || {
        let query = format!("sum(count_over_time({{job=`{JOB}`}}[1h]))");
        let answer = data(&cluster.http, "/loki/api/v1/query", &[("query", &query)]).await.unwrap();
        text(&answer["result"][0]["value"][1]).parse::<u64>().unwrap_or_default()
    };
    let seen = time(-60);
    for page in 0..PAGES {
        let call = api.expect(&if page == 0 { "limit=500".to_owned() } else { format!("500&continue={page}") }).await;
        if page % 50 == 1 {
            assert_eq!(count().await, page * 500);
        }
        let event = |n: u64| {
            let metadata = json!({"resourceVersion": (page * 500 + n).to_string()});
            json!({"metadata": metadata, "involvedObject": {"namespace": format!("n{}", n % 7)}, "lastTimestamp": seen})
        };
        let next = if page + 1 < PAGES { (page + 1).to_string() } else { String::new() };
        let events: Value = (1..=500).map(event).collect();
        call.answer(200, &json!({"metadata": {"resourceVersion": "100000", "continue": next}, "items": events})).await;
    }
    api.expect("limit=1").await.answer(200, &json!({"metadata": {"resourceVersion": "100000"}, "items": []})).await;
    api.expect_watch(100_000).await;
    assert_eq!(count().await, 100_000);
}
