//! What happens to a line: stages compiled once a fragment, run once a line, with buffers that are reused.
mod incoming;
mod ip;
mod json;
mod label_filter;
mod labels;
mod line;
mod logfmt;
mod parser;
mod pattern;
mod pool;
mod required;
mod selector;
mod template;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::vec::IntoIter;

use regex::Regex;
use trine_store::index::MatchOp;
use trine_store::re2;

pub(crate) use self::incoming::{LineBuffers, LineStages};
use self::json::JsonPath;
pub(super) use self::label_filter::Filter;
pub(super) use self::labels::EntryLabels;
use self::labels::{EXTRACTED, push_sanitized};
pub(super) use self::line::{LineMatcher, text_of};
pub use self::logfmt::logfmt_pairs;
pub(super) use self::parser::{Need, Parser};
pub(super) use self::pattern::Pattern;
pub(super) use self::required::{Required, are_verbatim, required_labels, required_sets, stored_sets};
pub use self::selector::LineSelector;
pub use self::template::{Digest, Host, StageScope, StageTemplate, TemplateError};
use self::template::{Failed, Template};
use super::ast::{LabelFilter, LabelFormat, LabelPick, Stage};
use crate::error::{Error, Result};
use crate::go::regex::{GoRegex, RegexError, portable};
use crate::memory::Exceeded;

/// Label that names the first error of an entry.
pub(super) const ERROR_LABEL: &str = "__error__";
/// Sequences with which texts control a terminal: those with parameters, texts for the terminal, and short ones.
pub const ANSI: &str = r"(?:\x1b\[|\x{9b})[0-?]*[ -/]*[@-~]?|\x1b[\]PX^_][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b[ -/]*[0-~]";
const TEMPLATE_ERROR: &str = "TemplateFormatErr";
/// Label with the error's text.
pub(super) const ERROR_DETAILS_LABEL: &str = "__error_details__";

/// Labels and text that matter after the pipeline. Parsers need not make other labels, and only text that they read can fail.
#[derive(Clone, Debug)]
pub(super) enum Wanted {
    All,
    /// Only these labels, besides those that stages refer to.
    Names {
        names: BTreeSet<String>,
        /// Whether the line matters, too.
        line: bool,
    },
}

impl Wanted {
    /// Whether a label of this name matters, be it under its own name or with the suffix of a clash.
    #[inline]
    pub(super) fn has(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Names { names, .. } => names
                .iter()
                .any(|wanted| wanted.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest == EXTRACTED)),
        }
    }

    /// Whether no label matters. A parser with a list of labels reads all of them or none.
    fn is_nothing(&self) -> bool {
        matches!(self, Self::Names { names, .. } if names.is_empty())
    }

    /// Whether parsers have found all labels that matter, so that they need not read on.
    fn is_satisfied(&self, labels: &EntryLabels) -> bool {
        match self {
            Self::All => false,
            Self::Names { names, .. } => names.iter().all(|name| labels.is_parsed(name)),
        }
    }
}

/// The reason why a stage is refused.
#[derive(Debug)]
pub(crate) struct Refused(String);

type Checked<T> = std::result::Result<T, Refused>;

impl Refused {
    /// The error for the user, who reads the stage and the reason.
    fn of_stage(self, stage: &Stage) -> Error {
        let Self(reason) = self;
        let message = match stage {
            Stage::Pattern(_) => format!("parse error : invalid pattern parser: {reason}"),
            Stage::Regexp(_) => format!("parse error : invalid regexp parser: {reason}"),
            stage => format!("parse error : stage '{stage}' : {reason}"),
        };
        Error::Parse { message }
    }
}

/// Compiled stages.
#[derive(Debug)]
pub(super) struct Pipeline {
    steps: Vec<Step>,
    wanted: Wanted,
}

