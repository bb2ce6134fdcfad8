//! Line filters.
use std::borrow::Cow;

use memchr::memmem;
use regex::Regex;
use trine_store::re2;
use trine_store::rows::Template;

use super::super::ast::{LineFilter, LineOp, LineTerm};
use super::ip::IpSet;
use super::pattern::Pattern;
use super::{Checked, Refused};

/// A compiled line filter.
#[derive(Debug)]
pub(in super::super) struct LineMatcher {
    negated: bool,
    /// Whether all terms are literals that mean the same in the stored bytes.
    is_literal: bool,
    terms: Vec<Term>,
}

#[derive(Debug)]
enum Term {
    Literal(Box<memmem::Finder<'static>>),
    /// With sets of literals: a line that matches has one of each set.
    Regex(Regex, Vec<Vec<Vec<u8>>>),
    Pattern(Pattern),
    Ip(IpSet),
}

impl LineMatcher {
    pub(super) fn compile(filter: &LineFilter) -> Checked<Self> {
        let terms = filter.terms.iter().map(|term| compile_term(filter.op, term)).collect::<Checked<Vec<_>>>()?;
        let is_literal = terms.iter().all(|term| matches!(term, Term::Literal(finder) if is_stored(finder.needle())));
        Ok(Self { negated: filter.op.is_negated(), is_literal, terms })
    }

    pub(super) fn keeps(&self, line: &str) -> bool {
        self.terms.iter().any(|term| term.matches(line)) != self.negated
    }

    /// The same for a line as it is stored.
    #[inline]
    pub(in super::super) fn keeps_bytes(&self, line: &[u8]) -> bool {
        if !self.is_literal {
            return self.keeps(&text_of(line));
        }
        self.terms.iter().any(|term| matches!(term, Term::Literal(finder) if finder.find(line).is_some()))
            != self.negated
    }

    /// The same for all lines of a template. `None` if it depends on their variables.
    pub(in super::super) fn keeps_all(&self, template: Template<'_>) -> Option<bool> {
        if template.is_whole() {
            return Some(self.keeps_bytes(template.text));
        }
        let mut matches = Some(false);
        for term in &self.terms {
            match term.matches_all(template) {
                Some(true) => return Some(!self.negated),
                Some(false) => {}
                None => matches = None,
            }
        }
        matches.map(|_| self.negated)
    }

    pub(in super::super) fn is_literal(&self) -> bool {
        self.is_literal
    }

    /// Whether the filter reads a whole chunk within a few milliseconds.
    pub(in super::super) fn is_fast(&self) -> bool {
        self.is_literal && self.terms.len() <= 4
    }

    /// Sets of literals. Each stored line that passes has a literal of every set.
    pub(in super::super) fn needles(&self) -> Vec<Vec<Vec<u8>>> {
        self.needles_by(Term::needles)
    }

    /// The same within the limits of [`re2::required_in_any_case`].
    pub(super) fn needles_in_any_case(&self) -> Vec<Vec<Vec<u8>>> {
        self.needles_by(|term| match term {
            Term::Regex(regex, _) => re2::required_in_any_case(regex),
            _ => term.needles(),
        })
    }

    fn needles_by(&self, needles: fn(&Term) -> Vec<Vec<Vec<u8>>>) -> Vec<Vec<Vec<u8>>> {
        let mut sets = match &self.terms[..] {
            _ if self.negated => Vec::new(),
            [term] => needles(term),
            terms => {
                let best = |term: &Term| needles(term).into_iter().max_by_key(|set| set.iter().map(Vec::len).min());
                terms.iter().map(best).collect::<Option<Vec<_>>>().map(|sets| sets.concat()).into_iter().collect()
            }
        };
        sets.retain(|set| set.iter().all(|literal| is_stored(literal)));
        sets
    }
}

/// A stored line as text, with U+FFFD in the place of invalid bytes.
#[inline]
pub(in super::super) fn text_of(line: &[u8]) -> Cow<'_, str> {
    // The strict check is several times as fast.
    std::str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Cow::Borrowed)
}

/// Whether the stored bytes have a literal whenever their text has it.
pub(super) fn is_stored(literal: &[u8]) -> bool {
    memmem::find(literal, "\u{fffd}".as_bytes()).is_none()
}

fn compile_term(op: LineOp, term: &LineTerm) -> Checked<Term> {
    Ok(match (op, term) {
        (LineOp::Contains | LineOp::NotContains, LineTerm::Ip(pattern)) => Term::Ip(IpSet::parse(pattern)?),
        (_, LineTerm::Ip(_)) => return Err(Refused("ip: invalid operation".to_owned())),
        (LineOp::Contains | LineOp::NotContains, LineTerm::Text(text)) => {
            Term::Literal(Box::new(memmem::Finder::new(text.as_bytes()).into_owned()))
        }
        (LineOp::Regex | LineOp::NotRegex, LineTerm::Text(text)) => {
            let regex = super::regex(text)?;
            let needles = re2::required_literals(&regex);
            Term::Regex(regex, needles)
        }
        (LineOp::Pattern | LineOp::NotPattern, LineTerm::Text(text)) => Term::Pattern(Pattern::filter(text)?),
    })
}

impl Term {
    fn needles(&self) -> Vec<Vec<Vec<u8>>> {
        match self {
            Self::Literal(finder) => vec![vec![finder.needle().to_vec()]],
            Self::Regex(_, needles) => needles.clone(),
            Self::Pattern(pattern) => pattern.literals().map(|literal| vec![literal.into()]).collect(),
            Self::Ip(_) => Vec::new(),
        }
    }

    fn matches_all(&self, template: Template<'_>) -> Option<bool> {
        let contains = |literal: &[u8]| template.contains(literal).filter(|_| is_stored(literal));
        match self {
            Self::Literal(finder) => contains(finder.needle()),
            Self::Regex(_, needles) => {
                needles.iter().any(|set| set.iter().all(|literal| contains(literal) == Some(false))).then_some(false)
            }
            Self::Pattern(pattern) => pattern.matches_all(template),
            Self::Ip(_) => None,
        }
    }

    fn matches(&self, line: &str) -> bool {
        match self {
            Self::Literal(finder) => finder.find(line.as_bytes()).is_some(),
            Self::Regex(regex, _) => regex.is_match(line),
            Self::Pattern(pattern) => pattern.matches_whole(line),
            Self::Ip(set) => set.occurs_in(line),
        }
    }
}
