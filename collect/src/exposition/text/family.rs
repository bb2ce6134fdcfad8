//! The lines `HELP`, `TYPE` and `UNIT`, joined into one announcement for each family.
use std::borrow::Cow;

use crate::exposition::lexer::{Dialect, Lexer, Token};
use crate::exposition::quote::{quote, unescape, unescape_help};
use crate::exposition::{MetricType, ParseError, Sink};

/// The state that the lines of metadata have set.
#[derive(Default)]
pub(super) struct Families<'a> {
    current: Family<'a>,
    /// Whether the sink has not heard of `current` yet.
    is_pending: bool,
    last_typed: (&'a [u8], MetricType),
}

/// Metadata, as the page spells it.
#[derive(Default)]
struct Family<'a> {
    name: Cow<'a, str>,
    metric_type: MetricType,
    help: &'a str,
    unit: &'a str,
}

impl<'a> Families<'a> {
    /// Name and type of the last line `TYPE`. Prometheus applies this type to all following samples, of any name.
    #[inline]
    pub(super) fn last_typed(&self) -> (&'a [u8], MetricType) {
        self.last_typed
    }

    /// Reads the line after `keyword`.
    #[inline]
    pub(super) fn read_line<S: Sink>(
        &mut self,
        lexer: &mut Lexer<'a>,
        keyword: Token,
        sink: &mut S,
    ) -> Result<(), S::Error> {
        let (spelled, name) = read_name(lexer, keyword)?;
        if name != self.current.name {
            self.announce(lexer.dialect, sink)?;
            self.is_pending = !name.is_empty();
            self.current = Family { name, ..Family::default() };
        }
        if !lexer.at_family_text() {
            return Err(ParseError(format!("expected text in {}", keyword.name())).into());
        }
        match keyword {
            Token::Type => {
                self.current.metric_type = metric_type(lexer.dialect, lexer.token())?;
                self.last_typed = (spelled, self.current.metric_type);
            }
            Token::Unit => self.current.unit = unit(lexer, spelled)?,
            _ => {
                let invalid = || ParseError(format!("help text {} is not a valid utf8 string", quote(lexer.token())));
                self.current.help = lexer.token_str().ok_or_else(invalid)?;
            }
        }
        lexer.skip_line();
        Ok(())
    }

    /// Gives the current family to the sink, unless the sink has it.
    #[inline]
    pub(super) fn announce<S: Sink>(&mut self, dialect: Dialect, sink: &mut S) -> Result<(), S::Error> {
        if !std::mem::take(&mut self.is_pending) {
            return Ok(());
        }
        let Family { name, metric_type, help, unit } = &self.current;
        let help = if dialect == Dialect::Text { unescape_help(help) } else { unescape(help) };
        sink.metadata(name, *metric_type as u8, &help, unit)
    }
}

/// Reads the name of a family: its spelling without quotes, and its meaning. A name that is not UTF-8 means nothing.
#[inline]
fn read_name<'a>(lexer: &mut Lexer<'a>, keyword: Token) -> Result<(&'a [u8], Cow<'a, str>), ParseError> {
    match (lexer.at_family(), lexer.token()) {
        (Token::MetricName, [b'"', inside @ .., b'"']) => Ok((inside, unescape(str::from_utf8(inside).unwrap_or("")))),
        (Token::MetricName, name) => Ok((name, Cow::Borrowed(lexer.token_str().unwrap_or("")))),
        (other, _) => Err(lexer.unexpected(&format!("metric name after {}", keyword.name()), other)),
    }
}

#[inline]
fn metric_type(dialect: Dialect, word: &[u8]) -> Result<MetricType, ParseError> {
    Ok(match (word, dialect) {
        (b"counter", _) => MetricType::Counter,
        (b"gauge", _) => MetricType::Gauge,
        (b"histogram", _) => MetricType::Histogram,
        (b"summary", _) => MetricType::Summary,
        (b"untyped", Dialect::Text) | (b"unknown", Dialect::OpenMetrics) => MetricType::Unknown,
        (b"gaugehistogram", Dialect::OpenMetrics) => MetricType::GaugeHistogram,
        (b"info", Dialect::OpenMetrics) => MetricType::Info,
        (b"stateset", Dialect::OpenMetrics) => MetricType::StateSet,
        _ => return Err(ParseError(format!("invalid metric type {}", quote(word)))),
    })
}

/// The last token as the unit of a family, whose name must end in it.
fn unit<'a>(lexer: &Lexer<'a>, family: &[u8]) -> Result<&'a str, ParseError> {
    let unit = lexer.token();
    if unit.is_empty() || family.strip_suffix(unit).is_some_and(|stem| stem.ends_with(b"_")) {
        return Ok(lexer.token_str().unwrap_or(""));
    }
    Err(ParseError(format!("unit {} not a suffix of metric {}", quote(unit), quote(family))))
}
