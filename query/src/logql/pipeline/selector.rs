//! A stream selector with line filters, for lines that are not stored yet.
use trine_store::index::Matcher;

use super::super::ast::Stage;
use super::super::parser::parse_log;
use super::LineMatcher;
use crate::error::{Error, Result};

/// `{app="shop"} |= "error"`.
#[derive(Debug)]
pub struct LineSelector {
    matchers: Vec<Matcher>,
    filters: Vec<LineMatcher>,
}

impl LineSelector {
    /// Fails with [`Error::Parse`], also for a stage that is no line filter.
    pub fn parse(text: &str) -> Result<Self> {
        let log = parse_log(text)?;
        let filters = log.stages.iter().map(|stage| match stage {
            Stage::LineFilter(filter) => {
                LineMatcher::compile(filter).map_err(|refused| Error::Parse { message: refused.0 })
            }
            _ => Err(Error::Parse { message: "only label matchers and line filters are supported".to_owned() }),
        });
        Ok(Self { filters: filters.collect::<Result<_>>()?, matchers: log.matchers })
    }

    /// Tests a line. `label` gives the value of a label, if the line has it.
    pub fn matches<'l>(&self, label: impl Fn(&str) -> Option<&'l str>, line: &[u8]) -> bool {
        self.matchers.iter().all(|matcher| matcher.matches(label(&matcher.name).unwrap_or_default()))
            && self.filters.iter().all(|filter| filter.keeps_bytes(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_of_a_filter_across_signals_is_a_plain_label() {
        let selector = LineSelector::parse(r#"{__logql__="x"}"#).unwrap();
        assert!(selector.matches(|_| Some("x"), b"") && !selector.matches(|_| None, b""));
    }
}
