//! A message to the MCP endpoint.
use std::sync::LazyLock;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;

use crate::cluster::Here;
use crate::http::Surfaces;
use crate::sample;

pub(crate) const TARGETS: [crate::Decoder; 1] = [("mcp_message", message)];

fn message(bytes: &[u8]) {
    static SURFACES: LazyLock<Surfaces> = LazyLock::new(|| Surfaces::over(Here(sample::view())));
    let request = Request::post("/mcp").header("content-type", "application/json");
    let request = request.body(Full::new(Bytes::copy_from_slice(bytes))).expect("a request");
    let (status, body) = SURFACES.send(request).expect("a whole answer");
    let text = String::from_utf8_lossy(&body);
    // rmcp turns the panic of a tool into this code.
    assert!(!status.is_server_error() && !text.contains(r#""error":{"code":-32603"#), "{text}");
    // An answer repeats the id of its request.
    assert!(body.len() <= (32 << 10) + bytes.len(), "{} bytes", body.len());
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let message =
        |method: &str, params: &str| format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{{{params}}}}}"#);
    let calls = [
        ("traceql-search", r#""query":"{} | by(name) | select(.a)","limit":2"#),
        ("traceql-metrics-instant", r#""query":"{} | rate() by (name)""#),
        ("traceql-metrics-range", r#""query":"{} | max_over_time(duration)","step":"1m""#),
        ("get-trace", r#""trace_id":"3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a""#),
        ("get-attribute-names", r#""scope":"span","contains":"a""#),
        ("get-attribute-values", r#""name":"span.a","filter-query":"{}""#),
        ("docs-traceql", r#""name":"basic""#),
        ("promql", r#""query":"odd","start":"now-1h","end":1700000000,"step":7"#),
        ("promql", r#""query":"up[1h]","end":"2023-11-14T22:13:20Z""#),
        ("logql", r#""query":"{app=`a`} | json","fold":true"#),
        ("logql", r#""query":"rate({app=`a`}[5m])","start":"-1h""#),
        ("log-patterns", r#""query":"{app=`a`}""#),
        ("list-names", r#""kind":"values","signal":"logs","label":"app","selector":"{env=`prod`}""#),
        ("list-names", r#""kind":"services""#),
        ("explain", r#""promql":"sum(up)","start":"-5m""#),
        ("explain", r#""alert":"A","labels":{"a":"b"}"#),
        ("alerts", ""),
        ("usage", r#""unread":true"#),
    ];
    let calls = calls.map(|(tool, sent)| message("tools/call", &format!(r#""name":"{tool}","arguments":{{{sent}}}"#)));
    let hello = r#""protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"a","version":"1"}"#;
    let others = [message("initialize", hello), message("tools/list", ""), message("server/discover", "")];
    calls.into_iter().chain(others).map(String::into_bytes).collect()
}
