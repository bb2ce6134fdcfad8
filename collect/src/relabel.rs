//! Relabelling as in Prometheus: rules that change a set of labels, or drop it.
//!
//! Nothing is allocated for a rule that does not match, because rules run for every sample and every alert.
mod expression;
mod pairs;
#[cfg(test)]
mod tests;

use std::fmt;

use md5::{Digest, Md5};
use serde::{Deserialize, Deserializer, Serialize, de};

pub use self::expression::{Regex, Template};
pub use self::pairs::LabelPairs;
use super::names::NameScheme;
use super::section::{Field, Invalid, Place, empty};

/// Applies rules in their order. `false`: a rule dropped the labels, which are then in no defined state.
pub fn relabel(rules: &[Rule], labels: &mut LabelPairs<'_>) -> bool {
    rules.iter().all(|rule| rule.apply(labels))
}

section! {
    /// One rule.
    pub struct Rule {
        /// Labels whose values are joined and compared with `regex`.
        #[serde(skip_serializing_if = "empty")]
        pub source_labels: Vec<String>,
        pub separator: String,
        pub regex: Regex,
        /// Number of the remainders of [`Action::HashMod`].
        #[serde(skip_serializing_if = "empty")]
        pub modulus: u64,
        /// Label that gets the result. Only [`Action::Replace`] reads it as a template.
        #[serde(skip_serializing_if = "empty")]
        pub target_label: Template,
        pub replacement: Template,
        pub action: Action,
        hidden
        /// Scheme of the names that the rule may create.
        pub names: NameScheme,
    }
}

impl Default for Rule {
    fn default() -> Self {
        Self {
            source_labels: Vec::new(),
            separator: ";".to_owned(),
            regex: Regex::default(),
            modulus: 0,
            target_label: Template::default(),
            replacement: Template::new("$1"),
            action: Action::Replace,
            names: NameScheme::Utf8,
            place: Place::default(),
        }
    }
}

/// Effect of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Replace,
    Keep,
    Drop,
    KeepEqual,
    DropEqual,
    HashMod,
    LabelMap,
    LabelDrop,
    LabelKeep,
    Lowercase,
    Uppercase,
}

impl Action {
    const ALL: [Self; 11] = [
        Self::Replace,
        Self::Keep,
        Self::Drop,
        Self::KeepEqual,
        Self::DropEqual,
        Self::HashMod,
        Self::LabelMap,
        Self::LabelDrop,
        Self::LabelKeep,
        Self::Lowercase,
        Self::Uppercase,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Replace => "replace",
            Self::Keep => "keep",
            Self::Drop => "drop",
            Self::KeepEqual => "keepequal",
            Self::DropEqual => "dropequal",
            Self::HashMod => "hashmod",
            Self::LabelMap => "labelmap",
            Self::LabelDrop => "labeldrop",
            Self::LabelKeep => "labelkeep",
            Self::Lowercase => "lowercase",
            Self::Uppercase => "uppercase",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Letters may be small or large.
impl<'de> Deserialize<'de> for Action {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let known = Self::ALL.into_iter().find(|action| action.name().eq_ignore_ascii_case(&text));
        let names = Self::ALL.into_iter().map(Self::name);
        known.ok_or_else(|| de::Error::custom(trine_query::go::yaml::unknown("relabel action", &text, names)))
    }
}

impl Field for Action {
    fn is_empty(&self) -> bool {
        false
    }
}

impl Rule {
    /// Applies the rule; `false` if it drops the labels.
    pub fn apply(&self, labels: &mut LabelPairs<'_>) -> bool {
        let joined = labels.join(&self.source_labels, &self.separator);
        let target = self.target_label.text();
        let mut is_kept = true;
        match self.action {
            Action::Keep => is_kept = self.regex.is_match(&joined),
            Action::Drop => is_kept = !self.regex.is_match(&joined),
            Action::KeepEqual => is_kept = labels.get(target) == joined,
            Action::DropEqual => is_kept = labels.get(target) != joined,
            Action::Replace => self.replace(&joined, labels),
            Action::Lowercase => labels.set(target, joined.chars().map(lower).collect()),
            Action::Uppercase => labels.set(target, joined.chars().map(upper).collect()),
            Action::HashMod => labels.set(target, remainder(&joined, self.modulus).to_string()),
            Action::LabelMap => self.map(labels),
            Action::LabelDrop => labels.retain(|name| !self.regex.is_match(name)),
            Action::LabelKeep => labels.retain(|name| self.regex.is_match(name)),
        }
        labels.give_back(joined);
        is_kept
    }

