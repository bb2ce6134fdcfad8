//! A valid request for each route that the sources of `api` declare. New routes take part by themselves.
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;

use prost::Message;
use regex::Regex;
use reqwest::{Client, Method};
use serde_json::json;
use tonic::Code;
use tonic_prost::ProstCodec;
use trine_protocol::remote_read::{LabelMatcher, Query, ReadRequest};
use trine_protocol::snappy;
use trine_test_kit::{Cluster, now_ms, now_ns};

use super::data::{self, PROTOBUF};

/// Series, streams or traces of a write: enough for every shard.
const KEYS: u8 = 24;
const GROUP: &str = r#"{"name": "x", "rules": [{"record": "r", "expr": "vector(1)"}]}"#;
const RATE: &str = "{} | rate()";

static CLIENT: LazyLock<Client> =
    LazyLock::new(|| Client::builder().no_proxy().pool_max_idle_per_host(0).build().unwrap());

#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) path: String,
    /// Content type and body, in place of the usual small write.
    pub(crate) own_write: Option<(&'static str, Vec<u8>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Write,
    /// Waits for blocks to be written, or for many queries.
    Long,
    Other,
}

#[derive(Debug, Default)]
pub(crate) struct Answer {
    /// The status of HTTP, or the one that a code of gRPC stands for. 0 for a broken connection.
    pub(crate) status: u16,
    pub(crate) has_retry_after: bool,
    pub(crate) text: String,
}

/// The fields that all requests of gRPC need between them.
#[derive(Clone, PartialEq, Message)]
struct Fields {
    #[prost(bytes = "vec", repeated, tag = "1")]
    first: Vec<Vec<u8>>,
    #[prost(int64, tag = "2")]
    start_ns: i64,
    #[prost(int64, tag = "3")]
    end_ns: i64,
}

/// Returns every path with every method.
pub(crate) fn all() -> Vec<Route> {
    let api = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../api");
    let text = sources(&api.join("src")) + &sources(&api.join("proto"));
    let found = |pattern: &str| -> Vec<String> {
        Regex::new(pattern).unwrap().captures_iter(&text).map(|found| found[1].to_owned()).collect()
    };
    let mut paths =
        BTreeSet::from_iter(found(r#"(?:\.route\(|utoipa::path\(\s*\w+,\s*path =|ZIPKIN_PATH: &str =)\s*"(/[^"]*)""#));
    paths.extend(found(r"\n  rpc (\w+)\(").iter().map(|name| format!("/tempopb.StreamingQuerier/{name}")));
    for base in found(r#"ruler::routes\(\s*"(/[^"]*)""#) {
        paths.extend(["", "/x", "/x/x"].map(|rest| format!("{base}{rest}")));
    }
    let parameter = Regex::new(r"\{[^}]*\}").unwrap();
    let mut routes = Vec::new();
    for path in paths {
        let path = path.replace("nodes/{name}", "nodes/node-3").replace("{id}", "1").replace("{*rest}", "name/values");
        let path = parameter.replace_all(&path, "x");
        let methods = [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE];
        routes.extend(methods.map(|method| Route { method, path: path.to_string(), own_write: None }));
    }
    routes.retain(|route| !route.is_grpc() || route.method == Method::POST);
    routes
}

fn sources(path: &Path) -> String {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| sources(&entry.unwrap().path())).collect(),
        Err(_) => std::fs::read_to_string(path).unwrap().split("#[cfg(test)]\nmod tests {").next().unwrap().to_owned(),
    }
}

impl Route {
    pub(crate) fn kind(&self) -> Kind {
        match self.written() {
            Some(_) => Kind::Write,
            None if self.ends(&["/flush", "/snapshot", "/clean_tombstones", "/backtest"]) => Kind::Long,
            None => Kind::Other,
        }
    }

    /// Whether a sound cluster refuses the request, because it would do harm or names something that is not there.
    pub(crate) fn is_refused(&self) -> bool {
        self.ends(&["/remove", "/recovery", "/backups", "/demotions/restore", "/relabel_steps", "/scrape_pools/config"])
            || self.ends(&["/tier/enable", "/tier/resume", "/tier/pins", "/tier/folders", "/silences"])
    }

    fn is_grpc(&self) -> bool {
        self.path.split('/').nth(1).is_some_and(|service| service.contains('.'))
    }

    fn ends(&self, ends: &[&str]) -> bool {
        ends.iter().any(|end| self.path.ends_with(end))
    }

    /// Asks the first node.
    pub(crate) async fn ask(&self, cluster: &Cluster) -> Answer {
        self.ask_with(cluster, &[]).await
    }

