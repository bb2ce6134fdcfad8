//! Templates of `line_format` and `label_format`: Go's templates with the functions of Loki.
mod encoding;
mod function;
mod sprig;
mod stage;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::function::{Clock, LineFunction};
use super::EntryLabels;
use crate::go::regex::RegexError;
use crate::go::template::{self, Called, Compiled, Scope, Value, Zone};
use crate::memory::Account;

pub use self::sprig::host::Host;
pub use self::stage::{Digest, StageScope, StageTemplate, TemplateError};
pub(super) use crate::go::template::Failed;

/// A parsed template.
#[derive(Debug)]
pub(super) struct Template(template::Template<LineFunction>);

impl Template {
    /// The template, or the reason why it is refused. Errors call it `name`.
    pub(super) fn parse(name: &str, text: &str) -> Result<Self, String> {
        template::Template::parse(name, "", text).map(Self)
    }

    /// Names of the labels that the template reads, or `None` if it reads all.
    pub(super) fn labels(&self) -> Option<Vec<&str>> {
        self.0.fields()
    }

    pub(super) fn broken_regex(&self) -> Option<&RegexError> {
        self.0.broken_regex.as_ref()
    }

    /// The text for a line.
    pub(super) fn render(&self, line: &str, labels: &EntryLabels, time_ns: i64) -> Result<String, Failed> {
        self.0.render(&mut Entry { line, time_ns, labels }, line.len())
    }
}

/// The line that a template is rendered for.
struct Entry<'e> {
    line: &'e str,
    time_ns: i64,
    labels: &'e EntryLabels,
}

impl Scope for Entry<'_> {
    type Function = LineFunction;

    fn memory(&self) -> &Account {
        self.labels.memory()
    }

    /// The query's account alone bounds the output.
    fn output_bytes_max(&self) -> usize {
        usize::MAX
    }

    fn dot(&self) -> Value {
        let mut pairs = BTreeMap::new();
        self.labels.for_each(&mut |name, value| {
            pairs.insert(name.to_owned(), value.to_owned());
        });
        Value::Labels(Arc::new(pairs))
    }

    /// A label that is not there is an empty text.
    fn text_field(&self, name: &str) -> Option<&str> {
        Some(self.labels.get(name).unwrap_or_default())
    }

    fn call(&mut self, function: LineFunction, arguments: &[Value], regex: Option<&Compiled>) -> Called<Value> {
        function.apply(self.line, &Clock { now_ns: self.time_ns, local: &Zone::UTC }, arguments, regex)
    }
}
