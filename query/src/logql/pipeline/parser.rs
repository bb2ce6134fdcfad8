//! The fields of a line that a pipeline needs, if one `json` or `logfmt` stage is all that reads the line.
use std::collections::BTreeSet;

use trine_store::rows::{FieldKey, Syntax};

use super::super::ast::Stage;
use super::labels::{EXTRACTED, push_sanitized};
use super::{Pipeline, Step, Wanted, errors_last};
use crate::error::Result;

/// The only stage of a pipeline that reads the line.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Parser<'p> {
    step: &'p Step,
    wanted: &'p Wanted,
    pub(in super::super) syntax: Syntax,
}

/// The use that a parser has for a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Need {
    /// The result is the same without the field.
    Nothing,
    Value,
    /// The parser may want the text of the object around the field.
    Line,
}

impl Pipeline {
    /// The parser, if no other stage reads the line or its time.
    pub(in super::super) fn sole_parser(&self) -> Option<Parser<'_>> {
        let only_has_labels = |step: &&Step| {
            matches!(step, Step::Filter(_) | Step::Drop(_) | Step::Keep(_) | Step::LabelFormat(_))
                && !step.has_template()
        };
        let mut readers = self.steps.iter().filter(|step| !only_has_labels(step));
        let (step, None) = (readers.next()?, readers.next()) else { return None };
        let syntax = match step {
            Step::Json | Step::JsonFields(_) => Syntax::Json,
            Step::Logfmt { .. } | Step::LogfmtFields { .. } => Syntax::Logfmt,
            _ => return None,
        };
        Some(Parser { step, wanted: &self.wanted, syntax })
    }

    /// The first parser with the label filters around it. An entry that they drop is dropped by all stages, too.
    /// `None` if no filter follows the parser.
    pub(in super::super) fn field_filter(stages: &[Stage]) -> Result<Option<Self>> {
        let mut first = Vec::new();
        let (mut has_parser, mut end) = (false, 0);
        for stage in errors_last(stages) {
            match stage {
                Stage::LineFilter(_) => continue,
                Stage::Json(_) | Stage::Logfmt { .. } if !has_parser => has_parser = true,
                Stage::LabelFilter(_) if has_parser => end = first.len() + 1,
                Stage::LabelFilter(_) | Stage::Drop(_) | Stage::Keep(_) => {}
                _ => break,
            }
            first.push(stage);
        }
        let filter = Self::compile(&first[..end], Wanted::Names { names: BTreeSet::new(), line: false })?;
        // `Wanted` follows one clash of a name, but not two.
        let has_two_suffixes =
            |name: &String| name.strip_suffix(EXTRACTED).is_some_and(|base| base.ends_with(EXTRACTED));
        let is_exact = matches!(&filter.wanted, Wanted::Names { names, .. } if !names.iter().any(has_two_suffixes));
        Ok((end > 0 && is_exact).then_some(filter))
    }
}

impl Parser<'_> {
    /// `name` is a buffer.
    pub(in super::super) fn need(&self, key: &FieldKey, name: &mut String) -> Need {
        let outermost = || key.path().next();
        let is_read = match self.step {
            Step::JsonFields(fields) => fields.iter().any(|(_, path)| path.first_key() == outermost()),
            Step::LogfmtFields { fields, .. } => fields.iter().any(|(_, listed)| Some(listed.as_str()) == outermost()),
            _ => self.wanted.has(self.label_name(key, name)),
        };
        match self.step {
            _ if !is_read => Need::Nothing,
            Step::JsonFields(_) if key.path().count() > 1 => Need::Line,
            _ => Need::Value,
        }
    }

    /// Whether the field's value becomes the label as it is, and no other label. Names that clash are left to the caller.
    pub(in super::super) fn gives_only(&self, key: &FieldKey, label: &str) -> bool {
        let own = key.path().next();
        // One entry of a list must name the label or the key, and it must name both.
        let is_sole = |entries: &mut dyn Iterator<Item = (bool, bool)>| {
            entries.filter(|(has_label, has_key)| *has_label || *has_key).eq([(true, true)])
        };
        match self.step {
            _ if label.ends_with(EXTRACTED) => false,
            Step::JsonFields(fields) => {
                fields.iter().all(|(name, path)| name != label || path.is_flat())
                    && is_sole(&mut fields.iter().map(|(name, path)| (name == label, path.first_key() == own)))
            }
            Step::LogfmtFields { fields, .. } => {
                is_sole(&mut fields.iter().map(|(name, listed)| (name == label, Some(listed.as_str()) == own)))
            }
            _ => self.label_name(key, &mut String::new()) == label,
        }
    }

    /// The name that a parser without a list gives a field.
    fn label_name<'n>(&self, key: &'n FieldKey, name: &'n mut String) -> &'n str {
        if let Some(word) = key.as_word() {
            return word;
        }
        name.clear();
        for part in key.path() {
            if !name.is_empty() {
                name.push('_');
            }
            push_sanitized(name, if self.syntax == Syntax::Json { part.trim() } else { part });
        }
        name
    }
}
