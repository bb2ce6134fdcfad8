//! Filters of tag requests: queries that somebody is still typing.
use crate::error::{Error, Result};
use crate::traceql::ast::{BinaryOp, Body, FieldExpr, Pipeline, Query, SpansetExpr, Stage};
use crate::traceql::counting::counted;
use crate::traceql::parser::parse;
use crate::traceql::validate::validate;

/// More alternatives than this are refused.
const OR_MAX: usize = 100;

/// The filter with which `text` begins, as a query of one stage. Incomplete matchers are dropped; `None` when nothing is
/// left, or when the first stage is more than one filter.
pub(crate) fn filter(text: &str) -> Result<Option<Query>> {
    let query = parse(text).ok().or_else(|| repaired(text)).filter(|query| validate(query).is_ok());
    let Some(filter) = query.as_ref().and_then(first_filter) else { return Ok(None) };
    if alternatives(filter) > OR_MAX {
        let message = format!("invalid TraceQL query: more than {OR_MAX} alternatives in a tag filter");
        return Err(Error::Parse { message });
    }
    let stages = vec![Stage::Spanset(SpansetExpr::Filter(Some(filter.clone())))];
    Ok(Some(Query { body: Body::Spans(Pipeline { stages }), hints: Vec::new() }))
}

fn first_filter(query: &Query) -> Option<&FieldExpr> {
    let pipeline = match &query.body {
        Body::Spans(pipeline) => pipeline,
        Body::Metrics(expr) => match &counted(expr)[..] {
            [only] => only.pipeline,
            _ => return None,
        },
        Body::ScalarPipelines { .. } => return None,
    };
    if let Stage::Spanset(SpansetExpr::Filter(filter)) = pipeline.stages.first()? { filter.as_ref() } else { None }
}

fn alternatives(expr: &FieldExpr) -> usize {
    match expr {
        FieldExpr::Binary { op: BinaryOp::Or, left, right } => alternatives(left) + alternatives(right),
        FieldExpr::Binary { left, right, .. } => alternatives(left).max(alternatives(right)),
        FieldExpr::Unary { expr, .. } => alternatives(expr),
        FieldExpr::Static(_) | FieldExpr::Field(_) | FieldExpr::In { .. } => 1,
    }
}

/// The matchers between the first braces that parse by themselves, all of them required. Nothing where there is `||`.
fn repaired(text: &str) -> Option<Query> {
    let inner = &text[text.find('{')? + 1..];
    let inner = inner.rfind('}').map_or(inner, |end| &inner[..end]);
    let pieces = split(inner)?;
    let complete: Vec<&str> = pieces
        .into_iter()
        .filter(|piece| {
            parse(&format!("{{ {piece} }}")).is_ok_and(|q| first_filter(&q).is_some() && validate(&q).is_ok())
        })
        .collect();
    if complete.is_empty() {
        return None;
    }
    parse(&format!("{{ {} }}", complete.join(" && "))).ok()
}

/// Parts between `&&` outside quotes; `None` when there is `||`.
fn split(text: &str) -> Option<Vec<&str>> {
    let mut parts = Vec::new();
    let (mut start, mut quote, mut escaped) = (0, None, false);
    for (at, c) in text.char_indices() {
        match (quote, c) {
            _ if escaped => escaped = false,
            (Some('"'), '\\') => escaped = true,
            (Some(q), c) if c == q => quote = None,
            (Some(_), _) => {}
            (None, '"' | '`') => quote = Some(c),
            (None, '|') if text[at..].starts_with("||") => return None,
            (None, '&') if text[at..].starts_with("&&") && at >= start => {
                parts.push(&text[start..at]);
                start = at + 2;
            }
            (None, _) => {}
        }
    }
    parts.push(text.get(start..)?);
    Some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_complete_is_kept() {
        let shown = |text: &str| filter(text).unwrap().map(|q| q.to_string());
        for (text, expected) in [
            ("{ .a = \"x\" && .b = }", Some("{ .a = `x` }")),
            ("{ .a = \"x\" && .b = 1 }", Some("{ (.a = `x`) && (.b = 1) }")),
            ("{.a=\"x && y\" && name", Some("{ .a = `x && y` }")),
            ("{ .a = && span.b != nil && }", Some("{ span.b != nil }")),
            ("{ .a = \"x\" || .b = }", None),
            ("{}", None),
            ("", None),
            ("{ .a = ", None),
            ("{ .a = 1 } >> { .b = 1 }", None),
            ("{ .a = 1 } | count() > 1", Some("{ .a = 1 }")),
            ("{ .a = 1 } | rate() by (name)", Some("{ .a = 1 }")),
            ("({ .a = 1 } | rate()) / ({} | rate())", None),
            ("&&&{&&&", None),
        ] {
            assert_eq!(shown(text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn too_many_alternatives_are_refused() {
        let many = |n: usize| format!("{{ {} }}", vec![".a = 1"; n].join(" || "));
        assert!(filter(&many(100)).unwrap().is_some());
        assert!(filter(&many(101)).is_err());
    }
}
