//! A fixed set of queries over all signals, and their answers in a form that can be compared.
use std::net::SocketAddr;

use crate::client::Client;
use crate::error::{Error, Result};
use crate::fact::{Batch, Run, Signal};
use crate::scenario::check::require;

/// Path, parameter and its value, and the JSON pointer to the list that is compared.
const QUERIES: [(&str, &str, &str, &str); 10] = [
    ("/api/v1/query_range", "query", "sum by (spread) (count_over_time(chaos_fact[10s]))", "/data/result"),
    ("/api/v1/query_range", "query", "max_over_time(chaos_fact[1m])", "/data/result"),
    ("/api/v1/series", "match[]", "chaos_fact", "/data"),
    ("/api/v1/label/spread/values", "match[]", "chaos_fact", "/data"),
    ("/loki/api/v1/query_range", "query", r#"{app="chaos"} |= "7""#, "/data/result"),
    ("/loki/api/v1/query_range", "query", r#"sum by (spread) (bytes_over_time({app="chaos"}[10s]))"#, "/data/result"),
    ("/loki/api/v1/series", "match[]", r#"{app="chaos"}"#, "/data"),
    ("/api/metrics/query", "q", "{} | count_over_time() by (resource.run)", "/series"),
    ("/api/metrics/query", "q", "{} | sum_over_time(span.fact)", "/series"),
    ("/api/v2/search/tag/resource.run/values", "q", "{}", "/tagValues"),
];
/// Length of the range of all queries. It has every fact of the long form.
const RANGE_S: i64 = 60;

/// A query and the sorted items of its answer.
pub(super) type Answer = (String, Vec<String>);

/// Asks all queries, and for the first trace. No answer may be empty.
pub(super) async fn ask(client: &Client, at: SocketAddr, run: &Run) -> Result<Vec<Answer>> {
    let start_s = run.time_ms(0) / 1000 - 1;
    let range = [("start", start_s.to_string()), ("end", (start_s + RANGE_S).to_string()), ("step", "10".to_owned())];
    let trace = format!("/api/v2/traces/{}", run.trace_id(Batch { signal: Signal::Traces, first: 0, count: 1 }));
    let mut answers = Vec::new();
    for (path, parameter, query, list) in QUERIES.into_iter().chain([(trace.as_str(), "q", "", "/trace/resourceSpans")])
    {
        let name = format!("{path} {query}");
        let reply = client.get(at, path, range.iter().cloned().chain([(parameter, query.to_owned())]).collect()).await;
        let reply = reply.map_err(|error| Error::Request { url: name.clone(), reason: error.to_string() })?;
        let items = reply.pointer(list).and_then(|list| list.as_array()).into_iter().flatten();
        let mut items: Vec<String> = items.map(ToString::to_string).collect();
        require(!items.is_empty(), "each query finds facts", (&name, &reply))?;
        items.sort_unstable();
        answers.push((name, items));
    }
    Ok(answers)
}