    fn replace(&self, joined: &str, labels: &mut LabelPairs<'_>) {
        let Some(groups) = self.regex.groups(joined, &[&self.target_label, &self.replacement]) else { return };
        let target = self.target_label.expand(&groups);
        if self.names.is_label(&target) {
            labels.set(&target, self.replacement.expand(&groups).into_owned());
        }
    }

    /// Copies labels to other names. The copies do not see each other.
    fn map(&self, labels: &mut LabelPairs<'_>) {
        let mut copies = Vec::new();
        for (name, value) in labels.iter() {
            if let Some(groups) = self.regex.groups(name, &[&self.replacement]) {
                copies.push((self.replacement.expand(&groups).into_owned(), value.to_owned()));
            }
        }
        for (name, value) in copies {
            if self.names.is_label(&name) {
                labels.set(&name, value);
            }
        }
    }

    /// Says why the rule cannot be applied. Names that the rule sets must be valid in the scheme, which the rule then keeps.
    pub fn check(&mut self, names: NameScheme) -> Result<(), Invalid> {
        self.names = names;
        let Self { action, target_label, replacement, .. } = self;
        let default = Self::default();
        if *action == Action::HashMod && self.modulus == 0 {
            return Err("relabel configuration for hashmod requires non-zero modulus".into());
        }
        if let Some(name) = self.source_labels.iter().find(|name| !names.is_label(name)) {
            return Err(format!("{name:?} is not a valid label name").into());
        }
        let is_equality = matches!(action, Action::KeepEqual | Action::DropEqual);
        let is_case = matches!(action, Action::Lowercase | Action::Uppercase);
        if is_equality || is_case || matches!(action, Action::Replace | Action::HashMod) {
            if target_label.text().is_empty() {
                return Err(format!("relabel configuration for {action} action requires 'target_label' value").into());
            }
            let is_template = *action == Action::Replace;
            if !(is_template && target_label.can_name(names) || names.is_label(target_label.text())) {
                return Err(format!("{:?} is invalid 'target_label' for {action} action", target_label.text()).into());
            }
        }
        if (is_equality || is_case) && *replacement != default.replacement {
            return Err(format!("'replacement' can not be set for {action} action").into());
        }
        if *action == Action::LabelMap && !replacement.can_name(names) {
            return Err(format!("{:?} is invalid 'replacement' for {action} action", replacement.text()).into());
        }
        let has_others =
            self.modulus != 0 || self.separator != default.separator || *replacement != default.replacement;
        if is_equality && (has_others || self.regex != default.regex) {
            let fields = "only 'source_labels' and `target_label`, and no other fields";
            return Err(format!("{action} action requires {fields}").into());
        }
        let has_labels = !self.source_labels.is_empty() || !target_label.text().is_empty();
        if matches!(action, Action::LabelDrop | Action::LabelKeep) && (has_others || has_labels) {
            return Err(format!("{action} action requires only 'regex', and no other fields").into());
        }
        Ok(())
    }
}

/// Hash of a text, spread over `modulus` remainders. The last 8 bytes of the MD5 digest count.
fn remainder(text: &str, modulus: u64) -> u64 {
    let digest: [u8; 16] = Md5::digest(text.as_bytes()).into();
    let hash = digest[8..].iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte));
    hash.checked_rem(modulus).unwrap_or_default()
}

/// The small letter, if it is a single one: Go changes no letter into several.
fn lower(c: char) -> char {
    let mut small = c.to_lowercase();
    if small.len() == 1 { small.next().unwrap_or(c) } else { c }
}

/// The capital letter, as [`lower`].
fn upper(c: char) -> char {
    let mut capital = c.to_uppercase();
    if capital.len() == 1 { capital.next().unwrap_or(c) } else { c }
}
