//! The grammar of a line of OpenMetrics. Names may stand in quotes, as Prometheus 3 writes those with other characters.
use crate::transfer::remote_write::{Metadata, Pairs};

/// The label with the name of the metric.
pub(super) const NAME: &str = "__name__";
/// Times from here on, in the year 5138, are milliseconds or less.
const SECONDS_MAX: f64 = 1e11;
const SPACES: [char; 2] = [' ', '\t'];

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(in super::super) enum Fault {
    #[error("expected {0}")]
    Expected(&'static str),
    #[error("a label occurs twice")]
    RepeatedLabel,
    #[error("the sample has no timestamp")]
    NoTime,
    #[error("the timestamp is not in seconds, as OpenMetrics demands")]
    NotSeconds,
    #[error("the file ends within the line")]
    Cut,
}

/// The first word of a line that describes a family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keyword {
    Type,
    Help,
    Unit,
}

impl Keyword {
    pub(super) fn field(self, metadata: &mut Metadata) -> &mut String {
        match self {
            Self::Type => &mut metadata.kind,
            Self::Help => &mut metadata.help,
            Self::Unit => &mut metadata.unit,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Sample {
    pub(super) value: f64,
    pub(super) time_ms: i64,
    /// Value and time in ms.
    pub(super) exemplar: Option<(f64, i64)>,
}

/// Keyword, family and text of a line such as `# HELP up Whether the target answers`.
pub(super) fn description(line: &str) -> Option<(Keyword, String, String)> {
    let (word, rest) = line.strip_prefix("# ")?.split_once(' ')?;
    let keyword = [("TYPE", Keyword::Type), ("HELP", Keyword::Help), ("UNIT", Keyword::Unit)]
        .into_iter()
        .find(|(text, _)| *text == word)?
        .1;
    let (mut family, mut text) = (String::new(), String::new());
    let rest = name(rest, &mut family).ok()?;
    unescape(rest.strip_prefix(' ').unwrap_or(rest), None, &mut text);
    Some((keyword, family, text))
}

/// Replaces `labels` by those at the start of a line, sorted. Returns the rest, which begins with a space.
pub(super) fn series<'a>(line: &'a str, labels: &mut Pairs) -> Result<&'a str, Fault> {
    labels.clear();
    let mut rest = line;
    if !line.starts_with('{') {
        let (label, value) = labels.add();
        label.push_str(NAME);
        rest = name(line, value)?;
    }
    if let Some(inside) = rest.strip_prefix('{') {
        rest = in_braces(inside, labels)?;
    }
    labels.sort();
    match labels.as_slice() {
        all if all.windows(2).any(|pair| pair[0].0 == pair[1].0) => Err(Fault::RepeatedLabel),
        all if !all.iter().any(|(label, value)| label == NAME && !value.is_empty()) => {
            Err(Fault::Expected("the name of a metric"))
        }
        _ if !rest.starts_with(SPACES) => Err(Fault::Expected("a space and a value")),
        _ => Ok(rest),
    }
}

/// Reads the rest of a line. If it has an exemplar, `labels` gets the labels of that.
pub(super) fn sample(rest: &str, labels: &mut Pairs) -> Result<Sample, Fault> {
    let (numbers, behind) = rest.split_once('#').map_or((rest, None), |(numbers, behind)| (numbers, Some(behind)));
    let (value, time_ms) = value_and_time(numbers)?;
    let time_ms = time_ms.ok_or(Fault::NoTime)?;
    let Some(behind) = behind else { return Ok(Sample { value, time_ms, exemplar: None }) };
    let inside = behind.trim_start_matches(SPACES).strip_prefix('{').ok_or(Fault::Expected("an exemplar behind #"))?;
    labels.clear();
    let (observed, observed_ms) = value_and_time(in_braces(inside, labels)?)?;
    labels.sort();
    Ok(Sample { value, time_ms, exemplar: Some((observed, observed_ms.unwrap_or(time_ms))) })
}

fn value_and_time(text: &str) -> Result<(f64, Option<i64>), Fault> {
    let mut words = text.split_ascii_whitespace();
    let value = words.next().and_then(|word| word.parse().ok()).ok_or(Fault::Expected("a number as the value"))?;
    let Some(word) = words.next() else { return Ok((value, None)) };
    let seconds: f64 = word.parse().map_err(|_| Fault::Expected("a number as the timestamp"))?;
    match words.next() {
        Some(_) => Err(Fault::Expected("the end of the line behind the timestamp")),
        None if seconds.abs() < SECONDS_MAX => Ok((value, Some((seconds * 1000.0).round() as i64))),
        None => Err(Fault::NotSeconds),
    }
}

/// Adds the labels before the closing brace, and returns the text behind it.
fn in_braces<'a>(mut rest: &'a str, labels: &mut Pairs) -> Result<&'a str, Fault> {
    loop {
        rest = rest.trim_start_matches(SPACES);
        if let Some(behind) = rest.strip_prefix('}') {
            return Ok(behind);
        }
        let is_quoted = rest.starts_with('"');
        let (label, value) = labels.add();
        rest = name(rest, label)?;
        if let Some(inside) = rest.strip_prefix("=\"") {
            rest = unescape(inside, Some('"'), value).ok_or(Fault::Expected("a closing quote"))?;
        } else if is_quoted {
            std::mem::swap(label, value);
            label.push_str(NAME);
        } else {
            return Err(Fault::Expected("=\" behind the name of a label"));
        }
        if !rest.starts_with('}') {
            rest = rest.strip_prefix(',').ok_or(Fault::Expected("a comma or a closing brace"))?;
        }
    }
}

