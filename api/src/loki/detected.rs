//! `detected_fields` and the values of one: the fields of the newest lines of a query, besides the labels of their streams.
mod fields;
mod line;
mod value_type;

use std::collections::BTreeSet;

use trine_query::logql::ast::Expr;
use trine_query::logql::{self, Direction, LogQuery, LogValue};
use trine_query::scatter::Completeness;

use self::fields::{Field, Fields};
use self::line::Parser;
use super::metadata::required_query;
use super::params;
use crate::error::ApiError;
use crate::request::call::{Call, Outcome};
use crate::request::query_limits;
use crate::request::reply;
use crate::text::json::{push_json_list, push_json_str, push_json_strs};

/// Fields or values of an answer that names no limit.
const LIMIT: usize = 1000;
/// Lines that are looked at.
const LINES: usize = 100;

/// Work for the fields of lines, in weights of the lines.
const FIELDS_FACTOR: u64 = 4;

/// Finds the first fields by name, or only the one that `only` names. Also returns the request's limit.
async fn detect(call: &Call, only: Option<&str>) -> Result<(Fields, usize, Completeness), ApiError> {
    let (start_ns, end_ns) = params::range(call)?;
    let limit = params::limit(call, &["limit", "field_limit"], LIMIT)?;
    let lines_max = usize::try_from(query_limits::bounds(call)?.logs_query_entries).unwrap_or(usize::MAX);
    let query = LogQuery {
        query: required_query(call)?.to_owned(),
        start_ns,
        end_ns,
        step_ms: params::step_ms(call, start_ns, end_ns)?,
        interval_ns: 0,
        limit: params::limit(call, &["line_limit"], LINES)?.min(lines_max),
        direction: Direction::Backward,
    };
    let expr = logql::parse(&query.query)?;
    if let Expr::Metric(_) = expr {
        return Err(ApiError::BadRequest("only log selector is supported".to_owned()));
    }
    query_limits::check_query(call, &query.query, &expr)?;
    let ctx = query_limits::context(call)?;
    let answer = logql::query_range(&call.scatter_with_kept(), &ctx, &query).await?;
    trine_query::aside::weigh(&ctx, FIELDS_FACTOR * answer.held.bytes()).await?;
    let mut fields = Fields::new(only, limit, &ctx.memory);
    if let LogValue::Streams(streams) = &answer.value {
        for stream in streams {
            for entry in &stream.entries {
                trine_query::aside::check()?;
                fields.add_entry(&stream.labels, entry).map_err(trine_query::Error::from)?;
            }
        }
    }
    Ok((fields, limit, answer.completeness))
}

fn push_field(out: &mut String, name: &str, field: &Field) {
    out.push_str("{\"label\":");
    push_json_str(out, name);
    out.push_str(&format!(
        ",\"type\":\"{}\",\"cardinality\":{},\"parsers\":",
        field.value_type.unwrap_or_default().1.as_str(),
        field.values.len()
    ));
    if field.parsers.is_empty() {
        // Null tells structured metadata from parsed fields; an empty list would not.
        out.push_str("null");
    } else {
        let name = |p: &Parser| if *p == Parser::Json { "json" } else { "logfmt" };
        push_json_strs(out, field.parsers.iter().map(name));
    }
    if !field.path.is_empty() {
        out.push_str(",\"jsonPath\":");
        push_json_strs(out, field.path.iter().map(String::as_str));
    }
    out.push('}');
}

/// `/loki/api/v1/detected_fields`: not wrapped.
pub(super) async fn fields(call: Call) -> Outcome {
    let (fields, limit, completeness) = detect(&call, None).await?;
    let mut body = String::from("{\"fields\":");
    push_json_list(&mut body, fields.by_name.iter().take(limit), |out, (name, field)| push_field(out, name, field));
    body.push_str(&format!(",\"limit\":{limit}}}"));
    Ok(reply::complete(reply::json_utf8(body), &completeness))
}

/// `/loki/api/v1/detected_field/{name}/values`: not wrapped.
pub(super) async fn values(call: Call) -> Outcome {
    let (fields, limit, completeness) = detect(&call, Some(call.path("name"))).await?;
    let values = fields.by_name.values().flat_map(|field| &field.values);
    let shown: BTreeSet<String> = values.map(|value| value_type::shown(value)).collect();
    let mut body = String::from("{\"values\":");
    push_json_strs(&mut body, shown.iter().take(limit).map(String::as_str));
    body.push_str(&format!(",\"limit\":{limit}}}"));
    Ok(reply::complete(reply::json_utf8(body), &completeness))
}

#[cfg(test)]
mod tests {
    use trine_query::logql::LogEntry;
    use trine_query::memory::Account;
    use trine_store::model::Labels;

    use super::*;

    #[test]
    fn lines_metadata_and_queries_make_fields() {
        let mut fields = Fields::new(None, LIMIT, &Account::unbounded());
        let stream = Labels::from_pairs([("app", "shop")]).unwrap();
        for (time_ns, line, parsed) in [
            (9, r#"{"http":{"status":200},"took":"5ms","ok":true,"list":[1],"app":"x"}"#, None),
            (5, r#"{"http":{"status":"none"},"took":"1s"}"#, Some(("made", "1"))),
            (7, "size=10KB ratio=0.5 msg=\"a b\" n=1", None),
            (8, "GET 200", Some(("verb", "GET"))),
        ] {
            let metadata = vec![("trace_id".to_owned(), "x".to_owned())];
            let parsed = parsed.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter().collect();
            let entry = LogEntry { time_ns, line: line.to_owned(), structured_metadata: metadata, parsed };
            fields.add_entry(&stream, &entry).unwrap();
        }
        let mut out = String::new();
        push_json_list(&mut out, &fields.by_name, |out, (name, field)| push_field(out, name, field));
        assert_eq!(
            out,
            concat!(
                r#"[{"label":"app_extracted","type":"string","cardinality":1,"parsers":["json"],"jsonPath":["app"]},"#,
                r#"{"label":"http_status","type":"string","cardinality":2,"parsers":["json"],"jsonPath":["http","status"]},"#,
                r#"{"label":"made","type":"int","cardinality":1,"parsers":["json"]},"#,
                r#"{"label":"msg","type":"string","cardinality":1,"parsers":["logfmt"]},"#,
                r#"{"label":"n","type":"int","cardinality":1,"parsers":["logfmt"]},"#,
                r#"{"label":"ok","type":"boolean","cardinality":1,"parsers":["json"],"jsonPath":["ok"]},"#,
                r#"{"label":"ratio","type":"float","cardinality":1,"parsers":["logfmt"]},"#,
                r#"{"label":"size","type":"bytes","cardinality":1,"parsers":["logfmt"]},"#,
                r#"{"label":"took","type":"duration","cardinality":2,"parsers":["json"],"jsonPath":["took"]},"#,
                r#"{"label":"trace_id","type":"string","cardinality":1,"parsers":null},"#,
                r#"{"label":"verb","type":"string","cardinality":1,"parsers":["logfmt"]}]"#
            )
        );
    }
}
