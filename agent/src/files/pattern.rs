//! Patterns of paths in Promtail's spelling: `*`, `?`, `[a-z]`, `[^a]`, `{a,b}`, `**` and `\`.
use std::ffi::OsStr;
use std::path::{Component, Path};

/// Patterns that the braces of one pattern may stand for.
const ALTERNATIVES_MAX: usize = 256;
/// The longest path of Linux.
const PATTERN_BYTES_MAX: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum PatternError {
    #[error("a `{0}` is not closed")]
    Open(char),
    #[error("the braces stand for more than {ALTERNATIVES_MAX} patterns")]
    TooMany,
    #[error("it is longer than {PATTERN_BYTES_MAX} bytes")]
    TooLong,
    #[error("it names no file")]
    Empty,
}

/// An absolute pattern without braces. Its last segment is never [`Segment::Folders`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pattern(pub(super) Vec<Segment>);

/// A part between two slashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Segment {
    Name(String),
    /// `*` and a text. It is the usual form for pods, which a node compares with each other.
    Suffix(String),
    Glob(Vec<Token>),
    /// `**`: any number of folders.
    Folders,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    Char(char),
    Any,
    Star,
    Class { is_negated: bool, ranges: Box<[(char, char)]> },
}

impl Pattern {
    /// One pattern for each alternative of the braces. A relative pattern begins in `folder`.
    pub(super) fn parse(text: &str, folder: &Path) -> Result<Vec<Self>, PatternError> {
        if text.len() > PATTERN_BYTES_MAX {
            return Err(PatternError::TooLong);
        }
        let mut patterns = Vec::new();
        let mut waiting = vec![text.to_owned()];
        while let Some(text) = waiting.pop() {
            match split_braces(&text)? {
                Some(alternatives) => waiting.extend(alternatives.into_iter().rev()),
                None => patterns.push(Self::parse_one(&text, folder)?),
            }
            if patterns.len() + waiting.len() > ALTERNATIVES_MAX {
                return Err(PatternError::TooMany);
            }
        }
        Ok(patterns)
    }

    /// The files with this suffix that lie so many folders below `folder`.
    pub(super) fn below(mut folder: Vec<Segment>, depth: usize, suffix: &str) -> Self {
        folder.extend(std::iter::repeat_n(Segment::Suffix(String::new()), depth));
        folder.push(Segment::Suffix(suffix.to_owned()));
        Self(folder)
    }

    fn parse_one(text: &str, folder: &Path) -> Result<Self, PatternError> {
        let mut segments = if text.starts_with('/') { Vec::new() } else { literal(folder) };
        for part in text.split('/') {
            match part {
                "" | "." => {}
                ".." => drop(segments.pop()),
                "**" if segments.last() == Some(&Segment::Folders) => {}
                "**" => segments.push(Segment::Folders),
                _ => segments.push(Segment::parse(part)?),
            }
        }
        if segments.last() == Some(&Segment::Folders) {
            segments.push(Segment::Suffix(String::new()));
        }
        if segments.is_empty() || text.is_empty() { Err(PatternError::Empty) } else { Ok(Self(segments)) }
    }

    /// Whether the path matches the first segments or all of them. `**` stands for exactly one name here.
    pub(super) fn leads_through(&self, path: &Path) -> bool {
        let mut segments = self.0.iter();
        names(path).all(|name| segments.next().is_some_and(|segment| segment.matches(&name.to_string_lossy())))
    }

    pub(super) fn matches(&self, path: &Path) -> bool {
        let names: Vec<&OsStr> = names(path).collect();
        let is_star = |segment: &Segment| *segment == Segment::Folders;
        matches_all(&self.0, &names, is_star, |segment, name| segment.matches(&name.to_string_lossy()))
    }
}

/// The segments that match only this absolute path.
pub(super) fn literal(path: &Path) -> Vec<Segment> {
    names(path).map(|name| Segment::Name(name.to_string_lossy().into_owned())).collect()
}

fn names(path: &Path) -> impl Iterator<Item = &OsStr> {
    path.components().filter(|part| *part != Component::RootDir).map(Component::as_os_str)
}

impl Segment {
    fn parse(text: &str) -> Result<Self, PatternError> {
        let mut tokens = Vec::new();
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            tokens.push(match c {
                '*' if tokens.last() == Some(&Token::Star) => continue,
                '*' => Token::Star,
                '?' => Token::Any,
                '[' => parse_class(&mut chars)?,
                '\\' => Token::Char(chars.next().unwrap_or('\\')),
                _ => Token::Char(c),
            });
        }
        let plain = |tokens: &[Token]| -> Option<String> {
            tokens.iter().map(|token| if let Token::Char(c) = token { Some(*c) } else { None }).collect()
        };
        let suffix = || plain(tokens.strip_prefix(&[Token::Star])?).map(Self::Suffix);
        Ok(plain(&tokens).map(Self::Name).or_else(suffix).unwrap_or(Self::Glob(tokens)))
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        match self {
            Self::Name(text) => name == text,
            Self::Suffix(text) => name.ends_with(text.as_str()),
            Self::Folders => true,
            Self::Glob(tokens) => {
                let chars: smallvec::SmallVec<[char; 128]> = name.chars().collect();
                matches_all(tokens, &chars, |token| *token == Token::Star, |token, &c| token.matches(c))
            }
        }
    }
}

