//! The stage `json`. Plain paths take one pass over the line, and only other expressions build a tree.
pub(super) mod scan;
pub(super) mod write;

use serde::Deserialize;
use serde_json::Value;
use smallvec::{SmallVec, smallvec};

use self::scan::Raw;
use super::entry::Entry;
use super::error::Reason;
use super::jmespath::{self, Node, PathPart};
use super::options::{Mapping, present, resolve};
use super::pairs::Pairs;
use super::registry::{DropCounter, Registry};
use super::step::{Context, Stage, Verdict};

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct Config {
    expressions: Mapping,
    source: Option<String>,
    drop_malformed: bool,
}

#[derive(Debug)]
pub(super) struct Json {
    paths: Vec<Path>,
    /// Names of extracted values with the expressions that are no paths.
    others: Vec<(String, Node)>,
    source: Option<String>,
    /// `None` if malformed lines are kept.
    dropped: Option<DropCounter>,
}

/// An expression such as `user.tags[1]`.
#[derive(Debug)]
struct Path {
    name: String,
    key: String,
    rest: Vec<PathPart>,
}

impl Json {
    pub(super) fn new(config: &Config, registry: &Registry) -> Result<Self, Reason> {
        if config.expressions.is_empty() {
            return Err(Reason::Missing { key: "expressions" });
        }
        let mut paths = Vec::new();
        let mut others = Vec::new();
        for (name, expression) in resolve(&config.expressions) {
            let node = jmespath::parse(&expression);
            let node = node.map_err(|fault| Reason::Expression { expression, message: fault.to_string() })?;
            match node.as_path().as_deref() {
                Some([PathPart::Key(key), rest @ ..]) => {
                    paths.push(Path { name, key: key.clone(), rest: rest.to_vec() })
                }
                _ => others.push((name, node)),
            }
        }
        let dropped = config.drop_malformed.then(|| registry.drop_counter("json_malformed"));
        Ok(Self { paths, others, source: present(&config.source), dropped })
    }

    /// `None` for a text that is no JSON object.
    fn extract(&self, text: &str, extracted: &mut Pairs, buffer: &mut String) -> Option<()> {
        let mut found: SmallVec<[Raw<'_>; 16]> = smallvec![Raw::NULL; self.paths.len()];
        scan::document(text, |key, value| {
            for (path, found) in self.paths.iter().zip(&mut found) {
                if key.is(&path.key) {
                    *found = value;
                }
            }
        })?;
        for (path, found) in self.paths.iter().zip(found) {
            let value = path.rest.iter().fold(found, |value, part| match part {
                PathPart::Key(key) => value.member(key),
                PathPart::Index(index) => value.element(*index),
            });
            extracted.put(&path.name, value.text(buffer));
        }
        if !self.others.is_empty() {
            let tree: Value = serde_json::from_str(text).ok()?;
            // An expression that meets a wrong type leaves its name as it is.
            for (name, value) in self.others.iter().filter_map(|(name, node)| Some((name, node.evaluate(&tree)?))) {
                extracted.put(name, write::text(&value, buffer));
            }
        }
        Some(())
    }
}

impl Stage for Json {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        let scratch = &mut *context.scratch;
        let Some((text, extracted)) = entry.input(self.source.as_deref(), &mut scratch.input) else {
            return Verdict::Keep;
        };
        let is_malformed = self.extract(text, extracted, &mut scratch.output).is_none();
        self.dropped.as_ref().map_or(Verdict::Keep, |dropped| dropped.drop_if(is_malformed))
    }
}
