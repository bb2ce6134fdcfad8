//! Templates of the agent's stages: the functions of LogQL, more of Sprig's, and hashes.
#[cfg(test)]
mod tests;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::function::{Clock, LineFunction};
use super::sprig;
use super::sprig::address::AddressFunction;
use super::sprig::host::{Host, HostFunction};
use super::sprig::list::ListFunction;
use super::sprig::map::MapFunction;
use super::sprig::text::{RegexFunction, SplitFunction, TextFunction};
use super::sprig::time::TimeFunction;
use super::sprig::value::ValueFunction;
use crate::go::template::{
    Called, Compiled, Failed, Function, Functions, Kind, Scope, Template, Value, Zone, check_length,
};
use crate::memory::{Account, QueryMemory};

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
pub trait StageScope: Host {
    fn field(&self, name: &str) -> Option<&str>;

    /// Lists all fields. A later one replaces an earlier one of the same name.
    fn fields(&self, each: &mut dyn FnMut(&str, &str));

    /// The zone that `Local` stands for.
    fn local_zone(&self) -> &Zone;

    /// The hash of a text, in hexadecimal digits.
    fn digest(&self, digest: Digest, text: &str) -> String;
}

/// A hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digest {
    Sha1,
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
        self.0.render(&mut Rendering { scope, now_ns, memory, dot: OnceCell::new() }, 64).map_err(|failed| {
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
    Text(TextFunction),
    Split(SplitFunction),
    Regex(RegexFunction),
    Address(AddressFunction),
    List(ListFunction),
    Map(MapFunction),
    Value(ValueFunction),
    Time(TimeFunction),
    Host(HostFunction),
    Hash(Digest),
    /// A hash of a salt and a text.
    SaltedHash(Digest),
}

impl Functions for StageFunction {
    fn from_name(name: &str) -> Option<Function<Self>> {
        Some(Function::Own(match name {
            "Hash" => Self::SaltedHash(Digest::Sha3_256),
            "Sha2Hash" => Self::SaltedHash(Digest::Sha256),
            "sha1sum" => Self::Hash(Digest::Sha1),
            "sha256sum" => Self::Hash(Digest::Sha256),
            "sha512sum" => Self::Hash(Digest::Sha512),
            "int64" => Self::Line(LineFunction::Int),
            "biggest" => Self::Line(LineFunction::Max),
            "trimall" => Self::Line(LineFunction::TrimAll),
            "mustRegexReplaceAll" => Self::Line(LineFunction::RegexReplace),
            "mustRegexReplaceAllLiteral" => Self::Line(LineFunction::RegexReplaceLiteral),
            "mustSlice" => return Function::from_name("slice"),
            "__line__" | "__timestamp__" => return None,
            // Sprig comes first, because its `duration` and `b64dec` differ from LogQL's.
            _ => (TextFunction::named(name).map(Self::Text))
                .or_else(|| SplitFunction::named(name).map(Self::Split))
                .or_else(|| RegexFunction::named(name).map(Self::Regex))
                .or_else(|| AddressFunction::named(name).map(Self::Address))
                .or_else(|| ListFunction::named(name).map(Self::List))
                .or_else(|| MapFunction::named(name).map(Self::Map))
                .or_else(|| ValueFunction::named(name).map(Self::Value))
                .or_else(|| TimeFunction::named(name).map(Self::Time))
                .or_else(|| HostFunction::named(name).map(Self::Host))
                .or_else(|| LineFunction::named(name).map(Self::Line))?,
        }))
    }

    fn parameters(self) -> &'static [Kind] {
        match self {
            Self::Line(function) => function.kinds(),
            Self::Text(function) => function.kinds(),
            Self::Split(function) => function.kinds(),
            Self::Regex(function) => function.kinds(),
            Self::Address(function) => function.kinds(),
            Self::List(function) => function.kinds(),
            Self::Map(function) => function.kinds(),
            Self::Value(function) => function.kinds(),
            Self::Time(function) => function.kinds(),
            Self::Host(function) => function.kinds(),
            Self::Hash(_) => &[Kind::Text],
            Self::SaltedHash(_) => &[Kind::Text, Kind::Text],
        }
    }

    fn takes_regex(self) -> bool {
        matches!(self, Self::Regex(_)) || matches!(self, Self::Line(function) if function.takes_regex())
    }

    fn changes_map(self) -> bool {
        matches!(self, Self::Map(function) if function.changes_first())
    }

    fn advice(name: &str) -> Option<&'static str> {
        sprig::advice(name)
    }
}

struct Rendering<'r> {
    scope: &'r dyn StageScope,
    now_ns: i64,
    memory: Account,
    /// Made once, so that a change of it is seen wherever it is held.
    dot: OnceCell<Value>,
}

impl Scope for Rendering<'_> {
    type Function = StageFunction;

    fn memory(&self) -> &Account {
        &self.memory
    }

    fn output_bytes_max(&self) -> usize {
        OUTPUT_BYTES_MAX
    }

    fn local_zone(&self) -> Zone {
        self.scope.local_zone().clone()
    }

    fn dot(&self) -> Value {
        let dot = self.dot.get_or_init(|| {
            let mut pairs = BTreeMap::new();
            self.scope.fields(&mut |name, value| {
                pairs.insert(name.to_owned(), Value::Text(value.to_owned()));
            });
            Value::Map(Arc::new(pairs))
        });
        dot.clone()
    }

    fn text_field(&self, name: &str) -> Option<&str> {
        self.scope.field(name)
    }

    fn call(&mut self, function: StageFunction, arguments: &[Value], regex: Option<&Compiled>) -> Called<Value> {
        let clock = Clock { now_ns: self.now_ns, local: self.scope.local_zone() };
        let made = match function {
            StageFunction::Line(function) => function.apply("", &clock, arguments, regex)?,
            StageFunction::Text(function) => Value::Text(function.apply(arguments)?),
            StageFunction::Split(function) => function.apply(arguments)?,
            StageFunction::Regex(function) => function.apply(arguments, regex)?,
            StageFunction::Address(function) => function.apply(arguments)?,
            StageFunction::List(function) => function.apply(arguments)?,
            StageFunction::Map(function) => function.apply(arguments)?,
            StageFunction::Value(function) => function.apply(arguments)?,
            StageFunction::Time(function) => function.apply(arguments, &clock)?,
            StageFunction::Host(function) => function.apply(arguments, self.scope)?,
            StageFunction::Hash(digest) | StageFunction::SaltedHash(digest) => {
                let text: String = arguments.iter().map(Value::to_string).collect();
                Value::Text(self.scope.digest(digest, &text))
            }
        };
        if let (StageFunction::Text(_) | StageFunction::Host(_) | StageFunction::Time(_), Value::Text(text)) =
            (function, &made)
        {
            check_length(text.len())?;
        }
        Ok(made)
    }
}
