//! Label filters: text, numbers, durations, sizes, addresses.
use trine_store::index::{MatchOp, Matcher};

use super::super::ast::{Compare, InSet, LabelFilter, Stage};
use super::ip::IpSet;
use super::{Checked, ERROR_DETAILS_LABEL, ERROR_LABEL, EntryLabels};
use crate::error::Result;
use crate::go;
use crate::go::values::Unreadable;

const FILTER_ERROR: &str = "LabelFilterErr";

/// A compiled label filter.
#[derive(Debug)]
pub(in super::super) enum Filter {
    And(Vec<Filter>),
    Or(Vec<Filter>),
    Match(Matcher),
    In(InSet),
    /// `=~""` keeps every entry and `!~""` none, whatever the label has.
    Always(bool),
    Number {
        label: String,
        op: Compare,
        value: f64,
    },
    Duration {
        label: String,
        op: Compare,
        ns: i64,
    },
    Bytes {
        label: String,
        op: Compare,
        bytes: u64,
    },
    Ip {
        label: String,
        negated: bool,
        set: IpSet,
    },
}

impl Filter {
    /// Fails with [`crate::Error::Parse`] for a broken pattern of addresses.
    pub(in super::super) fn compile(filter: &LabelFilter) -> Result<Self> {
        Self::check(filter).map_err(|refused| refused.of_stage(&Stage::LabelFilter(filter.clone())))
    }

    pub(super) fn check(filter: &LabelFilter) -> Checked<Self> {
        Ok(match filter {
            LabelFilter::And(terms) => Self::And(terms.iter().map(Self::check).collect::<Checked<_>>()?),
            LabelFilter::Or(terms) => Self::Or(terms.iter().map(Self::check).collect::<Checked<_>>()?),
            LabelFilter::Match(matcher) => match matcher.op {
                MatchOp::Regex if matcher.value.is_empty() => Self::Always(true),
                MatchOp::NotRegex if matcher.value.is_empty() => Self::Always(false),
                _ => Self::Match(matcher.clone()),
            },
            LabelFilter::In(filter) => Self::In(filter.clone()),
            LabelFilter::Number { label, op, value } => Self::Number { label: label.clone(), op: *op, value: *value },
            LabelFilter::Duration { label, op, ns } => Self::Duration { label: label.clone(), op: *op, ns: *ns },
            LabelFilter::Bytes { label, op, bytes } => Self::Bytes { label: label.clone(), op: *op, bytes: *bytes },
            LabelFilter::Ip { label, negated, pattern } => {
                Self::Ip { label: label.clone(), negated: *negated, set: IpSet::parse(pattern)? }
            }
        })
    }

    /// Whether the entry stays. An entry without the label goes, but for tests of text. One whose value cannot be read stays,
    /// with an error.
    pub(in super::super) fn keeps(&self, labels: &mut EntryLabels) -> bool {
        match self {
            // All terms are read, because each may find an error.
            Self::And(terms) => terms.iter().fold(true, |keeps, term| term.keeps(labels) & keeps),
            Self::Or(terms) => terms.iter().any(|term| term.keeps(labels)),
            Self::Match(matcher) => {
                let keeps = matcher.matches(labels.get(&matcher.name).unwrap_or(""));
                if keeps && matcher.name == ERROR_LABEL && labels.has_error() {
                    labels.want_error();
                }
                keeps
            }
            Self::In(filter) => filter.keeps(labels.first_of(&filter.labels)),
            Self::Always(keeps) => *keeps,
            Self::Number { label, op, value } => typed(labels, label, go::values::number, |v| op.holds(&v, value)),
            Self::Duration { label, op, ns } => typed(labels, label, go::duration::value_ns, |v| op.holds(&v, ns)),
            Self::Bytes { label, op, bytes } => typed(labels, label, go::values::size_bytes, |v| op.holds(&v, bytes)),
            Self::Ip { label, negated, set } => match typed_value(labels, label) {
                Some(value) => set.occurs_in(value) != *negated,
                // Alone among the typed filters, it keeps an entry that lacks the label because of an error.
                None => labels.has_error(),
            },
        }
    }
}

/// The value for a filter that converts it. Only filters of text see the error of an entry.
fn typed_value<'l>(labels: &'l EntryLabels, label: &str) -> Option<&'l str> {
    if labels.has_error() && (label == ERROR_LABEL || label == ERROR_DETAILS_LABEL) { None } else { labels.get(label) }
}

/// Reads the value of `label` and applies `holds` to it.
fn typed<T>(
    labels: &mut EntryLabels,
    label: &str,
    read: impl Fn(&str) -> std::result::Result<T, Unreadable>,
    holds: impl Fn(T) -> bool,
) -> bool {
    let Some(value) = typed_value(labels, label) else { return false };
    match read(value) {
        Ok(value) => holds(value),
        Err(reason) => {
            // An earlier error stays, because it may be the cause.
            if !labels.has_error() {
                labels.set_error(FILTER_ERROR, &reason.to_string());
            }
            true
        }
    }
}
