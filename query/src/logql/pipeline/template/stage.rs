//! Templates of the agent's stages: the functions of LogQL, more of Sprig's, and hashes.
use std::collections::BTreeMap;
use std::sync::Arc;

use regex::Regex;

use super::function::LineFunction;
use super::sprig::SprigFunction;
use crate::memory::{Account, QueryMemory};
use crate::template::{Called, Failed, Function, Functions, Kind, Scope, Template, Value};

/// Longest text that a template makes.
const OUTPUT_BYTES_MAX: usize = 4 << 20;
/// Most memory that one rendering holds.
const MEMORY_BYTES_MAX: u64 = 16 << 20;

/// A parsed template.
#[derive(Debug)]
pub struct StageTemplate(Template<StageFunction>);

/// The reason why a template is refused or gives no text, in Go's words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct TemplateError {
    pub message: String,
}

/// Data of one rendering. A field that is missing prints as `<no value>`.
pub trait StageScope {
    fn field(&self, name: &str) -> Option<&str>;

    /// Lists all fields. A later one replaces an earlier one of the same name.
    fn fields(&self, each: &mut dyn FnMut(&str, &str));

    /// The hash of a text, in hexadecimal digits.
    fn digest(&self, digest: Digest, text: &str) -> String;
}

/// A hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digest {
    Sha256,
    Sha512,
    Sha3_256,
}

impl StageTemplate {
    pub fn parse(text: &str) -> Result<Self, TemplateError> {
        Template::parse("stage", "", text).map(Self).map_err(|message| TemplateError { message })
    }

    /// The text for a scope. The function `now` gives `now_ns`.
    pub fn render(&self, scope: &dyn StageScope, now_ns: i64) -> Result<String, TemplateError> {
        let memory = QueryMemory::new(MEMORY_BYTES_MAX, MEMORY_BYTES_MAX).account();
        self.0.render(&mut Rendering { scope, now_ns, memory }, 64).map_err(|failed| {
            let message = match failed {
                Failed::Template(why) => why,
                Failed::Memory(_) => format!("the template holds more than {} MiB", MEMORY_BYTES_MAX >> 20),
            };
            TemplateError { message }
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StageFunction {
    Line(LineFunction),
    Sprig(SprigFunction),
    Hash(Digest),
    /// A hash of a salt and a text.
    SaltedHash(Digest),
}

impl Functions for StageFunction {
    fn from_name(name: &str) -> Option<Function<Self>> {
        Some(Function::Own(match name {
            "Hash" => Self::SaltedHash(Digest::Sha3_256),
            "Sha2Hash" => Self::SaltedHash(Digest::Sha256),
            "sha256sum" => Self::Hash(Digest::Sha256),
            "sha512sum" => Self::Hash(Digest::Sha512),
            // Sprig's `duration` is the opposite of LogQL's.
            "__line__" | "__timestamp__" | "duration" => return None,
            _ => match (SprigFunction::from_name(name), LineFunction::from_name(name)) {
                (Some(Function::Own(function)), _) => Self::Sprig(function),
                (_, Some(Function::Own(function))) => Self::Line(function),
                _ => return None,
            },
        }))
    }

    fn parameters(self) -> &'static [Kind] {
        match self {
            Self::Line(function) => function.parameters(),
            Self::Sprig(function) => function.parameters(),
            Self::Hash(_) => &[Kind::Text],
            Self::SaltedHash(_) => &[Kind::Text, Kind::Text],
        }
    }

    fn takes_regex(self) -> bool {
        match self {
            Self::Line(function) => function.takes_regex(),
            Self::Sprig(function) => function.takes_regex(),
            Self::Hash(_) | Self::SaltedHash(_) => false,
        }
    }
}

struct Rendering<'r> {
    scope: &'r dyn StageScope,
    now_ns: i64,
    memory: Account,
}

impl Scope for Rendering<'_> {
    type Function = StageFunction;

    fn memory(&self) -> &Account {
        &self.memory
    }

    fn output_bytes_max(&self) -> usize {
        OUTPUT_BYTES_MAX
    }

    fn dot(&self) -> Value {
        let mut pairs = BTreeMap::new();
        self.scope.fields(&mut |name, value| {
            pairs.insert(name.to_owned(), Value::Text(value.to_owned()));
        });
        Value::Map(Arc::new(pairs))
    }

    fn text_field(&self, name: &str) -> Option<&str> {
        self.scope.field(name)
    }

    fn call(&mut self, function: StageFunction, arguments: &[Value], regex: Option<&Regex>) -> Called<Value> {
        match function {
            StageFunction::Line(function) => function.apply("", self.now_ns, arguments, regex),
            StageFunction::Sprig(function) => function.apply(arguments, regex),
            StageFunction::Hash(digest) | StageFunction::SaltedHash(digest) => {
                let text: String = arguments.iter().map(Value::to_string).collect();
                Ok(Value::Text(self.scope.digest(digest, &text)))
            }
        }
    }
}
