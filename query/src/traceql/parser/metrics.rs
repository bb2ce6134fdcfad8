//! Metrics queries: first stages, `topk`/`bottomk`, filters and arithmetic.
use super::field::{arithmetic, binary_op};
use super::node::Node;
use super::{Parsed, Parser};
use crate::traceql::ast::{BinaryOp, MetricsExpr, MetricsFunction, Pipeline, ScalarExpr, SpansetExpr, Static};
use crate::traceql::lexer::{SyntaxError, TokenKind};

impl Parser {
    /// A first-stage function, if one follows.
    pub(super) fn metrics_function(&mut self) -> Parsed<Option<MetricsFunction>> {
        let TokenKind::Word(word) = self.peek() else { return Ok(None) };
        let word = word.clone();
        let on_field: Option<fn(_) -> MetricsFunction> = match word.as_str() {
            "min_over_time" => Some(MetricsFunction::MinOverTime),
            "max_over_time" => Some(MetricsFunction::MaxOverTime),
            "avg_over_time" => Some(MetricsFunction::AvgOverTime),
            "sum_over_time" => Some(MetricsFunction::SumOverTime),
            "histogram_over_time" => Some(MetricsFunction::HistogramOverTime),
            "rate" | "count_over_time" | "quantile_over_time" | "compare" => None,
            _ => return Ok(None),
        };
        self.next();
        self.expect("(")?;
        let function = match on_field {
            Some(make) => make(self.field()?),
            None => match word.as_str() {
                "rate" => MetricsFunction::Rate,
                "count_over_time" => MetricsFunction::CountOverTime,
                "quantile_over_time" => self.quantile()?,
                _ => self.compare()?,
            },
        };
        match function {
            MetricsFunction::QuantileOverTime(..) => self.last(") or ,")?,
            _ => self.expect(")")?,
        }
        Ok(Some(function))
    }

    fn quantile(&mut self) -> Parsed<MetricsFunction> {
        let field = self.field()?;
        let mut quantiles = Vec::new();
        self.expect(",")?;
        loop {
            match self.next() {
                TokenKind::Static(Static::Float(q)) => quantiles.push(q),
                TokenKind::Static(Static::Int(q)) => quantiles.push(q as f64),
                _ => return self.unexpected_but(self.last, "INTEGER or FLOAT"),
            }
            if !self.take_sign(",") {
                break;
            }
        }
        Ok(MetricsFunction::QuantileOverTime(field, quantiles))
    }

    fn compare(&mut self) -> Parsed<MetricsFunction> {
        let SpansetExpr::Filter(selection) = self.filter()? else { return self.unexpected_last() };
        let mut numbers = Vec::new();
        while numbers.len() < 3 && self.take_sign(",") {
            match self.next() {
                TokenKind::Static(Static::Int(n)) => numbers.push(n),
                _ => return self.unexpected_but(self.last, "INTEGER"),
            }
        }
        // Start and end come together.
        match numbers.len() {
            0 | 1 if !self.is_sign(")") => self.unexpected_but(self.at, ") or ,"),
            2 => self.unexpected_but(self.at, ","),
            _ => Ok(MetricsFunction::Compare(selection, numbers)),
        }
    }

    /// `by (…)` and filters after a first stage.
    pub(super) fn metrics_aggregate(&mut self, pipeline: Pipeline, function: MetricsFunction) -> Parsed<MetricsExpr> {
        let is_compare = matches!(function, MetricsFunction::Compare(..));
        let by = if !is_compare && self.take_word("by") { self.fields_in_parens()? } else { Vec::new() };
        self.filters(MetricsExpr::Aggregate { pipeline, function, by })
    }

    /// `topk(n)` or `bottomk(n)`, and filters after it.
    pub(super) fn rank(&mut self, input: MetricsExpr) -> Parsed<MetricsExpr> {
        let bottom = self.is_word("bottomk");
        if !bottom && !self.is_word("topk") {
            return self.unexpected_but(self.at, "topk or bottomk");
        }
        self.next();
        self.expect("(")?;
        let TokenKind::Static(Static::Int(n)) = self.next() else {
            return self.unexpected_but(self.last, "INTEGER");
        };
        self.expect(")")?;
        self.filters(MetricsExpr::Rank { input: Box::new(input), bottom, n })
    }

    /// Comparisons with a constant, any number of them.
    fn filters(&mut self, mut input: MetricsExpr) -> Parsed<MetricsExpr> {
        loop {
            let TokenKind::Sign(sign) = *self.peek() else { return Ok(input) };
            let Some(op) = binary_op(sign).filter(|op| op.is_scalar_comparison()) else { return Ok(input) };
            self.next();
            self.count_operator()?;
            let at = self.at;
            let Node::Number(value) = self.number()? else { return self.unexpected_at(at) };
            let Some(value) = folded(&value) else { return self.unexpected_at(at) };
            input = MetricsExpr::Filter { input: Box::new(input), op, value };
        }
    }

    fn number(&mut self) -> Parsed<Node> {
        self.nested(|p| p.binary(BinaryOp::Add.precedence()))
    }