#[derive(Debug)]
enum Step {
    Line(LineMatcher),
    Json,
    JsonFields(Vec<(String, JsonPath)>),
    Logfmt {
        strict: bool,
        keep_empty: bool,
    },
    LogfmtFields {
        strict: bool,
        fields: Vec<(String, String)>,
    },
    /// With the number and the label of each named group.
    Regexp(Regex, Vec<(usize, String)>),
    Pattern(Pattern),
    /// With it, the line that comes out matters.
    Unpack {
        line: bool,
    },
    Filter(Filter),
    LineFormat(Template),
    LabelFormat(Vec<(String, FormatSource)>),
    Decolorize(Regex),
    Drop(Vec<LabelPick>),
    Keep(Vec<LabelPick>),
}

#[derive(Debug)]
enum FormatSource {
    Label(String),
    Template(Template),
}

impl FormatSource {
    fn template(&self) -> Option<&Template> {
        match self {
            Self::Label(_) => None,
            Self::Template(template) => Some(template),
        }
    }
}

impl Pipeline {
    /// Compiles `stages`. Fails with [`Error::Parse`] for a broken pattern.
    pub(super) fn compile(stages: &[Stage], wanted: Wanted) -> Result<Self> {
        let stages = &errors_last(stages);
        let compiled = |stage| compile_stage(stage).map_err(|refused| refused.of_stage(stage));
        let mut steps = stages.iter().map(compiled).collect::<Result<Vec<_>>>()?;
        let wanted = match wanted {
            Wanted::All => Wanted::All,
            Wanted::Names { mut names, line } => {
                let is_known = referenced_names(stages, &mut steps, line, &mut names);
                if is_known { Wanted::Names { names, line } } else { Wanted::All }
            }
        };
        Ok(Self { steps, wanted })
    }

    /// The labels that matter, those that stages refer to included.
    pub(super) fn wanted(&self) -> &Wanted {
        &self.wanted
    }

    /// Removes the line filters that see the line as it is stored. They give the same result before any other stage.
    pub(super) fn take_filters_of_stored_line(&mut self) -> Vec<LineMatcher> {
        let end = self.steps.iter().position(Step::changes_line).unwrap_or(self.steps.len());
        let taken = self.steps.extract_if(..end, |step| matches!(step, Step::Line(_)));
        taken.filter_map(|step| if let Step::Line(matcher) = step { Some(matcher) } else { None }).collect()
    }

    /// Whether a stage looks at the line or at its time. Otherwise the result depends only on stream and metadata.
    pub(super) fn reads_lines(&self) -> bool {
        self.steps.iter().any(|step| match step {
            Step::Filter(_) | Step::Drop(_) | Step::Keep(_) | Step::LabelFormat(_) => step.has_template(),
            Step::Line(_) | Step::LineFormat(_) | Step::Decolorize(_) | Step::Unpack { line: true } => true,
            // A parser does nothing if no label matters.
            _ => !self.wanted.is_nothing(),
        })
    }

    /// The work for a line, in bytes that pass a usual pipeline of up to four stages.
    #[inline]
    pub(super) fn work_bytes(&self, line_bytes: usize) -> usize {
        line_bytes * self.steps.len().div_ceil(4).max(1)
    }

    pub(super) fn changes_lines(&self) -> bool {
        self.steps.iter().any(Step::changes_line)
    }

    pub(super) fn has_templates(&self) -> bool {
        self.steps.iter().any(Step::has_template)
    }

    /// The fault of the first constant regular expression in a template that does not compile.
    pub(super) fn broken_regex(&self) -> Option<&RegexError> {
        self.steps.iter().find_map(|step| match step {
            Step::LineFormat(template) => template.broken_regex(),
            Step::LabelFormat(formats) => formats.iter().find_map(|(_, source)| source.template()?.broken_regex()),
            _ => None,
        })
    }

