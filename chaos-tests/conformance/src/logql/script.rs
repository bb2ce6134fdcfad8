//! The script format: `clear`, `load`, `eval` and the answers that are expected.

/// Names and values of labels, in the order of the names. An empty value counts.
pub type Pairs = Vec<(String, String)>;

/// A log entry to store.
#[derive(Clone, Debug)]
pub struct Entry {
    pub labels: Pairs,
    pub line: String,
    /// From the script's time 0 on.
    pub time_ms: i64,
    pub metadata: Pairs,
}

/// The times that a query asks for, in ms from the script's time 0 on.
#[derive(Clone, Copy, Debug)]
pub enum When {
    Instant { time_ms: i64 },
    Range { start_ms: i64, end_ms: i64, step_ms: i64 },
}

impl When {
    /// Time of each value that an answer may have.
    pub fn times_ms(self) -> Vec<i64> {
        match self {
            Self::Instant { time_ms } => vec![time_ms],
            Self::Range { start_ms, end_ms, step_ms } => {
                (0..).map(|i| start_ms + i * step_ms).take_while(|time| *time <= end_ms).collect()
            }
        }
    }
}

/// Part of the text of a refusal.
#[derive(Clone, Debug)]
pub enum Reason {
    Any,
    Contains(String),
    Matches(String),
}

#[derive(Clone, Debug)]
pub enum Expected {
    Scalar(f64),
    /// Series with a value or none for each time.
    Series {
        series: Vec<(Pairs, Vec<Option<f64>>)>,
        ordered: bool,
    },
    Refusal(Reason),
}

#[derive(Clone, Debug)]
pub struct Eval {
    /// Number of the line in the script, from 1 on.
    pub line: usize,
    pub query: String,
    pub when: When,
    pub expected: Expected,
}

#[derive(Clone, Debug)]
pub enum Command {
    Clear,
    Load(Vec<Entry>),
    Eval(Eval),
}

pub fn parse(text: &str) -> Vec<Command> {
    let is_content = |line: &str| !line.trim().is_empty() && !line.starts_with('#');
    let mut lines = text.lines().zip(1..).filter(|(line, _)| is_content(line)).peekable();
    let mut out = Vec::new();
    while let Some((head, number)) = lines.next() {
        let mut body = Vec::new();
        while let Some((line, _)) = lines.next_if(|(line, _)| line.starts_with(' ')) {
            body.push(line.trim());
        }
        out.push(match head.split_once(' ').unwrap_or((head, "")) {
            ("clear", "") => Command::Clear,
            ("load", "") => Command::Load(body.into_iter().flat_map(entries).collect()),
            ("eval", rest) => Command::Eval(eval(number, rest, &body)),
            _ => panic!("line {number}: unknown command {head}"),
        });
    }
    out
}

/// Parts of a text before and behind `separator`.
fn split<'t>(text: &'t str, separator: &str) -> (&'t str, &'t str) {
    text.split_once(separator).unwrap_or_else(|| panic!("no {separator:?} in {text}"))
}

/// `{a="b"} "line {{.i}}" @ 20s [repeat every 10s for 3] [metadata c="d"]`.
fn entries(text: &str) -> Vec<Entry> {
    let (labels, rest) = split(text, "}");
    let rest = rest.trim_start();
    let quote = &rest[..1];
    let (line, rest) = split(&rest[1..], quote);
    let mut parts = rest.split('[').map(|part| part.trim().trim_end_matches(']'));
    let start_ms = duration_ms(parts.next().unwrap().trim_start_matches('@').trim());
    let (mut step_ms, mut count, mut metadata) = (0, 1, Vec::new());
    for part in parts {
        if let Some(repeat) = part.strip_prefix("repeat every ") {
            let (step, times) = split(repeat, " for ");
            (step_ms, count) = (duration_ms(step), times.trim().parse().unwrap());
        } else {
            metadata = pairs(part.strip_prefix("metadata ").unwrap());
        }
    }
    let entry = |i: i64| Entry {
        labels: pairs(&labels[1..]),
        line: line.replace("{{.i}}", &i.to_string()),
        time_ms: start_ms + i * step_ms,
        metadata: metadata.clone(),
    };
    (0..count).map(entry).collect()
}

/// `a="b", "odd name"="c"`, separated by commas or blanks.
fn pairs(text: &str) -> Pairs {
    let mut out = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (name, after) = match rest.strip_prefix('"') {
            Some(quoted) => {
                let (name, after) = split(quoted, "\"");
                (name, after.trim_start_matches('='))
            }
            None => split(rest, "="),
        };
        let (value, after) = split(&after[1..], "\"");
        out.push((name.trim().to_owned(), value.to_owned()));
        rest = after.trim_start_matches([',', ' ']);
    }
    out.sort();
    out
}

/// `1m30s`, `300ms`, `0` in ms.
fn duration_ms(text: &str) -> i64 {
    crate::promql::script::duration_ms(text.trim())
}

fn eval(line: usize, text: &str, body: &[&str]) -> Eval {
    let (when, query) = match text.strip_prefix("instant at ") {
        Some(rest) => {
            let (time, query) = split(rest, " ");
            (When::Instant { time_ms: duration_ms(time) }, query)
        }
        None => {
            let (start, rest) = split(text.strip_prefix("range from ").unwrap(), " to ");
            let (end, rest) = split(rest, " step ");
            let (step, query) = split(rest, " ");
            let [start_ms, end_ms, step_ms] = [start, end, step].map(duration_ms);
            (When::Range { start_ms, end_ms, step_ms }, query)
        }
    };
    Eval { line, query: query.to_owned(), when, expected: expected(body) }
}

fn expected(body: &[&str]) -> Expected {
    let mut series = Vec::new();
    let mut ordered = false;
    for line in body {
        if let Some(refusal) = line.strip_prefix("expect fail") {
            return Expected::Refusal(match refusal.trim().split_once(": ") {
                None => Reason::Any,
                Some(("msg", text)) => Reason::Contains(text.to_owned()),
                Some((_, text)) => Reason::Matches(text.to_owned()),
            });
        }
        match *line {
            "expect empty" => {}
            "expect ordered" => ordered = true,
            line if line.starts_with('{') => {
                // A label's value may hold a brace, but the values of the series never do.
                let (labels, values) = line.rsplit_once('}').unwrap();
                series.push((pairs(&labels[1..]), values.split_whitespace().flat_map(items).collect()));
            }
            number => return Expected::Scalar(value(number)),
        }
    }
    Expected::Series { series, ordered }
}

fn value(text: &str) -> f64 {
    text.parse().unwrap_or_else(|e| panic!("{text}: {e}"))
}

/// `_`, `5`, `2+3x2` or `4x3`: one item or several.
fn items(text: &str) -> Vec<Option<f64>> {
    let Some((base, times)) = text.split_once('x') else {
        return vec![(text != "_").then(|| value(text))];
    };
    let times: u32 = times.parse().unwrap();
    let sign = base.char_indices().skip(1).find(|(_, c)| matches!(c, '+' | '-')).map_or(base.len(), |(at, _)| at);
    let (first, step) = base.split_at(sign);
    let step = if step.is_empty() { 0.0 } else { value(step) };
    (0..=times).map(|i| (first != "_").then(|| value(first) + f64::from(i) * step)).collect()
}
