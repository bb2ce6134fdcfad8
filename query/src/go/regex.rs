//! Go's regular expressions with the names of their groups, and replacements such as `$1` and `${name}`.
//!
//! Go lets several groups have one name, and lets a name begin with a digit. The `regex` crate refuses both, so such a group
//! is compiled without its name. The matchers of [`trine_store`] never get such names: nodes of older releases read them, too.
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::{Deref, Range};

use regex::{Captures, Regex, RegexBuilder};
use trine_store::index::MatchOp;
use trine_store::re2;

/// The reason why an expression is refused, in Go's words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {reason}")]
pub struct RegexError {
    pub reason: String,
}

/// A compiled expression. Ask [`Self::names`] and [`Self::named`] for its names, because [`Regex`] lacks some.
#[derive(Clone, Debug)]
pub struct GoRegex {
    regex: Regex,
    names: Vec<(usize, String)>,
}

/// The group that a `$` in a replacement stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reference<'r> {
    Number(usize),
    Name(&'r str),
}

impl GoRegex {
    pub fn new(pattern: &str) -> Result<Self, RegexError> {
        let regex = re2::compile(&portable(pattern)).map_err(|reason| RegexError { reason })?;
        Ok(Self::with_names(regex, pattern))
    }

    /// The same, with a bound on the compiled size.
    pub(crate) fn within(pattern: &str, bytes_max: usize) -> Result<Self, RegexError> {
        let translated = re2::translate(&portable(pattern)).map_err(|reason| RegexError { reason })?;
        let regex = RegexBuilder::new(&translated).size_limit(bytes_max).build();
        let regex = regex.map_err(|_| RegexError { reason: "expression too large".to_owned() })?;
        Ok(Self::with_names(regex, pattern))
    }

    fn with_names(regex: Regex, pattern: &str) -> Self {
        let names = named_groups(pattern).iter().map(|group| (group.number, group.name.to_owned())).collect();
        Self { regex, names }
    }

    /// Numbers and names of the named groups, from left to right.
    pub fn names(&self) -> impl Iterator<Item = (usize, &str)> {
        self.names.iter().map(|(number, name)| (*number, name.as_str()))
    }

    /// Text of the first group of this name that took part in the match.
    pub fn named<'t>(&self, captures: &Captures<'t>, name: &str) -> Option<&'t str> {
        let mut groups = self.names().filter(|(_, own)| *own == name);
        groups.find_map(|(number, _)| captures.get(number)).map(|group| group.as_str())
    }

    /// The pieces of a replacement, with the groups of a match in the place of its references.
    pub(crate) fn expand<'a>(
        &'a self,
        captures: &'a Captures<'a>,
        replacement: &'a str,
    ) -> impl Iterator<Item = &'a str> {
        let mut rest = replacement;
        std::iter::from_fn(move || {
            let Some(after) = rest.strip_prefix('$') else {
                let (plain, behind) = rest.split_at(rest.find('$').unwrap_or(rest.len()));
                rest = behind;
                return Some(plain).filter(|plain| !plain.is_empty());
            };
            let Some((reference, behind)) = Reference::read(after) else {
                rest = after.strip_prefix('$').unwrap_or(after);
                return Some("$");
            };
            rest = behind;
            Some(match reference {
                Reference::Number(number) => captures.get(number).map_or("", |group| group.as_str()),
                Reference::Name(name) => self.named(captures, name).unwrap_or_default(),
            })
        })
    }
}

impl Deref for GoRegex {
    type Target = Regex;

    fn deref(&self) -> &Regex {
        &self.regex
    }
}

impl<'r> Reference<'r> {
    /// Reads the text behind a `$`, and returns the rest. A name is as long as it can be.
    pub fn read(after: &'r str) -> Option<(Self, &'r str)> {
        let (is_braced, after) = after.strip_prefix('{').map_or((false, after), |after| (true, after));
        let len = after.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(after.len());
        let (name, behind) = after.split_at(len);
        if name.is_empty() {
            return None;
        }
        let behind = if is_braced { behind.strip_prefix('}')? } else { behind };
        let number = name.parse::<u32>().ok().filter(|number| *number < 1 << 24);
        let number = number.filter(|_| name.len() == 1 || !name.starts_with('0'));
        Some((number.map_or(Self::Name(name), |number| Self::Number(number as usize)), behind))
    }
}

/// The expression without the names that the `regex` crate refuses. It matches the same texts, with the same groups.
pub fn portable(pattern: &str) -> Cow<'_, str> {
    let mut seen = BTreeSet::new();
    let mut out = String::new();
    let mut copied = 0;
    for group in named_groups(pattern) {
        if !seen.insert(group.name) || group.name.starts_with(|c: char| c.is_ascii_digit()) {
            out.push_str(&pattern[copied..group.naming.start]);
            copied = group.naming.end;
        }
    }
    if copied == 0 { Cow::Borrowed(pattern) } else { Cow::Owned(out + &pattern[copied..]) }
}

