//! Recursive descent over the tokens of a query. Errors are in Loki's words: `parse error at line L, col C: …` for syntax,
//! `parse error : …` for meaning. Nesting is bounded, so that no text overflows the stack.
mod cursor;
mod log;
mod metric;
#[cfg(test)]
mod tests;

use trine_store::index::Matcher;

use self::cursor::Cursor;
use super::QUERY_BYTES_MAX;
use super::ast::{Expr, LogExpr};
use super::lexer::{Token, lex};
use crate::error::{Error, Result};
use crate::go::regex::portable;

/// Deepest nesting of parentheses and calls.
pub(super) const DEPTH_MAX: usize = 100;

/// Parses and checks a query.
pub fn parse(query: &str) -> Result<Expr> {
    let expr = parse_text(query, false)?;
    match &expr {
        Expr::Log(log) => check_selector(&log.matchers)?,
        Expr::Metric(metric) => metric.ranges().iter().try_for_each(|range| check_selector(&range.log.matchers))?,
    }
    Ok(expr)
}

/// Parses a log query: a selector and a pipeline. A selector that matches every stream is allowed.
pub(super) fn parse_log(query: &str) -> Result<LogExpr> {
    match parse_unchecked(query)? {
        Expr::Log(log) => Ok(log),
        Expr::Metric(_) => Err(meaning("only log selector is supported")),
    }
}

/// Parses the selector of a metadata call: `{a="b"}`. The empty text and `{}` select every stream.
pub fn parse_selector(text: &str) -> Result<Vec<Matcher>> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let log = parse_log(text)?;
    if !log.stages.is_empty() {
        return Err(meaning("only label matchers are supported"));
    }
    Ok(log.matchers)
}

/// Checks a query whose text the cluster keeps, and which nodes of older releases must therefore read, too.
pub fn check_storable(query: &str) -> Result<()> {
    let is_newer = |token: &Token| matches!(token, Token::Str(text) if portable(text) != text.as_str());
    if lex(query, true).iter().any(|spanned| is_newer(&spanned.token)) {
        return Err(meaning(
            "groups of a regular expression need different names that begin with no digit; rename them",
        ));
    }
    Ok(())
}

/// Parses a query without the check of its selectors: for text that the asking node has checked or made itself.
/// Keywords may stand as label names there, as streams may have such labels.
pub(crate) fn parse_unchecked(query: &str) -> Result<Expr> {
    parse_text(query, true)
}

fn parse_text(query: &str, between_nodes: bool) -> Result<Expr> {
    if query.len() > QUERY_BYTES_MAX {
        return Err(meaning(&format!("input size too long ({} > {QUERY_BYTES_MAX})", query.len())));
    }
    let mut cursor = Cursor::new(query, between_nodes);
    let expr = metric::expr(&mut cursor, 0)?;
    if *cursor.peek() != Token::End {
        return Err(cursor.unexpected(""));
    }
    Ok(expr)
}

/// An error that is not about a place in the text.
fn meaning(message: &str) -> Error {
    Error::Parse { message: format!("parse error : {message}") }
}

fn check_selector(matchers: &[Matcher]) -> Result<()> {
    if matchers.iter().any(|m| !m.matches_empty()) {
        return Ok(());
    }
    Err(meaning(
        "queries require at least one regexp or equality matcher that does not have an empty-compatible value. For \
         instance, app=~\".*\" does not meet this requirement, but app=~\".+\" will",
    ))
}
