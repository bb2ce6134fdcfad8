//! Files as users of Kubernetes keep them: several documents, objects, Lists, and values of Helm charts.
mod rules;
#[cfg(test)]
mod tests;
mod tree;

use std::borrow::Cow;

use trine_query::go::yaml;

pub use self::rules::{RuleText, rule_texts};

/// Splits a file into its documents, each with the number of lines before it.
pub fn documents(text: &str) -> impl Iterator<Item = (u64, Cow<'_, str>)> {
    let mut rest = Some((0, text));
    std::iter::from_fn(move || {
        let (lines_before, text) = rest?;
        let (document, next_line) = yaml::first_document(text);
        rest = next_line.map(|line| {
            let bytes: usize = text.split_inclusive('\n').take(line as usize - 1).map(str::len).sum();
            (lines_before + line - 1, &text[bytes..])
        });
        Some((lines_before, document))
    })
}

/// Whether a text in YAML or JSON seems to have this key at its top. The text may have errors.
pub fn has_key(text: &str, key: &str) -> bool {
    let quoted = format!("\"{key}\"");
    let opens = |line: &str| line.split_once(':').is_some_and(|(name, _)| name == key || name == quoted);
    let is_in_json = || serde_json::from_str::<serde_json::Value>(text).is_ok_and(|json| json.get(key).is_some());
    text.lines().any(opens) || text.contains(&quoted) && is_in_json()
}

/// Good input of [`fuzz`].
pub const FUZZ_SEED: &str = "kind: List\nitems:\n- kind: PrometheusRule\n  spec: {groups: [{name: g, rules: \
    [{alert: A, expr: up}]}]}\n- kind: ConfigMap\n  data:\n    a: |\n      groups: [{rules: []}]\n---\nloki: {config: \
    'limits_config: {max_line_size: 1}'}\n";

/// Finds rules in any text. It must not panic.
pub fn fuzz(text: &str) {
    for found in rule_texts(text).unwrap_or_default() {
        drop(found.locate(yaml::Error::new((2, 1), "")));
    }
}
