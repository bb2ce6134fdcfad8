//! Requests as proxies pass them on: with a path prefix, with another host, and with cookies for OTLP.
use http::Method;
use trine_api::credentials::AccessMode;
use trine_api::{ApiConfig, server};

use crate::access::{asked, paths, table};
use crate::client::{Client, JSON, NOW_S};
use crate::prom::{HEADERS, write_request};

const BROWSER: [(&str, &str); 1] = [("accept", "text/html")];
/// All but the first are also the beginning of a route.
const PREFIXES: [&str; 3] = ["/tools/monitoring", "/prometheus", "/trine"];

fn below(prefix: &str) -> Client {
    Client::with(ApiConfig { external_url: format!("https://example.com{prefix}/"), ..ApiConfig::default() })
}

#[tokio::test]
async fn each_route_has_its_status_and_its_access_rule_with_and_without_the_prefix() {
    let plain = Client::new();
    let prefixed = PREFIXES.map(below);
    prefixed.iter().chain([&plain]).for_each(|client| client.api.set_access(table(AccessMode::Required)));
    // Live notifications never end. Keep rules and drop rules have no groups, so their deepest paths are no routes.
    let is_left_out = |path: &str| path.ends_with("/live") || (path.starts_with("/trine/") && path.ends_with("/x/y"));
    for path in paths().iter().filter(|path| !is_left_out(path)) {
        for (method, token) in [
            (Method::GET, None),
            (Method::GET, Some("reader")),
            (Method::POST, Some("agent")),
            (Method::POST, Some("reader")),
            (Method::DELETE, Some("ruler")),
        ] {
            let expected = asked(&plain.router, &method, path, token).await;
            for (prefix, client) in PREFIXES.iter().zip(&prefixed) {
                for sent in [path.clone(), format!("{prefix}{path}")] {
                    let status = asked(&client.router, &method, &sent, token).await;
                    assert_eq!(status, expected, "{method} {sent} with {token:?} and the prefix {prefix}");
                }
            }
        }
    }
}

#[tokio::test]
async fn data_pages_and_redirects_stay_below_the_prefix() {
    for prefix in PREFIXES.into_iter().chain(["/metrics"]) {
        let client = below(prefix);
        let samples = write_request(&[(&[("__name__", "up"), ("job", "a")], &[(NOW_S * 1000, 7.0)])]);
        assert_eq!(client.post(&format!("{prefix}/api/v1/write"), &HEADERS, samples).await.status, 204, "{prefix}");
        for path in ["/api/v1/label/job/values", "/prometheus/api/v1/label/job/values?match[]=up"] {
            assert_eq!(client.get(&format!("{prefix}{path}")).await.json()["data"][0], "a", "{prefix}{path}");
        }
        let home = client.get_with(&format!("{prefix}/"), &[("host", "example.com")]).await.text();
        assert!(home.contains(&format!("http://example.com{prefix}/api/v1/write\n")), "{home}");
        for (path, base) in [("/", "./"), ("/graph", "./"), ("/rules", "./"), ("/ui/logs", "../")] {
            let page = client.get_with(&format!("{prefix}{path}"), &BROWSER).await.text();
            assert!(page.contains(&format!("<base href=\"{base}\">")), "{prefix}{path}: {page}");
        }
        let unclean = client.get(&format!("{prefix}//api/v1/labels?a=b")).await;
        assert_eq!(unclean.header("location"), format!("{prefix}/api/v1/labels?a=b"));
        assert_eq!(client.get(&format!("{prefix}x/ready")).await.status, 404);
        let exports = Client { router: server::otlp_http_router(&client.api), ..below(prefix) };
        assert_eq!(exports.post(&format!("{prefix}/v1/traces"), &JSON, "{}").await.status, 200);
        client.api.set_access(table(AccessMode::Required));
        let refused = client.get_with(&format!("{prefix}/api/v1/labels"), &BROWSER).await;
        assert_eq!(refused.header("location"), "../../login", "{prefix}");
    }
    for prefix in PREFIXES {
        assert_eq!(below(prefix).get(&format!("{prefix}?a=b")).await.header("location"), format!("{prefix}/?a=b"));
    }
}

