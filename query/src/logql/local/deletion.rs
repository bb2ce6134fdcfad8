//! The query of a request to delete log lines. Readers and compactions judge a line by the same code.
//!
//! The answer depends on the line alone: in a template, even `now` is the time of the line.
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;

use trine_store::index::Matcher;
use trine_store::model::Labels;
use trine_store::rows::{LineTest, Row};

use super::metadata::push_all;
use crate::error::{Error, Result};
use crate::logql::ast::Expr;
use crate::logql::metadata_name;
use crate::logql::parser::{check_storable, parse, parse_log};
use crate::logql::pipeline::{EntryLabels, Pipeline, Wanted, text_of};
use crate::memory::Account;

/// Finds the lines that the query would show.
#[derive(Debug)]
pub struct Deletion {
    matchers: Vec<Matcher>,
    /// `None` if the query takes all lines of its streams.
    pipeline: Option<Pipeline>,
}

impl Deletion {
    pub fn compile(query: &str) -> Result<Self> {
        let log = parse_log(query)?;
        let pipeline = (!log.stages.is_empty()).then(|| Pipeline::compile(&log.stages, Wanted::All)).transpose()?;
        Ok(Self { matchers: log.matchers, pipeline })
    }

    pub(super) fn has_stream(&self, labels: &Labels) -> bool {
        self.matchers.iter().all(|matcher| matcher.matches(labels.get(&matcher.name).unwrap_or_default()))
    }

    pub(super) fn reads_lines(&self) -> bool {
        self.pipeline.is_some()
    }

    /// Whether the query finds a line that is not stored yet.
    pub fn finds(&self, stream: &Labels, time_ns: i64, line: &str, metadata: &BTreeMap<String, String>) -> bool {
        self.has_stream(stream)
            && self.pipeline.as_ref().is_none_or(|pipeline| {
                let mut labels = EntryLabels::new(&Account::unbounded());
                labels.begin_stream(stream);
                labels.begin_entry();
                metadata.iter().for_each(|(name, value)| labels.push_metadata(&metadata_name(name), value));
                pipeline.process(&mut Cow::Borrowed(line), &mut labels, time_ns).unwrap_or(false)
            })
    }

    /// Whether the query finds a line of one of its streams. `labels` is room to work in.
    pub(super) fn has_line(&self, row: Row<'_>, labels: &mut EntryLabels) -> Result<bool> {
        self.pipeline.as_ref().map_or(Ok(true), |pipeline| passes(pipeline, row, labels))
    }
}

/// Runs a pipeline over a stored line, and leaves the line's labels in `labels`.
pub(super) fn passes(pipeline: &Pipeline, row: Row<'_>, labels: &mut EntryLabels) -> Result<bool> {
    let Some(stream) = row.stream().labels() else { return Ok(true) };
    labels.begin_stream(stream);
    labels.begin_entry();
    push_all(row, labels)?;
    Ok(pipeline.process(&mut text_of(row.body()?), labels, row.time_ns())?)
}

/// Checks the query of a new request. Returns whether it has more than a selector.
///
/// With `has_filters`, the reserved names are filters across signals, which a deletion refuses.
pub fn check_deletion(query: &str, has_filters: bool) -> Result<bool> {
    if let Expr::Metric(_) = parse(query)? {
        let message = r#"a metric query names no lines; send a selector with filters, such as {app="a"} |= "text""#;
        return Err(Error::Parse { message: message.to_owned() });
    }
    if has_filters {
        parse_log(query)?.refuse_filters("a deletion")?;
    }
    check_storable(query)?;
    let deletion = Deletion::compile(query)?;
    // Such a template fails for every line, and nodes of older releases refuse it.
    if let Some(error) = deletion.pipeline.as_ref().and_then(Pipeline::broken_regex) {
        return Err(Error::Parse { message: format!("invalid template: {error}") });
    }
    Ok(deletion.reads_lines())
}

/// The test that a compaction runs for a request.
pub fn line_test(query: &str) -> io::Result<Box<dyn LineTest>> {
    let deletion = Deletion::compile(query).map_err(io::Error::other)?;
    Ok(Box::new(Test { deletion, labels: EntryLabels::new(&Account::unbounded()) }))
}

struct Test {
    deletion: Deletion,
    labels: EntryLabels,
}

impl LineTest for Test {
    fn has_stream(&self, labels: &Labels) -> bool {
        self.deletion.has_stream(labels)
    }

    fn has_line(&mut self, row: Row<'_>) -> io::Result<bool> {
        self.deletion.has_line(row, &mut self.labels).map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_must_name_lines() {
        assert!(!check_deletion(r#"{a="b"}"#, true).unwrap());
        assert!(check_deletion(r#"{a="b"} | json |= "x""#, true).unwrap());
        for (query, reason) in [
            (r#"rate({a="b"}[1m])"#, "a metric query names no lines"),
            (r#"{a=~".*"}"#, "at least one regexp or equality matcher"),
            (r#"{a="b"} |~ "(""#, "error parsing regexp"),
            (r#"{a="b"} | label_format c=`{{ count "(" .a }}`"#, "invalid template: error parsing regexp"),
            (r#"{a=~"(?P<x>a)|(?P<x>b)"}"#, "need different names"),
            (r#"{a="b"} | regexp "(?P<1st>a)""#, "begin with no digit"),
        ] {
            let refused = check_deletion(query, true).unwrap_err().to_string();
            assert!(refused.contains(reason), "{query}: {refused}");
        }
    }
}
