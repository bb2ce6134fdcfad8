//! Counts with their words in the singular or the plural.
use std::fmt::Display;

/// A count before its words. `[s]` is only in the plural, and `[is|are]` has both forms: `block[s] [is|are] damaged`.
pub fn counted(count: impl Display, words: &str) -> String {
    let mut text = format!("{count} ");
    let is_one = text == "1 ";
    for (index, part) in words.split(['[', ']']).enumerate() {
        let (one, many) = if index % 2 == 0 { (part, part) } else { part.split_once('|').unwrap_or(("", part)) };
        text.push_str(if is_one { one } else { many });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        let texts = [0, 1, 11].map(|count| counted(count, "tr[y|ies] of block[s] fail[s|]"));
        assert_eq!(texts, ["0 tries of blocks fail", "1 try of block fails", "11 tries of blocks fail"]);
    }
}
