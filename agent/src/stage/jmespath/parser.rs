//! Builds the tree of an expression by the binding power of its operators (Pratt's method).
use std::cmp::Ordering;

use super::function::Function;
use super::lexer::{Token, tokens};
use super::{Comparison, Fault, Node};

type Parsed<T> = Result<T, Fault>;

/// Binding powers. An operator below [`PROJECTED`] ends a projection.
const FLATTEN: u8 = 9;
const PROJECTED: u8 = 10;
const STAR: u8 = 20;
const FILTER: u8 = 21;
const DOT: u8 = 40;
const NOT: u8 = 45;

pub(in crate::stage) fn parse(text: &str) -> Parsed<Node> {
    let mut parser = Parser { tokens: tokens(text)?, next: 0 };
    let node = parser.expression(0)?;
    if *parser.peek() == Token::End { Ok(node) } else { Err(parser.unexpected()) }
}

fn power(token: &Token) -> u8 {
    match token {
        Token::Sign("|") => 1,
        Token::Sign("||") => 2,
        Token::Sign("&&") => 3,
        Token::Sign("==" | "!=" | "<" | "<=" | ">" | ">=") => 5,
        Token::Sign("[]") => FLATTEN,
        Token::Sign("[?") => FILTER,
        Token::Sign(".") => DOT,
        Token::Sign("[") => 55,
        _ => 0,
    }
}

fn then(first: Node, second: Node) -> Node {
    Node::Then(Box::new(first), Box::new(second))
}

struct Parser {
    tokens: Vec<(usize, Token)>,
    next: usize,
}

impl Parser {
    fn ahead(&self, count: usize) -> &Token {
        self.tokens.get(self.next + count).map_or(&Token::End, |(_, token)| token)
    }

    fn peek(&self) -> &Token {
        self.ahead(0)
    }

    fn eat(&mut self, sign: &'static str) -> bool {
        let is_next = *self.peek() == Token::Sign(sign);
        self.next += usize::from(is_next);
        is_next
    }

    fn expect(&mut self, sign: &'static str) -> Parsed<()> {
        if self.eat(sign) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn unexpected(&self) -> Fault {
        match self.tokens.get(self.next) {
            None | Some((_, Token::End)) => Fault::Unfinished,
            Some((position, _)) => Fault::Unexpected { position: *position },
        }
    }

    /// An expression with the operators that bind more than `outer`.
    fn expression(&mut self, outer: u8) -> Parsed<Node> {
        let mut left = self.start()?;
        while let (Token::Sign(sign), power) = (self.peek().clone(), power(self.peek()))
            && power > outer
        {
            self.next += 1;
            left = self.operator(sign, power, left)?;
        }
        Ok(left)
    }

    fn start(&mut self) -> Parsed<Node> {
        let unexpected = self.unexpected();
        let token = self.peek().clone();
        self.next += 1;
        Ok(match token {
            Token::Name(name) if self.eat("(") => {
                let arguments = if self.eat(")") { Vec::new() } else { self.list(")", |parser| parser.expression(0))? };
                Node::Call(Function::find(&name, arguments.len())?, arguments)
            }
            Token::Name(name) => Node::Field(name),
            Token::Literal(value) => Node::Literal(value),
            Token::Sign("@") => Node::Current,
            Token::Sign("*") => self.projection(Node::Values, STAR)?,
            Token::Sign("!") => Node::Not(Box::new(self.expression(NOT)?)),
            Token::Sign("&") => Node::Reference(Box::new(self.expression(0)?)),
            Token::Sign("(") => {
                let inner = self.expression(0)?;
                self.expect(")")?;
                inner
            }
            Token::Sign("{") => Node::Object(self.list("}", Self::member)?),
            Token::Sign("[") if !self.is_subscript() => Node::List(self.list("]", |parser| parser.expression(0))?),
            Token::Sign(sign @ ("[" | "[]" | "[?")) => self.operator(sign, 0, Node::Current)?,
            _ => return Err(unexpected),
        })
    }

    /// The rest of an expression behind an operator.
    fn operator(&mut self, sign: &str, power: u8, left: Node) -> Parsed<Node> {
        let right = match sign {
            "." if self.eat("*") => self.projection(Node::Values, STAR)?,
            "." => self.behind_dot(DOT)?,
            "[" => self.subscript()?,
            "[]" => self.projection(Node::Flatten, FLATTEN)?,
            "[?" => {
                let condition = self.expression(0)?;
                self.expect("]")?;
                self.projection(Node::Filter(Box::new(condition)), FILTER)?
            }
            _ => self.expression(power)?,
        };
        let (left, right) = (Box::new(left), Box::new(right));
        Ok(match sign {
            "||" => Node::Or(left, right),
            "&&" => Node::And(left, right),
            "==" => Node::Compare(Comparison::Equal, left, right),
            "!=" => Node::Compare(Comparison::NotEqual, left, right),
            "<" => Node::Compare(Comparison::Is(Ordering::Less), left, right),
            ">" => Node::Compare(Comparison::Is(Ordering::Greater), left, right),
            ">=" => Node::Compare(Comparison::IsNot(Ordering::Less), left, right),
            "<=" => Node::Compare(Comparison::IsNot(Ordering::Greater), left, right),
            _ => Node::Then(left, right),
        })
    }

    fn behind_dot(&mut self, outer: u8) -> Parsed<Node> {
        if self.eat("[") {
            return self.list("]", |parser| parser.expression(0)).map(Node::List);
        }
        match self.peek() {
            Token::Name(_) | Token::Sign("*" | "{") => self.expression(outer),
            _ => Err(self.unexpected()),
        }
    }

    /// Applies the operators that follow to each item of a list.
    fn projection(&mut self, list: Node, outer: u8) -> Parsed<Node> {
        let each = if power(self.peek()) < PROJECTED {
            Node::Current
        } else if self.eat(".") {
            self.behind_dot(outer)?
        } else {
            self.expression(outer)?
        };
        Ok(then(list, Node::Project(Box::new(each))))
    }

    /// Tells `[0]`, `[1:]` and `[*]` from a list of expressions, behind the bracket.
    fn is_subscript(&self) -> bool {
        matches!(
            (self.peek(), self.ahead(1)),
            (Token::Number(_) | Token::Sign(":"), _) | (Token::Sign("*"), Token::Sign("]"))
        )
    }

    fn subscript(&mut self) -> Parsed<Node> {
        if self.eat("*") {
            self.expect("]")?;
            return self.projection(Node::Current, STAR);
        }
        let mut parts = [None; 3];
        let mut colons = 0;
        loop {
            match *self.peek() {
                Token::Number(number) if parts[colons].is_none() && (colons, number) != (2, 0) => {
                    parts[colons] = Some(number);
                }
                Token::Sign(":") if colons < 2 => colons += 1,
                Token::Sign("]") if colons > 0 || parts[0].is_some() => break,
                _ => return Err(self.unexpected()),
            }
            self.next += 1;
        }
        self.next += 1;
        match parts[0] {
            Some(index) if colons == 0 => Ok(Node::Index(index)),
            _ => self.projection(Node::Slice(parts), STAR),
        }
    }

    fn member(&mut self) -> Parsed<(String, Node)> {
        let Token::Name(name) = self.peek().clone() else { return Err(self.unexpected()) };
        self.next += 1;
        self.expect(":")?;
        Ok((name, self.expression(0)?))
    }

    /// One or more items with commas between them, and the sign behind the last.
    fn list<T>(&mut self, end: &'static str, item: fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.eat(",") {
            items.push(item(self)?);
        }
        self.expect(end)?;
        Ok(items)
    }
}
