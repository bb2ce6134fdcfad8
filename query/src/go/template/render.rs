//! Renders a template.
mod change;
mod evaluate;

use std::sync::Arc;

use super::function::{Failed, Functions, Scope};
use super::tree::{Head, Node, Pipe, Place, Template};
use super::value::Value;
use crate::memory::Charge;

/// Most nodes and calls that one rendering may take: nested loops multiply.
const STEPS_MAX: u32 = 100_000;
/// Size of a value whose use counts as one step more.
const STEP_BYTES: usize = 1 << 10;
/// Deepest nesting of blocks, parentheses and templates that run each other.
const DEPTH_MAX: u32 = 200;

type Rendered<T> = Result<T, Failed>;

/// Way in which a loop goes on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    On,
    Break,
    Continue,
}

/// The value that `.` or `$` stands for.
#[derive(Clone)]
enum Dot {
    /// The scope's, which is made only if it is needed as a whole.
    Scope,
    Value(Value),
}

struct Variable<'t> {
    name: &'t str,
    value: Value,
    /// For the value.
    held: Charge,
}

struct Renderer<'t, 's, S: Scope> {
    template: &'t Template<S::Function>,
    scope: &'s mut S,
    /// Name of the template that runs.
    name: &'t str,
    /// Piece that errors name.
    place: Place,
    /// Whether the piece is what stands behind `template` or `block`.
    calls_template: bool,
    /// Innermost last.
    variables: Vec<Variable<'t>>,
    dot: Dot,
    /// The dot that the running template began with.
    outermost: Dot,
    /// Earlier values of `dot` and `outermost`, which come back when a block ends.
    outer_dots: Vec<Dot>,
    out: String,
    /// For `out`.
    held: Charge,
    steps: u32,
    depth: u32,
}

impl<F: Functions> Template<F> {
    /// The text for a scope. `bytes` is its length as far as that can be guessed.
    pub(crate) fn render<S: Scope<Function = F>>(&self, scope: &mut S, bytes: usize) -> Rendered<String> {
        let held = scope.memory().charge(bytes as u64)?;
        let mut renderer = Renderer {
            template: self,
            scope,
            name: &self.name,
            place: Place::default(),
            calls_template: false,
            variables: Vec::new(),
            dot: Dot::Scope,
            outermost: Dot::Scope,
            outer_dots: Vec::new(),
            out: String::with_capacity(bytes),
            held,
            steps: 0,
            depth: 0,
        };
        match renderer.nodes(&self.nodes) {
            Ok(_) => Ok(renderer.out),
            // Nothing has changed the place after the error.
            Err(Failed::Template(why)) => Err(Failed::Template(renderer.located(&why))),
            Err(failed) => Err(failed),
        }
    }
}

/// Adds a text to the output, which `held` pays for.
fn push(out: &mut String, held: &mut Charge, bytes_max: usize, text: &str) -> Rendered<()> {
    let bytes = out.len() + text.len();
    if bytes > bytes_max {
        return failed(format!("the template makes more than {bytes_max} bytes"));
    }
    if bytes > out.capacity() {
        // Growing doubles the room of the text.
        held.set(2 * bytes as u64)?;
    }
    out.push_str(text);
    Ok(())
}

fn failed<T>(why: impl Into<String>) -> Rendered<T> {
    Err(Failed::Template(why.into()))
}

