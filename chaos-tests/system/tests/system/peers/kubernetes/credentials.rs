//! Each way to prove an identity, and the limits of the chart's roles.
use std::process::Command;

use serde_json::{Value, json};
use trine_actors::discovery::look_up;
use trine_collect::kubernetes::{Client, Kind, Replaced};
use trine_test_kit::{ApiServer, output_of};

use super::discovery::{discover, finds, until};
use super::{NODE, POD_IP, become_node, pod};

#[tokio::test]
async fn the_server_accepts_each_kind_and_allows_only_what_the_roles_say() {
    let Some(api) = ApiServer::around_test() else { return };
    let token = become_node(&api).await;
    api.apply(pod("a", NODE)).await;
    let tls = json!({"ca_file": api.dir().join("ca.crt")});
    let named =
        json!({"role": "pod", "api_server": api.url(), "authorization": {"credentials": token}, "tls_config": tls});
    finds(&discover(&named), &["a"]).await;
    a_renewed_token_is_read_again(&api).await;
    a_client_certificate_of_version_1_is_presented(&api).await;
    single_objects_have_typed_answers(&api).await;
    api.install_roles("plain", &["agent.enabled=true", "agent.metrics.enabled=true"]).await;
    the_roles_allow_the_pages_of_kubernetes_and_no_more(&api).await;
    the_default_role_finds_the_peers_of_its_own_namespace(&api).await;
}

async fn a_renewed_token_is_read_again(api: &ApiServer) {
    std::fs::write(super::TOKEN_FILE, "expired").unwrap();
    let discoverer = discover(&json!({"role": "pod"}));
    until(&discoverer, |found| found.errors().any(|error| error.contains("answered 401"))).await;
    api.mount_account("monitoring", "trine").await;
    finds(&discoverer, &["a"]).await;
}

async fn a_client_certificate_of_version_1_is_presented(api: &ApiServer) {
    let openssl = |line: &str| output_of(Command::new("openssl").args(line.split(' ')).current_dir(api.dir()));
    openssl(
        "req -newkey rsa:2048 -nodes -keyout old.key -out old.csr -subj /CN=system:serviceaccount:monitoring:trine",
    );
    // Later releases of OpenSSL make version 3 unless they are asked.
    let sign =
        if openssl("version").starts_with("OpenSSL 3.0") { "x509 -req" } else { "req -x509v1 -config /dev/null" };
    openssl(&format!("{sign} -in old.csr -CA ca.crt -CAkey ca.key -out old.crt"));
    assert!(openssl("x509 -in old.crt -noout -text").contains("Version: 1 "));
    let file = api.kubeconfig_with("shop", "old", &json!({"client-certificate": "old.crt", "client-key": "old.key"}));
    finds(&discover(&json!({"role": "pod", "kubeconfig_file": file})), &["a"]).await;
}

async fn single_objects_have_typed_answers(api: &ApiServer) {
    let node = Client::connect(None).await.unwrap();
    let admin = Client::connect(Some(&api.dir().join("admin.conf"))).await.unwrap().with_namespace("monitoring");
    assert_eq!(node.get::<Value>(Kind::ConfigMap, "notes").await.unwrap(), None);
    api.apply(json!({"kind": "ConfigMap", "metadata": {"namespace": "monitoring", "name": "notes"}})).await;
    let mut object: Value = node.get(Kind::ConfigMap, "notes").await.unwrap().unwrap();
    object["data"] = json!({"k": "v"});
    assert!(node.replace(Kind::ConfigMap, "notes", &object).await.unwrap_err().is_denied());
    assert!(matches!(admin.replace(Kind::ConfigMap, "notes", &object).await.unwrap(), Replaced::Done));
    assert!(matches!(admin.replace(Kind::ConfigMap, "notes", &object).await.unwrap(), Replaced::Conflict));
    assert_eq!(node.get::<Value>(Kind::ConfigMap, "notes").await.unwrap().unwrap()["data"], object["data"]);
    let invalid = admin.replace(Kind::ConfigMap, "other", &object).await.unwrap_err();
    assert!(invalid.is_final() && !invalid.is_denied(), "{invalid}");
}

/// Asks the server as a kubelet does before it serves a page.
async fn the_roles_allow_the_pages_of_kubernetes_and_no_more(api: &ApiServer) {
    for (account, verb, target, namespace, is_allowed) in [
        ("monitoring:trine", "get", "/metrics", "", true),
        ("monitoring:trine", "get", "/metrics/slis", "", true),
        ("monitoring:trine", "get", "nodes/metrics", "", true),
        ("monitoring:trine", "get", "nodes/proxy", "", false),
        ("monitoring:trine", "list", "secrets", "monitoring", false),
        ("monitoring:trine", "get", "secrets", "shop", false),
        ("plain:trine", "list", "pods", "", false),
        ("plain:trine", "get", "secrets", "plain", false),
        ("plain:trine-agent", "get", "nodes/metrics", "", true),
        ("plain:trine-agent", "get", "nodes/proxy", "", false),
        ("plain:trine-agent", "get", "secrets", "plain", false),
    ] {
        let (resource, part) = target.split_once('/').unwrap_or((target, ""));
        let mut spec = if resource.is_empty() {
            json!({"nonResourceAttributes": {"verb": verb, "path": target}})
        } else {
            json!({"resourceAttributes": {"verb": verb, "resource": resource, "subresource": part, "namespace": namespace}})
        };
        spec["user"] = format!("system:serviceaccount:{account}").into();
        let review = api.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", &json!({"spec": spec})).await;
        assert_eq!(review["status"]["allowed"], is_allowed, "{spec}");
    }
}

async fn the_default_role_finds_the_peers_of_its_own_namespace(api: &ApiServer) {
    api.mount_account("plain", "trine").await;
    for (namespace, service, port) in [("plain", "peers", 1), ("plain", "others", 2), ("shop", "peers", 3)] {
        api.apply(json!({
            "kind": "EndpointSlice",
            "metadata": {"namespace": namespace, "name": service, "labels": {"kubernetes.io/service-name": service}},
            "addressType": "IPv4",
            "ports": [{"name": "gossip", "port": port, "protocol": "UDP"}],
            "endpoints": [{"addresses": [POD_IP], "conditions": {"ready": false}}],
        }))
        .await;
    }
    for (entry, expected) in [("k8s:peers", &[1][..]), ("k8s:plain/others", &[2]), ("k8s:shop/peers", &[])] {
        trine_test_kit::until(entry, super::TIMEOUT, || async {
            let seeds = look_up(&[entry.to_owned()], 7071).await;
            let ports: Vec<u16> = seeds.iter().flat_map(|seed| &seed.addresses).map(|peer| peer.port()).collect();
            if ports == expected { Ok(()) } else { Err(format!("{seeds:?}")) }
        })
        .await;
    }
}
