//! The headers in which every reply to a query says what it comes from, and those that refuse a partial one (P4).
use axum::response::Response;
use http::header::HeaderName;
use http::{HeaderMap, HeaderValue};
use trine_query::scatter::{Completeness, ShardAnswer};

use crate::request::params::Params;
use crate::state::Api;
use crate::text::number::push_digits;

/// `whole/all`: shards whose part of the answer is whole, of those that were asked.
const COMPLETENESS: HeaderName = HeaderName::from_static("x-trine-completeness");
/// A structured list (RFC 9651) of shards, each with who answered and up to which position.
const SHARDS: HeaderName = HeaderName::from_static("x-trine-shards");
/// Requests and bytes that the query has fetched from the bucket. It is absent without any.
const BUCKET: HeaderName = HeaderName::from_static("x-trine-bucket");
/// The first warning. Some answers, such as a search of traces, have no other place for the times that they lack.
const WARNING: HeaderName = HeaderName::from_static("x-trine-warning");
const WARNING_BYTES_MAX: usize = 512;
/// Longest value of [`SHARDS`]: nginx has 4 KiB for all headers of a reply.
const SHARDS_BYTES_MAX: usize = 1 << 10;

const STRICT: HeaderName = HeaderName::from_static("x-trine-strict");
/// Grafana marks the queries of its alert rules with it. A rule must not resolve because a shard is missing.
const FROM_ALERT: HeaderName = HeaderName::from_static("fromalert");

/// Whether a query fails instead of answering without a shard that is missing. A request cannot undo its tenants' setting.
pub(crate) fn is_strict(api: &Api, tenants: &str, headers: &HeaderMap) -> bool {
    headers.get_all(STRICT).iter().any(|value| !matches!(value.as_bytes(), b"" | b"0" | b"false"))
        || headers.get_all(FROM_ALERT).iter().any(|value| value.as_bytes().eq_ignore_ascii_case(b"true"))
        || api.limits_of(tenants).is_strict
}

/// Whether a parameter of Thanos or VictoriaMetrics refuses a partial answer.
pub(crate) fn refuses_partial(params: &Params) -> bool {
    let has = |name: &'static str, words: [&str; 3]| {
        params.all(name).any(|value| words.iter().any(|word| value.eq_ignore_ascii_case(word)))
    };
    has("partial_response", ["false", "f", "0"]) || has("deny_partial_response", ["true", "t", "1"])
}

/// Makes the queries of a request strict, whatever it asks for.
pub(crate) fn make_strict(headers: &mut HeaderMap) {
    headers.insert(STRICT, HeaderValue::from_static("true"));
}

/// Adds how much of the answer is there, and from where.
pub(crate) fn complete(mut response: Response, completeness: &Completeness) -> Response {
    let counts = format!("{}/{}", completeness.whole(), completeness.shards.len());
    let fetched = completeness.fetched();
    let bucket =
        (fetched.requests > 0).then(|| (BUCKET, format!("requests={}, bytes={}", fetched.requests, fetched.bytes)));
    let warning =
        completeness.shards.iter().find_map(ShardAnswer::account).or_else(|| completeness.notes.first().cloned());
    for (name, text) in [(COMPLETENESS, counts), (SHARDS, shards(completeness))].into_iter().chain(bucket) {
        if let Ok(value) = HeaderValue::from_str(&text) {
            response.headers_mut().insert(name, value);
        }
    }
    warned(response, warning)
}

/// Adds a warning as a header, as far as it fits into one.
pub(crate) fn warned(mut response: Response, warning: Option<String>) -> Response {
    let plain =
        |text: String| String::from_iter(text.chars().filter(|c| matches!(c, ' '..='~')).take(WARNING_BYTES_MAX));
    if let Some(value) = warning.and_then(|text| HeaderValue::from_str(&plain(text)).ok()) {
        response.headers_mut().insert(WARNING, value);
    }
    response
}

/// All shards, or those that are missing when all are too long for a header.
fn shards(completeness: &Completeness) -> String {
    let all = list(completeness.shards.iter());
    if all.len() <= SHARDS_BYTES_MAX {
        return all;
    }
    let mut missing = list(completeness.shards.iter().filter(|s| s.error.is_some()));
    if missing.len() > SHARDS_BYTES_MAX {
        // Between two items, so that what is left is a list still.
        let end = missing[..SHARDS_BYTES_MAX].rfind(", ").unwrap_or(0);
        missing.truncate(end);
    }
    missing
}

/// Lists shards until the text is longer than a header may be.
fn list<'a>(shards: impl Iterator<Item = &'a ShardAnswer>) -> String {
    let mut out = String::with_capacity(SHARDS_BYTES_MAX);
    for shard in shards {
        if !out.is_empty() {
            out.push_str(", ");
        }
        push(&mut out, shard);
        if out.len() > SHARDS_BYTES_MAX {
            break;
        }
    }
    out
}

fn push(out: &mut String, s: &ShardAnswer) {
    // Quotes, backslashes and what is not ASCII have no place in such a string; no node has a name with them.
    let plain = |c: &char| matches!(c, ' '..='~') && !matches!(c, '"' | '\\');
    push_digits(out, u64::from(s.shard), 1);
    out.push_str(";node=\"");
    out.extend(s.node.chars().filter(plain));
    out.push('"');
    if s.replica != 0 {
        out.push_str(";replica=");
        push_digits(out, s.replica, 1);
        out.push_str(";position=");
        push_digits(out, s.position, 1);
    }
    match (&s.error, s.replica) {
        (None, _) => {}
        (Some(_), 0) => out.push_str(";missing"),
        (Some(_), _) => out.push_str(";partial"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(shard: u32, replica: u64, error: Option<&str>) -> ShardAnswer {
        let position = if replica == 0 { 0 } else { 1_000 + u64::from(shard) };
        ShardAnswer {
            shard,
            node: "node-1".into(),
            replica,
            position,
            error: error.map(str::to_owned),
            fetched: Default::default(),
        }
    }

    #[test]
    fn a_reply_names_shards_replicas_and_positions() {
        let shards = vec![answer(0, 7, None), answer(1, 0, Some("no leader")), answer(2, 9, Some("a block"))];
        let reply = complete(Response::default(), &Completeness { shards, notes: Vec::new() });
        assert_eq!(reply.headers()["x-trine-completeness"], "1/3");
        assert_eq!(
            reply.headers()["x-trine-shards"],
            r#"0;node="node-1";replica=7;position=1000, 1;node="node-1";missing, 2;node="node-1";replica=9;position=1002;partial"#
        );
    }

    #[test]
    fn a_long_list_keeps_what_is_missing_and_stays_a_list() {
        let many =
            |missing: u32| (0..4_096).map(move |n| answer(n, u64::from(n >= missing), (n < missing).then_some("x")));
        let few = shards(&Completeness { shards: many(2).collect(), notes: Vec::new() });
        assert_eq!(few, r#"0;node="node-1";missing, 1;node="node-1";missing"#);
        let all = shards(&Completeness { shards: many(4_096).collect(), notes: Vec::new() });
        assert!(all.len() <= SHARDS_BYTES_MAX && all.ends_with(";missing"), "{all}");
    }

    #[test]
    fn a_name_cannot_break_the_header() {
        let odd = ShardAnswer { node: "a\"b\\c\nd\u{e4}".into(), ..answer(0, 0, None) };
        assert_eq!(list([odd].iter()), r#"0;node="abcd""#);
    }
}
