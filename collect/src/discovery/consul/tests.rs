//! Discovery against a mock of Consul's API.
use serde_json::{Value, json};
use trine_test_kit::ConsulMock;

use crate::discovery::tests::{addresses, labels_at, start, until};
use crate::discovery::{Discoverer, Found};

fn discover(consul: &ConsulMock, mut source: Value) -> Discoverer {
    source["server"] = consul.server.address.to_string().into();
    source["refresh_interval"] = "1s".into();
    start(&json!({"job_name": "consul", "consul_sd_configs": [source]}).to_string())
}

/// An instance on the node `192.0.2.1`, whose id is its port.
fn instance(service: &str, port: u16, tags: Value, checks: Value) -> Value {
    json!({
        "Node": {"Node": "n1", "Address": "192.0.2.1", "Meta": {"rack": "a"}, "TaggedAddresses": null},
        "Service": {"ID": port.to_string(), "Service": service, "Port": port, "Address": "", "Tags": tags, "Meta": null},
        "Checks": checks,
    })
}

#[tokio::test]
async fn an_instance_has_the_labels_of_prometheus() {
    let consul = ConsulMock::start();
    let check = |id: &str, status: &str| json!({"CheckID": id, "Status": status});
    consul.register(json!({
        "Node": {"Node": "n1", "Address": "192.0.2.1", "Meta": {"a-b": "c"}, "TaggedAddresses": {"lan": "192.0.2.2"}},
        "Service": {"ID": "web-1", "Service": "my web", "Port": 80, "Address": "2001:db8::1", "Tags": ["x", "y"],
                    "Meta": {"v.1": "2"}, "Namespace": "shop", "Partition": "p", "Weights": {"Passing": 1}},
        "Checks": [check("serfHealth", "passing"), check("a", "critical"), check("b", "warning")],
    }));
    consul.register(instance("db", 1, Value::Null, Value::Null));
    consul.register(instance("db", 2, json!([]), json!([check("_service_maintenance:2", "critical")])));
    let found = until(&discover(&consul, json!({})), Found::is_complete).await;
    assert_eq!(addresses(&found), ["192.0.2.1:1", "192.0.2.1:2", "[2001:db8::1]:80"]);
    let expected = [
        "address=192.0.2.1",
        "dc=dc1",
        "health=critical",
        "metadata_a_b=c",
        "namespace=shop",
        "node=n1",
        "partition=p",
        "service=my web",
        "service_address=2001:db8::1",
        "service_id=web-1",
        "service_metadata_v_1=2",
        "service_port=80",
        "tagged_address_lan=192.0.2.2",
        "tags=,x,y,",
    ];
    assert_eq!(labels_at(&found, "[2001:db8::1]:80", "__meta_consul_"), expected);
    assert_eq!(labels_at(&found, "192.0.2.1:1", "__meta_consul_tags"), ["=,,"]);
    assert_eq!(labels_at(&found, "192.0.2.1:1", "__meta_consul_health"), ["=passing"]);
    assert_eq!(labels_at(&found, "192.0.2.1:2", "__meta_consul_health"), ["=maintenance"]);
}

#[tokio::test]
async fn the_settings_choose_services_and_reach_the_server() {
    let consul = ConsulMock::start();
    for (service, port, tags) in [("a", 1, json!(["x", "y"])), ("a", 2, json!(["x"])), ("b", 3, json!(["x", "y"]))] {
        consul.register(instance(service, port, tags, json!([])));
    }
    let source = json!({
        "services": ["a", "absent"], "tags": ["x", "y"], "tag_separator": ";", "node_meta": {"rack": "a"},
        "datacenter": "far", "namespace": "n", "partition": "p", "path_prefix": "/consul", "token": "word",
        "filter": "A == \"b\"", "health_filter": "C == 1",
    });
    let found = until(&discover(&consul, source), Found::is_complete).await;
    assert_eq!(addresses(&found), ["192.0.2.1:1"]);
    assert_eq!(labels_at(&found, "192.0.2.1:1", "__meta_consul_tags"), ["=;x;y;"]);
    assert_eq!(labels_at(&found, "192.0.2.1:1", "__meta_consul_dc"), ["=far"]);
    let requests = consul.server.requests();
    let asked = |path: &str| requests.iter().find(|request| request.path == path).unwrap().query.as_str();
    let catalog = "dc=far&ns=n&partition=p&filter=A+%3D%3D+%22b%22&node-meta=rack%3Aa&stale=";
    assert_eq!(asked("/consul/v1/catalog/services"), catalog);
    let health = "dc=far&ns=n&partition=p&filter=C+%3D%3D+1&tag=x&tag=y&node-meta=rack%3Aa&stale=";
    assert_eq!(asked("/consul/v1/health/service/a"), health);
    assert!(requests.iter().all(|request| request.header("x-consul-token") == "word"));

    // Named services need no right to read the catalog.
    consul.refuse(Some("catalog"));
    let found = until(&discover(&consul, json!({"services": ["b", "absent"]})), Found::is_complete).await;
    assert_eq!((addresses(&found), found.errors().count()), (vec!["192.0.2.1:3".to_owned()], 0));
}

#[tokio::test]
async fn changes_end_blocking_queries_and_a_refused_service_keeps_its_targets() {
    let consul = ConsulMock::start();
    consul.refuse(Some("agent"));
    let discoverer = discover(&consul, json!({}));
    let found = until(&discoverer, |found| found.errors().any(|error| error.contains("its datacenter"))).await;
    assert!(!found.is_complete());
    consul.refuse(None);
    until(&discoverer, |found| found.is_complete() && found.errors().count() == 0).await;

    consul.register(instance("a", 1, json!([]), json!([])));
    until(&discoverer, |found| addresses(found) == ["192.0.2.1:1"]).await;
    assert!(consul.server.requests().iter().any(|request| request.query == "stale=&index=3&wait=120s"));

    consul.refuse(Some("service/a"));
    consul.register(instance("b", 2, json!([]), json!([])));
    let is_refused = |found: &Found| found.errors().any(|error| error.contains("\"a\": the server answered 403"));
    until(&discoverer, |found| is_refused(found) && addresses(found) == ["192.0.2.1:1", "192.0.2.1:2"]).await;

    consul.deregister("1");
    until(&discoverer, |found| found.errors().count() == 0 && addresses(found) == ["192.0.2.1:2"]).await;
}
