//! Pipelines, calls and values within an action.
use super::{DEPTH_MAX, Parsed, Parser};
use crate::go::regex::GoRegex;
use crate::go::template::function::{Function, Functions};
use crate::go::template::token::{Item, Token};
use crate::go::template::tree::{Call, Head, Operand, Pipe};
use crate::go::template::value::Value;

impl<F: Functions> Parser<'_, F> {
    /// A pipe and the `}}` behind it.
    pub(super) fn pipe_of_action(&mut self, context: &str) -> Parsed<Pipe<F>> {
        self.pipe(context, &Token::Close)
    }

    /// A pipe up to `end`, which is passed.
    fn pipe(&mut self, context: &str, end: &Token) -> Parsed<Pipe<F>> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return self.fault("nesting is too deep");
        }
        let start = self.items[self.next].start;
        let (variables, declares) = self.declarations(context)?;
        let mut calls: Vec<Call<F>> = Vec::new();
        while self.peek() != end {
            if !self.begins_value() {
                return self.unexpected(context);
            }
            calls.push(self.call(calls.len() + 1)?);
        }
        if calls.is_empty() {
            return self.fault(format!("missing value for {context}"));
        }
        let place = self.place(start, calls.last().map_or(start, |call| call.place.end as usize));
        self.take();
        self.depth -= 1;
        Ok(Pipe { variables, declares, calls, place })
    }

    fn begins_value(&self) -> bool {
        match self.peek() {
            Token::Dot
            | Token::Field(_)
            | Token::Variable(_)
            | Token::Text(_)
            | Token::Int(_)
            | Token::Float(_)
            | Token::Sign("(") => true,
            Token::Word(word) => !super::is_keyword(word),
            _ => false,
        }
    }

    /// `$a :=`, `$a =` or `$i, $a :=`; nothing if the pipe sets no variable.
    fn declarations(&mut self, context: &str) -> Parsed<(Vec<String>, bool)> {
        let mut names = Vec::new();
        while let Token::Variable(name) = self.peek() {
            let name = name.clone();
            match self.items.get(self.next + 1).map(|item| &item.token) {
                Some(Token::Sign(sign @ (":=" | "="))) => {
                    let declares = *sign == ":=";
                    if !declares {
                        self.check_declared(&name)?;
                    }
                    names.push(name);
                    self.next += 2;
                    if declares {
                        self.variables.extend(names.iter().cloned());
                    }
                    return Ok((names, declares));
                }
                Some(Token::Sign(",")) if context == "range" && names.is_empty() => {
                    names.push(name);
                    self.next += 2;
                    if !matches!(self.peek(), Token::Variable(_)) {
                        return self.fault("range can only initialize variables");
                    }
                }
                Some(Token::Sign(",")) => return self.fault(format!("too many declarations in {context}")),
                _ if names.is_empty() => return Ok((names, false)),
                _ => break,
            }
        }
        match names.is_empty() {
            true => Ok((names, false)),
            false => self.fault("range can only initialize variables"),
        }
    }

    fn check_declared(&self, name: &str) -> Parsed<()> {
        if name.is_empty() || self.variables.iter().any(|declared| declared == name) {
            Ok(())
        } else {
            self.fault(format!("undefined variable \"${name}\""))
        }
    }

    /// The call at place `stage` of its pipe, and the `|` behind it.
    fn call(&mut self, stage: usize) -> Parsed<Call<F>> {
        let start = self.items[self.next].start;
        let head = self.operand()?;
        let mut arguments = Vec::new();
        let end = loop {
            let end = self.items[self.next - 1].end;
            let Item { token, after_blank, .. } = &self.items[self.next];
            match token {
                Token::Close | Token::Sign(")") => break end,
                Token::Sign("|") => {
                    self.take();
                    if !self.begins_value() && matches!(self.peek(), Token::Close | Token::Sign(")")) {
                        return self.fault("missing value for command");
                    }
                    break end;
                }
                _ if *after_blank && self.begins_value() => arguments.push(self.operand()?),
                _ => return self.unexpected("operand"),
            }
        };
        if stage > 1 && head.fields.is_empty() && matches!(head.head, Head::Dot | Head::Constant(_)) {
            return self.fault(format!("non executable command in pipeline stage {stage}"));
        }
        let regex = match (&head.head, arguments.first().map(|first: &Operand<F>| &first.head)) {
            (Head::Function(function), Some(Head::Constant(Value::Text(pattern)))) if function.takes_regex() => {
                Some(GoRegex::new(pattern))
            }
            _ => None,
        };
        if let Some(Err(error)) = &regex {
            self.broken_regex.get_or_insert_with(|| error.clone());
        }
        Ok(Call { head, arguments, regex, place: self.place(start, end) })
    }

    /// A value with its fields.
    fn operand(&mut self) -> Parsed<Operand<F>> {
        let at = self.next;
        let start = self.items[at].start;
        let mut fields = Vec::new();
        let head = match self.peek().clone() {
            Token::Dot => Head::Dot,
            Token::Field(name) => {
                fields.push(name);
                Head::Dot
            }
            Token::Variable(name) => {
                self.check_declared(&name)?;
                Head::Variable(name)
            }
            Token::Text(text) => Head::Constant(Value::Text(text)),
            Token::Int(int) => Head::Constant(Value::Int(int)),
            Token::Float(float) => Head::Constant(Value::Float(float)),
            Token::Word(name) => match name.as_str() {
                "true" | "false" => Head::Constant(Value::Bool(name == "true")),
                "nil" => Head::Constant(Value::Nil),
                _ => match Function::from_name(&name) {
                    Some(function) => Head::Function(function),
                    None => {
                        let advice = F::advice(&name).map(|advice| format!("; {advice}")).unwrap_or_default();
                        return self.fault(format!("function {name:?} not defined{advice}"));
                    }
                },
            },
            Token::Sign("(") => {
                self.take();
                Head::Pipe(Box::new(self.pipe("parenthesized pipeline", &Token::Sign(")"))?))
            }
            _ => return self.unexpected("operand"),
        };
        if !matches!(head, Head::Pipe(_)) {
            self.take();
        }
        let mut place = self.place(start, self.items[self.next - 1].end);
        while let Item { token: Token::Field(name), after_blank: false, start, end } = &self.items[self.next] {
            let is_constant = matches!(head, Head::Constant(_)) || (matches!(head, Head::Dot) && fields.is_empty());
            if is_constant {
                let term = &self.text[place.start as usize..place.end as usize];
                return self.fault(format!("unexpected . after term {term:?}"));
            }
            // Errors name the first field behind a value.
            if place.position == place.start {
                place.position = *start as u32;
            }
            place.end = *end as u32;
            fields.push(name.clone());
            self.take();
        }
        if let (Head::Pipe(pipe), true) = (&head, fields.is_empty()) {
            place = pipe.place;
        }
        Ok(Operand { head, fields, place })
    }
}