/// The value of a matcher, which is made [`portable`] if it is an expression.
pub fn matcher_value(op: MatchOp, value: String) -> String {
    match op {
        MatchOp::Regex | MatchOp::NotRegex => portable(&value).into_owned(),
        MatchOp::Eq | MatchOp::NotEq => value,
    }
}

struct NamedGroup<'p> {
    number: usize,
    name: &'p str,
    /// Bytes of `?P<name>` in the expression.
    naming: Range<usize>,
}

/// The groups with a valid name. Faults of the expression are left to [`re2`].
fn named_groups(pattern: &str) -> Vec<NamedGroup<'_>> {
    let mut groups = Vec::new();
    let mut number = 0;
    let mut rest = pattern;
    while let Some(at) = rest.find(['\\', '[', '(']) {
        let after = &rest[at + 1..];
        rest = match rest.as_bytes()[at] {
            b'\\' if after.starts_with('Q') => after.split_once(r"\E").map_or("", |(_, behind)| behind),
            b'\\' => behind_character(after),
            b'[' => behind_class(after),
            _ => {
                let named = name_at(after);
                number += usize::from(named.is_some() || !after.starts_with('?'));
                // Without its name, the group of `(?P<a>?:b)` would be valid.
                if let Some((name, behind)) = named.filter(|(_, behind)| !behind.starts_with('?')) {
                    let naming = pattern.len() - after.len()..pattern.len() - behind.len();
                    groups.push(NamedGroup { number, name, naming });
                }
                after
            }
        };
    }
    groups
}

/// The name in `?P<name>` or `?<name>` at the start of a text, and the rest.
fn name_at(text: &str) -> Option<(&str, &str)> {
    let inner = text.strip_prefix("?P<").or_else(|| text.strip_prefix("?<"))?;
    let (name, rest) = inner.split_at(inner.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?);
    (!name.is_empty()).then_some((name, rest.strip_prefix('>')?))
}

fn behind_character(text: &str) -> &str {
    &text[text.chars().next().map_or(0, char::len_utf8)..]
}

/// The text behind a class, given the text behind its `[`.
fn behind_class(inner: &str) -> &str {
    let rest = inner.strip_prefix('^').unwrap_or(inner);
    let mut rest = rest.strip_prefix(']').unwrap_or(rest);
    while let Some(at) = rest.find(['\\', '[', ']']) {
        let after = &rest[at + 1..];
        rest = match rest.as_bytes()[at] {
            b']' => return after,
            b'\\' => behind_character(after),
            // `[:alpha:]` does not end the class.
            _ => {
                let is_letter = |c: char| c.is_ascii_lowercase() || c == '^';
                after
                    .strip_prefix(':')
                    .and_then(|name| name.trim_start_matches(is_letter).strip_prefix(":]"))
                    .unwrap_or(after)
            }
        };
    }
    ""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacements_expand_as_in_go() {
        for (pattern, text, replacement, expected) in [
            ("(?P<x>a)|(?P<x>b)", "a", "<$x|$1|$2>", "<a|a|>"),
            ("(?P<x>a)|(?<x>b)", "b", "<${x}|$1|$2>", "<b||b>"),
            ("(?P<x>a?)(?P<x>b)", "b", "<$x>", "<>"),
            ("(?:z)?(?P<1st>a)(?P<01>b)", "ab", "$1st $01 $1", "a b a"),
            (r"\([(][[:alpha:](]\Q(\E(?P<x>a)(?P<x>b)", "((((ab", "$2$x", "ba"),
            ("(a)", "a", "$$1 $ ${a-b} ${1 $1é $99999999999 $", "$1 $ ${a-b} ${1   $"),
        ] {
            let regex = GoRegex::new(pattern).unwrap();
            let captures = regex.captures(text).unwrap();
            assert_eq!(regex.expand(&captures, replacement).collect::<String>(), expected, "{pattern}");
        }
    }

    #[test]
    fn only_names_of_groups_are_removed() {
        assert_eq!(portable("(?P<x>a)|(?P<x>b)(?P<2>c)"), "(?P<x>a)|(b)(c)");
        for same in [r"(?P<x>a)\(?P<x>b", "(?P<x>a)[](?P<x>]", r"(?P<x>a)\Q(?P<x>", "(?P<x>a)(?P<x>?:b)"] {
            assert_eq!(portable(same), same);
        }
    }

    proptest::proptest! {
        #[test]
        fn groups_are_counted_as_the_compiler_counts_them(
            pattern in r"(\(\?P<[a-z]>a?\)|\(\?:a\)|\(\)|[()\[\]^|é]|\\[()\[\]\\QE]|\[:word:\]){0,10}"
        ) {
            if let Ok(plain) = re2::compile(&pattern) {
                let expected: Vec<_> = plain.capture_names().enumerate().filter_map(|(i, name)| Some((i, name?))).collect();
                let regex = GoRegex::new(&pattern).unwrap();
                proptest::prop_assert_eq!(regex.names().collect::<Vec<_>>(), expected);
            }
        }
    }
}