    /// The same with more parameters.
    pub(crate) async fn ask_with(&self, cluster: &Cluster, more: &[(&str, &str)]) -> Answer {
        let address = match &*self.path {
            "/api/v2/spans" => cluster.receivers["zipkin"],
            "/api/traces" => cluster.receivers["jaeger_http"],
            _ if self.ends(&["/PostSpans"]) => cluster.receivers["jaeger_grpc"],
            _ => cluster.address(),
        };
        let url = format!("http://{address}");
        if !self.is_grpc() {
            return self
                .by_http(&url, more)
                .await
                .unwrap_or_else(|error| Answer { text: format!("{error:?}"), ..Answer::default() });
        }
        let Err(error) = self.by_grpc(url).await else { return Answer { status: 200, ..Answer::default() } };
        let codes = [(Code::Unavailable, 503), (Code::DeadlineExceeded, 504), (Code::ResourceExhausted, 429)];
        let status = codes.iter().find(|(code, _)| *code == error.code()).map_or(0, |(_, status)| *status);
        Answer { status, has_retry_after: !error.details().is_empty(), text: error.message().to_owned() }
    }

    async fn by_http(&self, url: &str, more: &[(&str, &str)]) -> reqwest::Result<Answer> {
        let mut request =
            CLIENT.request(self.method.clone(), format!("{url}{}", self.path)).query(&self.parameters()).query(more);
        if let Some((content_type, body)) =
            self.written().or_else(|| self.body()).filter(|_| self.method != Method::GET)
        {
            request = request.header("content-type", content_type).body(body);
        }
        if self.ends(&["/tail"]) {
            request = request.header("connection", "upgrade").header("upgrade", "websocket");
            request =
                request.header("sec-websocket-version", "13").header("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA==");
        }
        let reply = request.send().await?;
        let (status, has_retry_after) = (reply.status().as_u16(), reply.headers().contains_key("retry-after"));
        let is_endless = status == 101 || status == 200 && self.ends(&["/live"]);
        let text = if is_endless { String::new() } else { reply.text().await?.chars().take(240).collect() };
        Ok(Answer { status, has_retry_after, text })
    }

    async fn by_grpc(&self, url: String) -> Result<(), tonic::Status> {
        let message = match self.written() {
            Some((_, body)) => Fields::decode(&*body).unwrap(),
            None if self.path.contains("/Metrics") => {
                Fields { first: vec![RATE.into()], start_ns: now_ns() - 600_000_000_000, end_ns: now_ns() }
            }
            None if self.path.contains("TagValues") => Fields { first: vec!["name".into()], ..Fields::default() },
            None => Fields::default(),
        };
        let mut grpc =
            tonic::client::Grpc::new(tonic::transport::Endpoint::from_shared(url).unwrap().connect().await.unwrap());
        grpc.ready().await.unwrap();
        let codec = ProstCodec::<Fields, ()>::default();
        let mut answer = grpc.server_streaming(tonic::Request::new(message), self.path.parse().unwrap(), codec).await?;
        while answer.get_mut().message().await?.is_some() {}
        Ok(())
    }

