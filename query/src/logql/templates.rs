//! Finds patterns for `|>` in log lines: what similar lines have in common, with `<_>` for the rest.
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::pipeline::Pattern;

/// Bytes of a line that its pattern may spell out.
const READ_BYTES: usize = 400;
/// Bytes of a line that stand for it as a sample. It has the same pattern as the whole line.
pub(super) const SAMPLE_BYTES: usize = READ_BYTES + 4;
/// Longer words are variables.
const WORD_BYTES_MAX: usize = 64;
/// Two lines share a pattern if so many tenths of their constant words are equal.
const EQUAL_TENTHS: usize = 7;
/// Samples that are compared with each other. The heaviest come first.
const SAMPLES_MAX: usize = 2000;
const VARIABLE: &str = "<_>";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Token<'a> {
    Word(&'a str),
    Variable,
    Delimiter(u8),
}

fn is_delimiter(byte: u8) -> bool {
    byte.is_ascii_whitespace() || b"=,;:|\"'{}[]()".contains(&byte)
}

/// The start of a text, cut between two characters.
pub fn start_of(text: &str, bytes_max: usize) -> &str {
    &text[..(0..=bytes_max.min(text.len())).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0)]
}

fn tokens(line: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut rest = start_of(line, READ_BYTES);
    let is_cut = rest.len() < line.len();
    while let Some(&first) = rest.as_bytes().first() {
        let (word, after) = rest.split_at(rest.bytes().position(is_delimiter).unwrap_or(rest.len()).max(1));
        // Angle brackets could read as a capture.
        let varies = |byte: u8| byte.is_ascii_digit() || byte == b'<' || byte == b'>';
        match word {
            _ if is_cut && after.is_empty() => push_variable(&mut tokens),
            _ if is_delimiter(first) => tokens.push(Token::Delimiter(first)),
            _ if word.len() > WORD_BYTES_MAX || word.bytes().any(varies) => push_variable(&mut tokens),
            _ => tokens.push(Token::Word(word)),
        }
        rest = after;
    }
    tokens
}

/// Adds a variable. It joins the one before it over spaces, colons and commas, as the parts of a time do.
fn push_variable(tokens: &mut Vec<Token<'_>>) {
    match tokens.iter().rposition(|token| !matches!(token, Token::Delimiter(b' ' | b':' | b','))) {
        Some(at) if tokens[at] == Token::Variable => tokens.truncate(at + 1),
        _ => tokens.push(Token::Variable),
    }
}

fn text_of(tokens: &[Token<'_>]) -> String {
    let mut joined = Vec::with_capacity(tokens.len());
    for token in tokens {
        if *token == Token::Variable { push_variable(&mut joined) } else { joined.push(*token) }
    }
    let mut text = String::new();
    for token in joined {
        match token {
            Token::Word(word) => text.push_str(word),
            Token::Variable => text.push_str(VARIABLE),
            Token::Delimiter(byte) => text.push(char::from(byte)),
        }
    }
    text
}

/// The pattern of one line alone. Lines with equal shapes need only one sample.
pub fn shape(line: &str) -> String {
    text_of(&tokens(line))
}

/// Similar lines.
struct Cluster<'a> {
    tokens: Vec<Token<'a>>,
    lines: Vec<&'a str>,
    weight: u64,
}

impl Cluster<'_> {
    fn is_like(&self, other: &[Token<'_>]) -> bool {
        let words = self.tokens.iter().zip(other).filter(|pair| matches!(pair, (Token::Word(_), _)));
        let (equal, all) =
            words.fold((0, 0), |(equal, all), (own, other)| (equal + usize::from(own == other), all + 1));
        10 * equal >= EQUAL_TENTHS * all
    }

    /// The longest start of the tokens that matches all lines. A capture ends at the first place where the next literal
    /// stands, which may lie within the variable.
    fn pattern(mut self) -> Option<String> {
        while self.tokens.iter().any(|token| matches!(token, Token::Word(_))) {
            let text = text_of(&self.tokens);
            if Pattern::filter(&text).is_ok_and(|pattern| self.lines.iter().all(|line| pattern.matches_whole(line))) {
                return Some(text);
            }
            self.tokens.truncate(self.tokens.len().saturating_sub(2));
            self.tokens.push(Token::Variable);
        }
        None
    }
}

/// The patterns of lines with weights, the heaviest first. Lines without a constant word have none.
pub fn patterns<'a>(samples: impl IntoIterator<Item = (&'a str, u64)>) -> Vec<String> {
    let mut by_delimiters: BTreeMap<Vec<Token<'a>>, Vec<Cluster<'a>>> = BTreeMap::new();
    let mut samples: Vec<_> = samples.into_iter().collect();
    samples.sort_by_key(|(_, weight)| Reverse(*weight));
    for (line, weight) in samples.into_iter().take(SAMPLES_MAX) {
        let tokens = tokens(line);
        let masked = tokens.iter().map(|token| if let Token::Word(_) = token { Token::Variable } else { *token });
        let clusters = by_delimiters.entry(masked.collect()).or_default();
        let Some(cluster) = clusters.iter_mut().find(|cluster| cluster.is_like(&tokens)) else {
            if tokens.iter().any(|token| matches!(token, Token::Word(_))) {
                clusters.push(Cluster { tokens, lines: vec![line], weight });
            }
            continue;
        };
        cluster
            .tokens
            .iter_mut()
            .zip(&tokens)
            .filter(|(own, other)| own != other)
            .for_each(|(own, _)| *own = Token::Variable);
        cluster.lines.push(line);
        cluster.weight += weight;
    }
    let mut clusters: Vec<Cluster<'a>> = by_delimiters.into_values().flatten().collect();
    clusters.sort_by_key(|cluster| Reverse(cluster.weight));
    clusters.into_iter().filter_map(Cluster::pattern).collect()
}

/// The pattern of each of some lines with weights: the first of their [`patterns`] that matches it.
pub fn pattern_of_each(samples: &[(&str, u64)]) -> Vec<Option<String>> {
    let texts = patterns(samples.iter().copied());
    let known: Vec<_> = texts.iter().filter_map(|text| Some((text, Pattern::filter(text).ok()?))).collect();
    let pattern_of = |line: &str| known.iter().find(|(_, pattern)| pattern.matches_whole(line));
    samples.iter().map(|(line, _)| pattern_of(line).map(|(text, _)| (*text).clone())).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn similar_lines_share_a_pattern() {
        let lines = [
            ("2026-01-02 10:00:01,5 Invalid user anna from 10.0.0.1 port 22", 1),
            ("2026-01-02 10:00:02,7 Invalid user bob from 10.0.0.2 port 23", 1),
            (r#"{"msg":"paid <b>","took":1.5}"#, 5),
            ("12 34", 9),
        ];
        assert_eq!(patterns(lines), [r#"{"msg":"paid <_>","took":<_>}"#, "<_> Invalid user <_> from <_> port <_>"]);
    }

    proptest! {
        #[test]
        fn a_line_matches_the_pattern_of_its_sample(line in "a[ab1 ,:<>_é]{0,20}|x [ab1 ,é]{300,600}") {
            let found = patterns([(start_of(&line, SAMPLE_BYTES), 1)]);
            prop_assert!(!found.is_empty() || !line.starts_with("x "));
            for text in found {
                prop_assert!(Pattern::filter(&text).is_ok_and(|pattern| pattern.matches_whole(&line)), "{text}");
            }
        }
    }
}
