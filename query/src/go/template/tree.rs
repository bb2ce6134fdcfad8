//! The syntax tree of a template, and the part of the text that each piece stands for.
use std::collections::BTreeMap;

use super::function::{Compiled, Function};
use super::value::Value;
use crate::go::regex::RegexError;

/// Bytes of a piece in the template's text.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Place {
    /// Position that errors name; `start`, or the first field behind a value.
    pub(super) position: u32,
    pub(super) start: u32,
    pub(super) end: u32,
}

/// A parsed template. `F` are the functions of its dialect.
#[derive(Debug)]
pub(crate) struct Template<F> {
    /// Name of the template in errors.
    pub(super) name: String,
    pub(super) text: String,
    pub(super) nodes: Vec<Node<F>>,
    /// Templates that the text defines.
    pub(super) defined: BTreeMap<String, Vec<Node<F>>>,
    /// The fault of the first constant regular expression that does not compile.
    pub(crate) broken_regex: Option<RegexError>,
}

#[derive(Debug)]
pub(super) enum Node<F> {
    Text(String),
    Print(Pipe<F>),
    If {
        condition: Pipe<F>,
        then: Vec<Node<F>>,
        otherwise: Vec<Node<F>>,
    },
    /// The value becomes the dot, if it is not empty.
    With {
        value: Pipe<F>,
        then: Vec<Node<F>>,
        otherwise: Vec<Node<F>>,
    },
    /// Each element becomes the dot.
    Range {
        list: Pipe<F>,
        body: Vec<Node<F>>,
        otherwise: Vec<Node<F>>,
    },
    /// Runs a defined template, whose dot is the value.
    Template {
        name: String,
        value: Option<Pipe<F>>,
        place: Place,
    },
    Break,
    Continue,
}

/// Calls that each get the value of the one before as their last argument.
#[derive(Debug)]
pub(super) struct Pipe<F> {
    /// Variables that are set to the value; two for key and element of a `range`.
    pub(super) variables: Vec<String>,
    /// `:=` instead of `=`.
    pub(super) declares: bool,
    pub(super) calls: Vec<Call<F>>,
    pub(super) place: Place,
}

/// A value, or a function or method with its arguments.
#[derive(Debug)]
pub(super) struct Call<F> {
    pub(super) head: Operand<F>,
    pub(super) arguments: Vec<Operand<F>>,
    /// The first argument, if it is the constant pattern of a function that takes one.
    pub(super) regex: Option<Compiled>,
    pub(super) place: Place,
}

/// A value and the fields behind it: `$x.a.b`.
#[derive(Debug)]
pub(super) struct Operand<F> {
    pub(super) head: Head<F>,
    pub(super) fields: Vec<String>,
    pub(super) place: Place,
}

#[derive(Debug)]
pub(super) enum Head<F> {
    Dot,
    /// A variable; the empty name is the dot that the template began with.
    Variable(String),
    Constant(Value),
    Function(Function<F>),
    Pipe(Box<Pipe<F>>),
}

impl<F> Template<F> {
    /// Names of the fields of the outermost dot that the template reads, or `None` if it reads the dot as a whole.
    pub(crate) fn fields(&self) -> Option<Vec<&str>> {
        // Defined templates see only what they are given, and that is read here.
        let mut names = Vec::new();
        fields_of_nodes(&self.nodes, &mut names).then_some(names)
    }
}

/// Adds the fields that nodes read; `false` if they read the dot as a whole.
fn fields_of_nodes<'n, F>(nodes: &'n [Node<F>], names: &mut Vec<&'n str>) -> bool {
    nodes.iter().all(|node| match node {
        Node::Text(_) | Node::Break | Node::Continue => true,
        Node::Print(pipe) => fields_of_pipe(pipe, names),
        Node::Template { value, .. } => value.as_ref().is_none_or(|pipe| fields_of_pipe(pipe, names)),
        Node::If { condition: head, then, otherwise }
        | Node::With { value: head, then, otherwise }
        | Node::Range { list: head, body: then, otherwise } => {
            fields_of_pipe(head, names) && fields_of_nodes(then, names) && fields_of_nodes(otherwise, names)
        }
    })
}

fn fields_of_pipe<'n, F>(pipe: &'n Pipe<F>, names: &mut Vec<&'n str>) -> bool {
    pipe.calls.iter().all(|call| {
        fields_of_operand(&call.head, names) && call.arguments.iter().all(|operand| fields_of_operand(operand, names))
    })
}

fn fields_of_operand<'n, F>(operand: &'n Operand<F>, names: &mut Vec<&'n str>) -> bool {
    let is_dot = match &operand.head {
        // The outermost dot, unless a `with` or `range` stands around it.
        Head::Dot => true,
        Head::Variable(name) => name.is_empty(),
        Head::Constant(_) | Head::Function(_) => false,
        Head::Pipe(pipe) => return fields_of_pipe(pipe, names),
    };
    names.extend(operand.fields.first().filter(|_| is_dot).map(String::as_str));
    !is_dot || !operand.fields.is_empty()
}
