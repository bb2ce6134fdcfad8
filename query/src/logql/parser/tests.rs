//! Queries with Loki's verdicts, and properties of printing.
use serde_json::{Value, json};

use super::parse;
use crate::logql::ast::{Expr, Stage};

/// Our own cases, and those of the outside corpus where it is at hand.
fn corpus(file: &str, own: Vec<Value>) -> Vec<Value> {
    let Some(folder) = trine_samples::outside("conformance/logql", "left out queries with Loki's verdicts") else {
        return own;
    };
    let text = std::fs::read_to_string(folder.join(file)).unwrap();
    let outside: Vec<Value> = serde_json::from_str(&text).unwrap();
    [own, outside].concat()
}

fn valid() -> Vec<Value> {
    let case = |(query, kind): &(&str, &str)| json!({"query": query, "result_type": kind});
    let own = [
        ("{lift=\"a\"}", "streams"),
        ("{lift=~\"a|b\", floor!=\"3\"} |= `door` != \"closed\" |~ \"err(or)?\"", "streams"),
        ("{lift=\"a\"} | json | weight > 400 or person=\"\" | line_format \"{{.person}}\"", "streams"),
        ("{lift=\"a\"} | logfmt --strict | took >= 1.5s and size < 2MB | drop size", "streams"),
        ("{lift=\"a\"} | pattern \"<_> <floor> <_>\" | label_format level=floor | keep level", "streams"),
        ("sum by (floor) (rate({lift=\"a\"} | logfmt [5m] offset 1h)) > bool 2", "matrix"),
        (
            "quantile_over_time(0.9, {lift=\"a\"} | json | unwrap duration(took) | __error__=\"\" [1m]) by (lift)",
            "matrix",
        ),
        ("topk(3, count_over_time({lift=~\".+\"}[1d])) / on (lift) group_left vector(2)", "matrix"),
    ];
    corpus("logql_valid.json", own.iter().map(case).collect())
}

fn invalid() -> Vec<Value> {
    let case = |(query, error): &(&str, &str)| json!({"query": query, "error": error});
    let own = [
        ("{lift=\"a\"", "parse error at line 1, col 10: syntax error: unexpected $end, expecting } or ,"),
        ("{lift=\"a\"} | json |", "parse error at line 1, col 20: syntax error: unexpected $end"),
        ("rate({lift=\"a\"})", "parse error at line 1, col 16: syntax error: unexpected )"),
    ];
    corpus("logql_invalid.json", own.iter().map(case).collect())
}

#[test]
fn every_valid_query_parses_with_its_result_type() {
    let corpus = valid();
    let mut failures = Vec::new();
    for case in &corpus {
        let query = case["query"].as_str().unwrap();
        match parse(query) {
            Ok(expr) => {
                let kind = if matches!(expr, Expr::Log(_)) { "streams" } else { "matrix" };
                if case["result_type"] != kind {
                    failures.push(format!("{query}: {kind}"));
                }
            }
            Err(e) => failures.push(format!("{query}: {e}")),
        }
    }
    assert!(failures.is_empty(), "{} of {} failed:\n{}", failures.len(), corpus.len(), failures.join("\n"));
}

#[test]
fn every_invalid_query_is_refused_in_the_same_words() {
    let corpus = invalid();
    let mut accepted = Vec::new();
    let mut other_words = Vec::new();
    for case in &corpus {
        let query = case["query"].as_str().unwrap();
        match parse(query) {
            Ok(_) => accepted.push(query.to_owned()),
            Err(e) if Some(e.to_string().as_str()) != case["error"].as_str() => {
                other_words.push(format!("{query}\n   want {}\n   got  {e}", case["error"]));
            }
            Err(_) => {}
        }
    }
    assert!(accepted.is_empty(), "accepted:\n{}", accepted.join("\n"));
    assert_eq!(other_words.len(), 0, "of {}, in other words:\n{}", corpus.len(), other_words.join("\n"));
}

#[test]
fn keywords_name_labels_only_in_text_between_nodes() {
    let query = "sum by (offset, json) (rate({drop=\"a\", on!=\"b\"}[5m]))";
    assert!(parse(query).is_err());
    let expr = super::parse_unchecked(query).unwrap();
    assert_eq!(super::parse_unchecked(&expr.to_string()).unwrap(), expr);
}