    fn parameters(&self) -> Vec<(&'static str, String)> {
        let starts = |starts: &[&str]| starts.iter().any(|start| self.path.starts_with(start));
        let own: &[(&str, &str)] = match &*self.path {
            "/admin/v1/rules/backtest" | "/trine/v1/backtest" => {
                return vec![("start_unix_ms", (now_ms() - 60_000).to_string())];
            }
            "/admin/v1/tier/resume" => return vec![("confirm_cluster", "another".to_owned())],
            "/admin/v1/tier/pins" => return vec![("cluster", "another".to_owned())],
            "/admin/v1/tier/folders" => return vec![("folder", "another".to_owned())],
            _ if starts(&["/admin/", "/trine/v1/drop/", "/trine/v1/keep", "/trine/v1/deletions"]) => return Vec::new(),
            "/trine/v1/explain" => &[("promql", "m")],
            "/loki/api/v1/query" => &[("query", r#"count_over_time({app="a"}[1h])"#)],
            "/loki/api/v1/index/shards" => &[("query", r#"{app="a"}"#), ("targetBytesPerShard", "1MB")],
            "/loki/api/v1/delete" => &[("query", r#"{app="other"}"#), ("request_id", "1")],
            _ if self.ends(&["/delete_series"]) => &[("match[]", "other")],
            _ if starts(&["/loki/", "/api/prom/"]) => &[("query", r#"{app="a"}"#), ("match[]", r#"{app="a"}"#)],
            _ if starts(&["/api/metrics/"]) => &[("q", RATE)],
            _ if starts(&["/api/search", "/api/v2/"]) => &[("q", "{}")],
            _ => &[
                ("query", "m"),
                ("match[]", "m"),
                ("selector", "m"),
                ("label", "n"),
                ("label_names[]", "n"),
                ("step", "60"),
            ],
        };
        let range = [("start", -600), ("end", 0)].map(|(name, s)| (name, (now_ms() / 1000 + s).to_string()));
        own.iter().map(|(name, value)| (*name, (*value).to_owned())).chain(range).collect()
    }

    /// Content type and body of a write.
    fn written(&self) -> Option<(&'static str, Vec<u8>)> {
        if self.own_write.is_some() {
            return self.own_write.clone();
        }
        let times = [now_ms() - 5000];
        let protobuf = match &*self.path {
            "/api/v1/write" => data::samples(KEYS, &times, &[]),
            // A new pair of agents needs an election by the metadata.
            "/api/v1/push" => data::samples(KEYS, &times, &[("__replica__", "a"), ("cluster", &times[0].to_string())]),
            "/loki/api/v1/push" | "/api/prom/push" => snappy::block(&data::lines(KEYS, &times)),
            "/logproto.Pusher/Push" => data::lines(KEYS, &times),
            "/api/v2/spans" => {
                let spans = json!([{"traceId": "00000000000000a1", "id": "00000000000000a1", "name": "work"}]);
                return Some(("application/json", spans.to_string().into()));
            }
            "/api/traces" => return Some(("application/x-thrift", thrift_batch())),
            // A batch with one span, which has only its ids.
            _ if self.ends(&["/PostSpans"]) => [&[10, 30, 10, 28, 10, 16][..], &[7; 16], &[18, 8], &[7; 8]].concat(),
            _ if self.ends(&["/v1/traces", "TraceService/Export"]) => data::spans(KEYS, &times),
            _ if self.ends(&["/v1/logs", "LogsService/Export"]) => data::records(1, "same"),
            _ if self.ends(&["/v1/metrics", "MetricsService/Export"]) => data::point(times[0]),
            _ => return None,
        };
        Some((PROTOBUF.1, protobuf))
    }

    /// Content type and body of another request.
    pub(crate) fn body(&self) -> Option<(&'static str, Vec<u8>)> {
        let body = match self.path.trim_start_matches("/admin/v1/") {
            "/api/v1/read" => {
                let matchers = vec![LabelMatcher { kind: 0, name: "__name__".into(), value: "m".into() }];
                let queries = vec![Query { start_timestamp_ms: 0, end_timestamp_ms: now_ms(), matchers }];
                let request = ReadRequest { queries, accepted_response_types: Vec::new() };
                return Some((PROTOBUF.1, snappy::block(&request.encode_to_vec())));
            }
            _ if self.ends(&["/rules/x"]) => return Some(("application/yaml", GROUP.into())),
            "/mcp" | "/api/mcp" => {
                let params = json!({"name": "promql", "arguments": {"query": "m"}});
                json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params})
            }
            "/trine/v1/deletions" => json!({"signal": "traces", "query": "{ .other = 1 }"}),
            "/trine/v1/keep/rules" => json!({"name": "x", "traces": "{ .other = 1 }", "dry_run": true}),
            "/trine/v1/drop/rules" => json!({"name": "x", "signal": "metrics", "query": "other", "force": true}),
            "/trine/v1/views" => json!({"name": "x", "address": "ui/logs"}),
            "/trine/v1/silences" => {
                json!({"matchers": [{"name": "a", "value": "b"}], "duration_ms": 1000, "comment": ""})
            }
            "rules/backtest" | "/trine/v1/backtest" => {
                json!({"groups": [{"name": "x", "rules": [{"alert": "A", "expr": "m"}]}]})
            }
            "demotions" => json!({"metric": "other", "label": "n", "force": true}),
            "demotions/restore" => json!({"metric": "other", "label": "n"}),
            "grants/x" => {
                json!({"issuer": "x", "claims": [{"name": "sub", "value": "a"}], "scopes": ["read"], "tenants": ["a"]})
            }
            "nodes/node-3" => json!({"state": "active"}),
            "nodes/node-3/stop-permit" => json!({"for_s": 1}),
            "operations" => json!({"kind": "rebalance"}),
            "recovery" => json!({"confirm_cluster": "another"}),
            "settings" => json!({"tenant": now_ms().to_string(), "settings": {"retention.logs": "900d"}}),
            "spread" => json!({"stream": r#"{app="other"}"#, "slots": 2}),
            "tenant-deletions" => json!({"tenant": "other", "dry_run": true}),
            "tokens" => json!({"name": "x", "scopes": ["admin"]}),
            _ => return None,
        };
        Some(("application/json", body.to_string().into()))
    }
}

/// Jaeger's batch in binary Thrift: the service `a`, and one span that has only its ids.
fn thrift_batch() -> Vec<u8> {
    let ids = [1, 2, 3].map(|field| [10, 0, field, 0, 0, 0, 0, 0, 0, 0, 7]).concat();
    [&[12, 0, 1, 11, 0, 1, 0, 0, 0, 1, b'a', 0][..], &[15, 0, 2, 12, 0, 0, 0, 1], &ids, &[0, 0]].concat()
}
