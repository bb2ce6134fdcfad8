//! The grammar of a line with a sample, in both text formats. Names and values stay as the page spells them.
use super::exemplar::ExemplarLabels;
use super::lexer::{Dialect, Lexer, Token};
use super::number::{float_error, general, parse_float};
use super::quote::quote;
use super::{Exemplar, ParseError};

/// The part of a line before its value.
pub(super) struct Head<'a> {
    /// The name and all labels.
    pub(super) text: &'a [u8],
    pub(super) name: &'a [u8],
    /// The token after the text.
    next: Token,
}

/// The rest of a line.
pub(super) struct Tail {
    pub(super) value: f64,
    pub(super) time_ms: Option<i64>,
    pub(super) exemplar: Option<Exemplar>,
}

/// Reads a series whose token `first` was just read. `label` gets each name and value without quotes.
#[inline]
pub(super) fn head<'a>(
    lexer: &mut Lexer<'a>,
    first: Token,
    label: impl FnMut(&'a [u8], &'a [u8]),
) -> Result<Head<'a>, ParseError> {
    let start = lexer.page_from_token();
    let mut name = (first == Token::MetricName).then(|| lexer.token());
    let mut after = lexer.rest();
    let mut next = if name.is_some() { lexer.at_value() } else { first };
    if next == Token::BraceOpen {
        labels(lexer, Some(&mut name), label)?;
        after = lexer.rest();
        next = lexer.at_value();
    }
    let name = name.ok_or_else(|| lexer.error("metric name not set"))?;
    Ok(Head { text: &start[..start.len() - after.len()], name, next })
}

/// Reads a series that stands alone, in the spelling of either format.
pub(super) fn series<'a>(text: &'a [u8], label: impl FnMut(&'a [u8], &'a [u8])) -> Result<Head<'a>, ParseError> {
    let mut lexer = Lexer::for_line(Dialect::Text, text);
    let first = lexer.at_line_start();
    head(&mut lexer, first, label)
}

/// Reads the rest of a line, with its line break.
#[inline]
pub(super) fn tail(lexer: &mut Lexer<'_>, head: &Head<'_>) -> Result<Tail, ParseError> {
    if head.next != Token::Value {
        return Err(lexer.unexpected("value after metric", head.next));
    }
    let mut tail = Tail { value: float(lexer)?, time_ms: None, exemplar: None };
    let mut next = lexer.after_value();
    if next == Token::Timestamp {
        tail.time_ms = Some(if lexer.is_open_metrics() { seconds(lexer, "timestamp")? } else { millis(lexer)? });
        next = lexer.after_value();
    }
    match next {
        Token::Linebreak => {}
        Token::Comment => tail.exemplar = exemplar(lexer)?,
        _ if tail.time_ms.is_some() => return Err(lexer.unexpected("next entry after timestamp", next)),
        Token::End => return Err(missing_eof()),
        _ => return Err(lexer.unexpected("timestamp or new record", next)),
    }
    Ok(tail)
}

/// The error for half a page in OpenMetrics.
pub(super) fn missing_eof() -> ParseError {
    ParseError("data does not end with # EOF".to_owned())
}

/// Reads labels and the closing brace. A quoted word without a value goes to `metric_name`; an exemplar has none.
#[inline]
fn labels<'a>(
    lexer: &mut Lexer<'a>,
    mut metric_name: Option<&mut Option<&'a [u8]>>,
    mut label: impl FnMut(&'a [u8], &'a [u8]),
) -> Result<(), ParseError> {
    let mut token = lexer.in_labels();
    loop {
        let name = match token {
            Token::BraceClose => return Ok(()),
            Token::LabelName => lexer.token(),
            Token::Quoted => inside_quotes(lexer.token()),
            _ => return Err(lexer.unexpected("label name", token)),
        };
        let mut next = lexer.in_labels();
        match next {
            Token::Equal => {
                label(name, label_value(lexer)?);
                next = lexer.in_labels();
            }
            Token::Comma | Token::BraceClose if token == Token::Quoted => {
                let slot = metric_name.as_mut().ok_or_else(|| lexer.unexpected("label name", next))?;
                if slot.replace(name).is_some() {
                    return Err(lexer.error("metric name already set"));
                }
            }
            _ => return Err(lexer.unexpected("equal", next)),
        }
        token = match next {
            Token::Comma => lexer.in_labels(),
            Token::BraceClose => return Ok(()),
            _ if lexer.is_open_metrics() => return Err(lexer.unexpected("comma or brace close", next)),
            _ => next,
        };
    }
}

#[inline]
fn label_value<'a>(lexer: &mut Lexer<'a>) -> Result<&'a [u8], ParseError> {
    match lexer.at_label_value() {
        Token::LabelValue if lexer.token_str().is_some() => Ok(inside_quotes(lexer.token())),
        Token::LabelValue => Err(ParseError(format!("invalid UTF-8 label value: {}", quote(lexer.token())))),
        other => Err(lexer.unexpected("label value", other)),
    }
}

#[inline]
fn inside_quotes(token: &[u8]) -> &[u8] {
    &token[1..token.len() - 1]
}

/// Reads an exemplar after its opening brace. Returns `None` for one that is too large to keep.
fn exemplar(lexer: &mut Lexer<'_>) -> Result<Option<Exemplar>, ParseError> {
    let mut kept = ExemplarLabels::default();
    labels(lexer, None, |name, value| kept.push(name, value))?;
    let value = match lexer.at_value() {
        Token::Value => float(lexer)?,
        other => return Err(lexer.unexpected("value after exemplar labels", other)),
    };
    let time_ms = match lexer.after_value() {
        Token::Linebreak => return Ok(kept.finish(value, None)),
        Token::Timestamp => seconds(lexer, "exemplar timestamp")?,
        Token::End => return Err(missing_eof()),
        other => return Err(lexer.unexpected("timestamp or comment", other)),
    };
    match lexer.after_value() {
        Token::Linebreak => Ok(kept.finish(value, Some(time_ms))),
        other => Err(lexer.unexpected("next entry after exemplar timestamp", other)),
    }
}

#[inline]
fn float(lexer: &Lexer<'_>) -> Result<f64, ParseError> {
    let word = &lexer.token()[usize::from(lexer.is_open_metrics())..];
    parse_float(word).ok_or_else(|| lexer.error(&float_error(word)))
}

/// Reads a time of OpenMetrics, and returns it in ms.
fn seconds(lexer: &Lexer<'_>, noun: &str) -> Result<i64, ParseError> {
    let seconds = float(lexer)?;
    if !seconds.is_finite() {
        return Err(ParseError(format!("invalid {noun} {}", general(seconds))));
    }
    Ok((seconds * 1000.0) as i64)
}

/// Reads a time of Prometheus' text, which has digits only.
fn millis(lexer: &Lexer<'_>) -> Result<i64, ParseError> {
    let overflow = || lexer.error(&format!("strconv.ParseInt: parsing {}: value out of range", quote(lexer.token())));
    lexer.token_str().and_then(|digits| digits.parse().ok()).ok_or_else(overflow)
}
