//! The gRPC client of the data source for traces in each release of Grafana, and the settings that work with all of them.
//!
//! No registry has Grafana's server, so the table states its behaviour. The code is `pkg/tempo/grpc.go` in
//! grafana/grafana-tempo-datasource, which has the history of Grafana's own folder. Numbers are those of grafana/grafana.
use reqwest::header::{HeaderMap, HeaderName};

use super::*;

struct Release {
    name: &'static str,
    /// Whether the URL decides about TLS. Otherwise gRPC has TLS if, and only if, basic auth is on.
    takes_tls_from_url: bool,
    /// Whether basic auth over `http` fails. The client is made with the data source, so it fails without streaming, too.
    refuses_plain_basic_auth: bool,
    /// Copies of each custom header in a streamed query.
    header_copies: usize,
    source: &'static str,
}

const RELEASES: [Release; 5] = [
    Release {
        name: "11",
        takes_tls_from_url: false,
        refuses_plain_basic_auth: false,
        header_copies: 1,
        source: "getDialOpts before commit eff2629 of December 2024; #100545",
    },
    Release {
        name: "12",
        takes_tls_from_url: false,
        refuses_plain_basic_auth: false,
        header_copies: 1,
        source: "#100546 was reverted by #103358; #111770 describes the state; #123772 for the headers of 12.4.2",
    },
    Release {
        name: "13.0",
        takes_tls_from_url: true,
        refuses_plain_basic_auth: true,
        header_copies: 2,
        source: "#111770; #122672 and newInstanceSettings in tempo.go; #123772",
    },
    Release {
        name: "13.1",
        takes_tls_from_url: true,
        refuses_plain_basic_auth: false,
        header_copies: 2,
        source: "#123026; #130528",
    },
    Release {
        name: "with the Tempo plugin 13.1.5",
        takes_tls_from_url: true,
        refuses_plain_basic_auth: false,
        header_copies: 1,
        source: "grafana/grafana-tempo-datasource#207",
    },
];

impl Release {
    /// Whether a data source reaches a port with or without TLS.
    fn connects(&self, source: &Json, has_tls: bool) -> bool {
        let has_basic_auth = source["basicAuth"] == true;
        let is_refused = self.refuses_plain_basic_auth && has_basic_auth && !has_tls;
        !is_refused && (!streams(source) || self.takes_tls_from_url || has_basic_auth == has_tls)
    }

    /// Returns the custom headers of a streamed query, as a node reads them.
    fn headers(&self, source: &Json) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for number in 1.. {
            let Some(name) = source["jsonData"][format!("httpHeaderName{number}")].as_str() else { break };
            let value = source["secureJsonData"][format!("httpHeaderValue{number}")].as_str().unwrap();
            for _ in 0..self.header_copies {
                headers.append(name.parse::<HeaderName>().unwrap(), value.parse().unwrap());
            }
        }
        trine_protocol::headers::merge_equal(&mut headers);
        headers
    }
}

fn streams(source: &Json) -> bool {
    ["search", "metrics"].iter().any(|kind| source["jsonData"]["streamingEnabled"][kind] == true)
}

fn traces(url: &str, token_variable: Option<&str>) -> Json {
    let tenant = Tenant { name: "a".to_owned(), ways: Vec::new(), scrape_s: 15 };
    let [_, _, mut source] =
        of_tenant(&tenant, &Connection { url, token_variable, tenant_variable: None, forwards_identity: false });
    if let Some(variable) = token_variable {
        refer_to_token(&mut source, variable);
    }
    source
}

#[test]
fn each_release_connects_with_and_without_tokens_and_tls() {
    for (url, has_tls, token, expected_streaming) in [
        ("http://trine", false, None, true),
        ("http://trine", false, Some("T"), true),
        ("https://trine", true, None, false),
        ("HTTPS://trine", true, Some("T"), true),
        ("$URL", false, None, false),
        ("$URL", false, Some("T"), false),
        ("$URL", true, None, false),
        ("$URL", true, Some("T"), false),
    ] {
        let source = traces(url, token);
        assert_eq!(streams(&source), expected_streaming, "{source}");
        assert_eq!(source["jsonData"]["timeRangeForTags"], 604_800);
        for release in &RELEASES {
            let case = format!("Grafana {} ({}): {source}", release.name, release.source);
            assert!(release.connects(&source, has_tls), "{case}");
            let headers = release.headers(&source);
            let values = |name: &str| headers.get_all(name).iter().collect::<Vec<_>>();
            assert_eq!(values("x-scope-orgid"), ["a"], "{case}");
            assert_eq!(values("x-trine-strict"), ["true"], "{case}");
            let has_password = source["basicAuth"] == true && source["secureJsonData"]["basicAuthPassword"] == "$T";
            let tokens = usize::from(has_password) + usize::from(values("authorization") == ["Bearer $T"]);
            assert_eq!(tokens, usize::from(token.is_some()), "{case}");
        }
    }
}

#[test]
fn the_table_knows_the_settings_that_fail() {
    let failing = |has_basic_auth: bool, streams: bool, has_tls: bool| {
        let source = json!({"basicAuth": has_basic_auth, "jsonData": {"streamingEnabled": {"search": streams}}});
        let failing = RELEASES.iter().filter(|release| !release.connects(&source, has_tls));
        failing.map(|release| release.name).collect::<Vec<_>>()
    };
    assert_eq!(failing(true, true, false), ["11", "12", "13.0"]);
    assert_eq!(failing(true, false, false), ["13.0"]);
    assert_eq!(failing(false, true, true), ["11", "12"]);
}
