//! The border between template and variables, and the questions that a template answers. All constants are on disk.
use std::ops::Range;

use memchr::memmem;

/// Stands for a variable in a template. No other digit is left there.
pub(super) const PLACEHOLDER: u8 = b'0';
const DIGIT: u64 = 1;

/// The bit of each byte in an alphabet. Bytes between words have none.
const BITS: [u64; 256] = {
    let (mut bits, mut byte) = ([0; 256], 0);
    while byte < bits.len() {
        bits[byte] = match byte as u8 {
            b'0'..=b'9' => DIGIT,
            b'.' => 2,
            0x80.. => 4,
            letter @ b'a'..=b'z' => 8 << (letter - b'a'),
            letter @ b'A'..=b'Z' => 8 << (26 + letter - b'A'),
            _ => 0,
        };
        byte += 1;
    }
    bits
};

/// Appends the template of a line, and calls `each` for its variables. Returns their alphabet.
#[inline]
pub(super) fn split(line: &[u8], template: &mut Vec<u8>, mut each: impl FnMut(Range<usize>)) -> u64 {
    let (mut copied, mut alphabet) = (0, 0);
    let mut is_in_word = |byte: &&u8| {
        let bit = BITS[usize::from(**byte)];
        alphabet |= bit;
        bit != 0
    };
    while let Some(digit) = first_digit(&line[copied..]).map(|at| copied + at) {
        let start = digit - line[copied..digit].iter().rev().take_while(&mut is_in_word).count();
        let end = digit + line[digit..].iter().take_while(&mut is_in_word).count();
        template.extend_from_slice(&line[copied..start]);
        template.push(PLACEHOLDER);
        each(start..end);
        copied = end;
    }
    template.extend_from_slice(&line[copied..]);
    alphabet
}

/// Looks at eight bytes at a time.
#[inline]
fn first_digit(text: &[u8]) -> Option<usize> {
    const EACH: u64 = u64::MAX / 0xff;
    let (words, rest) = text.as_chunks::<8>();
    for (nth, word) in words.iter().enumerate() {
        // Digits are now the bytes below 10. The sum sets the highest bit of all others.
        let values = u64::from_le_bytes(*word) ^ (EACH * u64::from(b'0'));
        let digits = !(((values & (EACH * 0x7f)) + EACH * (0x80 - 10)) | values) & (EACH * 0x80);
        if digits != 0 {
            return Some(8 * nth + digits.trailing_zeros() as usize / 8);
        }
    }
    rest.iter().position(u8::is_ascii_digit).map(|at| 8 * words.len() + at)
}

/// The common part of some lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Template<'a> {
    /// Each of the lines, with `0` in the place of each variable.
    pub text: &'a [u8],
    /// One bit for each letter that the variables have, and one each for digits, dots and other bytes.
    pub alphabet: u64,
}

impl Template<'_> {
    /// Whether the text is each of the lines.
    pub fn is_whole(&self) -> bool {
        self.alphabet == 0
    }

    /// Whether the lines have a literal at the same places as the text: no variable can take part in it.
    pub fn shows(&self, literal: &[u8]) -> bool {
        self.variable_words(literal).next().is_none()
    }

    /// Whether all lines have a literal, or none. `None` if it depends on their variables.
    pub fn contains(&self, literal: &[u8]) -> Option<bool> {
        let has = |part: &[u8]| memmem::find(self.text, part).is_some();
        if !literal.contains(&PLACEHOLDER) && has(literal) {
            return Some(true);
        }
        let mut from = 0;
        for word in self.variable_words(literal) {
            if !has(&literal[from..word.start]) {
                return Some(false);
            }
            from = word.end;
        }
        (from == 0 || !has(&literal[from..])).then_some(false)
    }

    /// The words of a literal that may lie in a variable. Its first and last word may be parts of longer ones.
    fn variable_words(&self, literal: &[u8]) -> impl Iterator<Item = Range<usize>> {
        let (alphabet, mut end) = (self.alphabet, 0);
        let bit = |byte: &u8| BITS[usize::from(*byte)];
        literal.split(move |byte| bit(byte) == 0).filter_map(move |word| {
            let range = end..end + word.len();
            end = range.end + 1;
            let needed = word.iter().map(bit).fold(0, |all, one| all | one);
            let is_cut = range.start == 0 || range.end == literal.len();
            (needed != 0 && needed & !alphabet == 0 && (is_cut || needed & DIGIT != 0)).then_some(range)
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn template_of(line: &str) -> (Vec<u8>, u64) {
        let mut text = Vec::new();
        let alphabet = split(line.as_bytes(), &mut text, |_| {});
        (text, alphabet)
    }

    #[test]
    fn a_template_answers_unless_a_variable_could() {
        let (text, alphabet) = template_of("Failed login from 10.0.0.1, took=12ms id=c0ffee");
        assert_eq!(text, b"Failed login from 0, took=0 id=0");
        for (literal, expected) in [
            ("login", Some(true)),
            ("error", Some(false)),
            (" coffee ", Some(false)),
            ("port 22", Some(false)),
            ("from 10.0.0.2,", None),
            ("ffee", None),
            ("0", None),
        ] {
            assert_eq!(Template { text: &text, alphabet }.contains(literal.as_bytes()), expected, "{literal}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(5000))]
        #[test]
        fn a_template_answers_as_its_line(line in "[abé01. =]{0,24}", literal in "[abé01. =]{0,4}") {
            let (text, alphabet) = template_of(&line);
            let template = Template { text: &text, alphabet };
            prop_assert!(template.contains(literal.as_bytes()).is_none_or(|has| has == line.contains(&literal)));
            if template.shows(literal.as_bytes()) && !literal.is_empty() {
                let count = |text: &[u8]| memmem::find_iter(text, &literal).count();
                prop_assert_eq!(count(&text), count(line.as_bytes()));
            }
        }

        #[test]
        fn the_first_digit_is_found(text: Vec<u8>) {
            prop_assert_eq!(first_digit(&text), text.iter().position(u8::is_ascii_digit));
        }
    }
}
