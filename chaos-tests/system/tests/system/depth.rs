//! No text ends a node, however long its chains or deep its nesting.
mod chains;
mod documents;
mod grammars;
mod repeated;

use std::time::Duration;

use reqwest::{Client, Method, RequestBuilder};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use trine_test_kit::{Pairs, now_ms, now_ns, until};

const TIMEOUT: Duration = Duration::from_secs(60);
const LOG_RULES: &str = "/loki/api/v1/rules/n";
const METRIC_RULES: &str = "/config/v1/rules/n";
const TRACE: &str = "01010101010101010101010101010101";

/// A client with a tenant of its own.
struct Tenant {
    client: Client,
    url: String,
    name: String,
}

/// Status and text of an answer.
type Answer = (u16, String);

async fn send(request: RequestBuilder) -> Answer {
    let reply = request.send().await.map_err(reqwest::Error::without_url).expect("the node answers");
    let status = reply.status().as_u16();
    (status, reply.text().await.expect("the node ends its answer"))
}

#[track_caller]
fn success((status, text): Answer) -> String {
    assert!(status < 300, "{status} {text:.300}");
    text
}

impl Tenant {
    /// Writes the metric `m`, a line in `{a="b"}` and a span.
    async fn with_data(url: &str, name: &str) -> Self {
        let client = Client::builder().no_proxy().timeout(TIMEOUT).pool_max_idle_per_host(0).build().unwrap();
        let tenant = Self { client, url: url.to_owned(), name: name.to_owned() };
        let time_ns = now_ns() - 2_000_000_000;
        let time = time_ns.to_string();
        let attributes = json!([{"key": "n", "value": {"intValue": "1"}}]);
        let metric = json!({"name": "m", "gauge": {"dataPoints": [{"timeUnixNano": time, "asDouble": 1}]}});
        let span = json!({
            "traceId": TRACE, "spanId": TRACE[..16], "name": "a", "attributes": attributes,
            "startTimeUnixNano": time, "endTimeUnixNano": time,
        });
        success(
            tenant.post("/v1/metrics", json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]})).await,
        );
        success(tenant.post("/v1/traces", json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]})).await);
        tenant.push(time_ns, "n=1 user=u999").await;
        tenant
    }

    async fn push(&self, time_ns: i64, line: &str) {
        let stream = json!({"stream": {"a": "b"}, "values": [[time_ns.to_string(), line]]});
        success(self.post("/loki/api/v1/push", json!({"streams": [stream]})).await);
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, format!("{}{path}", self.url)).header("x-scope-orgid", &self.name)
    }

    async fn post(&self, path: &str, body: Value) -> Answer {
        send(self.request(Method::POST, path).json(&body)).await
    }

    /// Asks about the last five minutes.
    async fn ask(&self, path: &str, parameters: &Pairs<'_>) -> Answer {
        let now_s = now_ms() / 1000;
        let range = [("start", now_s - 300), ("end", now_s), ("step", 300)];
        if path.contains("/delete") {
            return send(self.request(Method::POST, path).query(&range).form(parameters)).await;
        }
        self.by_socket(self.request(Method::GET, path).query(&range).query(parameters)).await
    }

    /// Writes the request itself, because the HTTP client refuses a URL of over 64 KiB.
    async fn by_socket(&self, request: RequestBuilder) -> Answer {
        let request = request.build().unwrap();
        let url = request.url();
        let version = match url.path().ends_with("/tail") {
            true => {
                "1.1\r\nconnection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
                 sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA=="
            }
            false => "1.0",
        };
        let target = &url.as_str()[self.url.len()..];
        let head =
            format!("GET {target} HTTP/{version}\r\nhost: {}\r\nx-scope-orgid: {}\r\n\r\n", url.authority(), self.name);
        let exchange = async {
            let mut socket = BufReader::new(tokio::net::TcpStream::connect(url.authority()).await?);
            socket.write_all(head.as_bytes()).await?;
            let mut answer = String::new();
            socket.read_line(&mut answer).await?;
            if version == "1.0" {
                socket.read_to_string(&mut answer).await?;
            }
            std::io::Result::Ok(answer)
        };
        let answer = tokio::time::timeout(TIMEOUT, exchange).await.unwrap().unwrap();
        let status = answer.split(' ').nth(1).expect("the node answers").parse().unwrap();
        (status, answer.split_once("\r\n\r\n").unwrap_or_default().1.to_owned())
    }

    async fn store(&self, path: &str, rules: Value) -> Answer {
        self.post(path, json!({"name": "g", "interval": "100ms", "rules": rules})).await
    }

    /// Waits for an evaluation of the group that begins with the alert `name`. Returns the states of its rules.
    async fn evaluated(&self, name: &str) -> Vec<Value> {
        until("an evaluation", TIMEOUT, || async {
            let listed = success(send(self.request(Method::GET, "/api/v1/rules")).await);
            let groups: Value = serde_json::from_str(&listed).unwrap();
            let rules = groups["data"]["groups"][0]["rules"].as_array().filter(|rules| rules[0]["name"] == name);
            let rules = rules.filter(|rules| rules.iter().all(|rule| rule["health"] != "unknown"));
            rules.cloned().ok_or(format!("{listed:.300}"))
        })
        .await
    }
}
