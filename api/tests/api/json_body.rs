//! JSON as PowerShell and Windows editors write it, on every path that reads it.
use crate::client::{Client, JSON, NOW_S, enc};

/// Each path with a good body and its status.
fn bodies() -> Vec<(&'static str, String, u16)> {
    let ns = format!("{NOW_S}000000000");
    let demotion = r#"{"metric":"up","label":"pod","force":true}"#;
    vec![
        ("/loki/api/v1/push", format!(r#"{{"streams":[{{"stream":{{"app":"é"}},"values":[["{ns}","l"]]}}]}}"#), 204),
        (
            "/api/prom/push",
            r#"{"streams":[{"labels":"{app=\"é\"}","entries":[{"ts":"2026-11-21T21:46:40Z","line":"m"}]}]}"#.to_owned(),
            204,
        ),
        ("/v1/traces", "{}".to_owned(), 200),
        ("/v1/logs", "{}".to_owned(), 200),
        ("/v1/metrics", "{}".to_owned(), 200),
        ("/otlp/v1/logs", "{}".to_owned(), 204),
        ("/otlp/v1/metrics", "{}".to_owned(), 200),
        ("/admin/v1/demotions", demotion.to_owned(), 200),
        ("/admin/v1/demotions/restore", r#"{"metric":"up","label":"pod"}"#.to_owned(), 200),
        ("/admin/v1/spread", r#"{"stream":"{app=\"é\"}","slots":4}"#.to_owned(), 200),
    ]
}

#[tokio::test]
async fn a_byte_order_mark_changes_nothing() {
    let client = Client::new();
    for (path, body, status) in bodies() {
        let a = client.post(path, &JSON, format!("\u{feff}{body}")).await;
        assert_eq!(a.status.as_u16(), status, "{path}: {}", a.text());
    }
    let a = client.get(&format!("/loki/api/v1/query?query={}", enc("count_over_time({app=\"é\"}[1m])"))).await;
    assert_eq!(a.json()["data"]["result"][0]["value"][1], "2", "{}", a.text());
}

#[tokio::test]
async fn utf_16_is_refused_by_name() {
    let client = Client::new();
    for (path, body, _) in bodies() {
        let utf16: Vec<u8> = format!("\u{feff}{body}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let a = client.post(path, &JSON, utf16).await;
        assert_eq!(a.status, 400, "{path}");
        assert!(a.text().contains("the text is UTF-16, but JSON must be UTF-8"), "{path}: {}", a.text());
    }
}
