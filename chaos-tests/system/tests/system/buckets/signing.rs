//! `remote_write` with `sigv4` and `azuread`. MinIO and curl check the signatures.
use serde_json::json;
use trine_bucket::Signer;
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_test_kit::mock::{Request, json_reply, reply};
use trine_test_kit::{Cluster, Mock, now_ms, until};

use super::backups::TIMEOUT;
use super::store::{SECRET, Store, USER};
use crate::backup::trine;
use crate::peers::until_settings;

const CONFIG: &str = "remote_write:
- url: RECEIVER/workspaces/ws-1/api/v1/remote_write
  sigv4: {region: eu-west-1, access_key: id, secret_key: hush}
  headers: {X-Team: a}
  queue_config: {batch_send_deadline: 1s}
- url: RECEIVER/azure
  azuread: {oauth: {client_id: a, client_secret: hush, tenant_id: t}}
  queue_config: {batch_send_deadline: 1s}
";

/// Returns the header `Authorization` that curl makes for the same request at the same time.
async fn signed_by_curl(receiver: &Mock, request: &Request) -> String {
    let signed = request.header("authorization").split("SignedHeaders=").nth(1).unwrap().split(',').next().unwrap();
    let mut curl = tokio::process::Command::new("curl");
    curl.args(["--silent", "--noproxy", "*", "--max-time", "60", "-X", "POST"]);
    curl.args(["--aws-sigv4", "aws:amz:eu-west-1:aps", "--user", "id:hush"]);
    for name in signed.split(';').filter(|name| *name != "host") {
        curl.args(["-H", &format!("{name}: {}", request.header(name))]);
    }
    assert!(curl.arg(format!("{}{}", receiver.url, request.path)).status().await.unwrap().success());
    let sent = receiver.requests().into_iter().rfind(|sent| sent.header("user-agent").starts_with("curl"));
    sent.unwrap().header("authorization").to_owned()
}

#[tokio::test]
async fn a_node_forwards_samples_with_a_signature_and_with_a_token() {
    let receiver = Mock::start(|_| reply(204, &[], ""));
    let entra = Mock::start(|_| json_reply(200, &json!({"access_token": "granted", "expires_in": 3600})));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    std::fs::write(&file, CONFIG.replace("RECEIVER", &receiver.url)).unwrap();
    let builder = Cluster::builder(1).settings(&[&format!("prometheus.config_file={file:?}")]);
    let mut cluster = builder.env("AZURE_AUTHORITY_HOST", &entra.url).start().await;
    until_settings(&cluster).await;
    trine(&cluster, "admin settings set remote_write.delay=2s", 0, &[]).await;

    let [amazon, azure] = until("samples at both receivers", TIMEOUT, || async {
        let samples = WriteRequest::of(vec![TimeSeries::of(&[("__name__", "signed")], 1.0, now_ms())]);
        let body = snap::raw::Encoder::new().compress_vec(&prost::Message::encode_to_vec(&samples)).unwrap();
        cluster.http.post("/api/v1/write", &[], body).await.success().unwrap();
        let has_sample = |request: &Request| {
            let plain = snap::raw::Decoder::new().decompress_vec(&request.body).unwrap();
            memchr::memmem::find(&plain, b"signed").is_some()
        };
        let at = |path: &str| receiver.requests().into_iter().find(|it| it.path.starts_with(path) && has_sample(it));
        at("/workspaces").zip(at("/azure")).map(<[Request; 2]>::from).ok_or_else(|| "one lacks them".to_owned())
    })
    .await;
    assert_eq!((azure.header("authorization"), entra.requests().len()), ("Bearer granted", 1));
    assert!(amazon.header("authorization").contains("x-team"));
    assert_eq!(amazon.header("authorization"), signed_by_curl(&receiver, &amazon).await);
    assert!(!cluster.program(0).log().contains("hush"));
}

#[tokio::test]
async fn minio_accepts_the_signature_of_keys_and_of_an_assumed_role_for_the_signed_body_only() {
    let store = Store::plain_minio();
    drop(trine_test_kit::Http::new(""));
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    for role in ["", "arn:aws:iam::111122223333:role/trine"] {
        let section = format!(
            "sigv4: {{region: us-east-1, service_name: s3, access_key: {USER}, secret_key: {SECRET}, role_arn: '{role}'}}"
        );
        let variables = [("AWS_ENDPOINT_URL_STS".to_owned(), store.config.endpoint.clone())].into_iter().collect();
        let signer = Signer::new(&serde_saphyr::from_str(&section).unwrap(), variables).unwrap().unwrap();
        let url = format!("{}/telemetry/signed", store.config.endpoint);
        let mut request = tonic::codegen::http::Request::put(&url).body("samples".into()).unwrap();
        signer.sign(&mut request).await.unwrap();
        assert_eq!(request.headers().contains_key("x-amz-security-token"), !role.is_empty());
        for (body, status) in [("samples", 200), ("another", 400)] {
            let answer = client.put(&url).headers(request.headers().clone()).body(body).send().await.unwrap();
            assert_eq!(answer.status().as_u16(), status, "{role}: {:?}", answer.text().await);
        }
    }
}