/// Appends a name to `out`, and returns the text behind it.
fn name<'a>(text: &'a str, out: &mut String) -> Result<&'a str, Fault> {
    if let Some(inside) = text.strip_prefix('"') {
        return unescape(inside, Some('"'), out).ok_or(Fault::Expected("a closing quote"));
    }
    let len = text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"_:".contains(byte)).count();
    if len == 0 || text.as_bytes()[0].is_ascii_digit() {
        return Err(Fault::Expected("a name"));
    }
    out.push_str(&text[..len]);
    Ok(&text[len..])
}

/// Appends text to `out` up to the character `end`, and returns the text behind that. An unknown escape stays as it is.
fn unescape<'a>(text: &'a str, end: Option<char>, out: &mut String) -> Option<&'a str> {
    let mut chars = text.chars();
    loop {
        match chars.next()? {
            '\\' => match chars.next() {
                Some('n') => out.push('\n'),
                Some(escaped @ ('\\' | '"')) => out.push(escaped),
                other => out.extend(['\\'].into_iter().chain(other)),
            },
            found if Some(found) == end => return Some(chars.as_str()),
            other => out.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<(String, Sample), Fault> {
        let mut labels = Pairs::default();
        let rest = series(line, &mut labels)?;
        let shown: Vec<String> = labels.as_slice().iter().map(|(name, value)| format!("{name}={value}")).collect();
        Ok((shown.join(" "), sample(rest, &mut labels)?))
    }

    #[test]
    fn labels_and_times_are_exact() {
        for (line, labels, value, time_ms, exemplar) in [
            ("up 1 1700000000.001", "__name__=up", 1.0, 1_700_000_000_001, None),
            (
                r##"a:b{z="#}\"\\\n\t",le="1",} -Inf -1.5"##,
                "__name__=a:b le=1 z=#}\"\\\n\\t",
                f64::NEG_INFINITY,
                -1500,
                None,
            ),
            (r#"{"a.b", "ä"="ö"}  2e3 1.7e9"#, "__name__=a.b ä=ö", 2000.0, 1_700_000_000_000, None),
            (r#"a_total{} 1 2 # {id="x"} 0.5"#, "__name__=a_total", 1.0, 2000, Some((0.5, 2000))),
            (r#"a_total 1 2 # {} 0.5 1.009"#, "__name__=a_total", 1.0, 2000, Some((0.5, 1009))),
        ] {
            assert_eq!(read(line), Ok((labels.to_owned(), Sample { value, time_ms, exemplar })), "{line}");
        }
        assert_eq!(description(r#"# HELP a b "c"\n"#), Some((Keyword::Help, "a".to_owned(), "b \"c\"\n".to_owned())));
    }

    #[test]
    fn faults_name_their_cause() {
        for (line, fault) in [
            ("up 1", Fault::NoTime),
            ("up 1 1700000000000", Fault::NotSeconds),
            ("up 1 NaN", Fault::NotSeconds),
            ("up 1,5 2", Fault::Expected("a number as the value")),
            (r#"up{a="1",a="2"} 1 2"#, Fault::RepeatedLabel),
            (r#"up{a="1} 1 2"#, Fault::Expected("a closing quote")),
            (r#"{a="1"} 1 2"#, Fault::Expected("the name of a metric")),
            ("up.down 1 2", Fault::Expected("a space and a value")),
        ] {
            assert_eq!(read(line), Err(fault), "{line}");
        }
    }
}
