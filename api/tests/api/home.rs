//! The page at `/`, for browsers and for terminals.
use axum::body::Body;
use http::{Method, Request, StatusCode};
use trine_api::ApiConfig;
use trine_api::backend::Troubles;

use crate::client::Client;

const BROWSER: (&str, &str) = ("accept", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8");

#[tokio::test]
async fn the_page_says_how_the_node_is_and_where_to_go() {
    let client = Client::new();
    let page = client.get_with("/", &[BROWSER, ("host", "n1.example:9090")]).await;
    assert_eq!((page.status, page.header("content-type")), (StatusCode::OK, "text/html; charset=utf-8"));
    let text = page.text();
    for part in ["This node is ready.", "http://n1.example:9090/api/v1/write", "href=\"ready\"", "href=\"metrics\""] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains("src=") && !text.contains("url("), "it loads nothing else");
    for line in text.lines().filter_map(|line| line.split_once("href=\"")) {
        let (path, _) = line.1.split_once('"').unwrap();
        assert_eq!(client.get(&format!("/{path}")).await.status, StatusCode::OK, "{path}");
    }

    for accept in ["*/*", "text/plain"] {
        let page =
            client.get_with("/", &[("accept", accept), ("host", "n1:9090"), ("x-forwarded-proto", "https")]).await;
        assert_eq!((page.header("content-type"), page.header("vary")), ("text/plain; charset=utf-8", "Accept"));
        assert!(page.text().contains("https://n1:9090/loki/api/v1/push\n"), "{}", page.text());
    }
    let head = client.send(Request::builder().method(Method::HEAD).uri("/").body(Body::empty()).unwrap()).await;
    assert_eq!((head.status, head.bytes.len()), (StatusCode::OK, 0));
}

#[tokio::test]
async fn the_page_names_trouble_and_escapes_it() {
    let client = Client::with(ApiConfig { require_tenant: true, ..ApiConfig::default() });
    *client.cluster.ready.lock().unwrap() = Err("joining <b>\"n1\" & co</b>".to_owned());
    *client.cluster.troubles.lock().unwrap() = Troubles { is_disk_full: true, ..Troubles::default() };
    let page = client.get_with("/", &[BROWSER, ("host", "<script>alert(1)</script>")]).await;
    assert_eq!(page.status, StatusCode::OK);
    let text = page.text();
    for part in [
        "This node is not ready.",
        "joining &lt;b&gt;&quot;n1&quot; &amp; co&lt;/b&gt;",
        "The disk of this node is full",
        "Every request needs the header X-Scope-OrgID",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains("<script>") && !text.contains("<b>"), "{text}");
}

#[tokio::test]
async fn links_in_alerts_lead_to_the_expression() {
    let client = Client::new();
    let path = "/graph?g0.expr=up%7Ba%3D%22%3Cb%3E%27%22%7D+%3E+0&g0.tab=1";
    let page = client.get_with(path, &[BROWSER, ("host", "n1.example:9090")]).await;
    let text = page.text();
    for part in [
        "<code>up{a=&quot;&lt;b&gt;&#39;&quot;} &gt; 0</code>",
        "href=\"/api/v1/query?query=up%7Ba%3D%22%3Cb%3E%27%22%7D+%3E+0\"",
        "--start -1h --url http://n1.example:9090",
    ] {
        assert!(page.status == StatusCode::OK && text.contains(part), "{part}: {text}");
    }
    assert_eq!(client.get("/graph").await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_job_that_cannot_run_is_shown_with_its_reason() {
    let client = Client::new();
    let unsupported = vec![("cloud".to_owned(), "discovery of kind ec2".to_owned())];
    *client.cluster.troubles.lock().unwrap() = Troubles { unsupported, ..Troubles::default() };
    for path in ["/", "/api/v1/notifications", "/api/v1/targets", "/targets"] {
        let text = client.get_with(path, &[("accept", "text/html")]).await.text();
        assert!(text.contains("cloud") && text.contains("of kind ec2"), "{path}: {text}");
    }
    assert_eq!(client.get("/api/v1/targets").await.json()["warnings"].as_array().unwrap().len(), 1);
}
