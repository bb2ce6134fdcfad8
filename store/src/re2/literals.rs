//! Literals that every match of a regular expression contains.
use regex_syntax::hir::{Class, Hir, HirKind, Repetition};

/// The long s and the Kelvin sign, which `(?i)` takes for ASCII letters.
const RARE_CASES: [char; 2] = ['\u{17f}', '\u{212a}'];

/// Sets of literals for an expression of [`super::compile`]. A text with a match has a literal of each set.
pub fn required_literals(regex: &regex::Regex) -> Vec<Vec<Vec<u8>>> {
    regex_syntax::parse(regex.as_str()).map(|hir| required(&hir)).unwrap_or_default()
}

/// The same for a search that ignores ASCII case, so also for `(?i)`. It does not hold for a text that [`has_rare_case`].
pub fn required_in_any_case(regex: &regex::Regex) -> Vec<Vec<Vec<u8>>> {
    regex_syntax::parse(regex.as_str()).map(|hir| required(&folded(&hir))).unwrap_or_default()
}

/// Whether a text has a character outside ASCII that is a case of an ASCII letter.
pub fn has_rare_case(text: &str) -> bool {
    // These bytes begin the two characters.
    memchr::memchr2_iter(0xc5, 0xe2, text.as_bytes()).any(|at| text[at..].starts_with(RARE_CASES))
}

/// Replaces each class of the cases of one letter by that letter.
fn folded(hir: &Hir) -> Hir {
    match hir.kind() {
        HirKind::Class(Class::Unicode(class)) => {
            let mut chars = class.iter().flat_map(|range| range.start()..=range.end());
            let first = chars.next().filter(char::is_ascii);
            let letter = first.filter(|first| chars.all(|c| c.eq_ignore_ascii_case(first) || RARE_CASES.contains(&c)));
            letter.map_or_else(|| hir.clone(), |letter| Hir::literal([letter as u8]))
        }
        HirKind::Capture(capture) => folded(&capture.sub),
        HirKind::Repetition(outer) => Hir::repetition(Repetition { sub: Box::new(folded(&outer.sub)), ..*outer }),
        HirKind::Concat(parts) => Hir::concat(parts.iter().map(folded).collect()),
        HirKind::Alternation(branches) => Hir::alternation(branches.iter().map(folded).collect()),
        _ => hir.clone(),
    }
}

fn required(hir: &Hir) -> Vec<Vec<Vec<u8>>> {
    match hir.kind() {
        HirKind::Literal(literal) => vec![vec![literal.0.to_vec()]],
        HirKind::Capture(capture) => required(&capture.sub),
        HirKind::Repetition(repetition) if repetition.min > 0 => required(&repetition.sub),
        HirKind::Concat(parts) => parts.iter().flat_map(required).collect(),
        HirKind::Alternation(branches) => {
            // Each branch gives the set whose shortest literal is longest.
            let best = |branch| required(branch).into_iter().max_by_key(|set| set.iter().map(Vec::len).min());
            let sets: Option<Vec<_>> = branches.iter().map(best).collect();
            sets.map(|sets| sets.concat()).into_iter().collect()
        }
        HirKind::Repetition(_) | HirKind::Empty | HirKind::Class(_) | HirKind::Look(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(sets: &[Vec<Vec<u8>>]) -> String {
        Vec::from_iter(sets.iter().map(|set| String::from_utf8(set.join(&b'|')).unwrap())).join(",")
    }

    #[test]
    fn only_the_cases_of_one_ascii_letter_become_a_literal() {
        for (pattern, expected) in [
            (r"(?i)disk \d+ (full|slow)", "DISK , ,FULL|SLOW"),
            ("[Ee]rror[ab]x[^k]", "Error,x"),
            ("(?i)(café au)+( lait)?", "CAF, AU"),
        ] {
            assert_eq!(shown(&required_in_any_case(&crate::re2::compile(pattern).unwrap())), expected, "{pattern}");
        }
    }

    #[test]
    fn optional_parts_are_not_required() {
        for (pattern, expected) in [
            (r"failed \d+ times", "failed , times"),
            ("(timeout|conn.* refused) in (x)+", "timeout| refused, in ,x"),
            ("a(bc)?d|e*", ""),
            ("(?i)error", ""),
        ] {
            let sets = required_literals(&crate::re2::compile(pattern).unwrap());
            assert_eq!(shown(&sets), expected, "{pattern}");
        }
    }
}
