//! Finds out whether a tenant's rules block a query.
use trine_query::logql::ast::{Expr, LineOp, LineTerm, Stage};

use crate::backend::BlockedQuery;

/// Whether a query is blocked. `tags` are the pairs of `X-Query-Tags`.
///
/// The first rule that fits the text decides, as in Loki. If its types or tags do not fit, the query runs.
pub(super) fn is_blocked(rules: &[BlockedQuery], text: &str, expr: &Expr, tags: &[(&str, &str)]) -> bool {
    let fits = |rule: &&BlockedQuery| match rule.hash {
        0 => rule.text.as_ref().is_none_or(|matcher| matcher.matches(text.trim())),
        hash => hash == fnv1(text),
    };
    let is_sent = |(name, value): &(String, String)| {
        tags.iter().any(|tag| tag.0.eq_ignore_ascii_case(name) && tag.1.eq_ignore_ascii_case(value))
    };
    rules.iter().find(fits).is_some_and(|rule| {
        let is_of_type = rule.types.is_empty() || rule.types.iter().any(|name| name == type_of(expr));
        is_of_type && rule.tags.iter().all(is_sent)
    })
}

/// Loki's word for the kind of a query.
fn type_of(expr: &Expr) -> &'static str {
    match expr {
        Expr::Metric(_) => "metric",
        Expr::Log(log) if log.stages.iter().any(filters) => "filter",
        Expr::Log(_) => "limited",
    }
}

/// Whether a stage can drop lines. Grafana's query builder writes an empty filter, which drops none.
fn filters(stage: &Stage) -> bool {
    let Stage::LineFilter(filter) = stage else { return matches!(stage, Stage::LabelFilter(_)) };
    !matches!(filter.op, LineOp::Contains | LineOp::Regex) || !filter.terms.contains(&LineTerm::Text(String::new()))
}

/// FNV-1 with 32 bits. Loki's log shows it as `query_hash`.
fn fnv1(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| hash.wrapping_mul(0x0100_0193) ^ u32::from(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_that_of_the_reference() {
        assert_eq!(["", "a", "foobar"].map(fnv1), [0x811c_9dc5, 0x050c_5d7e, 0x31f0_b262]);
    }

    #[test]
    fn only_a_stage_that_drops_lines_makes_a_filter() {
        for (query, kind) in [
            (r#"{a="b"} |= "" | json"#, "limited"),
            (r#"{a="b"} != """#, "filter"),
            (r#"{a="b"} | json | c > 1"#, "filter"),
            ("vector(1)", "metric"),
        ] {
            assert_eq!(type_of(&trine_query::logql::parse(query).unwrap()), kind, "{query}");
        }
    }
}
