//! Reasons for which a stage of the configuration is refused.
use std::path::PathBuf;

use trine_query::logql::TemplateError;

/// A stage that cannot run.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: stage {stage}: {reason}")]
pub struct Error {
    /// From 1; 0 for a stage that comes from no file.
    pub line: u64,
    pub stage: &'static str,
    pub reason: Reason,
}

/// The fault in the settings of a stage.
#[derive(Debug, thiserror::Error)]
pub enum Reason {
    #[error("`{key}` is missing or empty; set it")]
    Missing { key: &'static str },
    #[error("the stage is empty; {advice}")]
    Empty { advice: &'static str },
    #[error("`{key}` is {value:?}, but must be {expected}")]
    Invalid { key: &'static str, value: String, expected: &'static str },
    #[error("{rule}")]
    Combination { rule: &'static str },
    #[error("`{key}` is no regular expression in RE2's syntax: {message}")]
    Regex { key: &'static str, message: String },
    #[error("{name:?} is no name of a {kind}; use letters, digits and `_`, and begin with no digit")]
    Name { kind: &'static str, name: String },
    #[error("{expression:?} is no JMESPath expression: {message}")]
    Expression { expression: String, message: String },
    #[error("{0}")]
    Template(#[from] TemplateError),
    #[error("`selector` is no stream selector with line filters: {0}")]
    Selector(#[source] Box<trine_query::Error>),
    #[error("read the MaxMind database {}: {source}", path.display())]
    Database { path: PathBuf, source: Box<maxminddb::MaxMindDbError> },
}

impl Reason {
    pub(super) fn invalid(key: &'static str, value: impl ToString, expected: &'static str) -> Self {
        Self::Invalid { key, value: value.to_string(), expected }
    }
}