impl<'t, S: Scope> Renderer<'t, '_, S> {
    /// The error with the place where it happened, in Go's words.
    fn located(&self, why: &str) -> String {
        let Place { position, start, end } = self.place;
        let text = &self.template.text;
        let before = &text[..position as usize];
        let line = 1 + before.matches('\n').count();
        let column = before.len() - before.rfind('\n').map_or(0, |at| at + 1);
        let mut piece = without_blanks(&text[start as usize..end as usize]);
        if self.calls_template {
            piece = format!("{{{{template {piece}}}}}");
        }
        let Template { name, .. } = self.template;
        format!("template: {name}:{line}:{column}: executing {:?} at <{piece}>: {why}", self.name)
    }

    /// Counts work on a value: a large one takes as many steps as small ones of its size.
    fn weigh(&mut self, value: &Value) -> Rendered<u64> {
        let left = STEPS_MAX.saturating_sub(self.steps) as usize;
        match value.weight((left + 1) * STEP_BYTES) {
            Some(bytes) => {
                self.take((bytes / STEP_BYTES) as u32)?;
                Ok(bytes as u64)
            }
            None => failed("a value is too large or nested too deep"),
        }
    }

    fn take(&mut self, steps: u32) -> Rendered<()> {
        self.steps = self.steps.saturating_add(steps);
        if self.steps > STEPS_MAX { failed("the template takes too many steps") } else { Ok(()) }
    }

    fn deeper(&mut self) -> Rendered<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX { failed(format!("exceeded maximum template depth ({DEPTH_MAX})")) } else { Ok(()) }
    }

    fn push(&mut self, text: &str) -> Rendered<()> {
        push(&mut self.out, &mut self.held, self.scope.output_bytes_max(), text)
    }

    /// Nodes of one block; variables that they declare end with it.
    fn nodes(&mut self, nodes: &'t [Node<S::Function>]) -> Rendered<Flow> {
        self.deeper()?;
        let outer = self.variables.len();
        let mut flow = Flow::On;
        for node in nodes {
            self.take(1)?;
            flow = self.node(node)?;
            if flow != Flow::On {
                break;
            }
        }
        self.variables.truncate(outer);
        self.depth -= 1;
        Ok(flow)
    }

    fn node(&mut self, node: &'t Node<S::Function>) -> Rendered<Flow> {
        match node {
            Node::Text(text) => self.push(text)?,
            Node::Print(pipe) => self.print(pipe)?,
            Node::If { condition, then, otherwise } => {
                let outer = self.variables.len();
                let branch = if self.pipe(condition)?.is_true() { then } else { otherwise };
                let flow = self.nodes(branch)?;
                self.variables.truncate(outer);
                return Ok(flow);
            }
            Node::With { value, then, otherwise } => {
                let outer = self.variables.len();
                let value = self.pipe(value)?;
                let flow = if value.is_true() { self.with_dot(value, then)? } else { self.nodes(otherwise)? };
                self.variables.truncate(outer);
                return Ok(flow);
            }
            Node::Range { list, body, otherwise } => return self.range(list, body, otherwise),
            Node::Template { name, value, place } => {
                self.place = *place;
                if !self.template.defined.contains_key(name) {
                    self.calls_template = true;
                    return failed(format!("template {name:?} not defined"));
                }
                let value = value.as_ref().map_or(Ok(Value::Nil), |pipe| self.pipe(pipe))?;
                self.run(name, value)?;
            }
            Node::Break => return Ok(Flow::Break),
            Node::Continue => return Ok(Flow::Continue),
        }
        Ok(Flow::On)
    }

    fn print(&mut self, pipe: &'t Pipe<S::Function>) -> Rendered<()> {
        // A text of the scope is written without a copy.
        if let ([call], []) = (pipe.calls.as_slice(), pipe.variables.as_slice())
            && let ([name], []) = (call.head.fields.as_slice(), call.arguments.as_slice())
            && matches!((&call.head.head, &self.dot), (Head::Dot, Dot::Scope))
            && let Some(text) = self.scope.text_field(name)
        {
            return push(&mut self.out, &mut self.held, self.scope.output_bytes_max(), text);
        }
        let value = self.pipe(pipe)?;
        if !pipe.variables.is_empty() {
            return Ok(());
        }
        match value {
            Value::Text(text) => self.push(&text),
            value => {
                self.weigh(&value)?;
                self.push(&value.to_string())
            }
        }
    }

    fn with_dot(&mut self, dot: Value, nodes: &'t [Node<S::Function>]) -> Rendered<Flow> {
        self.outer_dots.push(std::mem::replace(&mut self.dot, Dot::Value(dot)));
        let flow = self.nodes(nodes)?;
        self.dot = self.outer_dots.pop().unwrap_or(Dot::Scope);
        Ok(flow)
    }

    /// Runs a defined template over a value.
    fn run(&mut self, name: &'t str, value: Value) -> Rendered<()> {
        let Some(nodes) = self.template.defined.get(name) else {
            return failed(format!("template {name:?} not defined"));
        };
        let outer_name = std::mem::replace(&mut self.name, name);
        self.outer_dots.push(std::mem::replace(&mut self.outermost, Dot::Value(value.clone())));
        self.with_dot(value, nodes)?;
        self.outermost = self.outer_dots.pop().unwrap_or(Dot::Scope);
        self.name = outer_name;
        Ok(())
    }

    fn range(
        &mut self,
        list: &'t Pipe<S::Function>,
        body: &'t [Node<S::Function>],
        otherwise: &'t [Node<S::Function>],
    ) -> Rendered<Flow> {
        let outer = self.variables.len();
        let value = self.calls(list)?;
        self.weigh(&value)?;
        let mut items = items(value)?.peekable();
        if items.peek().is_none() {
            let flow = self.nodes(otherwise)?;
            self.variables.truncate(outer);
            return Ok(flow);
        }
        for (key, item) in items {
            self.take(1)?;
            match list.variables.as_slice() {
                [one] => self.set(one, item.clone(), list.declares)?,
                [first, second] => {
                    self.set(first, key, list.declares)?;
                    self.set(second, item.clone(), list.declares)?;
                }
                _ => {}
            }
            let flow = self.with_dot(item, body)?;
            self.variables.truncate(outer);
            if flow == Flow::Break {
                break;
            }
        }
        Ok(Flow::On)
    }

    fn set(&mut self, name: &'t str, value: Value, declares: bool) -> Rendered<()> {
        let bytes = self.weigh(&value)?;
        let held = self.scope.memory().charge(bytes)?;
        let variable = Variable { name, value, held };
        if declares {
            self.variables.push(variable);
            return Ok(());
        }
        match self.variables.iter_mut().rev().find(|declared| declared.name == name) {
            Some(declared) => *declared = variable,
            // The parser lets no other undeclared variable pass.
            None => self.outermost = Dot::Value(variable.value),
        }
        Ok(())
    }
}

