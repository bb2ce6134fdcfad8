//! Words of a POSIX shell: splitting a line without expanding anything, and quoting text so that it stays text.

/// The quote that is open at some place in a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quote {
    None,
    Single,
    Double,
}

impl Quote {
    /// Text as it must be typed at such a place. The same quote is open afterwards.
    pub fn escape(self, text: &str) -> String {
        let escaped = |c: char| match (self, c) {
            (Self::None, _) if !c.is_alphanumeric() && !"_-./:=,+@%".contains(c) => format!("\\{c}"),
            (Self::Single, '\'') => "'\\''".to_owned(),
            (Self::Double, '$' | '`' | '"' | '\\') => format!("\\{c}"),
            // Bash would keep a backslash before it.
            (Self::Double, '!') => "\"\\!\"".to_owned(),
            _ => c.to_string(),
        };
        text.chars().map(escaped).collect()
    }
}

/// A command line up to the cursor.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Words {
    /// Words without their quotes. The last one is at the cursor, and may be empty.
    pub(crate) words: Vec<String>,
    pub(crate) quote: Quote,
}

impl Words {
    pub(crate) fn split(line: &str) -> Self {
        let mut words = Vec::new();
        let mut word: Option<String> = None;
        let mut quote = Quote::None;
        let mut chars = line.chars().peekable();
        while let Some(c) = chars.next() {
            if quote == Quote::None && c.is_ascii_whitespace() {
                words.extend(word.take());
                continue;
            }
            if quote != Quote::Single && c == '\\' && chars.next_if_eq(&'\n').is_some() {
                continue;
            }
            let word = word.get_or_insert_default();
            match (quote, c) {
                (Quote::None, '\'') => quote = Quote::Single,
                (Quote::None, '"') => quote = Quote::Double,
                (Quote::Single, '\'') | (Quote::Double, '"') => quote = Quote::None,
                (Quote::None, '\\') => word.extend(chars.next()),
                (Quote::Double, '\\') => word.push(chars.next_if(|next| "$`\"\\".contains(*next)).unwrap_or(c)),
                _ => word.push(c),
            }
        }
        words.push(word.unwrap_or_default());
        Self { words, quote }
    }

    pub(crate) fn last(&self) -> &str {
        self.words.last().map_or("", String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_split_as_a_shell_would() {
        for (line, words, quote) in [
            ("", &[""][..], Quote::None),
            ("trine  admin ", &["trine", "admin", ""], Quote::None),
            ("a --url=http://h:1 '' b\\ c", &["a", "--url=http://h:1", "", "b c"], Quote::None),
            ("a 'rate( $x", &["a", "rate( $x"], Quote::Single),
            ("a \\\n \"x\\\"\\y", &["a", "x\"\\y"], Quote::Double),
        ] {
            let split = Words::split(line);
            assert!(split.words == words && split.quote == quote, "{line}: {split:?}");
        }
    }

    #[test]
    fn escaped_text_is_read_back_unchanged() {
        let text = "a b'c\"d$(e)`f`!g\\h*;é";
        for (open, quote) in [("", Quote::None), ("'", Quote::Single), ("\"", Quote::Double)] {
            let split = Words::split(&format!("{open}{}", quote.escape(text)));
            assert_eq!(split, Words { words: vec![text.to_owned()], quote });
        }
    }
}
