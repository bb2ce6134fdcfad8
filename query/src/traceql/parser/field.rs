//! Expressions over one span.
use super::{Parsed, Parser};
use crate::fragment::filter::IGNORE_USAGE;
use crate::traceql::ast::{BinaryOp, FieldExpr, Static, UnaryOp};
use crate::traceql::lexer::TokenKind;

/// `!` takes operands that bind at least this tightly: more than `+`, less than `*`.
const NOT_PRECEDENCE: u8 = 5;

impl Parser {
    pub(super) fn field_expr(&mut self) -> Parsed<FieldExpr> {
        self.nested(|p| p.field_binary(1))
    }

    fn field_binary(&mut self, least: u8) -> Parsed<FieldExpr> {
        let mut left = self.field_unary()?;
        loop {
            let TokenKind::Sign(sign) = *self.peek() else { return Ok(left) };
            let Some(op) = binary_op(sign).filter(|op| op.precedence() >= least) else { return Ok(left) };
            self.next();
            self.count_operator()?;
            // Only `^` groups to the right.
            let right = if op == BinaryOp::Pow {
                self.nested(|p| p.field_binary(op.precedence()))?
            } else {
                self.nested(|p| p.field_binary(op.precedence() + 1))?
            };
            left = match folded(op, &left, &right) {
                Some(value) => FieldExpr::Static(value),
                None if is_usage_mark(op, &left, &right) => FieldExpr::Static(Static::Bool(true)),
                None => FieldExpr::Binary { op, left: Box::new(left), right: Box::new(right) },
            };
        }
    }

    /// `nil` as an operand. It must be compared for equality, on either side.
    fn nil(&mut self) -> Parsed<FieldExpr> {
        let is_equality = |token: &TokenKind| matches!(token, TokenKind::Sign("=" | "!="));
        let is_right_side = self.at > 0 && is_equality(&self.tokens[self.at - 1].kind);
        self.next();
        if is_right_side || is_equality(self.peek()) {
            return Ok(FieldExpr::Static(Static::Nil));
        }
        self.unexpected_but(self.at, "= or !=")
    }

    fn field_unary(&mut self) -> Parsed<FieldExpr> {
        if self.take_sign("!") {
            let expr = self.nested(|p| p.field_binary(NOT_PRECEDENCE))?;
            return Ok(FieldExpr::Unary { op: UnaryOp::Not, expr: Box::new(expr) });
        }
        if self.take_sign("-") {
            let expr = self.nested(Self::field_unary)?;
            return Ok(match expr {
                FieldExpr::Static(value) => match negated(value.clone()) {
                    Some(value) => FieldExpr::Static(value),
                    None => FieldExpr::Unary { op: UnaryOp::Neg, expr: Box::new(FieldExpr::Static(value)) },
                },
                expr => FieldExpr::Unary { op: UnaryOp::Neg, expr: Box::new(expr) },
            });
        }
        match self.peek() {
            TokenKind::Sign("(") => self.nested(Self::field_in_parens),
            TokenKind::Static(Static::Nil) => self.nil(),
            TokenKind::Static(_) | TokenKind::Field(_) => Ok(match self.next() {
                TokenKind::Static(value) => FieldExpr::Static(value),
                TokenKind::Field(field) => FieldExpr::Field(field),
                _ => return self.unexpected_last(),
            }),
            TokenKind::Unknown(word) => {
                let word = word.clone();
                self.next();
                self.unknown_last(&word)
            }
            _ => self.unexpected(),
        }
    }
}

/// Whether this is `.__ignore_usage__ = ""`, which holds for all spans, as it does for all series.
fn is_usage_mark(op: BinaryOp, left: &FieldExpr, right: &FieldExpr) -> bool {
    let (FieldExpr::Field(field), FieldExpr::Static(Static::Str(text))) = (left, right) else { return false };
    op == BinaryOp::Eq && text.is_empty() && field.bare_name() == IGNORE_USAGE
}

/// The number that arithmetic of two numbers gives; `None` when a side is no number, and for a division by zero.
fn folded(op: BinaryOp, left: &FieldExpr, right: &FieldExpr) -> Option<Static> {
    let (FieldExpr::Static(left), FieldExpr::Static(right)) = (left, right) else { return None };
    if let (Static::Int(a), Static::Int(b)) = (left, right) {
        return Some(Static::Int(match op {
            BinaryOp::Add => a.wrapping_add(*b),
            BinaryOp::Sub => a.wrapping_sub(*b),
            BinaryOp::Mul => a.wrapping_mul(*b),
            BinaryOp::Div => a.checked_div(*b)?,
            BinaryOp::Mod => a.checked_rem(*b)?,
            BinaryOp::Pow => (*a as f64).powf(*b as f64) as i64,
            _ => return None,
        }));
    }
    let number = |value: &Static| match value {
        Static::Int(i) | Static::Duration(i) => Some(*i as f64),
        Static::Float(f) => Some(*f),
        _ => None,
    };
    arithmetic(op, number(left)?, number(right)?)
}

/// The finite result of an arithmetic operator.
pub(super) fn arithmetic(op: BinaryOp, a: f64, b: f64) -> Option<Static> {
    let value = match op {
        BinaryOp::Add => a + b,
        BinaryOp::Sub => a - b,
        BinaryOp::Mul => a * b,
        BinaryOp::Div => a / b,
        BinaryOp::Mod => a % b,
        BinaryOp::Pow => a.powf(b),
        _ => return None,
    };
    value.is_finite().then_some(Static::Float(value))
}

/// The number with its sign turned; `None` when it is not a number.
pub(super) fn negated(value: Static) -> Option<Static> {
    match value {
        Static::Int(i) => Some(Static::Int(i.wrapping_neg())),
        Static::Float(f) => Some(Static::Float(-f)),
        Static::Duration(ns) => Some(Static::Duration(ns.saturating_neg())),
        Static::Nil | Static::Bool(_) | Static::Str(_) | Static::Status(_) | Static::Kind(_) => None,
    }
}

/// Operator between field expressions or scalars.
pub(super) fn binary_op(sign: &str) -> Option<BinaryOp> {
    use BinaryOp::*;
    Some(match sign {
        "&&" => And,
        "||" => Or,
        "=" => Eq,
        "!=" => NotEq,
        "<" => Less,
        "<=" => LessEq,
        ">" => Greater,
        ">=" => GreaterEq,
        "=~" => Regex,
        "!~" => NotRegex,
        "+" => Add,
        "-" => Sub,
        "*" => Mul,
        "/" => Div,
        "%" => Mod,
        "^" => Pow,
        _ => return None,
    })
}
