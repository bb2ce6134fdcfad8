//! Imports from a source that limits, throttles, cuts or fails. A tenant of the node stands in for Loki, behind a proxy.
use serde_json::{Value, json};
use tokio::process::Command;
use trine_test_kit::Cluster;

use super::data::{Lines, SECOND_NS};
use super::{import_line, midnight_ms};
use crate::switching::source::{Answer, Fault, Request, Source, assert_has, counts_by_day, run, trine};

struct Scene {
    node: Cluster,
    old: Source,
    lines: Lines,
    midnight_ms: i64,
}

impl Scene {
    async fn new() -> Self {
        let node = Cluster::one(&[]).await;
        let midnight_ms = midnight_ms();
        // A page that begins at the next whole second has the lines of this time again.
        let lines =
            Lines([Lines::steady(midnight_ms, 720).0, Lines::crowd(midnight_ms, -3000 * SECOND_NS - 1, 90).0].concat());
        lines.push(&node.http, "old").await;
        Self { old: Source::before(&node.url).await, node, lines, midnight_ms }
    }

    fn import(&self, tenant: &str) -> Command {
        let line = import_line(&self.old.url, &self.node.url, self.midnight_ms);
        trine(self.node.dir(), &format!("{line} --from-tenant old --tenant {tenant}"))
    }

    /// An import into the tenant `default`, whose range is in `more`.
    fn import_with(&self, more: &str) -> Command {
        let line = format!("import --from-loki {} --from-tenant old --url {} {more}", self.old.url, self.node.url);
        trine(self.node.dir(), &line)
    }

    /// More flags may follow the tenant.
    async fn assert_complete(&self, tenant: &str) {
        assert_eq!(counts_by_day(&run(self.import(tenant), 0).await), self.lines.by_day());
        self.lines.assert_stored(&self.node, tenant.split(' ').next().unwrap()).await;
    }
}

fn number(request: &Request, name: &str) -> Option<i64> {
    request.parameter(name)?.parse().ok()
}

/// The times that a request for lines asks for.
fn window(request: &Request) -> Option<std::ops::Range<i64>> {
    number(request, "limit").and(Some(number(request, "start")?..number(request, "end")?))
}

/// Keeps the oldest lines of a page, and says nothing about the others.
fn keep_oldest<const COUNT: usize>(answer: &mut Answer) {
    let mut json: Value = serde_json::from_slice(&answer.body).unwrap();
    let mut single = Vec::new();
    for stream in json["data"]["result"].as_array().unwrap() {
        let values = stream["values"].as_array().unwrap();
        single.extend(values.iter().map(|value| json!({"stream": stream["stream"], "values": [value]})));
    }
    single.sort_by_key(|stream| stream["values"][0][0].to_string());
    json["data"]["result"] = single.into_iter().take(COUNT).collect();
    answer.body = json.to_string().into();
}

fn warn(answer: &mut Answer) {
    answer.body =
        json!({"status": "success", "warnings": ["a store is down"], "data": {"result": []}}).to_string().into();
}

/// The answer of Loki to a query that finds nothing.
fn nothing() -> Fault {
    Fault::Status(200, json!({"status": "success", "data": {"result": []}}).to_string())
}

fn add_warnings(answer: &mut Answer, warnings: &[&str]) {
    let mut json: Value = serde_json::from_slice(&answer.body).unwrap();
    json["warnings"] = json!(warnings);
    answer.body = json.to_string().into();
}

#[tokio::test]
async fn a_loki_that_guards_its_own_streams_is_read_completely() {
    let scene = Scene::new().await;
    Lines::of_loki(scene.midnight_ms).push(&scene.node.http, "old").await;
    // So do Loki 3.5 and later, whatever the operator of the matcher is.
    scene.old.fault(|request| {
        let query = request.parameter("query")?;
        (query.contains("__aggregated_metric__") || query.contains("__pattern__")).then(nothing)
    });
    let text = run(scene.import("all"), 0).await;
    assert_has(&text, &[" 810 lines and", "left out: 3 lines of Loki's own statistics"]);
    assert!(!text.contains("warning"), "{text}");
    assert_eq!(counts_by_day(&text), scene.lines.by_day());
    scene.lines.assert_stored(&scene.node, "all").await;
    assert_has(&run(scene.import("some --match {pod=\"a\",__pattern__=\"\"}"), 0).await, &[" 360 lines and"]);

    let text = run(scene.import("own --match {__pattern__=\"shop\"}"), 1).await;
    assert_has(&text, &["not proven: ", "Loki lists labels, but its queries return no line"]);
}

