//! A page in Prometheus' text or in OpenMetrics, line by line. A line without an exemplar allocates nothing.
mod conversion;
mod created;
mod family;

use self::conversion::{Conversion, Part};
use self::created::{Created, LabelsKey};
use self::family::Families;
use super::lexer::{Dialect, Lexer, Token};
use super::series::Bound;
use super::{MetricType, Options, ParseError, Sample, Series, Sink, Value, line};

/// Reads a whole page.
pub(super) fn parse<S: Sink>(dialect: Dialect, options: Options, page: &[u8], sink: &mut S) -> Result<(), S::Error> {
    let mut reader = PageReader {
        lexer: Lexer::new(dialect, page),
        options,
        families: Families::default(),
        created: Created::new(dialect, page),
        conversion: Conversion::default(),
        buffer: Vec::new(),
    };
    reader.read_lines(sink)?;
    reader.conversion.flush(sink)?;
    reader.families.announce(dialect, sink)
}

struct PageReader<'a> {
    lexer: Lexer<'a>,
    options: Options,
    families: Families<'a>,
    created: Created,
    conversion: Conversion<'a>,
    /// Memory for the text of a series.
    buffer: Vec<u8>,
}

impl PageReader<'_> {
    fn read_lines<S: Sink>(&mut self, sink: &mut S) -> Result<(), S::Error> {
        loop {
            match self.lexer.at_line_start() {
                first @ (Token::MetricName | Token::BraceOpen) => self.read_sample(first, sink)?,
                keyword @ (Token::Help | Token::Type | Token::Unit) => {
                    self.conversion.flush(sink)?;
                    self.families.read_line(&mut self.lexer, keyword, sink)?;
                    self.created.forget();
                }
                Token::Linebreak => {}
                Token::Comment => self.lexer.skip_line(),
                Token::End if self.lexer.is_open_metrics() => return Err(line::missing_eof().into()),
                Token::End => return Ok(()),
                Token::EofWord if self.lexer.rest().is_empty() => return Ok(()),
                Token::EofWord => return Err(ParseError("unexpected data after # EOF".to_owned()).into()),
                other => return Err(self.lexer.unexpected("a valid start token", other).into()),
            }
        }
    }

    #[inline]
    fn read_sample<S: Sink>(&mut self, first: Token, sink: &mut S) -> Result<(), S::Error> {
        self.families.announce(self.lexer.dialect, sink)?;
        let (family, metric_type) = self.families.last_typed();
        self.created.look_ahead(family, metric_type, self.lexer.page_from_token());

        let converts = self.options.convert_classic_histograms_to_nhcb && metric_type == MetricType::Histogram;
        let needs_key = converts || self.created.has_times();
        let bound = Bound::for_type(metric_type);
        let mut bound_value = None;
        let mut key = LabelsKey::default();
        let head = line::head(&mut self.lexer, first, |name, value| {
            if bound.is_some_and(|bound| bound.name() == name) {
                bound_value = Some(value);
            } else if needs_key {
                key.add(name, value);
            }
        })?;
        let tail = line::tail(&mut self.lexer, &head)?;
        let start_ms = self.created.start_ms(family, head.name, key);

        if converts {
            let part = Part::from_name(family, head.name, bound_value);
            if part.is_none() || !self.conversion.continues(key) {
                self.conversion.flush(sink)?;
            }
            if let Some(part) = part {
                self.conversion.open(family, key, head.text, tail.time_ms, start_ms)?;
                self.conversion.add(part, &tail)?;
                if !self.options.always_scrape_classic_histograms {
                    return Ok(());
                }
            }
        }

        let series = match bound.filter(|_| bound_value.is_some()) {
            Some(bound) => Series::with_bound(head.text, bound, &mut self.buffer),
            None => Series::new(head.text),
        };
        let exemplars = tail.exemplar.as_slice();
        sink.sample(&series, Sample { value: Value::Float(tail.value), time_ms: tail.time_ms, start_ms, exemplars })
    }
}
