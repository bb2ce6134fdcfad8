//! The parser of templates. Its errors are in Go's words and order.
mod pipe;

use std::collections::BTreeMap;

use super::function::Functions;
use super::token::{Item, Token, items};
use super::tree::{Node, Pipe, Place, Template};
use crate::go::regex::RegexError;

/// Deepest nesting of blocks and parentheses.
const DEPTH_MAX: usize = 100;

/// The reason why a template is refused, and the position of the token at fault.
struct Fault {
    position: usize,
    message: String,
}

type Parsed<T> = Result<T, Fault>;

impl<F: Functions> Template<F> {
    /// The template, or the reason why it is refused. Errors call it `name`. The texts in `prefix` stand before `text`.
    pub(crate) fn parse(name: &str, prefix: &str, text: &str) -> Result<Self, String> {
        let text = format!("{prefix}{text}");
        if u32::try_from(text.len()).is_err() {
            return Err(format!("template: {name}:1: text is too long"));
        }
        let mut parser = Parser {
            text: &text,
            items: items(&text),
            next: 0,
            variables: Vec::new(),
            loops: 0,
            depth: 0,
            defined: BTreeMap::new(),
            broken_regex: None,
        };
        match parser.whole() {
            Ok(nodes) => {
                let Parser { defined, broken_regex, .. } = parser;
                Ok(Self { name: name.to_owned(), text, nodes, defined, broken_regex })
            }
            Err(Fault { position, message }) => {
                let line = 1 + text.as_bytes()[..position].iter().filter(|byte| **byte == b'\n').count();
                Err(format!("template: {name}:{line}: {message}"))
            }
        }
    }
}

struct Parser<'t, F> {
    text: &'t str,
    /// The last one is [`Token::End`] or [`Token::Bad`], and no step goes beyond it.
    items: Vec<Item>,
    next: usize,
    /// Names that are declared here.
    variables: Vec<String>,
    /// Ranges around the current node.
    loops: usize,
    depth: usize,
    defined: BTreeMap<String, Vec<Node<F>>>,
    broken_regex: Option<RegexError>,
}

/// End of a list of nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Template,
    /// `end`.
    Block,
    /// `else`. What stands behind it comes next.
    Else,
}

impl End {
    fn shown(self) -> &'static str {
        match self {
            Self::Template => "EOF",
            Self::Block => "{{end}}",
            Self::Else => "{{else}}",
        }
    }
}

