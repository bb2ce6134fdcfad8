//! Names of metrics and labels: the two schemes that Prometheus knows, and the ways to escape names of the newer one.
use serde::{Deserialize, Serialize};
use trine_store::model::labels::is_label_name;

use super::section::Field;

/// Scheme that decides whether a name is valid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NameScheme {
    /// Any text that is not empty.
    #[default]
    Utf8,
    /// ASCII letters, digits and underscores.
    Legacy,
}

impl NameScheme {
    /// Whether a label may have this name.
    pub fn is_label(self, name: &str) -> bool {
        match self {
            Self::Utf8 => !name.is_empty(),
            Self::Legacy => is_label_name(name),
        }
    }
}

/// Form of names that a target is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Escaping {
    #[serde(rename = "allow-utf-8")]
    AllowUtf8,
    Underscores,
    Dots,
    Values,
}

impl Field for NameScheme {
    fn is_empty(&self) -> bool {
        false
    }
}