#[tokio::test]
async fn equal_counts_prove_nothing_if_the_index_has_more() {
    let scene = Scene::new().await;
    scene.old.fault(|request| request.parameter("query").map(|_| nothing()));
    let text = run(scene.import("none"), 1).await;
    assert_eq!(counts_by_day(&text), [[0; 2]; 2]);
    assert_has(&text, &["Loki lists labels, but its queries return no line", "may lack data of Loki on 2 days"]);

    let is_series = |request: &Request| request.target.starts_with("/loki/api/v1/series");
    let absent = || Fault::Status(404, String::new());
    scene.old.fault(move |request| is_series(request).then(absent).or(request.parameter("query").map(|_| nothing())));
    assert_has(&run(scene.import("none"), 1).await, &["the list of streams is not checked", "Loki lists labels"]);

    let cut_list = Fault::Status(200, json!({"status": "success", "data": ["pod"]}).to_string());
    scene.old.fault(move |request| request.target.starts_with("/loki/api/v1/labels").then(|| cut_list.clone()));
    let text = run(scene.import("cut"), 1).await;
    assert_eq!(counts_by_day(&text), [[360; 2]; 2]);
    assert_has(&text, &["Trine lacks lines of {app=\"batch\"", "may lack data of Loki on 1 day"]);

    // Other lines of the tenant make up for those that the pages lack.
    Lines::crowd(scene.midnight_ms, -SECOND_NS, 450).push(&scene.node.http, "mixed").await;
    scene.old.fault(|request| window(request).map(|_| Fault::Edit(keep_oldest::<60>)));
    assert_has(&run(scene.import("mixed"), 1).await, &["Loki counts 450 lines, but has returned only "]);

    // Loki lists the labels of a whole day for any part of it.
    let labels = Fault::Status(200, json!({"status": "success", "data": ["app", "pod"]}).to_string());
    scene.old.fault(move |request| request.target.starts_with("/loki/api/v1/labels").then(|| labels.clone()));
    let noon_s = scene.midnight_ms / 1000 - 12 * 3600;
    run(scene.import_with(&format!("--start {noon_s} --end {}", noon_s + 60)), 0).await;
}

#[tokio::test]
async fn a_request_that_keeps_the_server_busy_is_halved() {
    let scene = Scene::new().await;
    for status in [429, 503] {
        scene.old.fault(move |request| {
            let is_long = number(request, "end").zip(number(request, "start")).map_or_else(
                || request.parameter("query").unwrap().contains("[72"),
                |(end_ns, start_ns)| end_ns - start_ns > 4000 * SECOND_NS,
            );
            is_long.then(|| Fault::Status(status, "too many outstanding requests".into()))
        });
        scene.assert_complete(&format!("t{status} --from-retry 0s")).await;
    }

    // An outage that outlasts all halving leaves no gap.
    let mut refusals = 0..63;
    scene.old.fault(move |request| window(request).and_then(|_| refusals.next()).map(|_| Fault::Throttle));
    scene.assert_complete("outage").await;
}

#[tokio::test]
async fn harmless_warnings_lose_no_line() {
    const ENGINE: &str = "Query was executed using the new experimental query engine and dataobj storage.";
    let scene = Scene::new().await;
    scene.old.fault(|_| Some(Fault::Edit(|answer| add_warnings(answer, &[ENGINE]))));
    scene.assert_complete("engine").await;
    scene.old.fault(|_| Some(Fault::Edit(|answer| add_warnings(answer, &[ENGINE, "this API is deprecated"]))));
    assert_has(&run(scene.import("other"), 1).await, &["this API is deprecated; if this", "--from-allow-warning"]);
    scene.assert_complete("other --from-allow-warning deprecated").await;
}

