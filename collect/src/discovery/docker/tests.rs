//! Discovery against a mock of Docker's API.
use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use trine_test_kit::DockerMock;

use crate::discovery::tests::{addresses, labels_at, start, until};
use crate::discovery::{Discoverer, Found};
use crate::http::mock::Mock;

fn discover(source: Value) -> Discoverer {
    start(&json!({"job_name": "docker", "docker_sd_configs": [source]}).to_string())
}

fn in_network(name: &str, ip: &str) -> Value {
    json!({"NetworkID": format!("{name}-id"), "IPAddress": ip})
}

#[tokio::test]
async fn each_tcp_port_of_a_container_is_a_target_with_the_labels_of_prometheus() {
    let docker = DockerMock::start();
    let ports = json!([
        {"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"},
        {"PrivatePort": 53, "Type": "udp"},
        {"PrivatePort": 81, "Type": "tcp"},
    ]);
    let networks =
        json!({"Networks": {"z": in_network("bridge", "192.0.2.9"), "shop": in_network("shop", "192.0.2.1")}});
    docker.run(
        "a",
        json!({"Labels": {"com.example/app": "web", "empty": ""}, "Ports": ports, "NetworkSettings": networks}),
    );
    let own_network = |mode: &str, networks: Value| json!({"HostConfig": {"NetworkMode": mode}, "NetworkSettings": {"Networks": networks}, "Ports": null});
    docker.run("b", own_network("host", json!({"host": in_network("host", "")})));
    docker.run("c", own_network(&format!("container:{}", DockerMock::id("a")), json!({})));
    docker.run("d", own_network(&format!("container:{}", DockerMock::id("d")), Value::Null));
    docker.run("e", own_network("six", json!({"gone": null, "six": {"GlobalIPv6Address": "2001:db8::1"}})));
    docker.run("stopped", json!({}));
    docker.stop("stopped");

    let found = until(&discover(json!({"host": docker.host, "port": 9})), Found::is_complete).await;
    assert_eq!(addresses(&found), ["192.0.2.1:80", "192.0.2.1:81", "localhost", "192.0.2.1:9", "[2001:db8::1]:9"]);
    let id = format!("container_id={}", DockerMock::id("a"));
    let expected = [
        id.as_str(),
        "container_image=busybox",
        "container_image_id=sha256:01",
        "container_label_com_example_app=web",
        "container_name=/a",
        "container_network_mode=bridge",
        "network_id=shop-id",
        "network_ingress=false",
        "network_internal=true",
        "network_ip=192.0.2.1",
        "network_label_com_docker_compose_network=default",
        "network_name=shop",
        "network_scope=local",
        "port_private=80",
        "port_public=8080",
        "port_public_ip=0.0.0.0",
    ];
    assert_eq!(labels_at(&found, "192.0.2.1:80", "__meta_docker_"), expected);
    assert_eq!(labels_at(&found, "192.0.2.1:81", "__meta_docker_port_"), ["private=81"]);
    assert!(docker.server.requests().iter().any(|request| request.path == "/v1.41/containers/json"));

    let filters = json!([{"name": "name", "values": ["/a"]}, {"name": "name", "values": ["/b"]}]);
    let host = format!("tcp://{}", docker.server.address);
    let source = json!({"host": host, "filters": filters, "match_first_network": false, "host_networking_host": "h:1"});
    let found = until(&discover(source), Found::is_complete).await;
    assert_eq!(addresses(&found), ["192.0.2.1:80", "192.0.2.1:81", "192.0.2.9:80", "192.0.2.9:81", "h:1"]);
}

#[tokio::test]
async fn the_last_good_targets_outlast_a_failing_daemon() {
    let docker = DockerMock::start();
    docker.run("a", json!({}));
    let discoverer = discover(json!({"host": docker.host, "refresh_interval": "1s"}));
    until(&discoverer, Found::is_complete).await;
    docker.fail(Some(500));
    let found = until(&discoverer, |found| found.errors().any(|error| error.contains("the daemon fails"))).await;
    assert_eq!(addresses(&found), ["127.0.0.1:80"]);
    docker.stop("a");
    docker.fail(None);
    until(&discoverer, |found| found.errors().count() == 0 && addresses(found).is_empty()).await;

    let missing = format!("{}.missing", docker.host);
    for (source, words) in [
        (json!({"host": missing}), "docker.sock.missing: No such file"),
        (json!({"host": docker.host, "filters": [{"name": "colour", "values": ["a"]}]}), "invalid filter 'colour'"),
    ] {
        let found = until(&discover(source), |found| found.errors().any(|error| error.contains(words))).await;
        assert!(!found.is_complete());
    }
}

#[tokio::test]
async fn a_tcp_host_gets_tls_and_credentials() {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivateKeyDer::from_pem_slice(own.signing_key.serialize_pem().as_bytes()).unwrap();
    #[expect(deprecated, reason = "a test")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let tls = tls.with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut server = Mock::serve(listener, Some(Arc::new(tls).into()), async |_| Response::new(Bytes::from("[]")));
    let host = format!("tcp://{}", server.address);
    let source = json!({"host": host, "tls_config": {"ca": own.cert.pem()}, "authorization": {"credentials": "word"}});
    until(&discover(source), Found::is_complete).await;
    for path in ["/_ping", "/containers/json", "/networks"] {
        let request = server.next().await;
        assert_eq!((request.uri().path(), request.headers()["authorization"].as_bytes()), (path, &b"Bearer word"[..]));
    }
}
