//! Kubernetes' selectors of labels.
use std::collections::BTreeMap;

use serde_json::Value;

use super::spec::{list, text};
use crate::config::Invalid;

/// Conditions that must all hold. A selector without conditions selects everything.
pub(super) struct Selector<'s>(pub(super) Vec<Requirement<'s>>);

/// Condition on one label.
pub(super) struct Requirement<'s> {
    pub(super) label: &'s str,
    /// Values that the label may have; `None` if any value is enough.
    pub(super) values: Option<Vec<&'s str>>,
    pub(super) is_negated: bool,
}

impl<'s> Selector<'s> {
    /// Reads `matchLabels` and `matchExpressions`.
    pub(super) fn read(selector: &'s Value) -> Result<Self, Invalid> {
        let mut requirements = Vec::new();
        for (label, value) in selector["matchLabels"].as_object().into_iter().flatten() {
            requirements.push(Requirement { label, values: Some(vec![text(value)]), is_negated: false });
        }
        for expression in list(&selector["matchExpressions"]) {
            let values = || Some(list(&expression["values"]).iter().map(text).collect());
            let (values, is_negated) = match text(&expression["operator"]) {
                "In" => (values(), false),
                "NotIn" => (values(), true),
                "Exists" => (None, false),
                "DoesNotExist" => (None, true),
                other => return Err(format!("the selector has the unknown operator {other:?}").into()),
            };
            requirements.push(Requirement { label: text(&expression["key"]), values, is_negated });
        }
        Ok(Self(requirements))
    }

    pub(super) fn selects(&self, labels: &BTreeMap<String, String>) -> bool {
        self.0.iter().all(|Requirement { label, values, is_negated }| {
            let is_among = |value: &String| values.as_ref().is_none_or(|values| values.contains(&value.as_str()));
            labels.get(*label).is_some_and(is_among) != *is_negated
        })
    }
}
