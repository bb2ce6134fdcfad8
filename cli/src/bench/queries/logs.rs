//! Questions about the logs of a shop, in LogQL and in the language of VictoriaLogs.
use serde_json::{Value, json};

use super::super::logs::one_line;
use super::super::target::Kind;
use super::{NewProbe, Parameters, Probe, Question};
use crate::error::Error;

const RANGE: &str = "/loki/api/v1/query_range";
const INSTANT: &str = "/loki/api/v1/query";
pub(super) const LOGSQL: &str = "/select/logsql/query";
/// Name of the question that a small load may have no line for.
pub(super) const RARE: &str = "rare text";
const QUARTER_S: i64 = 900;

/// Makes the questions of both languages from rows of name, LogQL's path, longest range, limit, LogQL and LogsQL.
macro_rules! questions {
    ($(($name:expr, $path:ident, $range_s:expr, $limit:literal, $logql:literal, $logsql:literal),)*) => {
        const QUESTIONS: &[Question] = &[$(Question {
            may_be_empty: $limit == 1,
            ..Question::new($name, $path, |end_s, span_s| logql($logql, end_s, span_s.min($range_s), $limit))
        },)*];
        const LOGSQL_QUESTIONS: &[Question] = &[$(Question {
            may_be_empty: $limit == 1,
            ..Question::new($name, LOGSQL, |end_s, span_s| logsql($logsql, end_s, span_s.min($range_s), $limit))
        },)*];
    };
}

// A limit of 1 marks the question without an answer.
questions![
    (RARE, RANGE, i64::MAX, 1000, r#"{namespace="shop"} |= "s.id=4711 for""#, r#""s.id=4711 for""#),
    ("text that does not exist", RANGE, i64::MAX, 1, r#"{namespace="shop"} |= "a zebra ran""#, r#""a zebra ran""#),
    (
        "all lines counted by label",
        INSTANT,
        i64::MAX,
        0,
        r#"sum by (app) (count_over_time({namespace="shop"}[RANGE]))"#,
        "* | stats by (app) count()"
    ),
    (
        "lines with a word by label",
        INSTANT,
        i64::MAX,
        0,
        r#"sum by (app) (count_over_time({namespace="shop"} |= " Failed " [RANGE]))"#,
        "Failed | stats by (app) count()"
    ),
    (
        "regex, 15 min",
        INSTANT,
        QUARTER_S,
        0,
        r#"sum(count_over_time({namespace="shop"} |~ "[0-9]+[.][0-9]+ port 4[0-9]{3}" [RANGE]))"#,
        r#"~"[0-9]+[.][0-9]+ port 4[0-9]{3}" | stats count()"#
    ),
    (
        "JSON filter and sum",
        INSTANT,
        i64::MAX,
        0,
        r#"sum(sum_over_time({app="checkout"} | json | level="error" | unwrap amount [RANGE]))"#,
        r#"{app="checkout"} level:=error | stats sum(amount)"#
    ),
    (
        "logfmt filter and sum",
        INSTANT,
        i64::MAX,
        0,
        r#"sum(sum_over_time({app="cart"} | logfmt | status="500" | unwrap size [RANGE]))"#,
        r#"{app="cart"} | unpack_logfmt fields (status, size) | filter status:=500 | stats sum(size)"#
    ),
    (
        "quantile of a JSON field",
        INSTANT,
        i64::MAX,
        0,
        r#"quantile_over_time(0.99, {app="checkout"} | json | unwrap duration_ms [RANGE]) by (app)"#,
        r#"{app="checkout"} | stats quantile(0.99, duration_ms)"#
    ),
    ("latest 100 with a word", RANGE, i64::MAX, 100, r#"{namespace="shop"} |= " Failed ""#, "Failed"),
    ("latest 1,000", RANGE, i64::MAX, 1000, r#"{namespace="shop"}"#, "*"),
];

pub(super) const PROBES: [(&str, NewProbe); 1] = [("acknowledged to visible", probe)];

/// Returns the questions in the language of a server.
pub(super) fn questions(kind: Kind) -> &'static [Question] {
    if kind == Kind::VictoriaLogs { LOGSQL_QUESTIONS } else { QUESTIONS }
}

fn limited(mut parameters: Parameters, end_s: i64, range_s: i64, limit: u32) -> Parameters {
    parameters.extend([("start", (end_s - range_s).to_string()), ("end", end_s.to_string())]);
    parameters.extend((limit > 0).then(|| ("limit", limit.to_string())));
    parameters
}

fn logql(query: &str, end_s: i64, range_s: i64, limit: u32) -> Parameters {
    let query = query.replace("RANGE", &format!("{range_s}s"));
    limited(vec![("query", query), ("time", end_s.to_string()), ("nocache", "1".to_owned())], end_s, range_s, limit)
}

fn logsql(query: &str, end_s: i64, range_s: i64, limit: u32) -> Parameters {
    limited(vec![("query", query.to_owned())], end_s, range_s, limit)
}

fn probe(kind: Kind, now_ns: i64) -> Result<Probe, Error> {
    let (selector, end_s) = (format!("{{probe=\"p{now_ns}\"}}"), now_ns / 1_000_000_000 + 1);
    let (path, parameters) = match kind {
        Kind::VictoriaLogs => (LOGSQL, logsql(&selector, end_s, QUARTER_S, 1)),
        _ => (RANGE, logql(&selector, end_s, QUARTER_S, 1)),
    };
    Ok(Probe { body: one_line(&selector, now_ns, "visible")?, path: path.to_owned(), parameters })
}

/// An answer of VictoriaLogs, which has one result in each line, as a list.
pub(super) fn listed(body: &[u8]) -> Value {
    json!({"data": vec![(); body.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).count()]})
}