impl<F: Functions> Parser<'_, F> {
    fn peek(&self) -> &Token {
        &self.items[self.next].token
    }

    /// The next token, which is passed.
    fn take(&mut self) -> Item {
        let item = self.items[self.next].clone();
        self.next = (self.next + 1).min(self.items.len() - 1);
        item
    }

    fn is_word(&self, word: &str) -> bool {
        matches!(self.peek(), Token::Word(name) if name == word)
    }

    /// An error at the next token.
    fn fault<T>(&self, message: impl Into<String>) -> Parsed<T> {
        Err(Fault { position: self.items[self.next].start, message: message.into() })
    }

    /// The error for a next token that does not belong there.
    fn unexpected<T>(&self, context: &str) -> Parsed<T> {
        const SHOWN_MAX: usize = 10;
        let item = &self.items[self.next];
        let text = &self.text[item.start..item.end];
        let shown = match &item.token {
            Token::Bad(why) => return self.fault(why),
            Token::End => "EOF".to_owned(),
            Token::Word(word) if is_keyword(word) => format!("<{word}>"),
            Token::Close => "\"}}\"".to_owned(),
            _ if text.chars().count() > SHOWN_MAX => {
                format!("{:?}...", text.chars().take(SHOWN_MAX).collect::<String>())
            }
            _ => format!("{text:?}"),
        };
        self.fault(format!("unexpected {shown} in {context}"))
    }

    /// Passes `}}`.
    fn close(&mut self, context: &str) -> Parsed<()> {
        if *self.peek() != Token::Close {
            return self.unexpected(context);
        }
        self.take();
        Ok(())
    }

    fn place(&self, start: usize, end: usize) -> Place {
        // The text's length fits, and so do all positions in it.
        Place { position: start as u32, start: start as u32, end: end as u32 }
    }

    fn whole(&mut self) -> Parsed<Vec<Node<F>>> {
        let mut nodes = Vec::new();
        loop {
            let second = self.items.get(self.next + 1).map(|item| &item.token);
            let is_definition = matches!(second, Some(Token::Word(word)) if word == "define");
            if *self.peek() == Token::Open && is_definition {
                self.next += 2;
                self.definition()?;
                continue;
            }
            match self.node(&mut nodes)? {
                None => {}
                Some(End::Template) => return Ok(nodes),
                Some(end) => return self.fault(format!("unexpected {}", end.shown())),
            }
        }
    }

    /// `define` after its keyword, up to its `end`.
    fn definition(&mut self) -> Parsed<()> {
        let name = self.template_name("define clause")?;
        self.close("define clause")?;
        self.body(name, "define clause")
    }

    /// Nodes of a defined template up to its `end`. It sees no variable from outside.
    fn body(&mut self, name: String, context: &str) -> Parsed<()> {
        let outer = (std::mem::take(&mut self.variables), std::mem::take(&mut self.loops));
        let (nodes, end) = self.nodes()?;
        (self.variables, self.loops) = outer;
        if end != End::Block {
            return self.fault(format!("unexpected {} in {context}", end.shown()));
        }
        let is_empty = |nodes: &[Node<F>]| {
            nodes.iter().all(|node| matches!(node, Node::Text(text) if text.trim_ascii().is_empty()))
        };
        match self.defined.get(&name) {
            Some(_) if is_empty(&nodes) => {}
            Some(earlier) if !is_empty(earlier) => {
                return self.fault(format!("template: multiple definition of template {name:?}"));
            }
            _ => drop(self.defined.insert(name, nodes)),
        }
        Ok(())
    }

    fn template_name(&mut self, context: &str) -> Parsed<String> {
        let Token::Text(name) = self.peek() else { return self.unexpected(context) };
        let name = name.clone();
        self.take();
        Ok(name)
    }

    /// Nodes up to `end` or `else`.
    fn nodes(&mut self) -> Parsed<(Vec<Node<F>>, End)> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return self.fault("nesting is too deep");
        }
        let mut nodes = Vec::new();
        loop {
            match self.node(&mut nodes)? {
                None => {}
                Some(End::Template) => return self.fault("unexpected EOF"),
                Some(end) => {
                    self.depth -= 1;
                    return Ok((nodes, end));
                }
            }
        }
    }

    /// Adds the next node, or says which end comes instead.
    fn node(&mut self, nodes: &mut Vec<Node<F>>) -> Parsed<Option<End>> {
        match self.peek() {
            Token::Plain(_) => {
                if let Token::Plain(text) = self.take().token {
                    nodes.push(Node::Text(text));
                }
                return Ok(None);
            }
            Token::End => return Ok(Some(End::Template)),
            Token::Open => drop(self.take()),
            _ => return self.unexpected("input"),
        }
        let keyword = match self.peek() {
            Token::Word(word) if is_keyword(word) && word != "define" => word.clone(),
            _ => {
                // Variables of the pipe persist until the block's end.
                let pipe = self.pipe_of_action("command")?;
                nodes.push(Node::Print(pipe));
                return Ok(None);
            }
        };
        self.take();
        nodes.push(match keyword.as_str() {
            "end" => {
                self.close("end")?;
                return Ok(Some(End::Block));
            }
            "else" => {
                if !self.is_word("if") && !self.is_word("with") {
                    self.close("else")?;
                }
                return Ok(Some(End::Else));
            }
            "if" | "with" | "range" => self.control(&keyword)?,
            "template" | "block" => self.call_of_template(&keyword)?,
            _ => {
                if self.loops == 0 {
                    return self.fault(format!("{{{{{keyword}}}}} outside {{{{range}}}}"));
                }
                self.close(&format!("{{{{{keyword}}}}}"))?;
                if keyword == "break" { Node::Break } else { Node::Continue }
            }
        });
        Ok(None)
    }

    /// An `if`, `with` or `range` after its keyword, up to its `end`.
    fn control(&mut self, keyword: &str) -> Parsed<Node<F>> {
        let declared = self.variables.len();
        let head = self.pipe_of_action(keyword)?;
        self.loops += usize::from(keyword == "range");
        let (then, end) = self.nodes()?;
        self.loops -= usize::from(keyword == "range");
        let otherwise = if end == End::Else { self.otherwise(keyword)? } else { Vec::new() };
        self.variables.truncate(declared);
        Ok(match keyword {
            "if" => Node::If { condition: head, then, otherwise },
            "with" => Node::With { value: head, then, otherwise },
            _ => Node::Range { list: head, body: then, otherwise },
        })
    }

    /// Reads the part behind an `else`: another condition that shares the `end`, or nodes.
    fn otherwise(&mut self, keyword: &str) -> Parsed<Vec<Node<F>>> {
        if self.is_word("if") || self.is_word("with") {
            if !self.is_word(keyword) {
                return self.unexpected("else");
            }
            self.take();
            self.depth += 1;
            if self.depth > DEPTH_MAX {
                return self.fault("nesting is too deep");
            }
            let chained = self.control(keyword)?;
            self.depth -= 1;
            return Ok(vec![chained]);
        }
        match self.nodes()? {
            (nodes, End::Block) => Ok(nodes),
            (_, end) => self.fault(format!("expected end; found {}", end.shown())),
        }
    }

    /// `template` or `block` after its keyword. A `block` also defines the template.
    fn call_of_template(&mut self, keyword: &str) -> Parsed<Node<F>> {
        let context = format!("{keyword} clause");
        let Item { start, end: name_end, .. } = self.items[self.next];
        let name = self.template_name(&context)?;
        let value: Option<Pipe<F>> = if keyword == "template" && *self.peek() == Token::Close {
            self.take();
            None
        } else {
            Some(self.pipe_of_action(&context)?)
        };
        let end = value.as_ref().map_or(name_end, |pipe| pipe.place.end as usize);
        let place = self.place(start, end);
        if keyword == "block" {
            self.body(name.clone(), &context)?;
        }
        Ok(Node::Template { name, value, place })
    }
}

fn is_keyword(word: &str) -> bool {
    matches!(word, "block" | "break" | "continue" | "define" | "else" | "end" | "if" | "range" | "template" | "with")
}
