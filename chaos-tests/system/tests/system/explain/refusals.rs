//! Wrong parameters, tenants and tokens.
use trine_protocol::explain::PATH;
use trine_test_kit::{Cluster, until};

use super::outage::Outage;
use super::tenant::Tenant;
use crate::tools::demo::{PATIENCE, ends, trine};

#[tokio::test]
async fn a_wrong_parameter_is_named() {
    let node = Cluster::one(&[]).await;
    let mut wrong = Vec::new();
    for (parameters, status, word) in [
        ("", 400, "service"),
        ("service=", 400, "service"),
        ("service=a&promql=up", 400, "one"),
        ("service=a&start=noon", 400, "start"),
        ("service=a&end=NaN", 400, "end"),
        ("service=a&start=2000&end=1000", 400, "start"),
        ("service=a&start=1000&end=1000", 400, "start"),
        ("service=a&baseline_start=noon&baseline_end=1000", 400, "baseline_start"),
        ("service=a&baseline_start=2000&baseline_end=1000", 400, "baseline"),
        ("promql=sum(", 400, "parse"),
        ("logql={a=", 400, "parse"),
        ("traceql={ .a = }", 400, "TraceQL"),
        ("alert=Unknown&label=pod", 400, "label"),
        ("alert=Unknown", 400, "Unknown"),
    ] {
        let reply =
            node.http.get(PATH, &Vec::from_iter(parameters.split('&').filter_map(|pair| pair.split_once('=')))).await;
        if reply.status != status || !reply.text().contains(word) {
            wrong.push(format!("{parameters}: {} {}", reply.status, reply.text()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    for (start, end) in [("0", "1"), ("-9e15", "9e15"), ("9e12", "9.1e12")] {
        let reply = node.http.get(PATH, &[("service", "a"), ("start", start), ("end", end)]).await;
        assert!([200, 400].contains(&reply.status), "{start} to {end}: {}", reply.text());
    }
}

#[tokio::test]
async fn only_a_reader_of_the_tenant_sees_its_findings() {
    let node = Cluster::one(&[]).await;
    let outage = Outage::plain();
    outage.push(Tenant { http: &node.http, name: "a" }).await;
    let question = outage.during(&[("service", outage.service)]);
    let other = Tenant { http: &node.http, name: "b" }.explain(&question).await;
    assert!(other.findings.is_empty() && other.signals.is_empty(), "{other:?}");

    let [_, reader, stranger, writer] = [
        "ops --scope admin",
        "a --scope read --tenant a",
        "b --scope read --tenant b",
        "agent --scope ingest --tenant a",
    ]
    .map(|flags| {
        let (printed, _) = ends(0, trine(&node, &["admin", "token", "create"]).args(flags.split(' ')));
        format!("Bearer {}", printed.split_whitespace().find(|word| word.starts_with("trine_")).unwrap())
    });
    ends(0, &mut trine(&node, &["admin", "settings", "set", "access.mode=required"]));
    until("tokens are required", PATIENCE, || async {
        let reply = node.http.get(PATH, &question).await;
        (reply.status == 401).then_some(()).ok_or(reply.text())
    })
    .await;
    for (token, tenant, status, sees) in [
        (&reader, "a", 200, true),
        (&stranger, "b", 200, false),
        (&stranger, "a", 403, false),
        (&stranger, "a|b", 403, false),
        (&writer, "a", 403, false),
    ] {
        let reply = node.http.get_with(PATH, &question, &[("authorization", token), ("X-Scope-OrgID", tenant)]).await;
        assert_eq!((reply.status, reply.text().contains(outage.host)), (status, sees), "{tenant}: {}", reply.text());
    }
}

#[tokio::test]
async fn the_demo_refuses_wrong_flags_and_a_second_shop_in_a_tenant() {
    let node = Cluster::one(&[]).await;
    ends(0, &mut trine(&node, &["demo", "--once", "--incident", "none", "--share", "5%"]));
    for (flags, advice) in
        [("--incident pod", "another --tenant"), ("--incident pod --share 0.1", "1 to 50"), ("--seed 2", "--incident")]
    {
        let (_, error) = ends(2, trine(&node, &["demo", "--once"]).args(flags.split(' ')));
        assert!(error.contains(advice), "{flags}: {error}");
    }
}
