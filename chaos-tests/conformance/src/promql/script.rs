//! The script format: `load`, `clear`, `eval` and what is expected of it.
use trine_query::promql::notation;
pub use trine_query::promql::notation::{Item, number};
use trine_store::model::Labels;

#[derive(Clone, Debug)]
pub struct Loaded {
    pub labels: Labels,
    pub step_ms: i64,
    pub items: Vec<Item>,
    /// Start timestamps in ms from their samples; empty if there are none.
    pub starts: Vec<Option<i64>>,
    /// Its classic buckets are loaded as a native histogram with custom buckets, too.
    pub with_nhcb: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum When {
    Instant { time_ms: i64 },
    Range { start_ms: i64, end_ms: i64, step_ms: i64 },
}

#[derive(Clone, Debug)]
pub struct Expectation {
    /// ordered, fail, warn, no_warn, info, no_info
    pub kind: String,
    /// `msg` or `regex` and its text.
    pub text: Option<(String, String)>,
}

#[derive(Clone, Debug)]
pub enum Expected {
    Vectors(Vec<(Labels, Vec<Item>)>),
    Scalar(f64),
    Text(String),
    /// Of an instant query: (start, step) and the series.
    Matrix {
        start_ms: i64,
        step_ms: i64,
        series: Vec<(Labels, Vec<Item>)>,
    },
}

#[derive(Clone, Debug)]
pub struct Eval {
    pub line: usize,
    pub query: String,
    pub when: When,
    pub expects: Vec<Expectation>,
    pub expected: Expected,
}

impl Eval {
    pub fn expects(&self, kind: &str) -> impl Iterator<Item = &Expectation> {
        self.expects.iter().filter(move |e| e.kind == kind)
    }