    /// Runs the stages over one line. `false` drops the line; otherwise `line` and `labels` are the result. Errors when the
    /// labels' account has no room for what a stage makes.
    pub(super) fn process(
        &self,
        line: &mut Cow<'_, str>,
        labels: &mut EntryLabels,
        time_ns: i64,
    ) -> std::result::Result<bool, Exceeded> {
        for step in &self.steps {
            let keeps = step.run(&self.wanted, line, labels, time_ns)?;
            labels.check()?;
            if !keeps {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The stages in the order in which they run. After `json` and `logfmt`, a filter on errors runs behind the simple filters and
/// the line formats that follow it, so that `| __error__="" | took > 1s` also drops lines whose `took` cannot be read.
fn errors_last(stages: &[Stage]) -> Vec<Stage> {
    let is_about_errors =
        |stage: &Stage| matches!(stage, Stage::LabelFilter(LabelFilter::Match(m)) if m.name == ERROR_LABEL);
    let parses_all = |stage: &Stage| match stage {
        Stage::Json(fields) | Stage::Logfmt { fields, .. } => fields.is_empty(),
        _ => false,
    };
    let passes = |stage: &&Stage| match stage {
        Stage::LabelFilter(LabelFilter::And(..) | LabelFilter::Or(..)) => false,
        Stage::LabelFilter(_) => !is_about_errors(stage),
        Stage::LineFilter(_) | Stage::LineFormat(_) | Stage::Decolorize => true,
        _ => false,
    };
    let mut ordered = stages.to_vec();
    let Some(parser) = stages.iter().position(parses_all) else { return ordered };
    for from in (parser..ordered.len()).rev().filter(|from| is_about_errors(&stages[*from])) {
        let passed = ordered[from + 1..].iter().take_while(passes).count();
        ordered[from..=from + passed].rotate_left(1);
    }
    ordered
}

fn compile_stage(stage: &Stage) -> Checked<Step> {
    Ok(match stage {
        Stage::LineFilter(filter) => Step::Line(LineMatcher::compile(filter)?),
        Stage::Json(fields) if fields.is_empty() => Step::Json,
        Stage::Json(fields) => Step::JsonFields(
            fields
                .iter()
                .map(|e| Ok((e.label.clone(), JsonPath::parse(&e.expression)?)))
                .collect::<Checked<Vec<_>>>()?,
        ),
        Stage::Logfmt { strict, keep_empty, fields } if fields.is_empty() => {
            Step::Logfmt { strict: *strict, keep_empty: *keep_empty }
        }
        Stage::Logfmt { strict, fields, .. } => Step::LogfmtFields {
            strict: *strict,
            fields: fields.iter().map(|e| (e.label.clone(), e.expression.clone())).collect(),
        },
        Stage::Regexp(pattern) => compile_regexp(pattern)?,
        Stage::Pattern(pattern) => Step::Pattern(Pattern::captures(pattern)?),
        Stage::Unpack => Step::Unpack { line: true },
        Stage::LabelFilter(filter) => Step::Filter(Filter::check(filter)?),
        Stage::LineFormat(template) => Step::LineFormat(
            Template::parse("line", template).map_err(|why| Refused(format!("invalid line template: {why}")))?,
        ),
        Stage::LabelFormat(formats) => {
            Step::LabelFormat(formats.iter().map(compile_format).collect::<Checked<Vec<_>>>()?)
        }
        Stage::Decolorize => Step::Decolorize(regex(ANSI)?),
        Stage::Drop(picks) => Step::Drop(picks.clone()),
        Stage::Keep(picks) => Step::Keep(picks.clone()),
    })
}

fn compile_regexp(pattern: &str) -> Checked<Step> {
    let regex = GoRegex::new(pattern).map_err(|error| Refused(error.to_string()))?;
    let label = |(number, name): (usize, &str)| {
        let mut label = String::new();
        push_sanitized(&mut label, name);
        (number, label)
    };
    Ok(Step::Regexp(Regex::clone(&regex), regex.names().map(label).collect()))
}

fn compile_format(format: &LabelFormat) -> Checked<(String, FormatSource)> {
    Ok(match format {
        LabelFormat::Rename { to, from } => (to.clone(), FormatSource::Label(from.clone())),
        LabelFormat::Template { to, template } => {
            let refused = |why| Refused(format!("invalid template for label '{to}': {why}"));
            (to.clone(), FormatSource::Template(Template::parse("label", template).map_err(refused)?))
        }
    })
}

/// A pattern with a bound on its compiled size.
fn regex(pattern: &str) -> Checked<Regex> {
    re2::compile(&portable(pattern)).map_err(|e| Refused(format!("error parsing regexp: {e}")))
}

/// Adds the labels that stages read; `false` if a template reads all. `line` says whether the line matters after the last
/// stage. What makes a line that nothing reads needs no labels.
fn referenced_names(stages: &[Stage], steps: &mut [Step], mut line: bool, names: &mut BTreeSet<String>) -> bool {
    let mut is_known = true;
    let mut read_by = |template: &Template, names: &mut BTreeSet<String>| {
        let read = template.labels();
        is_known &= read.is_some();
        names.extend(read.iter().flatten().map(|name| (*name).to_owned()));
    };
    for (stage, step) in stages.iter().zip(steps).rev() {
        match stage {
            Stage::LabelFilter(filter) => filter_names(filter, names),
            Stage::LabelFormat(formats) => {
                for format in formats {
                    if let LabelFormat::Rename { from, .. } = format {
                        names.insert(from.clone());
                    }
                }
            }
            _ => {}
        }
        match step {
            Step::LineFormat(template) if line => read_by(template, names),
            Step::LabelFormat(formats) => {
                formats.iter().filter_map(|(_, source)| source.template()).for_each(|t| read_by(t, names));
            }
            Step::Unpack { line: needed } => *needed = line,
            _ => {}
        }
        line |= !matches!(
            stage,
            Stage::LineFormat(_) | Stage::Decolorize | Stage::LabelFilter(_) | Stage::Drop(_) | Stage::Keep(_)
        );
    }
    is_known
}

/// Adds the labels that a filter reads.
pub(super) fn filter_names(filter: &LabelFilter, names: &mut BTreeSet<String>) {
    match filter {
        LabelFilter::And(terms) | LabelFilter::Or(terms) => terms.iter().for_each(|term| filter_names(term, names)),
        // Such a filter keeps all entries or none.
        LabelFilter::Match(matcher)
            if matcher.value.is_empty() && matches!(matcher.op, MatchOp::Regex | MatchOp::NotRegex) => {}
        LabelFilter::Match(matcher) => {
            names.insert(matcher.name.clone());
        }
        LabelFilter::In(filter) => names.extend(filter.labels.iter().cloned()),
        LabelFilter::Number { label, .. }
        | LabelFilter::Duration { label, .. }
        | LabelFilter::Bytes { label, .. }
        | LabelFilter::Ip { label, .. } => {
            names.insert(label.clone());
        }
    }
}

impl Step {
    fn changes_line(&self) -> bool {
        matches!(self, Self::LineFormat(_) | Self::Unpack { .. } | Self::Decolorize(_))
    }

    fn has_template(&self) -> bool {
        match self {
            Self::LabelFormat(formats) => formats.iter().any(|(_, source)| source.template().is_some()),
            step => matches!(step, Self::LineFormat(_)),
        }
    }

    fn run(
        &self,
        wanted: &Wanted,
        line: &mut Cow<'_, str>,
        labels: &mut EntryLabels,
        time_ns: i64,
    ) -> std::result::Result<bool, Exceeded> {
        match self {
            Self::Line(matcher) => return Ok(matcher.keeps(line)),
            Self::Filter(filter) => return Ok(filter.keeps(labels)),
            Self::Json
            | Self::JsonFields(_)
            | Self::Logfmt { .. }
            | Self::LogfmtFields { .. }
            | Self::Regexp(..)
            | Self::Pattern(_)
                if wanted.is_satisfied(labels) => {}
            Self::Unpack { line: false } if wanted.is_satisfied(labels) => {}
            Self::Json => json::extract_all(line, wanted, labels),
            Self::JsonFields(fields) => json::extract_fields(line, fields, wanted, labels),
            Self::Logfmt { strict, keep_empty } => logfmt::extract_all(line, *strict, *keep_empty, wanted, labels),
            Self::LogfmtFields { strict, fields } => logfmt::extract_fields(line, *strict, fields, wanted, labels),
            Self::Regexp(regex, names) => extract_groups(regex, names, line, wanted, labels),
            Self::Pattern(pattern) => pattern.extract(line, wanted, labels),
            Self::Unpack { .. } => {
                if let Some(entry) = json::unpack(line, labels) {
                    *line = Cow::Owned(entry);
                }
            }
            Self::LineFormat(template) => {
                if let Some(formatted) = render(template, line, labels, time_ns)? {
                    labels.line_charge().set(formatted.capacity() as u64)?;
                    *line = Cow::Owned(formatted);
                }
            }
            Self::LabelFormat(formats) => format_labels(formats, line, labels, time_ns)?,
            Self::Decolorize(regex) => {
                if let Cow::Owned(plain) = regex.replace_all(line, "") {
                    *line = Cow::Owned(plain);
                }
            }
            Self::Drop(picks) => drop_labels(picks, labels),
            Self::Keep(picks) => labels.retain(|name, value| picks.iter().any(|pick| picked(pick, name, value))),
        }
        Ok(true)
    }
}

fn extract_groups(regex: &Regex, names: &[(usize, String)], line: &str, wanted: &Wanted, labels: &mut EntryLabels) {
    let Some(captures) = regex.captures(line) else { return };
    for (number, name) in names.iter().filter(|(_, name)| wanted.has(name)) {
        labels.set_parsed(name, captures.get(*number).map_or("", |m| m.as_str()));
    }
}

/// The text of a template, or `None` with an error of the entry.
fn render(
    template: &Template,
    line: &str,
    labels: &mut EntryLabels,
    time_ns: i64,
) -> std::result::Result<Option<String>, Exceeded> {
    match template.render(line, labels, time_ns) {
        Ok(text) => Ok(Some(text)),
        Err(Failed::Memory(exceeded)) => Err(exceeded),
        Err(Failed::Template(reason)) => {
            labels.set_error(TEMPLATE_ERROR, &reason);
            Ok(None)
        }
    }
}

/// `label_format`: renames see what was set before them. All templates see the labels from before the first template.
fn format_labels(
    formats: &[(String, FormatSource)],
    line: &str,
    labels: &mut EntryLabels,
    time_ns: i64,
) -> std::result::Result<(), Exceeded> {
    let mut held = labels.memory().open();
    let mut rendered: Option<IntoIter<Option<String>>> = None;
    for (to, source) in formats {
        let value = match source {
            FormatSource::Label(from) => {
                let value = labels.get(from).map(str::to_owned);
                if value.is_some() {
                    labels.delete(from);
                }
                value
            }
            FormatSource::Template(_) => {
                let values = match &mut rendered {
                    Some(values) => values,
                    None => {
                        let mut values = Vec::new();
                        for template in formats.iter().filter_map(|(_, source)| source.template()) {
                            let value = render(template, line, labels, time_ns)?;
                            held.add(value.as_ref().map_or(0, String::len) as u64)?;
                            values.push(value);
                        }
                        rendered.insert(values.into_iter())
                    }
                };
                values.next().flatten()
            }
        };
        if let Some(value) = value {
            labels.set(to, &value);
            labels.check()?;
        }
    }
    Ok(())
}

fn picked(pick: &LabelPick, name: &str, value: &str) -> bool {
    match pick {
        LabelPick::Name(n) => n == name,
        LabelPick::Match(matcher) => matcher.name == name && matcher.matches(value),
    }
}

fn drop_labels(picks: &[LabelPick], labels: &mut EntryLabels) {
    for pick in picks {
        match pick {
            LabelPick::Name(name) => labels.delete(name),
            LabelPick::Match(matcher) => {
                if labels.get(&matcher.name).is_some_and(|value| matcher.matches(value)) {
                    labels.delete(&matcher.name);
                }
            }
        }
    }
}
