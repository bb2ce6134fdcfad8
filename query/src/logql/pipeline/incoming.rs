//! The filters and parsers of a drop rule, for lines that are not stored yet.
use std::borrow::Cow;
use std::collections::BTreeSet;

use trine_store::index::Matcher;
use trine_store::model::Labels;

use super::super::ast::Expr;
use super::super::metadata_name;
use super::super::parser::parse;
use super::{EXTRACTED, EntryLabels, Filter, LineMatcher, Pipeline, Step, Wanted};
use crate::error::{Error, Result};
use crate::memory::Account;

/// The stages of a log query, ordered by their cost.
#[derive(Debug)]
pub(crate) struct LineStages {
    /// Filters that need only the stream and the structured metadata.
    pub(crate) labels: Vec<Matcher>,
    texts: Vec<LineMatcher>,
    rest: Pipeline,
}

/// Buffers that the lines of a request share.
#[derive(Debug, Default)]
pub(crate) struct LineBuffers(Option<Box<EntryLabels>>);

impl LineStages {
    /// Returns the selector of a query, and its stages.
    pub(crate) fn parse(query: &str) -> Result<(Vec<Matcher>, Self)> {
        let refused = |message: &str| Err(Error::Parse { message: message.to_owned() });
        let Expr::Log(log) = parse(query)? else {
            return refused(r#"a metric query names no lines; send a selector with filters, such as {app="a"} |= "x""#);
        };
        log.refuse_filters("a drop rule")?;
        let mut rest = Pipeline::compile(&log.stages, Wanted::Names { names: BTreeSet::new(), line: false })?;
        if rest.has_templates() {
            return refused("a drop rule takes filters and parsers; leave out line_format and label_format");
        }
        let texts = rest.take_filters_of_stored_line();
        let is_plain = |name: &str| !name.starts_with("__") && !name.ends_with(EXTRACTED);
        let plain = |step: &Step| match step {
            Step::Filter(Filter::Match(matcher)) if is_plain(&matcher.name) => Some(matcher.clone()),
            _ => None,
        };
        let labels: Vec<Matcher> = rest.steps.iter().map_while(plain).collect();
        rest.steps.drain(..labels.len());
        Ok((log.matchers, Self { labels, texts, rest }))
    }

    /// Literals of which each line that passes has one, in any case. Empty if none are known.
    pub(crate) fn needles(&self) -> Vec<Vec<u8>> {
        let sets = self.texts.iter().flat_map(LineMatcher::needles_in_any_case);
        sets.max_by_key(|set| set.iter().map(Vec::len).min()).unwrap_or_default()
    }

    /// Whether one of the first label filters reads the stream, and not the structured metadata.
    #[inline]
    pub(crate) fn names_label_of(&self, stream: &Labels) -> bool {
        self.labels.iter().any(|matcher| value_in(stream, matcher).is_some())
    }

    /// Whether the query would show a line of one of its streams. `is_named` must be set if [`Self::names_label_of`] holds.
    pub(crate) fn passes<'m>(
        &self,
        (stream, is_named): (&Labels, bool),
        line: &str,
        metadata: impl Iterator<Item = (&'m str, &'m str)> + Clone,
        buffers: &mut LineBuffers,
    ) -> bool {
        let has_label = |matcher: &Matcher| match is_named.then(|| value_in(stream, matcher)).flatten() {
            Some(value) => matcher.matches(&String::from_utf8_lossy(value)),
            None => matcher.matches(metadata.clone().find(|pair| pair.0 == matcher.name).map_or("", |pair| pair.1)),
        };
        if !(self.labels.iter().all(has_label) && self.texts.iter().all(|text| text.keeps(line))) {
            return false;
        }
        if self.rest.steps.is_empty() {
            return true;
        }
        // Without templates, labels are no longer than the line.
        let labels = buffers.0.get_or_insert_with(|| Box::new(EntryLabels::new(&Account::unbounded())));
        labels.begin_stream(stream);
        labels.begin_entry();
        metadata.for_each(|(name, value)| labels.push_metadata(&metadata_name(name), value));
        self.rest.process(&mut Cow::Borrowed(line), labels, 0).unwrap_or(false)
    }
}

fn value_in<'s>(stream: &'s Labels, matcher: &Matcher) -> Option<&'s [u8]> {
    stream.iter_bytes().find(|pair| pair.0 == matcher.name.as_bytes()).map(|pair| pair.1)
}