    /// Whether the same value must come out inside a range query.
    pub fn also_as_range(&self) -> bool {
        let depends_on_range = ["start()", "end()", "range()", "step()"];
        matches!(self.expected, Expected::Vectors(_) | Expected::Scalar(_))
            && self.expects("fail").chain(self.expects("ordered")).next().is_none()
            && !depends_on_range.iter().any(|word| self.query.contains(word))
    }
}

#[derive(Clone, Debug)]
pub enum Command {
    Clear,
    Load(Vec<Loaded>),
    Eval(Eval),
}

pub fn parse(text: &str) -> Vec<Command> {
    let lines: Vec<(usize, &str)> =
        text.lines().enumerate().map(|(i, l)| (i + 1, l.trim())).filter(|(_, l)| !l.starts_with('#')).collect();
    let mut out = Vec::new();
    let mut at = 0;
    while at < lines.len() {
        let (number, line) = lines[at];
        at += 1;
        if line.is_empty() {
            continue;
        }
        let body: Vec<&str> = lines[at..].iter().map(|(_, l)| *l).take_while(|l| !l.is_empty()).collect();
        if line == "clear" {
            out.push(Command::Clear);
        } else if line.starts_with("load") {
            at += body.len();
            out.push(Command::Load(parse_load(line, &body)));
        } else if line.starts_with("eval") {
            // A comment that stood between may leave the next command without a blank line before it.
            let own: Vec<&str> =
                body.iter().copied().take_while(|l| !l.starts_with("eval ") && *l != "clear").collect();
            at += own.len();
            out.push(Command::Eval(parse_eval(number, line, &own)));
        } else {
            panic!("line {number}: unknown command {line}");
        }
    }
    out
}

fn parse_load(line: &str, body: &[&str]) -> Vec<Loaded> {
    let with_nhcb = line.starts_with("load_with_nhcb");
    let step_ms = duration_ms(line.split_whitespace().nth(1).unwrap());
    let mut out: Vec<Loaded> = Vec::new();
    let mut pending = Vec::new();
    for line in body {
        let (metric, values) = split_metric(line);
        if metric.ends_with("@st") {
            pending = starts(values);
            continue;
        }
        let (labels, items, starts) = (metric_labels(metric), items(values), std::mem::take(&mut pending));
        assert!(starts.is_empty() || starts.len() == items.len(), "{line}: {} starts", starts.len());
        out.push(Loaded { labels, step_ms, items, starts, with_nhcb });
    }
    out
}

/// `_`, `_x2`, `-1m`, `-1mx3`, `-1m+30sx2`: offsets of start timestamps in ms.
fn starts(text: &str) -> Vec<Option<i64>> {
    let mut out = Vec::new();
    for word in text.split_whitespace() {
        let (value, times) = match word.rsplit_once('x') {
            Some((value, times)) => (value, Some(times.parse::<usize>().unwrap())),
            None => (word, None),
        };
        if value == "_" {
            out.extend(std::iter::repeat_n(None, times.unwrap_or(1)));
            continue;
        }
        let sign = value.char_indices().skip(1).find(|(_, c)| matches!(c, '+' | '-')).map(|(i, _)| i);
        let (base, step) = value.split_at(sign.unwrap_or(value.len()));
        let signed = |text: &str| duration_ms(text.trim_start_matches('+'));
        let (mut at, by) = (signed(base), if step.is_empty() { 0 } else { signed(step) });
        for _ in 0..=times.unwrap_or(0) {
            out.push(Some(at));
            at += by;
        }
    }
    out
}

fn parse_eval(number: usize, line: &str, body: &[&str]) -> Eval {
    let (command, rest) = line.split_once(char::is_whitespace).unwrap();
    let rest = rest.trim();
    let (when, query) = if let Some(rest) = rest.strip_prefix("instant at ") {
        let (time, query) = rest.trim().split_once(char::is_whitespace).unwrap();
        (When::Instant { time_ms: duration_ms(time) }, query)
    } else {
        let rest = rest.strip_prefix("range from ").unwrap_or_else(|| panic!("line {number}: {line}"));
        let words: Vec<&str> = rest.splitn(6, char::is_whitespace).collect();
        let when = When::Range {
            start_ms: duration_ms(words[0]),
            end_ms: duration_ms(words[2]),
            step_ms: duration_ms(words[4]),
        };
        (when, words[5])
    };
    let mut eval = Eval {
        line: number,
        query: query.trim().to_owned(),
        when,
        expects: Vec::new(),
        expected: Expected::Vectors(Vec::new()),
    };
    if command == "eval_fail" {
        eval.expects.push(Expectation { kind: "fail".to_owned(), text: None });
    }
    body.iter().for_each(|line| expected_line(&mut eval, line));
    eval
}

fn expected_line(eval: &mut Eval, line: &str) {
    if let Some(rest) = line.strip_prefix("expect ") {
        let rest = rest.trim();
        if let Some(text) = rest.strip_prefix("string ") {
            let quoted = text.trim();
            eval.expected = Expected::Text(quoted[1..quoted.len() - 1].to_owned());
        } else if let Some(range) = rest.strip_prefix("range vector from ") {
            let words: Vec<&str> = range.split_whitespace().collect();
            eval.expected = Expected::Matrix {
                start_ms: duration_ms(words[0]),
                step_ms: duration_ms(words[4]),
                series: Vec::new(),
            };
        } else {
            let (kind, text) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
            let text = text.trim().split_once(':').map(|(how, text)| (how.to_owned(), text.trim().to_owned()));
            eval.expects.push(Expectation { kind: kind.to_owned(), text });
        }
        return;
    }
    if let Some(message) = line.strip_prefix("expected_fail_message ") {
        let text = Some(("msg".to_owned(), message.trim().to_owned()));
        eval.expects.iter_mut().filter(|e| e.kind == "fail").for_each(|e| e.text.clone_from(&text));
        return;
    }
    if let Some(value) = number(line) {
        eval.expected = Expected::Scalar(value);
        return;
    }
    let (metric, values) = split_metric(line);
    let one = (metric_labels(metric), items(values));
    match &mut eval.expected {
        Expected::Vectors(series) | Expected::Matrix { series, .. } => series.push(one),
        Expected::Scalar(_) | Expected::Text(_) => panic!("a series beside a scalar: {line}"),
    }
}

/// Splits a series line into its metric and its values; braces and quotes may hold spaces.
fn split_metric(line: &str) -> (&str, &str) {
    let (mut depth, mut quote, mut escaped) = (0, None, false);
    for (i, c) in line.char_indices() {
        match (quote, c) {
            _ if escaped => escaped = false,
            (Some('"' | '\''), '\\') => escaped = true,
            (Some(q), c) if q == c => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'' | '`') => quote = Some(c),
            (None, '{') => depth += 1,
            (None, '}') => depth -= 1,
            (None, c) if c.is_whitespace() && depth == 0 => {
                let rest = line[i..].trim_start();
                // `metric {a="b"} 1` has a space before its labels, `metric {{…}}` a histogram.
                if !rest.starts_with('{') || rest.starts_with("{{") || line[..i].contains('{') {
                    return (&line[..i], rest);
                }
            }
            (None, _) => {}
        }
    }
    (line, "")
}

fn metric_labels(metric: &str) -> Labels {
    notation::metric(metric).unwrap_or_else(|e| panic!("metric {metric}: {e}"))
}

fn items(text: &str) -> Vec<Item> {
    notation::items(text).unwrap_or_else(|e| panic!("{e}"))
}

/// `1h30m`, `-5m`, or seconds.
pub fn duration_ms(text: &str) -> i64 {
    if let Ok(seconds) = text.parse::<f64>() {
        return (seconds * 1000.0).round() as i64;
    }
    trine_query::go::duration::logql_ns(text).unwrap_or_else(|| panic!("{text:?} is no duration")) / 1_000_000
}