#[test]
fn printing_and_parsing_again_gives_the_same_tree() {
    for case in &valid() {
        let query = case["query"].as_str().unwrap();
        let expr = parse(query).unwrap();
        for text in [expr.to_string(), crate::logql::print::pretty(&expr)] {
            match parse(&text) {
                Ok(again) => assert_eq!(again, expr, "{query}\n{text}"),
                Err(e) => panic!("{query}\n{text}\n{e}"),
            }
        }
    }
}

proptest::proptest! {
    #[test]
    fn no_text_panics(text in "[ \\[\\](){}|=~!><\"`a-z0-9.,+*/%^#\\-\\\\\\n\u{e9}]{0,60}") {
        drop(parse(&text));
    }

    #[test]
    fn no_cut_of_a_query_panics(cut in 0usize..200) {
        let query = "sum by (a) (rate({a=\"b\"} |= \"x\" or ip(\"1.1.1.1\") | json a=\"b\" | a > 5m or b < 5KB | unwrap bytes(c) [5m])) > bool on (a) group_left (b) vector(1)";
        drop(parse(query.get(..cut).unwrap_or(query)));
    }
}

/// As Go's parser of numbers has it: what is too large is no infinity.
#[test]
fn a_literal_beyond_the_largest_float_is_refused() {
    for text in ["{a=\"b\"} | n >= 777E777", "777E777", "sum_over_time({a=\"b\"} | unwrap n [1m]) > 1e999"] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains("value out of range"), "{text}: {error}");
    }
    assert!(parse("{a=\"b\"} | n >= 1e308").is_ok());
}

/// What folds to no number of the language is printed as something that folds to it again.
#[test]
fn numbers_without_a_literal_come_back() {
    for (text, printed) in [("1/0", "(0 / 0)"), ("7^717", "(10 ^ 400)"), ("-1 * 7^717", "(0 - 10 ^ 400)")] {
        let once = parse(text).unwrap().to_string();
        assert_eq!(once, printed, "{text}");
        assert_eq!(parse(&once).unwrap().to_string(), printed, "{text}");
    }
}

/// `0B` would begin a binary number.
#[test]
fn no_bytes_come_back() {
    for text in ["{a=\"b\"} | size >= 0k", "{a=\"b\"} | size >= 0KiB"] {
        let once = parse(text).unwrap().to_string();
        assert_eq!(once, "{a=\"b\"} | size>=0kB", "{text}");
        assert_eq!(parse(&once).unwrap().to_string(), once, "{text}");
    }
}

#[test]
fn short_chains_have_parentheses_around_each_operation() {
    for (text, printed) in [
        (
            r#"{a="b"} | a>1 or b>1, c>1 d>1 or (e>1 or f>1)"#,
            r#"{a="b"} | ((a>1 or ((b>1 and c>1) and d>1)) or (e>1 or f>1))"#,
        ),
        ("vector(1) * 2 - 3 - vector(4) ^ vector(5) ^ 6", "(((vector(1) * 2) - 3) - (vector(4) ^ (vector(5) ^ 6)))"),
    ] {
        assert_eq!(parse(text).unwrap().to_string(), printed);
    }
}

#[test]
fn long_chains_of_operations_come_back() {
    for first in ["vector(1)", "(vector(1) + 2) * 3", "(vector(1) ^ 2) ^ 3", "(vector(1) or vector(2))"] {
        for count in [95, 98, 99, 100, 101, 10_000] {
            let expr = parse(&format!("{first}{} > 1", "-1".repeat(count))).unwrap();
            assert!(parse(&expr.to_string()).unwrap() == expr, "{first}, {count}");
            assert!(count < 100 || parse(&crate::logql::print::pretty(&expr)).unwrap() == expr.clone());
        }
    }
}

#[test]
fn long_chains_of_filters_keep_their_order_in_few_levels() {
    for word in [" or ", " and "] {
        let terms: Vec<_> = (0..8_000).map(|n| format!("n>{n}")).collect();
        let text = format!(r#"{{a="b"}} | {}"#, terms.join(word));
        let printed = parse(&text).unwrap().to_string();
        assert!(printed.replace(['(', ')'], "") == text);
        let Expr::Log(log) = parse(&printed).unwrap() else { panic!("not a log query") };
        assert!(matches!(&log.stages[..], [Stage::LabelFilter(filter)] if filter.depth_in_pairs() == 13));
    }
}
