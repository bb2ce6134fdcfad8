//! Rule files inside other files. Charts keep them under many keys, so they are recognised by their shape.
use serde_json::Value;
use trine_query::go::yaml;

use super::tree::{Place, Tree, place};
use super::{documents, has_key};

/// Values of kube-prometheus-stack whose entries all are rules.
const RULE_VALUES: [&str; 2] = ["additionalPrometheusRulesMap", "additionalPrometheusRules"];
/// Setting of a group in a PrometheusRule that only Thanos has.
const OF_THANOS: &str = "partial_response_strategy";

/// A text in the format of Prometheus' rule files.
#[derive(Debug)]
pub struct RuleText {
    /// Object and keys that hold the rules, such as `PrometheusRule/disks.spec`. Empty for a whole document.
    pub name: String,
    pub text: String,
    origin: Origin,
}

/// Relation of a text to its file.
#[derive(Debug)]
enum Origin {
    /// The text stands there, moved down and right by so many lines and columns.
    Shifted(Place),
    /// The place of each line. The last one stands for all that follow.
    Lines(Vec<Place>),
}

impl RuleText {
    /// Gives an error of the text its place in the file.
    pub fn locate(&self, error: yaml::Error) -> yaml::Error {
        let place = match &self.origin {
            Origin::Shifted((lines, columns)) => (error.line + lines, error.column + columns),
            Origin::Lines(places) => {
                places.iter().take(error.line.max(1) as usize).next_back().copied().unwrap_or_default()
            }
        };
        yaml::Error::new(place, error.message)
    }
}

/// Finds the rules of all documents. Objects of Kubernetes without rules are skipped. Any other document without rules
/// inside counts as a rule file itself, so that reading it names its errors.
pub fn rule_texts(text: &str) -> Result<Vec<RuleText>, yaml::Error> {
    let mut found = Vec::new();
    let mut has_objects = false;
    for (lines_before, document) in documents(text) {
        let whole =
            RuleText { name: String::new(), text: document.to_string(), origin: Origin::Shifted((lines_before, 0)) };
        if has_key(&document, "groups") {
            found.push(whole);
            continue;
        }
        let tree: Tree = yaml::read(&document).map_err(|error| whole.locate(error))?;
        let mut search = Search { lines: document.lines().collect(), lines_before, found: Vec::new() };
        if tree.get("groups").is_none() {
            search.visit(&tree, "", (1, 1), false);
        }
        if tree.get("kind").is_some() {
            has_objects = true;
        } else if search.found.is_empty() && !matches!(tree, Tree::Scalar(Value::Null)) {
            found.push(whole);
        }
        found.append(&mut search.found);
    }
    if found.is_empty() && has_objects {
        let why = "no object of this file has rules; expected a PrometheusRule, or a ConfigMap with `groups` in a key";
        return Err(yaml::Error::new((1, 1), why));
    }
    if found.is_empty() {
        found.push(RuleText { name: String::new(), text: String::new(), origin: Origin::Shifted((0, 0)) });
    }
    Ok(found)
}

/// Search in one document.
struct Search<'d> {
    lines: Vec<&'d str>,
    lines_before: u64,
    found: Vec<RuleText>,
}

impl Search<'_> {
    /// `is_expected` says that only rules belong here, so that a misspelt key cannot hide them.
    fn visit(&mut self, tree: &Tree, path: &str, origin: Place, is_expected: bool) {
        let kind = tree.get("kind").and_then(Tree::text);
        let name = tree.get("metadata").and_then(|metadata| metadata.get("name")?.text());
        let path = kind.zip(name).map_or_else(|| path.to_owned(), |(kind, name)| format!("{kind}/{name}"));
        let holds_rules = RULE_VALUES.iter().any(|key| path.ends_with(key));
        match tree {
            Tree::Scalar(Value::String(text)) if is_rule_file(text) => self.add_text(path, text, origin),
            Tree::Scalar(_) => {}
            // Grafana's own alerts have another format.
            _ if tree.get("apiVersion").is_some() && tree.get("groups").is_some() => {}
            _ if is_expected || tree.get("groups").is_some_and(are_groups) => self.add_tree(path, tree, origin),
            Tree::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(&item.value, &format!("{path}[{index}]"), place(item), holds_rules);
                }
            }
            Tree::Map(entries) => {
                for (key, value) in entries {
                    let is_spec = kind == Some("PrometheusRule") && key.value == "spec";
                    let path = if path.is_empty() { key.value.clone() } else { format!("{path}.{}", key.value) };
                    self.visit(value, &path, place(key), holds_rules || is_spec);
                }
            }
        }
    }

    fn add_tree(&mut self, name: String, tree: &Tree, origin: Place) {
        let mut lines = Vec::new();
        match tree.get("groups") {
            // Charts have their own keys beside the groups.
            Some(groups) => groups.write("groups:".to_owned(), origin, OF_THANOS, &mut lines),
            None => tree.write(String::new(), origin, OF_THANOS, &mut lines),
        }
        let in_file = |(text, (line, column)): (String, Place)| (text + "\n", (line + self.lines_before, column));
        let (text, places) = lines.into_iter().map(in_file).unzip();
        self.found.push(RuleText { name, text, origin: Origin::Lines(places) });
    }

    fn add_text(&mut self, name: String, text: &str, (line, column): Place) {
        // A literal block has its lines below its key. Errors of a text in quotes get the place of the key.
        let first = self.lines.iter().skip(line as usize).zip(text.lines()).find(|(_, inner)| !inner.is_empty());
        let origin = match first.and_then(|(outer, inner)| outer.strip_suffix(inner)) {
            Some(indent) => Origin::Shifted((line + self.lines_before, indent.len() as u64)),
            None => Origin::Lines(vec![(line + self.lines_before, column)]),
        };
        self.found.push(RuleText { name, text: yaml::first_document(text).0.into_owned(), origin });
    }
}

fn are_groups(tree: &Tree) -> bool {
    matches!(tree, Tree::List(groups) if groups.iter().any(|group| group.value.get("rules").is_some()) || has_expression(tree))
}

fn has_expression(tree: &Tree) -> bool {
    match tree {
        Tree::Scalar(_) => false,
        Tree::List(items) => items.iter().any(|item| has_expression(&item.value)),
        Tree::Map(entries) => entries.iter().any(|(key, value)| key.value == "expr" || has_expression(value)),
    }
}

/// Templates of objects and the alerts of Grafana look similar, but have an `apiVersion`.
fn is_rule_file(text: &str) -> bool {
    let opens_rule = |line: &str| ["- alert:", "- record:"].iter().any(|start| line.trim_start().starts_with(start));
    (has_key(text, "groups") && text.contains("rules") || text.lines().any(opens_rule)) && !has_key(text, "apiVersion")
}
