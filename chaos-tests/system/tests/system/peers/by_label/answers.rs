//! Asks a question over HTTP, gRPC or MCP, and compares answers.
use prost::Message;
use serde_json::{Value, json};
use tonic_prost::ProstCodec;
use trine_test_kit::{Http, Pairs};

use super::SELECTORS;
use super::data::{MARKER, SHARED, SOLO};
use super::questions::{Fields, Question};
use crate::one_answer::questions::without_costs;

#[derive(Clone, Copy)]
pub(super) enum Caller<'a> {
    /// Reads all of a tenant.
    Whole(&'a str),
    Token(&'a str),
    /// Sends the header of a gateway.
    Policy,
}

/// Any answer of Tempo's streaming service, with its results still encoded.
#[derive(Clone, PartialEq, Message)]
struct Results {
    #[prost(bytes = "vec", repeated, tag = "1")]
    all: Vec<Vec<u8>>,
}

/// `tempopb.TimeSeries` without its exemplars.
#[derive(Clone, PartialEq, Message)]
struct Series {
    #[prost(bytes = "vec", repeated, tag = "1")]
    labels: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    samples: Vec<Vec<u8>>,
}

impl Caller<'_> {
    fn headers(self) -> Vec<(&'static str, String)> {
        let tenant = ("x-scope-orgid", if let Self::Whole(name) = self { name } else { SHARED }.to_owned());
        let encoded = |text: &str| String::from_iter(text.bytes().map(|byte| format!("%{byte:02X}")));
        let policy = SELECTORS.map(|selector| format!("{SHARED}:{}", encoded(selector))).join(",");
        let own = match self {
            Self::Whole(_) => None,
            Self::Token(token) => Some(("authorization", format!("Bearer {token}"))),
            Self::Policy => Some(("x-prom-label-policy", policy)),
        };
        [tenant, ("x-trine-strict", "true".to_owned())].into_iter().chain(own).collect()
    }

    /// Returns the status, the warning and the body, without the costs and the name of the tenant. A marker always stays.
    pub(super) async fn ask(self, http: &Http, question: &Question) -> Value {
        let mut answer = self.ask_raw(http, question).await;
        if !answer.to_string().contains(MARKER) {
            answer["headers"].take();
            without_costs(&mut answer);
            without_choices(&mut answer);
        }
        answer
    }

    pub(super) async fn ask_raw(self, http: &Http, question: &Question) -> Value {
        let headers = self.headers();
        let mut headers = Vec::from_iter(headers.iter().map(|(name, value)| (*name, value.as_str())));
        let reply = match question {
            Question::Grpc(method, request) => return streamed(http, method, request.clone(), &headers).await,
            Question::Get(path, parameters) => {
                let parameters = Vec::from_iter(parameters.iter().map(|(name, value)| (&**name, &**value)));
                http.get_with(path, &parameters, &headers).await
            }
            Question::Mcp(tool, arguments) => {
                let params = json!({"name": tool, "arguments": arguments});
                let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
                headers.push(("content-type", "application/json"));
                http.post("/mcp", &headers, message.to_string().into()).await
            }
            Question::RemoteRead(body) => {
                headers.extend([("content-type", "application/x-protobuf"), ("content-encoding", "snappy")]);
                let mut reply = http.post("/api/v1/read", &headers, body.clone()).await;
                if reply.headers.contains_key("content-encoding") {
                    reply.body = snap::raw::Decoder::new().decompress_vec(&reply.body).unwrap();
                }
                reply
            }
        };
        let nameless = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(SHARED, "").replace(SOLO, "");
        let text = nameless(&reply.body);
        let mut body = serde_json::from_str(&text).unwrap_or(Value::String(text));
        if let Some(document) = body.pointer("/result/content/0/text").and_then(Value::as_str) {
            body = serde_json::from_str(document).unwrap();
        }
        let warning = reply.headers.get("x-trine-warning").map(|value| nameless(value.as_bytes()));
        json!({"status": reply.status, "warning": warning, "body": body, "headers": format!("{:?}", reply.headers)})
    }
}

/// Removes the time of the request, and the parts that depend on the order in which shards answer.
fn without_choices(answer: &mut Value) {
    for series in answer.pointer_mut("/body/series").and_then(Value::as_array_mut).into_iter().flatten() {
        series["exemplars"].take();
    }
    for time in ["minTime", "maxTime"] {
        answer.pointer_mut(&format!("/body/data/headStats/{time}")).map(Value::take);
    }
    // An error quotes the first series that has failed.
    for at in ["/body", "/body/error"] {
        if let (true, Some(Value::String(text))) = (answer["status"] != 200, answer.pointer_mut(at)) {
            text.truncate(text.find(['{', ':']).unwrap_or(text.len()));
        }
    }
}

/// Returns the results of the last message.
async fn streamed(http: &Http, method: &str, request: Fields, headers: &Pairs<'_>) -> Value {
    let channel = tonic::transport::Endpoint::from_shared(http.base().to_owned()).unwrap().connect().await.unwrap();
    let (mut grpc, mut request) = (tonic::client::Grpc::new(channel), tonic::Request::new(request));
    grpc.ready().await.unwrap();
    for (name, value) in headers {
        request
            .metadata_mut()
            .insert(name.parse::<tonic::metadata::AsciiMetadataKey>().unwrap(), value.parse().unwrap());
    }
    let path = format!("/tempopb.StreamingQuerier/{method}").parse().unwrap();
    let mut stream = grpc.server_streaming(request, path, ProstCodec::<_, Results>::default()).await.expect(method);
    let mut last = Results::default();
    while let Some(message) = stream.get_mut().message().await.expect(method) {
        last = message;
    }
    for series in last.all.iter_mut().filter(|_| method == "MetricsQueryRange") {
        *series = Series::decode(&series[..]).unwrap().encode_to_vec();
    }
    json!({"status": 200, "body": Vec::from_iter(last.all.iter().map(|bytes| String::from_utf8_lossy(bytes)))})
}

/// The two tenants spread their series over the shards in different ways, so the last digits of a sum may differ.
pub(super) fn agree(seen: &Value, expected: &Value) -> bool {
    let number = |value: &Value| value.as_f64().or_else(|| value.as_str()?.parse::<f64>().ok());
    let is_whole = |value: &Value| value.to_string().bytes().all(|byte| byte.is_ascii_digit() || byte == b'"');
    match (seen, expected) {
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| agree(a, b)),
        (Value::Object(a), Value::Object(b)) => a.keys().eq(b.keys()) && a.iter().all(|(key, a)| agree(a, &b[key])),
        _ if seen == expected => true,
        _ if is_whole(seen) && is_whole(expected) => false,
        _ => number(seen).zip(number(expected)).is_some_and(|(a, b)| (a - b).abs() <= 1e-9 * a.abs().max(1.0)),
    }
}

pub(super) fn is_empty(answer: &Value) -> bool {
    let lists = ["/body/data/result", "/body/data", "/body/traces", "/body/series", "/body"];
    answer["status"] != 200 || lists.iter().any(|at| answer.pointer(at).is_some_and(|list| *list == json!([])))
}
