//! JMESPath, the language of the `json` stage, as <https://jmespath.org/specification.html> defines it.
mod evaluate;
mod function;
mod lexer;
mod parser;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;

use serde_json::Value;

use self::function::Function;
pub(super) use self::parser::parse;

/// The reason why a text is no expression.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
    #[error("the text from position {position} on is not expected; put a name with other characters in double quotes")]
    Unexpected { position: usize },
    #[error("it ends too early")]
    Unfinished,
    #[error("it is too long")]
    TooLong,
    #[error("the function `{name}` is unknown")]
    UnknownFunction { name: String },
    #[error("the function `{name}` does not take {count} arguments")]
    Arguments { name: String, count: usize },
}

/// An expression, which makes a value from the current one.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Node {
    /// `@`.
    Current,
    Literal(Value),
    Field(String),
    Index(i64),
    /// Start, end and step.
    Slice([Option<i64>; 3]),
    /// The values of an object, as a list.
    Values,
    /// A list with the items of its inner lists.
    Flatten,
    /// The items of a list for which a condition holds.
    Filter(Box<Node>),
    /// The results for each item of a list, without nulls.
    Project(Box<Node>),
    /// The second, applied to the result of the first.
    Then(Box<Node>, Box<Node>),
    Or(Box<Node>, Box<Node>),
    And(Box<Node>, Box<Node>),
    Not(Box<Node>),
    Compare(Comparison, Box<Node>, Box<Node>),
    List(Vec<Node>),
    Object(Vec<(String, Node)>),
    Call(Function, Vec<Node>),
    /// `&name`, which a function evaluates itself.
    Reference(Box<Node>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    Equal,
    NotEqual,
    /// `<` and `>`.
    Is(Ordering),
    /// `>=` and `<=`.
    IsNot(Ordering),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PathPart {
    Key(String),
    Index(usize),
}

impl Node {
    /// The keys and indexes of an expression that has nothing else.
    pub(super) fn as_path(&self) -> Option<Vec<PathPart>> {
        match self {
            Self::Current => Some(Vec::new()),
            Self::Field(key) => Some(vec![PathPart::Key(key.clone())]),
            Self::Index(index) => Some(vec![PathPart::Index(usize::try_from(*index).ok()?)]),
            Self::Then(first, second) => Some([first.as_path()?, second.as_path()?].concat()),
            _ => None,
        }
    }
}
