//! A filter gives the same rows as two plain queries and a join in the test.
use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use trine_test_kit::{Cluster, output_of, seed};

use super::{Data, LOGS, METRICS, ROWS, SPAN_METRICS, TRACES};
use crate::harness::cold;
use crate::peers::{settled_cluster, trine};

const ID: &str = "trace:id";

/// Route, key and query. `$` stands for the filter.
const OUTER: [(&str, &str, &str); 13] = [
    (METRICS, "pod", "sum by (n) (m{$})"),
    (METRICS, "pod", "last_over_time(m{k!=`1`, $}[8s])"),
    (LOGS, "pod", "{app=`a`, $}"),
    (LOGS, "host", "{app=`a`} | $"),
    (LOGS, "who", "{app=`a`} | json | (k=`none` or $)"),
    (LOGS, "who", "sum by (n) (count_over_time({app=`a`} | json | $ [1m]))"),
    (LOGS, "host", "max_over_time({app=`a`} | unwrap k | $ [1m]) by (n)"),
    (TRACES, "resource.k8s.pod.name", "{ .$ }"),
    (SPAN_METRICS, "user", "{ .k != `1` && .$ } | count_over_time() by (.n)"),
    (LOGS, ID, "{app=`a`} | $"),
    (LOGS, ID, "sum by (n) (count_over_time({app=`a`} | drop trace_id, traceID | json TraceID=`tid` | $ [1m]))"),
    (TRACES, ID, "{ .$ } > {}"),
    (SPAN_METRICS, ID, "{ .$ } | rate() by (.n)"),
];

/// The same, where `$` stands for some classes.
const INNER: [(&str, &str, &str); 12] = [
    (METRICS, "pod", "m{k=~`$`} > 0"),
    (METRICS, "pod", "count_over_time(m{k=~`$`}[8s] offset 20s)"),
    (LOGS, "pod", "{app=`a`} |~ `\"c$\"`"),
    (LOGS, "who", "{app=`a`} | json | class=~`c$`"),
    (LOGS, "host", "sum by (n, host) (rate({app=`a`} | k=~`$` [1m]))"),
    (TRACES, "k8s.pod.name", "{ .k =~ `$` }"),
    (TRACES, "span.user", "{ .k =~ `$` } > {}"),
    (SPAN_METRICS, "user", "{ .k =~ `$` } | rate() by (.n, span.user)"),
    (LOGS, ID, "{app=`a`} | k=~`$`"),
    (LOGS, "tid", "{app=`a`} | k=~`$` | json"),
    (TRACES, ID, "{ .k =~ `$` }"),
    (TRACES, ID, "{ .k =~ `$` } | count() > 1"),
];

#[tokio::test]
async fn each_pair_of_languages_equals_a_join_over_fresh_sealed_and_split_data() {
    let cluster = cold::prepare(settled_cluster(&[]).await).await;
    let (http, data) = (&cluster.http, Data::new(seed()));
    data.push_series(http).await;
    data.push_lines(http, 0..ROWS / 2).await;
    data.push_spans(http, 0..ROWS / 2, 1).await;
    data.push_spans(http, 0..ROWS / 4, 2).await;
    compare(&cluster, data, 1).await;
    cluster.flush().await;
    cold::after_load(http).await;
    compare(&cluster, data, 2).await;
    // The same queries over the same blocks now have larger sets, so no kept result may answer them.
    data.push_lines(http, ROWS / 2..ROWS).await;
    data.push_spans(http, ROWS / 2..ROWS, 1).await;
    data.push_spans(http, ROWS / 4..ROWS - 50, 2).await;
    compare(&cluster, data, 2).await;
    output_of(&mut trine(cluster.first(), &["admin", "split", "1"]));
    compare(&cluster, data, 3).await;
}

async fn compare(cluster: &Cluster, data: Data, round: u64) {
    let mut rng = StdRng::seed_from_u64(data.seed ^ round);
    let (mut asked, mut telling) = (0, 0);
    let is_id = |key| key == ID || key == "tid";
    let value = |path, key, n: u64| match path {
        _ if is_id(key) => n.to_string(),
        SPAN_METRICS => data.pod(TRACES, n),
        _ => data.pod(path, n),
    };
    for (path, key, outer) in OUTER {
        let all = data.rows(&cluster.http, path, &outer.replace('$', "n!=`x`")).await;
        assert!(all.len() >= 100, "{outer}");
        for (inner_path, inner_key, inner) in INNER.into_iter().filter(|inner| is_id(inner.1) == is_id(key)) {
            let http = &cluster.nodes[rng.random_range(0..3)].http;
            let inner = inner.replace('$', ["x", "3", "7", "[0-2]", "[4-5]", "[0-8]", "[1-9]"][rng.random_range(0..7)]);
            let found = data.rows(http, inner_path, &inner).await.into_iter();
            let set: BTreeSet<_> = found.map(|n| value(inner_path, inner_key, n)).filter(|it| !it.is_empty()).collect();
            let label = match inner_path {
                METRICS => "__promql__",
                LOGS => "__logql__",
                _ => "__traceql__",
            };
            let op = if rng.random_bool(0.7) { "=" } else { "!=" };
            let on = if inner_key == ID { String::new() } else { format!("on({key}={inner_key}) ") };
            let query = outer.replace('$', &format!("{label} {op} {}", json!(on + &inner)));
            let joined: BTreeSet<u64> =
                all.iter().copied().filter(|n| set.contains(&value(path, key, *n)) == (op == "=")).collect();
            assert_eq!(data.rows(http, path, &query).await, joined, "round {round}: {query}");
            asked += 1;
            telling += usize::from((1..all.len()).contains(&joined.len()));
        }
    }
    assert!(telling > asked / 2, "only {telling} of {asked} filters keep some rows and drop others");
}