#[tokio::test]
async fn the_prefix_is_the_path_of_any_external_url() {
    for (url, path, status) in [
        ("http://example.com", "/p/ready", 404),
        ("http://example.com/?a=/p", "/p/ready", 404),
        ("http://[::1]:9090/p#top", "/p/ready", 200),
        ("/p//q/", "/p/q/ready", 200),
        ("http://example.com/grün 1", "/gr%C3%BCn%201/ready", 200),
    ] {
        let client = Client::with(ApiConfig { external_url: url.to_owned(), ..ApiConfig::default() });
        assert_eq!(client.get(path).await.status, status, "{url}");
        assert_eq!(client.get("/ready").await.status, 200, "{url}");
    }
}

#[tokio::test]
async fn a_redirect_has_the_prefix_that_a_proxy_has_removed_and_stays_on_the_host() {
    for (prefix, expected) in [
        ("/p/", "/p/ready"),
        ("//other.example", "/other.example/ready"),
        ("https://other.example", "/ready"),
        (r"/\other.example", "/%5Cother.example/ready"),
    ] {
        let answer = Client::new().get_with("//ready", &[("x-forwarded-prefix", prefix)]).await;
        assert_eq!(answer.header("location"), expected);
    }
}

#[tokio::test]
async fn the_version_is_that_of_the_build_info_and_needs_no_token() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    let expected = client.get("/alertmanager/api/v1/status/buildinfo").await.json()["data"].take();
    assert!(expected["version"].is_string(), "{expected}");
    for path in ["/version", "/prometheus/version"] {
        assert_eq!(client.get(path).await.json(), expected);
    }
}

#[tokio::test]
async fn a_refusal_for_the_origin_names_both_hosts_and_the_remedy() {
    let headers = [("host", "example.com"), ("origin", "http://example.com:8080")];
    for path in ["/trine/v1/views", "/mcp"] {
        let answer = Client::new().post(path, &headers, "{}").await;
        assert_eq!(answer.status, 403);
        for part in ["at http://example.com:8080,", "Host is example.com;", "proxy_set_header Host $http_host"] {
            assert!(answer.text().contains(part), "{}", answer.text());
        }
    }
}

#[tokio::test]
async fn a_listed_origin_may_send_credentials_only_for_otlp_which_reads_no_cookie() {
    let origin = ("origin", "https://shop.example");
    let client = Client::with(ApiConfig { otlp_origins: vec![origin.1.to_owned()], ..ApiConfig::default() });
    client.api.set_access(table(AccessMode::Required));
    let (cookie, token) = (("cookie", "trine_token=agent"), ("authorization", "Bearer agent"));
    for path in ["/v1/traces", "/v1/logs", "/v1/metrics", "/otlp/v1/traces", "/otlp/v1/logs", "/api/v1/otlp/v1/metrics"]
    {
        let asked = client.ask("OPTIONS", path, &[origin, ("access-control-request-method", "POST")], "").await;
        for answer in [asked, client.post(path, &[JSON[0], origin, token], "{}").await] {
            assert!(answer.status.is_success(), "{path}: {}", answer.text());
            let allowed = ["origin", "credentials"].map(|name| answer.header(&format!("access-control-allow-{name}")));
            assert_eq!(allowed, [origin.1, "true"], "{path}");
        }
        for headers in [&[JSON[0], cookie][..], &[JSON[0], cookie, origin]] {
            assert_eq!(client.post(path, headers, "{}").await.status, 401, "{path}");
        }
    }
    let query = client.get_with("/api/v1/labels", &[origin, ("authorization", "Bearer reader")]).await;
    assert_eq!((query.status.as_u16(), query.header("access-control-allow-credentials")), (200, ""));
}