#[tokio::test]
async fn limits_throttling_and_cut_pages_lose_no_line() {
    let scene = Scene::new().await;
    scene.old.fault(|request| {
        let is_long = number(request, "end").zip(number(request, "start")).map_or_else(
            || request.parameter("query").unwrap().contains("[72"),
            |(end_ns, start_ns)| end_ns - start_ns > 2000 * SECOND_NS,
        );
        let is_large = number(request, "limit") > Some(50);
        let text = if is_large { "max entries limit per query exceeded" } else { "the range exceeds the limit" };
        (is_large || is_long).then(|| Fault::Status(400, text.into()))
    });
    scene.assert_complete("limited").await;

    let status = |status| Fault::Status(status, String::new());
    let half = Fault::Edit(|answer| answer.body.truncate(answer.body.len() / 2));
    let faults = [Fault::Throttle, Fault::Cut, Fault::Edit(warn), half, status(503), status(504), status(206)];
    let mut turns = faults.into_iter().flat_map(|fault| [Some(fault), None, None]).cycle();
    scene.old.fault(move |_| turns.next().flatten());
    scene.assert_complete("shaky").await;

    scene.old.fault(|request| window(request).map(|_| Fault::Edit(keep_oldest::<100>)));
    scene.assert_complete("capped").await;

    // No page shows that some lines of one time are cut off, but the counts do.
    scene.old.fault(|request| window(request).map(|_| Fault::Edit(keep_oldest::<60>)));
    let text = run(scene.import("short"), 1).await;
    assert!(matches!(counts_by_day(&text)[..], [[450, ..450], [360, 360]]), "{text}");
    assert_has(&text, &["Trine has fewer lines than Loki on 1 day", "T22:00:00Z --end ", "T23:59:59.999Z again"]);
}

#[tokio::test]
async fn a_range_that_cannot_be_read_is_named_and_can_be_imported_later() {
    let scene = Scene::new().await;
    let bad_ns = scene.midnight_ms * 1_000_000 - 600 * SECOND_NS;
    let damage = move |request: &Request| window(request)?.contains(&bad_ns).then_some(Fault::Edit(warn));
    // The gap must outlast an interruption on the next day.
    scene.old.fault(move |request| match number(request, "start") >= Some(bad_ns + 600 * SECOND_NS) {
        true => Some(Fault::Status(401, "expired".into())),
        false => damage(request),
    });
    assert_has(&run(scene.import("default"), 1).await, &["expired; check --from-tenant", "T00:00:00Z --end "]);
    scene.old.heal();
    let text = run(scene.import("default"), 1).await;
    assert_has(&text, &["continuing", "809 lines", "a store is down"]);
    assert_eq!(counts_by_day(&text), [[450, 449], [360, 360]]);
    scene.lines.only(|line| line.time_ns != bad_ns).assert_stored(&scene.node, "default").await;
    let named = text.split_once("not read: ").unwrap().1.split_once(": ").unwrap().0;
    assert_has(&run(scene.import_with(named), 0).await, &[" 1 line and"]);
    scene.lines.assert_stored(&scene.node, "default").await;

    scene.old.fault(|request| window(request).map(|_| Fault::Status(400, "blocked\u{1b}[2J".into())));
    let text = run(scene.import("blocked"), 1).await;
    assert_has(&text, &["200 ranges in a row cannot be read", "blocked\\u{1b}[2J"]);
}

#[tokio::test]
async fn an_import_with_a_relative_start_continues_after_an_outage() {
    let scene = Scene::new().await;
    assert_has(&run(scene.import_with("--start -31d"), 1).await, &["the retention of logs is 30d"]);
    let import = || scene.import_with("--start -30d --from-retry 300ms");
    let midnight_ns = scene.midnight_ms * 1_000_000;
    scene.old.fault(move |request| (number(request, "start") >= Some(midnight_ns)).then_some(Fault::Throttle));
    assert_has(&run(import(), 1).await, &["429", "the import is incomplete for --start", "again to continue"]);

    scene.old.requests();
    scene.old.fault(|request| request.parameter("time").map(|_| Fault::Throttle));
    assert_has(&run(import(), 1).await, &["continuing", "810 lines", "not counted: "]);
    assert_eq!(number(&scene.old.requests()[0], "start"), Some(midnight_ns));

    scene.old.heal();
    let text = run(import(), 0).await;
    assert_has(&text, &["810 lines", "the counts begin at"]);
    assert!(scene.old.requests().iter().all(|request| window(request).is_none()), "only the counts were left");
    scene.lines.assert_stored(&scene.node, "default").await;
}