/// Pairs that a `range` goes through: keys and elements.
fn items(value: Value) -> Rendered<Box<dyn Iterator<Item = (Value, Value)>>> {
    let whole = |i: usize| Value::Int(i as i64);
    Ok(match value {
        Value::List(items) | Value::Samples(items) => {
            Box::new((0..items.len()).map(move |i| (whole(i), items[i].clone())))
        }
        Value::Map(pairs) => {
            let pairs = Arc::unwrap_or_clone(pairs);
            Box::new(pairs.into_iter().map(|(name, item)| (Value::Text(name), item)))
        }
        Value::Labels(pairs) => {
            let pairs = Arc::unwrap_or_clone(pairs);
            Box::new(pairs.into_iter().map(|(name, item)| (Value::Text(name), Value::Text(item))))
        }
        Value::Int(count) => Box::new((0..count).map(|i| (Value::Int(i), Value::Int(i)))),
        Value::Nil => Box::new(std::iter::empty()),
        other => return failed(format!("range can't iterate over {other}")),
    })
}

/// A piece of a template as Go prints it: one blank between two words, and none beside parentheses.
fn without_blanks(piece: &str) -> String {
    let mut out = String::with_capacity(piece.len());
    let mut quote = None;
    let mut escaped = false;
    for c in piece.chars() {
        match quote {
            Some(open) => {
                if c == open && !escaped {
                    quote = None;
                }
                escaped = c == '\\' && !escaped && open != '`';
            }
            None if matches!(c, '"' | '`' | '\'') => quote = Some(c),
            None if c.is_ascii_whitespace() => {
                if !out.ends_with([' ', '(']) {
                    out.push(' ');
                }
                continue;
            }
            None if c == ')' && out.ends_with(' ') => drop(out.pop()),
            None => {}
        }
        out.push(c);
    }
    out
}
