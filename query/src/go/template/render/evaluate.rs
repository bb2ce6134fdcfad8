//! Evaluates pipes, calls and values of a template.
use super::{Dot, Rendered, Renderer, STEP_BYTES, failed};
use crate::go::template::builtin::Builtin;
use crate::go::template::function::{Function, Functions, Kind, Scope};
use crate::go::template::method::Method;
use crate::go::template::tree::{Call, Head, Operand, Pipe};
use crate::go::template::value::Value;
use crate::memory::Charge;

type Arguments<'t, F> = &'t [Operand<F>];

impl<'t, S: Scope> Renderer<'t, '_, S> {
    /// The value of a pipe, which is also given to its variables.
    pub(super) fn pipe(&mut self, pipe: &'t Pipe<S::Function>) -> Rendered<Value> {
        let value = self.calls(pipe)?;
        for name in &pipe.variables {
            self.set(name, value.clone(), pipe.declares)?;
        }
        Ok(value)
    }

    pub(super) fn calls(&mut self, pipe: &'t Pipe<S::Function>) -> Rendered<Value> {
        self.deeper()?;
        let mut piped = None;
        for call in &pipe.calls {
            self.take(1)?;
            piped = Some(self.call(call, piped)?);
        }
        self.depth -= 1;
        Ok(piped.unwrap_or(Value::Nil))
    }

    fn call(&mut self, call: &'t Call<S::Function>, piped: Option<Value>) -> Rendered<Value> {
        let Call { head, arguments, .. } = call;
        self.place = head.place;
        if !head.fields.is_empty() {
            return self.fields(head, arguments, piped);
        }
        if let Head::Function(function) = &head.head {
            return self.function(*function, head, Some(call), piped);
        }
        if !arguments.is_empty() || piped.is_some() {
            let shown = super::without_blanks(self.text(head));
            return failed(format!("can't give argument to non-function {shown}"));
        }
        match &head.head {
            Head::Constant(Value::Nil) => failed("nil is not a command"),
            _ => self.head(head),
        }
    }

    fn text(&self, operand: &Operand<S::Function>) -> &'t str {
        &self.template.text[operand.place.start as usize..operand.place.end as usize]
    }

    /// Applies the function that `head` names, with the arguments of `call`, if it is one.
    fn function(
        &mut self,
        function: Function<S::Function>,
        head: &'t Operand<S::Function>,
        call: Option<&'t Call<S::Function>>,
        piped: Option<Value>,
    ) -> Rendered<Value> {
        let arguments = call.map_or_else(Default::default, |call| call.arguments.as_slice());
        let kinds = function.parameters();
        if let Some(why) = wrong_count(kinds, arguments.len() + usize::from(piped.is_some())) {
            return failed(format!("wrong number of args for {}: {why}", self.name_of(head)));
        }
        if let Function::Builtin(builtin @ (Builtin::And | Builtin::Or)) = function {
            // The first argument that decides is the value, and later ones are not evaluated.
            let mut last = Value::Nil;
            for argument in arguments {
                last = self.operand(argument)?;
                self.weigh(&last)?;
                if last.is_true() == (builtin == Builtin::Or) {
                    return Ok(last);
                }
            }
            return Ok(piped.unwrap_or(last));
        }
        let changes_map = matches!(function, Function::Own(own) if own.changes_map());
        let mut held = self.scope.memory().open();
        let values = self.arguments(kinds, arguments, piped, &mut held)?;
        let made = match function {
            Function::Builtin(Builtin::Template) => return self.text_of_template(&values),
            Function::Builtin(builtin) => builtin.apply(&values),
            Function::Own(own) => self.scope.call(own, &values, call.and_then(|call| call.regex.as_ref())),
        };
        match made {
            Ok(value) => {
                // Many arguments and a large result are work, whether or not anything uses the result.
                let bytes = match &value {
                    Value::Text(text) => text.len(),
                    Value::List(items) => size_of_val(items.as_slice()),
                    Value::Map(pairs) => pairs.len() * size_of::<Value>(),
                    _ => 0,
                };
                self.take(((bytes + size_of_val(values.as_slice())) / STEP_BYTES) as u32)?;
                if changes_map {
                    self.change_map(&values[0], &value)?;
                }
                Ok(value)
            }
            Err(why) => {
                self.place = call.map_or(head.place, |call| call.place);
                let name = self.name_of(head);
                failed(format!("error calling {name}: {why}"))
            }
        }
    }

    /// The text of a defined template, whose name and dot are given.
    fn text_of_template(&mut self, arguments: &[Value]) -> Rendered<Value> {
        let [name, dot] = arguments else { return Ok(Value::Nil) };
        let name = name.to_string();
        let Some((name, _)) = self.template.defined.get_key_value(&name) else {
            return failed(format!("template {name:?} not defined"));
        };
        let held = self.scope.memory().open();
        let outer = (std::mem::take(&mut self.out), std::mem::replace(&mut self.held, held));
        self.run(name, dot.clone())?;
        let text = std::mem::replace(&mut self.out, outer.0);
        self.held = outer.1;
        Ok(Value::Text(text))
    }

    /// Name of a function, behind which fields may stand.
    fn name_of(&self, head: &Operand<S::Function>) -> &'t str {
        let text = self.text(head);
        text.split_once('.').map_or(text, |(name, _)| name)
    }

    /// Values of the arguments and the piped one, if they are of these kinds.
    fn arguments(
        &mut self,
        kinds: &[Kind],
        arguments: Arguments<'t, S::Function>,
        piped: Option<Value>,
        held: &mut Charge,
    ) -> Rendered<Vec<Value>> {
        let kind = |at: usize| kinds.get(at).or(kinds.last()).copied().unwrap_or(Kind::Any);
        let mut values = Vec::with_capacity(arguments.len() + 1);
        for (at, argument) in arguments.iter().enumerate() {
            let is_constant = matches!(argument.head, Head::Constant(_));
            let value = self.operand(argument)?;
            let value = if is_constant { kind(at).converted(value) } else { value };
            if !kind(at).takes(&value) {
                self.place = argument.place;
                return self.refuse(kind(at), &value, is_constant.then_some(argument));
            }
            // Charged one by one, because each may be a copy of a large text.
            held.add(self.weigh(&value)?)?;
            values.push(value);
        }
        if let Some(value) = piped {
            if !kind(values.len()).takes(&value) {
                return self.refuse(kind(values.len()), &value, None);
            }
            held.add(self.weigh(&value)?)?;
            values.push(value);
        }
        Ok(values)
    }

    /// The error for an argument of another kind.
    fn refuse<T>(&self, kind: Kind, value: &Value, constant: Option<&Operand<S::Function>>) -> Rendered<T> {
        let expected = kind.name();
        failed(match (value, constant.map(|constant| self.text(constant))) {
            (Value::Nil, Some(_)) => format!("cannot assign nil to {expected}"),
            (Value::Nil, None) => format!("invalid value; expected {expected}"),
            (_, Some(shown)) => match kind {
                Kind::Samples | Kind::Sample | Kind::Time => {
                    format!("can't handle {shown} for arg of type {expected}")
                }
                Kind::Int | Kind::Duration => format!("expected integer; found {shown}"),
                _ => format!("expected {expected}; found {shown}"),
            },
            (value, None) => format!("wrong type for value; expected {expected}; got {}", value.kind()),
        })
    }

    /// An argument: a value, or a function or method without arguments.
    fn operand(&mut self, operand: &'t Operand<S::Function>) -> Rendered<Value> {
        self.place = operand.place;
        if operand.fields.is_empty() { self.head(operand) } else { self.fields(operand, &[], None) }
    }

    /// The value before its fields.
    fn head(&mut self, operand: &'t Operand<S::Function>) -> Rendered<Value> {
        Ok(match &operand.head {
            Head::Dot => match &self.dot {
                Dot::Scope => self.scope.dot(),
                Dot::Value(value) => value.clone(),
            },
            Head::Variable(name) => match self.variables.iter().rev().find(|variable| variable.name == name) {
                Some(variable) => variable.value.clone(),
                None => match &self.outermost {
                    Dot::Scope => self.scope.dot(),
                    Dot::Value(value) => value.clone(),
                },
            },
            Head::Constant(value) => value.clone(),
            Head::Pipe(pipe) => return self.pipe(pipe),
            Head::Function(function) => return self.function(*function, operand, None, None),
        })
    }

    /// A value with its fields, of which the last may be a method with arguments.
    fn fields(
        &mut self,
        operand: &'t Operand<S::Function>,
        arguments: Arguments<'t, S::Function>,
        piped: Option<Value>,
    ) -> Rendered<Value> {
        let fields = operand.fields.as_slice();
        let is_scope = match (&operand.head, &self.dot, &self.outermost) {
            (Head::Dot, Dot::Scope, _) => true,
            (Head::Variable(name), _, Dot::Scope) if name.is_empty() => {
                self.variables.iter().all(|variable| !variable.name.is_empty())
            }
            _ => false,
        };
        let (mut value, mut rest) = match fields {
            [first, rest @ ..] if is_scope && (!rest.is_empty() || (arguments.is_empty() && piped.is_none())) => {
                match self.scope.text_field(first) {
                    Some(text) => (Value::Text(text.to_owned()), rest),
                    None => (self.head(operand)?, fields),
                }
            }
            _ => (self.head(operand)?, fields),
        };
        // Go finds no error in the fields of a result that is nil, only in those of a field that is.
        if matches!((&value, &operand.head), (Value::Nil, head) if !matches!(head, Head::Dot)) {
            return Ok(Value::Nil);
        }
        while let [name, next @ ..] = rest {
            value = match next {
                [] => self.field(value, name, arguments, piped.clone())?,
                _ => self.field(value, name, &[], None)?,
            };
            rest = next;
        }
        Ok(value)
    }

    fn field(
        &mut self,
        value: Value,
        name: &'t str,
        arguments: Arguments<'t, S::Function>,
        piped: Option<Value>,
    ) -> Rendered<Value> {
        if let Some(method) = Method::find(&value, name) {
            if let Some(why) = wrong_count(method.parameters, arguments.len() + usize::from(piped.is_some())) {
                return failed(format!("wrong number of args for {name}: {why}"));
            }
            let place = self.place;
            let mut held = self.scope.memory().open();
            let values = self.arguments(method.parameters, arguments, piped, &mut held)?;
            return method.apply(&values, &self.scope.local_zone()).or_else(|why| {
                self.place = place;
                failed(format!("error calling {name}: {why}"))
            });
        }
        let found = match &value {
            Value::Map(pairs) => pairs.get(name).cloned().unwrap_or(Value::Nil),
            Value::Labels(pairs) => Value::Text(pairs.get(name).cloned().unwrap_or_default()),
            Value::Record(record) if record.field(name).is_some() => record.field(name).cloned().unwrap_or(Value::Nil),
            Value::Nil => return failed(format!("nil pointer evaluating interface {{}}.{name}")),
            other => return failed(format!("can't evaluate field {name} in type {}", other.kind())),
        };
        if !arguments.is_empty() || piped.is_some() {
            return failed(format!("{name} is not a method but has arguments"));
        }
        Ok(found)
    }
}

/// The reason why a function or method cannot take this many arguments, if it cannot.
fn wrong_count(kinds: &[Kind], count: usize) -> Option<String> {
    match kinds.split_last() {
        Some((Kind::Many, fixed)) if count >= fixed.len() => None,
        Some((Kind::Many, fixed)) => Some(format!("want at least {} got {count}", fixed.len())),
        _ if kinds.len() == count => None,
        _ => Some(format!("want {} got {count}", kinds.len())),
    }
}
