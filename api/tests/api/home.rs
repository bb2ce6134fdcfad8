//! The page at `/`, for terminals.
use axum::body::Body;
use http::{Method, Request, StatusCode};
use trine_api::ApiConfig;
use trine_api::backend::Troubles;

use crate::client::Client;

#[tokio::test]
async fn the_page_says_how_the_node_is_and_where_to_go() {
    let client = Client::new();
    let text = client.get_with("/", &[("host", "n1.example:9090")]).await.text();
    for part in ["This node is ready.", "http://n1.example:9090/api/v1/write"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let pages = text.lines().skip_while(|line| *line != "Pages").filter_map(|line| line.split_once(":9090"));
    let paths: Vec<&str> = pages.map(|(_, path)| path).collect();
    assert!(paths.contains(&"/ready") && paths.contains(&"/metrics"), "{text}");
    for path in paths {
        assert_eq!(client.get(path).await.status, StatusCode::OK, "{path}");
    }

    for accept in ["*/*", "text/plain"] {
        let page =
            client.get_with("/", &[("accept", accept), ("host", "n1:9090"), ("x-forwarded-proto", "https")]).await;
        assert_eq!(
            (page.header("content-type"), page.header("vary")),
            ("text/plain; charset=utf-8", "Accept, Accept-Encoding")
        );
        assert!(page.text().contains("https://n1:9090/loki/api/v1/push\n"), "{}", page.text());
    }
    let head = client.send(Request::builder().method(Method::HEAD).uri("/").body(Body::empty()).unwrap()).await;
    assert_eq!((head.status, head.bytes.len()), (StatusCode::OK, 0));
}

#[tokio::test]
async fn the_page_names_trouble() {
    let client = Client::with(ApiConfig { require_tenant: true, ..ApiConfig::default() });
    *client.cluster.ready.lock().unwrap() = Err("joining n1".to_owned());
    *client.cluster.troubles.lock().unwrap() = Troubles { is_disk_full: true, ..Troubles::default() };
    let page = client.get_with("/", &[("host", "<script>alert(1)</script>")]).await;
    assert_eq!(page.status, StatusCode::OK);
    let text = page.text();
    for part in [
        "This node is not ready.",
        "joining n1",
        "The disk of this node is full",
        "Every request needs the header X-Scope-OrgID",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains("<script>"), "{text}");
}

#[tokio::test]
async fn a_job_that_cannot_run_is_shown_with_its_reason() {
    let client = Client::new();
    let unsupported = vec![("cloud".to_owned(), "discovery of kind ec2".to_owned())];
    *client.cluster.troubles.lock().unwrap() = Troubles { unsupported, ..Troubles::default() };
    for path in ["/", "/api/v1/notifications", "/api/v1/targets", "/trine/v1/overview"] {
        let text = client.get(path).await.text();
        assert!(text.contains("cloud") && text.contains("of kind ec2"), "{path}: {text}");
    }
    assert_eq!(client.get("/api/v1/targets").await.json()["warnings"].as_array().unwrap().len(), 1);
}
