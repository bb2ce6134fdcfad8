//! Base URLs that end in a slash: paths with empty segments redirect to the clean path.
use axum::Router;
use axum::body::Body;
use http::Request;
use tower::ServiceExt;
use trine_api::server;

use crate::client::{Client, NOW_S};

/// Status and location.
async fn ask(router: &Router, request: http::request::Builder) -> (u16, String) {
    let response = router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    let location = response.headers().get("location").map_or("", |v| v.to_str().unwrap());
    (response.status().as_u16(), location.to_owned())
}

#[tokio::test]
async fn every_http_listener_redirects_to_the_clean_path() {
    let client = Client::new();
    for router in [client.router.clone(), server::otlp_http_router(&client.api)] {
        for (method, path, expected) in [
            ("GET", "//loki/api/v1/labels?since=1h", (301, "/loki/api/v1/labels?since=1h")),
            ("HEAD", "//ready", (301, "/ready")),
            ("GET", "//evil.example/x", (301, "/evil.example/x")),
            // Clients send a POST again, with its body, after a 307 only.
            ("POST", "//v1/traces", (307, "/v1/traces")),
            ("PUT", "/a/../b", (307, "/b")),
            ("GET", "/nowhere", (404, "")),
        ] {
            let request = Request::builder().method(method).uri(path);
            assert_eq!(ask(&router, request).await, (expected.0, expected.1.to_owned()), "{method} {path}");
        }
        let grpc = Request::post("//opentelemetry.proto.collector.trace.v1.TraceService/Export");
        let answer = ask(&router, grpc.header("content-type", "application/grpc+proto")).await;
        assert_eq!(answer, (404, String::new()), "gRPC clients follow no redirects");
    }
}

#[tokio::test]
async fn encoded_slashes_are_part_of_a_name() {
    let client = Client::new();
    let json = [("content-type", "application/json")];
    let body = format!(r#"{{"streams":[{{"stream":{{"app":"a"}},"values":[["{NOW_S}000000000","l"]]}}]}}"#);
    assert_eq!(client.post("/loki/api/v1/push", &json, body).await.status, 204);
    assert_eq!(client.get("/loki/api/v1/label/a%2F%2Fb/values").await.status, 200);
    assert_eq!(
        client.get("//loki/api/v1/label/a%2F%2Fb/values").await.header("location"),
        "/loki/api/v1/label/a%2F%2Fb/values"
    );
}
