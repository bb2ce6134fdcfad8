//! Errors that a first-time user meets say what to do.
use crate::client::{Client, enc};

#[tokio::test]
async fn a_wrong_path_names_the_nearest_one() {
    let client = Client::new();
    let answer = client.post("/loki/api/push", &[], "").await;
    let expected = "404 page not found\nThe nearest path on this port is /loki/api/v1/push\n";
    assert_eq!((answer.status.as_u16(), answer.text().as_str()), (404, expected));
    let answer = client.post("/receive", &[("x-prometheus-remote-write-version", "0.1.0")], "").await;
    assert_eq!(answer.text(), "404 page not found\nThe path for remote write is /api/v1/write\n");
}

#[tokio::test]
async fn a_name_with_dots_gets_its_form_with_underscores() {
    let client = Client::new();
    for (path, query) in [
        ("/api/v1/query?", r#"up{service.name="a"}"#),
        ("/api/v1/query_range?start=0&end=1&step=1&", "sum by (service.name) (up)"),
        ("/loki/api/v1/query_range?", r#"{service.name="a"}"#),
    ] {
        let answer = client.get(&format!("{path}query={}", enc(query))).await;
        assert!(answer.status == 400 && answer.text().contains("write service_name for"), "{}", answer.text());
    }
    let body = r#"{"streams": [{"labels": "{service.name=\"a\"}", "entries": [{"ts": "2026-11-21T21:46:40Z", "line": "a"}]}]}"#;
    let answer = client.post("/api/prom/push", &[("content-type", "application/json")], body).await;
    assert!(answer.status == 400 && answer.text().contains("write service_name for"), "{}", answer.text());
}
