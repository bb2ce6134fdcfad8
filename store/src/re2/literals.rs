//! Literals that every match of a regular expression contains.
use regex_syntax::hir::{Hir, HirKind};

/// Sets of literals for an expression of [`super::compile`]. A text with a match has a literal of each set.
pub fn required_literals(regex: &regex::Regex) -> Vec<Vec<Vec<u8>>> {
    regex_syntax::parse(regex.as_str()).map(|hir| required(&hir)).unwrap_or_default()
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

    #[test]
    fn optional_parts_are_not_required() {
        for (pattern, expected) in [
            (r"failed \d+ times", "failed , times"),
            ("(timeout|conn.* refused) in (x)+", "timeout| refused, in ,x"),
            ("a(bc)?d|e*", ""),
            ("(?i)error", ""),
        ] {
            let sets = required_literals(&crate::re2::compile(pattern).unwrap());
            let texts: Vec<String> = sets.iter().map(|set| String::from_utf8(set.join(&b'|')).unwrap()).collect();
            assert_eq!(texts.join(","), expected, "{pattern}");
        }
    }
}