#[tokio::test]
async fn each_side_gets_only_its_own_credentials() {
    let scene = Scene::new().await;
    let (old, dir) = (&scene.old, scene.node.dir());
    let new = Source::before(&scene.node.url).await;
    std::fs::write(dir.join("token"), "\u{feff}old-token\r\n").unwrap();
    let import = |more: &str| {
        let mut command = trine(dir, &format!("{} {more}", import_line(&old.url, &new.url, scene.midnight_ms)));
        command.env("TRINE_TOKEN", "new-token").env("TRINE_TENANT", "new");
        command
    };
    let assert_got = |side: &Source, expected: [Option<&str>; 3]| {
        let requests = side.requests();
        assert!(!requests.is_empty());
        for request in requests {
            assert_eq!(["authorization", "x-scope-orgid", "x-key"].map(|name| request.header(name)), expected);
        }
    };
    assert_has(&run(import("--restart"), 0).await, &["Loki has no lines in this range; check --from-tenant"]);
    assert_got(old, [None; 3]);
    let signed_in = "--from-tenant old --from-token-file token --from-header X-Key:old-key";
    run(import(signed_in), 0).await;
    assert_got(old, [Some("Bearer old-token"), Some("old"), Some("old-key")]);
    run(import("--from-user 7 --from-token-file token"), 0).await;
    assert_got(old, [Some("Basic NzpvbGQtdG9rZW4="), None, None]);

    let target = new.url.clone();
    old.fault(move |_| Some(Fault::Redirect(target.clone())));
    assert_has(&run(import(signed_in), 1).await, &["give the final URL in --from-loki"]);
    assert_got(&new, [Some("Bearer new-token"), Some("new"), None]);

    old.fault(|request| window(request).map(|_| Fault::Status(400, format!("{:?}", request.headers))));
    let text = run(import(&format!("{signed_in} --progress-file position")), 1).await;
    for text in [text, std::fs::read_to_string(dir.join("position")).unwrap()] {
        assert!(text.contains("Bearer <secret>") && !text.contains("-token") && !text.contains("old-key"), "{text}");
    }
}

#[tokio::test]
async fn a_wrong_command_line_says_what_to_change() {
    let dir = tempfile::tempdir().unwrap();
    let old = Source::answering(|_| Answer { status: 200, headers: Vec::new(), body: "<html>".into() }).await;
    let from = format!("--from-loki {} --start -1h", old.url);
    for (words, status, part) in [
        (format!("--from-loki {}", old.url), 2, "--start"),
        (format!("{from} file"), 2, "cannot be used with"),
        (format!("{from} --from-tempo {}", old.url), 2, "cannot be used with"),
        ("file --from-tenant a".to_owned(), 2, "cannot be used with"),
        (format!("{from} --from-header hunter2"), 2, "`Name: value`"),
        (format!("{from} --from-token-file hunter2"), 1, "read the file of --from-token-file"),
        (from.replace("//", "//me:hunter2@"), 2, "sign in with --from-user"),
        (format!("{from} --match {{a=\"b\"}}|json"), 2, "expected a selector and filters"),
        (from.clone(), 1, "it is a web page"),
    ] {
        let text = run(trine(dir.path(), &format!("import --dry-run {words}")), status).await;
        assert!(text.contains(part) && !text.contains("hunter2"), "{words}: {text}");
    }
}

#[tokio::test]
async fn another_system_is_not_taken_for_trine() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("a.txt"), "up").unwrap();
    let info = r#"{"status":"success","data":{"version":"3.5.0","branch":"HEAD"}}"#;
    let other = Source::answering(move |_| Answer { status: 200, headers: Vec::new(), body: info.into() }).await;
    for command in ["import --start -1h --from-loki", "compare --queries a.txt --old-prometheus"] {
        for (path, part) in [("", "and --url are equal"), ("/old", "is a Prometheus; give Trine's URL")] {
            let text = run(trine(dir.path(), &format!("{command} {0}{path} --url {0}", other.url)), 2).await;
            assert!(text.contains(part), "{text}");
        }
    }
}
