//! Makes a query of each selector in a query, so that the selector's data can be compared by itself.
use std::collections::BTreeSet;

use trine_query::promql::ast::{Expr, Selector, Span};
use trine_query::{fragment, logql, promql, usage};
use trine_store::go_string::quote;

use crate::compare::question::{Language, Question};
use crate::transfer::Range;

/// The queries for the selectors. Each reads the times that its selector reads.
pub(super) fn all(question: &Question) -> Vec<Question> {
    let Question { language, range, .. } = *question;
    match language {
        Language::Metrics => of_series(&question.text).into_iter().map(|text| question.with_text(text)).collect(),
        Language::Logs => {
            let probe = |(text, reach_ms): (String, i64)| {
                Question::new(language, text, Range { start_ms: (range.start_ms - reach_ms).max(0), ..range }, None)
            };
            of_lines(&question.text).into_iter().map(probe).collect()
        }
        Language::Traces => {
            of_spans(&question.text).into_iter().map(|text| Question::new(language, text, range, None)).collect()
        }
    }
}

/// Whether an answer with data proves that each selector has found some.
pub(super) fn shows_its_data(question: &Question) -> bool {
    let text = &question.text;
    match question.language {
        Language::Metrics => matches!(promql::parser::parse(text), Ok(Expr::Vector(_) | Expr::Matrix { .. }) | Err(_)),
        Language::Logs => {
            of_lines(text).len() == 1 && !["vector(", "absent_over_time"].iter().any(|word| text.contains(word))
        }
        // An answer names the spans of each side that has matched.
        Language::Traces => true,
    }
}

/// Whether the answer is sure to be empty if one selector finds nothing. A word in a string only makes this less sure.
pub(super) fn needs_all(question: &Question) -> bool {
    let mut words = question.text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').map(str::to_ascii_lowercase);
    !words.any(|word| {
        ["or", "unless", "scalar"].contains(&word.as_str()) || word.starts_with("absent") || word.starts_with("fill")
    })
}

/// `last_over_time` stands in for each function of a range, because it keeps the name and needs only one sample.
fn of_series(text: &str) -> BTreeSet<String> {
    let Ok(query) = promql::parser::parse(text) else { return BTreeSet::new() };
    let plain = |selector: &Selector| Selector { anchored: false, smoothed: false, ..selector.clone() };
    let mut found = BTreeSet::new();
    // Each expression comes with the subqueries around it, as the texts before and after it.
    let mut pending = vec![(&query, String::new(), String::new())];
    while let Some((next, before, after)) = pending.pop() {
        let inner: Vec<&Expr> = match next {
            Expr::Number { .. } | Expr::String { .. } => continue,
            Expr::Vector(selector) => {
                found.insert(format!("{before}{}{after}", promql::text(&Expr::Vector(plain(selector)))));
                continue;
            }
            Expr::Matrix { selector, range, span } => {
                let matrix = Expr::Matrix { selector: plain(selector), range: range.clone(), span: *span };
                found.insert(format!("{before}last_over_time({}){after}", promql::text(&matrix)));
                continue;
            }
            Expr::Subquery { expr, range, step, shift, .. } => {
                let span = Span::default();
                let empty = Box::new(Expr::String { value: String::new(), span });
                let bare = Expr::Subquery {
                    expr: empty,
                    range: range.clone(),
                    step: step.clone(),
                    shift: shift.clone(),
                    span,
                };
                let window = promql::text(&bare).replace('"', "");
                pending.push((&**expr, format!("{before}last_over_time(("), format!("){window}){after}")));
                continue;
            }
            Expr::Unary { expr, .. } | Expr::Paren { expr, .. } => vec![&**expr],
            Expr::Binary { lhs, rhs, .. } => vec![&**lhs, &**rhs],
            Expr::Aggregate { expr, param, .. } => param.as_deref().into_iter().chain([&**expr]).collect(),
            // The second argument of `info` only names labels.
            Expr::Call { function, args, .. } if function.name == "info" => args.iter().take(1).collect(),
            Expr::Call { args, .. } => args.iter().collect(),
        };
        pending.extend(inner.into_iter().map(|expr| (expr, before.clone(), after.clone())));
    }
    found
}

/// The stream selectors, each with the time that it reaches back, in ms.
fn of_lines(text: &str) -> BTreeSet<(String, i64)> {
    let Ok(query) = logql::parse(text) else { return BTreeSet::new() };
    let bare = |(log, reach_ns): (&logql::ast::LogExpr, i64)| {
        let selector = logql::ast::LogExpr { matchers: log.matchers.clone(), stages: Vec::new() };
        (selector.to_string(), reach_ns.max(0) / 1_000_000)
    };
    query.logs().into_iter().map(bare).collect()
}

/// The service is to spans what the stream is to lines. All other conditions are filters.
fn of_spans(text: &str) -> BTreeSet<String> {
    let services = |selector: usage::Selector| {
        let matchers = selector.matchers.iter().filter(|matcher| matcher.name == usage::SERVICE);
        let conditions = matchers.map(|one| format!("resource.service.name{}{}", one.op.as_str(), quote(&one.value)));
        format!("{{{}}}", conditions.collect::<Vec<_>>().join(" && "))
    };
    usage::selectors(fragment::Language::TraceQl, text).into_iter().map(services).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_selector_becomes_a_query_of_its_own_times() {
        for (text, is_shown, expected) in [
            ("a", true, &["a"][..]),
            ("vector(1)", false, &[]),
            (
                r#"sum(a{x="1"}) or -topk(scalar(b), a{x="1"} offset 1d)"#,
                false,
                &[r#"a{x="1"}"#, r#"a{x="1"} offset 1d"#, "b"],
            ),
            ("rate(a[5m] offset 1h) > 1", false, &["last_over_time(a[5m] offset 1h)"]),
            (
                "max_over_time(rate(a[5m])[1d:1h] offset 1m)",
                false,
                &["last_over_time((last_over_time(a[5m]))[1d:1h] offset 1m)"],
            ),
            (r#"info(a, {zone=~".+"})"#, false, &["a"]),
            (r#"{app="a"} |= "oops""#, true, &[r#"{app="a"}"#]),
            (r#"sum(rate({app="a"} | json [1m])) or vector(0)"#, false, &[r#"{app="a"}"#]),
            (r#"{resource.service.name="a" && status=error} > {.x}"#, true, &[r#"{resource.service.name="a"}"#, "{}"]),
        ] {
            let question = Question::new(Language::guess(text), text.into(), Range { start_ms: 0, end_ms: 9000 }, None);
            assert_eq!(all(&question).iter().map(|probe| probe.text.as_str()).collect::<Vec<_>>(), expected);
            assert_eq!(shows_its_data(&question), is_shown, "{text}");
        }
    }
}