    /// Arithmetic with, or a comparison of, series.
    pub(super) fn combine_metrics(&mut self, op: BinaryOp, at: usize, left: Node, right: Node) -> Parsed<Node> {
        let number = |value: &ScalarExpr| folded(value).filter(|v| !matches!(v, Static::Duration(_)));
        let has_math = matches!(op, BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul | BinaryOp::Div);
        let wrong = Misfit::new(&left, &right);
        let sides = match (left, right) {
            (Node::Metrics(input), Node::Number(value)) if op.is_comparison() => {
                let Some(value) = folded(&value) else { return self.misfit(at, op, &wrong) };
                return Ok(Node::Metrics(MetricsExpr::Filter { input: Box::new(input), op, value }));
            }
            (Node::Metrics(left), Node::Metrics(right)) if has_math => Some((left, right)),
            (Node::Metrics(left), Node::Number(right)) if has_math => {
                number(&right).map(|n| (left, MetricsExpr::Number(n)))
            }
            (Node::Number(left), Node::Metrics(right)) if has_math => {
                number(&left).map(|n| (MetricsExpr::Number(n), right))
            }
            _ => None,
        };
        let Some((left, right)) = sides else { return self.misfit(at, op, &wrong) };
        Ok(Node::Metrics(MetricsExpr::Math { op, left: Box::new(left), right: Box::new(right) }))
    }
}

/// Sorts of two nodes that an operator does not join.
struct Misfit {
    /// The left side is a number.
    number_first: bool,
    /// The left side is series.
    of_series: bool,
    /// The left side is span sets.
    of_spans: bool,
    /// The right side is a number, with this many durations or none, and alone or in arithmetic.
    right: Option<(bool, bool)>,
}

impl Misfit {
    fn new(left: &Node, right: &Node) -> Self {
        let right = match right {
            Node::Number(value) => Some((has_duration(value), matches!(value, ScalarExpr::Static(_)))),
            _ => None,
        };
        let number_first = matches!(left, Node::Number(_));
        let (of_series, of_spans) = (matches!(left, Node::Metrics(_)), matches!(left, Node::Spanset(_)));
        Self { number_first, of_series, of_spans, right }
    }
}

fn has_duration(expr: &ScalarExpr) -> bool {
    match expr {
        ScalarExpr::Static(value) => matches!(value, Static::Duration(_)),
        ScalarExpr::Aggregate(_) => false,
        ScalarExpr::Binary { left, right, .. } => has_duration(left) || has_duration(right),
    }
}

impl Parser {
    /// Complains about two sides of the operator at token `at`, about the token at which Tempo notices it.
    fn misfit<T>(&self, at: usize, op: BinaryOp, wrong: &Misfit) -> Parsed<T> {
        let last = self.at.saturating_sub(1);
        if wrong.of_spans || wrong.of_series && matches!(op, BinaryOp::Mod | BinaryOp::Pow) {
            return self.unexpected_but(at, "with");
        }
        match wrong.right {
            Some((true, true)) if wrong.of_series => {
                let message = "duration cannot be used as a scalar operand in metric arithmetic".to_owned();
                Err(SyntaxError { message, at: self.tokens[last].at, is_lineless: true })
            }
            Some((true, false)) if wrong.of_series => {
                // A comparison is noticed at the last number, unless that is a duration.
                let number = last.saturating_sub(1);
                let at = if op.is_comparison() && !self.tokens[number].is_composed() { number } else { last };
                self.fail(self.tokens[at].at, "duration cannot be used in scalar arithmetic")
            }
            Some(_) if wrong.number_first && op.is_comparison() => self.unexpected(),
            None if wrong.number_first => {
                let is_open = |at: &usize| matches!(self.tokens[*at].kind, TokenKind::Sign("("));
                self.unexpected_at((at + 1..last).find(|at| !is_open(at)).unwrap_or(last))
            }
            None if wrong.of_series => self.unexpected_at(last),
            _ => self.unexpected_at(at),
        }
    }
}

/// The number that an expression of numbers yields; durations only alone, and only finite results.
fn folded(expr: &ScalarExpr) -> Option<Static> {
    match expr {
        ScalarExpr::Static(value) => Some(value.clone()),
        ScalarExpr::Aggregate(_) => None,
        ScalarExpr::Binary { op, left, right } => fold(*op, &folded(left)?, &folded(right)?),
    }
}

fn fold(op: BinaryOp, left: &Static, right: &Static) -> Option<Static> {
    if let (Static::Int(a), Static::Int(b)) = (left, right) {
        let exact = match op {
            BinaryOp::Add => a.checked_add(*b),
            BinaryOp::Sub => a.checked_sub(*b),
            BinaryOp::Mul => a.checked_mul(*b),
            // Integers divide without a remainder: `1 / 2` is 0.
            BinaryOp::Div => a.checked_div(*b),
            _ => None,
        };
        if let Some(value) = exact {
            return Some(Static::Int(value));
        }
    }
    let number = |v: &Static| match v {
        Static::Int(i) => Some(*i as f64),
        Static::Float(f) => Some(*f),
        _ => None,
    };
    arithmetic(op, number(left)?, number(right)?)
}