impl Token {
    fn matches(&self, c: char) -> bool {
        match self {
            Self::Char(own) => *own == c,
            Self::Any | Self::Star => true,
            Self::Class { is_negated, ranges } => {
                ranges.iter().any(|&(first, last)| (first..=last).contains(&c)) != *is_negated
            }
        }
    }
}

/// Wildcard matching that returns only to the last star, so it takes at most quadratic time.
fn matches_all<P, T>(parts: &[P], items: &[T], is_star: impl Fn(&P) -> bool, fits: impl Fn(&P, &T) -> bool) -> bool {
    let (mut part, mut item) = (0, 0);
    let mut retry = None;
    while item < items.len() {
        match parts.get(part) {
            Some(next) if is_star(next) => {
                part += 1;
                retry = Some((part, item + 1));
            }
            Some(next) if fits(next, &items[item]) => (part, item) = (part + 1, item + 1),
            _ => {
                let Some(again) = retry else { return false };
                (part, item) = again;
                retry = Some((part, item + 1));
            }
        }
    }
    parts[part..].iter().all(is_star)
}

fn parse_class(chars: &mut std::str::Chars<'_>) -> Result<Token, PatternError> {
    const OPEN: PatternError = PatternError::Open('[');
    let is_negated = chars.as_str().starts_with(['^', '!']) && chars.next().is_some();
    let mut ranges = Vec::new();
    loop {
        let first = match chars.next().ok_or(OPEN)? {
            ']' if !ranges.is_empty() => break,
            '\\' => chars.next().ok_or(OPEN)?,
            c => c,
        };
        let is_range = chars.as_str().starts_with('-') && !chars.as_str().starts_with("-]");
        ranges.push((first, if is_range { chars.nth(1).ok_or(OPEN)? } else { first }));
    }
    Ok(match ranges[..] {
        [(first, last)] if first == last && !is_negated => Token::Char(first),
        _ => Token::Class { is_negated, ranges: ranges.into() },
    })
}

/// The texts that the first pair of braces stands for, or `None` without braces.
fn split_braces(text: &str) -> Result<Option<Vec<String>>, PatternError> {
    let mut borders = Vec::new();
    let mut depth = 0;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let index = text.len() - chars.as_str().len() - c.len_utf8();
        match c {
            '\\' => drop(chars.next()),
            '[' => drop(parse_class(&mut chars)?),
            '{' => {
                depth += 1;
                borders.extend((depth == 1).then_some(index));
            }
            ',' if depth == 1 => borders.push(index),
            '}' if depth > 1 => depth -= 1,
            '}' if depth == 1 && borders.len() > ALTERNATIVES_MAX => return Err(PatternError::TooMany),
            '}' if depth == 1 => {
                borders.push(index);
                let (before, after) = (&text[..borders[0]], chars.as_str());
                let whole = |pair: &[usize]| format!("{before}{}{after}", &text[pair[0] + 1..pair[1]]);
                return Ok(Some(borders.windows(2).map(whole).collect()));
            }
            _ => {}
        }
    }
    if depth > 0 { Err(PatternError::Open('{')) } else { Ok(None) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_promtail() {
        let check = |pattern: &str, good: &[&str], bad: &[&str]| {
            let patterns = Pattern::parse(pattern, Path::new("/srv")).unwrap();
            let matches = |path: &str| patterns.iter().any(|pattern| pattern.matches(Path::new(path)));
            good.iter().for_each(|path| assert!(matches(path), "{pattern} {path}"));
            bad.iter().for_each(|path| assert!(!matches(path), "{pattern} {path}"));
        };
        check("/a/*.log", &["/a/x.log", "/a/.log"], &["/a/x.log.1", "/a/b/x.log"]);
        check("/a/**/*.log", &["/a/x.log", "/a/b/c/x.log"], &["/b/x.log", "/a/x.log/y"]);
        check("/a/**", &["/a/x", "/a/b/x"], &["/a"]);
        check("/a/**.log", &["/a/x.log"], &["/a/b/x.log"]);
        check("/{a,b/{c,d}}/x{,.log}", &["/a/x", "/b/d/x.log"], &["/b/x", "/a/x."]);
        check("/a/?[0-9][^x-z]*b*c", &["/a/ü1abc", "/a/x1ababac"], &["/a/x1xbc", "/a/x1abcd"]);
        check(r"/a/[{]\*[}][[]", &["/a/{*}["], &["/a/{x}["]);
        check("./logs/../x.log", &["/srv/x.log"], &["/x.log"]);
    }

    #[test]
    fn bad_patterns_are_refused() {
        let error = |pattern: &str| Pattern::parse(pattern, Path::new("/")).unwrap_err();
        assert_eq!(error("/a/[x"), PatternError::Open('['));
        assert_eq!(error("/a/{x,y"), PatternError::Open('{'));
        assert_eq!(error(&"{a,b}".repeat(40)), PatternError::TooMany);
        assert_eq!(error(""), PatternError::Empty);
    }
}
